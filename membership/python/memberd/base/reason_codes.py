"""The reasons of an instance that the library acts on. docs/reference/LOCAL_API.md says what each means."""

from __future__ import annotations

import enum


class ReasonCode(enum.Enum):
    """Each value is the beginning of the text. Agents of 0.14.0 send these words: never change them."""

    STARTING = "it is starting"
    PORT_CLOSED = "nothing listens"
    LISTENS_LOCALLY = "it listens only"


def reason_code(text: str) -> ReasonCode | None:
    """None for a reason that is only for people to read."""
    return next((code for code in ReasonCode if text.startswith(code.value)), None)

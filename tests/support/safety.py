"""Checks whose failure no repeat can excuse: tests/results.sh looks for MARKER in the output of each failed test."""

import sys

# Keep these words out of all other Python lines: the traceback of an unrelated failure could quote them.
MARKER = "SAFETY VIOLATION: "


def expect_safe(condition: object, guarantee: str, error: type[Exception] = AssertionError) -> None:
    """Only for a condition that holds on an overloaded machine too, so never for a timeout."""
    if not condition:
        # unittest reports failures at its end, which a test that then hangs never reaches.
        print(f"{MARKER}expected: {guarantee}", file=sys.stderr, flush=True)
        raise error(guarantee)

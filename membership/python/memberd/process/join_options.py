"""The arguments of join(): how they are checked, and how they become the agent's command line."""

from __future__ import annotations

import ipaddress
import os
import re
import socket
from collections.abc import Iterable
from typing import Any

from ..base.arguments import as_tags
from ..base.error import Error

LISTEN_DEFAULT, PROFILE_DEFAULT, PHI_THRESHOLD_DEFAULT = ":7748", "lan", 8
NAME_BYTES_MAX = 64
FLAGS = {
    "cluster": "--cluster",
    "keys": "--keys",
    "name": "--name",
    "listen": "--bind",
    "advertise": "--advertise",
    "zone": "--zone",
    "http": "--http",
    "profile": "--profile",
}

# Callers that share an agent may differ in these. Each has passed its own check of `insecure`.
UNSHARED = "tags", "insecure", "http_public"

Options = dict[str, Any]  # the arguments of join(), as they go into JSON


def split_seeds(text: str) -> list[str]:
    """Splits "ash, birch". A text without any seed, as from an unset variable, stays for the agent to refuse."""
    return [seed.strip() for seed in text.split(",") if seed.strip()] or [text.strip()]


def seed_with_port(seed: str, own_port: str) -> str:
    """A malformed seed, such as a mere number or fd00::7:7748, stays as it is, for the agent to refuse."""
    if re.fullmatch(r"[0-9A-Fa-f.]*(:[0-9A-Fa-f.]*){2,}", seed) and not re.search(r"::.*:774[78]$", seed):
        seed = f"[{seed}]"
    if seed.isdigit() or not re.fullmatch(r"\[.*\]|(?!-)[^:, ]+", seed):
        return seed
    if own_port == "0":
        raise Error(f"the seed {seed!r} needs a port, because listen has port 0")
    return f"{seed}:{own_port}"


def member_tags(given: Any) -> dict[str, str]:
    tags = {} if given is None else as_tags(given)
    for name, value in tags.items():
        if not name or "=" in name:
            raise Error(f"the name of the tag {name!r} can't be empty or contain '='")
        if re.search(r"[\0\ud800-\udfff]", name + value):
            raise Error(f"the tag {name!r} must be UTF-8 without control characters")
    return tags


def is_loopback(address: str) -> bool:
    """Whether only this machine can reach HOST:PORT. False for a host name that has no address yet."""
    host = address.rpartition(":")[0].strip("[]")
    if host in ("", "*", "localhost"):
        return host == "localhost"
    try:
        return all(ipaddress.ip_address(found[4][0]).is_loopback for found in socket.getaddrinfo(host, None))
    except (OSError, ValueError):
        return False


def check_encryption(options: Options, insecure: Any) -> None:
    """The agent checks this too, but only at its start, and this call may share an agent that already runs."""
    if not isinstance(insecure, bool):  # The string "false" must not turn encryption off.
        raise Error(f"insecure must be True or False, not {insecure!r}")
    if options["keys"] and insecure:
        raise Error("keys and insecure exclude each other; leave one out")
    if not (options["keys"] or insecure or is_loopback(options["listen"])):
        raise Error(
            f"other machines can reach listen={options['listen']!r}, so join() needs the cluster's keys: make them "
            "with `python -m memberd keys DIR`, give each member a copy, and pass keys=DIR. On one machine, "
            f"listen='127.0.0.1:{port_of(options)}' needs none. If you trust every host in that network, "
            "pass insecure=True"
        )


def join_options(
    cluster: Any, seeds: Any, keys: Any, insecure: Any, tags: Any, phi_threshold: Any, **others: Any
) -> Options:
    """Refuses what no command line can hold, what the folder's name needs, and an open port without keys.

    The agent refuses all else that is wrong.
    """
    options = {"cluster": cluster, "keys": os.fspath(keys) if isinstance(keys, os.PathLike) else keys, **others}
    seeds = list(seeds) if isinstance(seeds, Iterable) and not isinstance(seeds, (str, bytes)) else [seeds]
    for name, value in [
        *((name, value) for name, value in options.items() if value is not None),
        *(("a seed", seed) for seed in seeds),
    ]:
        if not isinstance(value, str) or "\0" in value:
            raise Error(f"{name} must be a string, not {value!r}")
    if phi_threshold is not None and not isinstance(phi_threshold, (int, float)):
        raise Error(f"phi_threshold must be a number, not {phi_threshold!r}")
    if not cluster:
        raise Error(
            "the cluster needs a name: it keeps two clusters apart when one gets an address that the other has used"
        )
    if keys is not None:  # An empty string, as from a variable that isn't set, must not turn encryption off.
        if not os.path.isdir(options["keys"]):
            raise Error(
                f"there is no folder {options['keys']!r}; make the cluster's keys with: python -m memberd keys DIR"
            )
        options["keys"] = os.path.abspath(options["keys"])
    options["listen"], options["profile"] = options["listen"] or LISTEN_DEFAULT, options["profile"] or PROFILE_DEFAULT
    if not re.fullmatch(r".*:(0|[1-9][0-9]{0,4})", options["listen"]):
        raise Error(f"listen must be ADDRESS:PORT, not {options['listen']!r}")
    check_encryption(options, insecure)
    return {
        **{name: value or None for name, value in options.items()},
        "seeds": sorted({seed_with_port(seed, port_of(options)) for text in seeds for seed in split_seeds(text)}),
        "tags": member_tags(tags),
        "insecure": insecure,
        # The flag also lifts the agent's guard against DNS rebinding, which a loopback port needs.
        "http_public": bool(options["http"]) and not is_loopback(options["http"]),
        "phi_threshold": PHI_THRESHOLD_DEFAULT if phi_threshold is None else phi_threshold,
    }


def port_of(options: Options) -> str:
    return options["listen"].rpartition(":")[2]


def agent_arguments(options: Options, folder: str) -> list[str]:
    # The names of pods differ at their end.
    name = options["name"] or f"{socket.gethostname()}-{port_of(options)}"[-NAME_BYTES_MAX:]
    words = [
        f"{FLAGS[option]}={value}" for option, value in {**options, "name": name}.items() if option in FLAGS and value
    ]
    words += [word for seed in options["seeds"] for word in ("--join", seed)]
    words.append(f"--phi-threshold={options['phi_threshold']}")
    # The agent needs UTF-8, whatever this program's locale is.
    words += [os.fsdecode(f"--tag={tag}={value}".encode()) for tag, value in options["tags"].items()]
    words += ["--http-public"] * options["http_public"] + ["--insecure"] * options["insecure"]
    return [
        *words,
        "--runtime-dir",
        folder,
        "--lifeline",
        f"{folder}/lifeline",
        "--log-level=warning",
        "--log-format=json",
    ]

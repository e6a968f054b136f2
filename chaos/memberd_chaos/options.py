"""The command line. cli/packaging/man/memberd-chaos.1 describes it in full."""

from __future__ import annotations

import argparse
import math
import random
import re
import shlex
import sys
from fractions import Fraction
from typing import NamedTuple

from .faults import FAULTS
from .local_api import default_runtime_dir

DESCRIPTION = """\
Injects a fault into your cluster, repairs it, and says what it has cost. It asks you first.

  kill     ends the victim's agent with SIGKILL; the programs on its machine run on
  freeze   stops the victim's agent for a time with SIGSTOP; the programs on its machine run on
  cut      drops the traffic of the victim's machine for a time, as if it were lost; needs nft

The victim's machine repairs a fault with a duration, even if this tool or its connection ends."""
EPILOG = """\
examples:
  %(prog)s kill --member cedar --down-for 10s
  %(prog)s kill --random --count 2 --every 3s..8s --rounds 5 --yes
  %(prog)s cut --owner-of user:42 --service cache --check 'curl -fs http://shop/cart/42' --max-outage 10s
  %(prog)s freeze --random --every 15m --rounds 8 --until-failure --max-outage 0s --yes

exit codes: 0 done or survived, 1 couldn't be tried, 2 wrong usage, 3 didn't survive"""
UNITS_S = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400}
NUMBER = r"(\d+(?:\.\d*)?|\.\d+) ?"
PART = f"{NUMBER}({'|'.join(UNITS_S)})"
DURATION_MAX_S = 365 * 24 * 3600
FAULT_S, CHECK_TIMEOUT_S = 20, 2


def duration(text: str) -> float:
    """As memberctl reads it, such as 1m30s. A plain number counts seconds."""
    parts = f"{text}s" if re.fullmatch(NUMBER, text) else text
    seconds = sum(float(number) * UNITS_S[unit] for number, unit in re.findall(PART, parts))
    if not re.fullmatch(f"(?:{PART})+", parts) or seconds > DURATION_MAX_S:
        raise argparse.ArgumentTypeError(f"{text!r} is no time such as 500ms, 20s, 5m or 1h, up to a year")
    return seconds


class Pauses(NamedTuple):
    shortest_s: float
    longest_s: float

    def draw(self, chance: random.Random) -> float:
        return round(chance.uniform(self.shortest_s, self.longest_s), 3)


def pauses(text: str) -> Pauses:
    shortest, dots, longest = text.partition("..")
    if dots and not (shortest and longest):
        raise argparse.ArgumentTypeError(f"{text!r} is no range such as 3s..8s")
    if shortest[-1:].isdigit() and (first := re.match(PART, longest)):  # 5..10m begins at 5m.
        shortest += first[2]
    found = Pauses(duration(shortest), duration(longest or shortest))
    if found.shortest_s > found.longest_s:
        raise argparse.ArgumentTypeError(f"{text!r} must begin with the shorter time, as 3s..8s does")
    return found


def count(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("at least 1")
    return int(text)


def percentage(text: str) -> Fraction:
    """Exact, so that 29% of 100 members are 29."""
    found = re.fullmatch(r"(\d{1,3}(?:\.\d{1,9})?) ?%", text)
    if not found or not 0 < (share := Fraction(found[1]) / 100) <= 1:
        raise argparse.ArgumentTypeError(f"{text!r} is no percentage such as 30%, above 0% and up to 100%")
    return share


def loss(text: str) -> float:
    return float(percentage(text))


class VictimCount(NamedTuple):
    number: int = 1
    share: Fraction | None = None  # of the candidates, in place of the number

    def among(self, candidate_count: int) -> int:
        return max(1, math.floor(self.share * candidate_count)) if self.share else self.number


def victim_count(text: str) -> VictimCount:
    if "%" in text:
        return VictimCount(share=percentage(text))
    if not re.fullmatch(r"\d{1,9}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is no number such as 2, and no percentage such as 40%")
    return VictimCount(count(text))


def filled(text: str) -> str:
    """An unset shell variable must not choose another victim, or become a check that always passes."""
    if not text.strip():
        raise argparse.ArgumentTypeError("must not be empty")
    return text


def command(text: str) -> list[str]:
    return shlex.split(filled(text))


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="memberd-chaos",
        usage="%(prog)s kill|freeze|cut [OPTION]...",
        description=DESCRIPTION,
        epilog=EPILOG,
        formatter_class=argparse.RawDescriptionHelpFormatter,
        allow_abbrev=False,
    )
    parser.add_argument("fault", choices=list(FAULTS), help=argparse.SUPPRESS)
    victim = parser.add_argument_group("victim (default: a random other agent on this machine)")
    add = victim.add_mutually_exclusive_group().add_argument
    add("--member", type=filled, action="append", default=[], metavar="NAME", help="this member")
    add("--victims", type=filled, action="extend", nargs="+", metavar="NAME", help="these members, together")
    add("--random", action="store_true", help="a random member of the whole cluster")
    add("--owner-of", type=filled, metavar="KEY", help="this key's owner; with --service, on that service's ring")
    add("--holder-of", type=filled, metavar="LEASE", help="the holder of this lease or lock")
    add("--zone", type=filled, help="all members of this zone")
    victim.add_argument("--service", type=filled, help="a random member with a ready instance of this service")
    victim.add_argument(
        "--count",
        type=victim_count,
        metavar="N",
        help="with --random or --service: N victims together, or such as 40%%",
    )
    add = parser.add_argument_group("time").add_argument
    add("--for", dest="seconds", type=duration, metavar="TIME", help=f"length of a freeze or cut; default {FAULT_S}s")
    add("--down-for", type=duration, metavar="TIME", help="keep a killed agent down so long, then start it again")
    add("--every", type=pauses, metavar="TIME", help="repeat with this pause, or a random one such as 3s..8s")
    add("--rounds", type=count, metavar="N", help="with --every: end after N rounds, with a summary")
    add("--until-failure", action="store_true", help="with --every: end after the first round that didn't survive")
    add = parser.add_argument_group("verdict").add_argument
    add("--check", type=filled, metavar="COMMAND", help="a shell command that succeeds while your application works")
    add("--check-timeout", type=duration, metavar="TIME", help=f"a slower check fails; default {CHECK_TIMEOUT_S}s")
    add(
        "--max-outage",
        type=duration,
        metavar="TIME",
        help="how long the check may fail in all; default 0s. Without a check: how long a service may be down",
    )
    add = parser.add_argument
    add("--loss", type=loss, metavar="PERCENT", help="a cut drops only this share of the packets, such as 30%%")
    add("--at-most", type=count, metavar="N", help="how many members may be down at once; default: only the victims")
    add("--dry-run", action="store_true", help="only print the plan")
    add("--yes", action="store_true", help="don't ask")
    add("--seed", type=int, default=random.randrange(10**6), metavar="N", help="repeat the random choices of a run")
    add("--json", action="store_true", help="print a line of JSON for each round; the text goes to stderr")
    add("--ssh", type=command, metavar="COMMAND", help="reaches another machine; default 'ssh {host}'. Also: {name}")
    add("--runtime-dir", metavar="DIR", help="of the agent that knows the cluster; default as for memberctl")
    return parser


def advice_on(words: list[str], options: argparse.Namespace) -> str:
    """About words that belong to no option. They are names of victims, unless the command line suggests otherwise."""
    is_chosen = options.victims or options.random or options.owner_of or options.holder_of or options.zone
    follows_check = options.check and sys.argv[sys.argv.index(words[0]) - 1] == options.check  # Its quotes are missing.
    if any(word.startswith("-") for word in words) or is_chosen or options.service or follows_check:
        return f"unrecognized arguments: {' '.join(words)}"
    if len(names := options.member + words) == 1:
        return f"to name the victim, write --member {shlex.join(names)}"
    return f"to name several victims, write --victims {shlex.join(names)}"


def parse_options() -> argparse.Namespace:
    """`victims` also has the name of --member. `seconds` is None for a kill without --down-for, and `max_outage` is
    None if no verdict is wanted. These fields are added:

    is_aimed        an option chooses the victim, which alone permits ssh and sudo
    repeats         the run has rounds, and a summary
    starts_victims  the tool starts a killed agent that is still down when the next round is due
    awaits_parents  but not one whose parent may still do so. A late parent would find the runtime directory in
                    use, so only --count, --victims or a range in --every ends the wait
    """
    parser = make_parser()
    options, words = parser.parse_known_args()
    if words:
        parser.error(advice_on(words, options))
    ignores_service = options.member or options.victims or options.holder_of or options.zone
    options.is_aimed = bool(ignores_service or options.random or options.owner_of or options.service)
    wants_verdict = options.check or options.max_outage is not None
    members = shlex.join(dict.fromkeys(options.member))
    for is_wrong, text in (
        (len(options.member) > 1, f"--member names one victim: write --victims {members}"),
        (options.service and options.victims, "--service doesn't go with --victims"),
        (options.service and ignores_service, "--service doesn't go with --member, --holder-of or --zone"),
        (options.count and not (options.random or options.service), "--count needs --random or --service"),
        (options.count and options.owner_of, "--count doesn't go with --owner-of"),
        (options.loss and options.fault != "cut", "--loss is for cut"),
        (options.loss and wants_verdict and not options.check, "--loss needs --check for a verdict"),
        (options.down_for is not None and options.fault != "kill", "--down-for is for kill: use --for"),
        (options.seconds is not None and options.fault == "kill", "--for is for freeze and cut: use --down-for"),
        ((options.holder_of or "").startswith("-"), "--holder-of: a lease's name can't begin with '-'"),
        (options.rounds and options.every is None, "--rounds needs --every"),
        (options.until_failure and options.every is None, "--until-failure needs --every"),
        (options.until_failure and not wants_verdict, "--until-failure needs --check or --max-outage"),
        (options.check_timeout is not None and not options.check, "--check-timeout needs --check"),
        (options.check_timeout == 0, "--check-timeout must be more than 0s"),
        (options.ssh and not options.is_aimed, "--ssh needs an option that chooses the victim, such as --random"),
    ):
        if is_wrong:
            parser.error(text)
    if options.fault == "kill":
        options.seconds = options.down_for
    elif options.seconds is None:
        options.seconds = FAULT_S
    if options.check:
        options.max_outage, options.check_timeout = options.max_outage or 0, options.check_timeout or CHECK_TIMEOUT_S
    has_range = options.every is not None and options.every.shortest_s != options.every.longest_s
    options.awaits_parents = not (options.victims or options.count or has_range)
    options.victims = options.victims or options.member
    options.repeats = options.every is not None and not options.dry_run
    has_next_round = options.every is not None and options.rounds != 1
    options.starts_victims = has_next_round and options.seconds is None and not options.at_most
    options.runtime_dir = options.runtime_dir or default_runtime_dir()
    return options

"""The command line of memberd-chaos: released abbreviations, ranges, percentages, and advice on a wrong one."""

import contextlib
import io
import random
import shlex
import unittest
from unittest import mock

from chaos.memberd_chaos.options import parse_options

# The shortest abbreviation of each option of 0.12.0, with a value.
RELEASED = """--me|mber a; --ra|ndom; --o|wner-of a; --ho|lder-of a; --z|one a; --ser|vice a; --f|or 1s;
--do|wn-for 1s; --e|very 1s; --ro|unds 2; --u|ntil-failure; --check| a; --check-|timeout 1s; --ma|x-outage 1s;
--a|t-most 2; --dr|y-run; --y|es; --see|d 2; --j|son; --ss|h a --random; --ru|ntime-dir a"""


def parse(arguments):
    """The options, or None if they are refused, and the last line on stderr."""
    options, said = None, io.StringIO()
    with mock.patch("sys.argv", ["peers", *shlex.split(arguments)]), contextlib.redirect_stderr(said):
        try:
            options = parse_options()
        except SystemExit as end:
            assert end.code == 2
    return options, said.getvalue().strip().rpartition("\n")[2]


class Options(unittest.TestCase):
    def test_released_abbreviations_keep_their_meaning(self):
        base = "kill --seed 1 --every 9s --check true"
        for option in RELEASED.split(";"):
            start, rest = option.split("|")
            ending, _, value = rest.partition(" ")
            whole = parse(f"{base} {start}{ending} {value}")
            self.assertTrue(whole[0], option)
            self.assertEqual(parse(f"{base} {start} {value}"), whole)

    def test_a_second_member_replaces_the_first_and_says_so(self):
        options, said = parse("kill --member birch --member cedar")
        self.assertEqual(options.victims, ["cedar"])
        self.assertRegex(said, "ignoring --member birch, .* --victims birch cedar$")
        self.assertEqual(parse("kill --member birch --member birch")[1], "")

    def test_a_percentage_is_rounded_down_but_not_to_zero(self):
        for text, candidates, victims in ("40%", 5, 2), ("39%", 5, 1), ("1%", 5, 1), ("29%", 100, 29), ("3", 9, 3):
            self.assertEqual(parse(f"kill --random --count {text}")[0].count.among(candidates), victims)

    def test_pauses_fill_their_range(self):
        every, chance = parse("kill --every 500ms..1m")[0].every, random.Random(1)
        drawn = [every.draw(chance) for _ in range(1000)]
        self.assertTrue(0.5 <= min(drawn) < 2 and 58 < max(drawn) <= 60)
        self.assertEqual(parse("kill --every 1.5")[0].every.draw(chance), 1.5)

    def test_a_single_unit_counts_for_both_ends_of_a_range(self):
        for text, ends in ("5..10m", (300, 600)), ("250..500ms", (0.25, 0.5)), ("5s..10m", (5, 600)), ("3..8", (3, 8)):
            self.assertEqual(parse(f"kill --every {text}")[0].every, ends)

    def test_a_wrong_command_line_gets_advice(self):
        for arguments, advice in {
            "kill cedar": "write --member cedar",
            "kill --yes cedar --check true": "write --member cedar",
            "kill birch cedar": "write --victims birch cedar",
            "kill --member birch cedar": "write --victims birch cedar",
            "kill --check curl shop": "unrecognized arguments: shop",
            "kill --random 2": "unrecognized arguments: 2",
            "kill --typo cedar": "unrecognized arguments: --typo cedar",
            "kill --victims a ''": "must not be empty",
            "kill --victims a --service b": "doesn't go with --victims",
            "kill --count 2": "needs --random or --service",
            "kill --owner-of a --service b --count 2": "doesn't go with --owner-of",
            "kill --random --count 0": "at least 1",
            "kill --random --count 0.4": "no number such as 2",
            "kill --random --count 101%": "no percentage",
            "kill --every 8s..3s": "must begin with the shorter time",
            "kill --every 3s..": "no range",
            "kill --loss 30%": "--loss is for cut",
            "cut --loss 0.3": "no percentage",
            "cut --loss 0%": "no percentage",
            "cut --loss 30% --max-outage 1s": "needs --check",
        }.items():
            with self.subTest(arguments):
                options, said = parse(arguments)
                self.assertIsNone(options)
                self.assertIn(advice, said)


unittest.main()

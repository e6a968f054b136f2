"""The command line of memberd-chaos: ranges, percentages, and advice on a wrong one."""

import contextlib
import io
import random
import shlex
import unittest
from unittest import mock

from chaos.memberd_chaos.options import parse_options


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
    def test_a_member_is_the_only_victim(self):
        self.assertEqual(parse("kill --member birch")[0].victims, ["birch"])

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

    def test_a_time_may_have_several_units(self):
        for text, ends in ("1m30s", (90, 90)), ("1h1ms..1d", (3600.001, 86400)), ("1..2m30s", (60, 150)):
            self.assertEqual(parse(f"kill --every {text}")[0].every, ends)

    def test_a_wrong_command_line_gets_advice(self):
        for arguments, advice in {
            "kill cedar": "write --member cedar",
            "kill --yes cedar --check true": "write --member cedar",
            "kill birch cedar": "write --victims birch cedar",
            "kill --member birch cedar": "write --victims birch cedar",
            "kill --member birch --member cedar": "write --victims birch cedar",
            "kill --for 10s": "use --down-for",
            "kill --for 0s --down-for 10s": "use --down-for",
            "kill --mem birch": "unrecognized arguments: --mem birch",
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

"""The summary of memberd-chaos has the times of each round, fits a terminal, and stays short."""

import argparse
import io
import unittest

from chaos.memberd_chaos.report import Report
from chaos.memberd_chaos.summary import Summary


def played(victims, deaths, as_before_s, verdict="survived"):
    report = Report(io.StringIO())
    for name, seconds in deaths.items():
        report.event("member", "", report.began + seconds, member=name, state="dead")
    report.event("recovery", "", report.began + (as_before_s or 99), as_before=as_before_s is not None)
    report.document.update(verdict=verdict, victims=[{"name": name} for name in victims], keys_moved=0.384)
    return report


def lines(*reports):
    summary = Summary(argparse.Namespace(seed=7))
    for report in reports:
        summary.add(report)
    return list(summary.lines())


class Lines(unittest.TestCase):
    def test_each_round_has_a_row_and_an_interrupted_one_is_not_counted(self):
        interrupted = played(["fir"], {"fir": 9}, None, "not_tried")
        interrupted.is_interrupted = True
        found = lines(
            played(["birch", "cedar"], {"birch": 1, "cedar": 1.5}, 8),
            played(["elm"], {"elm": 1.2, "ash": 4}, None, "not_survived"),
            played(["elm"], {}, 2),
            interrupted,
        )
        expected = """\
round  victims       death known  keys moved  as before  verdict
    1  birch, cedar        1.5 s        38 %      8.0 s  survived
    2  elm                 1.2 s        38 %          -  didn't survive
    3  elm                     -        38 %      2.0 s  survived
    4  fir                 9.0 s        38 %          -  interrupted
Until the death was known: median 1.5 s, worst 9.0 s.
Until all was as before: median 5.0 s, worst 8.0 s.
Deaths of members that weren't victims: ash.
--seed 7 repeats this run.
3 rounds: 2 survived, 1 didn't survive."""
        self.assertEqual(found, expected.splitlines())

    def test_a_thousand_rounds_with_long_names_fit_a_screen_and_begin_with_the_worst(self):
        names = [f"worker-{number}.rack-17.frankfurt.example.org" for number in range(60)]
        reports = [played(names[:30], dict.fromkeys(names, 1), 86400) for _ in range(1000)]
        reports[500] = played(["ash"], {"ash": 1}, 3, "not_survived")
        reports[600] = played(["elm"], {"elm": 1}, 3, "not_tried")
        found = lines(*reports)
        self.assertLessEqual(max(map(len, found)), 80)
        self.assertLess(len(found), 35)
        self.assertEqual([row.split()[:2] for row in found[1:3]], [["501", "ash"], ["601", "elm"]])
        self.assertIn("... +29 ", found[3])
        self.assertIn("980 more", found[21])


unittest.main()

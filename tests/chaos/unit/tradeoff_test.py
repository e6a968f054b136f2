"""The parts of chaos/live/tradeoff that need no agents: the noise, the counting, the picture, and saved results."""

import dataclasses
import hashlib
import json
import math
import pathlib
import subprocess
import sys
import tempfile
import unittest
from xml.etree import ElementTree

from tests.support import SOURCES

sys.dont_write_bytecode = True
sys.path.insert(0, str(SOURCES / "chaos/live"))

from noise import ERRATIC, FULL_S, noise_of  # noqa: E402
from tradeoff_picture import HEIGHT, LABELS_LEFT, picture_of  # noqa: E402
from tradeoff_results import Point, Round, point_of, table_of  # noqa: E402

DETECTED = [(103, "ash", "cedar", "dead"), (104, "birch", "cedar", "dead")]


def round_with(*changes):
    """The pauses begin at second 50, birch pauses from 70 to 75, and cedar loses power at second 100."""
    return Round(["ash", "birch", "cedar"], "cedar", True, 3, 50, 100, 110, 0, sorted(changes), [("birch", 70, 75)])


def point_with(*changes):
    return point_of("memberd", [round_with(*changes)])


class Schedule(unittest.TestCase):
    def test_the_noise_is_that_of_the_published_figures(self):
        rounds = [dataclasses.astuple(noise_of(number)) for number in range(1, 7)]
        self.assertEqual(hashlib.sha256(json.dumps(rounds).encode()).hexdigest()[:12], "f716c8adabda")

    def test_rounds_have_different_pauses(self):
        self.assertNotEqual(noise_of(1).pauses, noise_of(3).pauses)

    def test_pauses_last_1_to_6_s_and_lie_between_the_packet_loss_and_the_power_loss(self):
        for number in range(1, 50):
            for seconds in 20, 80, FULL_S:
                noise = noise_of(number, seconds)
                self.assertLess(noise.loss_end, noise.pauses_begin)
                for pause in noise.pauses:
                    self.assertTrue(1 <= pause.end - pause.begin <= 6, pause)
                    self.assertTrue(noise.pauses_begin <= pause.begin and pause.end + 10 <= noise.power_loss, pause)

    def test_the_pauses_of_one_member_recur_and_each_other_member_pauses_once(self):
        for number in range(1, 50):
            pauses = noise_of(number).pauses
            recurring = [pause for pause in pauses if pause.member == ERRATIC]
            self.assertEqual(sorted(pause.member for pause in pauses if pause not in recurring), [0, 1, 2, 3])
            self.assertGreaterEqual(len(recurring), 14)
            for earlier, later in zip(recurring, recurring[1:]):
                self.assertTrue(10 <= later.begin - earlier.end <= 20)

    def test_the_erratic_member_loses_power_in_every_second_round(self):
        self.assertEqual([noise_of(number).victim for number in range(1, 7)], [ERRATIC, 0, ERRATIC, 1, ERRATIC, 2])


class Counting(unittest.TestCase):
    def test_the_victims_death_is_not_wrong_and_is_detected_when_the_last_survivor_shows_it(self):
        point = point_with(*DETECTED)
        self.assertEqual((point.deaths, point.detections), (0, [4]))

    def test_a_wrong_death_counts_once_for_each_agent_that_shows_it(self):
        deaths = [(60, "ash", "cedar", "dead"), (61, "ash", "cedar", "dead"), (61, "birch", "cedar", "dead")]
        point = point_with(*deaths, (63, "ash", "cedar", "alive"), (63, "birch", "cedar", "alive"), *DETECTED)
        self.assertEqual((point.deaths, point.dead_seconds, point.detections), (2, 5, [4]))

    def test_a_death_before_the_first_pause_is_due_to_the_packet_loss(self):
        changes = [(49, "dead"), (51, "alive"), (52, "dead"), (53, "alive"), (54, "dead"), (55, "alive")]
        point = point_with(*((at, "ash", "birch", state) for at, state in changes))
        self.assertEqual((point.deaths_in_loss, point.deaths_in_pauses), (1, 2))

    def test_a_survivors_death_is_wrong_after_the_power_loss_too_and_ends_with_the_round(self):
        point = point_with(*DETECTED, (102, "ash", "birch", "dead"))
        self.assertEqual((point.deaths, point.dead_seconds), (1, 8))

    def test_neither_a_suspicion_nor_an_agents_word_about_itself_is_a_death(self):
        self.assertEqual(point_with((60, "ash", "birch", "suspect"), (61, "birch", "birch", "dead")).deaths, 0)

    def test_requests_avoid_the_victim_from_the_suspicion_that_lasts(self):
        passing = [(100.5, "ash", "cedar", "suspect"), (101, "ash", "cedar", "alive")]
        lasting = [(101.5, "birch", "cedar", "suspect"), (102, "ash", "cedar", "suspect")]
        self.assertEqual(point_with(*passing, *lasting, *DETECTED).avoidances, [2])
        self.assertEqual(point_with(*DETECTED).avoidances, [4])

    def test_a_suspicion_of_a_running_member_is_a_wrong_avoidance_but_no_wrong_death(self):
        point = point_with(*DETECTED, (60, "ash", "birch", "suspect"), (62, "ash", "birch", "alive"))
        self.assertEqual((point.wrong_avoidances, point.deaths), (1, 0))

    def test_avoiding_a_paused_member_is_right_but_its_death_is_wrong(self):
        paused = [(72, "ash", "birch", "suspect"), (73, "ash", "birch", "dead"), (76, "ash", "birch", "alive")]
        point = point_with(*DETECTED, *paused)
        self.assertEqual((point.wrong_avoidances, point.deaths), (0, 1))

        running = [(72, "birch", "ash", "suspect"), (75.5, "cedar", "birch", "suspect")]
        self.assertEqual(point_with(*DETECTED, *running).wrong_avoidances, 2)

    def test_a_power_loss_that_one_survivor_misses_has_no_time(self):
        point = point_of("memberd", [round_with(DETECTED[0]), round_with(*DETECTED)])
        self.assertEqual(point.detections, [math.inf, 4])
        self.assertIn("1 of 2 over 75 s (4.0 to over 75)", table_of([point]))


class Picture(unittest.TestCase):
    def test_the_labels_of_points_that_coincide_are_apart_and_inside(self):
        for seconds, deaths in (0, 0), (2, 1), (4.9, 300), (math.inf, 0):
            points = [Point(f"memberd {number}", [seconds], [], [], deaths, 0, 0, 0) for number in range(8)]
            texts = ElementTree.fromstring(picture_of(points, "A pause")).findall("{*}text")
            heights = sorted(float(text.get("y")) for text in texts if float(text.get("x")) == LABELS_LEFT)
            self.assertEqual(len(heights), 16)
            for above, below in zip([22, *heights], [*heights, HEIGHT]):
                self.assertGreaterEqual(below - above, 14)


class SavedResults(unittest.TestCase):
    def redraw(self, rounds):
        with tempfile.TemporaryDirectory() as folder:
            results, picture = pathlib.Path(folder, "results.json"), pathlib.Path(folder, "picture.svg")
            saved = {"version": "memberd 1", "seconds": 100, "busy": 0.1, "rounds": rounds}
            results.write_text(json.dumps({"process": saved, "machine": saved}))
            options = ["--redraw", "--results", results, "--picture", picture]
            command = [sys.executable, SOURCES / "chaos/live/tradeoff", *options]
            done = subprocess.run(command, capture_output=True, text=True, check=False)
            self.assertIn("memberlist lan", picture.read_text())
            self.assertIn("stops the machine", picture.with_name("picture-machine.svg").read_text())
        return done

    def test_a_round_that_has_failed_for_one_system_is_left_out_for_all(self):
        clean = dataclasses.asdict(round_with(*DETECTED))
        wrong = dataclasses.asdict(round_with(*DETECTED, (60, "ash", "birch", "dead")))

        whole = self.redraw({"memberd lan": [clean, clean], "memberlist lan": [clean, wrong]})
        partial = self.redraw({"memberd lan": [clean, None], "memberlist lan": [clean, wrong]})

        self.assertEqual((whole.returncode, partial.returncode), (0, 1))
        self.assertIn("| memberlist lan | 4.0 s (4.0 to 4.0) | 4.0 s | 1 | 0 | 50 s | 4.0 s | 1 |", whole.stdout)
        self.assertIn("| memberlist lan | 4.0 s (4.0 to 4.0) | 4.0 s | 0 | 0 | 0 s | 4.0 s | 0 |", partial.stdout)
        self.assertIn("1 of 2 rounds", partial.stdout)


unittest.main()

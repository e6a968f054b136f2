"""A handler that blocks its event loop can finish, while a peer serves the other keys.

    blocked_loop_test.py PROGRAMS [SCENARIO...]

PROGRAMS has memberd and memberctl. Each scenario has an agent of its own, so they wait side by side.
"""

import http.client
import json
import os
import sys
import time

from tests.client.system.probe_cluster import KEYS, LIMIT_S
from tests.services.system.hangs_test import OUT, READY, expect, follow, run_scenarios, shown
from tests.support import LIBRARY, SOURCES
from tests.support.instances import start
from tests.support.releases import RELEASES, extract
from tests.support.waits import wait_until

OFF_RING_S = 25  # more than twice the default limit
RAISED_LIMIT_S = 120
START_S = 300  # All scenarios import their servers at once.


class Pair:
    """Two instances. The second owns the keys `busy` and `free`, and all requests go to the first."""

    def __init__(self, cluster, *arguments, peer_library=LIBRARY):
        ash = cluster.agent("ash")
        self.cluster, self.folder, self.jobs = cluster, cluster.folder, follow(cluster, ash).service("jobs")
        program = sys.executable, SOURCES / "tests/sharding/programs/blocking_reports.py", ash.runtime_dir
        log = cluster.enter_context((self.folder / "log").open("a"))
        for count, (port, library) in enumerate(zip(cluster.ports, (peer_library, LIBRARY)), 1):
            environment = {**os.environ, "PYTHONPATH": str(library)}
            start(cluster, *program, str(port), self.folder, *arguments, env=environment, stderr=log)
            wait_until(lambda n=count: shown(self.jobs) == [READY] * n, lambda: self.read("log"), START_S, 0.1)
        self.busy, self.free, *_ = (key for key in KEYS if self.jobs.owner(key).number == 2)
        self.ask(self.free, "watch")

    def send(self, key, action):
        """Returns a function that waits for the key's value. It gives None after 503."""

        def value():
            response = connection.getresponse()
            assert response.status in (200, 503), (response.status, self.read("log"))
            return json.load(response) if response.status == 200 else None

        connection = http.client.HTTPConnection("127.0.0.1", self.cluster.ports[0], timeout=RAISED_LIMIT_S + LIMIT_S)
        self.cluster.callback(connection.close)
        connection.request("POST", f"/jobs/{key}/{action}")
        return value

    def ask(self, key, action):
        return wait_until(lambda: self.send(key, action)(), lambda: self.read("log"), RAISED_LIMIT_S + LIMIT_S)

    def read(self, name):
        return (self.folder / name).read_text() if (self.folder / name).exists() else ""

    def block(self, action):
        """Returns as send(), once the peer has served the free key."""
        answer = self.send(self.busy, action)
        expect(self.jobs, READY, OUT)
        assert self.ask(self.free, "visit") == ["watch", "visit"]
        assert "its handoff is stuck" not in self.read("log"), "the free keys wait for no limit"
        return answer

    def resume(self):
        (self.folder / "go").touch()


def expect_one_report(pair, action, *later):
    answer = pair.block(action)
    waiting = pair.send(pair.busy, "visit")
    time.sleep(OFF_RING_S)
    pair.resume()

    assert answer() == [action], pair.read("log")
    assert waiting() == [action, *later, "visit"], pair.read("log")
    expect(pair.jobs, READY, READY)
    assert pair.ask(pair.free, "again") == ["watch", "visit", "again"]
    assert pair.read("sent") == "report\n"


def test_a_request_that_blocks_the_loop_succeeds_and_its_stack_is_logged_once(cluster):
    expect_one_report(pair := Pair(cluster, "asyncio"), "report")
    log = pair.read("log")
    assert log.count("in send_report") == log.count("asyncio.to_thread()") == 1, log
    assert pair.read("left") == "MainThread", "the event loop runs the callback of on_leave()"


def test_an_alarm_that_blocks_the_loop_runs_once(cluster):
    expect_one_report(Pair(cluster, "asyncio"), "alarm", "rung")


def test_a_request_that_blocks_before_its_hold_succeeds(cluster):
    expect_one_report(Pair(cluster, "threads"), "report-then-hold")


def test_a_peer_of_the_last_release_waits_for_the_key(cluster):
    extract(list(RELEASES)[-1], cluster.folder, "membership/python")
    expect_one_report(Pair(cluster, "asyncio", peer_library=cluster.folder / "membership/python"), "report")


def seconds_until_the_held_key_moves(pair):
    began = time.monotonic()
    answer = pair.block("report")
    assert pair.ask(pair.busy, "visit") == ["visit"]
    seconds = time.monotonic() - began
    pair.resume()
    assert not answer(), "the late save is refused"
    assert pair.ask(pair.busy, "again") == ["visit", "again"]
    return seconds


def test_a_limit_that_the_program_gives_is_not_raised(cluster):
    assert seconds_until_the_held_key_moves(Pair(cluster, "asyncio", "10")) < RAISED_LIMIT_S


def test_a_loop_that_stays_blocked_loses_the_held_key_after_two_minutes(cluster):
    assert seconds_until_the_held_key_moves(Pair(cluster, "asyncio")) > RAISED_LIMIT_S


if __name__ == "__main__":
    sys.exit(run_scenarios(globals()))

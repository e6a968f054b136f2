"""The web page never shows the past as the present: it is live, stale or past, and every part says so. On real agents.

    page_state_test.py MEMBERD MEMBERCTL [TEST]...

Needs the Debian packages chromium and faketime; exits with 77 without chromium.
"""

import datetime
import json
import re
import signal
import socket
import sys
import time
import unittest
import urllib.request

from tests.support import browser
from tests.support.agents import Node, agent_command, agent_folder, free_ports, spawn_program
from tests.support.fake_clock import FakeClock
from tests.support.waits import wait_until

NAMES = "ash", "birch", "cedar", "elm"
CLOCK = r"(?:\w+ \d+ )?\d\d:\d\d:\d\d"
FOCUS = "document.activeElement.id || document.activeElement.textContent"
IS_IN_VIEW = """(box => box.height > 0 && box.top >= 0 && box.bottom <= innerHeight)(
  document.querySelector('{}').getBoundingClientRect())"""
TOP_OF_RING = """(box => [box.x + box.width / 2 + 30, box.y + box.height / 2 - drawn_ring.radius + 10])(
  document.querySelector('#ring').getBoundingClientRect())"""
# The numbers of the table of services that a reader can see, except for zeros.
COUNTS = """Object.fromEntries([...document.querySelectorAll('#services tr')].slice(1).map(row => [
  row.cells[0].innerText,
  Object.fromEntries([...row.cells].slice(1).filter(cell => cell.checkVisibility() && Number(cell.innerText) > 0)
    .map(cell => [cell.dataset.label, Number(cell.innerText)]))]))"""
# Stands for a proxy: while window.trouble is set, the overview fails or is held back.
TROUBLED_OVERVIEW = """window.fetch = (real => async (path, options) => {
  if (path.startsWith('v1/overview')) {
    if (window.trouble === 'fails') return new Response('{}', {status: 503});
    while (window.trouble === 'slow') await new Promise(resolve => setTimeout(resolve, 20));
  }
  return real(path, options);
})(window.fetch)"""
# Eight hours have passed. The open stream still yields lines, as a socket's buffer does, but no request is answered.
WAKE_WITHOUT_NETWORK = """window.real_fetch = window.fetch;
Date.now = (real => () => real() + 8 * 3600e3)(Date.now);
window.fetch = (path, {signal}) => new Promise((_, reject) => {
  window.lost_stream ||= path.includes('follow');
  signal.onabort = reject;
})"""
MARKS = "[...document.querySelectorAll('#history title')].map(one => one.textContent).sort().join('|')"
SERVE_WEB = r"""import signal, socket, sys
client = socket.socket(socket.AF_UNIX)
client.connect(sys.argv[1])
client.sendall(b'{"op": "serve", "service": "web"}\n')
signal.pause()"""


def register(node, service):
    """Returns a connection that keeps an instance without a port registered."""
    client = socket.socket(socket.AF_UNIX)
    client.connect(f"{node.runtime_dir}/services.sock")
    client.sendall(json.dumps({"op": "serve", "service": service}).encode() + b"\n")
    with client.makefile() as lines:
        answer = json.loads(lines.readline())
    assert answer["ok"], answer
    return client


class PageState(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.page = cls.enterClassContext(browser.Browser())

    def setUp(self):
        root, self.nodes = self.enterContext(agent_folder()), {}
        self.root = root
        self.http, *ports = free_ports(len(NAMES) + 1)
        for name, port in zip(NAMES, ports):
            command = agent_command(MEMBERD, root, name, port, ports[1 if name == "ash" else 0])
            more = ["--http", f"127.0.0.1:{self.http}"] if name == "ash" else []
            self.nodes[name] = self.enterContext(Node(name, f"{root}/{name}", command + more, MEMBERCTL))
        self.ash = self.nodes["ash"]
        self.page.look(1440, 900)

    def tearDown(self):
        self.page.open("about:blank")
        problems, self.page.problems = self.page.problems, []
        self.assertEqual(problems, [])

    def open(self, query=""):
        self.page.open(f"http://127.0.0.1:{self.http}/{query}")
        self.expect("h1", "All is well: 4 members, .*")

    def text(self, selector):
        return self.page.value(
            f"[...document.querySelectorAll(`{selector}`)].filter(one => one.checkVisibility())"
            ".map(one => one.innerText ?? one.textContent).join('|')"
        )

    def expect(self, selector, pattern):
        wait_until(
            lambda: re.fullmatch(pattern, self.text(selector) or "", re.DOTALL),
            lambda: f"{selector} becomes {pattern!r}, but is {self.text(selector)!r}",
        )

    def expect_live(self):
        self.expect("#bar", "")
        self.expect("#count", "4 members")

    def expect_marked(self, bar):
        self.expect("#since", bar)
        self.assertTrue(self.page.value(IS_IN_VIEW.format("#bar")))
        for part in "#count", "#caption":
            self.assertRegex(self.text(part), f" at {CLOCK}")
        self.assertNotIn("All is well", self.text("body") + self.page.value("document.title"))
        self.assertNotIn("live", self.text("#history text"))

    def kill(self, name):
        self.nodes[name].stop_agent(signal.SIGKILL)
        self.nodes[name].agent.stdout.close()

    def lookup(self, key):
        return self.ash.ask("ring", "lookup", key)[0]["preference"][0]

    def test_a_finger_that_scrolls_from_the_history_leaves_the_page_live(self):
        def place_on_strip():
            self.page.value("document.querySelector('#history').scrollIntoView({block: 'end'})")
            return self.page.value("document.querySelector('#history').getBoundingClientRect().top") + 60

        self.page.look(390, 600)
        self.page.call("Emulation.setTouchEmulationEnabled", enabled=True)
        self.addCleanup(self.page.call, "Emulation.setTouchEmulationEnabled", enabled=False)
        self.open()
        y, scrolled = place_on_strip(), self.page.value("scrollY")

        self.page.touch(*((200 + step, y - 20 * step) for step in range(10)))
        self.kill("cedar")

        self.expect("h1", r"cedar has died\.")
        self.expect_live()
        self.assertGreater(self.page.value("scrollY"), scrolled + 50)

        y = place_on_strip()
        self.page.touch(*((360 - 10 * step, y) for step in range(5)))
        self.expect_marked(f"The past: the cluster at {CLOCK}.")
        box = self.page.value("document.querySelector('#back').getBoundingClientRect().toJSON()")
        self.page.click(box["x"] + 9, box["y"] + 9)
        self.expect_live()

    def test_without_its_agent_every_part_is_stale_and_the_counter_stops(self):
        self.enterContext(register(self.nodes["birch"], "web"))
        self.open("?key=user%3A11")
        self.expect("#owners", "user:11 belongs to .*")
        self.expect("#services td:first-child", "web")
        owner = self.lookup("user:11")
        x, y = self.page.value(TOP_OF_RING)
        self.page.call("Input.dispatchMouseEvent", type="mouseMoved", x=x, y=y)
        self.addCleanup(self.page.call, "Input.dispatchMouseEvent", type="mouseMoved", x=0, y=0)
        self.expect("#card b", r"\w+")

        for name in dict.fromkeys(["ash", owner]):
            self.kill(name)

        self.expect_marked(f"Stale since {CLOCK}: the agent doesn’t answer.")
        self.expect("#owners", f"user:11 belonged to {owner} on the members’ ring at {CLOCK}.*")
        self.expect("#services p", f"The services at {CLOCK}.")
        self.expect("#card b + div", f"alive for .* at {CLOCK}")
        self.assertEqual(self.text("#owner-mark circle, #back"), "")
        counter = self.text("#ring .big")
        self.expect("h1", r"No news from ash for [2-9]\.\d s\.")
        self.assertEqual(self.text("#ring .big"), counter)
        self.assertRegex(counter, r"^\d+$")

    def test_a_frozen_agent_leaves_no_answer_for_the_wrong_key(self):
        self.open("?key=old")
        self.expect("#owners", "old belongs to .*")

        self.ash.agent.send_signal(signal.SIGSTOP)
        self.page.value("(input => (input.focus(), input.select()))(document.querySelector('#key'))")
        self.page.call("Input.insertText", text="new")

        self.assertEqual(self.text("#owners, #owner-mark circle"), "")
        self.expect("#owners", "new can’t be looked up: the agent doesn’t answer.")
        self.expect_marked("Stale since .*")
        self.ash.agent.send_signal(signal.SIGCONT)
        self.expect("#owners", "new belongs to .*")

    def test_a_restarted_agent_leaves_the_page_stale_until_new_data_has_come(self):
        self.open()
        self.page.value(TROUBLED_OVERVIEW)
        for trouble in "fails", "slow":
            self.kill("ash")
            self.expect("#since", ".* the agent doesn’t answer.")
            self.page.value(f"window.trouble = '{trouble}'")
            self.ash.start_agent()

            self.expect_marked(f"Stale since {CLOCK}: new data hasn’t come yet.")
            time.sleep(1.5)  # for a heartbeat
            self.expect_marked(f"Stale since {CLOCK}: new data hasn’t come yet.")
            self.assertEqual(self.text("h1"), "Waiting for new data from ash.")

            self.page.value("window.trouble = null")
            self.expect_live()

    def test_a_death_that_the_page_cannot_load_makes_it_stale(self):
        self.open()
        self.page.value(f"{TROUBLED_OVERVIEW}; window.trouble = 'slow'")
        self.kill("cedar")
        self.expect_marked(f"Stale since {CLOCK}: new data hasn’t come yet.")
        self.page.value("window.trouble = null")
        self.expect("h1", r"cedar has died\.")

    def test_the_stream_tells_a_proxy_not_to_buffer_it(self):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http}/v1/events?follow", timeout=30) as stream:
            self.assertEqual(stream.headers["X-Accel-Buffering"], "no")

    def test_after_a_sleep_the_page_is_stale_and_gives_up_a_connection_that_is_never_answered(self):
        self.open()
        self.page.value(WAKE_WITHOUT_NETWORK)
        wait_until(lambda: self.page.value("window.lost_stream"), "the page tries to reconnect")
        self.expect("h1", r"No news from ash for 8 h\.")

        self.page.value("window.fetch = window.real_fetch")
        self.expect_live()

    def test_a_hidden_tab_has_a_neutral_title(self):
        self.open()
        cluster = self.text("#cluster")
        other = self.page.call("Target.createTarget", url="about:blank")["targetId"]
        self.addCleanup(self.page.call, "Page.bringToFront")
        self.addCleanup(self.page.call, "Target.closeTarget", targetId=other)

        self.assertTrue(self.page.wait_for("document.hidden", 30))
        self.assertTrue(self.page.wait_for(f"document.title === 'memberd · {cluster}'", 30))
        self.kill("cedar")
        wait_until(lambda: self.ash.member("cedar")["state"] == "dead", "cedar is dead")
        self.assertEqual(self.page.value("document.title"), f"memberd · {cluster}")

        self.page.call("Page.bringToFront")
        self.assertTrue(self.page.wait_for("document.title.startsWith('cedar has died')", 30))

    def test_a_restart_without_a_data_directory_invents_no_times(self):
        self.open("?member=cedar")
        self.kill("cedar")
        self.expect("h1", r"cedar has died\.")
        self.kill("ash")
        self.expect(".case p", r"cedar died [\d.]+ s earlier.*")
        time.sleep(3)  # The death must be older than the restart by more than a rounding.
        self.ash.start_agent()
        wait_until(lambda: len(self.ash.ask("members")) == len(NAMES), "ash knows all members")

        since = datetime.datetime.fromisoformat(self.ash.member("cedar")["since"]).astimezone()
        wanted = re.compile(rf"ash started, {CLOCK}\|cedar died, (\w+ \d+ )?{since:%H:%M:%S}(\|no data.*)?")
        wait_until(lambda: wanted.fullmatch(self.page.value(MARKS)), lambda: f"{self.page.value(MARKS)}: {wanted}")

    def look_at(self, unix_s):
        self.page.value(f"go_to({unix_s})")

    def keep_history(self):
        self.ash.stop_agent()
        self.ash.agent.stdout.close()
        self.ash.command += ["--data-dir", f"{self.root}/ash-data"]
        self.ash.start_agent()

    def wait_for_death_of_ash(self):
        wait_until(lambda: self.nodes["birch"].member("ash")["state"] == "dead", "ash is dead")

    def test_a_freeze_of_the_agent_shows_as_its_death_and_has_no_data(self):
        self.keep_history()
        self.open()
        time.sleep(3)
        frozen_at = time.time()
        self.ash.agent.send_signal(signal.SIGSTOP)
        self.wait_for_death_of_ash()
        time.sleep(max(2, frozen_at + 14 - time.time()))
        self.ash.agent.send_signal(signal.SIGCONT)

        self.expect("h1", "All is well: 4 members, .*")
        evidence = self.ash.ask("why", "ash")["evidence"]
        steps = [(one["kind"], datetime.datetime.fromisoformat(one["time"]).timestamp()) for one in evidence]
        died, returned = (
            min(at for kind, at in steps if kind == wanted and at > frozen_at)
            for wanted in ("declared-dead", "returned")
        )
        self.expect("#recoveries", rf"ash was dead for [\d.]+ s, from {CLOCK}\.")
        death = self.page.value("known.failures.findLast(one => one.name === 'ash')")
        # Each question dates the peers' evidence anew, by its round trip.
        self.assertAlmostEqual(death["from"], died, delta=1)
        self.assertAlmostEqual(death["to"], returned, delta=1)
        self.assertRegex(self.page.value(MARKS), f"ash died, {CLOCK}.*no data, {CLOCK}")
        for moment in frozen_at + 1, died + 1:
            self.look_at(moment)
            self.expect(
                "#words",
                r"No data for that time\.\s+The agent on ash was paused for \d+ s, .*, ash was dead for [\d.]+ s, .*",
            )
            self.assertEqual(self.text("#rows button"), "")
        self.look_at(self.page.value("known.events.findLast(e => e.kind === 'doubt').at"))
        self.expect("h1", r"No reliable data for that time\.")
        self.look_at(self.page.value(f"gap_at({died}, known.gaps).from") - 0.1)
        self.expect("h1", r"4 of 4 members were well\.")

        for name in NAMES:  # The evidence ends with the agents, and the pause stays.
            self.kill(name)
        self.ash.start_agent()
        self.page.open(f"http://127.0.0.1:{self.http}/?again")
        self.assertTrue(self.page.wait_for("location.search === '?again' && known.gaps.length > 1", 30))
        self.look_at(frozen_at + 1)
        self.expect("#words", r"No data for that time\.\s+The agent on ash was paused for \d+ s, .*")

    def restart_with_fake_clock(self, *variables):
        clock = FakeClock(self.root)
        self.kill("ash")
        self.ash.command[:0] = ["env", *variables, *(f"{key}={value}" for key, value in clock.env.items())]
        self.ash.start_agent()
        return clock

    def test_many_pauses_are_not_told_as_one_long_pause(self):
        for name in NAMES[1:]:  # A lone agent has no events between its pauses.
            self.kill(name)
        join = self.ash.command.index("--join")
        del self.ash.command[join : join + 2]
        clock = self.restart_with_fake_clock()
        for _ in range(10):
            clock.jump(3600)
            self.ash.ask("info")
        self.page.open(f"http://127.0.0.1:{self.http}/")
        self.expect("h1", "All is well: 1 member, .*")
        self.look_at(self.page.value("agent_time() - 1800"))
        self.expect("#words", r"No data for that time\.\s+The agent on ash was paused several times between .*")

    def test_a_time_that_the_clock_has_skipped_has_no_data(self):
        clock = self.restart_with_fake_clock("FAKETIME_DONT_FAKE_MONOTONIC=1")
        self.open()
        clock.jump(600)
        self.assertTrue(self.page.wait_for("feed.lag_s > 500", 30))
        self.look_at(self.page.value("agent_time() - 300"))
        self.expect("#words", r"No data for that time\.\s+The clock on ash jumped forward by (9|10) min, .*")

    def test_the_time_between_a_crash_and_the_next_start_has_no_data(self):
        self.keep_history()
        self.open()
        time.sleep(4)  # The history has no event of this time, but the peers know that ash ran.
        killed_at = time.time()
        self.kill("ash")
        self.wait_for_death_of_ash()
        self.nodes["elm"].stop_agent()
        wait_until(lambda: self.nodes["birch"].ctl("forget", "elm").returncode == 0, "elm is forgotten")
        time.sleep(1)
        self.ash.start_agent()

        self.expect("#recoveries", rf"ash was dead for [\d.]+ s, from {CLOCK}\.")
        self.look_at(killed_at + 0.5)
        self.expect("#words", rf"No data for that time\.\s+The agent on ash stopped after {CLOCK}, .*")
        self.look_at(killed_at - 2.5)
        self.expect("h1", r"4 of 4 members were well\.")
        self.page.press("Escape")
        self.expect("h1", "All is well: 3 members, .*")
        self.look_at(self.page.value("known.gaps.at(-1).to"))
        self.expect("#count", f"3 members at {CLOCK}")

    def test_the_members_ring_names_the_share_that_memberctl_why_names(self):
        self.enterContext(register(self.nodes["birch"], "web"))
        self.open()
        self.expect("#services td:first-child", "web")

        self.kill("cedar")

        impact = wait_until(lambda: re.search(r"(\d+ %) of the keys moved", self.ash.ctl("why", "cedar").stdout))
        self.expect(".case p", rf"cedar died .* {impact[1]} of the keys on the members’ ring moved\.")
        self.page.open(f"http://127.0.0.1:{self.http}/?ring=web")
        self.expect("#caption", "web’s ring.*")
        self.assertNotIn("moved", self.text(".case p"))

    def test_the_table_of_services_has_the_counts_of_memberctl(self):
        def of_memberctl():
            head, *rows = (re.split(r"\s{2,}", line) for line in self.ash.ctl("services").stdout.splitlines())
            return {
                row[0]: {
                    name.lower(): int(cell) for name, cell in zip(head[1:], row[1:]) if re.match(r"[1-9]\d*$", cell)
                }
                for row in rows
            }

        def expect_counts(counts):
            wait_until(lambda: of_memberctl() == {"web": counts}, lambda: f"{of_memberctl()} becomes {counts}")
            for width in 1440, 320:
                self.page.look(width, 900)
                wait_until(lambda: self.page.value(COUNTS) == {"web": counts}, lambda: f"{self.page.value(COUNTS)}")

        def start_instance(name):
            program = spawn_program([sys.executable, "-c", SERVE_WEB, f"{self.nodes[name].runtime_dir}/services.sock"])
            self.addCleanup(program.communicate)
            self.addCleanup(program.kill)
            return program

        first, second, _ = map(start_instance, NAMES[:3])
        self.open()
        expect_counts({"ready": 3})
        first.kill()
        expect_counts({"ready": 2, "gone (1 h)": 1})
        self.nodes["birch"].ctl("maintenance", "on")
        expect_counts({"ready": 1, "draining": 1, "gone (1 h)": 1})
        self.kill("cedar")
        expect_counts({"draining": 1, "gone (1 h)": 2})
        second.kill()
        expect_counts({"gone (1 h)": 3})

    def test_the_keyboard_moves_in_time_and_the_focus_follows_its_member(self):
        def seconds_back():
            return -int(self.page.value("document.querySelector('#history').ariaValueNow"))

        def tab_to(wanted):
            for _ in range(12):
                self.page.press("Tab")
                if self.page.value(FOCUS) == wanted:
                    return
            self.fail(f"Tab doesn't reach {wanted}")

        self.open()
        tab_to("history")
        for _ in range(12):
            self.page.press("ArrowLeft")
        self.expect_marked("The past: .*")
        far = seconds_back()
        self.page.press("ArrowRight")
        self.assertTrue(0 < seconds_back() < far)
        self.page.press("Home")
        self.expect("h1", r"No data for that time\.")
        self.page.press("Escape")
        self.expect_live()

        for name, dying in ("birch", "elm"), ("cedar", "cedar"):
            tab_to(name)
            self.kill(dying)
            self.expect(f"[data-member={dying}] td:nth-child(2)", "dead .*")
            self.assertEqual(self.page.value(FOCUS), name)
        self.page.press("Enter")
        self.expect(".open button", "cedar")

    def test_on_a_phone_the_present_fault_comes_before_one_that_has_ended(self):
        self.page.look(390, 600)
        self.open()
        self.kill("elm")
        self.expect("h1", r"elm has died\.")
        self.nodes["elm"].start_agent()
        self.expect("#recoveries", "elm was dead .*")

        self.kill("cedar")

        self.expect(".case p", "cedar died .*")
        self.expect("#recoveries", "elm was dead .*")
        self.assertTrue(self.page.value(IS_IN_VIEW.format(".case p")))
        self.assertFalse(self.page.value(IS_IN_VIEW.format("#recoveries")))

    def test_the_events_of_a_member_name_its_maintenance(self):
        self.open("?member=birch")
        self.nodes["birch"].ctl("maintenance", "on", "--reason", "disk")
        self.expect(".details dd", r"maintenance started: disk.*")
        self.nodes["birch"].ctl("maintenance", "off")
        self.expect(".details dd", r"maintenance ended\|maintenance started: disk.*")


if __name__ == "__main__":
    if not browser.find_chromium():
        print("missing: chromium")
        sys.exit(77)
    MEMBERD, MEMBERCTL = (sys.argv.pop(1) for _ in range(2))
    unittest.main(verbosity=2)

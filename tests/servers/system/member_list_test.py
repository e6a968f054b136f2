"""Tests the web page's list of members, its strip of events and its layout, with made-up clusters.

    member_list_test.py [TEST]...

Needs the Debian package chromium; exits with 77 without it.
"""

import sys
import threading
import unittest

from tests.servers.system import page_mock
from tests.support import browser

# The names, and the numbers with their units, that are on more than one line.
BROKEN = r"""(() => {
  const broken = [];
  for (const part of document.querySelectorAll('#words, #rows')) {
    for (const texts = document.createTreeWalker(part, NodeFilter.SHOW_TEXT); texts.nextNode();) {
      for (const found of texts.currentNode.data.matchAll(/ip-[\d-]+|[\d.]+ (%|s|ms)/g)) {
        const range = new Range();
        range.setStart(texts.currentNode, found.index);
        range.setEnd(texts.currentNode, found.index + found[0].length);
        if (new Set([...range.getClientRects()].map(box => box.top)).size > 1) broken.push(found[0]);
      }
    }
  }
  return broken;
})()"""

# The texts of the ring and the history that leave the screen, or cover the ring or each other.
MISPLACED = """(() => {
  const rows = [...document.querySelectorAll('#ring text, #history text')].filter(one => one.textContent)
    .map(one => ({text: one.textContent, box: one.getBoundingClientRect(), is_on_ring: !!one.closest('#ring'),
                  is_inside: one.matches('.big, .note') || one.textContent.startsWith('+')}));
  const ring = document.querySelector('#ring').getBoundingClientRect();
  const [x, y] = [ring.x + ring.width / 2, ring.y + ring.height / 2];
  const covers_ring = ({box: {left, right, top, bottom}, is_inside}) => is_inside
    ? Math.hypot(Math.max(x - left, right - x), Math.max(y - top, bottom - y) - 3) > drawn_ring.radius * .83
    : Math.hypot(Math.max(0, left - x, x - right), Math.max(0, top - y, y - bottom)) < drawn_ring.radius;
  const meet = (a, b) => a.left < b.right && b.left < a.right && a.top + 6 < b.bottom && b.top + 6 < a.bottom;
  return rows.filter(one => one.box.left < 0 || one.box.right > document.documentElement.clientWidth ||
    one.is_on_ring && !one.text.startsWith('+') && covers_ring(one) ||
    rows.some(other => other !== one && meet(one.box, other.box))).map(one => one.text);
})()"""

STRIP = "document.querySelector('#history').getBoundingClientRect().toJSON()"
# The centre of the oldest dot whose title begins with a text.
DOT = """(box => [box.x + box.width / 2, box.y + box.height / 2])([...document.querySelectorAll('#history title')]
  .filter(title => title.textContent.startsWith('{}'))
  .map(title => title.parentNode.querySelector('circle').getBoundingClientRect()).sort((a, b) => a.x - b.x)[0])"""
WIDE_FONT = "document.body.style.cssText = 'font-family: DejaVu Sans, Verdana; letter-spacing: .04em'"


class MemberList(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.page = cls.enterClassContext(browser.Browser())

    def tearDown(self):
        problems, self.page.problems = self.page.problems, []
        self.assertEqual(problems, [])

    def open(self, state, query="", event_copies=1, **status):
        server = self.server = page_mock.serve(0, state)
        server.documents["events"] *= event_copies
        server.documents["status"].update(status)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        self.page.look(1440, 900)
        self.page.open(f"http://127.0.0.1:{server.server_port}/{query}")
        self.assertTrue(
            self.page.wait_for(
                f"location.port == {server.server_port} && document.body.innerText.includes('0.10.0')", 120
            )
        )

    def texts(self, selector):
        return self.page.value(
            f"[...document.querySelectorAll(`{selector}`)].map(e => (e.innerText ?? e.textContent).trim())"
        )

    def type(self, field, text):
        self.page.value(f"(input => (input.focus(), input.select()))(document.querySelector('[name={field}]'))")
        self.page.call("Input.insertText", text=text)

    def click(self, selector):
        self.page.value(f"document.querySelector(`{selector}`).click()")

    def test_lists_every_member_worst_first_with_all_its_services(self):
        self.open("checks")
        rows = [row.split("\t") for row in self.texts("#rows tr")]
        self.assertEqual(
            [row[1].split()[0] for row in rows], ["dead", *["unhealthy"] * 3, "maintenance", *["alive"] * 35]
        )
        self.assertEqual(
            rows[4], ["ip-10-20-0-41", "maintenance", "2.6 %", "192.0.2.242:7747", "eu-west-1a", "0.10.0", "cache web"]
        )
        self.open("alone")
        self.assertEqual(self.texts("#count, #rows button"), ["1 member", "store-2"])

    def test_the_url_has_the_filter_and_the_open_member(self):
        self.open("checks")
        # The tag rack=r1 is not rack=r10.
        for field, text, count in ("zone", "1B", 13), ("tag", "rack=r1", 4), ("name", "6", 4), ("service", "api", 1):
            self.type(field, text)
            self.assertEqual(self.texts("#count"), [f"{count} of 40 members"])
        self.click("#rows tr")

        self.open("checks", self.page.value("location.search"))

        self.assertEqual(self.texts("#rows button"), ["ip-10-20-1-136"])
        self.assertEqual(self.page.value("document.querySelector('[name=tag]').value"), "rack=r1")
        self.assertRegex(self.texts(".details")[0], r"api/1\s+unhealthy: its check fails: HTTP 503\s.* of api’s keys")
        self.type("name", "<img src=x>")
        self.assertEqual(self.texts("#rows tr"), ["No member matches the filter."])

    def test_an_open_row_shows_tags_as_text_and_keeps_the_focus(self):
        self.open("hostile", "?member=store-1")
        self.page.value("document.querySelector('#rows button').focus()")
        self.page.value("show()")
        self.assertEqual(self.page.value("document.activeElement.textContent"), "store-1")
        self.assertRegex(self.texts(".details")[0], r"(?s)ago\s+dead.*<img src=x")
        self.assertEqual(self.texts("img"), [])

    def test_an_open_row_says_that_its_events_may_be_incomplete(self):
        for event_copies in 1, 1000:
            self.open("three", "?member=ash", event_copies)
            self.assertEqual("only the cluster’s last 2,000 events" in self.texts(".details")[0], event_copies > 1)

    def test_finds_one_of_ten_thousand_members_quickly(self):
        def cpu_s():
            metrics = self.page.call("Performance.getMetrics")["metrics"]
            return next(one["value"] for one in metrics if one["name"] == "ThreadTime")

        def cost_s(action):
            before = cpu_s()
            action()
            return cpu_s() - before

        def look_up(key):
            self.type("key", key)
            self.assertTrue(self.page.wait_for(f"document.querySelector('#owners code')?.textContent === '{key}'"))

        self.open("huge")
        self.assertEqual(self.texts("#more"), ["Show more (9900 not shown)"])
        self.click("#more")
        self.assertEqual(len(self.texts("#rows tr")), 200)
        self.page.call("Performance.enable")

        keystroke_s = min(cost_s(lambda text=text: self.type("name", text)) for text in ("-", "-8", "-9", "-99"))
        redraw_s = min(cost_s(lambda: self.page.value("show()")) for _ in range(2))
        self.type("name", "-9999")
        lookup_s = min(cost_s(lambda key=key: look_up(key)) for key in ("a", "b", "c", "d"))

        print(f"CPU time: {keystroke_s:.3f} s for a keystroke, {lookup_s:.3f} s for a key, {redraw_s:.3f} s for all")
        self.assertEqual(self.texts("#rows .share"), ["0.010 %"])
        self.assertEqual(
            self.texts("#owner-mark title"), [self.texts("#owners b")[0] + " owns the key on the members’ ring"]
        )
        self.assertLess(lookup_s, 0.3)
        self.assertEqual(self.texts("#count"), ["1 of 10000 members"])
        self.assertLess(keystroke_s, 0.3)
        self.assertLess(redraw_s, 2)

    def test_unhealthy_instances_show_in_the_table_the_zones_and_the_ring(self):
        self.open("checks")
        self.assertEqual(
            self.texts("#services tr")[:2], ["Service\tReady\tUnhealthy\tGone (1 h)\tKeys moved", "api\t4\t3\t0"]
        )
        self.assertEqual(
            ", ".join(self.texts("#ring text")),
            "eu-west-1a, 1 dead, 1 unhealthy, 1 draining, eu-west-1b, 2 unhealthy, eu-west-1c, all 13 well",
        )
        self.assertEqual(len(self.texts('#ring [stroke="var(--suspect)"]')), 3)
        self.assertEqual(self.texts('#ring [stroke="var(--other)"]'), [], "no healthy member is grey")

        self.open("three")  # The second service of cedar fails.
        self.assertEqual(self.texts("#services tr")[1:], ["cache\t3\t0", "web\t2\t1"])
        self.assertEqual(self.texts("#ring .suspect, #ring .suspect + text"), ["cedar", "unhealthy"])
        self.assertNotIn("Keys", self.texts("th"))

    def test_a_declared_service_that_has_never_been_ready_is_unhealthy_except_on_a_standby(self):
        names = ["ash", "cedar"]
        fault = {"level": 2, "title": "db fails", "text": "db fails.", "next": "", "service": "db", "members": names}
        service = {"service": "db", "declared": names, "waits": ["cedar"], "starts": [], "unreachable": []}

        self.open("three", "?service=db&member=ash", faults=[fault], services=[service])

        self.assertEqual(self.texts("#services tr")[::2], ["Service\tReady\tUnhealthy\tMissing", "db\t0\t0\t1"])
        self.assertEqual(self.texts("#rows button"), ["ash"])
        self.assertRegex(self.texts(".details")[0], r"db/1\s+unhealthy: it is declared")
        self.assertIn("ash", self.texts("#ring .suspect"))

    def test_a_large_cluster_shows_what_changes_without_an_event(self):
        self.open("twenty")
        documents = self.server.documents
        name = next(one["name"] for one in documents["overview"]["members"] if one["state"] == "alive")
        fault = {"level": 2, "title": "db fails", "text": "db fails.", "next": "", "service": "db", "members": [name]}

        documents["status"].update(faults=[fault], services=[{"service": "db", "declared": [name]}])
        self.assertTrue(self.page.wait_for("document.querySelector('#services')?.innerText.includes('Missing')", 30))

        events, documents["events"] = documents["events"], []
        documents["overview"]["info"]["history"] = {"loading": True}
        self.page.call("Page.reload")
        self.assertTrue(self.page.wait_for("known.info?.history.loading", 30))
        documents["events"] = events
        documents["overview"]["info"]["history"] = {"loading": False}
        self.assertTrue(self.page.wait_for("known.events.length > 0", 30))

    def test_ages_are_right_after_the_agents_clock_has_been_set(self):
        self.open("hundred")
        self.server.documents["overview"]["info"].update(started=page_mock.stamp(7200), uptime_s=60)

        self.page.value("load_overview()")

        self.assertLess(abs(self.page.value("view.at - Date.now() / 1000")), 30)

    def test_before_its_death_a_member_has_its_instances_although_their_start_is_older_than_the_history(self):
        self.open("hundred")
        self.assertEqual(self.texts("#services tr")[1].split("\t")[:2], ["api", "23"])

        self.page.value("chosen_at = time_of(known.members.find(m => m.state === 'dead').since) - 60; show()")

        self.assertEqual(self.texts("#services tr")[1].split("\t")[:2], ["api", "25"])

    def scroll_to_strip(self):
        self.page.value("show(); document.querySelector('#history').scrollIntoView({block: 'center'})")

    def test_a_tap_near_a_mark_selects_it(self):
        self.page.call("Emulation.setTouchEmulationEnabled", enabled=True)
        self.addCleanup(self.page.call, "Emulation.setTouchEmulationEnabled", enabled=False)
        self.open("days")
        self.page.look(360, 700)
        for beside, below in (-3, 0), (3, 0), (0, 14):
            with self.subTest(beside=beside, below=below):
                self.page.press("Escape")
                self.scroll_to_strip()
                x, y = self.page.value(DOT.format("store-3 died"))

                self.page.touch((x + beside, y + below))

                self.assertTrue(self.page.wait_for("view.state === 'past'", 30))
                self.assertRegex(self.texts("#rows tr")[0], r"^store-3\s+dead")

    def test_the_past_fits_a_narrow_screen_in_a_wide_font(self):
        for state in "days", "days-300", "long":
            self.open(state)
            for width, days in (320, 2), (360, 2), (320, 6.9):
                with self.subTest(state=state, width=width, days=days):
                    self.page.look(width, 700)
                    self.page.value(f"{WIDE_FONT}; go_to(agent_time() - {days} * 86400)")
                    self.assertLessEqual(self.page.value("document.documentElement.scrollWidth"), width)
                    back = self.page.value("document.querySelector('#back').getBoundingClientRect().toJSON()")
                    self.assertTrue(0 < back["left"] < back["right"] <= width, back)

    def test_the_strip_stays_under_the_pointer(self):
        self.open("days")
        self.assertEqual(len(self.texts(".case")), 2)
        for width, height in (1440, 1300), (1024, 700), (390, 700):
            self.page.look(width, height)
            self.page.press("Escape")
            self.scroll_to_strip()
            strip = self.page.value(STRIP)
            # A time with data, one without, and the present.
            for x, state in (strip["width"] / 2, "past"), (2, "past"), (strip["width"] - 2, "live"):
                with self.subTest(width=width, x=x):
                    self.page.click(strip["left"] + x, strip["bottom"] - 4)
                    self.assertEqual(self.page.value("show(), view.state"), state)
                    self.assertAlmostEqual(self.page.value(STRIP)["top"], strip["top"], delta=1)

    def test_members_that_have_left_are_counted_apart(self):
        self.open("departed")
        self.assertEqual(self.texts("h1, #count"), ["All is well: 27 members, no services.", "27 members, 80 left"])
        self.type("name", "node-2")
        self.assertEqual(self.texts("#count"), ["8 of 27 members, 3 of 80 left"])

    def test_the_last_show_more_passes_the_focus_to_the_first_new_row(self):
        self.open("days-300")
        self.page.value("document.querySelector('#more').focus()")
        self.page.press("Enter")
        self.assertEqual(self.page.value("document.activeElement.id"), "more")
        self.page.press("Enter")
        self.assertEqual(self.page.value("document.activeElement.textContent"), self.texts("#rows button")[200])

    def test_escape_in_the_past_keeps_the_key(self):
        self.open("days")
        self.type("key", "user:1")
        self.page.value("go_to(agent_time() - 600)")
        self.page.press("Escape")
        self.assertEqual(self.page.value("[view.state, document.querySelector('#key').value]"), ["live", "user:1"])

    def test_the_ring_of_an_unknown_service_says_so(self):
        for query in "?ring=nosuch", "?ring=nosuch&key=a":
            self.open("well", query)
            self.assertRegex(self.texts("#owners")[0], r"^There is no such service: nosuch\.")
        self.open("well", "?ring=db", services=[{"service": "db"}])
        self.assertEqual(self.texts("#owners, #caption"), ["", "db’s ring. It is empty."])

    def test_no_label_covers_the_ring_or_leaves_the_screen(self):
        for state in "well", "long", "twenty", "long-hundred", "days":
            self.open(state, "?key=a")
            for width in 320, 390, 600, 768, 910, 1024:
                with self.subTest(state=state, width=width):
                    self.page.look(width, 900)
                    self.page.value("show()")
                    self.assertEqual(self.page.value(MISPLACED), [])
                    self.assertLessEqual(self.page.value("document.documentElement.scrollWidth"), width)

    def test_no_line_breaks_inside_a_name_or_before_a_unit(self):
        self.open("checks", "?member=ip-10-20-0-86")
        for width in 320, 350, 390, 430, 910, 1024, 1280, 1440:
            self.page.look(width, 900)
            self.assertEqual(self.page.value(BROKEN), [], width)
            self.assertLessEqual(
                self.page.value("document.querySelector('#rows').getBoundingClientRect().right"), width
            )


if __name__ == "__main__":
    if not browser.find_chromium():
        print("missing: chromium")
        sys.exit(77)
    unittest.main(verbosity=2)

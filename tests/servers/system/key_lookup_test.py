"""The web page and /v1/owners name the owners of a key that `memberctl ring lookup` names, on real agents.

    key_lookup_test.py MEMBERD MEMBERCTL [TEST]...

Needs the Debian package chromium; exits with 77 without it. member_list_test.py tries 10,000 members.
"""

import json
import signal
import sys
import unittest
import urllib.parse

from tests.servers.system.page_state_test import register
from tests.support import browser
from tests.support.agents import Node, agent_command, agent_folder, free_ports
from tests.support.queries import ask_http
from tests.support.waits import wait_until

MEMBERD, MEMBERCTL = (sys.argv.pop(1) for _ in range(2))
NAMES = "ash", "birch", "cedar", "elm"
KEY_BYTES_MAX = 4096
KEYS = [
    "user:4711",
    "<img src=x onerror=alert(1)></code><script>",
    "\"'`\\",
    "a&key=b&service=web",
    "a+b",
    "a b",
    " a  b ",
    " ",
    "100%",
    "%41",
    "#top?x=/..",
    "__proto__",
    "zoë 😀 שלום",
    "zoe\u0308",
    "ä" * (KEY_BYTES_MAX // 2),
]
ANSWER = "document.querySelector('#owners').textContent"
# The member on whose arc the mark lies, as the card under the pointer names it.
MARKED = """(() => {
  const [ring, mark] = ['#ring', '#owner-mark circle'].map(one => document.querySelector(one));
  if (!mark) return null;
  const {x, y} = new DOMPoint().matrixTransform(mark.getScreenCTM());
  ring.dispatchEvent(new PointerEvent('pointermove', {clientX: x, clientY: y}));
  const name = document.querySelector('#card b')?.textContent;
  ring.dispatchEvent(new PointerEvent('pointerleave'));
  return name;
})()"""
SHARES = """Object.fromEntries([...document.querySelectorAll('[data-member]')].map(row =>
  [row.dataset.member, row.querySelector('.share').innerText]))"""

RING_NAMES = "[...document.querySelectorAll('#caption, #share')].map(one => one.textContent)"


class KeyLookup(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.page = cls.enterClassContext(browser.Browser())

    def setUp(self):
        self.root, self.nodes = self.enterContext(agent_folder()), {}
        self.http, *self.ports = free_ports(len(NAMES) + 1)
        self.page.look(1440, 900)

    def tearDown(self):
        problems, self.page.problems = self.page.problems, []
        self.assertEqual(problems, [])

    def grow_to(self, count):
        for name, port in list(zip(NAMES, self.ports))[len(self.nodes) : count]:
            command = agent_command(MEMBERD, self.root, name, port, self.ports[0])
            more = ["--http", f"127.0.0.1:{self.http}"] if name == "ash" else ["--zone", "south"]
            self.nodes[name] = self.enterContext(Node(name, f"{self.root}/{name}", command + more, MEMBERCTL))
        wait_until(lambda: len(self.nodes["ash"].ask("ring")["members"]) == count, f"the ring has {count} members")

    def lookup(self, key):
        return self.nodes["ash"].ask("ring", "lookup", key)[0]["preference"]

    def open(self, query=""):
        self.page.value("window.is_old = true")
        self.page.open(f"http://127.0.0.1:{self.http}/{query}")
        self.assertTrue(self.page.wait_for("!window.is_old && document.querySelector('#keys')?.hidden === false"))

    def type(self, text):
        self.page.value("(input => (input.focus(), input.select()))(document.querySelector('#key'))")
        self.page.call("Input.insertText", text=text)

    def expect_answer(self, text):
        wait_until(lambda: self.page.value(ANSWER) == text, lambda: f"{self.page.value(ANSWER)!r} becomes {text!r}")

    def expect_owners(self, key):
        owner, *others = self.lookup(key)
        replicas = ["", " Replica: {}.", " Replicas: {} and {}."][len(others)].format(*others)
        self.expect_answer(f"{key or 'The empty key'} belongs to {owner} on the members’ ring.{replicas}")
        wait_until(lambda: self.page.value(MARKED) == owner, lambda: f"{self.page.value(MARKED)} becomes {owner}")

    def test_the_api_answers_as_memberctl_with_one_to_four_members(self):
        keys = [*KEYS, "", "two\nlines"]

        def answer():
            query = urllib.parse.urlencode({"key": keys, "copies": 3}, doseq=True)
            return json.loads(ask_http(("127.0.0.1", self.http), f"/v1/owners?{query}")[1])

        for count in range(1, len(NAMES) + 1):
            self.grow_to(count)
            addresses = {one["name"]: one["address"] for one in self.nodes["ash"].ask("members")}
            owners = {
                one["key"]: [{"name": name, "address": addresses[name]} for name in one["preference"]]
                for one in self.nodes["ash"].ask("ring", "lookup", *keys)
            }
            digest = self.nodes["ash"].ask("ring")["digest"]
            wanted = {"service": None, "problem": "", "digest": digest, "owners": owners}
            wait_until(lambda wanted=wanted: answer() == wanted, lambda wanted=wanted: f"{answer()} becomes {wanted}")

    def test_keys_stay_text_in_the_field_the_answer_and_the_url(self):
        self.grow_to(4)
        self.page.look(390, 844)
        self.open()
        for key in KEYS:
            with self.subTest(key[:50]):
                self.type(key)
                self.expect_owners(key)
                self.open(self.page.value("location.search"))
                self.expect_owners(key)
                self.assertEqual(self.page.value("document.querySelector('#key').value"), key)
                self.assertEqual(self.page.value("document.querySelectorAll('img, section script').length"), 0)
                self.assertLessEqual(self.page.value("document.documentElement.scrollWidth"), 390)

    def test_an_empty_field_asks_nothing_and_a_key_that_is_too_long_is_refused(self):
        self.grow_to(1)
        self.open("?key=")
        self.expect_owners("")
        for text, answer in (
            ("x" * (KEY_BYTES_MAX + 1), "This key is too long: the limit is 4,096 bytes."),
            ("", ""),
        ):
            self.type("a")
            self.expect_owners("a")
            self.type(text)
            self.expect_answer(answer)
            self.assertEqual((self.page.value(MARKED), self.page.value("location.search")), (None, ""))

    def test_a_link_with_a_bare_percent_sign_opens_the_page(self):
        self.grow_to(1)
        self.open("?key=100%")
        self.expect_owners("100%")

    def test_the_answer_the_mark_and_the_shares_belong_to_the_ring_that_is_drawn(self):
        def owner_in_web(key):
            return self.nodes["ash"].ask("ring", "lookup", "--service", "web", key)[0]["preference"]

        self.grow_to(3)
        for name in "birch", "cedar":
            self.enterContext(register(self.nodes[name], "web"))
        wait_until(lambda: len(self.nodes["ash"].instances("web")) == 2, "web has two instances")
        key = next(key for key in map(str, range(100)) if self.lookup(key)[0] == "ash")
        self.open(f"?key={key}")
        self.expect_owners(key)
        self.assertEqual(self.page.value(RING_NAMES), ["The members’ ring.", "Share of the members’ ring"])

        self.page.value("(s => (s.value = 'web', s.dispatchEvent(new Event('change'))))(rings)")

        owner, replica = owner_in_web(key)
        self.expect_answer(f"{key} belongs to {owner} on web’s ring. Replica: {replica}.")
        self.assertEqual(self.page.value(MARKED), owner.split("/")[0])
        (web,) = json.loads(ask_http(("127.0.0.1", self.http), "/v1/services")[1])
        shares = {one["member"]: f"{100 * one['share']:.0f} %" for one in web["instances"]}
        self.assertEqual(self.page.value(SHARES), shares | {"ash": "–"})
        self.assertEqual(
            self.page.value(RING_NAMES), ["web’s ring. One tick is 1 % of its keys.", "Share of web’s ring"]
        )
        self.assertEqual(self.page.value("location.search"), f"?key={key}&ring=web")

    def test_the_answer_the_mark_and_the_shares_follow_a_death(self):
        def expect_shares(**gone):
            ring = self.nodes["ash"].ask("ring")["members"]
            wanted = {one["name"]: f"{100 * one['share']:.0f} %" for one in ring} | gone
            wait_until(lambda: self.page.value(SHARES) == wanted, lambda: f"{self.page.value(SHARES)} become {wanted}")

        self.grow_to(3)
        key = next(key for key in map(str, range(100)) if self.lookup(key)[0] == "cedar")
        self.open()
        self.type(key)
        self.expect_owners(key)
        expect_shares()

        self.nodes["cedar"].stop_agent(signal.SIGKILL)
        wait_until(lambda: "cedar" not in self.lookup(key), "cedar loses its keys")

        self.expect_owners(key)
        expect_shares(cedar="–")

    def test_names_no_owner_for_the_past_or_without_its_agent(self):
        self.grow_to(1)
        self.open("?key=a")
        self.expect_owners("a")
        box = self.page.value("document.querySelector('#history').getBoundingClientRect().toJSON()")

        def click_on_history(x):
            for kind in "mousePressed", "mouseReleased":
                self.page.call("Input.dispatchMouseEvent", type=kind, x=x, y=box["y"] + 50, button="left", clickCount=1)

        click_on_history(box["right"] - 100)
        self.expect_answer("The agent knows only the present owner.")
        self.assertIsNone(self.page.value(MARKED))
        click_on_history(box["right"] - 1)
        self.expect_owners("a")

        self.nodes["ash"].stop_agent(signal.SIGKILL)
        self.type("b")
        self.expect_answer("b can’t be looked up: the agent doesn’t answer.")
        self.nodes["ash"].agent.stdout.close()
        self.nodes["ash"].start_agent()
        self.expect_owners("b")


if __name__ == "__main__":
    if not browser.find_chromium():
        print("missing: chromium")
        sys.exit(77)
    unittest.main(verbosity=2)

"""Tests what people and other programs see of real agents: the web page in Chromium, alerts in Prometheus, and DNS.

    web_test.py MEMBERD [TEST]...      such as: Page.test_shows_a_killed_member

Needs the Debian packages chromium, prometheus, bind9-dnsutils and unbound; exits with 77 without them.
"""

import contextlib
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request

from tests.servers.system import page_mock
from tests.support import browser
from tests.support.agents import Node
from tests.support.ports import free_port
from tests.support.waits import poll

MEMBERD = ""
HERE = pathlib.Path(__file__).resolve().parent
PATIENCE_S = 60


def eventually(check, patience=None):
    """Repeats the check until it returns something true. Returns its last result."""

    def attempt():
        with contextlib.suppress(OSError, ValueError):
            return check()

    return poll(attempt, patience or PATIENCE_S, pause_s=0.1)


def get(address):
    with urllib.request.urlopen(address, timeout=10) as reply:
        return reply.read().decode()


class WebNode(Node):
    """The agent m0, m1 and so on. It serves HTTP and DNS."""

    def __init__(self, stack, root, number, ports):
        self.stack, self.http, self.dns, name = stack, free_port(), free_port(), f"m{number}"
        command = [
            MEMBERD,
            "--name",
            name,
            "--cluster",
            "prod",
            "--zone",
            f"z{number % 3}",
            "--bind",
            f"127.0.0.1:{ports[number]}",
            "--join",
            f"127.0.0.1:{ports[0]}",
            "--runtime-dir",
            f"{root}/{name}",
            "--http",
            f"127.0.0.1:{self.http}",
            "--dns",
            f"127.0.0.1:{self.dns}",
        ]
        super().__init__(name, f"{root}/{name}", command, log=f"{root}/{name}.log")

    def serve(self, service, port):
        """Registers a service for as long as the agent runs, and returns the connection."""
        client = self.stack.enter_context(socket.socket(socket.AF_UNIX))
        client.connect(f"{self.runtime_dir}/services.sock")
        client.sendall(
            json.dumps({"op": "serve", "service": service, "port": port, "listens": [f"0.0.0.0:{port}"]}).encode()
            + b"\n"
        )
        answer = json.loads(client.makefile().readline())
        assert answer["ok"], answer
        return client


@contextlib.contextmanager
def cluster_of(count):
    with tempfile.TemporaryDirectory() as root, contextlib.ExitStack() as stack:
        ports = [free_port() for _ in range(count)]
        nodes = [stack.enter_context(WebNode(stack, root, number, ports)) for number in range(count)]
        for node in nodes:
            assert eventually(lambda: f'state="alive"}} {count}\n' in get(f"http://127.0.0.1:{node.http}/metrics"))
        yield nodes


@contextlib.contextmanager
def program(*command):
    """Runs a program and ends it."""
    with tempfile.TemporaryFile() as log:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        try:
            yield process
        finally:
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(10)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()


# Pairs of texts in the ring or the history that cover each other.
OVERLAPS = """[...document.querySelectorAll('#ring text, #history text')].filter(one => one.textContent)
.flatMap((one, i, all) => all.slice(i + 1).filter(other => {
  const [a, b] = [one.getBoundingClientRect(), other.getBoundingClientRect()];
  return a.left < b.right && b.left < a.right && a.top + 3 < b.bottom - 3 && b.top + 3 < a.bottom - 3;
}).map(other => one.textContent + ' / ' + other.textContent))"""
SERVICE_NAMES = "[...document.querySelectorAll('#services td:first-child')].map(one => one.textContent)"


class Page(unittest.TestCase):
    def test_a_click_into_the_past_shows_the_services_of_that_time(self):
        server = page_mock.serve(free_port(), "deploy")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        draining = "document.querySelectorAll('#ring path[stroke-opacity=\"0.45\"]').length"
        with browser.Browser() as page:
            page.open(f"http://127.0.0.1:{server.server_port}/?ring=web")
            self.assertTrue(page.wait_for(f"{draining} === 2"))
            self.assertEqual(page.value(SERVICE_NAMES), ["store", "web"])
            box = page.value(
                "(box => [box.left + 12, box.top + 20])(document.querySelector('#history').getBoundingClientRect())"
            )
            page.click(*box)
            self.assertTrue(page.wait_for(f"{draining} === 0"), page.value("document.body.innerText"))
            self.assertEqual(page.problems, [])
        server.shutdown()
        server.server_close()

    def test_shows_a_killed_member_and_its_return(self):
        with cluster_of(5) as nodes, browser.Browser() as page:
            page.open(f"http://127.0.0.1:{nodes[0].http}/?ring=store")
            self.assertTrue(
                page.wait_for("document.querySelector('h1').textContent === 'All is well: 5 members, no services.'")
            )
            self.assertEqual(page.value("document.querySelectorAll('path[stroke=\"var(--dead)\"]').length"), 0)

            for i in [1, 2, 3]:
                nodes[i].serve("store", 5432)
            self.assertTrue(
                page.wait_for("document.querySelectorAll('#rows i').length === 3"), "three members have a service"
            )

            nodes[3].stop_agent(signal.SIGKILL)

            self.assertTrue(
                page.wait_for("document.querySelector('h1').textContent === 'm3 has died.'"),
                page.value("document.body.innerText"),
            )
            self.assertTrue(page.wait_for("document.querySelector('.case.dead b')?.textContent === 'm3'"))
            self.assertTrue(
                page.wait_for("document.querySelectorAll('#ring path[fill-opacity]').length === 2"),
                "bands to the new owners",
            )
            self.assertRegex(
                page.value("document.querySelector('.case.dead').innerText"),
                r"m3 died .* s ago.* % of store’s keys moved\.",
            )

            page.value("document.querySelector('#rows button').click()")
            self.assertRegex(
                page.value("document.querySelector('#rows').innerText"),
                r"(?s)^m3\tdead for .*store/1\s+gone.*ago\s+dead.*store started.*"
                r"m1\talive\t\d+ %\t[\d.:]+\tz1\t\d+\.\d+",
            )

            nodes[3].start_agent()

            self.assertTrue(
                page.wait_for("document.querySelector('h1').textContent === 'All is well: 5 members, 1 service.'")
            )
            self.assertEqual(page.problems, [])

            for node in nodes:
                node.agent.kill()
            self.assertTrue(page.wait_for("document.querySelector('h1').textContent.startsWith('No news from m0')"))

    def test_shows_no_quiet_time_beside_a_fault_and_no_share_of_the_store(self):
        quiet = "document.querySelector('#ring').textContent.includes('without a failure')"
        with cluster_of(3) as nodes, browser.Browser(390, 844) as page:
            for service in ["memberd-store", *(f"a-service-with-a-long-name-{number}" for number in range(4))]:
                client = nodes[0].serve(service, 80)
            page.open(f"http://127.0.0.1:{nodes[0].http}/")
            self.assertTrue(page.wait_for(f"{quiet} && {SERVICE_NAMES}.length === 4"))
            texts = "[...document.querySelectorAll('body > :not(script)')].map(one => one.textContent).join()"
            self.assertNotIn("memberd-store", page.value(texts))
            self.assertLessEqual(page.value("document.documentElement.scrollWidth"), 390)

            client.sendall(b'{"op": "report", "report": {"service": "mail", "outage": "exit code 1"}}\n')

            self.assertTrue(page.wait_for("document.querySelector('h1').textContent === 'No member serves mail.'"))
            self.assertFalse(page.value(quiet))

    def test_names_an_outage_that_has_ended_and_counts_from_its_end(self):
        def set_state(node, client, state):
            client.sendall(json.dumps({"op": "set", "service": "db", "number": 1, "state": state}).encode() + b"\n")

            def has_arrived():
                events = json.loads(get(f"http://127.0.0.1:{nodes[0].http}/v1/events"))
                own = [e["instance"]["state"] for e in events if "instance" in e and e["member"]["name"] == node.name]
                return own[-1:] == [state]

            self.assertTrue(eventually(has_arrived))

        recoveries = "document.querySelector('#recoveries')?.innerText"
        with cluster_of(2) as nodes, browser.Browser() as page:
            first = nodes[1], nodes[1].serve("db", 80)
            for state in "ready", "draining", "ready", "unhealthy":
                set_state(*first, state)
            time.sleep(3)
            recovered_at = time.monotonic()
            set_state(*first, "ready")

            page.open(f"http://127.0.0.1:{nodes[0].http}/")

            self.assertTrue(page.wait_for("!!document.querySelector('#ring .big')"))
            quiet_s = int(page.value("document.querySelector('#ring .big').textContent"))
            self.assertLessEqual(quiet_s, time.monotonic() - recovered_at + 1)
            self.assertRegex(page.value(recoveries), r"^db was down for [\d.]+ s, from [\w :]+\.$")

            second = nodes[0], nodes[0].serve("db", 81)
            for state in "unhealthy", "ready":
                set_state(*second, state)

            self.assertTrue(page.wait_for(f"{recoveries}.includes('db on m0 was unhealthy')"))
            self.assertEqual(page.value(recoveries).count("was down"), 1)
            self.assertEqual(page.problems, [])

    def test_lists_the_worst_services_first_and_shows_only_true_shares(self):
        case = "document.querySelector('#words').innerText"
        with cluster_of(3) as nodes, browser.Browser() as page:
            for service in [*(f"api-{number}" for number in range(13)), "web"]:
                nodes[0].serve(service, 80)
            for service in "web", "zoo":
                nodes[2].serve(service, 80)
            page.open(f"http://127.0.0.1:{nodes[0].http}/")
            self.assertTrue(page.wait_for("document.querySelector('#services')?.innerText.includes('And 3 more')"))

            nodes[2].stop_agent(signal.SIGKILL)

            self.assertTrue(page.wait_for(f"{case}.includes('of web’s keys moved')"))
            self.assertNotIn("zoo’s keys", page.value(case))
            self.assertEqual(page.value(SERVICE_NAMES)[:2], ["zoo", "web"])

            nodes[1].serve("web", 80)

            self.assertTrue(page.wait_for(f"!{case}.includes('keys moved')"))
            self.assertEqual(page.problems, [])

    def test_shows_no_share_that_another_death_or_a_new_weight_has_falsified(self):
        words = "document.querySelector('#words').innerText"
        with cluster_of(5) as nodes, browser.Browser() as page:
            nodes[0].serve("api", 81)
            programs = [node.serve("web", 80) for node in nodes]
            page.open(f"http://127.0.0.1:{nodes[0].http}/")
            self.assertTrue(page.wait_for("known.services[1]?.ready === 5"))
            nodes[4].stop_agent(signal.SIGKILL)
            self.assertTrue(page.wait_for(f"{words}.includes('keys moved')"))

            programs[0].sendall(b'{"op": "set", "service": "web", "number": 1, "state": "draining", "weight": 5}\n')
            self.assertTrue(page.wait_for("known.services[1].draining === 1"))
            self.assertTrue(page.wait_for(f"!{words}.includes('keys moved')"))
            self.assertTrue(page.wait_for("document.querySelector('#rows').innerText.includes('web (draining) api')"))

            time.sleep(3)  # Deaths within this time count as one fault.
            nodes[3].stop_agent(signal.SIGKILL)
            self.assertTrue(page.wait_for(f"known.services[1].gone === 2 && {words}.includes('m3 died')"))
            self.assertNotIn("keys moved", page.value(words))
            self.assertEqual(page.problems, [])

    def test_the_machines_of_a_cloud_can_be_told_apart(self):
        server = page_mock.serve(free_port(), "cloud")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        names = "[...document.querySelectorAll('#ring text.name')].map(one => one.textContent).sort()"
        with browser.Browser() as page:
            for width, height, kept in (1280, 800, 13), (1024, 768, 7), (390, 844, 5):
                page.look(width, height)
                page.open(f"http://127.0.0.1:{server.server_port}/")
                self.assertTrue(page.wait_for(f"{names}.length === 8"))
                self.assertEqual(
                    sorted(name[-kept:] for name in page.value(names)),
                    [f"ip-10-0-{i}-14{i}"[-kept:] for i in range(8)],
                )
                self.assertEqual(page.value(OVERLAPS), [])
                self.assertEqual(page.value("document.querySelector('#rows').innerText").count("ephemeral"), 6)

    def test_draws_every_state(self):
        sentences = {
            "well": "All is well: 5 members, 2 services.",
            "large": "14 members have died.",
            "alone": "All is well: 1 members, no services.",
            "minority": "store-2 reaches 1 of 4 others, so it may be partitioned.",
            "hostile": "store-1 has died.",
            "removed": "The other members have removed store-2 and own its keys, because it didn't answer them.",
            "checks": "ip-10-20-0-146 has died.",
            "twenty": "node-07 has died.",
            "deploy": "store-1 has died.",
        }
        with browser.Browser() as page:
            for width, height in [(1440, 900), (390, 844)]:
                page.look(width, height)
                for state, sentence in sentences.items():
                    with self.subTest(state=state, width=width):
                        server = page_mock.serve(free_port(), state)
                        threading.Thread(target=server.serve_forever, daemon=True).start()
                        page.open(f"http://127.0.0.1:{server.server_port}/")
                        self.assertTrue(
                            page.wait_for(f"document.querySelector('h1')?.textContent === {json.dumps(sentence)}"),
                            page.value("document.body.innerText"),
                        )
                        self.assertTrue(page.wait_for("!!document.querySelector('#history svg')"))
                        self.assertEqual(page.problems, [])
                        self.assertEqual(page.value(OVERLAPS), [])
                        # Names that look like HTML stay text, and nothing is wider than the screen.
                        self.assertEqual(
                            page.value("document.querySelectorAll('img, h1 script, section script').length"), 0
                        )
                        self.assertLessEqual(page.value("document.documentElement.scrollWidth"), width)
                        server.shutdown()
                        server.server_close()


class Alerts(unittest.TestCase):
    def test_rules_are_right(self):
        subprocess.run(
            ["promtool", "test", "rules", HERE / "alerts_test.yml", HERE / "job_alerts_test.yml"], check=True
        )


class Dns(unittest.TestCase):
    def dig(self, port, *words):
        done = subprocess.run(
            ["dig", "@127.0.0.1", "-p", str(port), "+tries=1", "+timeout=5", *words],
            capture_output=True,
            text=True,
            check=False,
        )
        return done.stdout

    def test_answers_dig_and_a_resolver_that_forwards(self):
        with cluster_of(1) as nodes, tempfile.TemporaryDirectory() as directory:
            for transport in ["+notcp", "+tcp"]:
                self.assertEqual(self.dig(nodes[0].dns, "+short", transport, "m0.member.prod"), "127.0.0.1\n")
            self.assertIn("status: NXDOMAIN", self.dig(nodes[0].dns, "none.service.prod", "SRV"))
            nodes[0].serve("web", 8080)
            self.assertTrue(
                eventually(
                    lambda: (
                        self.dig(nodes[0].dns, "+short", "web.service.prod", "SRV") == "0 65535 8080 m0.member.prod.\n"
                    )
                )
            )
            self.assertIn("status: REFUSED", self.dig(nodes[0].dns, "example.org"))

            port = free_port()
            pathlib.Path(directory, "unbound.conf").write_text(
                f"server:\n  interface: 127.0.0.1\n  port: {port}\n  do-daemonize: no\n  use-syslog: no\n"
                '  chroot: ""\n  username: ""\n'
                f'  directory: "{directory}"\n  pidfile: ""\n  do-not-query-localhost: no\n'
                '  domain-insecure: "prod.memberd.internal"\n'
                f'  module-config: "iterator"\n'
                f'forward-zone:\n  name: "prod.memberd.internal"\n  forward-addr: 127.0.0.1@{nodes[0].dns}\n'
                "remote-control:\n  control-enable: no\n"
            )
            with program(shutil.which("unbound") or "/usr/sbin/unbound", "-d", "-c", f"{directory}/unbound.conf"):
                self.assertTrue(
                    eventually(lambda: self.dig(port, "+short", "m0.member.prod.memberd.internal") == "127.0.0.1\n")
                )
                self.assertIn("status: NXDOMAIN", self.dig(port, "none.service.prod.memberd.internal"))


if __name__ == "__main__":
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    os.environ["PATH"] += ":/usr/sbin"
    MISSING = [name for name in ["prometheus", "promtool", "dig", "unbound"] if not shutil.which(name)]
    if MISSING or not browser.find_chromium():
        print("missing:", *MISSING, *([] if browser.find_chromium() else ["chromium"]))
        sys.exit(77)
    MEMBERD = os.path.abspath(sys.argv.pop(1))
    unittest.main(verbosity=2)

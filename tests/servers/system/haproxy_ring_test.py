"""With the configuration and the command of SERVICES.md, HAProxy sends each key to the owner that memberctl names.

    haproxy_ring_test.py MEMBERD MEMBERCTL

Only the paths and the port differ from the page. Needs Debian's haproxy.
"""

import contextlib
import http.client
import os
import pathlib
import re
import runpy
import signal
import sys
import tempfile
import time
import unittest
import urllib.parse

from tests.support import LIBRARY, SOURCES
from tests.support.agents import Node, agent_command, free_ports
from tests.support.instances import owners, serve, start
from tests.support.page_steps import blocks
from tests.support.waits import wait_until

import memberd

MEMBERD, MEMBERCTL = sys.argv.pop(1), sys.argv.pop(1)
KEYS = [*(f"user:{number}" for number in range(150)), "schlüssel", "a b&c=d/e+f", "k" * 300]
LIMIT_S = 90
EXAMPLE = runpy.run_path(str(SOURCES / "cli/packaging/examples/haproxy-ring"))
# The lookup for a map without --tree.
BY_RANGES = """\
    http-request set-var(txn.hash) url_param(key),url_dec(1),xxh3(7882826992158139394),div(2),add(4611686018427387904)
    http-request set-var(txn.owner) var(txn.hash),map_int(/etc/haproxy/web.map)
"""


class Proxy:
    """HAProxy and haproxy-ring, with a folder of their own in place of /run/haproxy and /etc/haproxy."""

    def __init__(self, stack, node, folder, change=str):
        self.stack, self.node, self.folder, self.port = stack, node, folder, free_ports(1)[0]
        self.log = folder / "log"
        folder.mkdir()
        (folder / "haproxy.cfg").write_text(self.localized(change(blocks("SERVICES.md", "haproxy")[0])))

    def localized(self, text):
        for written, here in (
            ("/run/haproxy", self.folder),
            ("/etc/haproxy", self.folder),
            ("/usr/share/memberd", SOURCES / "cli/packaging"),
            (":8000", f"127.0.0.1:{self.port}"),
        ):
            text = text.replace(written, str(here))
        return text

    def start_follower(self, change=str):
        command = next(block for block in blocks("SERVICES.md", "sh") if "haproxy-ring" in block)
        environment = {"MEMBERD_RUNTIME_DIR": self.node.runtime_dir, "PYTHONPATH": str(LIBRARY)}
        with self.log.open("a") as log:
            words = change(self.localized(command)).split()
            self.follower = start(self.stack, *words, env={**os.environ, **environment}, stderr=log)

    def start_haproxy(self):
        self.haproxy = start(self.stack, "haproxy", "-db", "-f", self.folder / "haproxy.cfg")
        wait_until(lambda: self.get(["/"]) == [400], "HAProxy refuses a request without a key", LIMIT_S)

    def stop_haproxy(self):
        self.haproxy.kill()
        self.haproxy.wait()

    def start(self, change=str):
        self.start_follower(change)
        self.says("HAProxy doesn't answer")
        self.start_haproxy()
        self.says("HAProxy has the ring")
        return self

    def says(self, text):
        wait_until(lambda: text in self.log.read_text(), self.log.read_text, LIMIT_S)

    def get(self, targets):
        """The body of each answer, or its status if that isn't 200."""
        answers = []
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=LIMIT_S)) as connection:
            with contextlib.suppress(OSError, http.client.HTTPException):
                for target in targets:
                    connection.request("GET", target)
                    reply = connection.getresponse()
                    body = reply.read().decode()
                    answers.append(body if reply.status == 200 else reply.status)
        return answers

    def routes(self, keys=KEYS):
        return dict(zip(keys, self.get("/?" + urllib.parse.urlencode({"key": key}) for key in keys)))


class HaproxyRing(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="memberd-haproxy-")))
        self.stack = self.enterContext(contextlib.ExitStack())
        ports = free_ports(2)
        self.ash, self.birch = (
            self.stack.enter_context(
                Node(
                    name,
                    f"{self.folder}/{name}",
                    agent_command(MEMBERD, str(self.folder), name, port, ports[0]),
                    MEMBERCTL,
                )
            )
            for name, port in zip(("ash", "birch"), ports)
        )

    def expect_owners(self, proxies, instances):
        wanted = {}

        def is_the_ring_of_these():
            wanted.update(owners(self.ash, "web", KEYS))
            return set(wanted.values()) == {instance.name for instance in instances}

        wait_until(is_the_ring_of_these, lambda: f"these own keys: {set(wanted.values())}", LIMIT_S)
        for proxy in proxies:
            wait_until(
                lambda: proxy.routes() == wanted,
                lambda: f"misrouted: {sorted(proxy.routes().items() - wanted.items())[:5]}\n{proxy.log.read_text()}",
                LIMIT_S,
                pause_s=0.5,
            )

    def test_two_proxies_send_each_key_to_its_owner(self):
        early = Proxy(self.stack, self.ash, self.folder / "early").start()
        self.assertEqual(early.routes(["a"]), {"a": 503})

        web = [serve(self.stack, node, "web", weight=weight) for node in (self.ash, self.birch) for weight in (1, 2.5)]
        self.expect_owners([early], web)
        web.append(serve(self.stack, self.ash, "web"))
        late = Proxy(self.stack, self.birch, self.folder / "late").start()
        self.expect_owners([early, late], web)

        web.pop(2).kill()
        self.expect_owners([early, late], web)

        for instance in web:
            instance.kill()
        wait_until(
            lambda: early.routes(["a"]) == {"a": 503} and not (early.folder / "web.map").read_text(), limit_s=LIMIT_S
        )

    def test_a_restarted_haproxy_has_the_ring_at_once_and_gets_it_again_if_the_file_is_stale(self):
        web = [serve(self.stack, self.ash, "web") for _ in range(2)]
        proxy = Proxy(self.stack, self.ash, self.folder / "proxy").start()
        self.expect_owners([proxy], web)

        proxy.follower.send_signal(signal.SIGSTOP)
        proxy.stop_haproxy()
        proxy.start_haproxy()
        self.assertEqual(proxy.routes(), owners(self.ash, "web", KEYS))

        proxy.stop_haproxy()
        (proxy.folder / "web.map").write_text("")
        proxy.start_haproxy()
        self.assertEqual(proxy.routes(["a"]), {"a": 503})
        proxy.follower.send_signal(signal.SIGCONT)
        self.expect_owners([proxy], web)

    def test_keys_move_when_a_hold_ends(self):
        web = [serve(self.stack, self.ash, "web", hold=hold) for hold in (0, 2)]
        proxy = Proxy(self.stack, self.ash, self.folder / "proxy").start()
        self.expect_owners([proxy], web)

        web.pop().kill()
        self.expect_owners([proxy], web)

    def test_the_map_stays_while_a_restarted_agent_looks_for_its_peers(self):
        web = [serve(self.stack, self.ash, "web")]
        proxy = Proxy(self.stack, self.birch, self.folder / "proxy").start()
        self.expect_owners([proxy], web)

        self.ash.agent.send_signal(signal.SIGSTOP)
        self.birch.__exit__()
        deadline = time.monotonic() + 4  # The library waits 10 s for a peer.
        self.birch.start_agent()
        while time.monotonic() < deadline:
            self.assertEqual(proxy.routes(["a"]), {"a": web[0].name})
            time.sleep(0.1)
        wait_until(lambda: proxy.routes(["a"]) == {"a": 503}, "the map follows the agent in the end", LIMIT_S)

    def test_the_command_line_and_the_configuration_of_the_last_release_still_work(self):
        web = [serve(self.stack, self.ash, "web") for _ in range(3)]
        proxy = Proxy(
            self.stack, self.ash, self.folder / "proxy", lambda text: re.sub(r"(.* set-var.*\n)+", BY_RANGES, text)
        ).start(lambda command: command.replace("--tree", ""))
        self.expect_owners([proxy], web)

    def test_a_large_ring_has_the_right_owners_also_at_its_points_and_while_the_next_one_loads(self):
        # HAProxy takes the key as its hash, so that the test can choose hashes. It answers with the owner's address.
        def by_hash(text):
            answer = "http-request return status 200 content-type text/plain lf-string %[var(txn.owner)]"
            return re.sub(r",xxh3\(\d+\)", ",add(0)", text) + f"    {answer}\n"

        def ring_of(count):
            members = {f"m{number}": {"services": [{"port": 10_000 + number}]} for number in range(count)}
            return memberd.Service.fixed("web", members).ring()

        def expect(ring):
            points = sorted(ring.hashes)
            near = [point + step for point in (*points[:: len(points) // 150], points[-1]) for step in (-1, 0, 1)]
            hashes = [*near, *range(0, 2**64, 2**56), *range(2**56 - 1, 2**64, 2**56)]
            targets = EXAMPLE["targets_of"](ring)
            wanted = {str(one if one < 2**63 else one - 2**64): targets[ring.owner(one)] for one in hashes}
            self.assertEqual(proxy.routes(list(wanted)), wanted)

        proxy = Proxy(self.stack, self.ash, self.folder / "proxy", by_hash)
        ring_map = EXAMPLE["Map"](f"{proxy.folder}/admin.sock", f"{proxy.folder}/web.map")
        loaded = ring_of(1)
        ring_map.save(EXAMPLE["tree_lines"](loaded))
        proxy.start_haproxy()
        tell = ring_map.tell

        def check_before_commit(command):
            if command.startswith("commit"):
                expect(loaded)
            tell(command)

        ring_map.tell = check_before_commit
        for ring in ring_of(1000), ring_of(3):
            ring_map.load(EXAMPLE["tree_lines"](ring))
            expect(loaded := ring)

    def test_the_example_reports_a_map_that_haproxy_lacks(self):
        proxy = Proxy(self.stack, self.ash, self.folder / "proxy").start()

        proxy.start_follower(lambda command: command.replace("web.map", "other.map"))
        proxy.says("HAProxy refuses the map")


unittest.main()

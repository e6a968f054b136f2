"""With the configuration of FLEET.md, HAProxy finds 200 machines by DNS, and keeps them, over UDP and over TCP.

    haproxy_dns_test.py PROGRAMS

chaos/size/feeder.py plays the machines. They have no web server, so HAProxy doesn't check them. Needs Debian's haproxy.
"""

import contextlib
import csv
import pathlib
import socket
import sys
import time
import unittest

from tests.support import SOURCES
from tests.support.instances import start
from tests.support.page_steps import blocks
from tests.support.waits import wait_until

sys.path.append(str(SOURCES / "chaos/size"))
from large_cluster import LargeCluster, enter_namespaces

MACHINE_COUNT = 200
HEAD = """\
global
    stats socket {admin} level admin
    maxconn 100
defaults
    mode http
    timeout connect 5s
    timeout client 5s
    timeout server 5s
"""


def addresses_in_use(admin):
    with contextlib.suppress(OSError), socket.socket(socket.AF_UNIX) as connection:
        connection.connect(str(admin))
        connection.sendall(b"show stat\n")
        return {row["addr"] for row in csv.DictReader(connection.makefile()) if row["status"] == "no check"} - {""}
    return set()


class HaproxyDns(unittest.TestCase):
    def test_the_recipe_holds_all_machines(self):
        cluster = self.enterContext(LargeCluster(PROGRAMS, MACHINE_COUNT))
        stack = self.enterContext(contextlib.ExitStack())
        admins = []
        for number, transport in enumerate(("", "tcp@")):
            recipe = blocks("FLEET.md", "haproxy")[0]
            for written, here in (
                ("127.0.0.1:7753", "{}{}:{}".format(transport, *cluster.agent.dns)),
                (":8000", f"127.0.0.1:{8001 + number}"),
                ("20 _web._tcp.service.prod", f"{MACHINE_COUNT} _node._tcp.service.large.memberd.internal"),
                (" check port 7780 inter 2s fall 3", ""),
            ):
                self.assertIn(written, recipe)
                recipe = recipe.replace(written, here)
            admins.append(cluster.folder / f"admin-{number}.sock")
            config = cluster.folder / f"haproxy-{number}.cfg"
            config.write_text(HEAD.format(admin=admins[-1]) + recipe)
            start(stack, "haproxy", "-q", "-db", "-f", config)

        def counts():
            return [len(addresses_in_use(admin)) for admin in admins]

        wait_until(lambda: counts() == [MACHINE_COUNT] * 2, lambda: f"HAProxy uses {counts()} machines", 60)
        for _ in range(16):  # for longer than a TCP connection may be idle
            time.sleep(0.5)
            self.assertEqual(counts(), [MACHINE_COUNT] * 2)


PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
enter_namespaces()
unittest.main(argv=sys.argv[:1])

"""Shows Debian's PostgreSQL, Redis and nginx to the cluster, with the service files of memberd.services(5). They run
under their own units, and know nothing of memberd.

    service_units_test.py BIN

Needs root and the Debian packages systemd-container, iproute2, postgresql, redis-server, nginx and python3-grpcio.
"""

import importlib.util
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import time

from tests.support import SOURCES
from tests.support.machine_case import MachineCase
from tests.support.scenario import run_scenarios

BIN = pathlib.Path(sys.argv.pop(1)).resolve()
SKIPPED = 77
GRPC = """import concurrent.futures, grpc
class Health(grpc.GenericRpcHandler):
    def service(self, call):
        def well(request, context):
            return b"\\x08\\x01" if request == b"\\x0a\\x04shop" else context.abort(grpc.StatusCode.NOT_FOUND, "")
        return grpc.unary_unary_rpc_method_handler(well) if call.method == "/grpc.health.v1.Health/Check" else None
server = grpc.server(concurrent.futures.ThreadPoolExecutor(), handlers=(Health(),))
server.add_insecure_port("127.0.0.1:50051")
server.start()
server.wait_for_termination()
"""


MANUAL = (SOURCES / "cli/packaging/man/memberd.services.5").read_text().replace("\\-", "-")


def examples():
    """The service files in the manual, by name. unit_failover_test.py has units that machines run in turns."""
    found = dict(re.findall(r'^\.\\" example (\w+)\n\.nf\n(.*?)\.fi', MANUAL, re.DOTALL | re.MULTILINE))
    return {name: text for name, text in found.items() if name != "turns"}


class Units(MachineCase):
    """PostgreSQL, Redis, nginx and a gRPC server under systemd."""

    @classmethod
    def prepare(cls):
        cls.install_memberd(BIN, 'cluster = "prod"\nbind = "127.0.0.1:7747"\n')
        files = cls.root / "etc/memberd/services"
        files.mkdir()
        for name, text in examples().items():
            (files / f"{name}.toml").write_text(text)
        (files / "shop.toml").write_text(
            'service = "shop"\nport = 50051\nunit = "shop"\ncheck = {grpc = "127.0.0.1:50051/shop", every = "500ms"}\n'
        )
        (cls.root / "usr/bin/shop").write_text(GRPC)
        cls.write_unit("shop", "[Service]\nUser=daemon\nExecStart=/usr/bin/python3 /usr/bin/shop\n")

    def state(self, service):
        found = json.loads(self.run_inside("memberctl", "services", service, "--format", "json").stdout or "[]")
        return (found[0]["state"], found[0]["reason"]) if found else ("none", "")

    def becomes(self, service, state, reason=""):
        self.until(
            lambda: self.state(service)[0] == state and reason in self.state(service)[1], f"{service} is {state}"
        )

    def step_the_agent_finds_running_units(self):
        self.assertEqual(set(examples()), {"db", "cache", "web"})
        self.do("systemctl", "start", "dbus", "memberd")
        self.until(
            lambda: "is inactive" in self.run_inside("memberctl", "checks", "db").stdout, "it waits for PostgreSQL"
        )
        self.do("systemctl", "start", "postgresql", "redis-server", "nginx", "shop")
        for service in ("db", "cache", "web", "shop"):
            self.becomes(service, "ready")

    def step_the_agent_knows_at_once_when_a_unit_is_killed(self):
        for service, unit in (("db", "postgresql@15-main"), ("cache", "redis-server"), ("web", "nginx")):
            follow = self.inside("timeout", "60", "memberctl", "events", "--snapshot", "--format", "json")
            with subprocess.Popen(follow, stdout=subprocess.PIPE, text=True) as events:
                events.stdout.readline()  # It has subscribed.
                process = self.do("systemctl", "show", "--property", "MainPID", "--value", unit).strip()
                self.assertNotEqual(process, "0")  # `kill` would end this test instead.
                begin = time.monotonic()
                self.do("kill", "-KILL", process)
                self.assertIn("ended", (json.loads(line).get("change") for line in events.stdout))
                print(f"{service}: known {(time.monotonic() - begin) * 1000:.0f} ms after kill was called")
                events.terminate()
            self.run_inside("systemctl", "reset-failed", unit)
            self.until(lambda: self.run_inside("systemctl", "restart", unit).returncode == 0, "it can start again")
            self.becomes(service, "ready")

    def step_a_frozen_unit_is_unhealthy(self):
        self.do("systemctl", "kill", "--signal", "STOP", "redis-server")
        self.becomes("cache", "unhealthy", "its check fails: no result")
        self.do("systemctl", "kill", "--signal", "CONT", "redis-server")
        self.becomes("cache", "ready")

    def step_a_failing_check_says_why(self):
        site = self.root / "etc/nginx/sites-enabled/default"
        site.unlink()
        site.write_text("server { listen 80; return 503 'no database'; }\n")
        self.do("systemctl", "reload", "nginx")
        self.becomes("web", "unhealthy", "status 503")

    def step_a_stopped_unit_is_no_longer_listed(self):
        self.do("systemctl", "stop", "postgresql@15-main")
        self.becomes("db", "none")

    def step_requests_go_elsewhere_before_it_stops(self):
        self.write_unit("web-drain", re.search(r'\\" unit\n\.nf\n(.*?)\.fi', MANUAL, re.DOTALL)[1])
        self.do("systemctl", "enable", "--now", "web-drain")
        self.do("systemctl", "stop", "--no-block", "nginx")
        self.becomes("web", "draining")
        time.sleep(2)
        self.assertEqual(self.do("systemctl", "is-active", "nginx").strip(), "active")
        self.becomes("web", "none")
        self.do("systemctl", "start", "nginx")
        self.until(
            lambda: self.run_inside("systemctl", "is-active", "web-drain").returncode == 0, "it starts again with it"
        )

    def step_a_restart_of_the_agent_changes_nothing(self):
        self.becomes("web", "none")  # It was never well since its last start.
        self.do("systemctl", "restart", "memberd")
        self.assertEqual(self.state("shop")[0], "ready")
        time.sleep(2)
        self.assertEqual(self.state("shop")[0], "ready")


if __name__ == "__main__":
    needed = ("systemd-nspawn", "ip", "pg_ctlcluster", "redis-server", "nginx")
    if os.geteuid() != 0 or not all(map(shutil.which, needed)) or not importlib.util.find_spec("grpc"):
        print("Needs root, python3-grpcio and", ", ".join(needed))
        sys.exit(SKIPPED)
    run_scenarios()

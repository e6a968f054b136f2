"""What `memberctl` alone says, and its exit code, in eight situations of one cluster: with real agents, services, turns
and a store.

status_test.py MEMBERCTL MEMBERD
"""

import json
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import unittest

from tests.support.agents import free_ports, start_agent
from tests.support.etcd import FakeEtcd
from tests.support.ports import free_port
from tests.support.waits import wait_until

MEMBERCTL, MEMBERD = sys.argv[1:3]
NAMES = ("ash", "birch", "cedar", "elm", "fir")
SERVICES = "api   elm fir\ndb    birch, then cedar\nmail  ash, then cedar\nweb   ash birch cedar fir\n"
LIMIT_S = 60


class Status(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory(prefix="memberd-status-")  # pylint: disable=consider-using-with
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.etcd = FakeEtcd(free_port())
        self.addCleanup(self.etcd.close)
        ports = free_ports(len(NAMES))
        self.agents = {
            name: self.ends_with_test(
                start_agent(
                    MEMBERD,
                    str(self.folder),
                    name,
                    port,
                    ports[0],
                    options=["--data-dir", f"{self.folder}/{name}.data"],
                )
            )
            for name, port in zip(NAMES, ports)
        }

    def ends_with_test(self, process: subprocess.Popen[str]) -> subprocess.Popen[str]:
        self.addCleanup(process.communicate)
        self.addCleanup(process.kill)
        return process

    def serve(self, name: str, service: str, *options: str, fails: bool = False) -> subprocess.Popen[str]:
        """The command ends with exit code 3 as soon as there is a file SERVICE-fails."""
        end = f"[ ! -e {self.folder}/{service}-fails ]" if fails else "true"
        command = f"while {end}; do sleep 0.1; done; exit 3"
        return self.ends_with_test(
            subprocess.Popen(
                [
                    MEMBERCTL,
                    "--runtime-dir",
                    self.folder / name,
                    "run",
                    "--service",
                    service,
                    *options,
                    "--",
                    "sh",
                    "-c",
                    command,
                ],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                text=True,
                env={**os.environ, "MEMBERD_STORE": self.etcd.address},
            )
        )

    def memberctl(self, name: str, *words: str) -> tuple[int, str]:
        done = subprocess.run(
            [MEMBERCTL, "--runtime-dir", self.folder / name, *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
            timeout=LIMIT_S,
        )
        return done.returncode, done.stdout

    def expect(self, code: int, pattern: str, name: str = "cedar") -> None:
        """Waits until this agent says so."""
        wait_until(
            lambda: (said := self.memberctl(name))[0] == code and re.fullmatch(pattern, said[1]),
            lambda: "{} says with exit code {}:\n{}".format(name, *self.memberctl(name)),
            LIMIT_S,
            pause_s=0.2,
        )

    def set_flag(self, name: str, is_set: bool = True) -> None:
        path = self.folder / name
        path.touch() if is_set else path.unlink()

    def start_services(self) -> None:
        check = f"test ! -e {self.folder}/api-is-sick"
        for name in ("elm", "fir"):
            self.serve(name, "api", "--check", check, "--every", "0.5s")
        for name in ("ash", "birch", "cedar", "fir"):
            self.serve(name, "web")
        self.serve("birch", "db", "--active", "1")
        self.serve("ash", "mail", "--active", "1", fails=True)
        self.expect(0, r"(?s).*\ndb    birch\nmail  ash\n.*")
        self.serve("cedar", "db", "--active", "1")
        self.serve("cedar", "mail", "--active", "1", fails=True)

    def test_eight_situations(self) -> None:
        self.start_services()
        well = "All is well: 5 members, 4 services\\."
        self.expect(0, f"{well}\n\n{SERVICES}")
        self.expect(0, f"{well}\n\n{SERVICES}", "elm")

        self.assertEqual(self.memberctl("elm", "maintenance", "on", "--reason", "new disk")[0], 0)
        self.expect(0, well + r" In maintenance: elm \(new disk\)\.\n\napi   fir elm \(draining\)\n(?s:.*)")
        self.assertEqual(self.memberctl("elm", "maintenance", "off")[0], 0)

        self.set_flag("api-is-sick")
        api = r"No member serves api: its check fails on elm and fir: exit code 1\.\n    memberctl services api\n"
        self.expect(2, api + r"\napi   elm \(unhealthy\) fir \(unhealthy\)\n(?s:.*)")
        self.set_flag("api-is-sick", False)
        self.expect(0, f"{well}\n\n{SERVICES}")

        self.set_flag("mail-fails")
        mail = r"No member serves mail: exit code 3, \d+ times, on ash and cedar\.\n    memberctl why --service mail\n"
        self.expect(2, mail + r"\nmail  nobody\n(?s:.*)")
        self.etcd.stop()
        store = r"The lease store has not answered for \d+ s\. Failover and locks have stopped\.\n    memberctl store\n"
        self.expect(2, mail + store + r"\nmail  nobody\n(?s:.*)")
        self.agents["fir"].kill()
        death = r"fir died [\d.]+ s ago: its process ended\. Others serve all that it did\.\n    memberctl why fir\n"
        self.expect(2, mail + store + death + r"\nmail  nobody\n(?s:.*)")
        self.set_flag("mail-fails", False)
        self.etcd.start()
        standby = r"mail can't fail over to \w+: its last start has failed: exit code 3\. Repair .*\n    .*\n"
        self.expect(1, f"({standby})?{death}\n(?s:.*)")

        code, text = self.memberctl("ash", "--json")
        self.assertEqual((code, json.loads(text)["exit"]), (1, 1))
        self.assertEqual(self.memberctl("ash", "status")[0], 0, "this is another name of `members`, as it always was")
        self.assertEqual(self.memberctl("ash", "status", "--json")[1][0], "[")

        for name in ("ash", "birch", "elm"):
            self.agents[name].kill()
        self.expect(
            3,
            r"All other agents have ended, or a firewall rejects the connections of cedar\.\n"
            r"    on ash: read its agent's output; if systemd runs it: systemctl status memberd\n"
            r"At least half .* If they are gone for good, run `memberctl forget NAME\.\.\.`\.\n\n"
            r"In this machine's own view, which other members may not share:\nNo member serves api: (?s:.*)",
        )
        self.agents["cedar"].kill()
        self.expect(3, r"The agent of this machine doesn't answer\.\n    .*has stopped.*\n")

    def test_a_machine_without_a_cluster_gets_the_first_steps(self) -> None:
        environment = {
            **os.environ,
            "XDG_RUNTIME_DIR": str(self.folder),
            "MEMBERD_RUNTIME_DIR": str(self.folder / "none"),
        }
        done = subprocess.run([MEMBERCTL], capture_output=True, text=True, check=False, env=environment)
        self.assertEqual((done.returncode, done.stdout), (2, ""))
        self.assertRegex(
            done.stderr, r"\AThis machine is in no cluster\. .*memberctl setup.*\n\nUsage: memberctl COMMAND"
        )


if __name__ == "__main__":
    result = unittest.TextTestRunner(verbosity=2).run(unittest.defaultTestLoader.loadTestsFromTestCase(Status))
    sys.exit(0 if result.wasSuccessful() else 1)

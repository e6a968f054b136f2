"""What `memberctl run` does with virtual IPs and their announcements, interfaces, mounts and control groups.

    run_as_root_test.py MEMBERCTL

Needs root and the Debian packages etcd-server, etcd-client, openssl, iproute2 and procps.
"""

import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

from tests.support import SOURCES
from tests.support.etcd import FakeEtcd
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.ports import free_port
from tests.support.run_case import GRANDCHILD, LIMIT_S, MEMBERCTL, StoreCase, run_tests, wait_until


def ip(*words, there=()):
    return subprocess.run([*there, "ip", *words], check=True, capture_output=True, text=True).stdout


def family_of(pid):
    """This process and its descendants."""
    children = subprocess.run(["pgrep", "-P", str(pid)], stdout=subprocess.PIPE, text=True, check=False).stdout.split()
    return [pid, *(member for child in children for member in family_of(int(child)))]


class NameServer(threading.Thread):
    """Answers each question for an IPv4 address with 127.0.0.1, until it falls silent."""

    def __init__(self):
        super().__init__(daemon=True)
        self.is_silent, self.ignored_count = False, 0
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        self.start()

    def run(self):
        while True:
            question, client = self.socket.recvfrom(512)
            end = question.index(b"\0", 12) + 5  # after the name come its type and class
            is_v4 = question[end - 4 : end - 2] == b"\0\1"
            answer = b"\xc0\x0c\0\1\0\1\0\0\0\0\0\4\x7f\0\0\1" if is_v4 else b""
            if self.is_silent:
                self.ignored_count += 1
            else:
                self.socket.sendto(
                    question[:2] + b"\x81\x80\0\1\0" + bytes([is_v4]) + b"\0\0\0\0" + question[12:end] + answer, client
                )


class AsRoot(StoreCase):
    def start_neighbour(self):
        """Another machine on the same wire as two interfaces of this one. Returns how to run a program there."""
        neighbour = NetworkNamespace()
        self.addCleanup(neighbour.close)
        neighbour.link("wire", "eth0")
        for name in ("left", "right"):
            ip("link", "add", "link", "wire", "name", name, "up", "type", "macvlan", "mode", "bridge")
        return neighbour.inside

    def test_neighbours_learn_where_the_address_is(self):
        there = self.start_neighbour()
        for name, network, bits in (("AF_INET", "10.9.0.", 24), ("AF_INET6", "fd09::", 64)):
            self.free_slot(name)
            address = network + "9"
            ip("address", "add", f"{network}1/{bits}", "dev", "eth0", there=there)
            ip("neighbour", "add", address, "lladdr", "02:00:00:00:00:01", "dev", "eth0", "nud", "stale", there=there)
            # The command can use the address at once, but not change it.
            use = f"import socket, time; socket.create_server(('{address}', 80), family=socket.{name}); time.sleep(60)"
            holder = None
            for interface in ("left", "right"):
                following = self.start(
                    "run",
                    "--service",
                    name,
                    "--active",
                    "1",
                    "--vip",
                    f"{address}/{bits}%{interface}",
                    "--",
                    "sh",
                    "-c",
                    f'ip address flush dev {interface}; exec "$@"',
                    "sh",
                    sys.executable,
                    "-c",
                    use,
                )
                if holder:
                    self.wait_for_standby(following)
                    holder.terminate()
                holder = following
                hardware = json.loads(ip("-json", "link", "show", interface))[0]["address"]
                wait_until(
                    lambda: hardware in ip("neighbour", "show", address, there=there),
                    f"the neighbour knows where {address} is",
                )
            ip("link", "set", "right", "address", "02:00:00:00:00:99")  # as a bond does when one of its cards fails
            wait_until(
                lambda: "02:00:00:00:00:99" in ip("neighbour", "show", address, there=there),
                "the neighbour knows the new hardware address",
            )
            ip("link", "set", "right", "address", hardware)
            self.assertIn(address, ip("address", "show", interface))
            holder.terminate()
            self.assertEqual(holder.wait(LIMIT_S), -signal.SIGTERM, holder.stderr.read())
            self.assertNotIn(address, ip("address"))

    @staticmethod
    def make_interface():
        ip("link", "add", "name", "here", "type", "veth", "peer", "name", "there")
        ip("link", "set", "here", "up")

    def test_waits_for_its_interface_and_goes_on_if_it_is_made_again(self):
        self.free_slot("again")
        process, log = self.serve("again", "--vip", "10.8.0.9/24@here")
        self.assertIn("there is no network interface 'here'", process.stderr.readline())
        self.make_interface()
        wait_until(log.exists, "it runs")
        ip("link", "delete", "here")
        time.sleep(1)
        self.make_interface()
        wait_until(lambda: "10.8.0.9/24" in ip("address", "show", "here"), "the address is back")
        self.assertEqual(len(log.read_text().splitlines()), 1, "the command was not stopped")
        ip("link", "delete", "here")

    def test_a_machine_without_its_interface_gives_way(self):
        self.free_slot("interface")
        self.make_interface()
        _, log = self.serve("interface", "--vip", "10.8.0.9/24@here")
        wait_until(log.exists, "it runs")
        following, log = self.serve("interface")
        self.wait_for_standby(following)
        ip("link", "delete", "here")
        wait_until(log.exists, "the next one runs")

    def test_an_ordinary_user_leaves_no_process_behind(self):
        os.chmod(self.folder, 0o777)
        program = shutil.copy(MEMBERCTL, self.folder)
        for victim in ("supervisor", "guard"):
            self.free_slot("user-" + victim)
            beat = self.path("beat-" + victim)
            process = self.start(
                "lock",
                "user-" + victim,
                "--",
                "sh",
                "-c",
                GRANDCHILD,
                beat,
                program=("setpriv", "--reuid=65534", "--regid=65534", "--clear-groups", program),
            )
            wait_until(beat.exists, "the grandchild runs")
            guard = (
                pathlib.Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text(encoding="utf-8").split()[0]
            )
            os.kill(process.pid if victim == "supervisor" else int(guard), signal.SIGKILL)
            process.wait(LIMIT_S)
            wait_until(lambda: not self.changes(beat), "the grandchild has ended")

    def test_an_ordinary_user_starts_nothing_that_it_could_not_kill(self):
        os.chmod(self.folder, 0o777)
        self.free_slot("rights")
        process = self.start(
            "lock",
            "rights",
            "--",
            "grep",
            "NoNewPrivs",
            "/proc/self/status",
            program=(
                "setpriv",
                "--reuid=65534",
                "--regid=65534",
                "--clear-groups",
                shutil.copy(MEMBERCTL, self.folder),
            ),
        )
        self.assertEqual(process.communicate(timeout=LIMIT_S)[0], "NoNewPrivs:\t1\n")

    def test_what_a_command_has_mounted_is_unmounted_after_its_end(self):
        self.free_slot("mount")
        log, disk = self.path("log"), self.path("a disk")
        disk.mkdir()
        # It fails once, and is started again.
        script = f'grep -c disk /proc/mounts >>{log}; mount -t tmpfs none "{disk}"; test $(wc -l <{log}) = 2'
        process = self.start("run", "--service", "mount", "--active", "1", "--", "sh", "-c", script)
        self.assertEqual(process.wait(LIMIT_S), 0)
        self.assertEqual(log.read_text(), "0\n0\n")

    def start_with_pid_file(self, name, before=""):
        """Returns memberctl, and the program's process id as it sees it."""
        self.free_slot(name)
        file = self.path(f"{name}.pid")
        process = self.lock(
            name,
            "sh",
            "-c",
            f"{before} trap 'exit 7' HUP; echo $$ >{file}.new; mv {file}.new {file}; while :; do sleep 0.01; done",
        )
        wait_until(file.exists, "it runs")
        return process, int(file.read_text())

    def test_others_reach_a_program_by_its_pid_file(self):
        process, pid = self.start_with_pid_file("file")
        os.kill(pid, signal.SIGHUP)  # as logrotate does
        self.assertEqual(process.wait(LIMIT_S), 7)

    def test_nobody_outlives_both_memberctl_and_its_guard(self):
        self.free_slot("both")
        beat = self.path("beat")
        process = self.lock("both", "sh", "-c", GRANDCHILD, beat)
        wait_until(beat.exists, "the grandchild runs")
        named = subprocess.run(
            ["pgrep", "-f", f"{MEMBERCTL} .*lock both"], stdout=subprocess.PIPE, text=True, check=True
        ).stdout.split()
        found = [pid for pid in family_of(process.pid) if str(pid) in named]
        self.assertGreater(len(found), 1)
        for number in (signal.SIGSTOP, signal.SIGKILL):  # Otherwise one might still act on the death of the other.
            for pid in found:
                os.kill(pid, number)
        process.wait(LIMIT_S)
        wait_until(lambda: not self.changes(beat), "the grandchild has ended")

    def test_a_program_that_leaves_its_control_group_ends_too(self):
        """As those do that `su` starts."""
        root = "/sys/fs/cgroup/unified" if os.path.exists("/sys/fs/cgroup/unified") else "/sys/fs/cgroup"
        process, pid = self.start_with_pid_file("left", f"echo 0 >{root}/cgroup.procs;")
        self.assertNotIn("memberd", pathlib.Path(f"/proc/{pid}/cgroup").read_text(encoding="utf-8"))
        process.kill()
        wait_until(lambda: not os.path.exists(f"/proc/{pid}"), "it has ended")

    def test_without_control_groups_all_is_the_same(self):
        """As in most containers."""
        subprocess.run(["mount", "-t", "tmpfs", "none", "/sys/fs/cgroup"], check=True)
        self.addCleanup(subprocess.run, ["umount", "/sys/fs/cgroup"], check=True)
        self.test_others_reach_a_program_by_its_pid_file()
        self.test_nobody_outlives_both_memberctl_and_its_guard()
        self.test_what_a_command_has_mounted_is_unmounted_after_its_end()

    def test_others_know_of_a_process_that_waits_for_a_dead_disk(self):
        """Whoever stops memberctl, such as systemd, kills it when that takes too long."""
        disk = self.path("disk")
        server = subprocess.Popen([sys.executable, SOURCES / "tests/failover/system/dead_disk.py", disk])
        self.started.append(server)
        wait_until(lambda: os.path.ismount(disk), "the disk is there")
        self.free_slot("disk")
        process = self.start("run", "--service", "disk", "--active", "1", "--", "cat", disk / "table")
        wait_until(
            lambda: (
                subprocess.run(["pgrep", "-f", f"^cat {disk}"], stdout=subprocess.DEVNULL, check=False).returncode == 0
            ),
            "it reads",
        )
        following, log = self.serve("disk")
        self.wait_for_standby(following)
        helpers = [process.pid]
        for _ in range(2):  # The last one is the guard.
            helpers += map(
                int,
                subprocess.run(
                    ["pgrep", "-P", str(helpers[-1])], stdout=subprocess.PIPE, text=True, check=True
                ).stdout.split(),
            )
        process.terminate()
        time.sleep(9.5)
        for number in (signal.SIGSTOP, signal.SIGKILL):
            for pid in helpers:
                os.kill(pid, number)
        process.wait(LIMIT_S)
        time.sleep(8)
        has_begun = log.exists()
        server.kill()  # The process gets an error, and ends.
        subprocess.run(["umount", "--lazy", disk], check=True)
        self.assertFalse(has_begun, "the process could still write")
        wait_until(log.exists, "the next one runs")

    def test_a_silent_name_server_stops_nothing(self):
        settings = self.path("resolv.conf")
        settings.write_text("nameserver 127.0.0.1\n")
        subprocess.run(["mount", "--bind", settings, "/etc/resolv.conf"], check=True)
        self.addCleanup(subprocess.run, ["umount", "/etc/resolv.conf"], check=True)
        names, store = NameServer(), FakeEtcd(free_port())
        self.addCleanup(store.close)
        store.put("memberd/failover/names/count", "1")
        store.put("memberd/failover/names/slot/000", "free x")
        process, log = self.serve("names", "--store", store.address.replace("127.0.0.1", "etcd.test"))
        wait_until(log.exists, "it runs")
        time.sleep(1)  # Names are looked up again after a second.
        names.is_silent = True
        store.stop()
        store.start()
        count = store.count_changes()
        wait_until(lambda: names.ignored_count, "the name is looked up")
        wait_until(lambda: store.count_changes() > count + 9, "the slot is renewed for 5 s")
        self.assertIsNone(process.poll())
        self.assertEqual(len(log.read_text().splitlines()), 1)

    def test_leaves_the_machine_its_own_address(self):
        ip("address", "add", "10.8.0.5/24", "dev", "lo")
        code, _, error = self.run_to_end(
            "run", "--service", "own", "--active", "1", "--vip", "10.8.0.5/24%lo", "--", "true"
        )
        self.assertEqual(code, 125)
        self.assertIn("has 10.8.0.5 for itself", error)
        self.assertIn("10.8.0.5/24", ip("address"))


if __name__ == "__main__":
    enter_own_world()
    run_tests(AsRoot)

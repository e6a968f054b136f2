"""Machines that boot, lose power and are cloned: each is a disk, and while it is on, namespaces with an agent and its
programs.

A machine has its own network, host name and boot_id, and sees its disk at the same path as every other machine does. It
has no systemd. Requires enter_own_world().
"""

import os
import pathlib
import shutil
import signal
import subprocess
import uuid

from tests.support.machines import require_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until

NETWORK = "10.89.0"
DNS_PORT, HTTP_PORT = 7753, 7780
WITH_PARENT = ["setpriv", "--pdeathsig", "KILL"]


def run(*command, **more):
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False, **more)
    assert done.returncode == 0, (
        f"{' '.join(map(str, command))}: exit code {done.returncode}\n{done.stdout}{done.stderr}"
    )
    return done.stdout


class Site:
    """The switch of all machines, and the folder of their disks."""

    def __init__(self, root, memberd, memberctl):
        self.root, self.memberd, self.memberctl, self.disks = pathlib.Path(root), memberd, memberctl, 0
        self.own_disk = self.root / "disk"  # where a machine sees its disk
        self.own_disk.mkdir()
        require_own_world()
        run("ip", "link", "add", "br0", "address", "02:00:00:00:00:fe", "up", "type", "bridge")
        run("ip", "address", "add", f"{NETWORK}.254/24", "dev", "br0")

    def new_disk(self, copy_of=None):
        self.disks += 1
        disk = self.root / f"disk{self.disks}"
        if copy_of:
            # The agent may replace a file during the copy.
            wait_until(
                lambda: (
                    shutil.rmtree(disk, ignore_errors=True)
                    or subprocess.run(["cp", "-a", copy_of, disk], check=False).returncode == 0
                )
            )
        else:
            (disk / "etc/services").mkdir(parents=True)
        return disk


class Machine:
    def __init__(self, site, name, host, disk):
        """`host` is the last number of its address."""
        self.site, self.name, self.host, self.disk = site, name, host, disk
        self.address, self.log = f"{NETWORK}.{host}", site.root / f"{name}.log"
        self.namespaces = self.agent = None
        self.programs = {}  # by service
        self.starts = 0  # of the agent, since it last stopped in order

    def __repr__(self):
        return f"{self.name}@{self.host}"

    def declare(self, service):
        (self.disk / f"etc/services/{service}.toml").write_text(
            f'service = "{service}"\npid_file = "{self.site.own_disk}/run/{service}.pid"\n'
        )

    def declared(self):
        return {file.stem for file in (self.disk / "etc/services").iterdir()}

    def inside(self, *command):
        return [*self.namespaces.inside, *command]

    def ctl(self, *words, **more):
        return run(
            *self.inside(self.site.memberctl, "--runtime-dir", self.site.own_disk / "run/memberd", *words), **more
        )

    def power_on(self):
        shutil.rmtree(self.disk / "run", ignore_errors=True)
        (self.disk / "run").mkdir()
        (self.disk / "run/boot_id").write_text(f"{uuid.uuid4()}\n")
        script = (
            f"mount --bind {self.disk} {self.site.own_disk} && "
            f"mount --bind {self.disk}/run/boot_id /proc/sys/kernel/random/boot_id && "
            f"echo {self.name} >/proc/sys/kernel/hostname"
        )
        self.namespaces = NetworkNamespace(also=["--mount", "--uts"])
        run(*self.inside("sh", "-c", script))
        self.namespaces.link(f"v{self.host}", "eth0", bridge="br0")
        # As in a cloud, the hardware address follows from the IP address, so no peer has a stale one.
        self.namespaces.ip(f"link set eth0 address 02:00:00:00:00:{self.host:02x}")
        self.namespaces.ip(f"address add {self.address}/24 dev eth0")
        run("ip", "neighbour", "flush", "to", self.address)

    def start_program(self, service):
        self.programs[service] = subprocess.Popen([*WITH_PARENT, "sleep", "infinity"])
        (self.disk / f"run/{service}.pid").write_text(f"{self.programs[service].pid}\n")

    def start_agent(self):
        """Returns when its sockets are open."""
        disk = self.site.own_disk
        self.starts += 1
        command = self.inside(
            self.site.memberd,
            "--config",
            disk / "etc/memberd.toml",
            "--runtime-dir",
            disk / "run/memberd",
            "--data-dir",
            disk / "data",
            "--dns",
            f"{self.address}:{DNS_PORT}",
            "--http",
            f"{self.address}:{HTTP_PORT}",
            "--http-public",
        )
        with self.log.open("a") as log:
            self.agent = subprocess.Popen(
                [*WITH_PARENT, *command], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=log
            )
        with self.agent.stdout as output:
            assert output.readline().startswith(b"memberd ready"), f"the agent of {self} starts"

    def stop_agent(self, number):
        self.agent.send_signal(number)
        self.agent.wait(120)
        self.starts = 0

    def cut_power(self):
        """Peers notice nothing but silence."""
        self.namespaces.close()
        for process in filter(None, [self.agent, *self.programs.values()]):
            process.kill()
            process.wait()
        self.namespaces, self.agent, self.programs = None, None, {}

    def shut_down(self):
        for program in self.programs.values():
            os.kill(program.pid, signal.SIGTERM)
            program.wait()
        self.stop_agent(signal.SIGTERM)
        self.cut_power()

    @property
    def is_on(self):
        return self.namespaces is not None

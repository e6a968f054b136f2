"""What a new machine lacks or does otherwise than expected: rights, free ports, programs that listen, large packets.

    new_machine_test.py MEMBERD MEMBERCTL

Runs in a network namespace of its own. Needs root, iproute2, nft and dig.
"""

import json
import os
import pathlib
import select
import shutil
import socket
import subprocess
import sys
import tempfile

from tests.support.agents import launch_agent
from tests.support.commands import expect
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.waits import wait_until

MAY_USE_LOW_PORTS = ["--inh-caps", "+net_bind_service", "--ambient-caps", "+net_bind_service"]


class Lab:
    """Machines on one network. `ash` is this one."""

    def __init__(self, root, programs):
        self.root, self.started, self.machines = pathlib.Path(root), [], {}
        # Copies, where every user may run them.
        self.memberd, self.memberctl = (shutil.copy(program, root) for program in programs)
        subprocess.run("ip link add br0 up type bridge; ip address add 10.88.0.1/24 dev br0", shell=True, check=True)

    def begin(self, *command, **more):
        self.started.append(subprocess.Popen(["setpriv", "--pdeathsig", "KILL", *command], text=True, **more))
        return self.started[-1]

    def machine(self, name, address):
        self.machines[name] = NetworkNamespace(name, address, "br0")

    def on(self, name):
        return self.machines[name].inside if name in self.machines else []

    def agent(self, name, address, *options, rights=()):
        """An agent of an ordinary user."""
        folder = self.root / name
        folder.mkdir(exist_ok=True)
        shutil.chown(folder, "nobody")
        user = ["--reuid", "nobody", "--regid", "nogroup", "--clear-groups", *rights]
        command = [
            self.memberd,
            "--name",
            name,
            "--cluster",
            "prod",
            "--insecure",
            "--bind",
            f"{address}:7747",
            "--runtime-dir",
            str(folder / "run"),
        ]
        self.started.append(
            launch_agent([*self.on(name), "setpriv", *user, *command, *options], self.root / f"{name}.log")
        )
        return self.started[-1]

    def ctl(self, name, *words):
        command = [self.memberctl, "--runtime-dir", str(self.root / name / "run"), *words]
        return subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stdout

    def stop(self):
        for machine in self.machines.values():
            machine.close()
        self.machines = {}
        for process in reversed(self.started):
            process.kill()
            process.wait()
        self.started = []


def answers_dns():
    asked = subprocess.run(
        ["dig", "+short", "+tries=1", "+time=1", "@127.0.0.1", "ash.member.prod"],
        capture_output=True,
        text=True,
        check=False,
    )
    return "10.88.0.1" in asked.stdout


def check_low_ports(lab):
    """Without rights, the member works without DNS. With them, the programs that it starts don't inherit them."""
    missing = ["--dns", "127.0.0.1:53", "--http", "nowhere.invalid:7780"]
    agent = lab.agent("ash", "10.88.0.1", *missing)
    wait_until(
        lambda: len(json.loads(lab.ctl("ash", "info", "--format", "json"))["missing_servers"]) == 2,
        "the agent says what is missing",
    )
    causes = ("127.0.0.1:53 can't be used", "CAP_NET_BIND_SERVICE", "nowhere.invalid")
    wait_until(lambda: all(cause in " ".join(lab.ctl("ash", "members").split()) for cause in causes), "people see it")
    agent.terminate()
    agent.wait()

    other = socket.socket(type=socket.SOCK_DGRAM)
    other.bind(("127.0.0.1", 53))
    settings = lab.root / "etc"
    (settings / "services").mkdir(parents=True)
    (settings / "memberd.toml").write_text('dns = "127.0.0.1:53"\n')
    found = lab.root / "ash/status"
    (settings / "services/probe.toml").write_text(
        f'service = "probe"\nport = 80\ncheck = "cp /proc/self/status {found}"\n'
    )
    agent = lab.agent("ash", "10.88.0.1", "--config", str(settings / "memberd.toml"), rights=MAY_USE_LOW_PORTS)
    expect("already in use" in lab.ctl("ash", "info"), "another program has the port")
    other.close()
    wait_until(answers_dns, "the agent takes the port when it is free")
    wait_until(lambda: found.exists() and "CapBnd" in found.read_text(), "the check runs")
    rights = dict(
        line.split(":\t") for line in found.read_text().splitlines() if line.startswith(("CapPrm", "CapEff", "CapAmb"))
    )
    expect(
        len(rights) == 3 and all(int(value, 16) == 0 for value in rights.values()), f"the check has no rights: {rights}"
    )
    agent.terminate()
    agent.wait()


def check_forwarded_port(lab):
    """The kernel forwards port 8080 to a container, so nobody listens here."""
    lab.machine("container", "10.88.0.50")
    subprocess.run(
        ["nft", "-f", "-"],
        text=True,
        check=True,
        input="""
        table ip nat {
            chain in { type nat hook prerouting priority -100; fib daddr type local tcp dport 8080 dnat to 10.88.0.50:80; }
            chain out { type nat hook output priority -100; ip daddr != 127.0.0.0/8 fib daddr type local tcp dport 8080 dnat to 10.88.0.50:80; }
        }""",  # noqa: E501
    )
    server = (
        "import socket; s = socket.create_server(('', 80)); print('ready', flush=True); s.accept(); "
        "print('seen', flush=True); s.accept()"
    )
    program = lab.begin(*lab.on("container"), sys.executable, "-c", server, stdout=subprocess.PIPE)
    program.stdout.readline()
    lab.agent("ash", "10.88.0.1")
    lab.begin(
        lab.memberctl, "--runtime-dir", str(lab.root / "ash/run"), "run", "--service", "web:8080", "--", "sleep", "600"
    )
    wait_until(
        lambda: '"ready"' in lab.ctl("ash", "services", "web", "--format", "json"), "the cluster sees the container"
    )
    shown = json.loads(lab.ctl("ash", "services", "web", "--format", "json"))[0]
    expect(shown["address"] == "10.88.0.1:8080", f"others use the machine's address: {shown}")
    expect(not select.select([program.stdout], [], [], 0)[0], "the container's program doesn't notice")


def check_small_packets(lab):
    """A network loses packets of more than 1280 bytes. The members still find each other."""
    lab.machine("elm", "10.88.0.2")
    subprocess.run(
        [*lab.on("elm"), "nft", "-f", "-"],
        text=True,
        check=True,
        input="""
        table inet vpn {
            chain in { type filter hook input priority 0; meta length > 1280 counter drop; }
            chain out { type filter hook output priority 0; meta length > 1280 counter drop; }
        }""",
    )
    large = [word for i in range(4) for word in ("--tag", f"t{i}={'x' * 500}")]
    lab.agent("ash", "10.88.0.1", *large)
    lab.agent("elm", "10.88.0.2", "--join", "10.88.0.1:7747", *large)
    wait_until(
        lambda: all(lab.ctl(name, "members", "--format", "json").count('"alive"') == 2 for name in ("ash", "elm")),
        "both see each other",
    )


def check_firewall(lab):
    """A machine has a firewall that lets nobody in. It finds a seed, but stays out until that has reached it."""
    lab.machine("elm", "10.88.0.2")
    lab.machine("oak", "10.88.0.3")
    subprocess.run(
        [*lab.on("oak"), "nft", "-f", "-"],
        text=True,
        check=True,
        input="""
        table inet wall {
            chain in { type filter hook input priority 0; policy drop; ct state established,related accept; iif lo accept; }
        }""",  # noqa: E501
    )
    lab.agent("ash", "10.88.0.1")
    lab.agent("elm", "10.88.0.2", "--join", "10.88.0.1:7747")
    lab.agent("oak", "10.88.0.3", "--join", "10.88.0.1:7747")
    wait_until(
        lambda: "ash can't connect to 10.88.0.3:7747" in " ".join(lab.ctl("oak", "members").split()),
        "it says why it stays out",
    )
    expect(not json.loads(lab.ctl("oak", "info", "--format", "json"))["joined"], "it has not joined")
    expect("oak" not in lab.ctl("ash", "members", "--format", "json"), "the cluster has never listed it")
    subprocess.run([*lab.on("oak"), "nft", "delete table inet wall"], check=True)
    wait_until(
        lambda: lab.ctl("elm", "members", "--format", "json").count('"alive"') == 3,
        "it joins when the firewall is open",
    )


def main(programs):
    with tempfile.TemporaryDirectory() as root:
        os.chmod(root, 0o755)
        lab = Lab(root, programs)
        for check in (check_low_ports, check_forwarded_port, check_small_packets, check_firewall):
            try:
                check(lab)
            finally:
                lab.stop()


if __name__ == "__main__":
    enter_own_world()
    main(sys.argv[1:])

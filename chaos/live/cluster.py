"""Agents of memberd or serf on one machine, each in a network namespace of its own, connected by a bridge.

Everything here runs inside the namespaces that `enter_namespaces` creates. When the process that created them ends, all agents, interfaces and
files in them are removed too. The logs of the agents show which members they consider alive.
"""
import json
import os
import pathlib
import re
import selectors
import signal
import socket
import subprocess
import sys
import tempfile
import time

ROOT = pathlib.Path(__file__).resolve().parents[2]
TICKS = os.sysconf("SC_CLK_TCK")
MEMBERD_PORT = 7747


class Failed(Exception):
    """The measurement could not be made; the text says why."""


def run(*command, given=None):
    try:
        done = subprocess.run(command, input=given, capture_output=True, text=True)
    except OSError as error:
        raise Failed(f"{command[0]} can't be started: {error.strerror}") from error
    if done.returncode != 0:
        raise Failed(f"{' '.join(command)}: {(done.stderr or done.stdout).strip()}")
    return done.stdout


def enter_namespaces(arguments):
    """Runs this script again, as process 1 of namespaces of its own; returns its exit code."""
    here = os.readlink("/proc/self/ns/net")
    root = ["--map-root-user"] if os.geteuid() != 0 else []
    return subprocess.run(["setpriv", "--pdeathsig", "KILL", "unshare", *root, "--net", "--mount", "--pid", "--mount-proc", "--fork", "--kill-child",
                           sys.executable, *arguments, "--outside", here]).returncode


def run_apart(arguments):
    """Runs this script again in namespaces of its own. Returns the JSON that it has written to `--result`, or None if it has failed."""
    with tempfile.NamedTemporaryFile("r") as result:
        return json.load(result) if enter_namespaces([sys.argv[0], *arguments, "--result", result.name]) == 0 else None


def install_packages(packages):
    if subprocess.run(["bash", "-c", 'source "$0"; install_packages "$@" >&2', ROOT / "cli/packaging/packages.sh", *packages]).returncode != 0:
        raise Failed("the packages above are needed")


def expect_own_namespace(outside):
    """Fails if this is the machine's own network. To be called before any network setting is changed."""
    if os.readlink("/proc/self/ns/net") == outside or [name for _, name in socket.if_nameindex()] != ["lo"]:
        raise Failed("this script has no network namespace of its own, so nothing was changed")


class Memberd:
    """How to start an agent, and how its log says that a member is alive or not."""

    name = "memberd"
    says = re.compile(rb"member (\S+): (alive|dead|left)")
    alive = b"alive"
    says_broken = re.compile(rb"(\S+) answers other members, but not ")
    stdin = subprocess.DEVNULL

    def __init__(self, binary, profile="lan", keys=None, flags=()):
        self.profile, self.flags = profile, flags
        self.security = ["--keys", keys] if keys else ["--insecure"]
        self.binary = str(pathlib.Path(binary).resolve())
        if not os.access(self.binary, os.X_OK):
            raise Failed(f"{self.binary} is missing: build it with cmake --preset release && cmake --build --preset release")
        self.version = "memberd " + run(self.binary, "--version").split()[-1]

    def command(self, agent, seed):
        return [self.binary, "--name", agent.name, "--bind", f"{agent.address}:{MEMBERD_PORT}", "--cluster", "live", *self.security,
                "--profile", self.profile, *self.flags, "--runtime-dir", f"/run/{agent.name}", "--join", f"{seed.address}:{MEMBERD_PORT}"]


class Serf:
    name = "serf"
    says = re.compile(rb"EventMember(?=\w+: (\S+))(Join|Failed|Leave)")
    alive = b"Join"
    says_broken = re.compile(rb"(?!)")  # serf doesn't report a broken link.
    stdin = subprocess.DEVNULL

    def __init__(self, profile="lan"):
        self.profile = profile
        self.version = "serf " + run("serf", "--version").split()[0]

    def command(self, agent, seed):
        join = [] if agent is seed else ["-join", seed.address]
        return ["serf", "agent", "-profile", self.profile, "-node", agent.name, "-bind", agent.address, *join]


class Network:
    """`count` network namespaces on one bridge, and a cut between two groups of them.

    With `line`, every second one is at another site: on a bridge of its own, and a line with these options of wirefilter connects the two.
    """

    def __init__(self, count, line=None):
        run("mount", "-t", "tmpfs", "none", "/run")  # `ip netns` keeps its files there. This way they stay private.
        self.names = [f"a{i:02d}" for i in range(1, count + 1)]
        self.addresses = {name: f"10.77.{i // 250}.{i % 250 + 1}" for i, name in enumerate(self.names)}
        self.bridges = ["switch"] if line is None else ["switch", "far"]
        for bridge in self.bridges:
            run("ip", "link", "add", bridge, "up", "type", "bridge")
        if line is not None:
            self.connect(line)
        for i, (name, address) in enumerate(self.addresses.items()):
            run("ip", "netns", "add", name)
            run("ip", "link", "add", name, "master", self.bridges[i % len(self.bridges)], "up", "type", "veth", "peer", "name", "eth0", "netns", name)
            run("ip", "-n", name, "-batch", "-", given=f"link set lo up\naddr add {address}/16 dev eth0\nlink set eth0 up\n")

    def fix_neighbours(self):
        """Replaces ARP by permanent entries. By default, the kernel keeps only 1,024 others for all namespaces together."""
        macs = {name: f"02:00:00:00:{i // 256:02x}:{i % 256:02x}" for i, name in enumerate(self.names)}
        entries = "".join(f"neigh replace {self.addresses[name]} lladdr {mac} dev eth0 nud permanent\n" for name, mac in macs.items())
        for name, mac in macs.items():
            run("ip", "-n", name, "-batch", "-", given=f"link set eth0 address {mac}\naddr flush dev eth0 scope link\n{entries}")

    def connect(self, line):
        for bridge in self.bridges:
            run("vde_switch", "-daemon", "-sock", f"/run/{bridge}-line", "-tap", f"{bridge}-line")
            run("ip", "link", "set", f"{bridge}-line", "up", "master", bridge)
        ends = ":".join(f"/run/{bridge}-line" for bridge in self.bridges)
        run("wirefilter", "--daemon", "-M", "/run/line", "-v", ends, *line)

    def line_bytes(self):
        """How much has gone over the line so far, in both directions. 0 without one."""
        if len(self.bridges) == 1:
            return 0
        counts = self.counts()[f"{self.bridges[0]}-line"]
        return counts[0] + counts[8]

    def cut(self, names, others=None):
        """Drops all IP packets between these agents and the others, or only these. ARP still works, so traffic continues at once afterwards."""
        side, far = ("{ " + ", ".join(self.addresses[name] for name in group) + " }" for group in (names, others or names))
        far = far if others else f"!= {far}"
        run("nft", "-f", "-", given=f"""
            add table bridge cut
            add chain bridge cut forward {{ type filter hook forward priority 0; }}
            add rule bridge cut forward ip saddr {side} ip daddr {far} counter drop
            add rule bridge cut forward ip saddr {far} ip daddr {side} counter drop
            """)

    def prepare_unplugging(self):
        """Call it once before unplug(), which then needs no new rule and so is quick."""
        run("nft", "-f", "-", given="""
            add table bridge unplugged
            add set bridge unplugged hosts { type ipv4_addr; }
            add chain bridge unplugged forward { type filter hook forward priority 1; }
            add rule bridge unplugged forward ip saddr @hosts drop
            add rule bridge unplugged forward ip daddr @hosts drop
            """)

    def unplug(self, name):
        """Drops all IP packets of this agent until plug(), whatever cut or loss there is besides."""
        run("nft", "add", "element", "bridge", "unplugged", "hosts", f"{{ {self.addresses[name]} }}")

    def plug(self, name):
        run("nft", "delete", "element", "bridge", "unplugged", "hosts", f"{{ {self.addresses[name]} }}")

    def lose(self, percent):
        """Drops this share of all IP packets, at random."""
        run("nft", "-f", "-", given=f"""
            add table bridge cut
            add chain bridge cut forward {{ type filter hook forward priority 0; }}
            add rule bridge cut forward ether type ip numgen random mod 100 < {percent} counter drop
            """)

    def heal(self):
        """Ends the cut or the loss. Fails if it has dropped no packets."""
        dropped = [int(n) for n in re.findall(r"counter packets (\d+)", run("nft", "list", "table", "bridge", "cut"))]
        run("nft", "delete", "table", "bridge", "cut")
        if sum(dropped) == 0:  # Who gets no question sends no answer.
            raise Failed("the cut dropped no packet")

    def counts(self):
        """What the kernel has counted on each interface: 8 figures of what it has received, bytes and packets first, and 8 of what it has sent."""
        lines = pathlib.Path("/proc/net/dev").read_text().splitlines()
        return {line.split(":")[0].strip(): [int(word) for word in line.split(":")[1].split()] for line in lines if ":" in line}

    def packets(self):
        """How many packets the agents have sent so far."""
        counts = self.counts()
        return sum(counts[name][1] for name in self.names)


class Agent:
    """One agent, and the members that it considers alive."""

    def __init__(self, name, address):
        self.name, self.address = name, address
        self.process, self.rest, self.last_line = None, b"", b""
        self.alive, self.deaths = {name}, []  # deaths: (time, name) of each member that it declared dead
        self.unreached = set()  # the members whose link it has reported as broken
        self.on_lines = lambda lines: None  # gets all lines of the log

    def signal(self, number):
        self.process.send_signal(number)

    def read(self, program):
        """Reads the new lines of the log. Returns False at its end."""
        data = os.read(self.process.stdout.fileno(), 1 << 16)
        *lines, self.rest = (self.rest + data).split(b"\n")
        self.last_line = lines[-1] if lines else self.last_line
        self.on_lines(lines)
        self.unreached |= {found[1].decode() for found in map(program.says_broken.search, lines) if found}
        for found in filter(None, map(program.says.search, lines)):
            name = found[1].decode()
            if found[2] == program.alive:
                self.alive.add(name)
            elif name in self.alive:
                self.alive.remove(name)
                self.deaths.append((time.monotonic(), name))
        return bool(data)

    def cpu_seconds(self):
        fields = pathlib.Path(f"/proc/{self.process.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / TICKS

    def memory_mib(self, kind="VmRSS"):
        return int(re.search(rf"{kind}:\s+(\d+)", pathlib.Path(f"/proc/{self.process.pid}/status").read_text())[1]) / 1024


class Cluster:
    """One agent in each namespace of the network, or in the first `count`. Used in a `with` block, which ends all agents."""

    def __init__(self, program, network, count=None):
        self.program = program
        self.agents = [Agent(name, address) for name, address in network.addresses.items()][:count]
        self.selector = selectors.DefaultSelector()
        self.joined_s = 0.0  # from the last start until all knew each other

    def __enter__(self):
        try:
            for agent in self.agents:
                self.start(agent)
                started = time.monotonic()
                self.follow(1 if agent is self.agents[0] else 0.05)  # The first agent is the seed of the others.
            if not self.follow(60, self.is_whole):
                last = min(self.agents, key=lambda agent: len(agent.alive))
                raise Failed(f"the agents of {self.program.name} have not found each other within 60 s: {last.name} knows {len(last.alive)}, "
                             f"and its last line is: {last.last_line.decode()}")
            self.joined_s = time.monotonic() - started
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for agent in self.agents:
            if agent.process is not None:
                agent.process.kill()
                agent.process.wait()
                agent.process.stdout.close()

    def start(self, agent):
        command = ["ip", "netns", "exec", agent.name, *self.program.command(agent, self.agents[0])]
        agent.process = subprocess.Popen(command, stdin=self.program.stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.selector.register(agent.process.stdout, selectors.EVENT_READ, agent)

    def follow(self, seconds, condition=lambda: False):
        """Reads the logs until the condition holds (True) or the time is over (False)."""
        end = time.monotonic() + seconds
        while not condition():
            left = end - time.monotonic()
            if left <= 0:
                return False
            for key, _ in self.selector.select(left):
                if not key.data.read(self.program):
                    self.selector.unregister(key.fileobj)
                    if key.data.process.wait() != -signal.SIGKILL:
                        raise Failed(f"{key.data.name} of {self.program.name} ended by itself: {key.data.last_line.decode()}")
        return True

    def is_whole(self):
        return all(len(agent.alive) == len(self.agents) for agent in self.agents)

"""Machines that take over from each other, each a network namespace: with `memberctl run --active 1`, or with keepalived.

The active machine runs a small server. It answers at the address that follows it, and writes to a store, each 5 ms.
"""
import base64
import json
import os
import pathlib
import re
import signal
import subprocess
import time
import urllib.request

from cluster import Failed

# `chaos/failover --takeover` tells it to all that it starts.
TAKEOVER = os.environ.get("FAILOVER_TAKEOVER", "")
VIP, PORT = "10.77.99.99", 7000

# Holds a lock as long as it lives, so the kernel says whether another server runs. With memberctl it also starts a process that would outlive it, as
# daemons do, and that holds the lock too. With keepalived it runs everywhere: it waits until the address is here, makes up a token that grows in the
# same way, and ends when the address is gone.
SERVER = f"""
import fcntl, os, socket, sys, time

def udp():
    return socket.socket(socket.AF_INET, socket.SOCK_DGRAM)

def has_address():
    with udp() as test:
        try:
            test.bind(("{VIP}", 0))
            return True
        except OSError:
            return False

def is_alone():
    try:
        fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    except OSError:
        return False

def rename(name):
    with open("/proc/self/comm", "w") as comm:
        comm.write(name)

def note():
    return b"%d %d %d" % (token, alone, time.monotonic_ns())

has_token = "MEMBERD_TOKEN" in os.environ
while not has_token and not has_address():
    time.sleep(0.005)
token = int(os.environ["MEMBERD_TOKEN"]) if has_token else time.monotonic_ns()
lock = os.open("/run/server-lock", os.O_RDWR | os.O_CREAT)
alone = is_alone()
if has_token and os.fork() == 0:
    os.setsid()
    rename("daemon")
    time.sleep(1e6)
rename("server")
server, store = udp(), udp()
server.bind(("{VIP}", {PORT}))
server.settimeout(0.005)
while has_token or has_address():
    alone = alone or is_alone()
    try:
        store.sendto(note(), (sys.argv[1], {PORT}))
        client = server.recvfrom(100)[1]
        server.sendto(note(), client)
    except OSError:
        pass
"""


def send(number, pids):
    for pid in pids:
        try:
            os.kill(pid, number)
        except ProcessLookupError:
            pass  # It has died with the one before.


class Machine:
    """Runs one supervisor, which starts the server when it is this machine's turn, and perhaps an agent."""

    def __init__(self, name, command, supervisor, waiting, agent=None):
        self.name, self.command, self.agent = name, command, agent
        self.supervisor = supervisor  # the name of its processes
        self.waiting = waiting  # Its log matches this pattern when it is ready to take over.
        self.log = pathlib.Path(f"/run/{name}.log")
        self.process = None

    def start(self):
        if self.agent:
            with open(f"/run/{self.name}.agent.log", "ab") as log:
                subprocess.Popen(["ip", "netns", "exec", self.name, *self.agent], stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        with open(self.log, "wb") as log:
            self.process = subprocess.Popen(["ip", "netns", "exec", self.name, *self.command], stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def restart(self):
        """All programs of memberd, at once."""
        self.turn_off()
        self.start()

    def is_waiting(self):
        return re.search(self.waiting, self.log.read_text()) is not None

    def processes(self, name=None):
        """All processes on this machine, or those with this name."""
        network, found = os.stat(f"/run/netns/{self.name}").st_ino, []
        for path in pathlib.Path("/proc").glob("[0-9]*"):
            try:
                if os.stat(path / "ns/net").st_ino == network and name in (None, (path / "comm").read_text().strip()):
                    found.append(int(path.name))
            except OSError:
                pass  # It has ended.
        return found

    def signal(self, number, *names):
        """Sends a signal to the processes with these names, or to all. Fails if there are none."""
        pids = [pid for name in names or [None] for pid in self.processes(name)]
        if not pids:
            raise Failed(f"{self.name} runs no {' or '.join(names) or 'process'}")
        send(number, pids)

    def turn_off(self):
        while pids := self.processes():
            send(signal.SIGKILL, pids)
            time.sleep(0.01)
        try:
            while os.waitpid(-1, os.WNOHANG)[0]:
                pass  # As process 1, this script inherits all orphans.
        except ChildProcessError:
            pass
        subprocess.run(["ip", "-n", self.name, "addr", "del", f"{VIP}/16", "dev", "eth0"], stderr=subprocess.DEVNULL)


def memberctl_machine(name, memberctl, store, writes_to, may_unshare, addresses, takeover=TAKEOVER):
    """`addresses` are those of all machines that may serve, by name. Their agents are a cluster."""
    # `ip netns exec` shows no control groups. Without them and this right, as in most containers, memberctl has to find and kill all
    # processes of the command by itself.
    start = 'mount -t cgroup2 none /sys/fs/cgroup; exec "$@"'
    if not may_unshare:
        start = 'exec setpriv --bounding-set=-sys_admin --inh-caps=-sys_admin "$@"'
    agent = [pathlib.Path(memberctl).with_name("memberd"), "--name", name, "--bind", f"{addresses[name]}:7747", "--cluster", "failover", "--insecure",
             "--runtime-dir", f"/run/{name}", "--data-dir", f"/run/{name}.data"]
    agent += [word for address in addresses.values() for word in ("--join", f"{address}:7747")]
    supervisor = [memberctl, "run", "--runtime-dir", f"/run/{name}", "--service", "db", "--active", "1", "--store", store,
                  "--vip", f"{VIP}/16%eth0", *(["--takeover", takeover] if takeover else []), "--",
                  "/usr/bin/python3", "-S", "-E", "/run/server", writes_to]
    return Machine(name, ["unshare", "--uts", "--mount", "sh", "-c", f"hostname {name}; {start}", "sh", *supervisor], pathlib.Path(memberctl).name,
                   "waiting for the lease: ", agent)


def keepalived_machine(name, priority, every_s, writes_to):
    """keepalived gives the address away when the server has failed, or when it can't be heard."""
    failed, settings = f"/run/{name}.failed", pathlib.Path(f"/run/{name}.conf")
    settings.write_text(f"""
        global_defs {{
            router_id {name}
            vrrp_version 3
        }}
        track_file failed {{
            file {failed}
            weight 1
            init_file 0 overwrite
        }}
        vrrp_instance db {{
            state BACKUP
            nopreempt
            interface eth0
            virtual_router_id 7
            priority {priority}
            advert_int {every_s}
            virtual_ipaddress {{
                {VIP}/16
            }}
            track_file {{
                failed
            }}
        }}
        """)
    server = f"while :; do /usr/bin/python3 -S -E /run/server {writes_to} || {{ echo -254 >{failed}; sleep 1; echo 0 >{failed}; }}; done"
    files = f"/run/{name}.main", f"/run/{name}.vrrp"  # After a kill, keepalived would take them for those of a running process.
    keepalived = f"rm -f {' '.join(files)}; exec keepalived -n -P -l -G -f {settings} -p {files[0]} -r {files[1]}"
    return Machine(name, ["sh", "-c", f"({server}) & {keepalived}"], "keepalived", "Entering BACKUP STATE")


class Store:
    """Three servers of etcd."""

    away_s, cut_s = 60, 15

    def __init__(self, network, names):
        self.addresses, self.processes = {name: network.addresses[name] for name in names}, {}
        self.url = "etcd://" + ",".join(f"{address}:2379" for address in self.addresses.values())
        for name in names:
            self.start(name)

    def start(self, name):
        address = self.addresses[name]
        everybody = ",".join(f"{name}=http://{address}:2380" for name, address in self.addresses.items())
        self.processes[name] = subprocess.Popen(
            ["ip", "netns", "exec", name, "etcd", "--name", name, "--data-dir", f"/run/etcd-{name}", "--initial-cluster", everybody,
             "--initial-advertise-peer-urls", f"http://{address}:2380", "--listen-peer-urls", f"http://{address}:2380",
             "--advertise-client-urls", f"http://{address}:2379", "--listen-client-urls", f"http://{address}:2379", "--pre-vote"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)

    def repair(self):
        """Starts killed servers again, and lets frozen ones go on."""
        for name, process in list(self.processes.items()):
            process.send_signal(signal.SIGCONT)
            if process.poll() is not None:
                self.start(name)

    def freeze(self):
        for process in self.processes.values():
            process.send_signal(signal.SIGSTOP)

    def slot(self):
        """What etcd says of the service's only slot, or an empty text. All servers must agree on a leader."""
        return self.value("memberd/failover/db/slot/000") if self.leader() else ""

    def value(self, key):
        """What etcd has at this key, or an empty text. It must have a leader."""
        question = json.dumps({"key": base64.b64encode(key.encode()).decode()}).encode()
        for address in self.addresses.values():
            try:
                with urllib.request.urlopen(f"http://{address}:2379/v3/kv/range", question, timeout=0.3) as answer:
                    found = json.load(answer).get("kvs", [{}])[0]
                return base64.b64decode(found.get("value", "")).decode()
            except OSError:
                pass  # Ask another one.
        return ""

    def leader(self, servers=3):
        """The leader's name, if this many servers agree on it; else None."""
        return (self.election(servers) or [None])[0]

    def election(self, servers=3):
        """The same with the number of the election."""
        leaders, ids = [], {}
        for name, address in self.addresses.items():
            try:
                with urllib.request.urlopen(f"http://{address}:2379/v3/maintenance/status", b"{}", timeout=0.3) as answer:
                    status = json.load(answer)
                ids[status["header"]["member_id"]] = name
                leaders.append((status["leader"], status["raftTerm"]))
            except (OSError, KeyError):
                pass  # It is down, or knows no leader.
        if len(leaders) != servers or len(set(leaders)) != 1 or leaders[0][0] not in ids:
            return None
        return ids[leaders[0][0]], leaders[0][1]

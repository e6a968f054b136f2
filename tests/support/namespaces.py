"""Machines that are only a network namespace. The test must have a network of its own, with a bridge."""

import os
import subprocess

from tests.support.commands import must
from tests.support.waits import wait_until


class NetworkNamespace:
    """Its eth0 has the address, in a /24. The other end of that link is the port `name` of the bridge. `inside` has the
    words that run a command there. The namespace ends with the thread that has made it, or with close()."""

    def __init__(self, name, address, bridge):
        self.holder = subprocess.Popen(["setpriv", "--pdeathsig", "KILL", "unshare", "--net", "sleep", "infinity"])
        pid, outside = self.holder.pid, os.readlink("/proc/self/ns/net")
        wait_until(lambda: os.readlink(f"/proc/{pid}/ns/net") != outside, f"{name} has a network")
        self.name, self.inside = name, ["nsenter", "--target", str(pid), "--net", "--"]
        must("ip", "link", "add", name, "up", "master", bridge, "type", "veth", "peer", "name", "eth0", "netns", pid)
        must(*self.inside, "sh", "-ec", f"ip address add {address}/24 dev eth0; ip link set eth0 up; ip link set lo up")

    def close(self):
        # The kernel would remove the link too, but later, and the next namespace may need its name at once.
        must("ip", "link", "delete", self.name)
        self.holder.kill()
        self.holder.wait()

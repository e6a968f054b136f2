"""Machines that are only a network namespace. Requires enter_own_world()."""

import subprocess

from tests.support.commands import must, run
from tests.support.machines import require_own_world


class NetworkNamespace:
    """With an address, it has the link `name` to its eth0. `also` has options of unshare for further namespaces.
    `inside` has the words that run a command there. It ends with the thread that has made it, or with close()."""

    def __init__(self, name=None, address=None, bridge=None, also=()):
        require_own_world()
        unshare = "setpriv", "--pdeathsig", "KILL", "unshare", "--net", *also
        script = "ip link set lo up && echo && exec sleep infinity"
        self.holder = subprocess.Popen([*unshare, "sh", "-c", script], stdout=subprocess.PIPE)
        with self.holder.stdout as output:
            assert output.readline(), "unshare makes a network"
        self.name, self.interfaces = name, []
        self.inside = ["nsenter", "--target", str(self.holder.pid), "--net", *also, "--"]
        if address:
            self.link(name, "eth0", address, bridge)

    def ip(self, words):
        return must(*self.inside, "ip", *words.split())

    def link(self, name, interface, address=None, bridge=None, at=()):
        """Adds `interface`, with the address in a /24. The link's other end is `name`, a port of the bridge. That end
        is in the test's network, unless `at` is the `inside` of another namespace."""
        peer = "peer", "name", interface, "netns", self.holder.pid
        master = ["master", bridge] if bridge else []
        must(*at, "ip", "link", "add", "name", name, "up", *master, "type", "veth", *peer)
        self.interfaces.append(interface)
        if address:
            self.ip(f"address add {address}/24 dev {interface}")
        self.ip(f"link set dev {interface} up")

    def close(self):
        # The kernel would remove the links too, but later, and the next namespace may need their names at once.
        for interface in self.interfaces:
            run(*self.inside, "ip", "link", "delete", "dev", interface)  # The test may have removed it.
        self.holder.kill()
        self.holder.wait()

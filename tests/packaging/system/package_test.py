"""Does what a new user does: installs the packages on three clean machines and makes a cluster of them.

    package_test.py BUILD_DIR

The machines are containers with systemd. Each has a layer of its own above one clean Debian, which is made once and
kept in BUILD_DIR/system. They begin with a package that is made like that of version 0.1.0. Then the running cluster is
upgraded, with nobody there to answer questions. At the end the packages are removed: nothing of them may be left.
"""

import json
import os
import pathlib
import re
import shutil
import sys
import tempfile
import time

from tests.support.commands import expect, must, run
from tests.support.machines import Container, enter_own_world, hide_other_containers, is_in_own_world, until
from tests.support.packages import clean_debian, pack

BUILD = pathlib.Path(sys.argv[1]).resolve()
DEBIAN = BUILD / "system/bookworm"
SKIPPED = 77
NETWORK = "10.77.47"
USER_FILES = ["etc", "usr", "var/lib", "run", "opt", "srv"]


def like_the_first_release(package, folder):
    """The package as it was in 0.1.0, which owned the configuration."""
    root = pathlib.Path(folder) / "first"
    must("dpkg-deb", "--raw-extract", package, root)
    (root / "etc/memberd").mkdir(parents=True)
    (root / "usr/share/memberd/memberd.toml").rename(root / "etc/memberd/memberd.toml")
    (root / "DEBIAN/conffiles").write_text("/etc/memberd/memberd.toml\n")
    control = (root / "DEBIAN/control").read_text()
    (root / "DEBIAN/control").write_text(re.sub("(?m)^Version: .*", "Version: 0.0.9", control))
    must("dpkg-deb", "--build", "--root-owner-group", root, folder)
    shutil.rmtree(root)
    return next(pathlib.Path(folder).glob("memberd_0.0.9*.deb"))


class Machine(Container):
    """A clean Debian, without a trace of memberd."""

    def __init__(self, folder, number):
        super().__init__(pathlib.Path(folder) / f"store-{number}", f"store-{number}", DEBIAN)
        self.address, self.network = f"{NETWORK}.{number}", ["--network-bridge=memberd-test"]
        (self.root / "etc/hosts").write_text(
            "127.0.0.1 localhost\n" + "".join(f"{NETWORK}.{n} store-{n}.example.org\n" for n in range(1, 4))
        )
        self.boot()

    def connect(self):
        self.wait_for_boot()
        self.must("ip", "address", "add", f"{self.address}/24", "dev", "host0")
        self.must("ip", "link", "set", "host0", "up")

    def files(self):
        found = self.must("find", *("/" + name for name in USER_FILES), "-xdev", "-name", "*memberd*")
        return [line for line in found.splitlines() if "/dpkg/" not in line and not line.startswith("/run/systemd")]

    def ask(self, *words):
        return json.loads(self.must("memberctl", "--format", "json", *words))


def copy(machine, packages):
    for old in (machine.root / "root").glob("*.deb"):
        old.unlink()
    for package in packages:
        shutil.copy(package, machine.root / "root")


def install(machines, packages):
    for machine in machines:
        copy(machine, packages)
        machine.must("sh", "-c", "apt-get install -q -y --no-install-recommends /root/*.deb")
        machine.must("systemd-analyze", "verify", "--man=no", "memberd.service")
        machine.must("getent", "passwd", "memberd")
        expect(
            machine.run("systemctl", "is-active", "memberd")[1].strip() == "inactive",
            "an agent without a configuration isn't started",
        )
    machine.run("systemd-run", "--quiet", "--wait", "--unit=wrong", "memberd", "--config", "/none")
    errors = machine.must("journalctl", "--unit=wrong", "--priority=err", "--output=cat")
    expect(
        "memberd: the configuration file /none can't be read" in errors,
        f"the journal knows which lines are errors:\n{errors}",
    )


def set_up(machines):
    first, *others = machines
    first.must("memberctl", "keys", "generate", "/etc/memberd/keys")
    for other in others:
        shutil.copytree(first.root / "etc/memberd/keys", other.root / "etc/memberd/keys")
    said = first.must("memberctl", "setup", "--cluster", "prod")
    page = "See it in a browser on this machine: http://127.0.0.1:7780/\n"
    invite = "To let another machine in, run here: memberctl invite\n"
    expect(
        said == f'store-1 is the first member of the cluster "prod".\n{page}{invite}',
        f"the first machine says that it is the first:\n{said}",
    )
    for count, other in enumerate(others, 1):
        said = other.must("memberctl", "setup", "--join", "store-1.example.org", "--zone", f"z{count}")
        expect(
            said == f'{other.name} is in the cluster "prod" with {count} other{"s" if count > 1 else ""}.\n{page}',
            f"{other.name} finds the cluster and its name:\n{said}",
        )
    expect(
        others[0].ask("members")[0]["address"].startswith(NETWORK), "members are known by the address that others reach"
    )

    # A second run changes one setting, and saves the old file.
    others[0].must("memberctl", "setup", "--zone", "other")
    old, new = ((others[0].root / "etc/memberd" / name).read_text() for name in ("memberd.toml.old", "memberd.toml"))
    expect(old.replace('zone = "z1"', 'zone = "other"') == new and old != new, "only the zone has changed")
    refused = others[0].run("memberctl", "setup", "--zone", "x" * 1000)
    expect(
        refused[0] == 2 and new == (others[0].root / "etc/memberd/memberd.toml").read_text(),
        f"a wrong value changes nothing:\n{refused}",
    )


def digests(machines):
    return {machine.ask("ring")["digest"] for machine in machines}


def mount_for_container(machine):
    """A process that sees the agent's sockets like a container: through a mount that is made once."""
    machine.must(
        "sh",
        "-c",
        "mkdir -p /srv/sockets && unshare --mount --propagation private sh -c "
        "'mount --bind /run/memberd /srv/sockets && echo $$ >/srv/mounted && exec sleep 1000' >/dev/null 2>&1 &",
    )
    mounted = machine.root / "srv/mounted"
    until(lambda: mounted.exists() and mounted.read_text().endswith("\n"), "the mount is made", 20)
    return mounted.read_text().strip()


def upgrade(machines, packages):
    """Installs the packages on one machine after the other. No key may move."""
    until(
        lambda: len(digests(machines)) == 1 and len(machines[0].ask("members")) == len(machines),
        "all have the same ring",
        60,
    )
    before = digests(machines)
    for machine, witness in zip(machines, machines[1:] + machines[:1]):
        age = machine.ask("info")["generation"]
        container = mount_for_container(machine)
        settings = (machine.root / "etc/memberd/memberd.toml").read_text()
        copy(machine, packages)
        machine.must("sh", "-c", "apt-get install -q -y --no-install-recommends /root/*.deb")
        expect((machine.root / "etc/memberd/memberd.toml").read_text() == settings, "the settings are kept")
        until(lambda: machine.run("memberctl", "info")[0] == 0, f"{machine.name} runs again", 60)
        expect(machine.ask("info")["generation"] > age, "the agent runs the new program")
        machine.must(
            "nsenter", "--target", container, "--mount", "--", "memberctl", "--runtime-dir", "/srv/sockets", "members"
        )
        machine.must("sh", "-c", f"kill {container}")
        until(lambda: all(m["state"] == "alive" for seer in machines for m in seer.ask("members")), "all see all", 60)
        until(lambda: digests(machines) == before, f"{witness.name} and the others have the ring of before", 60)


def remove_and_install(machine, others):
    machine.must("apt-get", "remove", "-q", "-y", "memberd")
    machine.must("sh", "-c", "apt-get install -q -y --no-install-recommends /root/*.deb")
    expect(machine.run("systemctl", "is-enabled", "memberd")[1].strip() == "enabled", "it starts at the next boot")
    until(lambda: all(m["state"] == "alive" for m in others[0].ask("members")), "it is back in its cluster", 60)


def restart_and_stop(machine, witness):
    """A restart moves no key. A stop is a departure."""
    moves = witness.must("memberctl", "events", "--since", "1h", "--type", "ring")
    machine.must("systemctl", "restart", "memberd")
    until(lambda: machine.run("memberctl", "info")[0] == 0, f"{machine.name} runs again", 60)
    time.sleep(3)  # longer than a death takes
    expect(witness.must("memberctl", "events", "--since", "1h", "--type", "ring") == moves, "a restart moves no key")
    machine.must("systemctl", "stop", "memberd")
    until(
        lambda: [m["state"] for m in witness.ask("members") if m["name"] == machine.name] == ["left"],
        f"{machine.name} has left",
        60,
    )
    machine.must("systemctl", "start", "memberd")


def purge(machine, others):
    machine.must("apt-get", "purge", "-q", "-y", "*memberd*")
    expect(machine.files() == [], f"nothing is left after a purge:\n{machine.files()}")
    expect(
        machine.run("getent", "passwd", "memberd")[0] != 0 and machine.run("getent", "group", "memberd")[0] != 0,
        "user and group are gone",
    )
    until(
        lambda: [m["state"] for m in others[0].ask("members") if m["name"] == machine.name] == ["left"],
        "the others know that it has left",
        60,
    )


def check_documents(package, folder):
    """dpkg can read the changelog, and the copyright file names the library that the package links statically."""
    name, version = must("dpkg-deb", "--show", package).split()
    root = pathlib.Path(folder) / "documents"
    must("dpkg-deb", "--extract", package, root)
    documents = root / "usr/share/doc" / name
    said = must("dpkg-parsechangelog", "--file", documents / "changelog.gz", "--show-field", "Version")
    expect(said.split()[-1:] == [version], f"the changelog of {name} begins with {version}:\n{said}")
    wanted = {"memberd": "libhiredis-dev", "memberd-dev": "libzmq3-dev", "python3-memberd": "no third-party"}[name]
    expect(wanted.encode() in (documents / "copyright").read_bytes(), f"the copyright file of {name} says '{wanted}'")
    shutil.rmtree(root)


def test(folder, packages):
    machines = []
    hide_other_containers()
    try:
        must("ip", "link", "add", "memberd-test", "type", "bridge")
        must("ip", "link", "set", "memberd-test", "up")
        machines += [Machine(folder, number) for number in (1, 2, 3)]
        for machine in machines:
            machine.connect()
        first = like_the_first_release(next(each for each in packages if each.name.startswith("memberd_")), folder)
        install(machines, [first])
        set_up(machines)
        upgrade(machines, packages)
        remove_and_install(machines[2], machines[:2])
        restart_and_stop(machines[1], machines[0])
        purge(machines[2], machines[:2])
    finally:
        for machine in machines:
            machine.power_off()
            run("umount", "--lazy", machine.root)


def main():
    if os.geteuid() != 0 or not shutil.which("systemd-nspawn") or not shutil.which("mmdebstrap"):
        print("Needs root, mmdebstrap and systemd-container.")
        sys.exit(SKIPPED)
    if is_in_own_world():
        test(sys.argv[2], [pathlib.Path(name) for name in sys.argv[3:]])
        return
    with tempfile.TemporaryDirectory(prefix="package-test-", dir=BUILD) as folder:
        packages = pack(BUILD, folder)
        for package in packages:
            check_documents(package, folder)
        # The development package needs a compiler. The test `find_package` builds with the same files.
        packages = [package for package in packages if "-dev_" not in package.name]
        clean_debian(BUILD, "bookworm", packages)
        enter_own_world(folder, *packages)


if __name__ == "__main__":
    main()

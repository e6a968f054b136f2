"""Machines with systemd for tests: containers on a network of their own. Each has the file system of this machine, with
a layer of its own in memory. `enter_own_world()` comes first: mounts, network and processes end with the test."""

import functools
import json
import os
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import tempfile

from tests.support import SOURCES, malformed
from tests.support.commands import expect, must, run
from tests.support.waits import wait_until

NETWORK = "10.77.48"
BRIDGE = "store-test"
PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"  # A machine's programs are Debian's.
OWN_WORLD = "memberd-test-network"
UNIT_REPORT = "var/lib/memberd/malformed"  # The agent's unit may write to few folders, and this one outlasts a reboot.
CRASH = re.compile(
    r"memberd\S*\.service: .* code=(killed|dumped), status=\d+/(SEGV|BUS|ILL|FPE)|ERROR: AddressSanitizer"
)

# Where the kernel shows control groups. `unified` and `systemd` exist where the old ones are in use too.
GROUPS = [
    folder
    for folder in ("/sys/fs/cgroup", "/sys/fs/cgroup/unified", "/sys/fs/cgroup/systemd")
    if os.path.exists(folder + "/cgroup.procs")
]
JOIN_GROUPS = 'for group in $0; do mkdir -p "$group"; echo 0 >"$group/cgroup.procs"; done; exec "$@"'

LAN = """[Unit]
Before=network.target memberd.service
[Service]
Type=oneshot
ExecStart=sh -c "until ip link set host0 up; do sleep 0.1; done; ip address add {}/24 dev host0"
"""


def is_in_own_world():
    """The mark is on the network itself, so no inherited variable or argument can make another network pass for it."""
    return bool(shutil.which("ip")) and OWN_WORLD in must("ip", "link", "show", "lo")


def require_own_world():
    expect(is_in_own_world(), "this script has no network of its own: call enter_own_world() first")


def enter_own_world(*more_arguments, stdin=subprocess.DEVNULL):
    """Starts this script again, as process 1 with its own mounts and a network that has only loopback. Returns in the
    new process. The old one raises SystemExit with the new one's exit code."""
    if is_in_own_world():
        return
    unshare = "setpriv --pdeathsig KILL unshare --mount --net --pid --fork --kill-child --mount-proc".split()
    as_root = ["--map-root-user"] if os.geteuid() != 0 else []
    mark = "sh", "-c", f'ip link set lo up alias {OWN_WORLD} && exec "$@"', "sh"
    sys.exit(subprocess.call([*unshare, *as_root, *mark, sys.executable, *sys.argv, *more_arguments], stdin=stdin))


# Most conditions start processes in a machine, so a long wait polls more slowly, up to once a second.
until = functools.partial(wait_until, pause_s=lambda waited_s: min(max(0.2, waited_s / 6), 1))


def uptime():
    """A clock that all machines share. A shell reads it from the same file."""
    return float(pathlib.Path("/proc/uptime").read_text().split()[0])


def form_cluster(first, *others):
    first.must("memberctl", "keys", "generate", "/etc/memberd/keys")
    first.must("memberctl", "setup", "--cluster", "prod")
    for machine in others:
        shutil.copytree(first.root / "etc/memberd/keys", machine.root / "etc/memberd/keys")
        machine.must("memberctl", "setup", "--join", first.name)


def hide_other_containers():
    """Requires a mount namespace of this process's own."""
    # systemd-nspawn makes and removes a folder here for each machine name, and tests that run side by side use the same
    # names.
    must("mount", "--mkdir", "-t", "tmpfs", "tmpfs", "/run/systemd/nspawn")


def mount_folder():
    """Returns a folder in memory for the machines' files. Requires a mount namespace of this process's own."""
    folder = pathlib.Path(tempfile.mkdtemp(prefix="memberd-machines-"))
    must("mount", "--make-rprivate", "/")
    must("mount", "-t", "tmpfs", "tmpfs", folder)
    hide_other_containers()
    return folder


def remove_folder(folder):
    run("umount", "--lazy", folder)
    folder.rmdir()


def programs_in(binaries):
    """memberd, memberctl, and memberctl-job if that release has it."""
    folder = pathlib.Path(binaries)
    return [folder / "memberd", folder / "memberctl", *folder.glob("memberctl-job")]


class Machines:
    """Use it with `with`. Requires enter_own_world()."""

    def __init__(self, binaries, names, more_programs=(), system="/"):
        """`system` is the folder of another Debian, which the machines have instead of this one's. With `binaries`
        None, they lack memberd."""
        require_own_world()
        self.folder = mount_folder()
        must("ip", "link", "add", BRIDGE, "type", "bridge")
        must("ip", "link", "set", BRIDGE, "up")
        hosts = "127.0.0.1 localhost\n" + "".join(
            f"{NETWORK}.{number} {name}\n" for number, name in enumerate(names, 1)
        )
        programs = [*programs_in(binaries), *more_programs] if binaries else []
        self.all = [
            Machine(self.folder / name, name, f"{NETWORK}.{number}", hosts, programs, system)
            for number, name in enumerate(names, 1)
        ]

    def __enter__(self):
        try:
            for machine in self.all:
                machine.boot()
            for machine in self.all:
                machine.wait_for_boot()
        except BaseException:
            self.__exit__()
            raise
        return self.all

    def __exit__(self, failure=None, *_):
        """Also fails if a program of memberd has crashed: systemd restarts it, so a test may not notice."""
        crashes = []
        for machine in self.all:
            log = machine.run("journalctl", "--no-pager", "--unit=memberd*")[1].splitlines() if machine.init else []
            crashes += filter(CRASH.search, log)
            if failure and log:
                print(f"--- {machine.name}", *log[-60:], sep="\n", flush=True)
        for machine in self.all:
            machine.power_off()
        must("ip", "link", "delete", BRIDGE)
        remove_folder(self.folder)
        assert not crashes, "\n".join(crashes)


class Container:
    """Boots a Debian with systemd, on a layer of its own in `folder`."""

    def __init__(self, folder, name, system="/"):
        self.name, self.root, self.errors = name, folder / "root", folder / "nspawn.log"
        self.container = self.init = None
        self.network = ["--private-network"]
        self.has_this_system = str(system) == "/"
        self.groups = [f"{group}/{folder.parent.name}-{name}" for group in GROUPS]
        for layer in ("root", "upper", "work"):
            (folder / layer).mkdir(parents=True)
        must(
            "mount",
            "-t",
            "overlay",
            "overlay",
            "-o",
            f"lowerdir={system},upperdir={folder}/upper,workdir={folder}/work",
            self.root,
        )
        (self.root / "etc/hostname").write_text(name + "\n")
        # Programs must load Debian's libraries. Redis's unit may execute no others, such as those of a newer GCC.
        shutil.rmtree(self.root / "etc/ld.so.conf.d", ignore_errors=True)
        (self.root / "etc/ld.so.cache").unlink(missing_ok=True)
        settings = self.root / "etc/systemd/system.conf.d"
        settings.mkdir(parents=True, exist_ok=True)
        (settings / "malformed.conf").write_text(f"[Manager]\nDefaultEnvironment={malformed.VARIABLE}=/{UNIT_REPORT}\n")

    def boot(self):
        # Without control groups of its own, a unit would have the same group on all machines of all tests, and be
        # killed on all.
        with self.errors.open("w") as errors:
            self.container = subprocess.Popen(
                [
                    "sh",
                    "-c",
                    JOIN_GROUPS,
                    " ".join(self.groups),
                    "systemd-nspawn",
                    "--quiet",
                    "--boot",
                    "--directory",
                    self.root,
                    "--machine",
                    self.name,
                    "--register=no",
                    "--keep-unit",
                    *self.network,
                    "--resolv-conf=off",
                    "--console=pipe",
                ],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=errors,
                # Debian 13 doesn't start with the old control groups.
                env={**os.environ, **({} if self.has_this_system else {"SYSTEMD_NSPAWN_UNIFIED_HIERARCHY": "1"})},
            )
        self.init = None

    def wait_for_boot(self):
        until(self.has_booted, lambda: f"{self.name} boots:\n{self.errors.read_text()}", 120)

    def find_init(self):
        """The pid of the machine's systemd, or None. Earlier children of systemd-nspawn are still in this machine's
        namespaces."""
        return run("pgrep", "--parent", self.container.pid, "--exact", "systemd")[1].strip() or None

    def has_booted(self):
        if self.container.poll() is not None:
            raise AssertionError(f"{self.name} doesn't boot:\n{self.errors.read_text()}")
        self.init = self.init or self.find_init()
        return self.init and self.run("systemctl", "is-system-running")[1].strip() in ("running", "degraded")

    def power_off(self):
        """At once, like a pulled plug."""
        if self.container and self.container.poll() is None:
            init = self.init or self.find_init()
            malformed.collect_report(f"/proc/{init}/root{os.environ.get(malformed.VARIABLE)}")  # members outside units
            os.kill(int(init or self.container.pid), signal.SIGKILL)
            self.container.wait()
        malformed.collect_report(self.root / UNIT_REPORT)
        self.init = None
        run("find", *self.groups, "-depth", "-type", "d", "-exec", "rmdir", "{}", ";")

    def inside(self, *command):
        return ["nsenter", "--target", self.init, "--all", "--", "env", f"PATH={PATH}", *command]

    def run(self, *command):
        return run(*self.inside(*command))

    def must(self, *command):
        code, output = self.run(*command)
        if code != 0:
            raise AssertionError(f"{self.name}: {' '.join(map(str, command))} ends with {code}:\n{output}")
        return output

    def log(self, unit):
        self.run("journalctl", "--sync")  # The journal may lag behind the unit.
        return self.must("journalctl", "--no-pager", "--output=cat", "--unit", unit)


class BareMachine(Container):
    """A Debian with no unit enabled, and with no network but loopback."""

    def __init__(self, folder, name, system="/"):
        super().__init__(folder, name, system)
        units = self.root / "etc/systemd/system"
        for path in units.glob("*.wants"):
            shutil.rmtree(path)
        (units / "default.target").unlink(missing_ok=True)
        (units / "default.target").symlink_to("/lib/systemd/system/multi-user.target")
        (self.root / "etc/machine-id").write_text("")
        shutil.rmtree(self.root / "etc/memberd", ignore_errors=True)
        shutil.rmtree(self.root / "var/lib/memberd", ignore_errors=True)
        # Each installation of a package would index all man pages.
        (self.root / "var/lib/man-db/auto-update").unlink(missing_ok=True)
        # Images of containers forbid packages to start services. Machines allow it.
        (self.root / "usr/sbin/policy-rc.d").unlink(missing_ok=True)
        must(
            "chroot",
            self.root,
            "adduser",
            "--quiet",
            "--system",
            "--group",
            "--no-create-home",
            "--home",
            "/var/lib/memberd",
            "memberd",
        )


class Machine(BareMachine):
    """A machine on the test's network, with the files that memberd's package installs."""

    def __init__(self, folder, name, address, hosts, programs, system):
        super().__init__(folder, name, system)
        self.address, self.network = address, [f"--network-bridge={BRIDGE}"]
        (self.root / "etc/hosts").write_text(hosts)
        units = self.root / "etc/systemd/system"
        (units / "lan.service").write_text(LAN.format(address))
        (units / "multi-user.target.wants").mkdir()
        (units / "multi-user.target.wants/lan.service").symlink_to("../lan.service")
        if not programs:
            return
        (self.root / "etc/memberd").mkdir()
        for program in programs:
            shutil.copy(program, self.root / "usr/bin")
        for unit in (
            "cli/packaging/memberd.service",
            "cli/commands/store_admin/memberd-store.service",
            "membership/addons/failover/units/memberd-unit@.service",
            "membership/addons/failover/units/memberd-standby@.target",
        ):
            text = (SOURCES / unit).read_text().replace("@bindir@", "/usr/bin")
            (units / pathlib.Path(unit).name).write_text(text)

    def ask(self, *words):
        said = self.run("memberctl", "--format", "json", *words)[1]
        try:
            return json.loads(said)
        except ValueError:
            raise AssertionError(f"{self.name}: memberctl {' '.join(words)} prints no JSON:\n{said}") from None

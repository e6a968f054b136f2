"""A new user's machine: a Debian with only what cli/install-tools and the quickstart install, and a built checkout.

It has its own network, processes and /tmp. The user has no root, and can't write to the checkout.
"""

import fcntl
import pathlib
import re
import shlex
import shutil

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.machines import enter_own_world, is_in_own_world, mount_folder
from tests.support.packages import add_tools, inside, make_debian
from tests.support.terminal import Terminal

USER_ID = 1000
QUICKSTART = "./cli/quickstart --bin build/dev/bin"


class Laptop:
    def __init__(self, build: pathlib.Path) -> None:
        """Starts the script again in namespaces of its own. The checkout's build/dev is `build`."""
        debian = build / "system/laptop"
        if not is_in_own_world():
            names = '. cli/packaging/packages.sh; echo "${memberd_build_packages[@]}"'
            debian.parent.mkdir(exist_ok=True)
            with open(debian.with_suffix(".lock"), "w") as lock:  # Two tests share it.
                fcntl.flock(lock, fcntl.LOCK_EX)
                make_debian(debian, "bookworm", must("bash", "-c", names, cwd=SOURCES).split())
                variables = add_tools(debian)
                shutil.copy(SOURCES / "pyproject.toml", debian / SOURCES.relative_to("/"))
                script = f"cd {shlex.quote(str(SOURCES))}; . cli/packaging/tools.sh; install_python_packages quickstart"
                must(*inside(debian, ["bash", "-ec", script], [SOURCES / "cli"], **variables))
        enter_own_world()
        folder = mount_folder()
        self.root = folder / "root"
        for name in "root", "upper", "work":
            (folder / name).mkdir()
        layers = f"lowerdir={debian},upperdir={folder}/upper,workdir={folder}/work"
        must("mount", "-t", "overlay", "overlay", "-o", layers, self.root)
        must("mount", "-t", "proc", "proc", self.root / "proc")
        must("mount", "--rbind", "/dev", self.root / "dev")
        must("mount", "-t", "tmpfs", "tmpfs", self.root / "dev/shm")
        must("chroot", self.root, "useradd", "--create-home", "--uid", USER_ID, "newcomer")
        for name in "detector", "gossip", "membership", "cli", "chaos":
            self.share(SOURCES / name)
        self.share(build, SOURCES / "build/dev")
        self.variables = {
            "HOME": "/home/newcomer",
            "PATH": "/opt/tools/bin:/usr/bin:/bin",
            "LANG": "C.UTF-8",
            "TERM": "xterm",
        }

    def share(self, folder: pathlib.Path, path: pathlib.Path | None = None) -> None:
        """Lets the user read this folder, by default at the same path."""
        target = self.root / (path or folder).relative_to("/")
        target.mkdir(parents=True, exist_ok=True)
        for parent in (path or folder).relative_to("/").parents:  # such as /root
            (self.root / parent).chmod((self.root / parent).stat().st_mode | 0o055)
        must("mount", "--bind", "-o", "ro", folder, target)

    def open_terminal(self) -> Terminal:
        """Its working directory is the checkout."""
        variables = [f"{name}={value}" for name, value in self.variables.items()]
        return Terminal(["chroot", f"--userspec={USER_ID}:{USER_ID}", self.root, "env", "-iC", SOURCES, *variables])


def printed_commands(output: str) -> dict[str, str]:
    """What `quickstart --keep` offers at its end, by the words before the colon."""
    return dict(re.findall(r"(?m)^ *([\w ]+): +(.*)$", output.partition("The cluster keeps running")[2]))

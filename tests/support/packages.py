"""The packages of a build, and clean Debian systems to install them on."""

import os
import pathlib
import re
import shutil
import time

from tests.support import SOURCES
from tests.support.commands import expect, must, run

DAY_S = 24 * 3600
DEBIAN_PATH = "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
# Starts a command with processes and mounts of its own. They end with it, even if it is killed.
APART = ["unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]


def pack(build, folder, names=(), options=()):
    """These packages of the build, or all. Two runs of cpack would share files in the build folder, so it is locked."""
    only = ["-D", f"CPACK_COMPONENTS_ALL={';'.join(names)}"] if names else []
    must("flock", build, "cpack", "--config", build / "CPackConfig.cmake", *only, *options, "-B", folder, cwd=folder)
    return sorted(pathlib.Path(folder).glob("*.deb"))


def mirror():
    """Where this machine gets Debian's packages from. Each Debian has the package base-files."""
    ask = ["apt-get", "download", "--print-uris", "base-files"]
    if run(*ask)[0] != 0:
        must("apt-get", "update")  # Images of containers come without lists of packages.
    return re.search("'(.*)/pool/", must(*ask))[1]


def download(folder, names):
    """Saves these Debian packages in the folder, with those that they need and this machine lacks. Installs nothing."""
    mirror()  # This makes sure that apt has lists.
    (folder / "partial").mkdir(parents=True)
    must(
        "apt-get",
        "install",
        "--yes",
        "--download-only",
        "--reinstall",
        "--no-install-recommends",
        "-o",
        "Debug::NoLocking=true",
        "-o",
        f"Dir::Cache::Archives={folder}",
        *names,
    )


def make_debian(root, release, include, depends=""):
    """Makes a clean Debian with these packages, and with others that satisfy `depends`. Keeps the one of an earlier run
    if it is the same, complete, and not older than a day. Like this machine, it uses the mirror and the proxies of
    apt's settings."""
    source = mirror()
    recipe = f"{source} {release}\n{' '.join(include)}\n{depends}\n"
    complete = root / "complete"
    if complete.exists() and complete.read_text() == recipe and 0 <= time.time() - complete.stat().st_mtime < DAY_S:
        return
    complete.unlink(missing_ok=True)
    if root.exists():
        shutil.rmtree(root)
    root.parent.mkdir(parents=True, exist_ok=True)
    settings = must("apt-config", "dump", "--no-empty", "--format", '%F "%v";%n', "Acquire").splitlines()
    satisfy = 'chroot "$1" apt-get satisfy -q -y --no-install-recommends'
    code, said = run(
        *APART,
        "mmdebstrap",
        "--mode=root",
        "--variant=minbase",
        "--format=directory",
        f"--include={','.join(include)}",
        "--dpkgopt=force-unsafe-io",
        *(f"--aptopt={line}" for line in settings if "::IndexTargets::" not in line),
        *([f"--customize-hook={satisfy} '{depends}'"] if depends else []),
        release,
        root,
        source,
        env={**os.environ, "DEBIAN_FRONTEND": "noninteractive"},
    )
    expect(code == 0, f"mmdebstrap can't make a Debian {release} from {source}:\n{said}")
    complete.write_text(recipe)


def clean_debian(build, release, packages):
    """A Debian that has what the packages depend on, but not the packages."""
    root = build / "system" / release
    depends = ", ".join(must("dpkg-deb", "--field", package, "Depends").strip() for package in packages)
    make_debian(root, release, ["systemd-sysv", "dbus", "iproute2"], depends)
    return root


def add_security_updates(root):
    """An installed Debian 12 has this suite, and only that has clang-22."""
    source = re.search("'(.*)/pool/", must("apt-get", "download", "--print-uris", "clang-22"))[1]
    (root / "etc/apt/sources.list.d/security.list").write_text(f"deb {source} bookworm-security main\n")


def add_micromamba(root):
    """Lets a Debian install from conda-forge and PyPI as this machine does. Returns the variables for inside()."""
    expect(shutil.which("micromamba"), "micromamba is installed")
    shutil.copy(shutil.which("micromamba"), root / "usr/local/bin")
    shutil.copyfile(os.environ.get("SSL_CERT_FILE", "/etc/ssl/certs/ca-certificates.crt"), root / "etc/trusted.crt")
    return dict.fromkeys(("SSL_CERT_FILE", "MAMBA_SSL_VERIFY", "PIP_CERT"), "/etc/trusted.crt")


def add_tools(root):
    """Runs cli/install-tools in a Debian. Returns the variables for inside(), with a PATH that has those tools."""
    variables = add_micromamba(root)
    must(*inside(root, [SOURCES / "cli/install-tools", "/opt/tools"], [SOURCES / "cli"], **variables))
    return variables | {"PATH": f"/opt/tools/bin:{DEBIAN_PATH}"}


def inside(root, command, shared=(), **variables):
    """The words that run a command in the file system of a Debian. It finds the shared folders where they are
    outside."""
    # unshare(1) works in it only if its root is a mount point.
    enter = """set -e; root=$1; shift; mount --bind "$root" "$root"
               while [ "$1" != -- ]; do mkdir -p "$root$1"; mount --rbind "$1" "$root$1"; shift; done; shift
               mount -t proc proc "$root/proc"; mount --rbind /dev "$root/dev"; exec chroot "$root" "$@" """
    proxies = {name: value for name, value in os.environ.items() if name.lower().endswith("_proxy")}
    variables = {
        "HOME": "/root",
        "PATH": DEBIAN_PATH,
        "LANG": "C.UTF-8",
        "DEBIAN_FRONTEND": "noninteractive",
        **proxies,
        **variables,
    }
    return [
        *APART,
        "sh",
        "-c",
        enter,
        "sh",
        root,
        *shared,
        "--",
        "env",
        "-i",
        *(f"{name}={value}" for name, value in variables.items()),
        *command,
    ]

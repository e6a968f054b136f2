"""The Node.js, Java, Maven and Rust that membership/examples/share requires. Debian's are too old."""

import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import urllib.request

from tests.support.commands import run
from tests.support.conda import install_from_conda_forge

# The programs of a toolchain, of which the first tells the version; the oldest version; the package of conda-forge.
# Its Rust is some releases behind.
TOOLCHAINS = (
    (("node", "npm"), (26,), "nodejs=26"),
    (("javac", "java"), (25,), "openjdk=25"),
    (("rustc",), (1, 100), "rust"),
)
MAVEN = "3.10.3"
MAVEN_SHA256 = "b1700e1b386c37af31b844749c33b478b7074646af6bd7f399eede47538176a1"


def find(programs: tuple[str, ...], oldest: tuple[int, ...]) -> pathlib.Path | None:
    """The first folder of PATH that has these programs, new enough. tests/run puts Debian's before all others."""
    for folder in os.get_exec_path():
        if all(shutil.which(program, path=folder) for program in programs):
            code, output = run(f"{folder}/{programs[0]}", "--version")
            version = re.search(r"\d+(\.\d+)+|(?<=javac )\d+", output)
            if code == 0 and version and tuple(map(int, version[0].split("."))) >= oldest:
                return pathlib.Path(folder).absolute()
    return None


def download_maven(folder: pathlib.Path) -> pathlib.Path:
    """Returns its `bin`. conda-forge has an older one."""
    releases = "https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven"
    with urllib.request.urlopen(f"{releases}/{MAVEN}/apache-maven-{MAVEN}-bin.tar.gz", timeout=60) as answer:
        archive = answer.read()
    assert hashlib.sha256(archive).hexdigest() == MAVEN_SHA256, "Maven's archive has another checksum"
    subprocess.run(["tar", "xz", "--no-same-owner", "-C", folder], input=archive, check=True)
    return folder / f"apache-maven-{MAVEN}/bin"


def provide_toolchains(folder: pathlib.Path) -> None:
    """Puts the toolchains first on PATH. Installs those that it lacks into the folder, where any user can run them."""
    links = folder / "bin"
    links.mkdir(parents=True)
    for programs, oldest, package in TOOLCHAINS:
        found = find(programs, oldest) or install_from_conda_forge(folder / programs[0], package)
        for program in programs:
            (links / program).symlink_to(found / program)
    os.environ["JAVA_HOME"] = str((links / "javac").resolve().parents[1])  # Maven prefers it to PATH.
    (links / "mvn").symlink_to((find(("mvn",), (3, 10)) or download_maven(folder)) / "mvn")
    os.environ["PATH"] = f"{links}:{os.environ['PATH']}"

"""The third-party code that memberd's programs and static libraries contain, and its notices as Debian has them.

The Debian packages (debian_documents.py), the wheel and the tar file take their notices from here. A shared library
that a package only depends on needs none.
"""

import pathlib
import re
import subprocess
import sys

DOCUMENTS = pathlib.Path("/usr/share/doc")
COMMON_LICENCES = pathlib.Path("/usr/share/common-licenses")

# Each list names Debian packages, whose headers are compiled in, or whose static library is linked.
IN_EVERY_MEMBER = [
    "cppzmq-dev",
    "libfmt-dev",
    "libmsgpack-cxx-dev",
    "libspdlog-dev",
    "libtomlplusplus-dev",
    "nlohmann-json3-dev",
]
IN_AGENT = [*IN_EVERY_MEMBER, "libcli11-dev", "liblz4-dev"]
IN_PACKAGE: dict[str, list[str]] = {
    "memberd": [*IN_AGENT, "libc6-dev", "libhiredis-dev"],
    "memberd-dev": [*IN_EVERY_MEMBER, "libzmq3-dev"],
    "python3-memberd": [],
}


def notice_of(package: str) -> bytes:
    """Debian's copyright file of an installed package. Exits if it is missing: no code ships without its notice."""
    path = DOCUMENTS / package / "copyright"
    if not path.is_file():
        sys.exit(f"{path} is missing, and memberd must ship this notice: install or reinstall Debian's {package}")
    return path.read_bytes()


def source_of(package: str) -> tuple[str, str]:
    """The name and the version of an installed package's source package."""
    query = ["dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}\n", package]
    words = subprocess.run(query, capture_output=True, text=True, check=False).stdout.split()
    if len(words) < 2:
        sys.exit(f"dpkg doesn't know {package}, whose version memberd must name: install it with apt-get")
    return words[0], words[1]


def common_licences_in(notices: bytes) -> list[pathlib.Path]:
    """The licence texts that these notices refer to, for a system without /usr/share/common-licenses."""
    names = re.findall(rf"{COMMON_LICENCES}/([\w.-]*\w)", notices.decode(errors="replace"))
    # The LGPL 3 consists of additions to the GPL 3.
    return [path for name in sorted({"GPL-3", *names}) if (path := COMMON_LICENCES / name).exists()]

"""The build stage of the Dockerfiles works in a bare Debian, and makes what their last stages install.

    dockerfile_test.py

image_test.py has the last stages. Needs root, mmdebstrap and micromamba, which stands for that of the stage's image.
"""

import pathlib
import re
import shutil
import subprocess
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect, must
from tests.support.packages import add_micromamba, inside, make_debian
from tests.support.repository import copy_sources

DOCKERFILES = [(SOURCES / "cli/packaging/image" / name).read_text() for name in ("Dockerfile", "Dockerfile.chat")]


def main():
    stages = {re.findall(r"(?s)BASE=debian:13-slim\n.* AS build\n(.*?)\n+FROM", text)[0] for text in DOCKERFILES}
    expect(len(stages) == 1, f"both Dockerfiles have the same build stage: {stages}")
    with tempfile.TemporaryDirectory(prefix="memberd-stage-", dir="/var/tmp") as folder:
        root = pathlib.Path(folder, "trixie")
        make_debian(root, "trixie", ["apt"])
        for line in stages.pop().replace("\\\n", "").splitlines():
            print(line, flush=True)
            if re.fullmatch(r"COPY --from=\S+/micromamba:\S+ /bin/micromamba /usr/local/bin/", line):
                variables = add_micromamba(root)
            elif line.startswith("COPY . /"):
                copy_sources(root / line.removeprefix("COPY . /"))
            elif copy := re.fullmatch(r"COPY (\S+) /(\S+)/", line):
                (root / copy[2]).mkdir(parents=True, exist_ok=True)
                shutil.copy(SOURCES / copy[1], root / copy[2])
            else:
                expect(line.startswith("RUN "), f"this test knows the instruction: {line}")
                subprocess.run(inside(root, ["sh", "-c", line.removeprefix("RUN ")], **variables), check=True)
        for pattern in re.findall(r"/(packages/[\w*.-]+)", "".join(DOCKERFILES)):
            expect(len(list(root.glob(pattern))) == 1, f"the stage has made {pattern}")
        said = must(
            *inside(root, ["sh", "-ec", "dpkg-deb -x /packages/memberd_*.deb /opt; /opt/usr/bin/memberd --version"])
        )
        expect(said.startswith("memberd "), f"the packaged agent runs: {said}")


if __name__ == "__main__":
    main()

"""A project builds the installed sources of the client with its own flags: the sharded cache of CPP.md passes its test
under ThreadSanitizer, and in libstdc++'s debug mode.

client_from_source_test.py CMAKE COMPILER BUILD MEMBERD
"""

import pathlib
import sys
import tempfile

from tests.support import SOURCES
from tests.support.commands import expect, must, run

CMAKE, COMPILER, BUILD, MEMBERD = sys.argv[1:]
MEMBER = """
add_executable(member member.cpp)
target_link_libraries(member PRIVATE memberd::member)
"""


def main():
    with tempfile.TemporaryDirectory(prefix="memberd-sources-") as name:
        prefix, build = pathlib.Path(name, "prefix"), pathlib.Path(name, "build")
        must("cmake", "--install", BUILD, "--component", "memberd-dev", "--prefix", prefix)
        project = next(prefix.rglob("http_cache"))
        (project / "member.cpp").write_text("#include <membership/cluster.hpp>\nint main() { memberd::join(); }\n")
        with (project / "CMakeLists.txt").open("a") as lists:
            lists.write(MEMBER)
        settings = {
            "CMAKE_PREFIX_PATH": prefix,
            "CMAKE_CXX_COMPILER": COMPILER,
            "CMAKE_CXX_FLAGS": "-fsanitize=thread -D_GLIBCXX_DEBUG",
            "MEMBERD_CLIENT_FROM_SOURCE": "ON",
        }
        must(CMAKE, "-S", project, "-B", build, *(f"-D{key}={value}" for key, value in settings.items()))
        must(CMAKE, "--build", build, "--target", "http_cache")
        # GCC 12's ThreadSanitizer can't start under the address randomisation of newer kernels.
        test = SOURCES / "tests/client/net/http_cache_test.py"
        must("setarch", "-R", sys.executable, test, MEMBERD, build / "http_cache")

        code, said = run(CMAKE, "--build", build, "--target", "member")
        expect(code != 0 and "join() needs memberd::member from FetchContent" in said, f"join() is refused:\n{said}")


main()

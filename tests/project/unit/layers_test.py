"""tests/layers.py finds no violation in a clean tree, and in each broken one exactly the rule that it breaks."""

import pathlib
import subprocess
import sys
import tempfile

from tests.layers import LINES_MAX, violations
from tests.layers import PYTHON_PACKAGE as PY
from tests.support import SOURCES

# A tree without violations.
CLEAN = {
    "CMakeLists.txt": "",
    "README.md": "",
    "detector/base/time.hpp": "#include <chrono>\nusing Clock = std::chrono::steady_clock;  // never ::now() here\n",
    "detector/strings.cpp": '#include "detector/base/time.hpp"\n/* std::thread\n getenv */ '
    'auto a = "std::random_device";\n'
    'auto b = R"x(rand() " std::cout)x"; int c = 1\'000; char d = \'"\'; auto e = "time(0)";\n',
    "gossip/table.hpp": "#include <unordered_map>\n// Looked up by name, never iterated.\n"
    "std::unordered_map<int, int> by_name;\nint last_time(int now); int a = last_time(0);\n"
    "Duration time(Instant now); void send(int); bool brand(int); int x = brand(1);\n",
    "gossip/quota.hpp": "    bool may_send(Instant now = late()) const;\n    static bool is_odd(int number);\n",
    "gossip/wire/endpoint.cpp": "#include <arpa/inet.h>\n",
    "gossip/zmq/transport.cpp": '#include <zmq.hpp>\n#include "gossip/zmq/transport.hpp"\n'
    "auto t = steady_clock::now();\n",
    "membership/agent/agent.cpp": '#include <thread>\n#include "gossip/zmq/transport.hpp"\n'
    "auto t = steady_clock::now();\n",
    "membership/os/os_clock.cpp": "auto t = system_clock::now();\n",
    "detector/base/owned_fd.hpp": "#include <unistd.h>\n::close(fd);\n",
    "cli/term.cpp": "void close(); void Term::close() { file.close(); bus->close(); pclose(a); }\n",
    "membership/base/thread.cpp": "std::thread a(run);\n",
    "membership/client/e.cpp": "std::this_thread::yield(); std::thread::id a; Random b = random.fork(); "
    "Classic<std::ifstream> file(path);\n",
    "cli/memberd.cpp": '#include "membership/agent/agent.hpp"\n',
    "chaos/sim/world.cpp": '#include "chaos/sim/world.hpp"\n#include "gossip/table.hpp"\n',
    "tests/unit/a_test.cpp": '#include <gtest/gtest.h>\n#include "chaos/sim/world.hpp"\n#include "cli/options.hpp"\n',
    f"{PY}/__init__.py": "from .keep.a import A\nfrom .shard import b\n",
    f"{PY}/aio.py": "import asyncio, memberd\nfrom . import Cluster\n",
    f"{PY}/ring.py": "import os.path\n# from .keep import b\ntext = 'import memberd.aio'\n",
    f"{PY}/keep/__init__.py": "",
    f"{PY}/keep/b.py": "from ..ring import Ring\nfrom .a import A\n",
    f"{PY}/shard/__init__.py": "from .a import A\n",
    f"{PY}/shard/b.py": "from ..keep import b\nimport memberd.keep.b\n",
    "tests/long.py": "pass\n" * LINES_MAX,
}

# Each entry adds one file to CLEAN: rule, part of the message, file, text.
BROKEN = [
    ("checked", "use CheckedCluster", "tests/gossip/sim/a_test.cpp", "Cluster cluster(options_of(3));\n"),
    ("order", "detector must not include gossip/table.hpp", "detector/a.hpp", '#include "gossip/table.hpp"\n'),
    ("order", "gossip must not include membership/view.hpp", "gossip/a.cpp", '  #  include "membership/view.hpp"\n'),
    ("order", "membership/client must not include cli/x.hpp", "membership/client/a.cpp", "#include <cli/x.hpp>\n"),
    *(
        ("order", f"must not include membership/{add_on}/x.hpp", file, f'#include "membership/{add_on}/x.hpp"\n')
        for file in ("membership/member/core/a.cpp", "membership/client/subscription/a.cpp")
        for add_on in ("addons/leases/rules", "addons/keys/files", "client/handoff", "client/sharding")
    ),
    ("order", "must not include membership/shard.hpp", "membership/member/a.cpp", '#include "membership/shard.hpp"\n'),
    ("order", "cli must not include chaos/sim/world.hpp", "cli/a.cpp", '#include "chaos/sim/world.hpp"\n'),
    ("order", "membership must not include tests/x.hpp", "membership/b.hpp", '#include "tests/x.hpp"\n'),
    (
        "order",
        "membership/client must not include membership/agent/x.hpp",
        "membership/client/e.cpp",
        '#include "membership/agent/x.hpp"\n',
    ),
    (
        "order",
        "membership/os must not include membership/agent/x/y.hpp",
        "membership/os/a.cpp",
        '#include "membership/agent/x/y.hpp"\n',
    ),
    (
        "order",
        "membership/agent must not include membership/servers/x.hpp",
        "membership/agent/b.cpp",
        '#include "membership/servers/x.hpp"\n',
    ),
    (
        "order",
        "membership/addons/services/files must not include membership/addons/failover/store/x.hpp",
        "membership/addons/services/files/a.cpp",
        '#include "membership/addons/failover/store/x.hpp"\n',
    ),
    (
        "order",
        "chaos must not include membership/servers/x.hpp",
        "chaos/c.cpp",
        '#include "membership/servers/x.hpp"\n',
    ),
    ("order", "chaos must not include cli/x.hpp", "chaos/a.cpp", '#include "cli/x.hpp"\n'),
    ("order", "chaos must not include tests/x.hpp", "chaos/b.cpp", '#include "tests/x.hpp"\n'),
    (
        "order",
        "membership/view must not include gossip/engine.hpp",
        "membership/view/a.cpp",
        '#include "gossip/engine.hpp"\n',
    ),
    *(
        (rule, f"{included}/x.hpp", file, f'#include "{included}/x.hpp"\n')
        for included in ("membership/addons/failover/store", "membership/addons/services/checks", "cli/terminal")
        for rule, file in (
            ("agent", "cli/memberd_a.cpp"),
            ("order", "membership/addons/services/a.cpp"),
            ("order", "membership/client/a.cpp"),
        )
    ),
    ("order", "cli/terminal/x.hpp", "membership/addons/failover/units/a.cpp", '#include "cli/terminal/x.hpp"\n'),
    ("order", "failover has no place in ORDER", "membership/addons/failover/a.cpp", ""),
    ("order", "cli/new has no place in ORDER", "cli/new/a.cpp", ""),
    ("public", "subfolder", "membership/a.cpp", ""),
    ("order", "with its folder in front", "membership/client/c.cpp", '#include "view.hpp"\n'),
    ("order", "gossip must not include gossip/zmq/socket.hpp", "gossip/b.cpp", '#include "gossip/zmq/socket.hpp"\n'),
    ("standard", "<msgpack.hpp>", "detector/b.hpp", "#include <msgpack.hpp>\n"),
    ("standard", "<sys/types.h>", "detector/c.hpp", "#include <sys/types.h>\n"),
    ("unordered", "never iterated", "gossip/c.hpp", "std::unordered_set<int> peers;\n"),
    ("question", "make may_send() const", "cli/q.hpp", "    [[nodiscard]] bool may_send(Instant now = late());\n"),
    ("locale", "use Classic<>", "membership/client/h.cpp", "std::istringstream(text) >> token;\n"),
    ("owner", "people and NTP set the wall clock", "cli/b.cpp", "auto t = std::chrono::system_clock::now();\n"),
    (
        "owner",
        "a name may take half a minute",
        "membership/client/e.cpp",
        "getaddrinfo(host, nullptr, &hints, &list);\n",
    ),
    ("owner", "an address may belong to another machine", "cli/c.cpp", "getifaddrs(&list);\n"),
    ("owner", "no thread left", "membership/a.hpp", "std::vector<std::thread> threads;\n"),
    ("owner", "no thread left", "cli/d.cpp", "auto result = std::async(work);\n"),
    ("owner", "without an OwnedFd", "cli/closes.cpp", "return ::close(fd);\n"),
    ("owner", "without an OwnedFd", "gossip/zmq/closes.cpp", "close(fd);\n"),
    ("forbidden", "owned_fd.hpp", "gossip/closes.cpp", '#include "detector/base/owned_fd.hpp"\n'),
    ("owner", "no process left", "cli/e.cpp", "if (::fork() == 0) {}\n"),
    ("owner", "no process left", "membership/client/f.cpp", "std::system(command);\n"),
    ("owner", "a full disk must leave the old file", "membership/client/g.cpp", "std::ofstream(path) << text;\n"),
    ("owner", "a full disk must leave the old file", "cli/f.cpp", "std::filesystem::rename(draft, path);\n"),
    ("length", "more than 600 lines", "membership/client/d.cpp", "int a;\n" * (LINES_MAX + 1)),
    ("length", "more than 600 lines", "tests/a.py", "pass\n" * (LINES_MAX + 1)),
    ("length", "more than 600 lines", "tests/b", "#!/usr/bin/env python3\n" + "pass\n" * LINES_MAX),
    ("order", "keep must not import shard", f"{PY}/keep/c.py", "from ..shard.b import B\n"),
    ("order", "keep must not import shard", f"{PY}/keep/c.py", "from .. import ring, shard\n"),
    ("order", "keep must not import shard", f"{PY}/keep/c.py", "def f():\n    import memberd.shard.b as b\n"),
    ("order", "keep must not import shard", f"{PY}/keep/deep/c.py", "from ...shard import (\n    b,\n)\n"),
    ("order", "keep must not import __init__", f"{PY}/keep/c.py", "from memberd import Error\n"),
    ("order", "shard must not import aio", f"{PY}/shard/c.py", "from ..aio import Cluster\n"),
    ("order", "new has no place in PYTHON_ORDER", f"{PY}/new/a.py", ""),
    ("order", "new has no place in PYTHON_ORDER", f"{PY}/new.py", ""),
    ("cycle", "keep/b.py", f"{PY}/keep/a.py", "if TYPE_CHECKING:\n    from .b import B\n"),
    ("cycle", "keep/b.py", f"{PY}/keep/a.py", "from . import b\n"),
    ("cycle", "keep/b.py", f"{PY}/keep/a.py", "import memberd.keep.b\n"),
    ("cycle", "shard/__init__.py", f"{PY}/shard/a.py", "def f():\n    from . import A\n"),
    ("top", "nothing but", "scripts/a.sh", ""),
    ("top", "nothing but", "notes.txt", ""),
] + [
    ("forbidden", words, "gossip/d.cpp", text + "\n")
    for words, text in [
        ("no clock", "auto t = std::chrono::steady_clock::now();"),
        ("no clock", "auto t = system_clock :: now();"),
        ("no clock", "auto t = std::chrono::high_resolution_clock::now();"),
        ("no clock", "auto t = std::time(nullptr);"),
        ("no clock", "time_t t = 0; time(&t);"),
        ("no clock", "gettimeofday(&a, nullptr);"),
        ("no clock", "clock_gettime(CLOCK_MONOTONIC, &a);"),
        ("no clock", "#include <ctime>"),
        ("no randomness", "std::random_device device;"),
        ("no randomness", "std::uniform_int_distribution<int> draw(0, 1);"),
        ("no randomness", "int a = rand();"),
        ("no randomness", "#include <random>"),
        ("no threads", "#include <thread>"),
        ("no threads", "#include <mutex>"),
        ("no threads", "#include <future>"),
        ("no threads", "#include <condition_variable>"),
        ("no threads", "#include <atomic>"),
        ("no threads", "std::mutex guard;"),
        ("no sockets", "#include <sys/socket.h>"),
        ("no sockets", "#include <zmq.h>"),
        ("no sockets", "#include <zmq.hpp>"),
        ("no sockets", "#include <arpa/inet.h>"),
        ("no sockets", "int s = ::socket(1, 2, 3);"),
        ("no environment", 'auto a = std::getenv("HOME");'),
        ("no logger", "#include <spdlog/spdlog.h>"),
        ("no logger", 'spdlog::info("hello");'),
        ("no files", "#include <iostream>"),
        ("no files", "#include <fstream>"),
        ("no files", 'std::printf("%d", 1);'),
        ("no files", 'auto f = fopen("a", "r");'),
        ("no files", "std::ifstream in(path);"),
    ]
]


def write_tree(root, tree):
    for name, text in tree.items():
        path = root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")


def check_exit_codes(root):
    """Yields what is wrong. A long file is only a warning, and hides no violation."""
    long = "int a;\n" * (LINES_MAX + 1)
    for text, code in (long, 0), (long + "close(fd);\n", 1):
        write_tree(root, {"cli/long.cpp": text})
        command = [sys.executable, SOURCES / "tests/layers.py", "--root", root]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        if done.returncode != code or f"cli/long.cpp:{LINES_MAX + 1}: warning: length: " not in done.stdout:
            yield f"expected a warning and exit code {code}, not {done.returncode}: {done.stdout}{done.stderr}"


def main():
    wrong = []
    with tempfile.TemporaryDirectory(prefix="memberd-layers-") as folder:
        root = pathlib.Path(folder)
        write_tree(root, CLEAN)
        wrong += [f"a clean tree is reported: {violation}" for violation in violations(root)]
        for rule, words, name, text in BROKEN:
            write_tree(root, {name: text})
            found = violations(root)
            if not any(v[0] in (name, name.partition("/")[0]) and v[2] == rule and words in v[3] for v in found):
                wrong.append(f"{rule} is not found in {name}: {text[:60]!r}")
            wrong += [f"{name} is reported for {v[2]} too: {v[3]}" for v in found if v[2] != rule]
            (root / name).unlink()
        wrong += check_exit_codes(root)
    for line in wrong:
        print(line)
    print(f"layers self-test: {len(BROKEN)} broken trees and a clean one, {len(wrong)} wrong answers")
    return 1 if wrong else 0


sys.exit(main())

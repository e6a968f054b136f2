"""The clocks of two machines are wrong. A job that is due again and again is still done once each time, and the right
clock isn't blamed.

wrong_clocks_test.py MEMBERCTL MEMBERD
"""

import os
import pathlib
import subprocess
import sys
import tempfile
import time

from tests.support.agents import free_ports
from tests.support.commands import expect
from tests.support.etcd import FakeEtcd
from tests.support.waits import wait_until
from tests.support.web_node import NodeWithWebServer

# Sets the wall clock of a process forward. Its other clocks stay right.
LIBRARY = """
#include <stdlib.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t id, struct timespec *time) {
    const long result = syscall(SYS_clock_gettime, id, time);
    time->tv_sec += id == CLOCK_REALTIME ? atol(getenv("AHEAD_S")) : 0;
    return (int)result;
}
"""
AHEAD_S = {"ash": -180, "elm": 0, "oak": 180}
ONCE_S = 4


def main() -> None:
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        library, log = f"{root}/clock.so", pathlib.Path(root, "log")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-x", "c", "-"], input=LIBRARY, text=True, check=True)
        *ports, store_port = free_ports(4)
        store = FakeEtcd(store_port)
        for key, value in (("count", "1"), ("slot/000", "free x")):
            store.put(f"memberd/failover/mails/{key}", value)
        os.environ["MEMBERD_STORE"] = store.address
        machines = [
            NodeWithWebServer(sys.argv[1:3], root, name, port, ports[0], 0) for name, port in zip(AHEAD_S, ports)
        ]
        os.environ["LD_PRELOAD"] = library

        def with_clock(machine: NodeWithWebServer) -> NodeWithWebServer:
            os.environ["AHEAD_S"] = str(AHEAD_S[machine.name])
            return machine

        try:
            for machine in machines:
                with_clock(machine).start(serves=False)
            wait_until(
                lambda: (
                    [round(with_clock(machine).ask("info")["clock_behind_s"]) for machine in machines] == [180, 0, -180]
                ),
                "all agree whose clocks are wrong",
            )
            for turn in range(1, 4):
                time.sleep(ONCE_S + 1 if turn > 1 else 0)
                log.write_text("", encoding="utf-8")
                began = time.monotonic()
                for machine in machines:
                    done = with_clock(machine).ctl(
                        "lock", "mails", "--once", f"{ONCE_S}s", "--", "sh", "-c", f"echo {machine.name} >>{log}"
                    )
                    expect(done.returncode == 0, f"it is done: {done}")
                names = log.read_text(encoding="utf-8").split()
                # On a busy machine, it may be due again before the third has asked.
                due = 1 + int((time.monotonic() - began) / ONCE_S)
                expect(1 <= len(names) <= due, f"it is due {due} times, and done once each time: {names}")
        finally:
            for machine in machines:
                if machine.agent:
                    machine.stop()
            store.close()


main()

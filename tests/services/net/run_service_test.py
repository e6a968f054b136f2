"""What the cluster sees of programs under `memberctl run`: drains, tags and addresses.

    run_service_test.py MEMBERD MEMBERCTL [--addresses]

With --addresses, the machine has addresses that are not on localhost. They belong to a network namespace of this test,
which needs root.
"""

import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time

from tests.support.agents import Node, agent_command, free_ports
from tests.support.commands import expect
from tests.support.machines import enter_own_world

MEMBERD, MEMBERCTL = sys.argv[1:3]
WAIT = "import time; time.sleep(600)"
LISTEN = (
    "import socket, sys; s = socket.socket(type=socket.SOCK_STREAM); s.bind((sys.argv[1], int(sys.argv[2]))); "
    f"s.listen(); {WAIT}"
)
LISTEN_UDP = (
    f"import socket, sys; s = socket.socket(type=socket.SOCK_DGRAM); s.bind((sys.argv[1], int(sys.argv[2]))); {WAIT}"
)


def run(machine, *words):
    return machine.run_under_agent(*words, stderr=subprocess.PIPE)


def check_drain(machine, restart):
    well = pathlib.Path(machine.runtime_dir, "well")
    well.touch()
    run(machine, "--service", "web", "--check", f"test -e {well}", "--every", "100ms", "--", "sleep", "600")
    machine.wait_for("web", "it is registered", state="ready")
    machine.ctl("drain", "web", "--reason", "new disk")
    fails = "its check fails: exit code 1"

    well.unlink()
    machine.wait_for("web", "both reasons are known", state="draining", reason="new disk", problem=fails)
    well.touch()
    machine.wait_for(
        "web", "a check that passes doesn't end the drain", state="draining", reason="new disk", problem=""
    )

    restart(well.unlink)
    machine.wait_for(
        "web", "a check that fails while the agent is away is known later", state="draining", problem=fails
    )
    said = machine.ctl("ready", "web").stdout
    expect("no longer drained, but ash/web/1 is unhealthy: its check fails" in said, f"`ready` says the truth: {said}")
    machine.wait_for("web", "a sick instance isn't ready", state="unhealthy")
    well.touch()
    machine.wait_for("web", "it is ready when it is well", state="ready")


def check_drain_of_the_next_process(machine):
    """What an operator says belongs to the service here, not to one process."""

    def restart():
        if machine.programs[-1].poll() is None:
            machine.programs[-1].terminate()
            machine.programs[-1].wait()
        run(machine, "--service", "job", "--check", "true", "--", "sleep", "600")

    restart()
    machine.wait_for("job", "it is registered", state="ready")
    machine.ctl("drain", "job", "--reason", "deploy")
    restart()
    machine.wait_for("job", "the next process is drained too", state="draining", reason="deploy")
    machine.ctl("ready", "job")
    restart()
    machine.wait_for("job", "and the one after that is not", state="ready")


def check_tags(machine):
    rules = {
        f"traefik.http.routers.r{i}.rule": (
            f"Host(`shop{i}.example.org`) && PathPrefix(`/api/v2`) && Method(`GET`, `POST`)"
        )
        for i in range(15)
    }
    tags = [word for key, value in rules.items() for word in ("--tag", f"{key}={value}")]
    run(machine, "--service", "shop", *tags, "--", "sleep", "600")
    machine.wait_for("shop", "many long rules fit", tags=rules)

    more = [word for i in range(9) for word in ("--tag", f"k{i}={'x' * 500}")]
    refused = machine.ctl("run", "--service", "long", *more, "--", "sleep", "600")
    expect(refused.returncode == 125 and "4096 bytes" in refused.stderr, f"longer ones are refused at once: {refused}")


def check_udp(machine):
    port = free_ports(1)[0]
    run(machine, "--service", f"dns:{port}", "--", sys.executable, "-c", LISTEN_UDP, "127.0.0.1", str(port))
    machine.wait_for("dns", "a program that listens only on UDP is registered", state="ready", port=port)


def check_addresses(machine):
    for service, address, seen in (
        ("db", "10.9.0.9", "10.9.0.9:5000"),
        ("all", "0.0.0.0", "10.9.0.1:5000"),
        ("own", "10.9.0.1", "10.9.0.1:5000"),
    ):
        program = run(machine, "--service", f"{service}:5000", "--", sys.executable, "-c", LISTEN, address, "5000")
        machine.wait_for(service, f"others get an address that answers, for {address}", state="ready", address=seen)
        program.terminate()
        program.wait()
    # Another program has the port already, at another address.
    with socket.create_server(("127.0.0.1", 5001)):
        run(
            machine,
            "--service",
            "late:5001",
            "--",
            "sh",
            "-c",
            'sleep 0.3; exec "$@"',
            "sh",
            sys.executable,
            "-c",
            LISTEN,
            "10.9.0.9",
            "5001",
        )
        instance = machine.wait_for("late", "it is registered", name="ash/late/1")
        expect(instance["address"] == "10.9.0.9:5001", f"only the program's own address counts: {instance}")
    program = run(machine, "--service", "local:5000", "--", sys.executable, "-c", LISTEN, "127.0.0.1", "5000")
    machine.wait_for(
        "local",
        "localhost is no address for others",
        state="unhealthy",
        address="",
        reason="it listens only on localhost",
    )
    said = program.stderr.readline()
    expect("listens only on localhost" in said, f"whoever starts it hears of it: {said}")


def main():
    has_addresses = "--addresses" in sys.argv
    if has_addresses:
        enter_own_world()
        for address in "10.9.0.1/24", "10.9.0.9/24":
            subprocess.run(["ip", "address", "add", address, "dev", "lo"], check=True)
    host, port = "10.9.0.1" if has_addresses else "127.0.0.1", free_ports(1)[0]
    with tempfile.TemporaryDirectory(prefix="memberd-test-") as root:
        machine = Node("ash", f"{root}/ash", agent_command(MEMBERD, root, "ash", port, port, host), MEMBERCTL)
        machine.start_agent()

        def restart(meanwhile):
            machine.stop_agent(signal.SIGKILL)
            meanwhile()
            time.sleep(0.5)  # The check fails at least once.
            machine.start_agent()

        try:
            if has_addresses:
                check_addresses(machine)
            else:
                check_drain(machine, restart)
                check_tags(machine)
                check_drain_of_the_next_process(machine)
                check_udp(machine)
        finally:
            machine.end_programs()
            machine.stop_agent(signal.SIGKILL)


if __name__ == "__main__":
    main()

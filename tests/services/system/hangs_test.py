"""A program that hangs loses its requests and keys, a busy one keeps them, and no data is lost by either.

    hangs_test.py PROGRAMS [SCENARIO...]

PROGRAMS has memberd, memberctl and idle_shard. Each scenario has agents of its own, so they wait side by side.
"""

import concurrent.futures
import http.client
import logging
import os
import pathlib
import socket
import subprocess
import sys
import time
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGUSR1

from tests.client.system.probe_cluster import LIMIT_S, ProbeCluster
from tests.client.system.promises_test import passes
from tests.support import LIBRARY, SOURCES
from tests.support.instances import serve, start
from tests.support.ports import free_port
from tests.support.safety import expect_safe
from tests.support.waits import poll, wait_until

import memberd

READY, OUT, KEEPS_KEYS = ("ready", True), ("unhealthy", False), ("unhealthy", True)
KEYS = [f"k{number}" for number in range(20)]
WATCH_S = 3  # An agent decides once a second.
PORTS_PER_SCENARIO = 5


def python(cluster, *words, **options):
    environment = {**os.environ, "PYTHONPATH": str(LIBRARY), "PATH": f"{cluster.programs}:{os.environ['PATH']}"}
    return start(cluster, sys.executable, *map(str, words), env=environment, **options)


def follow(cluster, node):
    return cluster.enter_context(memberd.connect(node.runtime_dir, LIMIT_S))


def shown(service):
    """The state of each instance, and whether it owns keys."""
    return [(one.state, one.weight > 0) for one in service.instances()]


def expect(service, *wanted):
    wait_until(lambda: shown(service) == list(wanted), lambda: f"{shown(service)} is {wanted}", LIMIT_S, 0.1)


def expect_lasting(service, *wanted, seconds=WATCH_S):
    expect(service, *wanted)
    assert not poll(lambda: shown(service) != list(wanted), seconds, 0.05), f"{shown(service)} stays {wanted}"


def expect_status(node, code, text):
    def status():
        done = node.ctl()
        return done.returncode, " ".join(done.stdout.split())

    wait_until(lambda: (found := status())[0] == code and text in found[1], status, LIMIT_S, 0.5)


def test_timeouts_leave_half_of_the_instances_ready(cluster):
    nodes = [cluster.agent(name) for name in ("ash", "birch", "cedar")]
    listeners = [cluster.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in nodes]
    views = [follow(cluster, node) for node in nodes]
    web = views[0].service("web")

    def answer_checks(after_s=0):
        requests = [cluster.enter_context(listener.accept()[0]) for listener in listeners]
        if after_s:
            expect_lasting(web, READY, READY, READY, seconds=after_s)
        for request in requests:
            request.sendall(b"HTTP/1.0 204 No Content\r\n\r\n")

    for view, listener in zip(views, listeners):
        listener.settimeout(LIMIT_S)
        view.serve("web", listener.getsockname()[1], check="/")
    answer_checks()
    answer_checks(after_s=3)

    def have_all_timed_out():
        assert READY in shown(web), "pick() always has an instance"
        return all("9000 ms" in node.ctl("checks").stdout for node in nodes)

    wait_until(have_all_timed_out, limit_s=LIMIT_S, pause_s=1)
    time.sleep(WATCH_S)
    assert sorted(shown(web)) == [READY, READY, OUT], shown(web)
    expect_status(nodes[0], 2, "web is overloaded or hangs, but still gets requests: its check fails on")

    for listener in listeners:
        listener.close()
    wait_until(lambda: READY not in shown(web), "refused connections have no floor", LIMIT_S, 0.1)


def test_a_stopped_process_is_named_and_stays_out_while_its_agent_restarts(cluster):
    ash, birch = cluster.agent("ash"), cluster.agent("birch")
    last, stopped = serve(cluster, ash, "web"), serve(cluster, birch, "web")
    web = follow(cluster, ash).service("web")
    expect(web, READY, READY)

    stopped.send_signal(SIGSTOP)
    expect(web, READY, OUT)
    expect_status(ash, 1, f"its process {stopped.pid} is stopped on birch")
    birch.stop_agent(SIGUSR1)
    birch.start_agent()
    expect_lasting(web, READY, OUT)
    last.send_signal(SIGSTOP)
    expect_lasting(web, KEEPS_KEYS, OUT)
    stopped.send_signal(SIGCONT)
    expect(web, OUT, READY)


def test_a_process_that_runs_now_and_then_or_pauses_with_its_agent_stays(cluster):
    ash = cluster.agent("ash")
    paused = serve(cluster, ash, "web")
    for _ in range(5):
        paused.send_signal(SIGCONT)
        time.sleep(0.02)
        paused.send_signal(SIGSTOP)
        time.sleep(2)
    ash.agent.send_signal(SIGSTOP)
    time.sleep(6)
    ash.agent.send_signal(SIGCONT)
    time.sleep(1)
    paused.send_signal(SIGCONT)
    assert "is stopped" not in ash.log.read_text()


def test_a_hold_keeps_the_keys_for_its_time(cluster):
    ash = cluster.agent("ash")
    stopped, _ = serve(cluster, ash, "web", hold=8), serve(cluster, ash, "web")
    web = follow(cluster, ash).service("web")
    stopped.send_signal(SIGSTOP)
    expect_lasting(web, KEEPS_KEYS, READY)
    expect(web, OUT, READY)


def test_a_stopped_process_keeps_its_keys_if_a_move_could_lose_data(cluster):
    program = """import memberd, sys, time
cluster = memberd.connect(sys.argv[1])
kept = cluster.keep("memory", 0), cluster.keep("replicas", 0, take=id, copies=2)
own = cluster.shard("own-save", 0, load=lambda key: (0, 0), save=lambda key, value, old, new: None)
database = cluster.shard("database", 0, database=f"sqlite:///{sys.argv[2]}")
time.sleep(1)  # The library tells the agent in the background that this shard is recoverable.
print(flush=True)
time.sleep(600)"""
    ash = cluster.agent("ash")
    view = follow(cluster, ash)
    wanted = {"database": OUT, **dict.fromkeys(["own-save", "cpp", "memory", "replicas", "command"], KEEPS_KEYS)}
    for count in 1, 2:
        processes = [
            start(cluster, cluster.programs / "idle_shard", ash.runtime_dir, "cpp"),
            start(cluster, *ash.ctl_command("run", "--service", "command", "--", "sleep", "600")),
            python(cluster, "-c", program, ash.runtime_dir, cluster.folder / "db", stdout=subprocess.PIPE),
        ]
        processes[-1].stdout.readline()
        for name in wanted:
            expect(view.service(name), *[READY] * count)

    for process in processes:
        process.send_signal(SIGSTOP)
    for name, state in wanted.items():
        expect_lasting(view.service(name), READY, state, seconds=1)


def count_through_hangs(cluster, save_after_s, while_hung):
    nodes, ports = [cluster.agent("ash"), cluster.agent("birch")], cluster.ports[:2]
    script, database = SOURCES / "tests/services/programs/hanging_counter.py", cluster.folder / "db"
    web, counts = follow(cluster, nodes[0]).service("web"), iter(range(1, 9))
    for count, (node, port) in enumerate(zip(nodes, ports), 1):
        hanging = python(cluster, script, node.runtime_dir, port, database, save_after_s)
        expect(web, *[READY] * count)

    def send(port, path):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=LIMIT_S)
        cluster.callback(connection.close)
        connection.request("POST", path)
        return connection

    def count_all():
        values = {int(send(ports[0], f"/count/{key}").getresponse().read()) for key in KEYS}
        expect_safe(values == {next(counts)}, f"no change is lost: {values}")

    count_all()
    for begin, end in (
        (lambda: send(ports[1], "/hang"), database.with_suffix(".go").touch),
        (lambda: hanging.send_signal(SIGSTOP), lambda: hanging.send_signal(SIGCONT)),
    ):
        begin()
        expect_lasting(web, READY, while_hung, seconds=1)
        if while_hung == OUT:
            count_all()
        end()
        expect(web, READY, READY)
        count_all()


def test_a_peer_serves_the_keys_of_a_hung_loop_or_a_stopped_shard(cluster):
    count_through_hangs(cluster, 0, OUT)


def test_unsaved_changes_outlast_a_hung_loop_and_a_stop(cluster):
    count_through_hangs(cluster, 600, KEEPS_KEYS)


def test_a_loop_that_hangs_before_its_first_request_is_noticed(cluster):
    ash, script = cluster.agent("ash"), SOURCES / "tests/services/programs/hanging_counter.py"
    arguments = ash.runtime_dir, cluster.ports[0], cluster.folder / "db", 0
    start(cluster, "env", "HANGS_AT_START=1", f"PYTHONPATH={LIBRARY}", sys.executable, script, *map(str, arguments))
    expect_status(ash, 2, "its event loop hangs")


def test_a_member_of_join_gives_up_its_keys_while_all_its_programs_are_stopped(cluster):
    ash = cluster.agent("ash")
    view = follow(cluster, ash)
    program = f"""import memberd, os
os.environ["TMPDIR"] = "{cluster.folder}"
cluster = memberd.join("{cluster.folder.name}", seeds=["127.0.0.1:{cluster.seed_port}"], name="birch",
                       listen="127.0.0.1:{cluster.ports.pop()}")
for change in cluster.changes():
    if change.after and change.after.name == "birch":
        print(change.after.weight > 0, flush=True)"""
    outputs, programs = [cluster.folder / "first", cluster.folder / "second"], []
    for output in outputs:
        programs.append(python(cluster, "-c", program, stdout=cluster.enter_context(output.open("w"))))
        wait_until(output.read_text, "the program joins", LIMIT_S, 0.1)

    def owns_keys():
        return any(view.owner(key).name == "birch" for key in KEYS)

    wait_until(owns_keys, limit_s=LIMIT_S)
    programs[0].send_signal(SIGSTOP)
    assert not poll(lambda: not owns_keys(), 9, 0.1), "one program still runs"
    programs[1].send_signal(SIGSTOP)
    wait_until(lambda: not owns_keys(), "birch gives up its keys", LIMIT_S, 0.1)
    expect_status(ash, 1, f"birch has a stopped program: process {programs[0].pid}")
    programs[0].send_signal(SIGKILL)
    programs[1].send_signal(SIGCONT)
    wait_until(owns_keys, "birch takes its keys back", LIMIT_S, 0.1)
    wait_until(lambda: "False\nTrue" in outputs[1].read_text(), "its loop hears that they were away", LIMIT_S, 0.1)


def test_a_program_that_calls_exec_replaces_its_instances(cluster):
    ash = cluster.agent("ash")
    program = """import memberd, os, sys, time
cluster = memberd.connect(sys.argv[1])
mine = [cluster.serve("web", port, listens=f"127.0.0.1:{port}") for port in (1, 1, len(sys.argv))]
mine.append(cluster.serve("worker", 0))
if len(sys.argv) == 2:
    mine[0].drain()
    os.execv(sys.executable, [*sys.orig_argv, "again"])
print(*(one.number for one in mine), flush=True)
time.sleep(600)"""
    process = python(cluster, "-c", program, ash.runtime_dir, stdout=subprocess.PIPE)
    assert process.stdout.readline() == "1 2 4 2\n", "only those of the same port, not 0, are replaced"
    expect(follow(cluster, ash).service("web"), *[READY] * 4)


def run_scenarios(functions):
    logging.disable()
    programs = pathlib.Path(sys.argv[1]).resolve()
    names = sys.argv[2:] or [name for name in functions if name.startswith("test_")]
    clusters = [ProbeCluster(programs, {}, [free_port() for _ in range(PORTS_PER_SCENARIO)]) for _ in names]
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        return 0 if all(list(pool.map(passes, map(functions.get, names), clusters))) else 1


if __name__ == "__main__":
    sys.exit(run_scenarios(globals()))

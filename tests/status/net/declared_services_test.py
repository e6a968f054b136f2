"""The status compares what service files declare with what runs: situations that need real agents, but no systemd.

    declared_services_test.py MEMBERD MEMBERCTL SERVICE_EXAMPLE KEEP_ENDINGS [TEST]...

The tests mostly wait, so they run side by side, each with a cluster of its own. status/system/declared_units_test.py
has the other situations.
"""

import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time

import msgpack
import zmq

from tests.support import LIBRARY, SOURCES
from tests.support.loopback_cluster import PATIENCE_S, Machine, run_tests, until

MEMBERD, MEMBERCTL, SERVICE_EXAMPLE, KEEP_ENDINGS = sys.argv[1:5]


def runs(service, *names):
    return lambda status: any(one["service"] == service and one["runs"] == list(names) for one in status["services"])


def blames(*names, **fields):
    return lambda status: any(
        fault["members"] == list(names) and fields.items() <= fault.items() for fault in status["faults"]
    )


def test_the_only_db_is_gone(cluster):
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar")
    program = birch.declare("db")
    ash.expect(0, lambda status: runs("db", "birch")(status) and status["services"][0]["declared"] == ["birch"])

    birch.stop()
    program.kill()
    ash.expect(2, blames("birch", service="db"))
    ash.restart()
    ash.expect(2, blames("birch", service="db"))
    assert 'memberd_service_instances{service="db",state="ready"} 0\n' in ash.get("/metrics")
    assert 'memberd_service_down{service="db"} 1\n' in ash.get("/metrics")
    elm = Machine(cluster, "elm", lambda machine: "")  # It has never seen birch.
    elm.expect(2, blames("birch", service="db"))

    birch.start()  # but not its program
    for machine in (ash, birch):
        machine.expect(2, blames("birch", service="db", next="on birch: memberctl checks db"))
    birch.run_program("db")
    ash.expect(0, runs("db", "birch"))

    birch.stop()
    ash.restart()
    assert ash.ctl("forget", "BIRCH").returncode == 0
    for machine in (ash, cedar, elm):
        machine.expect(0, lambda status: not status["services"])


def test_an_instance_is_missing_until_its_file_is_removed(cluster):
    ash, birch = cluster.machines("ash", "birch")
    ash.declare("web")
    program = birch.declare("web")
    ash.expect(0, runs("web", "ash", "birch"))
    program.kill()
    program.wait()
    ash.expect(1, blames("birch", service="web"))
    (birch.files / "web.toml").unlink()
    birch.reload()
    ash.expect(0)


def test_leaving_for_good_ends_the_declaration(cluster):
    """memberctl also disables the unit, so failover/system/store_test.py runs the command itself."""
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar")
    birch.declare("db")
    ash.expect(0, lambda status: runs("db", "birch")(status) and status["services"][0]["declared"] == ["birch"])
    cedar.expect(0, lambda status: status["services"] and status["services"][0]["declared"] == ["birch"])
    cedar.stop()
    with zmq.Context() as context, context.socket(zmq.DEALER) as dealer:
        dealer.linger = 0
        dealer.connect(f"ipc://{birch.run}/control.sock")
        dealer.send(msgpack.packb([1, 1, "leave", {"for_good": 1}]))
        birch.agent.wait(PATIENCE_S)
    cedar.start()  # It has missed that, and still has the declaration.
    for machine in (ash, cedar):
        machine.expect(0, lambda status: status["members"] == 2 and not status["services"])


def test_a_member_may_be_absent_until_its_maintenance_expires(cluster):
    ash, birch, cedar, elm = machines = cluster.machines("ash", "birch", "cedar", "elm")
    for machine in machines:
        machine.declare("web")
    ash.expect(0, runs("web", "ash", "birch", "cedar", "elm"))
    assert elm.ctl("maintenance", "on").returncode == 0
    assert birch.ctl("maintenance", "on", "--for", "20s").returncode == 0
    assert ash.ctl("maintenance", "on", "--member", "cedar", "--for", "20s", "--force").returncode == 0
    until(lambda: (ash.folder / "data/declarations").read_text().count('"maintenance":true') == 3, ash.status)
    for machine in (birch, cedar, elm):
        machine.stop()
    ash.expect(1, lambda status: [fault["members"] for fault in status["faults"]] == [["birch"], ["cedar"]])


def test_declarations_that_cannot_be_saved_are_a_fault(cluster):
    ash, birch = cluster.machines("ash", "birch")
    obstacle = birch.folder / "data/declarations"
    until(obstacle.exists, birch.status)
    obstacle.unlink()
    obstacle.mkdir()
    ash.declare("db")
    ash.expect(1, blames("birch", next=f"on birch: df {birch.folder}/data"))
    obstacle.rmdir()
    ash.expect(0)
    assert '"db"' in obstacle.read_text()


def test_the_store_has_no_spare_and_then_no_quorum(cluster):
    """Other programs stand for etcd. Only their end matters."""
    ash, birch, cedar = machines = cluster.machines("ash", "birch", "cedar")
    etcd = [machine.declare("memberd-store", 'hold = "30d"\ntags = {id = "7"}\n') for machine in machines]
    until(
        lambda: 'memberd_service_instances{service="memberd-store",state="ready"} 3\n' in ash.get("/metrics"),
        ash.status,
    )
    until(
        lambda: (
            "cedar" in (ash.folder / "data/declarations").read_text()
            if (ash.folder / "data/declarations").exists()
            else False
        ),
        ash.status,
    )

    cedar.stop()
    for machine in (ash, birch):
        machine.stop(signal.SIGKILL)
    for machine in (ash, birch):
        machine.start()
    birch.expect(1, blames("cedar", next="memberctl store"))
    assert "\nmemberd_store_fault_level 1\n" in birch.get("/metrics")

    etcd[1].kill()
    etcd[1].wait()
    ash.expect(2, blames("birch", "cedar", next="memberctl store"))
    birch.run_program("memberd-store")
    cedar.start()
    ash.expect(0)


def test_a_service_file_does_not_apply(cluster):
    ash, birch = cluster.machines("ash", "birch")
    for service in ("wrong", "unreadable", "changed", "fine"):
        birch.declare(service)
    birch.declare("empty", 'check = ""\n')
    birch.declare("misplaced", '[tags]\ncheck = "false"\n')
    ash.expect(
        1,
        lambda status: all(
            runs(service, "birch")(status) for service in ("wrong", "unreadable", "changed", "misplaced")
        ),
    )
    good = {path: path.read_text() for path in birch.files.iterdir()}
    (birch.files / "wrong.toml").write_text("password = s3cret\n")
    (birch.files / "unreadable.toml").unlink()
    (birch.files / "unreadable.toml").mkdir()  # Root may read any file.
    for name in ("ignored.conf", "fine.toml~"):
        (birch.files / name).write_text('service = "other"\n')
    birch.reload()
    ash.expect(1, lambda status: len(status["faults"]) == 5)
    (birch.files / "changed.toml").write_text(good[birch.files / "changed.toml"] + "weight = 2\n")
    (birch.files / "fine.toml").write_text(good[birch.files / "fine.toml"] + "# a comment\n")

    status = ash.expect(1, lambda status: len(status["faults"]) == 6)
    named = sorted(
        pathlib.Path(fault["text"].split()[0]).name for fault in status["faults"] if fault["members"] == ["birch"]
    )
    assert named == ["changed.toml", "empty.toml", "ignored.conf", "misplaced.toml", "unreadable.toml", "wrong.toml"], (
        status
    )
    assert "s3cret" not in ash.get("/v1/overview")

    shutil.rmtree(birch.files)
    birch.reload()
    ash.expect(0, lambda status: not status["services"])
    birch.restart()  # Without the folder, no helper follows it.
    birch.files.mkdir()
    (birch.files / "fine.toml").write_text(good[birch.files / "fine.toml"])
    ash.expect(1, blames("birch", next="on birch: systemctl reload memberd"))
    birch.reload()
    ash.expect(0, runs("fine", "birch"))


def test_a_member_uses_an_unknown_key(cluster):
    def generate(folder):
        return json.loads(
            subprocess.run([MEMBERCTL, "--json", "keys", "generate", folder], capture_output=True, check=True).stdout
        )["id"]

    def with_keys(machine):
        shutil.copytree(cluster.folder / "keys", machine.folder / "keys")
        return f'keys = "{machine.folder}/keys"\n'

    first = generate(cluster.folder / "keys")
    ash, birch, _ = cluster.machines("ash", "birch", "cedar", settings=with_keys)
    second = generate(birch.folder / "keys")
    use = birch.folder / "keys/in-use"
    use.write_text(second + "\n")
    birch.reload()
    ash.expect(1, blames("birch", next="memberctl keys list"))
    use.write_text(first + "\n")
    birch.reload()
    ash.expect(0)


def test_a_member_flaps_and_owns_no_keys(cluster):
    ash, _, cedar = cluster.machines("ash", "birch", "cedar")

    def seen():
        return next(member for member in json.loads(ash.get("/v1/members")) if member["name"] == "cedar")

    for _ in range(6):
        cedar.agent.send_signal(signal.SIGSTOP)
        until(lambda: seen()["state"] == "dead", seen)
        cedar.agent.send_signal(signal.SIGCONT)
        until(lambda: seen()["state"] == "alive", seen)
        if seen()["weight"] == 0:
            break
    ash.expect(1, blames("cedar", next="on cedar: memberctl info"))


def test_a_program_ends_in_order_or_crashes(cluster):
    ash, birch = cluster.machines("ash", "birch")
    environment = {
        **os.environ,
        "MEMBERD_RUNTIME_DIR": str(birch.run),
        "PYTHONPATH": str(LIBRARY),
    }
    example = next(
        code
        for code in re.findall(r"(?s)```python\n(.*?)```", (SOURCES / "docs/LIBRARIES.md").read_text())
        if ".pick()" in code
    )
    for command in ([SERVICE_EXAMPLE], [sys.executable, "-B", "-c", example]):
        assert cluster.start(*command, env=environment).wait(PATIENCE_S) == 0
        time.sleep(2.5)  # The agent announces a crash within a second.
        assert ash.status()["exit"] == 0, (command, ash.status())
    cluster.start(sys.executable, "-B", "-c", example + "    1 / 0", env=environment)
    ash.expect(2, blames("birch", service="cache"))
    assert "did not answer" not in ash.ctl("why", "--service", "cache").stdout

    serve, keep = "memberd.connect().serve(name, 0)", "memberd.connect().keep(name, 0)"
    block = "with memberd.connect() as cluster: cluster.keep(name, 0); "
    in_loop = "async def main():\n {}\nasyncio.run(main())".format
    aio_block = "async with memberd.aio.connect() as cluster: await cluster.serve(name, 0); "
    orderly = [
        f"{keep}.stop()",
        block + "sys.exit()",
        f"{serve}; {keep}; os.kill(os.getpid(), 15); time.sleep(600)",
        in_loop(aio_block + "pass"),
    ]
    crashes = [
        f"{serve}; sys.exit('error')",
        f"{keep}; sys.exit('error')",
        block + "sys.exit('error')",
        in_loop(aio_block + "1 / 0"),
        in_loop("await (await memberd.aio.connect()).keep(name, 0); sys.exit('error')"),
    ]
    for kind, programs in ("orderly", orderly), ("crash", crashes):
        for number, program in enumerate(programs):
            code = f"import asyncio, os, sys, time, memberd.aio\nname = '{kind}-{number}'\n{program}"
            assert cluster.start(sys.executable, "-B", "-c", code, env=environment).wait(PATIENCE_S) in (
                (1,) if kind == "crash" else (0, -15)
            ), code
    # exit() joins no thread of a local Cluster.
    environment["TSAN_OPTIONS"] = os.environ.get("TSAN_OPTIONS", "") + ":report_thread_leaks=0"
    for way in "return", "sigterm", "exit", "exception":  # Each is the name of its service too.
        assert cluster.start(KEEP_ENDINGS, way, env=environment).wait(PATIENCE_S) in (0, -15), way
    crashed = {"cache", "exit", "exception", *(f"crash-{number}" for number in range(len(crashes)))}
    ash.expect(2, lambda status: {fault["service"] for fault in status["faults"]} == crashed)


def test_an_orderly_stop_just_after_a_restart_of_the_agent_is_no_crash(cluster):
    (ash,) = cluster.machines("ash")
    environment = {**os.environ, "MEMBERD_RUNTIME_DIR": str(ash.run), "PYTHONPATH": str(LIBRARY)}
    block = (
        "import memberd, signal, sys, time\nsignal.signal(signal.SIGUSR1, lambda *_: sys.exit())\n"
        "with memberd.connect() as cluster: cluster.serve('block', 0); time.sleep(600)"
    )
    programs = {
        "run": (
            signal.SIGTERM,
            cluster.start(MEMBERCTL, "run", "--service", "run", "--", "sleep", "600", env=environment),
        ),
        "block": (signal.SIGUSR1, cluster.start(sys.executable, "-B", "-c", block, env=environment)),
        "destructor": (signal.SIGUSR1, cluster.start(KEEP_ENDINGS, "sigusr1", env=environment)),
    }
    ash.expect(0, lambda status: all(runs(service, "ash")(status) for service in programs))
    ash.stop(signal.SIGUSR1)
    time.sleep(3.5)  # The programs now reconnect rarely.
    ash.start()
    for number, program in programs.values():
        program.send_signal(number)
    for _, program in programs.values():
        program.wait(PATIENCE_S)
    time.sleep(2.5)  # The agent announces a crash within a second.
    assert ash.status()["faults"] == [], ash.status()["faults"]


def test_an_instance_is_not_ready_before_its_program_listens(cluster):
    (ash,) = cluster.machines("ash")
    requests = {"plain": {}, "strict": {"strict_readiness": True}, "lenient": {"strict_readiness": False}}

    def states():
        return [one["state"] for service in requests for one in ash.instances(service)]

    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        for service, more in requests.items():
            reply = ash.send({"op": "serve", "service": service, "port": server.getsockname()[1], **more})
            assert reply["ok"] and ("ignored" in reply) == (service == "lenient"), reply
        until(lambda: len(states()) == len(requests), states)
        assert set(states()) == {"unhealthy"}, states()
        assert ash.instances("plain")[0]["reason"].startswith("it is starting")

        server.listen()
        until(lambda: set(states()) == {"ready"}, states)


def test_set_changes_an_instance_and_the_reply_names_what_it_ignores(cluster):
    ash, birch = cluster.machines("ash", "birch")

    def ask(op, **more):
        return ash.send({"op": op, "service": "kv", "number": 1, **more})

    def expect_instance(**wanted):
        until(
            lambda: any(wanted.items() <= one.items() for one in birch.instances("kv")), lambda: birch.instances("kv")
        )

    assert ask("serve", weight=2, tags={"a": "1"}, wieght=3, check=None, listens=["nowhere"])["ignored"] == [
        "wieght",
        "listens",
    ]
    assert ask("set", weight=0) == {"ok": True}
    expect_instance(weight=0, state="ready", tags={"a": "1"})
    assert ask("set", state="draining", weight=0.5, hold=9, tags={"b": "2"}) == {"ok": True}
    expect_instance(weight=0.5, state="draining", hold_s=9, tags={"b": "2"})

    for op, wrong, sentence in (
        ("set", {"weight": 101}, "weight must be"),
        ("set", {"weight": "1"}, "weight must be"),
        ("set", {"state": "ended", "weight": 1}, "state must be"),
        ("set", {"state": "ready", "tags": {"a": 1}}, "tags must be"),
        ("set", {"state": "ready", "for": -1}, "for must be"),
        ("set", {"wieght": 1}, "set needs"),
        ("serve", {"state": "draining", "for": 1e300}, "for must be"),
    ):
        assert ask(op, **wrong)["error"].startswith(sentence), wrong
    assert ask("set", hold=8, port=80, reason="without a state") == {"ok": True, "ignored": ["port", "reason"]}
    expect_instance(weight=0.5, state="draining", hold_s=8, tags={"b": "2"}, port=0)

    ash.restart()
    [kept] = ash.instances("kv")
    assert (kept["weight"], kept["hold_s"], kept["tags"]) == (0.5, 8, {"b": "2"}), kept
    assert ask("stop", hold=0) == {"ok": True, "ignored": ["hold"]}


def test_an_instance_shows_only_its_own_checks_and_tags(cluster):
    [ash] = cluster.machines("ash")
    for name, check in ("good", "true"), ("bad", "false"):
        program = cluster.start("sleep", "600")
        (ash.folder / f"{name}.pid").write_text(f"{program.pid}\n")
        (ash.files / f"{name}.toml").write_text(
            f'service = "web"\npid_file = "{ash.folder}/{name}.pid"\ncheck = "test ! -e {ash.folder}/sick || {check}"\n'
            'tags = {role = "front", "memberd.forward" = "1f", consul-id = "web-1"}\n'
        )
    ash.reload()

    def states():
        return sorted(instance["state"] for instance in json.loads(ash.ctl("services", "web", "--json").stdout or "[]"))

    until(lambda: states() == ["ready", "ready"], states)
    (ash.folder / "sick").touch()
    until(lambda: states() == ["ready", "unhealthy"], states)

    assert [report["source"] for report in ash.ask("checks") if "unhealthy" in report] == ["bad.toml"]
    assert "all the same" not in ash.ctl("checks").stdout
    table = ash.ctl("services", "web").stdout
    assert table.count("  role=front\n") == 2 and "memberd." not in table and "consul-" not in table, table
    assert all("memberd.forward" in instance["tags"] for instance in ash.ask("services", "web"))


def test_why_tells_the_truth_about_a_service_without_a_lease(cluster):
    ash, birch = cluster.machines("ash", "birch")
    for machine, running in (ash, ["ash"]), (birch, ["ash", "birch"]):
        machine.declare("web", f'check = "test ! -e {machine.folder}/sick"\n')
        ash.expect(0, runs("web", *running))
    assert ash.ctl("status").stderr == ""
    ash.restart()
    ash.expect(0, runs("web", "ash", "birch"))
    (birch.folder / "sick").touch()
    ash.expect(1, blames("birch", service="web"))

    said = ash.ctl("why", "--service", "web").stdout
    assert said.startswith("web is ready on ash.") and "birch/web/1 is unhealthy: its check fails" in said, said
    assert not re.search("ended|no longer|takes it", said), said
    assert [turn["end"] for turn in json.loads(ash.ctl("why", "--service", "web", "--json").stdout)["turns"]] == [
        None,
        None,
    ]
    assert ash.ctl("why", "web").stdout.startswith("web is ready on ash.")

    status, members = ash.ctl("status", "--wide"), ash.ctl("members", "--wide")
    assert (status.returncode, status.stderr.count("\n"), members.stderr) == (0, 1, ""), (status, members)
    assert "a monitor should run `memberctl` alone" in status.stderr

    (ash.files / "api.toml").write_text(f'service = "api"\npid_file = "{ash.folder}/none.pid"\n')
    ash.reload()
    ash.expect(2)
    said = ash.ctl("why", "--service", "api").stdout
    assert said == "api has no ready instance. No member serves api: it doesn't run on ash.\n", said


def test_a_proxy_without_its_agent_is_not_mistaken_for_other_keys(cluster):
    proxy = socket.create_server(("127.0.0.1", 0))
    cluster.connections.append(proxy)
    cluster.seed = proxy.getsockname()[1]

    def accept_and_close():
        with contextlib.suppress(OSError):
            while True:
                proxy.accept()[0].close()

    threading.Thread(target=accept_and_close, daemon=True).start()
    subprocess.run([MEMBERD, "--generate-key", cluster.folder / "keys"], stdout=subprocess.DEVNULL, check=True)
    ash = Machine(cluster, "ash", lambda machine: f'keys = "{cluster.folder}/keys"\n')
    text = ash.expect(3, lambda status: "key" in status["faults"][0]["text"])["faults"][0]["text"]
    assert "proxy" in text.partition("key")[0], text


def test_advice_can_be_typed(cluster):
    ash, birch = cluster.machines("ash", "Birch")
    hostile = "web;touch it's"
    assert birch.send({"op": "serve", "service": hostile, "state": "unhealthy"})["ok"]
    for name in ("x" * 600, "two\nlines"):
        assert not birch.send({"op": "report", "report": {"service": name, "outage": "exit code 1"}})["ok"]
    for levels in (20, 30000):
        assert not birch.send('{"op": "report", "report": {"a": ' + "[" * levels + "]" * levels + "}}")["ok"]
    assert birch.send({"op": "report", "report": {"service": "mail", "outage": "exit code 1"}})["ok"]
    status = ash.expect(2, lambda status: len(status["faults"]) == 2)
    assert [shlex.split(fault["next"])[-1] for fault in status["faults"]] == ["mail", hostile], status
    assert json.loads(birch.ctl("checks", "--json").stdout)

    assert json.loads(ash.ctl("why", "BIRCH", "--json").stdout)["name"] == "Birch"
    assert ash.ctl("ping", "birch").returncode == 0
    assert ash.ctl("drain", "mail", "--member", "birch", "--for", "1m", "--force").stderr.count("is listed here") == 0
    for words in (
        ["why", "birh"],
        ["ping", "birh"],
        ["forget", "birh"],
        ["maintenance", "on", "--member", "birh", "--for", "1m"],
    ):
        assert "did you mean Birch?" in ash.ctl(*words).stderr, words


def test_stalled_health_checks_are_a_fault(cluster):
    ash, birch = cluster.machines("ash", "birch")
    birch.declare("db")
    ash.expect(0, runs("db", "birch"))
    threads = pathlib.Path(f"/proc/{birch.agent.pid}/task").iterdir()
    [helper] = [int(pid) for thread in threads for pid in (thread / "children").read_text().split()]

    os.kill(helper, signal.SIGSTOP)
    try:
        ash.expect(1, lambda status: "health checks of birch don't run" in str(status))
        assert [report.get("stalled") for report in birch.ask("checks")] == [True]
    finally:
        os.kill(helper, signal.SIGCONT)
    ash.expect(0)


def test_the_tags_of_the_operator_come_first(cluster):
    ash, birch = cluster.machines("ash", "birch")
    birch.declare("db")
    ash.expect(0, runs("db", "birch"))
    until(lambda: "memberd-declares-1" in ash.get("/v1/members"), ash.status)
    assert birch.ctl("tags", "set", *(f"k{number}=v" for number in range(64))).returncode == 0
    assert birch.ctl("tags", "reset").returncode == 0
    until(lambda: "memberd-declares-1" in ash.get("/v1/members"), ash.status)


if __name__ == "__main__":
    run_tests(globals(), sys.argv[5:], MEMBERD, MEMBERCTL)

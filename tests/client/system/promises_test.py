"""Checks the promises of docs/LIBRARIES.md on C++, Python with threads and asyncio, and Go.

    promises_test.py PROGRAMS GO_FOLDER [SCENARIO...]

PROGRAMS has memberd, memberctl and subscriber_probe. A scenario judges what the probes' loops and callbacks have
received. Each has agents of its own, so they wait side by side.
"""

import collections
import concurrent.futures
import http.server
import pathlib
import subprocess
import sys
import threading
import time
import traceback
from signal import SIGCONT, SIGKILL, SIGSTOP, SIGUSR1

from tests.client.system.probe_cluster import LIMIT_S, ProbeCluster, probe_commands
from tests.support.halts import are_cores_local, dumping_core, frozen, own_group
from tests.support.instances import start
from tests.support.ports import free_port
from tests.support.service_events import overflow_event_queues
from tests.support.waits import poll, wait_until

VISITOR, RESIDENT = 8, 9  # the numbers of the test's own instances
PORTS_PER_SCENARIO = 5
STOPPED = "its process {pid} is stopped"


def visit(cluster, node):
    """Another instance takes keys, and ends."""
    cluster.offer(node, VISITOR)
    cluster.withdraw(node, VISITOR)


def expect_moves_of_visit(cluster, ring_count):
    cluster.expect("gets each ring", lambda probe: len(probe.got("ring", "next")) == ring_count)

    def away(probe):
        return probe.keys_of(probe.name("ash", VISITOR), -2) & probe.keys_of(probe.name("ash"))

    cluster.expect("gets just the keys that were away", lambda probe: set() != away(probe) == probe.keys("came"))
    cluster.check("has heard them leave", lambda probe: away(probe) <= probe.keys("left"))


def expect_all_keys_anew(cluster):
    cluster.expect("gets all its keys anew", lambda probe: probe.own <= probe.keys("came"))
    cluster.expect("begins again with an empty ring", lambda probe: probe.got("ring", "new"))


def make_busy(cluster, node):
    time.sleep(1)  # The last of the first moves may have none of the keys that a probe prints.
    cluster.tell("block")
    cluster.offer(node, RESIDENT, weight=0.2)
    cluster.expect("is busy", lambda probe: probe.got("busy"))


def serve_beside_birch(cluster, settings="", command="serve"):
    birch = cluster.agent("birch", settings)
    cluster.offer(birch)
    ash = cluster.agent("ash", settings)
    cluster.await_state(ash, "birch", "alive")
    cluster.serve(command)
    return ash, birch


def expect_out(cluster, node, reason):
    """The probes' instances lose their requests and keys. `reason` may have the field {pid}."""

    def is_out(probe):
        shown = [(one["state"], one["weight"], one["reason"]) for one in node.instances(probe.library)]
        return ("unhealthy", 0, reason.format(pid=probe.process.pid)) in shown

    cluster.expect("loses its requests and keys", is_out)


def expect_keys_back(cluster):
    cluster.expect("gets its keys again", lambda probe: probe.own == probe.keys("came"))
    cluster.check("has heard them leave", lambda probe: probe.own == probe.keys("left"))


def test_a_starting_agent_is_awaited(cluster):
    cluster.ports.pop()  # The seed is down, so the agent holds back its answers for 3 s.
    ash = cluster.agent("ash")
    cluster.start_probes(timeout_s=1.5)
    commands = [
        start(cluster, *ash.ctl_command("--timeout", "1.5", *words), stdout=subprocess.PIPE)
        for words in (["members"], ["events", "--snapshot"])
    ]
    cluster.expect("has a result", lambda probe: probe.lines())
    cluster.expect("connects", lambda probe: probe.got("connected"), 10)
    for command in commands:
        assert command.stdout.readline(), f"{command.args} waits too"


def test_an_absent_or_frozen_agent_is_an_error(cluster):
    cluster.start_probes(timeout_s=1)
    cluster.expect("finds no agent", lambda probe: "no agent answers" in " ".join(probe.last("failed")))
    cluster.ports.pop()
    ash = cluster.agent("ash")
    ash.agent.send_signal(SIGSTOP)
    cluster.start_probes(timeout_s=1)
    cluster.expect("gives up", lambda probe: "no agent answers" in " ".join(probe.last("failed")))


def test_a_loop_gets_joins_deaths_and_leaves(cluster):
    cluster.start_probes()
    time.sleep(2)  # The agent may come after its programs.
    cluster.agent("ash")
    cluster.expect("connects", lambda probe: probe.got("member"))
    birch, cedar, _ = map(cluster.agent, ("birch", "cedar", "elm"))
    cluster.offer(cedar)
    cluster.expect("gets the joins", lambda probe: probe.got("member", "birch") and probe.got("member", "elm"))
    cluster.expect("gets the instance", lambda probe: probe.got("instance", probe.name("cedar"), "started"))
    cedar.stop_agent(SIGKILL)
    cluster.expect("gets the death", lambda probe: probe.got("member", "cedar", "dead"))
    cluster.expect("gets the instance's end", lambda probe: probe.got("instance", probe.name("cedar"), "ended"))
    birch.stop_agent()
    cluster.expect("gets the leave", lambda probe: probe.got("member", "birch", "left"))


def test_the_moves_of_members_add_up_to_the_owners(cluster):
    ash = cluster.agent("ash")
    cluster.follow()
    cluster.expect_owners(ash, "ash")
    birch = cluster.agent("birch")
    cluster.expect_owners(ash, "ash", "birch")
    cedar = cluster.agent("cedar", "weight = 2")
    cluster.expect_owners(ash, "ash", "birch", "cedar")
    cedar.stop_agent(SIGKILL)
    cluster.expect_owners(ash, "ash", "birch")
    birch.stop_agent()
    cluster.expect_owners(ash, "ash")


def test_a_loop_gets_the_members_that_differ_after_a_crash(cluster):
    birch, cedar, ash = map(cluster.agent, ("birch", "cedar", "ash"))
    cluster.follow()
    cluster.expect_owners(ash, "ash", "birch", "cedar")
    cluster.mark()
    ash.stop_agent(SIGKILL)
    cedar.stop_agent()
    cluster.await_state(birch, "cedar", "left")
    cluster.agent("elm")
    cluster.await_state(birch, "elm", "alive")
    ash.start_agent()
    cluster.expect_owners(ash, "ash", "birch", "elm")
    cluster.check("gets the leave", lambda probe: probe.got("member", "cedar", "left"))
    cluster.check("gets no other move", lambda probe: {words[0] for words in probe.got("moved")} == {"cedar", "elm"})


def test_a_busy_loop_gets_the_moves_of_each_ring(cluster):
    ash = cluster.agent("ash")
    cluster.serve()
    make_busy(cluster, ash)
    visit(cluster, ash)
    time.sleep(1)
    cluster.tell("resume")
    expect_moves_of_visit(cluster, ring_count=3)


def test_a_paused_process_gets_the_moves_of_each_ring(cluster):
    ash = cluster.agent("ash")
    cluster.serve()
    cluster.signal_probes(SIGSTOP)
    visit(cluster, ash)  # After 5 s, the visitor would get all keys.
    time.sleep(7)  # longer than a library waits for a heartbeat
    cluster.signal_probes(SIGCONT)
    expect_moves_of_visit(cluster, ring_count=2)


def test_a_stopped_process_loses_its_keys_and_hears_of_that(cluster):
    _, birch = serve_beside_birch(cluster)
    cluster.signal_probes(SIGSTOP)
    expect_out(cluster, birch, STOPPED)
    cluster.signal_probes(SIGCONT)
    expect_keys_back(cluster)


def test_a_frozen_or_dumping_process_counts_as_stopped(cluster):
    _, birch = serve_beside_birch(cluster)
    pids = [probe.process.pid for probe in cluster.probes]
    for version in [2, 1] if own_group(1) else [2]:
        with frozen(pids, version):
            expect_out(cluster, birch, STOPPED)
        expect_keys_back(cluster)
        cluster.mark()
    if not are_cores_local():
        print("[  SKIPPED ] the core dump, because this machine's core_pattern names a program or a folder")
        return
    with dumping_core(pids):
        expect_out(cluster, birch, STOPPED)


def test_a_rate_limiter_leaves_the_verdict_of_a_check(cluster):
    status, counts = 200, collections.Counter()

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            answer = status
            self.wfile.write(f"HTTP/1.0 {answer} X\r\n\r\n".encode())
            counts[self.path, answer] += 1

    def expect_shown(result, reason):
        def is_shown(probe):
            checks = [check for report in ash.ask("checks", probe.library) for check in report["checks"]]
            return [(check["result"], check["reason"]) for check in checks] == [(result, reason)]

        cluster.expect(f"has {result} in `memberctl checks`", is_shown)

    def await_refusals(count):
        counts.clear()
        cluster.expect("is checked on", lambda probe: counts[f"/{probe.library}", 429] >= count)

    server = cluster.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    cluster.callback(server.shutdown)
    ash, birch = serve_beside_birch(cluster, command=f"serve={server.server_port}")
    cluster.expect("passes its check", lambda probe: counts[f"/{probe.library}", 200] >= 2)
    status = 429
    await_refusals(4)  # Three failures would be enough.
    cluster.check("stays ready", lambda probe: {one["state"] for one in ash.instances(probe.library)} == {"ready"})
    cluster.check("keeps its keys", lambda probe: not probe.got("left"))
    expect_shown("passed", "status 429 changes no result; answer 503 to fail")
    status = 503
    expect_out(cluster, birch, "its check fails: status 503")
    status = 429
    await_refusals(2)
    expect_out(cluster, birch, "its check fails: status 503")
    expect_shown("failed", "status 429 changes no result; before: status 503")
    status = 200
    expect_keys_back(cluster)
    expect_shown("passed", "")


def test_short_pauses_of_a_process_move_no_key(cluster):
    serve_beside_birch(cluster)
    for _ in range(4):
        cluster.signal_probes(SIGSTOP)
        time.sleep(2)
        cluster.signal_probes(SIGCONT)
        cluster.tell("owners")
    cluster.check("keeps its keys", lambda probe: not probe.got("left") and not probe.got("came"))


def test_only_the_loop_that_is_too_far_behind_begins_again(cluster):
    ash = cluster.agent("ash")
    cluster.serve()
    make_busy(cluster, ash)
    for visits in range(1, 36):
        visit(cluster, ash)
        if visits % 7 == 0:
            cluster.expect("keeps up in its other loop", lambda probe: len(probe.got("ring", "next")) == 1 + 2 * visits)
    cluster.offer(ash, VISITOR)
    cluster.expect("has the last ring", lambda probe: probe.name("ash", VISITOR) in probe.owners())
    cluster.tell("resume")
    cluster.expect("gets all its keys anew", lambda probe: probe.keys("came") == probe.keys_of(probe.name("ash")))
    cluster.check("goes on in its other loop", lambda probe: not probe.got("ring", "new"))
    cluster.check(  # Go has only the loop over rings.
        "gets the keys that have left",
        lambda probe: probe.library == "go" or probe.keys("left") == probe.own - probe.keys("came"),
    )


def test_lost_events_make_all_keys_new(cluster):
    ash = cluster.agent("ash")
    cluster.serve()
    cluster.signal_probes(SIGSTOP)
    overflow_event_queues(ash.runtime_dir)
    visit(cluster, ash)
    time.sleep(2)
    cluster.signal_probes(SIGCONT)
    expect_all_keys_anew(cluster)


def test_a_restart_within_the_grace_moves_no_key(cluster):
    ash, _ = serve_beside_birch(cluster, "restart_grace = 120")
    ash.stop_agent(SIGUSR1)
    time.sleep(26)  # too long for the default grace
    ash.start_agent()
    cluster.expect("follows the new agent", lambda probe: probe.last("problem") == ["none"])
    time.sleep(3)
    cluster.check("gets no move and no ring", lambda probe: not any(map(probe.got, ("came", "left", "ring"))))


def test_a_restart_beyond_the_grace_makes_all_keys_new(cluster):
    ash, _ = serve_beside_birch(cluster, "restart_grace = 3")
    ash.stop_agent(SIGUSR1)
    time.sleep(8)
    ash.start_agent()
    expect_all_keys_anew(cluster)


def test_a_return_before_the_program_has_reconnected_makes_all_keys_new(cluster):
    ash, birch = serve_beside_birch(cluster)
    birch.agent.send_signal(SIGSTOP)  # It can't acknowledge the announcement.
    ash.stop_agent(SIGUSR1)
    birch.agent.send_signal(SIGCONT)
    cluster.signal_probes(SIGSTOP)
    ash.start_agent()
    poll(lambda: "back in contact" in ash.log.read_text(), 1.5, 0.05)  # A pause of 3 s would count by itself.
    cluster.signal_probes(SIGCONT)
    expect_all_keys_anew(cluster)


def test_a_pause_across_a_restart_makes_all_keys_new(cluster):
    ash = cluster.agent("ash")
    cluster.serve()
    cluster.signal_probes(SIGSTOP)
    ash.stop_agent(SIGUSR1)
    ash.start_agent()
    visit(cluster, ash)
    time.sleep(4)
    cluster.signal_probes(SIGCONT)
    expect_all_keys_anew(cluster)


def test_a_false_death_makes_all_keys_new(cluster):
    ash, birch = serve_beside_birch(cluster)
    cluster.await_state(cluster.agent("cedar"), "ash", "alive")
    ash.agent.send_signal(SIGSTOP)
    cluster.await_state(birch, "ash", "dead")
    ash.agent.send_signal(SIGCONT)
    expect_all_keys_anew(cluster)


def test_the_end_of_a_hold_is_a_change_of_the_ring(cluster):
    ash = cluster.agent("ash")
    cluster.offer(ash, RESIDENT)
    cluster.offer(ash, VISITOR, hold=4)
    cluster.follow()
    cluster.expect("has both", lambda probe: len(probe.owners()) == 2 == len(probe.got("instance")))
    cluster.mark()
    cluster.withdraw(ash, VISITOR)
    cluster.expect("gets the end of the hold", lambda probe: probe.owners() == {probe.name("ash", RESIDENT)})
    time.sleep(1)
    cluster.expect(
        "gets one item in each loop", lambda probe: len(probe.got("instance")) == 1 == len(probe.got("ring"))
    )


def test_a_program_is_told_of_a_stale_view_and_its_end(cluster):
    ash = cluster.agent("ash")
    cluster.follow()
    for number, mend in (SIGKILL, ash.start_agent), (SIGSTOP, lambda: ash.agent.send_signal(SIGCONT)):
        ash.agent.send_signal(number)
        cluster.expect("is told of the silence", lambda probe: probe.last("problem") == ["silent"])
        mend()
        cluster.expect("is told of its end", lambda probe: probe.last("problem") == ["none"])


def expect_keys_given_up(cluster):
    cluster.expect("gives up its keys", lambda probe: probe.owners() == {probe.name("birch")})
    cluster.expect("hears them leave", lambda probe: probe.own == probe.keys("left"))
    cluster.expect("leaves the members' ring", lambda probe: set(probe.moved_owners()) == {"birch"})


def test_a_program_without_its_agent_gives_up_its_keys_while_a_peer_runs(cluster):
    ash, birch = serve_beside_birch(cluster)
    ash.stop_agent(SIGKILL)
    expect_keys_given_up(cluster)
    birch.stop_agent(SIGKILL)
    expect_keys_back(cluster)


def test_a_service_with_handoffs_keeps_its_ring_without_the_agent(cluster):
    ash, _ = serve_beside_birch(cluster)
    cluster.offer(ash, RESIDENT, weight=0, keys={"run": 1})
    cluster.expect("gets the instance", lambda probe: probe.got("instance", probe.name("ash", RESIDENT), "started"))
    ash.stop_agent(SIGKILL)
    cluster.expect("leaves the members' ring", lambda probe: set(probe.moved_owners()) == {"birch"})
    time.sleep(1)
    cluster.check("keeps its keys", lambda probe: not probe.keys("left"))


def test_a_program_with_a_frozen_agent_gives_up_its_keys_only_after_the_takeover(cluster):
    ash, birch = serve_beside_birch(cluster)
    ash.agent.send_signal(SIGSTOP)
    time.sleep(10)  # The only peer waits for 13 s.
    cluster.check("keeps its keys", lambda probe: not probe.keys("left"))
    expect_keys_given_up(cluster)
    cluster.await_state(birch, "ash", "dead")
    ash.agent.send_signal(SIGCONT)
    expect_keys_back(cluster)


def test_an_announced_restart_costs_no_key_before_its_grace_ends(cluster):
    ash, _ = serve_beside_birch(cluster, "restart_grace = 12")
    ash.stop_agent(SIGUSR1)
    time.sleep(11)
    cluster.check("gets no ring", lambda probe: not probe.got("ring"))
    expect_keys_given_up(cluster)


def crash_and_find_no_peer(cluster):
    ash, birch = serve_beside_birch(cluster)
    ash.stop_agent(SIGKILL)
    birch.agent.send_signal(SIGSTOP)
    ash.start_agent()
    cluster.expect("gets all its keys anew", lambda probe: probe.own <= probe.keys("came"))
    return birch


def test_the_view_stays_until_a_crashed_agent_has_a_peer(cluster):
    crash_and_find_no_peer(cluster).agent.send_signal(SIGCONT)
    time.sleep(13)
    cluster.check("never loses birch", lambda probe: all(probe.name("birch") in ring for ring in probe.got("ring")))
    cluster.check("gets no end", lambda probe: not probe.got("instance", probe.name("birch"), "ended"))
    expect_all_keys_anew(cluster)


def test_the_view_stays_for_10_s_if_a_crashed_agent_finds_no_peer(cluster):
    crash_and_find_no_peer(cluster)
    cluster.expect("gives up birch's instance", lambda probe: probe.owners() == {probe.name("ash")})

    def kept_s(probe):
        times = [float(line[0]) for line in probe.lines() if line[1:2] == ["ring"]]
        return times[-1] - times[0]

    cluster.check("has kept it for 10 s", lambda probe: 8 < kept_s(probe) < 14)
    cluster.expect("gives up birch", lambda probe: probe.got("member", "birch", "forgotten"))
    cluster.check("gets its death first", lambda probe: probe.got("member", "birch", "dead"))
    cluster.expect("gets its keys", lambda probe: set(probe.moved_owners()) == {"ash"})
    cluster.expect("is told that its agent is alone", lambda probe: probe.got("problem", "alone"))


def test_an_instance_that_stops_while_its_agent_is_away_is_gone(cluster):
    ash = cluster.agent("ash")
    cluster.serve()
    ash.stop_agent(SIGUSR1)
    cluster.tell("stop")
    ash.start_agent()
    cluster.expect("leaves no instance", lambda probe: probe.owners() == {"-"})


def test_the_latest_tags_reach_all_members_and_outlast_the_agent(cluster):
    ash, birch = serve_beside_birch(cluster)

    def expect_load(value):
        cluster.expect(f"gets the load {value}", lambda probe: probe.last("load", probe.name("ash")) == [value])

        def tags():
            members = {one["name"]: one for one in birch.ask("members") or ()}
            return [one["tags"] for one in members.get("ash", {}).get("services", ())]

        wait_until(lambda: tags() == [{"load": value}] * len(cluster.probes), lambda: f"{value}: {tags()}", LIMIT_S, 1)

    cluster.tell("load=1")
    expect_load("1")
    cluster.tell("load=" + "9" * 600)
    cluster.check("is told the limit", lambda probe: "512" in probe.last("refused"))
    cluster.check("gets no move and no ring", lambda probe: not any(map(probe.got, ("came", "left", "ring"))))

    ash.stop_agent(SIGKILL)
    cluster.await_state(birch, "ash", "dead")
    pathlib.Path(ash.runtime_dir, "services").unlink(missing_ok=True)  # Only the libraries know the tags now.
    cluster.tell("load=" + "9" * 600)  # Go leaves the limits to the agent.
    cluster.check("is told the limit again", lambda probe: probe.library == "go" or len(probe.got("refused")) == 2)
    ash.start_agent()
    expect_load("1")

    ash.stop_agent(SIGUSR1)
    cluster.tell("loads=20")  # If each call waited 5 s for the agent, that would take longer than LIMIT_S.
    ash.start_agent()
    expect_load("20")


def test_one_string_may_have_several_seeds(cluster):
    absent = cluster.ports.pop(0)
    cluster.agent("ash")
    cluster.start_probes(seeds=f"127.0.0.1:{absent}, 127.0.0.1:{cluster.seed_port},")
    cluster.expect("joins by the second seed", lambda probe: probe.got("member", "ash", "alive"))
    for probe in cluster.probes:
        probe.process.stdin.close()  # The probe then ends the agent that it has started.
    cluster.expect("leaves", lambda probe: probe.process.poll() == 0)


def test_a_failed_serve_leaves_no_instance(cluster):
    ash = cluster.agent("ash")
    cluster.start_probes(timeout_s=10)  # In Go, this is also the timeout of Serve.
    cluster.expect("connects", lambda probe: probe.got("ring"))
    ash.agent.send_signal(SIGSTOP)
    cluster.tell("serve", "refused")
    time.sleep(6)  # longer than a library waits for the confirmation of a stop
    ash.agent.send_signal(SIGCONT)
    cluster.tell("serve", "served")
    time.sleep(3)
    cluster.expect("has one instance", lambda probe: probe.owners() == set(probe.last("served")))


def test_services_without_a_reference_cost_nothing(cluster):
    ash = cluster.agent("ash")
    cluster.follow()
    cluster.tell("lookup")
    before = {probe: probe.memory_mib() for probe in cluster.probes}
    cluster.tell("lookup")
    cluster.tell("lookup")
    cluster.check("needs no more memory", lambda probe: probe.memory_mib() < before[probe] + 8)
    cluster.offer(ash)
    cluster.expect("still follows its own service", lambda probe: probe.owners() == {probe.name("ash")})


def passes(scenario, cluster):
    try:
        with cluster:
            scenario(cluster)
    except Exception:
        print(f"FAILED {scenario.__name__}\n{traceback.format_exc()}", flush=True)
        return False
    print(f"ok {scenario.__name__}", flush=True)
    return True


def run(programs, commands, names):
    names = names or [name for name in globals() if name.startswith("test_")]
    results = []
    with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
        for number, name in enumerate(names):
            cluster = ProbeCluster(programs, commands, [free_port() for _ in range(PORTS_PER_SCENARIO)])
            results.append(pool.submit(passes, globals()[name], cluster))
            # The first scenario has short timeouts, so it runs alone. The others don't all start their probes at once.
            concurrent.futures.wait(results[-1:], 1 if number else LIMIT_S)
    return 0 if all(result.result() for result in results) else 1


def main():
    programs = pathlib.Path(sys.argv[1]).resolve()
    return run(programs, probe_commands(programs, sys.argv[2]), sys.argv[3:])


if __name__ == "__main__":
    sys.exit(main())

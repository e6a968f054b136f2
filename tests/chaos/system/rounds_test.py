"""memberd-chaos with several victims and with rounds: each round finds its victims, and none of them stays down.

    rounds_test.py PROGRAMS [FUNCTION]

Needs root and nftables.
"""

import json
import os
import pathlib
import pty
import shutil
import signal
import subprocess

from tests.chaos.system.local_cluster import (
    NODES,
    PROGRAMS,
    ROOT,
    TOOL,
    begin,
    refused,
    rounds,
    rules,
    run_trials,
    serve,
    start,
    start_three,
    states,
    tool,
    victims,
)
from tests.chaos.system.trials import texts
from tests.support import SOURCES
from tests.support.agents import launch_agent
from tests.support.commands import must, run
from tests.support.machines import until
from tests.support.page_steps import steps

LONG_FAULTS = "kill --every 1h", "kill --down-for 1h", "freeze --for 1h", "cut --for 1h"


def start_five():
    return *start_three(), start("elm", 4), start("fir", 5)


def names(document):
    return [victim["name"] for victim in document["victims"]]


def agent_states():
    """As the kernel sees them: T is frozen."""
    return [state[0] for state in run("ps", "-C", "memberd", "-o", "stat=")[1].split() if state[0] != "Z"]


def is_child_of_wrapper(node):
    agent = int(pathlib.Path(node.runtime_dir, "lock").read_text())
    return int(must("ps", "-o", "ppid=", agent)) == node.agent.pid


def patient_parent():
    """A wrapper that restarts its agent only when the test has created a file."""
    return ["sh", "-c", f'while :; do "$@"; until rm {ROOT}/restart 2>/dev/null; do sleep 0.2; done; done', "sh"]


def await_whole_cluster():
    until(lambda: len(found := agent_states()) == len(NODES) and "T" not in found, "all agents run", 60)
    until(lambda: not any(map(rules, NODES)), "no member is cut off", 60)
    until(lambda: run(*tool("kill --dry-run"))[0] == 0 and states(NODES[0]) == ["alive"] * len(NODES), "all live", 90)


def trial_random_kills_go_on_and_the_seed_repeats_victims_and_pauses():
    start_five()
    [recipe] = (one.commands for one in steps("GAME_DAY.md") if "memberd-chaos kill --random --count 2" in one.commands)
    command = f"{recipe.removeprefix('memberd-chaos ')} --every 100ms..900ms --rounds 2 --seed 7"
    *played, summary = rounds(command)
    assert [len(set(names(one)) - {"ash"}) for one in played] == [2, 2] and summary["rounds"] == {"done": 2}
    assert all(f"{name} is dead" in texts(one, "member") for one in played for name in names(one))
    assert all(abs(one["keys_moved"] - sum(each["share"] for each in one["victims"])) < 0.01 for one in played)
    assert summary["death_known_s"]["median"] < summary["as_before_s"]["median"] and summary["other_deaths"] == []
    assert states(NODES[0]) == ["alive"] * 5 and 0.1 <= played[1]["pause_s"] <= 0.9

    again = rounds(f"{command} --down-for 0s")[:2]
    assert [(names(one), one["pause_s"]) for one in again] == [(names(one), one["pause_s"]) for one in played]


def trial_victims_are_named_or_counted_and_a_released_seed_keeps_its_victims():
    _, birch, cedar, *_ = start_five()
    serve(birch, "mail"), serve(cedar, "mail")
    assert victims("--victims CEDAR birch cedar") == victims("--service mail --count 100%") == ["birch", "cedar"]
    assert len(victims("--random --count 40%")) == 2
    assert victims("--random --count 4") == ["birch", "cedar", "elm", "fir"]
    assert "mail loses its last ready instance" in must(*tool("freeze --victims birch cedar --dry-run"))
    refused("kill --victims birch oak", "no member named oak")
    refused(
        "kill --victims birch cedar --at-most 1 --every 0s --rounds 2",
        "there are 2 victims, but --at-most allows only 1",
    )
    refused("kill --service mail --count 3", "only birch and cedar can be chosen")
    for all_five in "--random --count 5", "--random --count 100% --every 0s", "--victims ash birch cedar elm fir":
        refused(f"kill {all_five}", "no member would be left alive")

    *played, _ = rounds("freeze --random --for 0s --every 0s..10ms --rounds 4 --seed 7")
    assert [name for one in played for name in names(one)] == ["elm", "cedar", "fir", "birch"], "a seed fixes them"


def trial_a_victim_stays_down_until_the_next_round_and_ctrl_c_starts_it_and_gives_a_report():
    ash, _, _, elm = *start_three(), start("elm", 4)
    process = begin("kill --victims birch cedar --every 1h..2h --max-outage 0s", "The next round is due")
    elm.agent.kill()
    until(lambda: states(ash) == ["alive", "dead", "dead", "dead"], "only ash is alive", 90)
    os.killpg(process.pid, signal.SIGINT)
    said = process.communicate()[0]
    assert process.returncode == 130 and len(agent_states()) == 3, said
    assert "    1  birch, cedar" in said and "weren't victims: elm.\n" in said, said
    assert said.endswith("\n1 round: 1 survived.\n"), said


def trial_the_summary_has_a_death_in_a_pause_and_an_interrupted_first_round():
    ash, _, cedar = start_three()
    process = begin("freeze --member birch --for 1h --every 1h", "birch is frozen")
    process.terminate()
    said = process.communicate()[0]
    assert "  interrupted\n" in said and "\n0 rounds: " in said, said

    await_whole_cluster()
    process = begin("freeze --member birch --for 0s --every 1h..2h --json", "The next round is due")
    cedar.agent.kill()
    until(lambda: ash.member("cedar")["state"] == "dead", "cedar is dead", 90)
    process.terminate()
    assert json.loads(process.communicate()[0].splitlines()[-1])["other_deaths"] == ["cedar"]


def trial_the_summary_goes_to_stderr_if_ctrl_c_has_also_ended_the_reader_of_stdout():
    start_three()
    for fault, line, row in (
        ("kill --every 1h..2h", "The next round is due", "done"),
        ("freeze --for 1h --every 1h", "birch is frozen", "interrupted"),
    ):
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
        process = subprocess.Popen(tool(f"{fault} --member birch --yes"), text=True, **pipes)
        assert any(line in said for said in process.stdout)
        process.stdout.close(), process.send_signal(signal.SIGINT)
        said = process.stderr.read()
        assert process.wait() == 128 + signal.SIGPIPE and f"  {row}\n" in said and "repeats this run" in said, said
        await_whole_cluster()


def trial_a_closed_terminal_repairs_all_victims():
    start_three(), start("elm", 4)
    for fault in LONG_FAULTS:
        terminal, device = pty.openpty()
        command = ["setsid", "--ctty", *tool(f"{fault} --victims birch cedar --yes")]
        process = subprocess.Popen(command, stdin=device, stdout=device, stderr=device)
        os.close(device)
        with open(terminal) as screen:
            assert any(" s  cedar is " in line for line in screen)
        assert process.wait(60) == 128 + signal.SIGHUP, fault
        await_whole_cluster()


def trial_a_failure_of_one_injector_repairs_the_other_victims():
    start_three(), start("elm", 4)
    for fault in LONG_FAULTS[1:]:
        process = begin(f"{fault} --victims birch cedar", " s  cedar is ")
        os.kill(int(must("pgrep", "--newest", "--full", "memberd-injector")), signal.SIGTERM)
        said = process.communicate(timeout=60)[0]
        assert process.returncode == 1 and "has ended the fault early" in said, said
        await_whole_cluster()


def trial_a_victim_that_cannot_be_started_does_not_keep_another_down():
    ash, _ = start("ash", 1), start("birch", 2, program=shutil.copy(PROGRAMS / "memberd", ROOT))
    start("cedar", 3), start("elm", 4)
    process = begin("kill --victims birch cedar --every 0s --rounds 2", "cedar is killed")
    (ROOT / "memberd").unlink()
    said = process.communicate(timeout=120)[0]
    assert process.returncode == 1 and "birch: the repair has failed" in said, said
    until(lambda: ash.member("cedar")["state"] == "alive", "cedar is back", 60)


def trial_a_parent_restarts_its_agent_itself_also_after_an_early_ctrl_c():
    start("ash", 1)
    birch = start("birch", 2, wrapper=["sh", "-c", 'while :; do "$@"; sleep 0.3; done', "sh"])
    assert rounds("kill --victims birch --every 0s --rounds 2")[-1]["rounds"] == {"done": 2}
    process = begin("kill --victims birch --every 1h", "birch is killed")
    process.terminate(), process.communicate()
    await_whole_cluster()
    assert is_child_of_wrapper(birch)


def trial_a_slow_parent_also_restarts_the_victim_of_the_last_round():
    start("ash", 1), start("cedar", 2)
    birch = start("birch", 3, wrapper=["sh", "-c", 'while :; do "$@"; sleep 6; done', "sh"])
    assert rounds("kill --victims birch --every 15s --rounds 2")[-1]["rounds"] == {"done": 2}
    assert is_child_of_wrapper(birch)


def trial_a_command_of_0_12_leaves_the_start_to_a_parent_however_slow():
    ash, _ = start("ash", 1), start("cedar", 2)
    birch = start("birch", 3, wrapper=patient_parent())

    def let_parent_restart():
        assert len(agent_states()) == 2, "the tool has started birch"
        (ROOT / "restart").touch()
        await_whole_cluster()
        assert is_child_of_wrapper(birch)

    process = begin("kill --member birch --every 1h", "birch is killed")
    process.send_signal(signal.SIGINT), process.communicate()
    let_parent_restart()

    process = begin("kill --member birch --every 10s --rounds 2", "If birch stays down")
    assert ash.member("birch")["state"] == "dead"
    let_parent_restart()
    said = process.communicate()[0]
    assert process.returncode == 0 and said.endswith("\n2 rounds: 2 done.\n"), said
    let_parent_restart()


def trial_a_plain_every_starts_the_agents_of_the_quickstart_but_none_with_a_parent():
    said = must(SOURCES / "cli/quickstart", "--bin", PROGRAMS, "--keep")
    [ash] = ROOT.glob("memberd-*/ash")
    kill = [TOOL, "--runtime-dir", ash, *"kill --every 0s --rounds 2 --yes".split()]
    assert must(*kill, "--random").endswith("\n2 rounds: 2 done.\n") and len(agent_states()) == 5

    flags = said.partition("add an agent: memberd")[2].partition("--runtime-dir")[0].split()
    launch_agent([*patient_parent(), PROGRAMS / "memberd", *flags, "--runtime-dir", ROOT / "gum"])
    until(lambda: run(*kill, "--member", "gum", "--dry-run")[0] == 0, "gum has joined")
    code, said = run(*kill, "--member", "gum")
    assert code == 1 and "only with --down-for" in said and len(agent_states()) == 5, said


def trial_a_victim_stays_down_with_at_most_in_a_single_round_or_if_its_command_is_lost():
    start_three(), start("elm", 4), start("fir", 5, program=shutil.copy(PROGRAMS / "memberd", ROOT))
    (ROOT / "memberd").unlink()
    first, _, summary = rounds("kill --victims fir --every 0s --rounds 2", 1)
    assert summary["rounds"] == {"done": 1, "not_tried": 1} and "its program can't be run" in str(first["warnings"])
    assert rounds("kill --victims elm --every 0s --rounds 2 --at-most 3", 1)[-1]["rounds"] == summary["rounds"]
    assert len(agent_states()) == 3
    must(*NODES[0].ctl_command("forget", "elm")), must(*NODES[0].ctl_command("forget", "fir"))
    until(lambda: run(*tool("kill --dry-run"))[0] == 0, "forgotten members don't count")
    rounds("kill --victims cedar --every 0s --rounds 1")
    assert len(agent_states()) == 2


run_trials(globals())

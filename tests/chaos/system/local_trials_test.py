"""memberd-chaos on agents without systemd, most in network namespaces. Each trial_ function has its own cluster, in its
own network and process namespaces, and all run side by side.

    local_trials_test.py PROGRAMS [FUNCTION]

Needs root and nftables.
"""

import os
import pathlib
import re
import shlex
import shutil
import signal
import subprocess
import time

from tests.chaos.system.local_cluster import (
    NODES,
    PROGRAMS,
    ROOT,
    TOOL,
    begin,
    reaches,
    refused,
    rounds,
    rules,
    run_trials,
    serve,
    start,
    start_three,
    tool,
    trial,
    victims,
)
from tests.chaos.system.trials import texts
from tests.support import SOURCES
from tests.support.commands import must, run
from tests.support.machines import until
from tests.support.namespaces import NetworkNamespace
from tests.support.page_steps import steps

NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--groups=7,9"]


def trial_each_option_chooses_its_victim():
    ash, birch, cedar = start_three()
    serve(birch, "cache"), serve(cedar, "cache"), serve(cedar, "mail")
    assert victims("--member BIRCH") == ["birch"] and victims("--service mail") == ["cedar"]
    for ring in [], ["--service", "cache"]:
        found = ash.ask("ring", "lookup", *ring, *(f"user:{number}" for number in range(30)))
        for owner, key in {one["owner"].split("/")[0]: one["key"] for one in found}.items():
            assert victims(shlex.join(["--owner-of", key, *ring])) == [owner]
    chosen = [victims(f"--random --seed {seed}")[0] for seed in (0, 1, 5) * 2]
    assert chosen[:3] == chosen[3:] and set(chosen) == {"birch", "cedar"}, chosen
    plan = trial("freeze --member cedar --dry-run")
    assert plan["warnings"] == ["mail loses its last ready instance"]
    assert 0.3 < plan["victims"][0]["service_shares"]["cache"] < 0.7
    for option in "--member", "--zone", "--service", "--owner-of key --service":
        refused(f"kill {option} nothing", "nothing")
    refused("kill --check 'echo broken >&2; false'", "(broken)")
    refused("kill --check 'sleep 600' --check-timeout 100ms", "no result within 0.1 s")
    code, said = run(*tool("kill"))
    assert code == 1 and "did not say yes" in said, said
    for wrong in "--member ''", "--check ''", "--for nan", "--down-for 1s", "--rounds 2", "--zone a --random":
        assert run(*tool(f"freeze --yes {wrong}"))[0] == 2, wrong
    assert all(node.agent.poll() is None for node in NODES)


def trial_only_an_agent_with_saved_state_is_warned_of_a_crash_loop():
    def warns(victim):
        return "crash loop" in str(trial(f"kill {victim} --down-for 1s --every 10s --dry-run")["warnings"])

    start("ash", 1), start("birch", 2)
    assert not warns("") and not warns("--random") and not warns("--owner-of key")
    start("cedar", 3, f"--data-dir={ROOT}/data")
    assert warns("--member cedar") and not warns("--member birch")
    assert victims("--random --seed 1") == ["birch"] and warns("--random --seed 1"), "a later round may choose cedar"


def trial_the_man_page_has_the_options_of_the_help():
    page = (SOURCES / "cli/packaging/man/memberd-chaos.1").read_text().replace("\\-", "-")
    options = set(re.findall(r"(?m)^  (--[\w-]+)", must(TOOL, "--help")))
    assert set(re.findall(r"(?m)^\.B (--[\w-]+)", page)) == options


def trial_a_cut_zone_stays_connected_within_itself():
    ash = start_three()[0]
    elm, fir = start("elm", 4, "--zone=east"), start("fir", 5, "--zone=east")
    refused("cut --zone east --at-most 1", "--at-most allows only 1")
    process = begin("cut --zone east --for 10m", "fir is dead")
    assert reaches(elm, fir) and reaches(elm, elm) and not reaches(ash, elm) and not reaches(fir, ash)
    os.killpg(process.pid, signal.SIGTERM), os.killpg(process.pid, signal.SIGTERM)  # as timeout(1) does
    assert "repaired" in process.communicate()[0] and process.returncode == 143
    assert rules(elm) + rules(fir) == ""

    start("gum", 5, network=fir.network)
    refused("cut --zone east", "fir: it shares its network with gum")
    assert rules(elm) + rules(fir) == ""


def trial_a_connection_that_is_lost_during_the_question_spares_the_whole_zone():
    def children(pid):
        return pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text().split()

    start("ash", 1), start("elm", 2, "--zone=east"), start("fir", 3, "--zone=east")
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    process = subprocess.Popen(tool("kill --zone east"), text=True, **pipes)
    assert any("Go on?" in said for said in process.stdout)
    shell = children(process.pid)[-1]
    [injector] = children(*children(shell))
    os.kill(int(injector), signal.SIGSTOP)  # As over a dead route, the tool learns of the loss only later.
    print("yes", file=process.stdin, flush=True)
    time.sleep(5)
    os.kill(int(injector), signal.SIGTERM), os.kill(int(injector), signal.SIGCONT)
    said = process.communicate()[0]
    assert process.returncode == 1 and "is lost, so nothing was done" in said, said
    assert [node.agent.poll() for node in NODES] == [None] * 3


def trial_a_cut_ipv6_zone_stays_connected_although_its_machines_send_from_other_addresses():
    for number, (name, zone) in enumerate([("ash", "west"), ("elm", "east"), ("fir", "east")], 1):
        network = NetworkNamespace(f"v{number}", f"10.9.0.{number}", "lan")
        for address in f"fd00::{number}/64 preferred_lft 0", f"fd00::a{number}/64":
            must(*network.inside, "ip", "address", "add", *address.split(), "dev", "eth0", "nodad")
        start(name, number, f"--zone={zone}", network=network, host="[fd00::{}]")
    ash, elm, fir = NODES
    process = begin("cut --zone east --for 10m", "fir is cut off")
    assert not reaches(ash, elm) and not reaches(fir, ash)
    assert reaches(elm, fir) and reaches(fir, elm)
    process.terminate()
    assert "repaired" in process.communicate()[0] and reaches(ash, elm)


def trial_a_cut_that_a_firewall_reload_has_removed_gets_no_verdict():
    start("ash", 1)
    elm = start("elm", 2, "--zone=east")
    start("fir", 2, "--zone=east", network=elm.network)
    assert trial("cut --zone east --for 1s --max-outage 0s")["verdict"] == "survived"
    process = begin("cut --zone east --for 10s --max-outage 0s", "fir is cut off")
    must(*elm.network.inside, "nft", "flush", "ruleset")
    said = process.communicate()[0]
    assert process.returncode == 1 and "has removed the cut" in said, said


def trial_a_logout_does_not_interrupt_the_repair():
    """With KillUserProcesses, a lost connection both starts the repair and signals all processes of the session."""
    _, birch = start("ash", 1), start("birch", 2)
    (ROOT / "nft").write_text(f'#!/bin/sh\n[ -e {ROOT}/logout ] && kill -TERM 0\nexec {shutil.which("nft")} "$@"\n')
    (ROOT / "nft").chmod(0o755)
    process = begin("cut --member birch --for 10m", "birch is cut off", ["env", f"PATH={ROOT}:{os.environ['PATH']}"])
    (ROOT / "logout").touch()
    process.terminate()
    said = process.communicate()[0]
    assert rules(birch) == "", said


def trial_the_check_runs_on_after_ctrl_z_and_under_nohup():
    start("ash", 1), start("birch", 2)
    check = f"--check 'test ! -e {ROOT}/broken' --check-timeout 1m"
    process = begin(f"freeze --member birch --for 10m {check}", "birch is frozen", ["nohup"])
    os.killpg(process.pid, signal.SIGTSTP), os.killpg(process.pid, signal.SIGHUP)
    (ROOT / "broken").touch()
    said = process.communicate(timeout=120)[0]
    assert process.returncode == 3 and "repaired" in said, said


def trial_a_real_failure_ends_the_fault_at_once():
    ash, birch, cedar = start_three()
    process = begin("cut --member cedar --for 10m --max-outage 1m", "cedar is cut off")
    assert any("cedar is dead" in said for said in process.stdout)
    birch.agent.send_signal(signal.SIGSTOP)  # ash is now alone, so it is slow to declare this death.
    said = process.communicate(timeout=120)[0]
    assert process.returncode == 1 and "birch is down too, which exceeds --at-most 1" in said, said
    assert "repaired" in said and "birch is dead" not in said and reaches(ash, cedar), said


def trial_the_guides_unattended_rounds_end_at_the_first_failure_even_if_sigchld_is_ignored():
    start("ash", 1), start("birch", 2)
    recipe = steps("GAME_DAY.md")[3][0].removeprefix("memberd-chaos ")
    quick = f"--for 10m --max-outage 0s --check 'test ! -e {ROOT}/broken' --check-timeout 1m"
    process = begin(f"{recipe} {quick}", "birch is cut off", ["env", "--ignore-signal=CHLD"])
    (ROOT / "broken").touch()
    said = process.communicate(timeout=120)[0]
    assert process.returncode == 3 and "1 round: 1 didn't survive" in said, said
    for lacking in "--every 1s", "--max-outage 1s":
        assert run(*tool(f"freeze --until-failure {lacking}"))[0] == 2, lacking


def trial_an_agent_in_a_container_can_be_frozen_but_not_kept_down():
    start("ash", 1), start("birch", 2, wrapper=["unshare", "--pid", "--fork"])
    own_files = ["unshare", "--mount", "sh", "-c", f'mount -t tmpfs -o mode=755 none {ROOT} && exec "$@"', "sh"]
    start("cedar", 3, wrapper=own_files)
    for name in "birch", "cedar":
        victim = f"--member {name} --ssh 'env VICTIM={{name}}'"  # reaches the container's host
        refused(f"kill {victim} --down-for 1s", "it runs in a container")
    assert "cedar is dead" in texts(trial(f"freeze {victim} --for 15s"), "member")


def trial_a_cut_expires_in_the_kernel():
    ash, birch, _ = start_three()
    process = begin("cut --member birch --for 12s", "birch is cut off")
    os.kill(int(must("pgrep", "--newest", "--full", "memberd-injector")), signal.SIGKILL)
    assert process.wait() == 1 and not reaches(ash, birch)
    until(lambda: reaches(ash, birch), "the cut expires")
    assert "memberd_cut" in rules(birch)


def trial_a_killed_agent_returns_with_its_user_groups_and_namespaces():
    start("ash", 1), start("birch", 2)
    program = shutil.copy(PROGRAMS / "memberd", ROOT)
    wrapper = ["unshare", "--uts", "--mount", "prlimit", "--core=7:9", *NOBODY, "env", "-iC", "/usr", "COLOUR=red"]
    cedar = start("cedar", 3, wrapper=wrapper, program=program)

    def context():
        script = (
            "grep -E '^([UG]id|Groups|Umask|SigIgn|Cap...):' status; readlink ns/* cwd fd/2; cat cmdline environ limits"
        )
        return must("sh", "-c", script, cwd=f"/proc/{int(pathlib.Path(cedar.runtime_dir, 'lock').read_text())}")

    before = context()
    *played, summary = rounds("kill --member cedar --down-for 5s --every 0s --rounds 2 --max-outage 0s --until-failure")
    assert [texts(one, "member")[-2:] for one in played] == [["cedar is dead", "cedar is alive"]] * 2
    assert re.fullmatch(r"\d+ % of the keys moved to ash and birch", texts(played[0], "keys")[0])
    assert summary["rounds"] == {"survived": 2} and cedar.agent.poll() == -signal.SIGKILL
    assert context() == before, f"{context()}\n{before}"

    os.unlink(program)
    refused("kill --member cedar --down-for 1s", "its program can't be run")
    assert context() == before


def trial_a_failed_repair_says_that_the_agent_is_down():
    start("ash", 1), start("birch", 2, program=shutil.copy(PROGRAMS / "memberd", ROOT))
    process = begin("kill --member birch --down-for 10m", "birch is killed")
    (ROOT / "memberd").unlink()
    process.terminate()
    said = process.communicate()[0]
    assert "may still be down" in said and "repaired" not in said, said


def trial_a_kill_without_a_restart_leaves_a_service_down():
    serve(start_three()[2], "mail")
    code, said = run(*tool("kill --service mail --max-outage 2s --yes"))
    assert code == 3 and re.search("start it with: .*--name=cedar.*\nDidn't survive: mail has been down", said), said
    refused("freeze --member birch", "dead or suspect already: cedar")
    assert victims("--member birch --at-most 2") == ["birch"]


def trial_a_restart_by_the_parent_is_a_result():
    start("ash", 1), start("birch", 2), start("cedar", 3, wrapper=["sh", "-c", 'while :; do "$@"; done', "sh"])
    for option in "", "--down-for 3s":
        result = trial(f"kill --member cedar {option}")
        assert ("cedar is alive" if result["noticed"] else "cedar has restarted") in texts(result, "member")
        assert must("pgrep", "--count", "--exact", "memberd") == "3\n"


def trial_a_second_death_is_announced_as_flap_damping():
    serve(start_three()[2], "mail")
    first, second = (trial("freeze --member cedar --for 10m --max-outage 3s", 3) for _ in range(2))
    assert "flap damping" not in str(first) and "flap damping" in str(second["warnings"])
    assert "because of flap damping" in texts(second, "recovery")[0]


def trial_a_name_from_the_cluster_stays_text():
    """The tool doesn't recognise an agent with another process name, so it takes that member for a remote one."""
    start("ash", 1), start("birch", 2)
    (ROOT / "remote").symlink_to(PROGRAMS / "memberd")
    start("a;b$c", 3, program=ROOT / "remote")
    recorder = shlex.join(["sh", "-c", f'echo "$@" >{ROOT}/words', "sh"])
    refused(shlex.join(["freeze", "--member=a;b$c", f"--ssh={recorder} {{name}}"]), "isn't safe in a command")
    assert not (ROOT / "words").exists()
    refused(shlex.join(["freeze", "--member=a;b$c", f"--ssh={recorder}"]), "--ssh replaces that command")
    assert (ROOT / "words").read_text() == "10.9.0.3 sh\n"


run_trials(globals())

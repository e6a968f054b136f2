"""memberd-chaos from the Debian package, on three machines with systemd. A user on ash reaches the others through a
real sshd, on a port that only the user's ssh configuration knows, and through sudo.

    game_day_test.py BUILD_DIR

Needs root, systemd-container, etcd-server, nftables and curl. It downloads ssh and sudo, and installs them only on its
machines.
"""

import concurrent.futures
import json
import pathlib
import shlex
import shutil
import sys
import tempfile
import unittest

from tests.chaos.system.trials import expect_output, texts
from tests.support.agents import agent_command
from tests.support.commands import must, run
from tests.support.machines import NETWORK, Machines, enter_own_world, form_cluster, until
from tests.support.packages import download, pack
from tests.support.page_steps import steps
from tests.support.scenario import run_scenarios

PATIENCE_S = 120
INSTALL = """
mkdir -p /etc/ssh/sshd_config.d /etc/sudoers.d; cd /srv/packages
printf 'Port 2222\nHostKey /etc/ssh/test_key\nUsePAM yes\n' >/etc/ssh/sshd_config
ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/test_key
DEBIAN_FRONTEND=noninteractive UCF_FORCE_CONFFOLD=1 dpkg --force-confold --install *.deb ssh/*.deb
systemctl enable --now ssh
useradd --create-home --groups memberd alice; echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/alice
install -d -o alice /home/alice/.ssh; install -o alice -m 600 id_ed25519 /home/alice/.ssh
cp id_ed25519.pub /home/alice/.ssh/authorized_keys
printf 'Port 2222\nStrictHostKeyChecking accept-new\nBatchMode yes\n' >/home/alice/.ssh/config
"""
AS_ALICE = "setpriv --reuid=alice --regid=alice --init-groups env -i -C / HOME=/home/alice PATH=/usr/bin:/bin".split()
LONG_FAULTS = "cut --for 10m", "freeze --for 10m", "kill --down-for 10m"


def traces(machine):
    """What a fault has changed on the machine."""
    unit = machine.must("systemctl", "show", "--property=DropInPaths,RestartUSec,SubState", "memberd").split()
    found = set(unit) - {"DropInPaths=", "RestartUSec=100ms", "SubState=running"}
    return [*found, *machine.must("sh", "-c", "nft list tables; pgrep -a --runstates T || true").splitlines()]


def serve(machine, service, port, *options):
    server = "/usr/bin/python3", "-m", "http.server", "--directory=/srv", port
    command = "memberctl", "run", "--service", f"{service}:{port}", *options
    machine.must("systemd-run", f"--unit={service}", *command, "--", *server)


class GameDay(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        testbed = Machines(None, ["ash", "birch", "cedar"])
        for machine in testbed.all:
            shutil.copytree(PACKAGES, machine.root / "srv/packages")
        cls.ash, cls.birch, cls.cedar = machines = cls.enterClassContext(testbed)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda machine: machine.must("sh", "-ec", INSTALL), machines))
        for machine in cls.birch, cls.cedar:
            settings = machine.root / "etc/memberd/memberd.toml"
            settings.write_text('zone = "east"\n' + settings.read_text())
        form_cluster(*machines)
        for machine in machines:
            machine.must("memberctl", "setup", "--store")
        until(lambda: cls.ash.ask("store")["may_fail"] == 1, "the store has three voters", PATIENCE_S)

    def settle(self, *machines):
        """A stop and a start end flap damping, and reset the count of crashes."""
        for machine in machines:
            machine.must("sh", "-c", "systemctl stop memberd; systemctl start memberd")
        until(lambda: [one["state"] for one in self.ash.ask("members")] == ["alive"] * 3, "all are alive", PATIENCE_S)

    def tearDown(self):
        self.assertEqual([traces(machine) for machine in (self.ash, self.birch, self.cedar)], [[], [], []])

    def trial(self, arguments, code=0):
        self.settle()
        got, said = self.ash.run(*AS_ALICE, "memberd-chaos", "--yes", "--json", *shlex.split(arguments))
        text, _, document = said.strip().rpartition("\n")
        print(f"\n$ {arguments}\n{text}", flush=True)
        self.assertEqual(got, code, said)
        return json.loads(document)

    def begin(self, fault, victim):
        """Starts the tool in the background, and returns once the fault is there. end() returns its output."""
        self.settle(victim)
        self.output = self.ash.root / "srv/output"
        self.output.write_text("")
        script = f"{shlex.join(AS_ALICE)} setsid memberd-chaos {fault} --member {victim.name} --yes; echo exit $?"
        self.ash.must("sh", "-c", f"({script}) >/srv/output 2>&1 &")
        until(lambda: f" s  {victim.name} is " in self.output.read_text(), self.output.read_text, PATIENCE_S)
        self.assertTrue(traces(victim))
        return self.ash.must("pgrep", "--exact", "memberd-chaos").strip()

    def end(self, victim):
        until(lambda: not traces(victim), lambda: f"repaired: {traces(victim)}", PATIENCE_S)
        until(lambda: "\nexit " in self.output.read_text(), self.output.read_text, PATIENCE_S)
        return self.output.read_text()

    def await_service(self, service):
        until(lambda: " ready " in self.ash.run("memberctl", "services", service)[1], f"{service} runs", PATIENCE_S)

    def step_the_package_has_the_man_page(self):
        self.assertIn("/usr/share/man/man1/memberd-chaos.1.gz", self.ash.must("dpkg", "--listfiles", "memberd"))

    def step_the_plan_names_a_loss_of_the_quorum(self):
        self.assertIn("loses its quorum without birch and cedar", str(self.trial("cut --zone east --dry-run")))
        self.assertEqual(self.trial("cut --member birch --dry-run")["warnings"], [])

    def step_without_a_chosen_victim_no_other_machine_is_touched(self):
        self.assertIn("fewer than two members", self.trial("kill", 1)["text"])
        self.assertNotIn("alice", self.birch.log("ssh") + self.cedar.log("ssh"))

    def step_the_wrong_machine_is_left_alone(self):
        refusal = self.trial("kill --member birch --ssh 'ssh -o HostName=cedar {name}'", 1)["text"]
        self.assertIn("the machine reached, cedar, doesn't run its agent", refusal)

    def step_a_refusal_by_ssh_or_sudo_is_shown(self):
        self.assertIn("Connection refused", self.trial("kill --member birch --ssh 'ssh -p 22'", 1)["text"])
        self.birch.must("mv", "/etc/sudoers.d/alice", "/srv")
        self.assertIn("sudo: a password is required", self.trial("kill --member birch", 1)["text"])
        self.birch.must("mv", "/srv/alice", "/etc/sudoers.d")

    def step_a_replicated_service_survives_a_cut_as_in_the_guide(self):
        for machine in self.birch, self.cedar:
            serve(machine, "web", 80, "--active", 1, "--vip", f"{NETWORK}.9/24@host0")
            self.await_service("web")
        until(lambda: any(one["waits"] for one in self.ash.ask()["services"]), "web has a standby", PATIENCE_S)
        commands, shown = steps("GAME_DAY.md")[2]
        said = self.ash.must(*AS_ALICE, "sh", "-c", "echo y | " + commands.replace("10.0.0.9", f"{NETWORK}.9"))
        print(said)
        self.assertRegex(said, rf"^cut birch \({NETWORK}.2\) for 20 s; it owns .*, and holds the lease web\n")
        expect_output(said, shown)
        for machine in self.birch, self.cedar:
            machine.must("systemctl", "stop", "web")

    def step_a_service_with_one_instance_does_not_survive_a_cut(self):
        serve(self.cedar, "mail", 8025)
        self.await_service("mail")
        trial = self.trial("cut --service mail --for 10m --check 'curl -fs http://cedar:8025/' --max-outage 3s", 3)
        self.assertIn("mail loses its last ready instance", trial["warnings"])
        self.assertEqual(trial["victims"][0]["leases"], [])
        self.assertEqual(trial["verdict"], "not_survived")
        self.assertGreater(trial["services_down_s"]["mail"], 2)
        self.assertEqual(texts(trial, "check")[-1], "the check passes")

    def step_a_frozen_member_dies_and_returns(self):
        trial = self.trial("freeze --member cedar --for 15s --check 'curl -fs http://cedar:8025/' --check-timeout 9s")
        self.assertEqual(texts(trial, "member")[-2:], ["cedar is dead", "cedar is alive"])

    def step_a_killed_agent_stays_down_under_systemd(self):
        trial = self.trial("kill --member cedar --down-for 6s --check 'curl -fs http://cedar:8025/' --check-timeout 5s")
        *_, dead, alive = (event for event in trial["timeline"] if event["type"] == "member")
        self.assertEqual((dead["state"], alive["state"]), ("dead", "alive"))
        self.assertGreater(alive["time_s"], 5)

    def step_two_victims_fail_together_and_both_return(self):
        self.settle(self.birch, self.cedar)
        trial = self.trial("kill --victims birch cedar --down-for 10s")
        self.assertEqual(texts(trial, "fault"), ["birch is killed", "cedar is killed"])
        self.assertLessEqual({"birch is alive", "cedar is alive"}, set(texts(trial, "member")))
        self.assertEqual(texts(trial, "recovery"), ["all is as before"])

    def step_a_lossy_machine_gets_its_verdict_from_the_check(self):
        self.settle(self.birch, self.cedar)
        [command] = (one.commands for one in steps("GAME_DAY.md") if "--loss" in one.commands)
        serve(self.birch, "shop", 8080)
        self.await_service("shop")
        resent = "nstat", "--ignore", "--noupdate", "--zeros", "--json", "TcpRetransSegs"
        before = json.loads(self.ash.must(*resent))["kernel"]["TcpRetransSegs"]
        code, said = self.ash.run(*AS_ALICE, "sh", "-c", f"echo y | {command}")
        print(said)
        verdict = {0: "Survived", 3: "Didn't survive"}.get(code)  # Chance decides how many runs of the check time out.
        self.assertRegex(said, f"(?s)birch loses 30 % of its packets.*repaired.*\n{verdict}: the check")
        self.assertGreater(json.loads(self.ash.must(*resent))["kernel"]["TcpRetransSegs"], before + 10)
        self.birch.must("systemctl", "stop", "shop")

    def step_rounds_of_kills_leave_the_restart_to_systemd_unless_it_is_late(self):
        self.settle(self.birch, self.cedar)
        late = self.cedar.root / "etc/systemd/system/memberd.service.d/late.conf"
        late.parent.mkdir(parents=True, exist_ok=True)
        late.write_text("[Service]\nRestartSec=1h\n")
        self.cedar.must("systemctl", "daemon-reload")
        summary = self.trial("kill --victims birch cedar --every 1s --rounds 2")
        self.assertEqual(summary["rounds"], {"done": 2})
        self.assertEqual(self.birch.must("systemctl", "show", "--property=NRestarts", "memberd"), "NRestarts=2\n")
        self.assertEqual([one["state"] for one in self.ash.ask("members")], ["alive"] * 3)
        late.unlink()
        self.cedar.must("systemctl", "daemon-reload")
        self.settle(self.birch, self.cedar)

    def step_an_agent_that_could_not_start_again_is_not_killed(self):
        settings, agent = self.birch.root / "etc/memberd/memberd.toml", self.birch.ask("info")["id"]
        self.addCleanup(settings.write_text, settings.read_text())
        settings.write_text("half an edit")
        self.assertIn("--check-config fails", self.trial("kill --member birch --down-for 1s", 1)["text"])
        self.assertEqual(self.birch.ask("info")["id"], agent)

    def step_an_agent_whose_unit_might_not_start_is_not_killed(self):
        agent, unit = self.birch.ask("info")["id"], "/lib/systemd/system/memberd.service"
        for change, undo, reason in (
            ("systemctl mask memberd", "systemctl unmask memberd", "is masked"),
            (f"sed -i.old s/--config/--typo/ {unit}", f"mv {unit}.old {unit}", "has changed on disk"),
        ):
            self.birch.must(*change.split())
            self.assertIn(reason, self.trial("kill --member birch --down-for 1s", 1)["text"])
            self.birch.must(*undo.split())
        self.assertEqual(self.birch.ask("info")["id"], agent)

    def step_an_agent_of_a_wrapper_script_or_of_a_users_systemd_is_not_killed(self):
        self.ash.must("systemctl", "start", f"user@{(uid := self.ash.must('id', '-u', 'alice').strip())}")
        alice = [*AS_ALICE, f"XDG_RUNTIME_DIR=/run/user/{uid}"]
        script = ["sh", "-c", '"$@"; exit', "sh"]
        starters = {
            "user": [*alice, "systemd-run", "--user"],
            "script": ["systemd-run", "--uid=alice", *script],
            "scripts": ["systemd-run", "--uid=alice", *script, *script],
        }
        for port, (name, starter) in enumerate(starters.items(), 7801):
            self.ash.must(*starter, *agent_command("memberd", "/home/alice", name, port, 7801))
        folder = "--runtime-dir=/home/alice/user"
        until(lambda: self.ash.run("memberctl", folder, "members")[1].count(" alive") == 3, "all join", PATIENCE_S)
        for name in starters:
            refusal = self.trial(f"kill {folder} --member {name} --down-for 1s", 1)["text"]
            self.assertIn("not as the main process of a system unit", refusal)
        self.ash.must("systemctl", "stop", f"user@{uid}", "run-*.service")

    def step_a_prompt_restart_by_systemd_is_a_result(self):
        trial = self.trial("kill --member birch")
        self.assertIn("birch is alive" if trial["noticed"] else "birch has restarted", texts(trial, "member"))

    def step_the_holder_of_a_lock_can_be_the_victim(self):
        for machine in self.birch, self.cedar:
            machine.must("systemd-run", "--unit=job", "memberctl", "lock", "job", "--", "sleep", "600")
            until(lambda: self.ash.run("memberctl", "leader", "job")[0] == 0, "job has a holder", PATIENCE_S)
        trial = self.trial("cut --holder-of job --for 15s")
        self.assertEqual([(one["name"], one["leases"]) for one in trial["victims"]], [("birch", ["job"])])
        self.assertEqual(texts(trial, "lease"), ["cedar holds the lease job"])

    def step_on_the_victim_itself_the_others_view_comes_afterwards(self):
        self.assertIn("add --check", self.trial("cut --member ash --max-outage 1s", 1)["text"])
        for fault in "cut --for 15s", "kill --down-for 5s":
            trial = self.trial(f"{fault} --member ash --ssh false")
            self.assertRegex(str(texts(trial, "member")), "(birch|cedar) says: ash is dead")

    def step_ctrl_c_repairs(self):
        for fault in LONG_FAULTS:
            self.ash.must("kill", "-INT", "--", f"-{self.begin(fault, self.birch)}")
            self.assertRegex(self.end(self.birch), "(?s)repaired.*exit 130")

    def step_a_killed_tool_repairs(self):
        for fault in LONG_FAULTS:
            self.ash.must("kill", "-KILL", "--", f"-{self.begin(fault, self.cedar)}")
            self.assertIn("exit 137", self.end(self.cedar))

    def step_a_closed_connection_repairs(self):
        for fault in LONG_FAULTS:
            ssh = self.ash.must("pgrep", "--parent", self.begin(fault, self.birch), "--exact", "ssh")
            self.ash.must("kill", "-KILL", ssh.strip())
            self.assertRegex(self.end(self.birch), "(?s)the connection is lost.*exit 1\n")

    def step_with_a_silent_connection_the_fault_ends_on_time(self):
        tool = self.begin("freeze --for 8s", self.cedar)
        must("ip", "link", "set", "vb-cedar", "down")
        self.ash.must("kill", "-KILL", "--", f"-{tool}")
        self.end(self.cedar)
        must("ip", "link", "set", "vb-cedar", "up")

    def step_a_reboot_repairs(self):
        for fault, is_orderly in zip(LONG_FAULTS, (True, False, True)):
            self.begin(fault, self.birch)
            if is_orderly:
                self.birch.run("systemctl", "poweroff")
                self.birch.container.wait(PATIENCE_S)
            self.birch.power_off()
            run("ip", "link", "delete", "vb-birch")  # The kernel would remove it too, but later.
            self.birch.boot()
            self.birch.wait_for_boot()
            self.assertRegex(self.end(self.birch), "exit 1\n")


if len(sys.argv) == 2:
    with tempfile.TemporaryDirectory(prefix="memberd-game-day-") as temporary:
        pack(pathlib.Path(sys.argv[1]).resolve(), temporary, ["memberd"])
        shutil.rmtree(f"{temporary}/_CPack_Packages")
        download(pathlib.Path(temporary, "ssh"), ["openssh-server", "sudo"])
        must("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", f"{temporary}/id_ed25519")
        sys.argv.append(temporary)
        enter_own_world()
enter_own_world()
PACKAGES = pathlib.Path(sys.argv[2])
run_scenarios(argv=[sys.argv[0], *sys.argv[3:]])

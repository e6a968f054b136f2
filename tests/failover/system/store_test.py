"""The cluster's own store on four machines with systemd: `memberctl setup --store`, as STORE.md describes it.

    store_test.py BIN [FOLDER VERSION [LATER]]
    store_test.py BIN --system FOLDER
    store_test.py BIN --only CLASS

With VERSION, such as v3.6.17, it builds that etcd in FOLDER, and uses it instead of Debian's. That needs Go. At the
end, LATER takes over. With --system, the machines have the Debian in that folder instead of this machine's. BIN must
run there: a release build does.

Needs root and the Debian packages systemd-container, etcd-server, etcd-client, iproute2, nftables, patroni and
postgresql.
"""

import os
import pathlib
import re
import shutil
import subprocess
import sys
import threading
import time
import unittest

from tests.support import SOURCES
from tests.support.commands import must
from tests.support.machines import Machines, enter_own_world, form_cluster, until
from tests.support.scenario import run_scenarios

SKIPPED = 77
GUIDE = "".join((SOURCES / "docs" / page).read_text() for page in ("FAILOVER.md", "DATABASES.md"))
JOB = """#!/bin/sh
echo "working with token $MEMBERD_TOKEN"
exec sleep 100000
"""
UNIT = re.search("```ini\n(.*?)```", GUIDE, re.DOTALL)[1]
HOT_SERVICE = """#!/bin/sh
exec memberctl run --service db --active 1 --standby hot --standby-check true --on-standby true \\
    --on-active 'echo promoted >>/root/events' --fence 'echo fenced $MEMBERD_LOST >>/root/events' -- sleep 100000
"""
PATRONI = """
scope: demo
name: {name}
restapi: {{listen: "{address}:8008", connect_address: "{address}:8008"}}
bootstrap:
  dcs: {{ttl: 20, loop_wait: 2, retry_timeout: 5}}
  initdb: [encoding: UTF8]
  pg_hba: [local all all trust, host all all 10.77.48.0/24 trust, host replication all 10.77.48.0/24 trust]
postgresql:
  listen: {address}:5433
  connect_address: {address}:5433
  data_dir: /var/lib/postgresql/demo
  bin_dir: /{binaries}
  authentication: {{superuser: {{username: postgres, password: a}}, replication: {{username: copy, password: b}}}}
"""


def in_parallel(function, machines):
    failed = []

    def call(machine):
        try:
            function(machine)
        except AssertionError as error:
            failed.append(error)

    threads = [threading.Thread(target=call, args=(machine,)) for machine in machines]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if failed:
        raise failed[0]


def build_etcd(folder, version):
    """Returns its programs. etcd's modules are the same in all places that have Go."""
    module, programs = folder / version, [folder / version / "bin" / name for name in ("etcd", "etcdctl", "etcdutl")]
    if not all(program.exists() for program in programs):
        (module / "bin").mkdir(parents=True, exist_ok=True)
        (module / "go.mod").write_text("module example.invalid/etcd\n")
        names = {"etcd": "server", "etcdctl": "etcdctl", "etcdutl": "etcdutl"}
        for command in (
            ["get", *(f"go.etcd.io/etcd/{name}/v3@{version}" for name in names.values())],
            *(["build", "-o", f"bin/{program}", f"go.etcd.io/etcd/{name}/v3"] for program, name in names.items()),
        ):
            done = subprocess.run(
                ["go", *command], cwd=module, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
            )
            if done.returncode:
                print(f"Skipped: etcd {version} can't be built:\n{done.stdout[-2000:]}")
                sys.exit(SKIPPED)
    return programs


class Store(unittest.TestCase):
    """Each subclass has machines of its own."""

    @classmethod
    def setUpClass(cls):
        testbed = Machines(BIN, ["ash", "birch", "cedar", "dogwood"], ETCD, SYSTEM)
        cls.all = cls.ash, cls.birch, cls.cedar, cls.dogwood = cls.enterClassContext(testbed)
        form_cluster(*cls.all)

    def state(self, machine):
        return machine.ask("store")

    def expect_works(self, machine, *names, patience=90):
        """Those machines have a vote, and all answer."""

        def works():
            state = self.state(machine)
            voters = [each["name"] for each in state["machines"] if each["role"] != "has a copy" and each["answers"]]
            return state["works"] and voters == sorted(names)

        until(works, lambda: f"{names} have the store:\n{machine.run('memberctl', 'store')[1]}", patience)

    def runs_on(self, witness):
        """The machine that runs the job, as this one sees it."""

        def found():
            code, name = witness.run("memberctl", "leader", "job")
            return code == 0 and name.strip()

        name = until(found, lambda: f"the job runs:\n{witness.log('job')}", 90)
        return next(machine for machine in self.all if machine.name == name)

    def token(self, machine):
        """The fencing token of a new holder of a lock."""
        said = machine.must("memberctl", "lock", "ledger", "--wait", "60s", "--", "sh", "-c", "echo =$MEMBERD_TOKEN")
        return int(re.search(r"(?m)^=(\d+)$", said)[1])

    def etcdctl(self, words):
        files = (
            "--cacert /etc/memberd/keys/store-ca.pem --cert /etc/memberd/keys/store-client.pem --key "
            "/etc/memberd/keys/store-client.pem"
        )
        return f"ETCDCTL_API=3 etcdctl --endpoints https://127.0.0.1:7749 {files} {words}"

    @classmethod
    def start_job(cls):
        for machine in cls.all:
            (machine.root / "usr/bin/job").write_text(JOB)
            (machine.root / "usr/bin/job").chmod(0o755)
            unit = re.sub(
                "ExecStart=.*", "ExecStart=/usr/bin/memberctl run --service job --active 1 -- /usr/bin/job", UNIT
            )
            (machine.root / "etc/systemd/system/job.service").write_text(unit)
            machine.must("systemctl", "daemon-reload")
        for machine in (cls.birch, cls.dogwood):
            machine.must("systemctl", "enable", "--now", "job")


class Setup(Store):
    def step_root_writes_through_no_link_of_the_user_memberd(self):
        folder = "/var/lib/memberd-store"
        self.dogwood.must(
            "sh",
            "-c",
            f"mkdir /root/private {folder} && ln -s /root/private {folder}/data && chown -h memberd {folder}/data",
        )
        self.assertNotEqual(self.dogwood.run("memberctl", "setup", "--store")[0], 0)
        self.assertEqual(list((self.dogwood.root / "root/private").iterdir()), [])
        self.dogwood.must("rm", "-r", folder, "/etc/memberd/store")

    def step_three_simultaneous_setups_form_one_store(self):
        for machine in self.all:  # The store must ignore this proxy, which doesn't answer.
            proxies = (f"{name}=http://127.0.0.1:9" for name in ("http_proxy", "https_proxy", "HTTPS_PROXY"))
            machine.must("systemctl", "set-environment", *proxies, "no_proxy=localhost", "NO_PROXY=localhost")
        in_parallel(lambda machine: machine.must("memberctl", "setup", "--store"), self.all[:3])
        self.expect_works(self.dogwood, "ash", "birch", "cedar")
        self.assertIn("1 of its 3 machines may fail", self.state(self.dogwood)["state"])
        self.assertEqual(
            len({machine.must("grep", "tags", "/etc/memberd/services/memberd-store.toml") for machine in self.all[:3]}),
            1,
            "there is one store, not three",
        )
        before = self.birch.must("systemctl", "show", "--property=MainPID", "memberd-store")
        self.birch.must("memberctl", "setup", "--store")
        self.assertEqual(
            before, self.birch.must("systemctl", "show", "--property=MainPID", "memberd-store"), "nothing was missing"
        )

    def expect_status(self, machine, code, *blamed, never_blamed=None):
        seen = []

        def is_there():
            seen.append(machine.ask())
            names = sorted({name for fault in seen[-1]["faults"] for name in fault["members"]})
            self.assertNotIn(never_blamed, names, seen[-1])
            return (seen[-1]["exit"], names) == (code, list(blamed))

        until(is_there, lambda: f"exit code {code} for {blamed}: {seen[-1]}", 120)

    def step_the_status_notices_a_lost_quorum_without_any_candidate(self):
        self.expect_status(self.dogwood, 0)
        for machine in (self.birch, self.cedar):
            machine.must("systemctl", "stop", "memberd-store")
        self.expect_status(self.dogwood, 2, "birch", "cedar", never_blamed="ash")
        for machine in (self.birch, self.cedar):
            machine.must("systemctl", "start", "--no-block", "memberd-store")
        self.expect_status(self.dogwood, 0, never_blamed="ash")

    def step_the_store_is_found_again_after_all_machines_have_lost_their_address(self):
        """As while a switch reboots. Meanwhile, the agents advertise the address of Docker's bridge."""

        def advertised():
            return [machine.ask("info")["address"] for machine in self.all]

        before = advertised()
        for machine in self.all:
            machine.must("sh", "-ec", "ip link add docker0 up type bridge; ip address add 172.17.0.1/16 dev docker0")
        for machine in self.all:
            machine.must("sh", "-ec", "ip -4 address flush dev host0; ip route add default via 172.17.0.2")
        until(lambda: set(advertised()) == {"172.17.0.1:7747"}, "the agents take the other address", 90)
        for machine in self.all:
            machine.must("sh", "-ec", f"ip route del default; ip address add {machine.address}/24 dev host0")

        until(lambda: advertised() == before, "the agents return to their addresses", 30)
        until(lambda: self.dogwood.run("memberctl", "lock", "found", "--", "true")[0] == 0, "a lock works", 90)
        self.expect_works(self.dogwood, "ash", "birch", "cedar")
        for machine in self.all:
            machine.must("ip", "link", "delete", "docker0")

    def step_a_job_runs_without_any_setting(self):
        self.start_job()
        self.runs_on(self.birch)
        self.cedar.must("memberctl", "lock", "report", "--", "true")

    def step_a_new_store_begins_its_tokens_at_the_time_in_milliseconds(self):
        """So they exceed those of any store that the cluster has had, also of a bucket."""
        self.assertAlmostEqual(self.token(self.cedar) / 1000, time.time(), delta=3600)

    def step_a_client_without_the_certificate_is_refused(self):
        self.ash.must("sh", "-c", self.etcdctl("get memberd"))
        self.assertNotEqual(
            self.ash.run("sh", "-c", re.sub(r"--(cert|key) \S+", "", self.etcdctl("--command-timeout 2s get memberd")))[
                0
            ],
            0,
        )

    def step_a_lost_machine_is_replaced_while_the_job_runs(self):
        machine = self.runs_on(self.birch)
        log = machine.log("job")
        self.ash.power_off()
        until(lambda: "without ash" in self.state(self.birch)["state"], "the others miss it", 90)
        self.assertIn("memberctl setup --store", self.state(self.birch)["next"])
        said = self.dogwood.must("memberctl", "setup", "--store")
        self.assertIn("It has replaced ash.", said)
        self.expect_works(self.birch, "birch", "cedar", "dogwood")
        self.assertEqual(machine.log("job").count("working"), log.count("working"), "the job went on")

        # It comes back, and is a spare.
        self.ash.boot()
        self.ash.wait_for_boot()
        self.ash.must("memberctl", "setup", "--store")
        self.expect_works(self.ash, "birch", "cedar", "dogwood")
        self.assertEqual(
            [each["role"] for each in self.state(self.ash)["machines"] if each["name"] == "ash"], ["has a copy"]
        )

    def step_a_shutdown_ends_no_declaration_but_leaving_for_good_does(self):
        self.expect_status(self.birch, 0)
        self.ash.must("systemctl", "stop", "memberd")
        self.expect_status(self.birch, 1, "ash")
        self.ash.must("systemctl", "start", "memberd")
        self.expect_status(self.birch, 0)
        self.ash.must("memberctl", "leave", "--for-good")
        for machine in (self.birch, self.dogwood):
            until(lambda machine=machine: machine.ask()["members"] == 3, "ash has left", 90)
            self.expect_status(machine, 0)


class StoreWithSpare(Store):
    """Begins where Setup ends: ash has a copy, the other machines vote, and the job runs."""

    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        for machine in (*cls.all[1:], cls.ash):
            machine.must("memberctl", "setup", "--store")
        cls.start_job()

    def setUp(self):
        self.runs_on(self.dogwood)


class Disks(StoreWithSpare):
    def step_patroni_can_share_the_store(self):
        binaries = sorted((SYSTEM / "usr/lib/postgresql").glob("*/bin"))[-1]
        settings = re.search("```yaml\n(.*?)```", GUIDE, re.DOTALL)[1]
        for number, voter in enumerate((self.birch, self.cedar, self.dogwood), 1):
            settings = settings.replace(f"10.0.0.{number}", voter.address)
        for machine in (self.birch, self.cedar):
            text = (
                PATRONI.format(name=machine.name, address=machine.address, binaries=binaries.relative_to(SYSTEM))
                + settings
            )
            (machine.root / "etc/patroni/config.yml").write_text(text)
            machine.must("usermod", "-aG", "memberd", "postgres")
            machine.must("systemctl", "enable", "--now", "patroni")
        self.expect_database()
        for machine in (self.birch, self.cedar):
            self.assertNotIn("learner", machine.log("patroni"))

    def expect_database(self):
        def is_copied():
            states = [
                machine.run("patronictl", "-c", "/etc/patroni/config.yml", "list")[1]
                for machine in (self.birch, self.cedar)
            ]
            # Patroni 4 says of a replica that it is streaming.
            return all(
                "Leader" in state and "Replica" in state and len(re.findall("running|streaming", state)) == 2
                for state in states
            )

        until(is_copied, lambda: f"the database runs twice:\n{self.cedar.log('patroni')[-3000:]}", 90)

    def write(self, megabytes):
        """Values that another program writes. Returns what went wrong."""
        command = f"head -c 1000000 /dev/zero | tr '\\0' x | {self.etcdctl('put other/$n')}"
        return self.birch.run("sh", "-c", f"for n in $(seq {megabytes}); do {command} || exit 1; done")[1]

    def set_quota(self, megabytes):
        for machine in self.all:
            quota = megabytes * (2 if machine is self.ash else 1)  # A copy has more.
            machine.must(
                "sed",
                "-i",
                f"s/^quota-backend-bytes:.*/quota-backend-bytes: {quota}000000/; s/retention: 10m/retention: 10s/",
                "/etc/memberd/store/etcd.yml",
            )
            machine.must("systemctl", "restart", "memberd-store")
            until(lambda: self.state(self.birch)["works"], "it answers again", 90)

    def step_a_full_store_says_so_and_recovers(self):
        self.set_quota(60)
        self.assertIn("database space exceeded", self.write(90))
        # The check lets the store go on now and then, until the next change fails.
        code, said = until(
            lambda: (found := self.birch.run("memberctl", "store"))[0] and found, "it says that it is full", 90
        )
        self.assertEqual(code, 1)
        self.assertIn("The store is full", said)
        self.assertIn("delete its keys", said)
        self.birch.must("sh", "-c", self.etcdctl("del --prefix other/"))

        def has_recovered():
            state = self.state(self.birch)
            return state["works"] and all(
                each["bytes"] < 58e6 for each in state["machines"] if each["role"] != "has a copy"
            )

        until(has_recovered, lambda: f"it recovers by itself:\n{self.birch.run('memberctl', 'checks')[1]}", 240)
        self.runs_on(self.birch)
        self.set_quota(2000)

    def step_a_full_disk_stops_one_machine_only(self):
        self.cedar.must("systemctl", "stop", "memberd-store")
        self.cedar.must(
            "sh", "-c", "rm -r /var/lib/memberd-store/* && mount -t tmpfs -o size=500M tmpfs /var/lib/memberd-store"
        )
        self.cedar.must("memberctl", "setup", "--store")
        self.cedar.run("dd", "if=/dev/zero", "of=/var/lib/memberd-store/filler", "bs=1M")
        self.write(90)
        until(
            lambda: "no space left" in self.cedar.log("memberd-store"),
            lambda: f"it is full:\n{self.cedar.log('memberd-store')[-2000:]}",
            90,
        )
        self.assertTrue(self.state(self.birch)["works"], self.birch.run("memberctl", "store")[1])
        self.cedar.must("rm", "/var/lib/memberd-store/filler")
        until(
            lambda: all(each["answers"] for each in self.state(self.birch)["machines"]),
            lambda: f"it answers again:\n{self.cedar.log('memberd-store')[-3000:]}",
            90,
        )
        self.birch.must("sh", "-c", self.etcdctl("del --prefix other/"))

    def step_the_store_survives_a_power_cut_of_all_machines(self):
        for machine in self.all:
            machine.power_off()
        for machine in self.all:
            machine.boot()
        for machine in self.all:
            machine.wait_for_boot()
        self.runs_on(self.birch)
        self.expect_database()

        # The disk of this one was in memory. It gets a new place, and never its old one without its data.
        self.assertEqual(
            self.cedar.must("systemctl", "show", "--property=ConditionResult", "memberd-store"), "ConditionResult=no\n"
        )
        self.cedar.must("memberctl", "setup", "--store")
        until(lambda: all(each["answers"] for each in self.state(self.birch)["machines"]), "all have it", 90)


class Restore(StoreWithSpare):
    def job_tokens(self):
        return [int(token) for token in re.findall(r"working with token (\d+)", self.dogwood.log("job"))]

    def restore_and_start_the_job(self, *backup):
        """dogwood is the only machine. Its supervisor runs on, as after `memberctl stop`."""
        highest = max([self.highest_token, *self.job_tokens()])
        self.assertIn("Switched off: job.", self.dogwood.must("memberctl", "store", "restore", *backup))
        self.expect_works(self.dogwood, "dogwood")
        starts = len(self.job_tokens())
        self.assertGreater(self.token(self.dogwood), highest)
        time.sleep(8)  # The job's record names a holder, which a candidate would replace after 6 s.
        self.assertIn("It is switched off", self.dogwood.run("memberctl", "leader", "job")[1])
        self.assertEqual(len(self.job_tokens()), starts, "the job has stayed off")

        self.dogwood.must("memberctl", "start", "job")
        until(lambda: len(self.job_tokens()) > starts, "the job runs", 60)
        self.assertGreater(self.job_tokens()[-1], highest)
        self.highest_token = self.token(self.dogwood)

    def step_a_restore_ends_if_the_others_return(self):
        """Otherwise there would be two stores."""
        others = self.all[:3]
        voters = [each["name"] for each in self.state(self.dogwood)["machines"] if each["role"] != "has a copy"]
        for machine in others:
            machine.must("systemctl", "stop", "memberd-store")
        said = []
        command = "memberctl store restore & echo $! >/run/restore.pid; wait"
        restore = threading.Thread(target=lambda: said.append(self.dogwood.run("sh", "-c", command)[1]))
        restore.start()
        until(lambda: self.dogwood.run("systemctl", "is-active", "memberd-store")[0] != 0, "etcd is stopped", 90)
        # The restore watches the other machines for 5 s. On a busy machine they need longer to return, so it is paused
        # until they have.
        self.dogwood.must("sh", "-c", "kill -STOP $(cat /run/restore.pid)")
        in_parallel(lambda machine: machine.must("systemctl", "start", "memberd-store"), others)
        until(lambda: all(":7749 " in machine.must("ss", "-ltn") for machine in others), "they are back", 90)
        self.dogwood.must("sh", "-c", "kill -CONT $(cat /run/restore.pid)")
        restore.join()
        self.assertIn("still has the store", said[0])
        self.assertIn("Nothing was changed", said[0])
        self.expect_works(self.dogwood, *voters)

    def step_the_store_is_restored_after_most_machines_are_lost(self):
        self.dogwood.must("sh", "-c", self.etcdctl("put /service/demo/initialize x"))  # as Patroni does
        self.dogwood.must("memberctl", "store", "backup", "/root/backup")
        self.assertIn("still has the store", self.dogwood.run("memberctl", "store", "restore")[1])
        self.highest_token = self.token(self.dogwood)
        for machine in (self.ash, self.birch, self.cedar):
            machine.power_off()
        until(lambda: "memberctl store restore" in self.state(self.dogwood)["next"], "it says what to do", 90)
        self.restore_and_start_the_job()
        self.assertIs(self.runs_on(self.dogwood), self.dogwood)
        keys = self.etcdctl("get --prefix --keys-only /")
        self.assertIn("/service/demo/initialize", self.dogwood.must("sh", "-c", keys), "others keep their data")

        self.assertIn("Nothing was changed", self.dogwood.run("memberctl", "store", "restore", "/etc/hosts")[1])
        self.expect_works(self.dogwood, "dogwood")

        self.dogwood.must("sh", "-c", self.etcdctl("put /after-the-backup x"))
        self.restore_and_start_the_job("/root/backup")
        self.assertIn("/service/demo/initialize", self.dogwood.must("sh", "-c", keys))
        self.assertNotIn("after-the-backup", self.dogwood.must("sh", "-c", keys))

        # The disk is lost too, so only the clock says how far the old store has got.
        self.dogwood.must("sh", "-c", "systemctl stop memberd-store && rm -r /var/lib/memberd-store/*")
        self.dogwood.must("memberctl", "store", "restore", "/dev/null")
        self.assertGreater(self.token(self.dogwood), self.highest_token)
        self.restore_and_start_the_job("/root/backup")

        # Who comes back belongs to the old store, which would have a majority again.
        for machine in (self.ash, self.birch):
            machine.boot()
        for machine in (self.ash, self.birch):
            machine.wait_for_boot()
        until(
            lambda: "another store has taken" in self.birch.run("memberctl", "store", "check")[1],
            "they know that theirs is an old one",
            90,
        )
        time.sleep(8)  # A free slot is taken after 6 s.
        self.assertIs(self.runs_on(self.birch), self.dogwood)
        self.assertNotIn(
            "working", self.birch.must("journalctl", "--boot", "--no-pager", "--unit", "job"), "it never ran twice"
        )
        for machine in (self.ash, self.birch):
            machine.must("memberctl", "setup", "--store")
        self.expect_works(self.dogwood, "ash", "birch", "dogwood")

    def step_a_machine_that_is_restored_from_a_backup_gets_a_new_copy(self):
        """Its etcd has forgotten what it has promised to the others, and ends with a panic."""
        roles = {each["name"]: each["role"] for each in self.state(self.dogwood)["machines"]}
        machine = next(each for each in (self.ash, self.birch) if roles[each.name] == "votes")
        data, backup = machine.root / "var/lib/memberd-store/data", machine.root / "var/lib/memberd-store/backup"
        machine.power_off()
        must("cp", "-a", data, backup)
        machine.boot()
        machine.wait_for_boot()
        self.expect_works(self.dogwood, "ash", "birch", "dogwood")
        self.dogwood.must("sh", "-c", f"for n in $(seq 50); do {self.etcdctl('put other/$n x')} || exit 1; done")
        # At first, the new etcd answers no client, as on a slow machine. The setup still finds the panic in the log,
        # and begins again.
        rules = (
            "add table inet slow; add chain inet slow in { type filter hook input priority 0; }; "
            "add rule inet slow in tcp dport 7749 reject"
        )
        slow = machine.root / "etc/systemd/system/lan.service.d/slow.conf"
        slow.parent.mkdir()
        slow.write_text(f'[Service]\nExecStartPre=nft "{rules}"\n')

        def has_panicked_or_caught_up():
            return machine.log("memberd-store-setup") or "published" in machine.must(
                "journalctl", "--boot", "--no-pager", "--unit", "memberd-store"
            )

        for _ in range(3):  # Now and then, etcd catches up instead of panicking.
            machine.power_off()
            must("rm", "-r", data)
            must("cp", "-a", backup, data)
            machine.boot()
            machine.wait_for_boot()
            until(has_panicked_or_caught_up, lambda: f"it is set up again:\n{machine.log('memberd-store')[-3000:]}", 90)
            if machine.log("memberd-store-setup"):
                break
        else:
            self.fail("etcd never panicked, so the fault had no effect")
        time.sleep(30)
        slow.unlink()
        machine.must("nft", "delete table inet slow")
        self.expect_works(self.dogwood, "ash", "birch", "dogwood", patience=180)

    def step_the_store_survives_an_upgrade_of_the_package_and_of_etcd_if_one_is_given(self):
        for machine in (self.ash, self.birch, self.dogwood):
            # Versions before 0.3 wrote no such lines. Their upgrade adds them.
            machine.must("sed", "-i", "/^max-learners:/d; /^pre-vote:/d", "/etc/memberd/store/etcd.yml")
            shutil.copytree(SOURCES / "cli/packaging", machine.root / "root/packaging")
            machine.must("/root/packaging/debian/memberd/postinst", "configure", "0.2.0")
            settings = (machine.root / "etc/memberd/store/etcd.yml").read_text()
            self.assertCountEqual(
                re.findall("(?m)^(?:max-learners|pre-vote):.*", settings), ["max-learners: 5", "pre-vote: true"]
            )
            self.expect_works(self.dogwood, "ash", "birch", "dogwood")
        if LATER:
            self.upgrade_etcd()

    def upgrade_etcd(self):
        for machine in (self.ash, self.birch, self.dogwood):
            machine.must("systemctl", "stop", "memberd-store")
            for program in LATER:
                shutil.copy(program, machine.root / "usr/bin")
            machine.must("systemctl", "start", "memberd-store")
            self.expect_works(self.dogwood, "ash", "birch", "dogwood")
        self.assertEqual({each["version"] for each in self.state(self.birch)["machines"]}, {LATER_VERSION})


class HotRestore(Store):
    """A service with hot standbys, whose holder changes after the backup. ash has the store."""

    @classmethod
    def setUpClass(cls):
        cls.all = cls.ash, cls.birch = cls.enterClassContext(Machines(BIN, ["ash", "birch"], ETCD, SYSTEM))
        form_cluster(*cls.all)
        for machine in cls.all:
            (machine.root / "usr/bin/db").write_text(HOT_SERVICE)
            (machine.root / "usr/bin/db").chmod(0o755)
            (machine.root / "root/events").touch()
        cls.ash.must("memberctl", "setup", "--store")

    def events(self, machine):
        return (machine.root / "root/events").read_text().splitlines()

    def refusal(self, *words):
        code, said = self.ash.run("memberctl", *words)
        self.assertEqual(code, 1, said)
        return " ".join(said.split())

    def begin_restore(self):
        command = self.ash.inside("memberctl", "store", "restore")
        return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def step_a_new_lock_waits_again_after_a_restore(self):
        def is_acquired_at_once():
            return self.ash.run("memberctl", "lock", f"new-{time.monotonic_ns()}", "--wait", "0s", "--", "true")[0] == 0

        until(is_acquired_at_once, "a new lock is quick", 60)
        self.ash.must("memberctl", "store", "backup", "/root/aged")
        self.ash.must("memberctl", "store", "restore", "/root/aged")
        began = time.monotonic()
        until(is_acquired_at_once, "a new lock is quick again", 60)
        self.assertGreaterEqual(time.monotonic() - began, 5.5)

    def step_an_empty_or_damaged_backup_changes_nothing(self):
        self.ash.must("sh", "-c", self.etcdctl("put /kept x"))
        self.ash.must("memberctl", "store", "backup", "/root/early")
        whole = (self.ash.root / "root/early").read_bytes()
        damaged = "/root/bad is truncated or damaged, or is no backup of etcd: its checksum is"
        for content, cause in (
            (b"", "/root/bad is empty, as after a failed copy. To begin without a backup, name /dev/null"),
            (whole[:10], f"{damaged} missing"),
            (whole[:8192], f"{damaged} missing"),
            (whole[:-32] + bytes(32), f"{damaged} wrong"),
        ):
            (self.ash.root / "root/bad").write_bytes(content)
            self.assertEqual(self.refusal("store", "restore", "/root/bad"), f"memberctl: {cause}. Nothing was changed.")
        self.assertIn("/kept", self.ash.must("sh", "-c", self.etcdctl("get /kept")))

    def step_a_store_that_has_accepted_a_write_is_not_rolled_back(self):
        """memberctl can't reach the new etcd at the machine's address, but a client on loopback does."""
        rules = (
            "add table inet deaf; add chain inet deaf in { type filter hook input priority 0; }; "
            "add rule inet deaf in ip daddr != 127.0.0.1 tcp dport 7749 reject"
        )
        self.ash.must("nft", rules)
        restore = self.begin_restore()
        while restore.poll() is None:
            self.ash.run("sh", "-c", self.etcdctl("--command-timeout 1s put /accepted x"))
            time.sleep(1)
        self.ash.must("nft", "delete table inet deaf")
        self.assertIn("The new store stays", restore.communicate()[0])
        self.expect_works(self.ash, "ash")

    def step_no_store_runs_while_a_restore_waits_for_the_other_machines(self):
        """The tokens of a new store would fall when the restore goes back to the old one."""
        self.birch.must("memberctl", "setup", "--store")
        self.birch.must("systemctl", "stop", "memberd-store")
        restore = self.begin_restore()
        until(lambda: self.ash.run("systemctl", "is-active", "memberd-store")[1] == "inactive\n", "etcd has ended", 60)
        time.sleep(1.5)
        self.assertEqual(self.ash.run("systemctl", "is-active", "memberd-store")[1], "inactive\n")
        self.birch.must("systemctl", "start", "memberd-store")
        # On a busy machine, birch may return too late to end the restore.
        self.assertRegex(restore.communicate()[0], "birch still has the store.*Nothing was|birch runs the old store")
        self.birch.must("systemctl", "stop", "memberd-store")
        self.expect_works(self.ash, "ash")

    def step_a_service_starts_only_on_the_chosen_machine_although_the_backup_names_another_holder(self):
        self.ash.must("systemd-run", "--collect", "--unit=db", "db")
        until(lambda: self.events(self.ash) == ["promoted"], "ash leads", 60)
        self.birch.must("systemd-run", "--collect", "--unit=db", "db")
        in_sync = self.etcdctl("get memberd/failover/db/insync/000")
        until(lambda: "healthy birch" in self.ash.must("sh", "-c", in_sync), "birch is fit", 60)
        self.ash.must("memberctl", "store", "backup", "/root/backup")
        self.ash.must("memberctl", "move", "db", "--to", "birch")
        for machine in self.all:
            machine.must("systemctl", "stop", "db")
        self.ash.must("memberctl", "store", "restore", "/root/backup")

        self.assertIn("memberctl move db --to MEMBER --force", self.refusal("start", "db"))
        self.assertIn("there is no member brich", self.refusal("move", "db", "--to", "brich", "--force"))
        self.ash.must("memberctl", "move", "db", "--to", "birch", "--force")
        # Other candidates leave a lease to the target of an ordinary move for 10 s.
        self.ash.must("systemd-run", "--collect", "--unit=db", "db")
        start = subprocess.Popen(self.ash.inside("memberctl", "start", "db"), stdout=subprocess.PIPE, text=True)
        time.sleep(18)
        self.assertEqual(self.events(self.ash), ["promoted"], "the stale machine waits")
        self.birch.must("systemd-run", "--collect", "--unit=db", "db")
        self.assertNotIn("starts on ash", start.communicate()[0])
        until(lambda: self.events(self.birch).count("promoted") == 2, lambda: self.birch.log("db"), 60)

    def step_a_service_that_is_newer_than_the_backup_stays_off_and_its_dead_holder_is_fenced(self):
        self.birch.power_off()
        self.ash.must("systemctl", "stop", "db")
        self.assertIn("Switched off: db.", self.ash.must("memberctl", "store", "restore", "/root/early"))
        self.ash.must("systemd-run", "--collect", "--unit=db", "db")

        self.assertIn("--force", self.refusal("start", "db"))
        self.ash.must("memberctl", "move", "db", "--to", "ash", "--force")
        self.assertIn("starts on ash", self.ash.must("memberctl", "start", "db"))
        until(lambda: self.events(self.ash) == ["promoted", "fenced birch", "promoted"], lambda: self.ash.log("db"), 30)


if __name__ == "__main__":
    needed = ("systemd-nspawn", "etcd", "etcdctl", "ip", "nft", "patroni")
    if os.geteuid() != 0 or not all(map(shutil.which, needed)):
        print("Needs root and", ", ".join(needed))
        sys.exit(SKIPPED)
    has_system = sys.argv[2:3] == ["--system"]
    SYSTEM = pathlib.Path(sys.argv[3] if has_system else "/").resolve()
    classes = sys.argv[3:] if sys.argv[2:3] == ["--only"] else []
    versions = [] if has_system or classes else sys.argv[3:5]
    ETCD, LATER = ([build_etcd(pathlib.Path(sys.argv[2]).resolve(), version) for version in versions] + [[], []])[:2]
    enter_own_world()
    BIN = pathlib.Path(sys.argv[1]).resolve()
    LATER_VERSION = "".join(versions[1:]).lstrip("v")
    sys.argv[1:] = classes
    run_scenarios()

"""Today's programs open what each release has stored: the table memberd_shards, the Redis driver's state, the secret of
`memberctl export`, registrations of Consul's clients, the table of a restart, the history of events, lost members,
failed jobs in etcd and in a bucket, claims of disks, and drop-ins. They also work beside the last release: with its
headers of Forward, its folder of join(), and its supervisors.

    released_formats_test.py BIN [TEST]...

save_release.py has made the files. Needs root, etcd, PostgreSQL, Redis, systemd-container, e2fsprogs, uvicorn, aiohttp
and pydantic.
"""

import contextlib
import io
import json
import os
import pathlib
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import time
import unittest

import msgpack
import xxhash

from tests.compat.system.release_cluster import Cluster
from tests.compat.system.released_formats import (
    ALARMS,
    BOOT_ID,
    ENDED_TERM,
    FAILED_JOB,
    JOIN,
    LIMIT_S,
    OWN_PREFIX,
    PERSISTENCE,
    ROWS,
    STORE_PASSWORD,
    Lot,
    ask_redis,
    drive,
    forward_app,
    join_environment,
    key_served_by,
    labels_of_new_primary,
    lock,
    origin_label,
    post,
    post_as_client,
    redis_server,
    ring_owners,
    running,
)
from tests.compat.system.save_incidents import tags_with_obstacles
from tests.compat.system.save_stores import ask_own_store, machine_with_units
from tests.support import LIBRARY, SOURCES
from tests.support.agents import Node, agent_folder, start_agent
from tests.support.commands import must
from tests.support.machines import enter_own_world, until
from tests.support.postgres import Postgres
from tests.support.queries import ask_http
from tests.support.releases import extract
from tests.support.service_events import request_change
from tests.support.storage import Storage

import memberd

enter_own_world()

PROGRAMS = pathlib.Path(sys.argv.pop(1)).resolve()
SELECT = "SELECT service, key, CAST(value AS text), version FROM memberd_shards ORDER BY service, key"
SHARD = """import memberd, signal, sys
shard = memberd.connect(sys.argv[1]).shard(sys.argv[2], 0, database=sys.argv[3])
signal.pause()
"""


class Of060(unittest.TestCase):
    release = "0.6.0"

    def setUp(self):
        self.root = pathlib.Path(self.enterContext(agent_folder(prefix="memberd-released-")))
        self.saved = shutil.copytree(SOURCES / "tests/compat/data/released" / self.release, self.root / "saved")

    def connect(self):
        self.addCleanup(self.enterContext(start_agent(PROGRAMS / "memberd", str(self.root), "ash", 7747, 7747)).kill)
        return self.enterContext(memberd.connect(self.root / "ash"))

    def check_table(self, url, select):
        before, cluster = select(), self.connect()
        shards = {service: cluster.shard(service, 0, database=url) for service in ROWS}
        for service, values in ROWS.items():
            until(shards[service].is_settled, "the shard has its keys", LIMIT_S)
            self.assertEqual(json.dumps({key: shards[service].read(key) for key in values}), json.dumps(values))
        self.assertEqual(select(), before)

        with shards["carts"].hold("lobby") as cart:
            cart.value += 1
        changed, *others = select()
        self.assertEqual((changed[:3], others), (("carts", "lobby", "8"), before[1:]))
        self.assertNotEqual(changed[3], before[0][3], "the new row version fences an instance of the release")

    def test_the_table_in_sqlite_opens_whole(self):
        database = self.enterContext(contextlib.closing(sqlite3.connect(self.saved / "shards.sqlite")))
        self.check_table(f"sqlite:///{self.saved}/shards.sqlite", lambda: database.execute(SELECT).fetchall())

    def test_the_table_in_postgresql_opens_whole(self):
        server = self.enterContext(Postgres(5432))
        server.sql((self.saved / "shards.sql").read_text(encoding="utf-8"))
        self.check_table(server.url, lambda: server.sql(SELECT))

    def test_the_drivers_state_tells_the_latest_data_of_redis_from_older_data(self):
        for kind, options in PERSISTENCE.items():
            saved = self.saved / f"redis-{kind}"
            with self.subTest(kind):
                with redis_server(saved / "older", *options):
                    self.assertEqual(ask_redis("dbsize"), "1")
                    code, said = drive(PROGRAMS, "promote", saved / "state", TAKEOVER=1)
                    self.assertEqual(code, 1)
                    self.assertIn("127.0.0.1", said, "the state names the replica")
                with redis_server(saved / "latest", *options):
                    self.assertEqual(drive(PROGRAMS, "promote", saved / "state", TAKEOVER=1), (0, ""))
                    self.assertEqual(drive(PROGRAMS, "check", saved / "state"), (0, ""))
                    self.assertEqual(ask_redis("dbsize"), "2")


class Of070(Of060):
    release = "0.7.0"
    exported_phi_threshold, exported_prefix = 8, ""

    def start(self, name, *options):
        command = [PROGRAMS / "memberd", "--runtime-dir", self.root / name, *options]
        return self.enterContext(Node(name, self.root / name, command, PROGRAMS / "memberctl"))

    def check_table(self, url, select):
        def sell(key, lot):
            lot.value.is_sold = True
            return lambda: sold.append(key)

        super().check_table(url, select)
        sold, cluster = [], self.enterContext(memberd.connect(self.root / "ash"))
        lots = cluster.shard("lots", 0, database=url, type=Lot, default=Lot, on_alarm=sell)
        until(lambda: sold, "the overdue alarm fires", LIMIT_S)
        for key, alarm in (ALARMS | {"vase": None}).items():
            with lots.hold(key) as lot:
                self.assertEqual((lot.value, lot.alarm and lot.alarm.isoformat()), (Lot(is_sold=key == "vase"), alarm))
        self.assertEqual(sold, ["vase"])

    def test_an_export_lets_a_machine_in(self):
        keys, folder = self.saved / "export/keys", self.root / "etc"
        for path in keys, *keys.iterdir():
            path.chmod(0o700)
        cluster = "--cluster", "prod", "--profile", "wan", "--keys", keys
        ash = self.start("ash", "--name", "ash", "--bind", "127.0.0.1:7747", *cluster)
        birch = "--dir", folder, "--name", "birch", "--bind", "127.0.0.1:7748"
        must(PROGRAMS / "memberctl", "setup", *birch, "--join", self.saved / "export/secret")

        info = self.start("birch", "--config", folder / "memberd.toml").ask("info")
        store = f"etcd://memberd@127.0.0.1:2379?password={folder}/store-password{self.exported_prefix}"
        self.assertEqual(
            (info["profile"], info["store"], (folder / "store-password").read_text()), ("wan", store, STORE_PASSWORD)
        )
        self.assertEqual(info["phi"]["threshold"], self.exported_phi_threshold)
        until(lambda: ash.ask("info")["members"]["alive"] == 2, "birch joins", LIMIT_S)

    def test_a_registration_of_a_consul_client_opens_and_awaits_a_report_after_a_reboot(self):
        def get(what):
            return json.loads(ask_http(("127.0.0.1", 8500), f"/v1/agent/{what}")[1])

        (self.root / "memberd.toml").write_text('consul = "127.0.0.1:8500"\nconsul_register = true\n')
        shutil.copytree(self.saved / "consul", self.root / "data/consul")
        options = "--config", self.root / "memberd.toml", "--data-dir", self.root / "data"
        ash = self.start("ash", "--name", "ash", "--bind", "127.0.0.1:7747", "--insecure", *options)

        self.assertEqual(get("services")["db"]["Tags"], ["old"])
        self.assertEqual(get("checks")["service:db"]["Status"], "critical")
        self.assertEqual(ask_http(("127.0.0.1", 8500), "/v1/agent/check/pass/service:db", "PUT")[0], 200)
        ash.wait_for("db", "the service is ready", state="ready")


class Of080(Of070):
    release = "0.8.0"

    def test_the_driver_labels_redis_as_the_release_does(self):
        """Redis keeps running during an upgrade of memberd, so today's driver reads the labels of the release."""
        saved = json.loads((self.saved / "redis-labels.json").read_text())
        self.assertEqual(labels_of_new_primary(PROGRAMS, self.root), saved)


class Of090(Of080):
    release = "0.9.0"

    def install_table(self, saved):
        """Makes the saved table one that was written just now, in this boot. Returns its content."""
        values = msgpack.Unpacker(io.BytesIO(data := (saved / "table").read_bytes()))
        self.assertEqual(values.unpack(), xxhash.xxh3_64_intdigest(data[values.tell() :]))
        values.skip()
        body = msgpack.packb(time.clock_gettime_ns(time.CLOCK_BOOTTIME)) + data[values.tell() :]
        (self.root / "ash").mkdir()
        (self.root / "ash/table").write_bytes(msgpack.packb(xxhash.xxh3_64_intdigest(body)) + body)
        must("mount", "--bind", saved / "boot_id", BOOT_ID)
        self.addCleanup(must, "umount", "--lazy", BOOT_ID)
        return list(values)[-1]

    def start_next_run(self, data_dir):
        (self.root / "memberd.toml").write_text('cluster = "prod"\nrestart_grace = 120\n')
        options = "--config", self.root / "memberd.toml", "--data-dir", data_dir
        return self.start("ash", "--name", "ash", "--bind", "127.0.0.1:7746", "--insecure", *options)

    def next_table_of(self, ash):
        ash.stop_agent(signal.SIGUSR1)
        return list(msgpack.Unpacker(io.BytesIO((self.root / "ash/table").read_bytes())))[-1]

    def test_the_table_of_a_restart_opens_whole_and_changes_no_owner(self):
        def without_ages(table):
            records, removals, holds = table[3:6]
            return (
                sorted((update[7], update[:5], update[6], update[8:10], listed) for update, listed, *_ in records),
                [removal[:4] for removal in removals],
                [held[1] for update in holds for held in update[10][1:]],
            )

        before = without_ages(self.install_table(self.saved / "restart"))
        ash = self.start_next_run(self.saved / "restart")

        owners = ring_owners(PROGRAMS, ash.runtime_dir)
        self.assertEqual(owners, json.loads((self.saved / "restart/owners.json").read_text()))
        self.assertEqual(list(map(set, owners)), [{"ash", "cedar"}, {"birch/db/1", "cedar/db/1"}])
        self.assertEqual(list(map(len, before)), [3, 1, 1])
        self.assertEqual(without_ages(self.next_table_of(ash)), before)


class Of0100(Of090):
    release = "0.10.0"

    def test_the_table_of_a_restart_keeps_a_lost_majority_and_a_due_return(self):
        lost, is_return_due = self.install_table(self.saved / "restart-in-minority")[9:11]
        self.assertEqual((len(lost), is_return_due), (2, True))

        ash = self.start_next_run(self.saved / "restart-in-minority")

        self.assertEqual(self.next_table_of(ash)[9:11], [lost, True])


class Of0110(Of0100):
    release = "0.11.0"

    def test_the_table_of_a_restart_keeps_a_listing_and_the_last_confirmation(self):
        def ages_ms(table):
            return max(record[3] for record in table[3]), table[11]  # Only cedar is listed as live.

        began = time.monotonic()
        before = ages_ms(self.install_table(self.saved / "restart"))
        after = ages_ms(self.next_table_of(self.start_next_run(self.saved / "restart")))

        self.assertGreater(min(before), 10, "the loss of either age would show")
        listing_growth, confirmation_growth = (new - old for old, new in zip(before, after))
        self.assertTrue(0 <= listing_growth <= (time.monotonic() - began) * 1000, (before, after))
        self.assertAlmostEqual(confirmation_growth, listing_growth, delta=2)

    def test_the_history_of_an_upgraded_agent_begins_with_all_events_of_the_release(self):
        saved = list(map(json.loads, (self.saved / "churn/history.jsonl").read_text().splitlines()))
        ash = self.start_next_run(self.saved / "churn")

        def history():
            lines = ash.ctl("events", "--last", "1000", "--format", "json").stdout.splitlines()
            return list(map(json.loads, lines))[: len(saved)]

        until(lambda: history() == saved, lambda: f"the history is whole: {history()}", LIMIT_S)


class Of0120(Of0110):
    release = "0.12.0"
    exported_phi_threshold = 12.5

    def test_the_table_of_a_restart_keeps_a_death_unconfirmed(self):
        def unconfirmed(table):
            return [update[7] for update, *rest in table[3] if rest[3:] == [True]]

        before = unconfirmed(self.install_table(self.saved / "restart-after-absence"))
        ash = self.start_next_run(self.saved / "restart-after-absence")

        self.assertTrue(before)
        self.assertCountEqual(unconfirmed(self.next_table_of(ash)), before)

    def test_an_upgraded_agent_remembers_its_lost_members_and_which_seed_was_a_member(self):
        data = self.saved / "lost-members"
        before = {name: (data / name).read_text() for name in ("lost", "seeds")}
        ash = self.start_next_run(data)

        self.assertEqual(ash.ask("info")["smaller_side"]["unlisted"], ["birch", "cedar"])
        self.assertIn("127.0.0.1:7748", before["seeds"])
        ash.stop_agent()
        self.assertEqual({name: (data / name).read_text() for name in before}, before)


class Of0130(Of0120):
    release = "0.13.0"


class BesideTheLastRelease:
    """A base of only the last release's class."""

    def test_a_saved_forwarded_request_is_refused_until_its_sender_is_known_and_then_served(self):
        def marks_in(headers):
            return sorted(header for header in headers if header[0].startswith("memberd-"))

        def replay_until(wanted):
            def answer():
                status, headers, body = post(8001, saved["served"]["target"], saved["served"]["request"])
                return status == wanted["status"] and (marks_in(headers), body)

            marks, body = until(answer, f"the answer is {wanted['status']}", LIMIT_S)
            self.assertLessEqual(set(map(tuple, marks_in(wanted["response"]))), set(map(tuple, marks)))
            return body

        saved, cluster = json.loads((self.saved / "forward.json").read_text()), self.connect()
        self.enterContext(forward_app(LIBRARY, self.root / "ash", 8001))
        key_served_by(8001, 8001)
        replay_until(saved["refused"])
        cluster.serve("rooms", 0, weight=0, tags=saved["tags"])
        self.assertEqual(json.loads(replay_until(saved["served"])), saved["handler_got"])

    def test_instances_of_the_release_and_of_today_forward_to_each_other(self):
        extract(self.release, self.root, "membership/python")
        self.connect()
        for module, port in (self.root / "membership/python", 8001), (LIBRARY, 8002):
            self.enterContext(forward_app(module, self.root / "ash", port))
        for owner, entry in (8002, 8001), (8001, 8002):
            key = key_served_by(owner, entry)
            direct, forwarded = (
                (status, [header for header in headers if header[0] != "date"], body)
                for status, headers, body in (post_as_client(port, key) for port in (owner, entry))
            )
            self.assertEqual((forwarded[0], sorted(forwarded[1]), forwarded[2]), (201, sorted(direct[1]), direct[2]))

    def test_the_identity_of_a_database_is_that_of_the_release(self):
        """Otherwise an upgraded instance would refuse to start beside one of the release."""

        def identities():
            return [one.tags.get("memberd.database") for one in cluster.service(service).instances()]

        extract(self.release, self.root, "membership/python")
        cluster, server = self.connect(), self.enterContext(Postgres(5432))
        variables = {**os.environ, "PYTHONPATH": str(self.root / "membership/python")}
        for service, url in ("file", f"sqlite:///{self.saved}/shards.sqlite"), ("server", server.url):
            self.enterContext(
                running(sys.executable, "-B", "-c", SHARD, self.root / "ash", service, url, env=variables)
            )
            (old,) = until(identities, "the instance of the release runs", LIMIT_S)
            cluster.shard(service, 0, database=url)
            until(lambda: len(identities()) == 2, "both instances run", LIMIT_S)
            self.assertTrue(old)
            self.assertEqual(identities(), [old, old])

    def test_the_end_of_a_term_is_announced_as_the_release_does(self):
        """A supervisor of the release outlasts the upgrade of its agent."""
        saved = json.loads((self.saved / "incident-tags.json").read_text())
        ash = self.start_next_run(self.root / "data")

        request_change(ash.runtime_dir, op="report", report=ENDED_TERM)

        tag = until(lambda: ash.member("ash")["tags"].get("memberd-ended-1"), "ash announces the end", LIMIT_S)
        self.assertEqual(tag, saved["memberd-ended-1"])

    def test_both_libraries_share_the_agent_of_join_and_restore_each_others_tags(self):
        def join(module, role):
            pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
            environment = join_environment(PROGRAMS, module, self.root)
            return self.enterContext(
                subprocess.Popen([sys.executable, "-B", "-c", JOIN, role], env=environment, text=True, **pipes)
            )

        def expect_role(role):
            until(lambda: role in [one["tags"].get("role") for one in ash.ask("members")], f"elm is {role}", LIMIT_S)

        extract(self.release, self.root, "membership/python")
        ash = self.start("ash", "--name", "ash", "--bind", "127.0.0.1:7747", "--insecure", "--cluster", "prod")
        folder = join(self.root / "membership/python", "store").stdout.readline()

        for module in LIBRARY, self.root / "membership/python":
            later = join(module, "cache")
            self.assertEqual(later.stdout.readline(), folder)
            expect_role("cache")
            later.stdin.close()
            expect_role("store")
            self.assertEqual(join(LIBRARY, "store").stdout.readline(), folder)

    def test_an_obstacle_is_announced_as_the_release_does(self):
        """A supervisor of the release outlasts the upgrade of its agent."""
        saved = json.loads((self.saved / "obstacle-tags.json").read_text())
        with contextlib.ExitStack() as stack:
            tags = tags_with_obstacles(Cluster(stack, PROGRAMS, self.root / "today", LIBRARY))

        self.assertLessEqual(saved.items(), tags.items())


class Of0140(Of0130, BesideTheLastRelease):
    release = "0.14.0"
    exported_prefix = f"&prefix={OWN_PREFIX}"

    def test_the_drivers_state_has_the_origin_of_the_data(self):
        saved = self.saved / "redis-snapshot"
        with redis_server(saved / "latest", *PERSISTENCE["snapshot"]):
            self.assertEqual(drive(PROGRAMS, "promote", saved / "state", TAKEOVER=1), (0, ""))
            self.assertEqual(origin_label(), (saved / "origin-label").read_text().strip())

    def test_the_drivers_state_has_the_history_whose_empty_primary_redis_may_copy(self):
        def source_port(state):
            (saved / "state").write_text(state)
            with redis_server(saved / "latest", *PERSISTENCE["append-only"], "--bind", "127.0.0.1"):
                drive(PROGRAMS, "demote", saved / "state")
                return re.search(r"master_port:(\d+)", ask_redis("info", "replication"))[1]

        saved = self.saved / "redis-append-only"
        state = (saved / "state").read_text()
        self.enterContext(running("redis-server", "--bind", "127.0.0.9", "--protected-mode", "no", cwd=self.root))
        history = until(lambda: re.search(r"replid:(\w+)", ask_redis("-h", "127.0.0.9", "info")), "it runs", LIMIT_S)

        self.assertEqual(source_port(state), "0")
        self.assertEqual(source_port(re.sub(r"(?<=history=)\w+", history[1], state)), "6379")

    def start_cluster(self, name):
        """Returns an agent that is alone in a cluster of that name."""
        port = {"prod": 7747, "test": 7748}[name]
        return self.start(name, "--name", "ash", "--bind", f"127.0.0.1:{port}", "--insecure", "--cluster", name)

    def check_failed_job(self, store, **variables):
        def call(node, address):
            code, said = lock(PROGRAMS, node.runtime_dir, address, *FAILED_JOB, "--", "true", **variables)
            self.assertEqual(code, 125, said)
            return " ".join(said.split())

        def expect_fault(node, words):
            until(lambda: re.search(words, " ".join(node.ctl().stdout.split())), node.ctl, LIMIT_S)

        prod, test = map(self.start_cluster, ("prod", "test"))
        call(prod, store)
        expect_fault(prod, "backup .* on ash at .* UTC: exit code 3")
        self.assertIn("belongs to the cluster prod", call(test, store))
        call(test, f"{store}?prefix={OWN_PREFIX}")
        expect_fault(test, "backup .* exit code 4")

    def restore_etcd(self):
        """Returns the saved records, and a function that runs etcdctl. Records of one revision share one again."""

        def etcdctl(*words, **options):
            return subprocess.check_output(["etcdctl", "--endpoints", url, *words], text=True, **options)

        stack = self.enterContext(contextlib.ExitStack())
        url = Cluster(stack, PROGRAMS, self.root / "store", LIBRARY).etcd(2379, 2380)
        records = json.loads((self.saved / "failed-job/etcd.json").read_text())
        for revision in sorted({one["revision"] for one in records.values()}):
            puts = (f'put {key} "{one["value"]}"\n' for key, one in records.items() if one["revision"] == revision)
            etcdctl("txn", input=f"\n{''.join(puts)}\n\n")
        return records, etcdctl

    def test_a_job_in_etcd_has_its_failure_its_cluster_and_its_prefix(self):
        self.restore_etcd()
        self.check_failed_job("etcd://127.0.0.1:2379")

    def test_a_job_in_a_bucket_has_its_failure_its_cluster_and_its_prefix(self):
        bucket = Storage(9000)
        self.addCleanup(bucket.stop)
        for path, text in json.loads((self.saved / "failed-job/bucket.json").read_text()).items():
            bucket.objects[path] = text.encode()
        self.check_failed_job("s3://bucket/leases", **bucket.environment())

    def test_a_claimed_disk_and_the_unit_of_a_deleted_service_file_stay_barred(self):
        def status():
            return " ".join(birch.run("memberctl")[1].split())

        birch = machine_with_units(self.enterContext(contextlib.ExitStack()), PROGRAMS, "birch")
        (birch.root / "etc/memberd/services/mail.toml").unlink()
        for folder in self.saved.glob("units/*.d"):
            shutil.copytree(folder, birch.root / "etc/systemd/system" / folder.name)
        for key, entry in json.loads((self.saved / "units/running.json").read_text()).items():
            if ":disks/" in key:
                ask_own_store(birch, "put", key, entry["value"])
        birch.must("systemctl", "daemon-reload")
        birch.must("systemctl", "reload", "memberd")

        until(lambda: "ash has the file system of srv-db.mount" in status(), status, LIMIT_S)
        for unit in "srv-db.mount", "db", "mail":
            birch.must("systemctl", "start", unit)
            self.assertEqual(birch.run("systemctl", "is-active", unit)[1], "inactive\n", unit)

    def test_the_countdown_in_etcd_lets_a_new_lock_begin_at_once(self):
        records, etcdctl = self.restore_etcd()
        saved, key = json.loads((self.saved / "failed-job/countdown.json").read_text()), "memberd/failover//age"
        countdown = json.loads(etcdctl("lease", "grant", str(saved["ttl_s"]), "--write-out", "json"))
        value = records[key]["value"].replace(saved["cluster_id"], str(countdown["cluster_id"]))
        etcdctl("put", key, value, "--lease", f"{countdown['ID']:x}")
        ash = self.start_cluster("prod")
        time.sleep(8)  # A younger store may have lost the record of a holder.

        words = "new", "--wait", "0s", "--", "true"
        self.assertEqual(lock(PROGRAMS, ash.runtime_dir, "etcd://127.0.0.1:2379", *words), (0, ""))


if __name__ == "__main__":
    unittest.main()

"""The Redis driver beside plain servers. redis_run_test.py has it under `memberctl run`, and hot_units_test.py under
systemd.

    redis_test.py BIN [VALKEY]

With VALKEY, conda-forge's Valkey is installed into that folder, and replaces Debian's Redis.

Each machine is a network namespace. Needs root and the Debian packages redis-server, iproute2, nftables and openssl.
"""

import os
import pathlib
import socket
import sys
import threading
import time
import unittest

from tests.failover.system.redis_fixtures import PASSWORD, InLab, WithDriver, snapshot
from tests.failover.system.redis_lab import Client, Lab, ReplyError, info, install_valkey, socket_in
from tests.support.commands import must
from tests.support.machines import enter_own_world, until
from tests.support.recipes import blocks
from tests.support.safety import expect_safe


class PlainServers(WithDriver):
    def test_settings_that_defeat_failover_are_named(self):
        must(
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ed25519",
            "-nodes",
            "-subj",
            "/CN=test",
            "-keyout",
            "/run/lab/key",
            "-out",
            "/run/lab/cert",
        )
        tls = (
            "--protected-mode no --tls-cert-file /run/lab/cert --tls-key-file /run/lab/key "
            "--tls-ca-cert-file /run/lab/cert"
        )
        for options, line in (
            ("", "`protected-mode no`"),
            ("--protected-mode no --bind 127.0.0.1", "`bind * -::*`"),
            (f"--protected-mode no --bind 127.0.0.1 {LAB.vip}", "`bind * -::*`"),
            (f"--bind {LAB.vip}", "`bind * -::*`"),
            ("--protected-mode no --rename-command CONFIG ''", "unknown command 'CONFIG'"),
            ("--protected-mode no --save ''", '`save ""`'),
            (f"{tls} --port 0 --tls-port 6379", "doesn't support TLS"),
            (f"{tls} --tls-replication yes", "doesn't support TLS"),
            ("--requirepass secret", f"password into {PASSWORD}"),
        ):
            with self.subTest(options):
                self.ash.ip(f"address add {LAB.vip}/24 dev eth0")
                self.start(self.ash, options)
                self.says(self.ash, "check", line, 5)
                self.says(self.ash, "standby-check", line)
            self.ash.kill_all()
            (self.ash.folder / "state").unlink(missing_ok=True)

    def test_the_acl_user_of_the_manual_suffices_and_its_password_stays_private(self):
        for host in (self.ash, self.elm):
            (host.folder / "users").write_text(
                blocks("What the driver promises", {"PASSWORD": "s3cret"})[0] + "user default off\n"
            )
            self.start(host, "--aclfile users")
        self.write_password("memberd\r\ns3cret\r\n", 0o644)
        self.says(self.ash, "check", "chmod o=")
        self.write_password("memberd\nwrong\n")
        self.says(self.ash, "check", "WRONGPASS")
        self.write_password("\ufeffmemberd\r\ns3cret\r\n")
        self.replicate(self.ash, self.elm)
        self.passes(self.ash, "prepare-move", SUCCESSOR=self.elm.name)
        self.passes(self.ash, "demote")
        self.start(self.oak, "--rename-command AUTH ''")
        self.assertEqual(self.drive(self.oak, "check"), (117, "can't tell: ERR unknown command 'AUTH'\n"))

    def test_a_primary_that_refuses_writes_fails_with_the_reply(self):
        self.start(self.ash)
        self.replicate(self.ash)
        redis = self.client(self.ash)
        for setting, reply in (("maxmemory", "OOM"), ("min-replicas-to-write", "NOREPLICAS")):
            redis("CONFIG", "SET", setting, 1)
            self.says(self.ash, "check", reply)
            redis("CONFIG", "SET", setting, 0)
        self.passes(self.ash, "check")
        self.assertEqual(redis("DBSIZE"), 0)

    def test_a_silent_loading_or_unsaved_replica_is_unfit(self):
        self.start(self.ash)
        self.start(self.elm)
        self.says(self.elm, "standby-check", "no replica", 5)
        self.replicate(self.ash, self.elm)
        with self.stalled(self.elm):
            self.says(self.elm, "standby-check", "heard nothing", 15)
            self.assertEqual(info(self.elm.address)["master_link_status"], "up")
        self.client(self.ash)("MSET", *(word for key in range(300) for word in (key, os.urandom(100).hex())))
        self.start(self.oak, "--protected-mode no --key-load-delay 10000 --loading-process-events-interval-bytes 1024")
        self.passes(self.oak, "demote")
        self.says(self.oak, "standby-check", "loading", 30)
        self.says(self.oak, "standby-check", "", 30)
        (self.oak.folder / "dump.rdb").unlink()
        (self.oak.folder / "dump.rdb").mkdir()
        self.client(self.oak)("BGSAVE")
        self.says(self.oak, "standby-check", "MISCONF", 10)

    def test_offsets_beyond_32_bits_keep_their_order(self):
        (self.ash.folder / "dump.rdb").write_bytes(snapshot(2**33 + 5))
        self.start(self.ash)
        self.passes(self.ash, "demote")
        self.assertEqual(self.drive(self.ash, "prefer"), (0, f"-{2**33 + 5}\n"))

    def test_a_failed_move_resumes_writes(self):
        for host in LAB.hosts:
            self.start(host)
        self.replicate(*LAB.hosts)
        self.says(self.ash, "prepare-move", "fir is not among the replicas", SUCCESSOR="fir")
        # The primary takes the pause only after this write, which elm doesn't get. oak does.
        redis = self.client(self.ash)
        # The rule matches PAUSE, at its place in the command.
        must(
            "ip",
            "netns",
            "exec",
            self.ash.name,
            "nft",
            "table inet late { chain in { type filter hook input priority 0; "
            "iif lo tcp dport 6379 @th,416,40 0x5041555345 counter drop; }; }",
        )
        said = []
        move = threading.Thread(
            target=lambda: said.append(self.drive(self.ash, "prepare-move", SUCCESSOR=self.elm.name))
        )
        move.start()
        until(
            lambda: "packets 0" not in must("ip", "netns", "exec", self.ash.name, "nft", "list table inet late"),
            "the driver pauses writes",
            10,
        )
        with self.stalled(self.elm):
            redis("SET", "late", 1)
            must("ip", "netns", "exec", self.ash.name, "nft", "delete table inet late")
            move.join()
            self.assertRegex(said[0][1], f"{self.elm.name} still lacks \\d+ bytes of writes after 4 s")
            self.assertEqual(redis("SET", "again", 1), "OK")
        self.passes(self.ash, "prepare-move", SUCCESSOR=self.oak.name)
        paused = Client("127.0.0.1", namespace=self.ash.name, timeout_s=20)
        threading.Timer(0.5, self.drive, (self.ash, "demote")).start()
        self.assertRaisesRegex(ReplyError, "READONLY", paused, "SET", "lost", 1)
        self.assertEqual(self.client(self.oak)("GET", "again"), "1")

    def write_and_note(self, key, replica_count=1):
        redis = self.client(self.ash)
        redis("SET", key, 1)
        self.assertEqual(redis("WAIT", replica_count, 4000), replica_count)
        self.passes(self.ash, "check")
        self.passes(self.elm, "standby-check")

    def test_a_server_with_older_data_is_promoted_only_if_no_peer_has_more(self):
        self.start(self.ash)
        self.start(self.elm)
        self.replicate(self.ash, self.elm)
        for key, host in (("first", self.ash), ("second", self.elm)):
            self.write_and_note(key)
            self.client(host)("SAVE")
        self.write_and_note("third")
        self.ash.kill_all()
        self.start(self.ash)
        self.says(self.ash, "check", "has restarted", 5)
        self.passes(self.ash, "demote")
        self.says(self.ash, "promote", f"with older data, and {self.elm.address} has more")
        self.elm.kill_all()
        self.says(self.ash, "promote", f"{self.elm.address} may have more but doesn't answer")
        self.start(self.elm)
        self.passes(self.elm, "demote")
        self.says(self.ash, "promote", "has more")
        self.ash.plug(False)
        self.says(self.elm, "promote", f"{self.ash.address} may have more")
        self.ash.plug(True)
        self.says(self.elm, "promote", "", 10)
        self.passes(self.ash, "promote", FORCED="1")

    def test_a_server_that_has_saved_everything_needs_no_peer_but_an_empty_one_does(self):
        for options in ("--protected-mode no", "--protected-mode no --appendonly yes"):
            with self.subTest(options):
                primary = self.start(self.ash, options)
                self.start(self.elm, options)
                self.replicate(self.ash, self.elm)
                self.write_and_note("first")
                self.elm.kill_all()
                primary.terminate()
                primary.wait()
                self.ash.kill_all()
                (self.ash.folder / "empty").mkdir()
                self.start(self.ash, f"{options} --dir empty")
                self.says(self.ash, "promote", "came back empty")
                self.ash.kill_all()
                self.start(self.ash, options)
                self.replicate(self.ash)
            self.doCleanups()
            self.setUp()

    def test_an_old_append_only_file_is_not_promoted_whatever_its_size(self):
        def back_up(name):
            until(lambda: {info(self.ash.address)[field] for field in pending} == {"0"}, "the file is complete", 30)
            must("cp", "-r", self.ash.folder / "appendonlydir", self.ash.folder / name)

        options, pending = (
            "--protected-mode no --appendonly yes",
            ("aof_rewrite_scheduled", "aof_rewrite_in_progress", "aof_buffer_length"),
        )
        self.start(self.ash, options)
        self.start(self.elm, options)
        self.replicate(self.ash, self.elm)
        redis = self.client(self.ash)
        redis("SET", "first", 1)
        back_up("smaller")
        redis("SET", "first", "x" * 10_000)
        back_up("larger")
        self.write_and_note("first")
        redis("BGREWRITEAOF")
        back_up("rewritten")
        self.write_and_note("last" * 100)
        self.passes(self.ash, "prepare-move", SUCCESSOR=self.elm.name)
        self.passes(self.ash, "demote")
        back_up("whole")
        for name, text in (
            ("smaller", "has more"),
            ("larger", "may have more"),
            ("rewritten", "has more"),
            ("whole", ""),
        ):
            self.ash.kill_all()
            self.start(self.ash, f"{options} --appenddirname {name}")
            self.passes(self.ash, "demote")
            self.says(self.ash, "promote", text)

    def test_a_new_append_only_file_that_lacks_one_short_write_is_older_data(self):
        options = "--protected-mode no --appendonly yes --appendfsync always"
        self.start(self.ash, options)
        self.start(self.elm, options)
        self.replicate(self.ash, self.elm)
        self.write_and_note("first")
        must("cp", "-r", self.ash.folder / "appendonlydir", self.ash.folder / "older")
        self.write_and_note("last")
        self.passes(self.ash, "demote")
        for host in (self.ash, self.elm):
            host.kill_all()
        self.start(self.ash, f"{options} --appenddirname older")
        self.says(self.ash, "promote", "with older data")

    def test_a_new_machine_with_data_becomes_no_replica_of_an_empty_primary(self):
        for host in LAB.hosts:
            self.start(host)
        for host in (self.elm, self.oak):
            self.client(host)("SET", "only", "copy")
            self.passes(host, "demote")  # There is no primary yet.
        self.replicate(self.ash)
        self.expect_refusal(self.elm)
        self.client(self.ash)("SET", "color", "green")  # before oak has seen the primary
        for host in (self.elm, self.oak):
            self.expect_refusal(host)

    def test_the_manuals_command_drops_the_keys_of_a_server_that_is_demoted_again_and_again(self):
        def keep_demoting():
            while not has_dropped.is_set():
                self.drive(self.elm, "demote")

        self.password = "secret"
        self.write_password(self.password)
        for host in (self.ash, self.elm):
            self.start(host, "--requirepass secret")
        self.client(self.elm)("SET", "only", "copy")
        self.replicate(self.ash)
        self.client(self.ash)("SET", "color", "green")
        self.passes(self.elm, "demote")
        self.says(self.elm, "standby-check", 'see "An empty primary" in DATABASES.md')

        has_dropped, supervisor = threading.Event(), threading.Thread(target=keep_demoting, daemon=True)
        self.addCleanup(has_dropped.set)
        supervisor.start()
        (command,) = blocks("An empty primary", {"10.0.0.9": LAB.vip, "PASSWORD": self.password})
        must("ip", "netns", "exec", self.elm.name, "sh", "-ec", command)
        has_dropped.set()
        supervisor.join()
        self.says(self.elm, "standby-check", "", 30)
        self.assertEqual(self.client(self.elm)("KEYS", "*"), ["color"])

    def expect_refusal(self, host):
        self.says(host, "standby-check", "may not be from the primary's data", 5)
        self.passes(host, "demote")
        self.says(host, "standby-check", "may not be from the primary's data")
        expect_safe(self.client(host)("GET", "only") == "copy", "a server with keys copies no empty primary")

    def stop(self, host):
        host.processes[-1].terminate()
        host.processes[-1].wait()
        host.kill_all()

    def restart(self, host):
        self.stop(host)
        self.start(host)
        self.passes(host, "demote")

    def move(self, primary, successor, token=""):
        primary.ip(f"address del {LAB.vip}/24 dev eth0")
        self.passes(primary, "demote")
        self.passes(successor, "promote", TOKEN=token)
        successor.ip(f"address add {LAB.vip}/24 dev eth0")
        for host in LAB.hosts:
            host.ip("neighbour flush all")

    def test_restarts_and_moves_make_no_server_copy_data_that_began_empty(self):
        for host in LAB.hosts:
            self.start(host)
        self.client(self.oak)("SET", "only", "copy")
        self.replicate(self.ash, self.elm)
        self.write_and_note("first")
        self.restart(self.ash)
        self.replicate(self.ash, self.elm)
        self.passes(self.oak, "demote")  # It sees the primary for the first time.
        self.expect_refusal(self.oak)

        self.move(self.ash, self.elm)
        self.restart(self.oak)
        self.expect_refusal(self.oak)

    def test_restarts_make_no_server_copy_a_primary_that_was_flushed_before_it_joined(self):
        for host in (self.ash, self.oak):
            self.start(host)
            self.client(host)("SET", "only", "copy")
        self.replicate(self.ash)
        self.client(self.ash)("FLUSHALL")
        self.passes(self.ash, "check")
        self.client(self.ash)("SET", "color", "green")
        self.restart(self.ash)
        self.replicate(self.ash)
        self.restart(self.oak)
        self.expect_refusal(self.oak)

    def test_a_replica_follows_a_cluster_that_began_empty_however_much_it_has_missed(self):
        for host in LAB.hosts:
            self.start(host)
        self.replicate(*LAB.hosts)
        until(
            lambda: self.client(self.ash)("SET", "first", 1) and self.client(self.oak)("GET", "first"), "oak has it", 10
        )
        self.stop(self.oak)
        for _ in range(2):
            self.restart(self.ash)
            self.replicate(self.ash, self.elm)
        self.move(self.ash, self.elm)
        self.client(self.elm)("SET", "second", 1)
        self.start(self.oak)
        self.passes(self.oak, "demote")
        self.says(self.oak, "standby-check", "", 30)
        self.assertEqual(self.client(self.oak)("DBSIZE"), 2)

    def test_a_successor_with_keys_fetches_nothing_from_a_primary_that_began_empty(self):
        self.reinstall_the_primary(token="7")
        self.replicate(self.ash, token="8")
        self.client(self.ash)("SET", "color", "green")
        self.expect_refusal(self.oak)
        self.move(self.ash, self.oak, token="9")  # The lease store was made anew once more.
        expect_safe(self.client(self.oak)("GET", "only") == "copy", "a server with keys copies no empty primary")

    def reinstall_the_primary(self, token=""):
        """elm has restarted, oak still follows the virtual IP, and ash is empty."""
        for host in LAB.hosts:
            self.start(host)
        self.client(self.ash)("SET", "only", "copy")
        self.replicate(*LAB.hosts, token=token)
        self.client(self.elm)("SAVE")
        for host in (self.ash, self.elm):
            host.kill_all()
        for name in ("dump.rdb", "state"):
            (self.ash.folder / name).unlink(missing_ok=True)
        self.start(self.ash, "--protected-mode no --repl-diskless-sync-delay 5")  # Redis's default
        self.start(self.elm)
        self.passes(self.elm, "demote")

    def test_an_empty_first_primary_of_a_new_store_erases_no_former_replica(self):
        self.reinstall_the_primary()
        self.replicate(self.ash)
        for host in (self.oak, self.elm):
            self.expect_refusal(host)

        self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
        self.passes(self.ash, "demote")
        self.passes(self.elm, "promote", FORCED="1")
        self.elm.ip(f"address add {LAB.vip}/24 dev eth0")
        for host in (self.ash, self.oak):
            host.ip("neighbour flush all")
            self.says(host, "standby-check", "", 30)
            self.assertEqual(self.client(host)("GET", "only"), "copy")

    def test_all_servers_copy_an_empty_primary_that_force_has_chosen(self):
        self.reinstall_the_primary()
        self.passes(self.ash, "promote", FORCED="1")
        self.ash.ip(f"address add {LAB.vip}/24 dev eth0")
        for host in (self.elm, self.oak):
            self.says(host, "standby-check", "", 30)
            self.assertEqual(self.client(host)("DBSIZE"), 0)

    def test_replicas_that_were_down_during_a_flushall_follow_it(self):
        options = {self.elm: "--protected-mode no", self.oak: "--protected-mode no --appendonly yes"}
        self.start(self.ash)
        replicas = [self.start(host, given) for host, given in options.items()]
        self.replicate(*LAB.hosts)
        self.write_and_note("first", 2)
        until(lambda: info(self.oak.address)["aof_rewrite_in_progress"] == "0", "its file is complete", 10)
        for replica in replicas:
            replica.terminate()
            replica.wait()
        self.client(self.ash)("FLUSHALL")
        for host, given in options.items():
            self.start(host, given)
            self.passes(host, "demote")
            self.says(host, "standby-check", "", 30)
            self.assertEqual(self.client(host)("DBSIZE"), 0)

    def test_a_former_primary_with_an_append_only_file_follows_a_flushall(self):
        options = "--protected-mode no --appendonly yes"
        primary = self.start(self.ash, options)
        self.start(self.elm)
        self.client(self.ash)("SET", "first", 1)
        self.replicate(self.ash, self.elm)
        self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
        self.passes(self.ash, "demote")
        primary.terminate()
        primary.wait()
        self.assertEqual((self.ash.folder / "state").read_text().split()[1], "sealed", "as the last release needs it")
        self.passes(self.elm, "promote")
        self.elm.ip(f"address add {LAB.vip}/24 dev eth0")
        self.client(self.elm)("FLUSHALL")
        self.passes(self.elm, "check")
        self.start(self.ash, options)
        self.passes(self.ash, "demote")
        self.says(self.ash, "standby-check", "", 30)
        self.assertEqual(self.client(self.ash)("DBSIZE"), 0)

    def test_a_replica_is_unfit_while_it_is_more_than_a_second_of_writes_behind(self):
        self.start(self.ash)
        self.start(self.elm)
        self.replicate(self.ash, self.elm)
        primary, replica = self.client(self.ash), self.client(self.elm)
        for key in range(5):  # A healthy link absorbs a burst.
            primary("SET", key, "x" * 2_000_000)
            self.passes(self.elm, "standby-check")
        replica("CLIENT", "PAUSE", 60_000, "WRITE")  # Its link stays up, but it applies nothing.
        primary("SET", "late", 1)
        self.says(self.elm, "standby-check", "more than 1 s of writes behind")
        self.passes(self.elm, "demote")
        replica("CLIENT", "UNPAUSE")
        self.says(self.elm, "standby-check", "", 5)
        self.assertEqual(info(self.ash.address)["sync_full"], "1")

        primary("CONFIG", "SET", "maxclients", 1)
        self.says(self.elm, "standby-check", "the primary can't be asked")

    def test_a_successor_fetches_the_last_writes_of_the_former_primary(self):
        for is_demoted in (False, True):
            with self.subTest(is_demoted=is_demoted):
                self.fence_ash_with_a_write_that_no_replica_has()
                if is_demoted:
                    self.passes(self.ash, "demote")
                self.passes(self.elm, "promote")
                expect_safe(self.client(self.elm)("GET", "last") == "write", "the successor has all writes")
                self.assertEqual(info(self.ash.address)["master_host"], LAB.vip)
            self.doCleanups()
            self.setUp()

    def test_a_former_primary_that_refuses_the_driver_blocks_the_promotion(self):
        self.fence_ash_with_a_write_that_no_replica_has()
        self.client(self.ash)("CONFIG", "SET", "requirepass", "other")
        self.says(self.elm, "promote", f"{self.ash.address} may have more writes")
        self.passes(self.elm, "promote", FORCED="1")

    def test_a_former_primary_that_is_just_ending_blocks_no_promotion(self):
        def end_at_the_first_connection():
            with ending.accept()[0]:
                ending.close()

        self.fence_ash_with_a_write_that_no_replica_has()
        self.client(self.ash)("CONFIG", "SET", "port", "6380")
        ending = self.enterContext(socket_in(self.ash.name))
        ending.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        ending.bind(("", 6379))
        ending.listen()
        threading.Thread(target=end_at_the_first_connection, daemon=True).start()
        self.passes(self.elm, "promote")
        self.assertEqual(ending.fileno(), -1, "the driver has asked the former primary")

    def test_a_failed_catch_up_is_repeated_by_the_next_successor(self):
        for host in LAB.hosts:
            self.start(host)
        self.replicate(*LAB.hosts, token="7")
        self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
        redis = self.client(self.ash)
        redis("CLIENT", "KILL", "TYPE", "replica")
        redis("CONFIG", "SET", "repl-backlog-size", "1mb")
        redis("SET", "last", "x" * 2_000_000)
        for _ in range(100):  # Each write trims the backlog a bit.
            redis("INCR", "more")
        redis("CONFIG", "SET", "repl-diskless-sync-delay", 600)
        for host in (self.elm, self.oak, self.elm):  # Each gives the former primary another history, and fails.
            self.passes(self.ash, "demote")
            said = self.interrupt_catch_up(host, lambda: f"ip={host.address}," in str(info(self.ash.address)))
            expect_safe("has more writes" in said, "no successor is promoted without the last writes")
            self.passes(host, "demote")
        self.passes(self.ash, "promote", TOKEN="9")
        self.assertEqual(self.client(self.ash)("GET", "more"), "100")

    def test_a_former_primary_follows_its_successor_only_after_the_promotion(self):
        self.fence_ash_with_a_write_that_no_replica_has()
        self.client(self.elm)("CLIENT", "PAUSE", 60_000, "WRITE")  # Its link stays up, but it applies nothing.
        self.elm.ip(f"address add {LAB.vip}/24 dev eth0")  # A successor has the address before its promotion.
        for verb in ("demote", "standby-check", "demote"):
            self.drive(self.ash, verb)
        link = {"master_host": self.ash.address, "master_link_status": "up"}.items()
        self.interrupt_catch_up(self.elm, lambda: link <= info(LAB.vip).items())
        self.passes(self.ash, "demote")
        time.sleep(0.5)  # enough for a copy
        expect_safe(self.client(self.ash)("GET", "last") == "write", "the former primary keeps its writes")
        self.client(self.elm)("CLIENT", "UNPAUSE")
        self.passes(self.elm, "promote")
        self.says(self.ash, "standby-check", "", 30)
        self.assertEqual(Client(LAB.vip)("GET", "last"), "write")

    def test_a_full_replica_blocks_no_promotion_unless_it_has_been_promoted(self):
        def promote_beside_full(host, full, text):
            admin = self.client(full)
            admin("CONFIG", "SET", "maxclients", 1)
            self.says(host, "promote", text, TOKEN="9")
            admin("CONFIG", "SET", "maxclients", 100)

        for promotion in ({}, {"FORCED": "1"}, None):
            with self.subTest(promotion):
                for host in LAB.hosts:
                    self.start(host)
                self.replicate(*LAB.hosts, token="7")
                self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
                if promotion is None:
                    promote_beside_full(self.elm, self.ash, f"{self.ash.address} may have more writes")
                    promote_beside_full(self.elm, self.oak, "")
                else:  # elm never links to this primary.
                    self.passes(self.oak, "promote", TOKEN="8", **promotion)
                    promote_beside_full(self.elm, self.oak, f"{self.oak.address} may have more writes")
            self.doCleanups()
            self.setUp()

    def test_a_successor_finds_a_former_primary_whose_check_has_never_run(self):
        for host in (self.ash, self.elm):
            self.start(host)
            self.passes(host, "demote")
        self.passes(self.ash, "promote")
        self.ash.ip(f"address add {LAB.vip}/24 dev eth0")
        self.says(self.elm, "standby-check", "", 30)
        self.passes(self.elm, "standby-check")  # The first one may have missed the primary's answer.
        self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
        self.client(self.ash)("SET", "last", "write")
        self.passes(self.elm, "promote")
        self.assertEqual(self.client(self.elm)("GET", "last"), "write")

    def test_a_foreign_replica_with_another_password_blocks_no_promotion(self):
        self.start(self.ash)
        self.start(self.elm)
        self.replicate(self.ash, self.elm)
        self.start(self.oak, f"--requirepass other --replicaof {LAB.vip} 6379")
        until(lambda: info(self.ash.address).get("connected_slaves") == "2", "the primary lists it", 30)
        self.write_and_note("first")
        self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
        for host in (self.ash, self.elm):
            self.passes(host, "promote")

    def test_a_repeated_demotion_ends_no_sync_of_a_replica_that_announces_another_address(self):
        self.start(self.ash, "--protected-mode no --repl-diskless-sync-delay 600")
        self.start(self.elm, "--protected-mode no --replica-announce-ip localhost --replica-announce-port 7")
        self.replicate(self.ash)
        for _ in range(2):
            self.passes(self.elm, "demote")
            until(lambda: "wait_bgsave" in info(self.ash.address).get("slave0", ""), "the primary lists it", 20)
        time.sleep(1.5)  # A replica connects again within a second.
        self.assertEqual(info(self.ash.address)["sync_full"], "1")

    def test_a_later_term_outranks_a_longer_history(self):
        self.fence_ash_with_a_write_that_no_replica_has()
        self.client(self.ash)("SET", "long", "x" * 1000)
        self.passes(self.elm, "promote", FORCED="1", TOKEN="7")
        self.client(self.elm)("SET", "later", "term")
        for host in (self.elm, self.ash):
            self.passes(host, "demote")
        self.passes(self.ash, "promote", TOKEN="8")
        expect_safe(self.client(self.ash)("GET", "later") == "term", "the successor has the latest term's writes")

    def test_a_slow_replica_fetches_from_the_later_term_and_not_from_a_restarted_primary(self):
        for host in LAB.hosts:
            self.start(host)
        self.replicate(*LAB.hosts)
        for host in LAB.hosts[1:] * 2:  # The replicas learn each other's addresses.
            self.passes(host, "standby-check")
        with self.stalled(self.oak):
            self.write_and_note("first")
            self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
            self.client(self.ash)("SAVE")
            self.passes(self.elm, "promote", FORCED="1", TOKEN="7")
            self.client(self.elm)("SET", "later", "term")
            self.ash.kill_all()
            self.start(self.ash)
            self.passes(self.ash, "demote")
            self.passes(self.oak, "promote", TOKEN="8")
        expect_safe(self.client(self.oak)("GET", "later") == "term", "the successor has the latest term's writes")

    def test_a_restarted_replica_waits_for_its_primary_though_it_has_saved_everything(self):
        self.start(self.ash)
        replica = self.start(self.elm)
        self.replicate(self.ash, self.elm)
        self.write_and_note("first")
        replica.terminate()
        replica.wait()
        self.client(self.ash)("SET", "second", 1)
        self.ash.kill_all()
        self.start(self.elm)
        self.passes(self.elm, "demote")
        self.says(self.elm, "promote", f"a replica's data, and {self.ash.address} may have more")

    def test_a_check_can_not_tell_without_a_password_or_a_connection(self):
        self.start(self.ash)
        self.replicate(self.ash)
        redis = self.client(self.ash)
        for setting, value, usual in (("requirepass", "other", ""), ("maxclients", 1, 100)):
            redis("CONFIG", "SET", setting, value)
            code, said = self.drive(self.ash, "check")
            self.assertEqual((code, said[:12]), (117, "can't tell: "))
            redis("CONFIG", "SET", setting, usual)
        redis("CLIENT", "PAUSE", 60_000)
        self.assertEqual(self.drive(self.ash, "check"), (1, "Redis doesn't answer in time\n"))

    def test_a_server_without_config_stays_as_it_is(self):
        self.start(self.ash, "--protected-mode no --rename-command CONFIG ''")
        self.says(self.ash, "demote", "needs the command CONFIG")
        self.assertEqual(self.client(self.ash)("SET", "still", "writable"), "OK")

    def test_a_repeated_demotion_ends_a_stuck_handshake_but_no_sync(self):
        self.start(self.ash, "--protected-mode no --repl-diskless-sync-delay 600")
        self.start(self.elm)
        self.replicate(self.ash)
        mute = socket_in(self.oak.name)  # A former holder, whose reset gets lost.
        self.addCleanup(mute.close)
        mute.bind(("", 6379))
        mute.listen()
        self.ash.ip(f"address del {LAB.vip}/24 dev eth0")
        self.oak.ip(f"address add {LAB.vip}/24 dev eth0")
        self.passes(self.elm, "demote")
        until(lambda: self.client(self.elm)("ROLE")[3] == "handshake", "it waits for an answer", 30)
        time.sleep(0.5)  # Its greeting is acknowledged.
        self.oak.ip(f"address del {LAB.vip}/24 dev eth0")
        self.ash.ip(f"address add {LAB.vip}/24 dev eth0")
        self.elm.ip("neighbour flush all")
        for _ in range(2):
            self.passes(self.elm, "demote")
            until(lambda: "wait_bgsave" in info(self.ash.address).get("slave0", ""), "the primary lists it", 20)
            time.sleep(1.5)
        self.assertEqual(info(self.ash.address)["sync_full"], "1")

    def test_demote_succeeds_without_redis_only_if_it_has_ended(self):
        self.passes(self.ash, "demote", ENDED="1")
        self.says(self.ash, "demote", "no Redis answers")


if __name__ == "__main__":
    SERVER = [install_valkey(pathlib.Path(sys.argv[2]).resolve())] if len(sys.argv) > 2 and "/" in sys.argv[2] else []
    enter_own_world()
    os.environ["PATH"] = ":".join(map(str, [pathlib.Path(sys.argv[1]).resolve(), *SERVER, os.environ["PATH"]]))
    del sys.argv[1 : 2 + len(SERVER)]
    LAB = InLab.lab = Lab()
    unittest.main(verbosity=2)

"""What docs/SECURITY.md says that strangers and local users can't do, as far as no other test shows it.

security_test.py PROGRAMS
"""

import contextlib
import http.client
import json
import multiprocessing
import os
import pathlib
import socket
import sys
import time
import unittest

from tests.support.commands import must, run
from tests.support.lone_agent import GROUP, LoneAgent, connect, request, say
from tests.support.machines import enter_own_world, until

from memberd.balancer.machine import MachineRequests

OTHER_USER, GROUP_USER = (61001, []), (61002, [GROUP])
FOR_ROOT = (
    "join",
    "join_forget",
    "leave",
    "forget",
    "tags_set",
    "tags_unset",
    "tags_reset",
    "keys_reload",
    "keys_rotate",
    "maintenance_on",
    "maintenance_moved",
    "maintenance_off",
    "order",
    "order_end",
    "invite",
    "invite_end",
    "reported",
)
FOR_GROUP = ("ping", "connect", "service_set", "failover_question")


def call_as(user, function):
    """Returns the result of the function in a process of this user, or the type of its exception."""

    def call():
        os.setgroups(user[1])
        os.setgid(user[0])
        os.setuid(user[0])
        try:
            sender.send(function())
        except Exception as error:
            sender.send(type(error))

    receiver, sender = multiprocessing.Pipe(False)
    with receiver, sender:
        child = multiprocessing.get_context("fork").Process(target=call)
        child.start()
        child.join()
        return receiver.recv() if receiver.poll() else None


class Security(LoneAgent):
    settings = 'consul = "0.0.0.0:8500"\nconsul_register = true\nhttp_public = true\n'

    def refused_ops(self, user, path, ops):
        return call_as(user, lambda: tuple(op for op in ops if "refused" in str(request(path, op))))

    def register_by_consul(self, source, **more):
        with contextlib.closing(
            http.client.HTTPConnection("192.0.2.1", 8500, timeout=60, source_address=(source, 0))
        ) as connection:
            connection.request("PUT", "/v1/agent/service/register", json.dumps({"Name": "shop", "Port": 80, **more}))
            return connection.getresponse().status

    def test_no_server_listens_beyond_loopback_unless_it_is_public(self):
        for server in ("--http", "--dns", "--consul"):
            codes = [
                run(*self.command, "--check-config", server, f"{host}:7780")[0]
                for host in ("127.0.0.1", "192.0.2.1", "0.0.0.0")
            ]
            self.assertEqual(codes, [0, 2, 2], server)

    def test_another_host_cannot_register_through_consuls_api(self):
        self.assertEqual([self.register_by_consul(source) for source in ("192.0.2.1", "127.0.0.1")], [403, 200])

    def test_another_user_can_only_read(self):
        readers = self.folder / "read/control.sock"
        self.assertEqual(
            self.refused_ops(OTHER_USER, readers, ("members", *FOR_ROOT, *FOR_GROUP)), FOR_ROOT + FOR_GROUP
        )
        for name in ("control.sock", "services.sock"):
            self.assertIs(call_as(OTHER_USER, lambda: connect(self.folder / name).close()), PermissionError)

    def test_another_user_cannot_read_the_keyring(self):
        self.keys.chmod(0o755)
        until((self.keys / "roster").exists, "the agent has written its roster", 60)
        files = [file for file in self.keys.iterdir() if file.suffix != ".new"]  # The agent is about to rename these.
        self.assertGreater(len(files), 2)
        self.assertEqual({call_as(OTHER_USER, file.read_bytes) for file in files}, {PermissionError})

    def test_the_group_cannot_give_the_commands_of_root(self):
        self.assertEqual(self.refused_ops(GROUP_USER, self.folder / "control.sock", FOR_ROOT + FOR_GROUP), FOR_ROOT)

    def test_a_registration_cannot_have_a_command_as_its_check(self):
        def accepts(check):
            with connect(self.folder / "services.sock") as connection:
                return say(connection, op="serve", service="web", port=80, check=check)["ok"]

        self.assertEqual(call_as(GROUP_USER, lambda: [accepts("tcp"), accepts("true")]), [True, False])
        self.assertEqual(self.register_by_consul("127.0.0.1", Check={"Args": ["true"], "Interval": "1s"}), 400)

    def test_a_socket_of_another_user_attracts_no_requests(self):
        def listen_as(user, address):
            listener = self.enterContext(socket.create_server((address, 8080)))
            os.fchown(listener.fileno(), user, -1)

        listen_as(OTHER_USER[0], "192.0.2.1")
        connection = self.enterContext(connect(self.folder / "services.sock"))
        listen_as(0, "127.0.0.1")
        self.assertTrue(say(connection, op="serve", service="web", port=8080)["ok"])
        until(lambda: self.node.ask("services", "web"), "the instance is listed", 30)
        time.sleep(1.5)  # A proxy would count by now.
        self.assertEqual(self.node.ask("services", "web")[0]["state"], "unhealthy", "it listens only on localhost")

    def test_another_user_cannot_change_the_request_counts_of_pick(self):
        path = pathlib.Path("/dev/shm/memberd-requests-0")
        program = MachineRequests(str(self.folder))
        program.begin("ash/web/1")
        self.assertEqual(len(MachineRequests(str(self.folder)).others()), 1)
        self.assertIs(call_as(OTHER_USER, lambda: path.write_bytes(b"x" * 64)), PermissionError)

        path.unlink()
        self.assertEqual(call_as(OTHER_USER, lambda: path.write_bytes(b"x" * 64) and path.chmod(0o600)), None)
        self.assertEqual(MachineRequests(str(self.folder)).others(), {})

    def test_root_sends_the_agent_no_file_that_another_user_has_linked_into_the_keyring(self):
        invite = [self.programs / "memberctl", "--runtime-dir", self.folder, "invite"]
        link = self.keys / "store-client.pem"
        link.rename(self.root / "of-root")
        link.symlink_to(self.root / "of-root")
        must(*invite)
        os.lchown(link, GROUP, GROUP)
        self.assertNotEqual(run(*invite)[0], 0)

    def test_setup_gives_the_keyring_to_the_user_memberd_unless_dpkg_statoverride_names_its_owner(self):
        script = f"""mount -t tmpfs none /etc; mount -t tmpfs none /run; mkdir /etc/memberd /run/dpkg
            export DPKG_ADMINDIR=/run/dpkg
            printf 'root:x:0:0::/:\\nmemberd:x:{GROUP}:{GROUP}::/:\\n' >/etc/passwd
            printf 'root:x:0:\\nmemberd:x:{GROUP}:\\n' >/etc/group
            cp -r {self.keys} /etc/memberd/keys
            setup() {{ "$0" setup --cluster prod --bind 192.0.2.1:7748 >/dev/null; stat -c %U /etc/memberd/keys; }}
            setup; dpkg-statoverride --update --add root memberd 750 /etc/memberd/keys; setup"""
        self.assertEqual(
            must("unshare", "--mount", "sh", "-ec", script, self.programs / "memberctl").split(), ["memberd", "root"]
        )


if __name__ == "__main__":
    enter_own_world()
    LoneAgent.programs = pathlib.Path(sys.argv.pop(1)).resolve()
    unittest.main(verbosity=2)

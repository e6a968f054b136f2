"""A cluster is made with one command for each machine, as the README says. And what people do with invitations: they
use them twice, too late, in part, on a machine of another cluster, on the one that invites, or lose them.

    invite_test.py BIN_DIR

Makes machines with systemd. Needs root, systemd-container, iproute2 and nftables; exit code 77 without root.
"""

import contextlib
import os
import pty
import sys

from tests.support.machines import Machines, enter_own_world, until


def sees(machine, *names):
    return {member["name"] for member in machine.ask("members") if member["state"] == "alive"} == set(names)


def refused(machine, command, reason):
    code, said = machine.run("sh", "-c", command)
    print(f"{machine.name}: {said.strip()}")
    assert code != 0 and reason in " ".join(said.split()), f"{command} ends with {code}: {said}"


@contextlib.contextmanager
def dropping(machine, packets):
    """The machine's firewall drops the outgoing packets that match this expression of nft."""
    machine.must(
        "nft",
        f"add table inet test; add chain inet test out {{ type filter hook output priority 0; }}; "
        f"add rule inet test out {packets} drop",
    )
    yield
    machine.must("nft", "delete table inet test")


def paste(machine, text):
    """Runs `memberctl setup --join -` at a terminal, and pastes the text there. Returns the exit code."""
    pid, terminal = pty.fork()
    if pid == 0:
        os.execvp("nsenter", ["nsenter", "--target", machine.init, "--all", "--", "memberctl", "setup", "--join", "-"])
    os.read(terminal, 4096)  # its prompt
    os.write(terminal, text.encode())
    try:
        while os.read(terminal, 4096):
            pass
    except OSError:  # The program has ended.
        pass
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


def main():
    if os.geteuid() != 0:
        sys.exit(77)
    enter_own_world()
    with Machines(sys.argv[1], ["ash", "birch", "cedar", "dogwood"]) as (ash, birch, cedar, dogwood):
        # A cluster that has its keys elsewhere keeps them.
        birch.must("sh", "-c", "memberctl keys generate /srv/keys && chown -R :memberd /srv/keys")
        (birch.root / "etc/memberd/memberd.toml").write_text(
            'cluster = "old"\nkeys = "/srv/keys"\nbind = "0.0.0.0:7747"\n'
        )
        birch.must("memberctl", "setup", "--cluster", "old")
        assert birch.ask("keys", "list")["directory"] == "/srv/keys"
        birch.must("sh", "-c", "systemctl stop memberd && rm -r /etc/memberd/* /var/lib/memberd/*")

        print(ash.must("memberctl", "setup", "--cluster", "prod"))
        command = ash.must("memberctl", "invite").strip()
        print(command)
        assert command.startswith("memberctl setup --join ") and len(command.splitlines()) == 1

        # What is wrong on the new machine uses nothing up.
        refused(ash, command, "run the command on the new one")
        refused(birch, command + " --name ash", "has the name ash already")
        birch.must("mount", "-t", "tmpfs", "-o", "size=12k", "tmpfs", "/etc/memberd")
        refused(birch, command, "No space left")
        birch.must("umount", "/etc/memberd")
        refused(birch, command[:-3], "copy it again")
        refused(birch, command + " --cluster test", 'invitation to the cluster "prod"')
        with dropping(birch, "tcp dport 7747"):
            refused(birch, command, "The invitation is still good")

        # The answer gets lost, because it is larger than the question.
        with dropping(ash, "tcp sport 7747 meta length >= 700"):
            refused(birch, command, "The invitation is still good")
        print(birch.must("sh", "-c", command))
        until(lambda: sees(ash, "ash", "birch") and sees(birch, "ash", "birch"), "both see each other", 30)
        print(birch.must("sh", "-c", command), "(the same command again)")
        refused(cedar, command, "birch has used it, from 10.77.48.2")

        # A mail program has broken the text into lines.
        assert paste(birch, "".join(command[at : at + 60] + "\n" for at in range(0, len(command), 60))) == 0

        # Any member invites, and the text comes through a pipe.
        piped = birch.must("memberctl", "invite")
        (cedar.root / "root/text").write_text(piped.replace("\n", "\r\n"))
        print(cedar.must("sh", "-c", "memberctl setup --join - </root/text"))
        until(
            lambda: all(sees(machine, "ash", "birch", "cedar") for machine in (ash, birch, cedar)),
            "all three see each other",
            30,
        )
        assert "BEGIN" in cedar.must("cat", "/etc/memberd/keys/store-client.pem"), "cedar can use the store"
        assert cedar.must("stat", "-c", "%U %G %a", "/etc/memberd/keys/in-use").strip() == "root memberd 640"

        cancelled = ash.must("memberctl", "invite").strip()
        until(
            lambda: (
                sorted(each["state"].split(" ")[0] for each in birch.ask("invite", "--list"))
                == ["birch", "cedar", "open"]
            ),
            lambda: f"birch sees all invitations: {birch.ask('invite', '--list')}",
            30,
        )
        print(birch.must("memberctl", "invite", "--list"))
        listed = birch.ask("invite", "--list")
        number = next(each["id"] for each in listed if each["state"].startswith("open"))
        refused(birch, f"memberctl invite --cancel {number}", "ash has made it")
        ash.must("memberctl", "invite", "--cancel", number)
        refused(dogwood, cancelled, "has cancelled it")

        # The agent forgets its invitations when it restarts.
        forgotten = ash.must("memberctl", "invite").strip()
        ash.must("systemctl", "restart", "memberd")
        refused(dogwood, forgotten, "does not accept this invitation")

        # A machine that has begun a cluster of its own by mistake.
        dogwood.must("memberctl", "setup", "--cluster", "mine")
        another = ash.must("memberctl", "invite").strip()
        refused(dogwood, another, "has other keys")
        dogwood.must("rm", "-r", "/etc/memberd/keys")
        # Both have a network of the same addresses, as Docker makes it. And the agent here answers there, before the
        # one that invites.
        for machine in (ash, dogwood):
            machine.must(
                "sh",
                "-c",
                "ip link add docker0 type bridge && ip link set docker0 up && ip address add 172.17.0.1/16 dev docker0",
            )
        another = ash.must("memberctl", "invite").strip()
        ash.must("systemctl", "kill", "--signal=STOP", "memberd")
        ash.must("sh", "-c", "(sleep 3; systemctl kill --signal=CONT memberd) >/dev/null 2>&1 &")
        print(dogwood.must("sh", "-c", another))
        until(lambda: sees(dogwood, "ash", "birch", "cedar", "dogwood"), "all four see each other", 30)

        code, said = ash.run("setpriv", "--reuid", "nobody", "--clear-groups", "memberctl", "invite")
        assert code != 0, f"everybody can invite: {said}"
        events = cedar.must("memberctl", "events", "--since", "10m", "--type", "updated", "--format", "json")
        assert "birch has used it" in events, "an invitation is an event that all see"
        assert "memberd_" not in ash.log("memberd"), "the text is in the log"


main()

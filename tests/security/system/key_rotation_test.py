"""`memberctl keys rotate` on machines with systemd, where the agent is a user with few rights. One machine is off
meanwhile.

    key_rotation_test.py BIN_DIR

Needs root, systemd-container and iproute2; exit code 77 without root.
"""

import concurrent.futures
import os
import subprocess
import sys

from tests.support.machines import Machines, enter_own_world, until


def keys_of(machine):
    answer = machine.ask("keys", "list")
    return answer["in_use"], answer["accepted"], answer["next"]


def sees(machine, *names):
    return {member["name"] for member in machine.ask("members") if member["state"] == "alive"} == set(names)


def refused(machine, command, reason):
    code, said = machine.run("sh", "-c", command)
    print(f"{machine.name}: {said.strip()}")
    assert code != 0 and reason in " ".join(said.split()), f"{command} ends with {code}: {said}"


def type_at(machine, text, *command):
    done = subprocess.run(
        ["nsenter", "--target", machine.init, "--all", "--", *command],
        input=text,
        capture_output=True,
        text=True,
        check=False,
    )
    print(done.stderr + done.stdout)
    return done.returncode, done.stdout


def main():
    if os.geteuid() != 0:
        sys.exit(77)
    enter_own_world()
    with Machines(sys.argv[1], ["ash", "birch", "cedar", "dogwood"]) as machines:
        ash, birch, cedar, dogwood = machines
        everybody = ["ash", "birch", "cedar", "dogwood"]
        ash.must("memberctl", "setup", "--cluster", "prod")
        for machine in (birch, cedar, dogwood):
            machine.must("sh", "-c", ash.must("memberctl", "invite").strip())
        until(30, "all see each other", lambda: all(sees(each, *everybody) for each in machines))
        first = keys_of(ash)[0]

        # A member that can't write its folder: nothing changes.
        cedar.must("chown", "root", "/etc/memberd/keys")
        until(
            30,
            "others know it",
            lambda: any(each["takes_keys"] is False for each in ash.ask("keys", "list")["members"]),
        )
        refused(
            ash,
            "memberctl keys rotate",
            "cedar can't write its folder of keys. On cedar, as root, run: memberctl setup",
        )
        assert keys_of(ash) == (first, [first], None)
        cedar.must("memberctl", "setup")
        until(
            30,
            "cedar can write it again",
            lambda: all(each["takes_keys"] for each in ash.ask("keys", "list")["members"]),
        )

        # The rotation begins while dogwood is only suspect, so each member must note by itself that dogwood is missing.
        dogwood.power_off()
        until(30, "ash misses dogwood", lambda: sees(ash, "ash", "birch", "cedar"))
        with concurrent.futures.ThreadPoolExecutor() as threads:
            rotation = threads.submit(ash.must, "memberctl", "keys", "rotate")
            keys = until(
                60, "birch uses the new key", lambda: (found := birch.ask("keys", "list"))["in_use"] != first and found
            )
            assert keys["next"]["missing"] == ["dogwood"], f"if birch restarted now, it would lock dogwood out: {keys}"
            said = rotation.result()
        print(said)
        assert "3 of 4 members use the new key" in said and "dogwood is off, and gets it when it comes back" in said
        second = keys_of(ash)[0]
        assert second != first and all(keys_of(each)[0] == second for each in (birch, cedar))
        # A reboot in the middle of it.
        birch.must("systemctl", "restart", "memberd")
        until(30, "birch is back", lambda: keys_of(birch)[0] == second and sees(birch, "ash", "birch", "cedar"))
        refused(cedar, f"memberctl keys retire {first}", "could not come back")

        dogwood.boot()
        dogwood.wait_for_boot()
        until(
            60,
            lambda: f"all have only the new key: {[each.ask('keys', 'list') for each in machines]}",
            lambda: all(keys_of(each) == (second, [second], None) for each in machines),
        )
        until(30, "all see dogwood", lambda: all(sees(each, *everybody) for each in machines))
        listed = cedar.must("sh", "-c", "ls /etc/memberd/keys")
        assert f"{second}.key" in listed and first not in listed and "next" not in listed.split(), listed

        # A stranger has the key. Nobody may be locked out by a wrong answer.
        code, said = type_at(ash, "what?\n", "memberctl", "keys", "rotate", "--leaked")
        assert code != 0 and keys_of(ash)[0] == second
        code, said = type_at(ash, "dogwood\n", "memberctl", "keys", "rotate", "--leaked")
        assert code == 0 and "store-*.pem" in said
        until(
            30,
            "three have another key",
            lambda: len({keys_of(each)[0] for each in (ash, birch, cedar)} - {second}) == 1,
        )
        until(30, "the old one is dropped", lambda: all(len(keys_of(each)[1]) == 1 for each in (ash, birch, cedar)))
        until(60, "dogwood is out", lambda: sees(ash, "ash", "birch", "cedar"))
        until(60, "dogwood has noticed that", lambda: sees(dogwood, "dogwood"))

        # It was ours after all. An invitation replaces its keys.
        print(dogwood.must("sh", "-c", ash.must("memberctl", "invite").strip()))
        until(30, "all see each other again", lambda: all(sees(each, *everybody) for each in machines))
        assert keys_of(dogwood) == keys_of(ash)


main()

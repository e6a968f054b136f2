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
        until(lambda: all(sees(each, *everybody) for each in machines), "all see each other", 30)
        first = keys_of(ash)[0]

        # A member that can't write its folder: nothing changes.
        cedar.must("chown", "root", "/etc/memberd/keys")
        until(
            lambda: any(each["takes_keys"] is False for each in ash.ask("keys", "list")["members"]),
            "others know it",
            30,
        )
        refused(
            ash,
            "memberctl keys rotate",
            "cedar can't write its folder of keys. On cedar, as root, run: memberctl setup",
        )
        assert keys_of(ash) == (first, [first], None)
        cedar.must("memberctl", "setup")
        until(
            lambda: all(each["takes_keys"] for each in ash.ask("keys", "list")["members"]),
            "cedar can write it again",
            30,
        )

        # The rotation begins while dogwood is only suspect, so each member must note by itself that dogwood is missing.
        dogwood.power_off()
        until(lambda: sees(ash, "ash", "birch", "cedar"), "ash misses dogwood", 30)
        with concurrent.futures.ThreadPoolExecutor() as threads:
            rotation = threads.submit(ash.must, "memberctl", "keys", "rotate")
            keys = until(
                lambda: (found := birch.ask("keys", "list"))["in_use"] != first and found, "birch uses the new key", 60
            )
            assert keys["next"]["missing"] == ["dogwood"], f"if birch restarted now, it would lock dogwood out: {keys}"
            said = rotation.result()
        print(said)
        assert "3 of 4 members use the new key" in said and "dogwood is off, and gets it when it comes back" in said
        second = keys_of(ash)[0]
        assert second != first and all(keys_of(each)[0] == second for each in (birch, cedar))
        # A reboot in the middle of it.
        birch.must("systemctl", "restart", "memberd")
        until(lambda: keys_of(birch)[0] == second and sees(birch, "ash", "birch", "cedar"), "birch is back", 30)
        refused(cedar, f"memberctl keys retire {first}", "could not come back")

        dogwood.boot()
        dogwood.wait_for_boot()
        until(
            lambda: all(keys_of(each) == (second, [second], None) for each in machines),
            lambda: f"all have only the new key: {[each.ask('keys', 'list') for each in machines]}",
            60,
        )
        until(lambda: all(sees(each, *everybody) for each in machines), "all see dogwood", 30)
        listed = cedar.must("sh", "-c", "ls /etc/memberd/keys")
        assert f"{second}.key" in listed and first not in listed and "next" not in listed.split(), listed

        # A stranger has the key. Nobody may be locked out by a wrong answer.
        code, said = type_at(ash, "what?\n", "memberctl", "keys", "rotate", "--leaked")
        assert code != 0 and keys_of(ash)[0] == second
        code, said = type_at(ash, "dogwood\n", "memberctl", "keys", "rotate", "--leaked")
        assert code == 0 and "store-*.pem" in said
        until(
            lambda: len({keys_of(each)[0] for each in (ash, birch, cedar)} - {second}) == 1,
            "three have another key",
            30,
        )
        until(lambda: all(len(keys_of(each)[1]) == 1 for each in (ash, birch, cedar)), "the old one is dropped", 30)
        until(lambda: sees(ash, "ash", "birch", "cedar"), "dogwood is out", 60)
        until(lambda: sees(dogwood, "dogwood"), "dogwood has noticed that", 60)

        # It was ours after all. An invitation replaces its keys.
        print(dogwood.must("sh", "-c", ash.must("memberctl", "invite").strip()))
        until(lambda: all(sees(each, *everybody) for each in machines), "all see each other again", 30)
        assert keys_of(dogwood) == keys_of(ash)


main()

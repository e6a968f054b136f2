"""A cluster treats its absent members as PARTITIONS.md says, also after days and months.

    old_cluster_test.py MEMBERD MEMBERCTL [CHECK...]

The checks run side by side, each with a network and a clock of its own. Needs root, iproute2, nftables and faketime.
"""

import concurrent.futures
import json
import pathlib
import shutil
import signal
import subprocess
import sys
import time
import traceback

from tests.support.agents import NodeWithFiles, agent_folder
from tests.support.commands import must
from tests.support.fake_clock import FakeClock
from tests.support.machines import enter_own_world
from tests.support.namespaces import NetworkNamespace
from tests.support.safety import expect_safe
from tests.support.waits import poll, wait_until

MEMBERD, MEMBERCTL = (pathlib.Path(path).resolve() for path in sys.argv[1:3])
DAY = 86400
REJECT = "meta l4proto tcp reject with tcp reset"


class Machine(NodeWithFiles):
    def __init__(self, site, host, seeds, **settings):
        self.site, self.ip = site, site.ip(host)
        self.net = NetworkNamespace(f"v{site.number}-{host}", self.ip, site.bridge)
        wrapper = [*self.net.inside, "env", *(f"{name}={value}" for name, value in site.clock.env.items())]
        super().__init__(f"m{host}", site.folder / str(host), MEMBERD, MEMBERCTL, wrapper)
        self.keys = shutil.copytree(site.folder / "keys", self.folder / "keys")
        settings |= {"name": self.name, "cluster": "old", "bind": f"{self.ip}:7747", "keys": self.keys}
        settings |= {"runtime_dir": self.runtime_dir, "data_dir": self.folder / "data"}
        settings["join"] = [f"{site.ip(seed)}:7747" for seed in seeds]
        self.config.write_text(
            "".join(f"{key} = {json.dumps(value, default=str)}\n" for key, value in settings.items())
        )
        site.machines.append(self)

    def firewall(self, *rules):
        chain = "".join(f"{rule}; " for rule in ("type filter hook input priority 0", *rules))
        must(*self.net.inside, "nft", f"flush ruleset; table ip t {{ chain c {{ {chain} }}; }}")

    def is_dialled(self):
        self.firewall("tcp dport 7747 counter")
        return poll(lambda: "packets 0 " not in must(*self.net.inside, "nft", "list", "ruleset"), 13, 1)

    def expect_members(self, **counts):
        def listed():
            return {state: count for state, count in self.ask("info")["members"].items() if count}

        wait_until(lambda: listed() == counts, lambda: f"{self.name} lists {counts}, not {listed()}", 90, 0.5)

    def expect_status(self, code, *texts):
        def holds():
            done = self.ctl()
            return done.returncode == code and all(text in " ".join(done.stdout.split()) for text in texts)

        wait_until(holds, lambda: f"{self.name} has exit code {code} and {texts}:\n{self.ctl().stdout}", 90, 0.5)

    def must(self, *words):
        done = self.ctl(*words)
        assert done.returncode == 0, done

    def return_count(self):
        return self.member(self.name)["restarts"]


class Site:
    def __init__(self, number, folder):
        self.number, self.folder, self.bridge = number, pathlib.Path(folder), f"old{number}"
        self.clock, self.machines = FakeClock(folder), []
        must("ip", "link", "add", self.bridge, "up", "type", "bridge")
        must(MEMBERD, "--generate-key", self.folder / "keys")

    def ip(self, host):
        return f"10.9.{self.number}.{host}"

    def prepare(self, count, seeds=(1,), **settings):
        return [Machine(self, len(self.machines) + 1, seeds, **settings) for _ in range(count)]

    def start(self, count, **settings):
        return start(self.prepare(count, **settings))

    def pass_days(self, days):
        self.clock.jump(days * DAY)
        time.sleep(12)  # An agent deletes expired records every 10 s.

    def heal(self):
        for machine in self.machines:
            machine.firewall()


def start(machines):
    for machine in machines:
        machine.start_agent()
    return machines


def expect_whole(machines):
    for machine in machines:
        machine.expect_members(alive=len(machines))
        machine.expect_status(0)


def cut(some, others, verdict="drop"):
    for these, those in (some, others), (others, some):
        for machine in these:
            machine.firewall(*(f"ip saddr {other.ip} tcp flags & rst == 0 {verdict}" for other in those))


def five_without_a_seed(site):
    seed, *rest = site.start(6)
    expect_whole([seed, *rest])
    seed.stop_agent()
    rest[0].expect_members(alive=5, left=1)
    rest[0].must("forget", seed.name)
    expect_whole(rest)
    return rest


def partition_without_a_seed(site, verdict="drop"):
    """Returns a side of two machines, and one of three."""
    rest = five_without_a_seed(site)
    small, large = rest[:2], rest[2:]
    cut(small, large, verdict)
    for machine in rest:
        machine.expect_members(**({"alive": 2, "dead": 3} if machine in small else {"alive": 3, "dead": 2}))
    time.sleep(3)
    return small, large


def rotate_after_a_leak(machine):
    command = machine.ctl_command("keys", "rotate", "--leaked")
    return subprocess.run(command, input="yes\n", capture_output=True, text=True, timeout=120, check=False)


def restart(machines, how):
    for machine in machines:
        machine.stop_agent(how)
    return start(machines)


def expect_no_rotation(machine, reason):
    done = rotate_after_a_leak(machine)
    expect_safe(done.returncode != 0, f"the smaller side locks the larger one out: {done}")
    assert reason in done.stderr, done
    assert reason in machine.ctl("keys", "rotate").stderr


def check_a_newcomer_on_the_smaller_side(site):
    *large, away = machines = site.start(4)
    expect_whole(machines)
    (newcomer,) = site.prepare(1, seeds=(4,))
    cut([away, newcomer], large)
    away.expect_members(alive=1, dead=3)
    site.pass_days(1)

    newcomer.start_agent()

    newcomer.expect_status(1, f"{away.name} has lost 3 members")
    expect_no_rotation(newcomer, "has lost 3 members")
    site.heal()
    expect_whole([*machines, newcomer])


def check_dialling_ends_without_keys(site):
    machines = site.prepare(4, insecure=True)
    for machine in machines:
        machine.config.write_text(machine.config.read_text().replace("keys = ", "# keys = "))
    expect_whole(start(machines))
    for machine in machines[2:]:
        machine.stop_agent(signal.SIGKILL)
    wait_until(lambda: (machines[0].folder / "data/lost").exists())
    site.pass_days(2.5)
    restart(machines[:1], signal.SIGUSR1)[0].expect_status(1)
    site.pass_days(1.5)

    restart(machines[1:2], signal.SIGUSR1)

    for machine in machines[:2]:
        machine.expect_status(1)
    machines[1].expect_status(1, "may be partitioned")
    assert not machines[3].is_dialled()


def check_a_long_partition(site):
    small, large = partition_without_a_seed(site)
    site.pass_days(30)

    expect_whole(large)
    small[0].expect_status(3, "may be partitioned")
    assert small[0].ask("info")["problem_kind"] == "minority"

    site.heal()
    expect_whole(small + large)
    assert small[0].return_count() > 0


def check_half_of_the_machines_are_switched_off_for_good(site):
    small, large = partition_without_a_seed(site)
    for machine in large:
        machine.stop_agent(signal.SIGKILL)
    site.pass_days(4)
    small[0].expect_status(3, "If they are gone for good, run `memberctl forget NAME...`")

    small[0].must("forget", *(machine.name for machine in large))

    for machine in small:
        machine.expect_status(0)


def check_restarts_in_a_long_partition(site):
    small, large = partition_without_a_seed(site)
    for how in signal.SIGKILL, signal.SIGUSR1, signal.SIGKILL:
        for machine in restart(small, how):
            machine.expect_status(1, "may be partitioned", "3 members", large[0].name)
        expect_no_rotation(small[0], "has lost 3 members")
        site.pass_days(15)

    small[0].must("forget", *(machine.name for machine in large))
    site.pass_days(4)
    small[0].expect_status(1, f"{small[1].name} has lost 3 members")
    expect_no_rotation(small[0], "has lost 3 members")
    site.heal()
    expect_whole(small + large)


def check_machines_that_boot_into_a_partition(site):
    machines = five_without_a_seed(site)
    small, large = machines[:2], machines[2:]
    for machine in small:
        wait_until(lambda state=machine.folder / "data/state": state.read_text().count("peer ") == 4)
    for machine in small:
        machine.stop_agent(signal.SIGKILL)
    cut(small, large)
    time.sleep(2)  # A peer that starts in the second of the last save counts as having run since before it.
    start(small)[0].expect_members(alive=2)

    site.pass_days(4)
    for machine in small:
        machine.expect_status(1, "No member has come back", f"{large[0].ip}:7747")
    small[0].must("forget", *(f"{machine.ip}:7747" for machine in large))
    small[0].expect_status(0)
    restart(small[1:], signal.SIGUSR1)
    site.pass_days(4)

    site.heal()
    expect_whole(machines)


def check_a_sole_member_stops_dialling(site):
    first, second = machines = site.start(2)
    expect_whole(machines)
    wait_until(lambda: "peer " in (first.folder / "data/state").read_text())
    second.stop_agent()
    first.expect_members(alive=1, left=1)
    restart([first], signal.SIGTERM)
    assert second.is_dialled()

    site.pass_days(4)

    assert not second.is_dialled()


def check_a_rotation_right_after_a_forget(site):
    first, second, *lost = machines = site.start(4)
    expect_whole(machines)
    for machine in lost:
        machine.stop_agent(signal.SIGKILL)
    for machine in first, second:
        machine.expect_members(alive=2, dead=2)
    site.pass_days(1)

    first.must("forget", *(machine.name for machine in lost))
    done = rotate_after_a_leak(first)

    assert done.returncode == 0, done


def check_a_rejecting_firewall(site):
    small, large = partition_without_a_seed(site, REJECT)
    for days in 0, 4:
        site.pass_days(days)
        expect_no_rotation(small[0], "sees only 2 of 5")
    small[0].expect_status(1, "as in a partition", "If they are gone for good, run `memberctl forget NAME...`")

    large[0].must("keys", "rotate")
    site.heal()
    expect_whole(small + large)


def check_single_crashes(site):
    first, *_ = stable = site.start(3)
    for count in range(4):
        (pod,) = site.start(1)
        first.expect_members(alive=4, **({"dead": count} if count else {}))
        pod.stop_agent(signal.SIGKILL)
        first.expect_members(alive=3, dead=count + 1)
        site.clock.jump(DAY // 2)
        first.expect_status(1)

    (spot,) = site.start(1, ephemeral="1s")
    first.expect_members(alive=4, dead=4)
    spot.stop_agent(signal.SIGKILL)
    first.expect_members(alive=3, dead=4)
    for machine in stable[1:]:  # For a moment, the crashes outnumber the live members.
        machine.stop_agent()
    wait_until(lambda: (first.folder / "data/lost").exists())
    for machine in start(stable[1:]):
        machine.expect_members(alive=3, dead=4)
    time.sleep(5)
    first.must("keys", "rotate")

    site.pass_days(3)
    expect_whole(stable)
    assert not pod.is_dialled()
    assert len(list(first.keys.glob("*.key"))) == 2, "the rotation waits for the crashed machines"


def check_departed_members(site):
    first, second, forgotten, pod = machines = site.prepare(4)
    must("mount", "--bind", "-o", "ro", pod.keys, pod.keys)
    expect_whole(start(machines))
    wait_until(lambda: (first.folder / "data/state").read_text().count("peer ") == 3)
    first.stop_agent(signal.SIGUSR1)
    first.start_agent()
    expect_whole(machines)

    forgotten.stop_agent()
    pod.stop_agent()
    must("umount", pod.keys)
    second.expect_members(alive=2, left=2)
    second.must("forget", forgotten.name)
    first.expect_members(alive=2, left=1)
    assert pod.is_dialled()
    wait_until(lambda: not forgotten.is_dialled(), "no member dials the forgotten one")

    site.pass_days(1)
    expect_whole([first, second])
    assert not pod.is_dialled()
    first.must("keys", "rotate")
    wait_until(lambda: len(list(first.keys.glob("*.key"))) == 1, lambda: first.ctl("keys", "list").stdout)


def check_no_departed_member_revives(site):
    machines = site.start(7)
    expect_whole(machines)
    stable, away, departing = machines[:2], machines[2], machines[3:]
    cut([away], stable + departing)
    away.expect_members(alive=1, dead=6)
    for machine in departing:
        machine.stop_agent()
        machine.net.ip("link set eth0 down")
    site.pass_days(4)
    expect_whole(stable)
    log_begins = len(stable[0].log.read_text())

    site.heal()
    expect_whole([*stable, away])

    log = stable[0].log.read_text()[log_begins:]
    assert [machine for machine in machines if f"member {machine.name}: alive" in log] == [away], log


def check_halves_that_never_met(site, is_growing=False):
    machines = site.prepare(4, seeds=(1, 2, 3, 4))
    near, far = machines[:2], machines[2:]
    cut(near, far)
    start(near if is_growing else machines)
    expect_whole(near)
    for machine in near:
        machine.expect_status(1, *(f"{other.ip}:7747 (silent)" for other in far), "Open the firewall")
        wait_until(lambda log=machine.log: f"the seed {far[0].ip}:7747 is silent" in log.read_text())
        info = machine.ask("info")
        assert info["ready"] and not info["problem"], info
    wanted = [machine.return_count() + (not is_growing) for machine in near]

    site.heal()
    start(far if is_growing else [])
    expect_whole(machines)
    time.sleep(5)

    assert [machine.return_count() for machine in near] == wanted


def check_a_growing_cluster_counts_no_return(site):
    check_halves_that_never_met(site, is_growing=True)


def passes(number, check):
    with agent_folder() as folder:
        site, begin = Site(number, folder), time.monotonic()
        try:
            check(site)
        except Exception:
            logs = "".join(f"{each.name}:\n{each.log.read_text()[-1500:]}" for each in site.machines[:3] if each.agent)
            print(f"FAILED: {check.__name__}\n{traceback.format_exc()}{logs}", flush=True)
            return False
        finally:
            for machine in site.machines:
                if machine.agent:
                    machine.stop_agent(signal.SIGKILL)
        print(f"ok: {check.__name__}, {time.monotonic() - begin:.0f} s", flush=True)
        return True


if __name__ == "__main__":
    enter_own_world()
    checks = [globals()[name] for name in sys.argv[3:] or list(globals()) if name.startswith("check_")]
    with concurrent.futures.ThreadPoolExecutor(6) as pool:
        sys.exit(not all(list(pool.map(passes, range(len(checks)), checks))))

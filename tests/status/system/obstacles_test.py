"""The status says whether a standby could take over.

    obstacles_test.py BIN [CHECK]...

Needs root, etcd, iproute2 and nftables.
"""

import json
import signal
import subprocess
import time

from tests.compat.system.release_build import build_release
from tests.status.system.small_site import run_checks
from tests.support.waits import wait_until

ANNOUNCED_WITHIN_S = 16


def supervise(machine, *options, script="exec sleep 900"):
    return machine.run_under_agent("--service", "db", "--active", "1", *options, "--", "sh", "-c", script)


def with_holder(site, *options, count=3, programs=None):
    if not site.stores:
        site.add_store()
    machines = site.boot(count, programs)
    supervise(machines[0], *options)
    machines[-1].expect("", "db ash exit 0")
    return machines


def expect_obstacle(asked, obstacle):
    asked.expect("", f"db can't fail over to birch: {obstacle}", "db ash exit 1")
    asked.expect("why --service db", f"Obstacle on birch: {obstacle}")


def expect_no_warning(machines, seconds=ANNOUNCED_WITHIN_S):
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        for said in (machine.says() for machine in machines):
            for words in ("fail over", "take over", "holders", "refuses", "can't explain", "can't save", "no fit"):
                assert words not in said, said
        time.sleep(1)


def check_a_missing_interface(site):
    vip = f"{site.net}.99/24@"
    _, birch, cedar = with_holder(site, "--vip", vip + "eth0")
    supervise(birch, "--vip", vip + "ens3")
    expect_obstacle(cedar, "there is no network interface")
    birch.stop_agent(signal.SIGUSR1)
    birch.start_agent()
    supervise(cedar, "--vip", vip + "eth0")
    cedar.expect("", "All is well", "can't fail over to birch", "db ash, then cedar exit 0")
    birch.network.link(f"{site.switch}-ens3", "ens3", bridge=site.switch)
    assert "can't" not in cedar.expect("", "db ash, then birch and cedar exit 0")


def check_a_sole_candidate(site):
    site.add_store()
    (ash,) = site.boot(1)
    supervise(ash, "--vip", f"{site.net}.99/24@ens3")
    ash.expect("", "No member serves db", "ash can't take over: there is no network interface", "exit 2")
    ash.end_programs()
    ash.expect("", "exit 0")


def check_a_frozen_and_a_killed_supervisor(site):
    ash, birch = with_holder(site, count=2)
    standby = supervise(birch)
    ash.expect("", "then birch exit 0")
    standby.send_signal(signal.SIGSTOP)
    expect_obstacle(ash, "its supervisor is silent")
    standby.send_signal(signal.SIGCONT)
    ash.expect("", "then birch exit 0")
    standby.kill()
    expect_obstacle(ash, "its supervisor was killed")
    ash.expect("", "Start it again there, or restart memberd there")
    standby = supervise(birch)
    ash.expect("", "then birch exit 0")
    standby.kill()
    expect_obstacle(ash, "its supervisor was killed")
    birch.stop_agent(signal.SIGUSR1)
    birch.start_agent()
    ash.expect("", "db ash exit 0")


def check_an_orderly_stop_and_maintenance_are_no_obstacles(site):
    ash, birch, cedar = with_holder(site)
    supervise(birch)
    supervise(cedar)
    ash.expect("", "then birch and cedar exit 0")
    assert birch.ask("checks") == []
    birch.end_programs()
    cedar.expect("maintenance on", "exit 0")
    expect_no_warning([ash])
    cedar.expect("maintenance off", "exit 0")
    expect_no_warning([ash])


def check_a_failed_start(site):
    _, birch, cedar = with_holder(site)
    repaired = site.folder / "repaired"
    supervise(birch, script=f"test -e {repaired} && exec sleep 900")
    cedar.expect("", "then birch exit 0")
    cedar.ctl("move", "db", "--to", "birch")
    expect_obstacle(cedar, "its last start has failed: exit code 1")
    cedar.expect("", "Repair the cause, and then restart the supervisor there")
    repaired.touch()
    for member in ("birch", "ash"):
        cedar.expect(f"move db --to {member}", "exit 0")
    cedar.expect("", "db ash, then birch exit 0")


def check_a_start_that_never_became_ready(site):
    ash, birch = with_holder(site, count=2)
    repaired = site.folder / "repaired"
    supervise(birch, "--check", f"test -e {repaired}")
    ash.expect("", "then birch exit 0")
    with subprocess.Popen(ash.ctl_command("move", "db", "--to", "birch")) as move:
        ash.expect("", "its check fails on birch")
        move.kill()
    ash.expect("move db --to ash", "exit 0")
    expect_obstacle(ash, "its last start has failed: it never became ready")
    repaired.touch()
    for member in ("birch", "ash"):
        ash.expect(f"move db --to {member}", "exit 0")
    ash.expect("", "db ash, then birch exit 0")


def check_a_hot_standby_without_a_standby_check(site):
    hooks = "--standby", "hot", "--on-active", "true", "--on-standby", "true"
    ash, birch = with_holder(site, *hooks, count=2)
    supervise(birch, *hooks)
    expect_obstacle(ash, "it has no standby check")
    ash.expect("", "(--standby-check)", "if there is no data")
    ash.expect("move db --to birch", "birch is unfit: it has no standby check", "exit 1")
    ash.expect("maintenance on --wait 2s --drain-timeout 1s", "birch is unfit", "exit 1")
    birch.expect("", "db can't fail over to birch: it has no standby check", "(draining)", "exit 1")
    ash.expect("maintenance off", "exit 0")
    birch.end_programs()
    supervise(birch, *hooks, "--standby-check", "true")
    ash.expect("", "db ash, then birch exit 0")


def check_a_standby_that_needs_force_hides_no_obstacle(site):
    hooks = "--standby", "hot", "--on-active", "true", "--on-standby", "true"
    ash, birch, cedar = with_holder(site, *hooks)
    supervise(cedar, *hooks, "--needs-force")
    assert "can't" not in ash.expect("", "All is well", "db ash, then cedar exit 0")
    supervise(birch, *hooks)
    ash.expect("", "db can't fail over to birch: it has no standby check", "exit 1")
    ash.expect("maintenance on --wait 2s --drain-timeout 1s", "exit 1")
    cedar.expect("", "db can't fail over to birch: it has no standby check", "(draining)", "exit 1")
    ash.expect("maintenance off", "exit 0")
    birch.end_programs()
    assert "can't" not in ash.expect("", "All is well", "db ash, then cedar exit 0")


def check_a_slow_demotion_is_no_obstacle(site):
    hot = "--standby", "hot", "--stateless", "--on-active", "true", "--on-standby"
    ash, birch = with_holder(site, *hot, "true", count=2)
    supervise(birch, *hot, "sleep 18")
    expect_no_warning([ash], 20)
    ash.expect("", "then birch exit 0")


def check_a_hot_standby_in_a_crash_loop(site):
    hot = "--standby", "hot", "--stateless", "--on-active", "true", "--on-standby", "true"
    ash, birch = with_holder(site, *hot, count=2)
    repaired = site.folder / "repaired"
    supervise(birch, *hot, script=f"sleep 4; test -e {repaired} && exec sleep 900")
    expect_obstacle(ash, "its last start has failed: exit code 1")
    repaired.touch()
    ash.expect("", "then birch exit 0")


def check_a_service_that_was_switched_off_has_no_obstacle(site):
    hot = "--standby", "hot", "--stateless", "--on-active", "true", "--on-standby"
    ash, birch = with_holder(site, *hot, "true", count=2)
    supervise(birch, *hot, "sleep 4")
    ash.expect("", "then birch exit 0")
    ash.expect("stop db", "exit 0")
    expect_no_warning([ash])
    ash.ctl("start", "db")
    expect_no_warning([ash])


def check_a_failing_fence(site):
    repaired = site.folder / "repaired"
    fence = "--fence", f"sh -c 'echo secret; test -e {repaired}'"
    ash, birch, cedar = with_holder(site, *fence)
    supervise(birch, *fence)
    cedar.expect("", "then birch exit 0")
    time.sleep(6)  # The holder makes the standby a witness.
    ash.power_off()
    assert "secret" not in cedar.expect("", "birch can't take over: its fence command fails: exit code 1", "exit 2")
    repaired.touch()
    cedar.expect("", "db birch exit 1")


def check_only_the_standby_lacks_the_store(site):
    _, birch, cedar = with_holder(site)
    supervise(birch)
    cedar.expect("", "then birch exit 0")
    birch.drop("tcp sport 2379")
    cedar.expect("", "The lease store has not answered birch", "though it answers others", "exit 1")
    cedar.expect("why --service db", "Obstacle on birch: the lease store doesn't answer it")
    birch.drop()
    cedar.expect("", "then birch exit 0")


def check_a_full_store(site):
    site.add_store("--quota-backend-bytes", "2000000")
    _, birch, cedar = with_holder(site)
    supervise(birch)
    cedar.expect("", "then birch exit 0")
    time.sleep(6)
    assert any(site.etcdctl("put", "filler", "x" * 120_000).returncode for _ in range(100))
    cedar.expect("", "The lease store refuses the writes of ash", "space exceeded", "exit 2")
    cedar.expect("store", "doesn't work", "NOSPACE", "exit 1")
    revision = json.loads(site.etcdctl("del", "filler", "-w", "json").stdout)["header"]["revision"]
    for words in (f"compact --physical {revision}", "defrag", "alarm disarm"):
        assert site.etcdctl(*words.split()).returncode == 0, words
    cedar.expect("", "exit 0")
    cedar.expect("store", "The store works", "exit 0")


def check_read_only_credentials(site):
    address = site.add_store("--bcrypt-cost", "4")
    (site.folder / "password").write_text("secret\n")
    site.stores[0] = address.replace("//", "//monitor@") + f"?password={site.folder}/password"
    (ash,) = site.boot(1)
    for words in (
        "--command-timeout 60s user add root:root",
        "user grant-role root root",
        "role add reader",
        "role grant-permission --prefix reader read memberd/",
        "user add monitor:secret",
        "user grant-role monitor reader",
        "auth enable",
    ):
        assert site.etcdctl(*words.split()).returncode == 0, words
    ash.expect("store", "The store works", "exit 0")
    supervise(ash)
    ash.expect("store", "doesn't work", "refuses the writes of ash", "exit 1")


def check_two_stores(site):
    _, birch, cedar = with_holder(site)
    other = site.add_store()
    supervise(birch, "--store", other)
    expect_obstacle(cedar, "ash uses this name in another lease store")
    birch.end_programs()
    birch.stop_agent()  # Without its agent, a candidate knows of no other store.
    supervise(birch, "--store", other, script=f"touch {site.folder}/second; exec sleep 900")
    wait_until((site.folder / "second").exists, "a second holder runs")
    birch.start_agent()
    cedar.expect("", "db has 2 holders instead of 1: ash and birch", "exit 1")
    cedar.expect("why --service db", "db has 2 holders")
    birch.end_programs()
    cedar.expect("", "db ash exit 0")


def upgrade_reboots_and_moves_raise_no_warning(site):
    ash, birch, cedar = machines = with_holder(site, programs=build_release() / "bin")
    supervise(birch)
    for machine in (birch, cedar, ash):
        others = [one for one in machines if one is not machine]
        machine.stop_agent(signal.SIGUSR1)
        machine.use_programs(site.programs)
        machine.start_agent()
        expect_no_warning(machines)
        machine.end_programs()
        machine.stop_agent()
        expect_no_warning(others, 5)
        machine.boot()
        if machine is not cedar:
            supervise(machine)
        for member in ("ash",) if machine is ash else ("birch", "ash"):  # The holder's reboot is a move already.
            cedar.expect(f"move db --to {member}", "exit 0")
            expect_no_warning(machines)
    for machine in machines:
        machine.expect("", "db ash, then birch exit 0")


if __name__ == "__main__":
    run_checks(globals())

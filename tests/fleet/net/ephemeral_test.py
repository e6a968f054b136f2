"""Machines that come and go, with real agents: ephemeral members, clones, scaling in, and joining with an export.

    ephemeral_test.py MEMBERD MEMBERCTL [TEST]...

fleet/system/fleet_test.py has what needs systemd.
"""

import json
import pathlib
import re
import shutil
import signal
import subprocess
import sys
import time

from tests.support.agents import Node, remove_agent_folder
from tests.support.loopback_cluster import Machine, run_tests, until

MEMBERD, MEMBERCTL = sys.argv[1:3]


def ephemeral_but_ash(machine):
    return "" if machine.name == "ash" else 'ephemeral = "4s"\n'


def listed(machine):
    return {member["name"]: member["state"] for member in machine.ask("members")}


def expect_listed(machine, *names):
    until(lambda: set(listed(machine)) == set(names), lambda: f"{machine.name} should list {names}: {listed(machine)}")


def declare(service, *machines):
    for machine in machines:
        machine.declare(service)


def expect_declared(machine, service, *names):
    wanted = {"service": service, "declared": list(names), "runs": list(names)}
    machine.expect(0, lambda status: any(wanted.items() <= each.items() for each in status["services"]))


def test_arrivals_and_leaves_are_routine_churn_and_an_outage_is_not(cluster):
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar", settings=ephemeral_but_ash)
    declare("web", ash)
    expect_declared(ash, "web", "ash")
    declare("web", birch)
    declare("db", cedar)
    expect_declared(ash, "web", "ash", "birch")
    expect_declared(ash, "db", "cedar")
    birch.stop()
    cedar.stop()
    expect_listed(ash, "ash", "cedar")
    events = ash.ctl("events", "--since", "1h", "--json").stdout

    ash.restart()

    until(lambda: ash.ctl("events", "--since", "1h", "--json").stdout.startswith(events), "the history is the same")
    lasting = map(json.loads, pathlib.Path(ash.folder, "data/events.jsonl").read_text().splitlines())
    about = {(event["member"]["name"], event["type"]) for event in lasting if "member" in event}
    assert ("cedar", "left") in about and "birch" not in dict(about), about


def test_a_member_that_leaves_or_dies_is_forgotten(cluster):
    ash, birch, cedar, elm = cluster.machines("ash", "birch", "cedar", "elm", settings=ephemeral_but_ash)
    declare("web", ash, birch, cedar)
    expect_declared(ash, "web", "ash", "birch", "cedar")

    table = ash.ctl("members").stdout
    assert "EPHEMERAL" in table and table.count("  4 s\n") == 3, table
    assert re.search("ephemeral +forgotten 4 s after its death", birch.ctl("info").stdout)
    assert "It is ephemeral" in ash.ctl("why", "birch").stdout
    assert "phemeral" not in ash.ctl("info").stdout + ash.ctl("why", "ash").stdout

    birch.restart()
    expect_declared(ash, "web", "ash", "birch", "cedar")
    birch.stop()
    cedar.stop(signal.SIGKILL)

    def are_forgotten():
        blamed = {name for fault in ash.status()["faults"] for name in fault["members"]}
        assert not blamed & {"birch", "cedar"}, ash.status()
        return set(listed(ash)) == {"ash", "elm"}

    until(are_forgotten, lambda: listed(ash))
    for machine in (ash, elm):
        expect_declared(machine, "web", "ash")
        saved = machine.folder / "data/declarations"
        until(
            lambda saved=saved: "birch" not in saved.read_text() and "cedar" not in saved.read_text(), saved.read_text
        )

    elm.stop()
    expect_listed(ash, "ash")
    for name, end, cause in (
        ("birch", "left", "its agent was stopped"),
        ("cedar", "dead", "the process ended"),
        ("elm", "left", "its agent was stopped"),
    ):
        said = " ".join(ash.ctl("why", name).stdout.split())
        assert re.search(f"It was ephemeral, and is no longer listed. Cause [^.]*{cause}", said), said
        assert ash.ask("why", name)["last_listed"]["state"] == end

    birch.start()
    cedar.start()
    expect_declared(ash, "web", "ash", "birch", "cedar")


def test_all_is_well_counts_no_dead_member(cluster):
    ash, _, cedar = cluster.machines("ash", "birch", "cedar", settings=lambda machine: 'ephemeral = "1h"\n')
    cedar.stop(signal.SIGKILL)
    status = ash.expect(0, lambda status: status["notes"] == ["Dead, but ephemeral: cedar."])
    assert status["title"] == "All is well: 2 members, no services.", status


def test_the_last_member_of_a_service_stays(cluster):
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar", settings=ephemeral_but_ash)
    declare("db", birch, cedar)
    expect_declared(ash, "db", "birch", "cedar")

    birch.stop()
    cedar.stop()
    until(lambda: len(listed(ash)) == 2, lambda: listed(ash))
    [last] = set(listed(ash)) - {"ash"}
    ash.expect(2, lambda status: f"memberctl forget {last}" in str(status))
    ash.restart()
    elm = Machine(cluster, "elm", ephemeral_but_ash)
    elm.expect(2, lambda status: f"memberctl forget {last}" in str(status))

    assert elm.ctl("forget", last).returncode == 0
    ash.expect(0)


def test_forgetting_the_last_member_of_a_service_succeeds_after_its_time(cluster):
    ash, birch = cluster.machines("ash", "birch", settings=ephemeral_but_ash)
    declare("db", birch)
    expect_declared(ash, "db", "birch")
    birch.stop()
    time.sleep(5)

    done = ash.ctl("forget", "birch")
    assert done.returncode == 0, done
    ash.expect(0)


def test_a_reused_name_hides_no_outage(cluster):
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar", settings=ephemeral_but_ash)
    declare("db", birch)
    declare("web", cedar)
    expect_declared(ash, "db", "birch")
    expect_declared(ash, "web", "cedar")
    for machine in (birch, cedar):
        machine.stop()
    ash.expect(2, lambda status: all(f"memberctl forget {name}" in str(status) for name in ("birch", "cedar")))

    remove_agent_folder(birch.folder / "data")
    for file in birch.files.iterdir():
        file.unlink()
    birch.start()
    cedar.start()

    def absent():
        faults = ash.status()["faults"]
        return [name for fault in faults if "is absent" in fault["text"] for name in fault["members"]]

    until(lambda: [name.partition("@")[:2] for name in absent()] == [("birch", "@")], ash.status)
    for machine in (ash, birch):
        machine.expect(2, lambda status: "birch@" in str(status))
    assert ash.ctl("forget", *absent()).returncode == 0
    for machine in (ash, birch):
        machine.expect(0)


def freeze(*machines):
    for machine in machines:
        machine.agent.send_signal(signal.SIGSTOP)


def test_a_mass_termination_is_no_partition_after_the_set_time(cluster):
    ash, birch, *terminated = cluster.machines("ash", "birch", "cedar", "elm", "fir", settings=ephemeral_but_ash)
    database = ash.declare("db")
    declare("web", birch, *terminated)
    expect_declared(ash, "web", "birch", "cedar", "elm", "fir")

    freeze(*terminated)
    for machine in ash, birch:
        expect_listed(machine, "ash", "birch")
        machine.expect(0)
        assert machine.ask("info")["problem"] is None
    ash.restart()
    assert ash.ask("info")["not_returned"] == []
    database.kill()
    birch.expect(2, lambda status: status["faults"][0].get("service") == "db")


def test_the_loss_of_the_only_permanent_member_is_no_partition(cluster):
    ash, birch, cedar, *terminated = cluster.machines("ash", "birch", "cedar", "elm", "fir", settings=ephemeral_but_ash)
    freeze(ash, *terminated)
    for machine in birch, cedar:
        expect_listed(machine, "ash", "birch", "cedar")
        machine.expect(1, lambda status: [fault["members"] for fault in status["faults"]] == [["ash"]])


def test_a_minority_of_the_quorum_forgets_no_member_and_lists_its_outages(cluster):
    def settings(machine):
        return ephemeral_but_ash(machine) + "expected = 4\n"

    ash = Machine(cluster, "ash", settings)
    birch, cedar, elm = (Machine(cluster, name, settings) for name in ("birch", "cedar", "elm"))
    database = ash.declare("db")
    expect_declared(ash, "db", "ash")
    expect_listed(ash, "ash", "birch", "cedar", "elm")
    freeze(cedar, elm)
    database.kill()
    half = {"ash": "alive", "birch": "alive", "cedar": "dead", "elm": "dead"}
    until(lambda: listed(ash) == half, lambda: listed(ash))
    time.sleep(10)
    assert listed(ash) == half

    status = ash.expect(3, lambda status: [fault["service"] for fault in status["own_view"]] == ["db"])
    assert len(status["faults"]) == 1 and "memberd_service_down" not in ash.get("/metrics")
    until(lambda: "No member serves db" in ash.ctl().stdout.partition("own view")[2], lambda: ash.ctl().stdout)

    done = ash.ctl("forget", "cedar", "nobody", "elm")
    assert (done.returncode, done.stdout) == (1, "Forgot cedar and elm.\n") and "nobody" in done.stderr, done
    expect_listed(birch, "ash", "birch")


def test_a_machine_of_the_store_or_with_a_virtual_ip_stays_permanent(cluster):
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar", settings=ephemeral_but_ash)
    assert "memberd-ephemeral" in ash.member("birch")["tags"]
    birch.declare("memberd-store", 'tags = {id = "1"}\n')
    (cedar.files / "door.toml").write_text('service = "door"\nactive = 1\nvip = "192.0.2.9/24@missing0"\n')
    cedar.reload()
    for name, role in (("birch", "a machine of the lease store"), ("cedar", "a candidate for a virtual IP")):
        until(lambda name=name, role=role: f"no effect on {name}: {role}" in str(ash.status()), ash.status)
        assert "memberd-ephemeral" not in ash.member(name)["tags"]


def test_a_clone_hides_no_outage_and_a_rename_leaves_no_fault(cluster):
    ash, birch, oak = cluster.machines("ash", "birch", "oak")
    birch.declare("db")
    expect_declared(ash, "db", "birch")
    until(lambda: "birch" in (birch.folder / "data/declarations").read_text(), "birch saves its declaration")
    birch.stop()
    oak.stop()
    shutil.copytree(birch.folder / "data", oak.folder / "data", dirs_exist_ok=True)
    oak.start()
    for machine in (oak, ash):
        machine.expect(2, lambda status: "birch is absent" in str(status))

    birch.config.write_text(birch.config.read_text().replace('name = "birch"', 'name = "larch"'))
    birch.start()
    expect_declared(ash, "db", "larch")


def test_a_clone_inherits_nothing_that_describes_its_original(cluster):
    ash, birch, oak = cluster.machines("ash", "birch", "oak")
    original, copy = birch.folder / "data", oak.folder / "data"
    assert birch.ctl("tags", "set", "role=web").returncode == birch.ctl("maintenance", "on").returncode == 0

    def crashes_too_often():
        birch.stop(signal.SIGKILL)
        return "owns nothing" in (original / "state").read_text() or birch.start()

    until(crashes_too_often, "birch is in a crash loop")
    oak.stop()
    shutil.copytree(original, copy, dirs_exist_ok=True)
    saved = json.loads((copy / "declarations").read_text())
    (copy / "declarations").write_text(json.dumps({**saved, "address": "192.0.2.7:7747"}))
    (copy / "consul").mkdir()
    for service, address in (("its", "192.0.2.7"), ("other", "192.0.2.70")):
        entry = {"ID": service, "Name": service, "Port": 80, "Address": address, "Tags": [], "Meta": {}, "Checks": []}
        (copy / f"consul/service={service}.toml").write_text(
            f"# Registered through Consul's API: {json.dumps(entry, separators=(',', ':'))}\n"
        )
    with oak.config.open("a") as config:
        config.write(f'consul = "127.0.0.1:{cluster.ports.pop()}"\nconsul_register = true\n')

    oak.start()
    info = oak.ask("info")
    assert (info["crash_loop"], info["maintenance"], info["tags"]["role"]) == (False, None, "web"), info
    assert (copy / "id").read_text() != (original / "id").read_text()
    assert [file.name for file in copy.glob("consul/service=*")] == ["service=other.toml"]

    birch.config.write_text(birch.config.read_text().replace('name = "birch"', 'name = "larch"'))
    birch.start()
    assert birch.ask("info")["maintenance"], "a renamed machine is no clone"


def test_a_machine_that_was_off_misses_no_member_that_was_forgotten_meanwhile(cluster):
    ash, birch, cedar = cluster.machines("ash", "birch", "cedar", settings=ephemeral_but_ash)
    saved = birch.folder / "data/declarations"
    until(lambda: cedar.ask("info")["address"] in saved.read_text(), "birch knows that cedar is ephemeral")
    birch.stop()
    cedar.stop()
    expect_listed(ash, "ash")
    ash.restart()

    birch.start()
    expect_listed(birch, "ash", "birch")
    assert birch.ask("info")["not_returned"] == []


def test_maintenance_excuses_a_machine_that_was_shut_down(cluster):
    ash, birch, _ = cluster.machines("ash", "birch", "cedar")
    declare("web", ash, birch)
    expect_declared(ash, "web", "ash", "birch")
    birch.stop()
    for is_listed in (True, False):
        ash.expect(1, lambda status: status["members"] == 2 and "birch is absent" in str(status))
        assert ("birch" in listed(ash)) == is_listed
        done = ash.ctl("maintenance", "on", "--member", "birch", "--for", "1h")
        assert done.returncode == 0, done
        ash.expect(0, lambda status: status["notes"] == ["In maintenance: birch (absent)."])
        assert ash.ctl("maintenance", "off", "--member", "birch").returncode == 0
        ash.stop(signal.SIGUSR1)
        (ash.runtime_dir / "table").unlink()  # As after a reboot, it no longer lists birch.
        ash.start()


def test_an_export_lets_machines_in_and_never_replaces_working_keys(cluster):
    def memberctl(*words, stdin=b""):
        done = subprocess.run(
            [MEMBERCTL, *words], input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False
        )
        return done.returncode, " ".join(done.stdout.decode().split())

    def set_up(name, secret):
        return memberctl(
            "setup",
            "--dir",
            cluster.folder / name,
            "--name",
            name,
            "--bind",
            f"127.0.0.1:{ports[name]}",
            "--join",
            "-",
            stdin=secret,
        )

    def export():
        return ash.ctl("export", "--seed", f"127.0.0.1:{cluster.seed}").stdout

    ports = {name: cluster.ports.pop() for name in ("birch", "cedar")}
    memberctl("keys", "generate", cluster.folder / "keys")
    (cluster.folder / "password").write_text("sesame\n")
    store = f"etcd://memberd@127.0.0.1:{cluster.ports.pop()}?password="
    settings = f'keys = "{cluster.folder}/keys"\nstore = "{store}{cluster.folder}/password"\nphi_threshold = 12.5\n'
    [ash] = cluster.machines("ash", settings=lambda machine: settings)
    old = export()
    assert set_up("birch", old[:-9].encode())[0] == 2 and not (cluster.folder / "birch/keys").exists()
    assert "command lines" in memberctl("setup", "--dir", cluster.folder / "birch", "--join", old.strip())[1]
    code, said = set_up("birch", old.replace("\n", "\r\n").encode("utf-16"))
    assert code == 0, said
    assert "\nphi_threshold = 12.5\n" in (cluster.folder / "birch/memberd.toml").read_text()
    assert sorted(file.suffix for file in (cluster.folder / "birch/keys").iterdir()) == [
        "",
        ".key",
        ".pem",
        ".pem",
        ".pem",
    ], "no state of a member"
    assert set_up("birch", old.encode())[1].startswith("Nothing has changed.")
    document = ash.ctl("export", "--json", "--seed", f"127.0.0.1:{cluster.seed}").stdout
    assert set_up("birch", document.encode())[1].startswith("Nothing has changed.")

    folder = cluster.folder / "birch"
    password = folder / "store-password"
    assert f'store = "{store}{password}"' in (folder / "memberd.toml").read_text()
    assert "\nphi_threshold = 12.5\n" in (folder / "memberd.toml").read_text()
    assert (password.read_text(), password.stat().st_mode & 0o777) == ("sesame\n", 0o640)
    command = [
        MEMBERD,
        "--config",
        folder / "memberd.toml",
        "--runtime-dir",
        folder / "run",
        "--http",
        f"127.0.0.1:{cluster.ports.pop()}",
    ]
    with Node("birch", folder / "run", command, MEMBERCTL) as birch:
        expect_listed(ash, "ash", "birch")
        assert "memberctl export" in ash.ctl("keys", "rotate").stdout
        until(lambda: all(machine.ask("keys", "list")["retired"] for machine in (ash, birch)), "the rotation ends")
        code, said = set_up("birch", old.encode())
        assert code == 0 and "Nothing has changed." in said and "before a key rotation" in said, said

    assert set_up("cedar", export().encode())[0] == 0
    code, said = set_up("cedar", old.encode())
    assert code == 1 and "no seed accepts" in said, said
    assert (cluster.folder / "cedar/keys/in-use").read_text() == (cluster.folder / "keys/in-use").read_text()


if __name__ == "__main__":
    run_tests(globals(), sys.argv[3:], MEMBERD, MEMBERCTL)

"""The steps of save_release.py that save the records of lease stores, and the drop-ins of failover units."""

import base64
import json
import os
import shutil

from tests.compat.system.release_cluster import NAMES
from tests.compat.system.released_formats import DISK_UUID, FAILED_JOB, OWN_PREFIX, lock
from tests.compat.system.save_incidents import COMMON
from tests.support.commands import expect, must
from tests.support.machines import Machines, form_cluster, until
from tests.support.storage import Storage
from tests.support.waits import wait_until

GET_ALL = "get", "--prefix", "", "--write-out", "json"
HOT = 'active = 1\nstandby = "hot"\non_active = "true"\non_standby = "true"\n'
SERVICE_FILES = {
    "db": f'unit = ["srv-db.mount", "db"]\n{HOT}standby_check = "true"\n',
    "web": f'unit = "web"\n{HOT}stateless = true\n',
    "mail": 'unit = "mail"\nactive = 1\n',
}


def entries_in(said):
    """Each key's value and revision, from etcdctl's answer to GET_ALL."""
    return {
        base64.b64decode(pair["key"]).decode(): {
            "value": base64.b64decode(pair.get("value", "")).decode(),
            "revision": pair["mod_revision"],
        }
        for pair in json.loads(said).get("kvs", ())
    }


def write_json(file, document):
    file.write_text(json.dumps(document, indent=1) + "\n")


def save_leases(cluster, ports, target):
    """The records of the lease store while a lease is held, and that of the lease after its release. Then those of hot
    standbys."""
    url = cluster.etcd(*ports)

    def records():
        said = must("etcdctl", "--endpoints", url, *GET_ALL)
        return {key: entry["value"] for key, entry in entries_in(said).items()}

    def memberctl(name, *words):
        return cluster.start(
            cluster.programs / "memberctl",
            "--runtime-dir",
            cluster.root / name,
            *words,
            env={**os.environ, "MEMBERD_STORE": f"etcd://127.0.0.1:{ports[0]}"},
        )

    def candidate(name):
        return memberctl(name, "run", "--service", "db", "--active", "1", "--takeover", "2s", "--", "sleep", "600")

    slot = "memberd/failover/db/slot/000"
    candidates = [candidate("ash")]
    wait_until(lambda: records().get(slot, "").startswith("held"), "the lease is taken")
    candidates += map(candidate, NAMES[1:])
    wait_until(lambda: records()[slot].endswith("quick"), "the holder names its witnesses")
    lines = [f"{key} {value}\n" for key, value in records().items()]
    for process in reversed(candidates):
        process.terminate()
        process.wait()
    (target / "failover.txt").write_text("".join(lines) + f"{slot} {records()[slot]}\n")

    prefix, candidates = "memberd/failover/hot/", []
    for name, check in zip(NAMES, ("true", "true", "false")):
        candidates.append(
            memberctl(
                name,
                "run",
                "--service",
                "hot",
                "--active",
                "1",
                "--standby",
                "hot",
                "--on-active",
                "true",
                "--on-standby",
                "true",
                "--standby-check",
                check,
                "--",
                "sleep",
                "600",
            )
        )
        wait_until(lambda: records().get(prefix + "slot/000", "").startswith("held"), "the lease is taken")
    wait_until(
        lambda: (
            records().get(prefix + "insync/000", "").endswith("healthy birch") and prefix + "standby/cedar" in records()
        ),
        "the holder records the fit standby",
    )
    saved = {key: value for key, value in records().items() if key.startswith(prefix)}
    expect(memberctl("ash", "stop", "hot").wait() == 0, "the service is switched off")
    saved[prefix + "off"] = records()[prefix + "off"]
    for process in candidates:
        process.terminate()
        process.wait()
    (target / "standbys.txt").write_text(
        "".join(f"{key.removeprefix(prefix)} {value}\n" for key, value in saved.items() if key != prefix)
    )

    hooks = "--standby hot --on-active true --on-standby true --standby-check true".split()
    prefix, candidates = "memberd/failover/far/", []
    for name, options in ("ash", []), ("birch", ["--needs-force"]):
        candidates.append(
            memberctl(name, "run", "--service", "far", "--active", "1", *hooks, *options, "--", "sleep", "600")
        )
        wait_until(lambda: records().get(prefix + "slot/000", "").startswith("held"), "the lease is taken")
    wait_until(lambda: records().get(prefix + "standby/birch", "").startswith("barred"), "the standby needs force")
    (target / "barred.txt").write_text(f"standby/birch {records()[prefix + 'standby/birch']}\n")
    for process in candidates:
        process.terminate()
        process.wait()


def save_unchecked_standby(cluster, _, target):
    """The records of a service with hot standbys that keep state, but have no standby check."""

    def entries():
        return entries_in(must("etcdctl", "--endpoints", url, *GET_ALL))

    url = cluster.etcd(2379, 2380)
    options = "--service db --active 1 --store etcd://127.0.0.1:2379 --standby hot --on-active true --on-standby true"
    for port, (name, report) in enumerate((("ash", "active"), ("birch", "unchecked")), 7747):
        cluster.agent(name, port, *COMMON)
        memberctl = cluster.programs / "memberctl", "--runtime-dir", cluster.root / name
        cluster.start(*memberctl, "run", *options.split(), "--", "sleep", "600")
        key = f"memberd/failover/db/standby/{name}"
        wait_until(lambda key=key, word=report: entries().get(key, {}).get("value", "").startswith(word), entries, 60)
    write_json(target / "unchecked.json", entries())


def save_failed_jobs(cluster, _, target):
    """A failed job in etcd and in a bucket, each under the default prefix and under another one. Also the countdown
    that gives etcd its age, and the tags of the agent before and after a failure is dismissed."""

    def tags_with(word):
        return wait_until(lambda: word in str(tags := cluster.ask("members")[0]["tags"]) and tags, f"a tag has {word}")

    url, bucket, saved = cluster.etcd(2379, 2380), Storage(9000), target / "failed-job"
    cluster.stack.callback(bucket.stop)
    cluster.agent("ash", 7747, *COMMON)
    variables = bucket.environment()
    for store in "etcd://127.0.0.1:2379", "s3://bucket/leases":
        for address, code in (store, 3), (f"{store}?prefix={OWN_PREFIX}", 4):
            job = *FAILED_JOB, "--", "sh", "-c", f"exit {code}"
            ended = lock(cluster.programs, cluster.root / "ash", address, *job, **variables)
            expect(ended[0] == code, f"the job fails: {ended}")

    saved.mkdir()
    write_json(saved / "bucket.json", {path: text.decode() for path, text in bucket.objects.items()})
    write_json(saved / "etcd.json", entries_in(must("etcdctl", "--endpoints", url, *GET_ALL)))
    age = json.loads(must("etcdctl", "--endpoints", url, "get", "memberd/failover//age", "--write-out", "json"))
    countdown = must("etcdctl", "--endpoints", url, "lease", "timetolive", f"{age['kvs'][0]['lease']:x}", "-w", "json")
    write_json(
        saved / "countdown.json",
        {"cluster_id": str(age["header"]["cluster_id"]), "ttl_s": json.loads(countdown)["granted-ttl"]},
    )
    write_json(saved / "tags.json", tags_with("failed-job"))
    dismissed = lock(cluster.programs, cluster.root / "ash", address, FAILED_JOB[0], "--dismiss", **variables)
    expect(dismissed[0] == 0, f"the latest failure is dismissed: {dismissed}")
    write_json(saved / "settled-tags.json", tags_with("memberd-settled-jobs"))


def ask_own_store(machine, *words):
    client = "/etc/memberd/keys/store-client.pem"
    files = "--cacert", "/etc/memberd/keys/store-ca.pem", "--cert", client, "--key", client
    return machine.must("etcdctl", "--endpoints", "https://127.0.0.1:7749", *files, *words)


def machine_with_units(stack, programs, name):
    """A cluster of one machine with the built-in lease store, and the image of a disk for db. Its next reload
    applies SERVICE_FILES."""
    (machine,) = stack.enter_context(Machines(programs, [name]))
    form_cluster(machine)
    machine.must("memberctl", "setup", "--store")
    must("mkfs.ext4", "-q", "-U", DISK_UUID, machine.root / "db.image", "8M")
    machine.must("ln", "-s", "/db.image", "/disk")
    (machine.root / "etc/fstab").write_text("/disk /srv/db ext4 noauto 0 0\n")
    for service, lines in SERVICE_FILES.items():
        (machine.root / f"lib/systemd/system/{service}.service").write_text("[Service]\nExecStart=sleep infinity\n")
        (machine.root / f"etc/memberd/services/{service}.toml").write_text(f'service = "{service}"\n{lines}')
    machine.must("systemctl", "daemon-reload")
    return machine


def save_units(cluster, _, target):
    """The drop-ins of a hot standby with a disk, of a stateless one, and of a deleted service file, with the files that
    let their units start. Also the records of the built-in lease store: with the disk's claim, and after a restore."""
    saved, ash = target / "units", machine_with_units(cluster.stack, cluster.programs, "ash")
    device = must("losetup", "--find", "--show", ash.root / "db.image").strip()  # A container can't mount an image.
    cluster.stack.callback(must, "losetup", "--detach", device)
    number = os.stat(device).st_rdev
    ash.must("mknod", "/dev/db", "b", str(os.major(number)), str(os.minor(number)))
    ash.must("ln", "-sf", "/dev/db", "/disk")
    ash.must("systemctl", "reload", "memberd")
    for name in SERVICE_FILES:
        until(lambda name=name: ash.run("memberctl", "leader", name)[0] == 0, f"ash holds {name}", 60)
    (ash.root / "etc/memberd/services/mail.toml").unlink()
    ash.must("systemctl", "reload", "memberd")

    for file in ash.root.glob("etc/systemd/system/*.d/memberd.conf"):
        shutil.copytree(file.parent, saved / file.parent.name)
    (saved / "run-files.txt").write_text(ash.must("sh", "-c", "find /run/memberd-here -type f | sort"))
    write_json(saved / "running.json", entries_in(ask_own_store(ash, *GET_ALL)))
    ash.must("memberctl", "store", "backup", "/root/backup")
    ash.must("systemctl", "stop", "memberd-unit@db", "memberd-unit@web")
    ash.must("memberctl", "store", "restore", "/root/backup")
    write_json(saved / "restored.json", entries_in(ask_own_store(ash, *GET_ALL)))

"""What save_release.py and released_formats_test.py share: the values that a release stores, and the servers of both.

The ports are fixed, because the saved files name them. So a script must call enter_own_world() first.
"""

import contextlib
import datetime
import decimal
import http.client
import json
import os
import pathlib
import socket
import subprocess
import sys

import pydantic

from tests.support.commands import must, run
from tests.support.machines import until

LIMIT_S = 60
# The rows of memberd_shards, by service and key.
ROWS = {
    "chat": {
        "lobby": ["hello", "grüße 😀", "\0"],
        "zoë/7 'a\"": {"z": 1e100, "a": [None, True, -(2**63)], "": {}},
        "empty": [],
    },
    "carts": {"lobby": 7},
}
# The alarms of the service `lots`, by key. The first is overdue, and the second needs more than 32 bits of seconds.
ALARMS = {"vase": "2001-02-03T04:05:06.000007+00:00", "clock": "2999-01-01T00:00:00.000001+00:00", "lamp": None}
STORE_PASSWORD = "sesame\n"
OWN_PREFIX = "staging/"
FAILED_JOB = "backup", "--once", "30000d"  # It isn't due again for as long as its records are tested.
DISK_UUID = "01234567-89ab-4def-8123-456789abcdef"
REDIS_PORT, REPLICA_PORT = 6379, 6380
PERSISTENCE = {"snapshot": ["--appendonly", "no"], "append-only": ["--appendonly", "yes", "--appendfsync", "always"]}
BOOT_ID = "/proc/sys/kernel/random/boot_id"
BODY = b"hello"
# The report of a supervisor that has given up its lease.
ENDED_TERM = {"term": {"service": "db", "began": "2001-02-03T04:05:06.000007Z", "end": "an operator moved it to birch"}}
# The report of a standby's supervisor that couldn't take over.
CANDIDACY = {
    "candidacy": {
        "service": "db",
        "obstacle": "there is no network interface ens3",
        "refused_write": "permission denied",
        "needs_force": True,
        "places": 1,
        "reports_role": True,
        "renews_in_store": True,
        "systemd_silent": True,
        "slow_writes": True,
    }
}
# Its argument is the value of the member's tag. It runs until its input ends.
JOIN = """import memberd, sys
cluster = memberd.join("prod", "127.0.0.1:7747", name="elm", listen="127.0.0.1:7750", tags={"role": sys.argv[1]})
print(cluster.runtime_dir, flush=True)
sys.stdin.read()
"""


class Lot(pydantic.BaseModel):
    """The type of the values of `lots`."""

    price: decimal.Decimal = decimal.Decimal("1.10")
    opened: datetime.date = datetime.date(2001, 2, 3)
    bidders: dict[int, str] = {7: "zoë"}
    is_sold: bool = False


def join_environment(programs, module, folder):
    """Makes join() of the library in `module` start the agent in `programs`, with its files in `folder`."""
    return {**os.environ, "PATH": f"{programs}:{os.environ['PATH']}", "PYTHONPATH": str(module), "TMPDIR": str(folder)}


def ring_owners(programs, runtime_dir):
    """The owners of some keys among the members, and among the instances of `db`."""
    lookup = programs / "memberctl", "--runtime-dir", runtime_dir, "--format", "json", "ring", "lookup", *range(20)
    return [[one["owner"] for one in json.loads(must(*lookup, *ring))] for ring in ([], ["--service", "db"])]


def lock(programs, runtime_dir, store, *words, **variables):
    """Returns the exit code and the output of `memberctl lock`."""
    variables = {**os.environ, **variables, "MEMBERD_STORE": store}
    return run(programs / "memberctl", "--runtime-dir", runtime_dir, "lock", *words, env=variables)


@contextlib.contextmanager
def running(*command, **options):
    with subprocess.Popen(
        [str(word) for word in command], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, **options
    ) as process:
        try:
            yield process
        finally:
            process.kill()


def is_listening(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def ask_redis(*words, port=REDIS_PORT):
    return run("redis-cli", "-p", port, *words)[1].strip()


@contextlib.contextmanager
def redis_server(folder, *options, port=REDIS_PORT):
    folder.mkdir(parents=True, exist_ok=True)
    with running(
        "redis-server",
        "--port",
        port,
        "--dir",
        folder,
        "--protected-mode",
        "no",
        "--repl-diskless-sync-delay",
        0,
        *options,
    ):
        until(lambda: ask_redis("ping", port=port) == "PONG", "Redis has loaded its data", LIMIT_S)
        yield


def drive(programs, verb, state_file, **more):
    """Runs the Redis driver as DRIVERS.md says. Returns its exit code and output."""
    variables = {
        "SERVICE": "redis",
        "PORT": REDIS_PORT,
        "VIP": "127.0.0.9",
        "MEMBER": "ash",
        "STATE_FILE": state_file,
        "PASSWORD_FILE": f"{state_file}.no-password",
        **more,
    }
    return run(
        programs / "memberd-driver-redis",
        verb,
        env={f"MEMBERD_{name}": str(value) for name, value in variables.items()},
    )


def origin_label():
    """What the driver notes in the settings of Redis about the origin of its data."""
    return ask_redis("config", "get", "cluster-announce-port").split()[1]


def labels_of_new_primary(programs, folder):
    """What the driver notes in the settings of Redis at a promotion: the term, and a hash of the term's primary."""
    with redis_server(folder / "labelled"):
        assert drive(programs, "promote", folder / "labelled/state", TOKEN=7) == (0, "")
        term, primary = (
            int(ask_redis("config", "get", setting).split()[1])
            for setting in ("cluster-link-sendbuf-limit", "cluster-announce-bus-port")
        )
    return {"term": term >> 16, "primary": primary}  # The low bits are a hash of the random replication id.


@contextlib.contextmanager
def forward_app(module, runtime_dir, port, **variables):
    """Runs released_forward_app.py with the library in the folder `module`."""
    variables = {
        **os.environ,
        "PYTHONPATH": str(module),
        "MEMBERD_RUNTIME_DIR": str(runtime_dir),
        "PORT": str(port),
        **variables,
    }
    with running(
        sys.executable,
        "-B",
        "-m",
        "uvicorn",
        "released_forward_app:app",
        "--port",
        port,
        "--lifespan",
        "off",
        "--log-level",
        "warning",
        cwd=pathlib.Path(__file__).parent,
        env=variables,
    ):
        until(lambda: is_listening(port), "the application listens", LIMIT_S)
        yield


def post(port, target, headers, source="127.0.0.1"):
    """Sends BODY with exactly these headers. Returns the status, headers and body of the response."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, LIMIT_S, (source, 0))) as connection:
        connection.putrequest("POST", target, skip_host=True, skip_accept_encoding=True)
        for name, value in headers:
            connection.putheader(name, value)
        connection.endheaders(BODY)
        response = connection.getresponse()
        return response.status, [[name.lower(), value] for name, value in response.getheaders()], response.read()


def post_as_client(port, key):
    """A request with parts that a second connection would lose: the client's address, its host, and headers that only
    the envelope can carry."""
    headers = [
        ("host", "example.org"),
        ("content-length", len(BODY)),
        ("te", "trailers"),
        ("x-name", "zoë"),
        ("x-plain", "1"),
    ]
    return post(port, f"/rooms/{key}/a%20b?c=%2F", headers, source="127.0.0.7")


def key_served_by(owner_port, entry_port):
    """Waits until a request to `entry_port` runs at `owner_port`, and returns its key."""

    def find():
        return next(
            (key for key in map(str, range(40)) if ["x-port", str(owner_port)] in post_as_client(entry_port, key)[1]),
            None,
        )

    return until(find, f"the instance at port {owner_port} has keys", LIMIT_S)

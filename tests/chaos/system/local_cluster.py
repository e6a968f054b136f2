"""Agents without systemd, and memberd-chaos on them, for a script with the arguments PROGRAMS [FUNCTION]."""

import concurrent.futures
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import sys
import uuid

from tests.support import SOURCES
from tests.support.agents import Node
from tests.support.commands import must, run
from tests.support.machines import enter_own_world, until
from tests.support.namespaces import NetworkNamespace

PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
TOOL = SOURCES / "chaos/peers"
ROOT = pathlib.Path(f"/tmp/memberd-trials-{uuid.uuid4().hex[:8]}")
NODES = []


def start(name, number, *options, network=None, wrapper=(), program=PROGRAMS / "memberd", host="10.9.0.{}"):
    """The first member has the number 1, and is the tool's own."""
    network = network or NetworkNamespace(f"v{number}", f"10.9.0.{number}", "lan")
    port = 7747 + len(NODES)
    command = [*network.inside, *wrapper, program, f"--name={name}", "--cluster=test", "--insecure", *options]
    command += [f"--bind={host.format(number)}:{port}", f"--join={host.format(1)}:7747", f"--runtime-dir={ROOT}/{port}"]
    NODES.append(node := Node(name, f"{ROOT}/{port}", command, PROGRAMS / "memberctl", ROOT / f"{port}.log"))
    node.network = network
    node.start_agent()
    node.runtime_dir = (
        node.runtime_dir if os.path.exists(node.runtime_dir) else f"/proc/{node.agent.pid}/root{node.runtime_dir}"
    )
    until(lambda: all(states(one) == ["alive"] * len(NODES) for one in NODES), "all see all", 90)
    return node


def start_three():
    return start("ash", 1), start("birch", 2), start("cedar", 3)


def states(node):
    return [member["state"] for member in node.ask("members")]


def serve(node, service):
    node.run_under_agent("--service", service, "--", "sleep", "600")
    until(lambda: NODES[0].states(service).get(node.name) == "ready", f"{service} is ready", 90)


def tool(arguments):
    return [TOOL, "--runtime-dir", NODES[0].runtime_dir, *shlex.split(arguments)]


def rounds(arguments, code=0):
    print("$", arguments, flush=True)
    done = subprocess.run(tool(f"--yes --json {arguments}"), stdout=subprocess.PIPE, text=True, timeout=240)
    assert done.returncode == code, done
    return [json.loads(line) for line in done.stdout.splitlines()]


def trial(arguments, code=0):
    [document] = rounds(arguments, code)
    return document


def refused(arguments, reason):
    document = trial(arguments, 1)
    assert (document["verdict"], document["timeline"]) == ("not_tried", []) and reason in document["text"], document


def victims(arguments):
    return [victim["name"] for victim in trial(f"kill --dry-run {arguments}")["victims"]]


def begin(arguments, line, wrapper=()):
    """Returns the running tool once it has printed the line."""
    command = [*wrapper, *tool(f"--yes {arguments}")]
    process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, process_group=0)
    assert any(line in said for said in process.stdout), line
    return process


def reaches(node, other):
    host, port = other.ask("info")["address"].rsplit(":", 1)
    return run(*node.network.inside, "timeout", 3, "bash", "-c", f": </dev/tcp/{host.strip('[]')}/{port}")[0] == 0


def rules(node):
    return must(*node.network.inside, "nft", "list", "ruleset")


def run_trials(functions):
    """Runs all trial_ functions side by side, each in its own network and process namespaces."""
    if len(sys.argv) == 2:
        names = [name for name in functions if name.startswith("trial_")]
        with concurrent.futures.ThreadPoolExecutor(len(names)) as pool:
            results = list(pool.map(lambda name: run(sys.executable, *sys.argv, name), names))
        for name, (code, said) in zip(names, results):
            print(f"--- {'FAILED' if code else 'ok'}: {name}\n{said}")
        sys.exit(any(code for code, _ in results))
    enter_own_world()
    must("sh", "-ec", "ip link set lo up; ip link add lan up type bridge")
    ROOT.mkdir()
    try:
        ROOT.chmod(0o1777)
        os.environ["TMPDIR"] = str(ROOT)
        functions[sys.argv[2]]()
    finally:
        shutil.rmtree(ROOT, ignore_errors=True)

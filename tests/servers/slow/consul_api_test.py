"""Runs the own tests of Consul's official Go client against memberd, and prints how many passed.

    consul_api_test.py MEMBERD FOLDER [TEST...]

Gets the client from the Go module proxy, and keeps the built tests in FOLDER. Everything then runs in a network of its
own. Exit code 77 if Go or root's rights are missing.
"""

from __future__ import annotations

import concurrent.futures
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile

from tests.support.commands import must
from tests.support.machines import enter_own_world

MODULE = "github.com/hashicorp/consul/api@v1.35.0"
SHIM = pathlib.Path(__file__).resolve().parent / "consul_clients"

# All tests about what docs/CONSUL.md promises.
TESTS = """
    TestAPI_AgentSelf TestAPI_AgentMembers TestAPI_AgentChecks TestAPI_AgentChecks_serviceBound
    TestAPI_AgentCheckStartPassing TestAPI_AgentServices_CheckID TestAPI_AgentServices_MultipleChecks
    TestAPI_AgentServices_CheckPassing TestAPI_AgentServices_CheckBadStatus TestAPI_AgentServiceAddress
    TestAPI_AgentEnableTagOverride TestAPI_AgentSetTTLStatus TestAPI_AgentUpdateTTLOpts TestAPI_ServiceMaintenanceOpts
    TestAPI_CatalogDatacenters TestAPI_CatalogServices TestAPI_CatalogService TestAPI_CatalogService_SingleTag
    TestAPI_CatalogService_MultipleTags TestAPI_HealthNode TestAPI_HealthChecks TestAPI_HealthService
    TestAPI_HealthService_SingleTag TestAPI_HealthService_MultipleTags TestAPI_HealthState TestAPI_StatusLeader
    TestAPI_StatusLeaderWithQueryOptions TestAPI_StatusPeers TestAPI_StatusPeersWithQueryOptions
    TestAPI_StatusLeader_WrongDC TestAPI_StatusPeers_WrongDC TestServicesWatch TestServiceWatch
    TestServiceMultipleTagsWatch

    TestAPI_AgentChecksWithFilterOpts TestAPI_AgentServicesWithFilterOpts TestAPI_CatalogServices_FilterExpr_NodeMeta
    TestServicesWatch_Filter TestServiceWatch_Filter TestAPI_CatalogNodes_MetaFilter
    TestAPI_CatalogServices_NodeMetaFilter TestAPI_CatalogService_NodeMetaFilter TestAPI_HealthChecks_NodeMetaFilter
    TestAPI_HealthService_NodeMetaFilter TestAPI_HealthState_NodeMetaFilter

    TestAPI_CatalogNodes_Filter TestAPI_CatalogNode_Filter TestAPI_CatalogService_Filter TestAPI_HealthNode_Filter
    TestAPI_HealthChecks_Filter TestAPI_HealthService_Filter TestAPI_HealthState_Filter TestAPI_CatalogEnableTagOverride
    TestNodesWatch TestNodesWatch_Filter TestChecksWatch_State TestChecksWatch_Service
""".split()


def build(folder: pathlib.Path) -> None:
    """Makes the programs api.test and watch.test, if they aren't there."""
    if (folder / "watch.test").exists():
        return
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    module = json.loads(must("go", "mod", "download", "-json", MODULE, cwd=folder))["Dir"]
    source = folder / "source"
    shutil.copytree(module, source)
    must("chmod", "-R", "u+w", source)
    # Every test first waits for the certificates of Connect, whether it needs them or not.
    common = source / "api_test.go"
    common.write_text(common.read_text().replace("server.WaitForActiveCARoot(t)\n", "\n"))
    for name, package in (("api.test", "."), ("watch.test", "./watch")):
        must("go", "test", "-p", "1", "-c", "-o", folder / name, package, cwd=source)


def reason_in(log: str) -> str:
    """The first sentence that says what is wrong."""
    found = re.search(
        r"_test\.go:\d+: (?!retry\.go)\s*(\S.*)|retry\.go:\d+: (?!retry\.go)(.+)|Error: +\t(.+)|^panic: (.+)",
        log,
        re.MULTILINE,
    )
    return " ".join(next(filter(None, found.groups())).split())[:300] if found else log[-300:]


def run_test(folder: pathlib.Path, test: str, watches: list[str]) -> str:
    """Returns nothing if it passes, or else the reason."""
    program = folder / ("watch.test" if test in watches else "api.test")
    for _ in range(3):
        with tempfile.TemporaryDirectory(prefix="memberd-test-") as own:
            log = subprocess.run(
                [program, "-test.run", f"^{test}$", "-test.v", "-test.timeout", "60s"],
                cwd=own,
                env={**os.environ, "TMPDIR": own},
                stdin=subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                text=True,
                check=False,
            ).stdout
        if f"--- PASS: {test} " in log:
            return ""
        if "api unavailable" not in log:  # On a busy machine, they don't wait long enough for the agent.
            break
    return reason_in(log)


def main() -> None:
    folder = pathlib.Path(sys.argv[2]).resolve() / MODULE.rpartition("@")[2]
    if not shutil.which("go") or os.geteuid() != 0:
        print("missing: go, or root's rights")
        sys.exit(77)
    build(folder)
    enter_own_world()
    must("mount", "-t", "tmpfs", "tmpfs", "/run")  # The paths of sockets must be short.
    os.environ.update(MEMBERD=str(pathlib.Path(sys.argv[1]).resolve()), PATH=f"{SHIM}:{os.environ['PATH']}")
    watches = must(folder / "watch.test", "-test.list", ".").split()
    tests = sys.argv[3:] or TESTS
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        problems = dict(zip(tests, pool.map(lambda test: run_test(folder, test, watches), tests)))
    failed = [test for test in tests if problems[test]]
    for test in failed:
        print(f"{test}: {problems[test]}")
    print(f"{len(tests) - len(failed)} passed, {len(failed)} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()

"""Which tests must find which mutants. A mutant's trial ends at the first failure, so the cheap tests come first."""

import dataclasses
import os

import ablation_mutants
import cut_off_mutants
import mutants
import supervisor_mutants


def googletest(program: str, *filters: str) -> list[str]:
    """One command for each filter, or one for all tests."""
    return [f"{program} --gtest_fail_fast --gtest_brief=1 --gtest_filter={tests}" for tests in filters or ["*"]]


# Each suite is a list of commands. The first word of a command is a target of CMake. A group must use no test that
# depends on the real time, or a busy machine would find mutants.
SUITES = {
    "detector": googletest("detector_unit_tests"),
    "gossip": googletest("gossip_unit_tests", "-Bounds.*:CodecLimits.*:Sizes/*", "Bounds.*:Sizes/*"),
    "gossip-sim": googletest("gossip_sim_tests", "-*/*:SmallGroup*", "*/*-Plans/*", "Plans/*"),
    "cut-off": googletest("gossip_unit_tests", "Isolated*") + googletest("gossip_sim_tests", "SmallGroup*"),
    "ablation": googletest("gossip_sim_tests", "Ablation.*"),
    "witness": googletest("failover_unit_tests", "Witness*:FailoverRequests*")
    + googletest("agent_unit_tests", "SavingTest.*"),
    "lease": googletest("failover_unit_tests", "*LeaseMachine*:LeaseValidity.*:Witness*:Survivors.*:SwitchedOff.*"),
    "new-lock": [*googletest("failover_unit_tests", "NewLock.*"), "new_lock_model"],
    "standbys": googletest(
        "failover_unit_tests", "DriverFailover.*:HotUnit.*:Demotion.*:SwitchedOff.*", "*Standbys.*:Failback.*"
    ),
    "cluster": googletest(
        "failover_unit_tests",
        "*Bucket*.*:*Stuck*.*:FastTakeover.*:*FailoverFault*.*:SharedDisk.*",
        "Supervisor.*:Once.*:MeasuredPreference.*",
    ),
    "storm": googletest("failover_unit_tests", "LeaseTurmoil.*", "FailoverStorm.*"),
    "supervisor": [
        f"supervisor_model --quick {scenario}"
        for scenario in (
            "etcd-unit",
            "etcd-driver",
            "etcd-command",
            "s3-unit",
            "s3-driver",
            "etcd-unchecked",
            "etcd-disk",
            "etcd-fence",
            "etcd-stop",
        )
    ],
    "rotation-rules": googletest("security_unit_tests", "RotationRules*:RotationAfterALeak.*"),
    "rotation": ["rotation_model --quick"],
    "sharding": googletest("sharding_unit_tests", "-Copies/*"),
    # The quick form passes without two rules. The second search needs the confirmation of a fetch, and the third needs
    # the wait for a late owner.
    "handoff": [
        "handoff_model --quick",
        "handoff_model replicas 2 start(c) crash(a) start(a) delayed",
        "handoff_model guarded 3 3 sample",
    ],
    "unit": googletest("unit_tests"),
    "sim": googletest("sim_tests"),
    "swarm": [f"memsim swarm --seeds {{swarm_seeds}} --n-max 30 --jobs {os.cpu_count()} --minutes 9 --out ."],
}


@dataclasses.dataclass(frozen=True)
class Group:
    members: tuple[mutants.Mutant, ...]
    suites: str


GROUPS = {
    "membership": Group(mutants.MEMBERSHIP, "gossip,gossip-sim"),
    "detection": Group(mutants.DETECTION, "detector,gossip,gossip-sim"),
    "cut-off": Group(cut_off_mutants.CUT_OFF, "cut-off"),
    "ablation": Group(ablation_mutants.ABLATION, "ablation"),
    "witnesses": Group(mutants.WITNESSES, "witness"),
    "failover": Group(mutants.FAILOVER, "lease,new-lock,cluster,storm"),
    "supervisor": Group(supervisor_mutants.SUPERVISOR, "standbys,cluster,supervisor"),
    "rotation": Group(mutants.ROTATION, "rotation-rules,rotation"),
    "handoff": Group(mutants.HANDOFF, "sharding,handoff"),
}

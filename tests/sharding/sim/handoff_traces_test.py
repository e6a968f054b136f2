"""The handoff rules in Python give the same results as those in C++, for the calls that the model checker makes.

handoff_traces_test.py HANDOFF_MODEL
"""

import collections
import functools
import json
import subprocess
import sys

import tests.support  # noqa: F401 (it makes memberd importable)

from memberd import Instance, key_hash
from memberd.handoff.protocol import Handoff
from memberd.handoff.ranges import RingEpoch, fingerprint_of
from memberd.handoff.state import Phase, Report, WireState, WriteOrder
from memberd.handoff.types import AgentLink, Config, Contact, Kind, Notice, ServiceView, Stuck, WaitKind
from memberd.ring import Ring

ADVANCE, WORK_DONE, WORK_OVERDUE, TICK = range(4)
TICK_S = 2
covered = collections.Counter()


@functools.cache
def ring_of(weights):
    return Ring(
        Instance(name, name.split("/")[0], "kv", 1, "", "", 0, "", milli / 1000, {}, "ready", "")
        for name, milli in weights
    )


def view_of(call, copies):
    name, contact, returns, epoch, is_cut_off, _ = call["view"]
    states = {name: WireState(Report(*wire[:6]), *wire[6:]) for name, _, wire in call["instances"]}
    ring = ring_of(tuple((name, milli) for name, milli, _ in call["instances"]))
    epoch_of_ring = RingEpoch(ring, {name: state.report.run for name, state in states.items()}, copies)
    link, (silent, seeds, *rest) = AgentLink(Contact(contact), returns, epoch), call["silence"]
    return ServiceView(
        name, epoch_of_ring, states, link, is_cut_off, True, *[frozenset(silent)] * 2, tuple(seeds), *rest
    )


def replay(trace):
    copies, limit_ms, has_give, has_take, is_guarded, random = trace["config"]
    handoff, now = Handoff(Config(copies, limit_ms / 1000, has_give, has_take, is_guarded), random), 3600.0
    for number, call in enumerate(trace["calls"]):
        work = view = None
        held = [key_hash(trace["keys"][0])] * call.get("view", [0])[-1]
        if call.get("is_stopping"):
            handoff.phase = Phase.STOPPING
        if call["call"] == ADVANCE:
            view = view_of(call, copies)
            work = handoff.advance(now, view, held)
        elif call["call"] == TICK:
            now += TICK_S
        else:
            handoff.on_work_done() if call["call"] == WORK_DONE else handoff.on_work_overdue(
                now, view_of(call, copies), held
            )
        wire, notices = handoff.wire_state(), handoff.take_notices()
        results = [
            work.kind if work else -1,
            [*wire.report, wire.pins_tag, wire.history_tag],
            len(notices),
            handoff.is_off_ring(),
            handoff.is_settled(),
            handoff.has_handed_off(),
            handoff.has_only_copy(),
            handoff.stop_wait().kind,
        ]
        for key in trace["keys"]:
            replicas = view and handoff.admit(now, view.ring.ring, view.link, key_hash(key), None)
            sources = [source.name for source, keys in (work.keys.sources() if work else []) if keys.contains(key)]
            results.append(
                [
                    handoff.has(key_hash(key)),
                    bool(work and work.keys.contains(key)),
                    sources,
                    fingerprint_of(replicas) if replicas else 0,
                ]
            )
        assert results == call["results"], f"call {number} of {trace['config']}: {call}\nPython has {results}"
        covered.update(
            [notice for notice, _ in notices] + [work and work.kind.name] + ["pins"] * bool(wire.pins_tag) + ["calls"]
        )
        covered.update(
            [handoff.stuck.name, handoff.wait.kind.name, handoff.stop_wait().kind.name]
            + ["refused"] * bool(handoff.refused_by)
        )


def replay_writes(calls):
    order = WriteOrder()
    for now, key, fingerprint, sent, token, verdict, ends in calls:
        assert (order.next_token(now, key, fingerprint), order.begin_write(now, key, fingerprint, token)) == (
            sent,
            verdict,
        ), (now, key, token)
        if ends:
            order.end_write(key)
        covered[f"verdict {verdict}"] += 1


for line in subprocess.run([sys.argv[1], "--traces"], stdout=subprocess.PIPE, check=True).stdout.splitlines():
    trace = json.loads(line)
    replay_writes(trace["writes"]) if "writes" in trace else replay(trace)
missing = [
    case
    for case in [
        *Notice,
        *(one.name for one in [*Kind, *Stuck, *WaitKind]),
        "pins",
        "refused",
        "verdict 1",
        "verdict 2",
    ]
    if not covered[case]
]
assert not missing, f"the traces never reach {missing}"
print(f"{covered['calls']} calls have the same results")

"""Mutants that each switch off one rule. Only the suite `ablation` may find them, by what a user sees."""

from mutants import Edit, Mutant


def without(name: str, rule: str, file: str, old: str, new: str) -> Mutant:
    return Mutant(name, rule, (Edit(file, old, new),))


ABLATION = (
    without(
        "no-gossip",
        "members gossip their changes",
        "gossip/dissemination/dissemination.cpp",
        "neighbours = receivers();",
        "neighbours;",
    ),
    without(
        "no-indirect-probes",
        "an observer asks helpers to probe a suspect",
        "gossip/detection/detection.cpp",
        "recipients_.of_ping_req(action)",
        "std::vector<Row>()",
    ),
    without(
        "only-observers-ask-helpers",
        "a member that has heard an accusation asks its remembered helpers too",
        "detector/failure_detector.cpp",
        "for (const MemberId helper : recent_helpers_) {",
        "for (const MemberId helper : std::vector<MemberId>()) {",
    ),
    without(
        "steady-answers-dont-count",
        "a removed member returns if the same few peers keep answering",
        "gossip/claims/removal.cpp",
        "return inquiry_.steady_attempts >= kSteadyAttempts;",
        "return false;",
    ),
    without(
        "stalls-postpone-without-limit",
        "an observer's stalls postpone a death only up to the longest silence",
        "detector/probed_peers.cpp",
        "part(timing_.silence_ceiling) - stalled",
        "part(timing_.silence_ceiling)",
    ),
    without(
        "slow-suspects-get-all-helpers",
        "an observer asks few helpers about a suspect that is often slow",
        "gossip/detection/recipients.cpp",
        "suspect != nullptr && action.age <",
        "suspect != nullptr && false && action.age <",
    ),
    without(
        "late-indirect-acks-teach-nothing",
        "an indirect ack that is too old to settle a ping counts as a response time",
        "detector/failure_detector.cpp",
        "proof == Proof::FirstHand && peer->suspicion",
        "false",
    ),
    without(
        "extra-time-asks-all-helpers",
        "in a suspect's extra time, an observer rarely asks further helpers",
        "detector/failure_detector.cpp",
        "is_waiting = is_in_extra_time(peer);",
        "is_waiting = false;",
    ),
)

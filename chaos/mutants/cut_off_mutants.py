"""Mutants of RollCall and Isolation: what a sole survivor shows, or a small group that is cut off."""

from mutants import mutant

ROLL_CALL = "gossip/detection/roll_call.cpp"
ISOLATION = "gossip/claims/isolation.cpp"

CUT_OFF = (
    mutant(
        "group-never-doubts",
        "a member that few peers answer is in doubt, and accuses none",
        (ROLL_CALL, "return asks_only_group() &&", "return false &&"),
    ),
    mutant(
        "group-waits-for-ever",
        "after its wait, a small group shows the silent members as dead",
        (ROLL_CALL, "!tally_->responders.empty() && tally_->passes > 1", "false"),
    ),
    mutant(
        "group-does-not-wait",
        "a small group waits as long as a sole survivor",
        (ROLL_CALL, "core_.now >= tally_->began_at + tally_->wait &&", ""),
    ),
    mutant(
        "group-ignores-latecomers",
        "the wait goes on while further members turn up",
        (ROLL_CALL, "tally_->unsettled_at = core_.now;\n    }", "}"),
    ),
    mutant(
        "restarts-prolong-the-wait",
        "a member that restarts is no further member",
        (ROLL_CALL, " && boot_ids[member] == core_.table.metadata(member).instance", ""),
    ),
    mutant(
        "joins-prolong-the-wait",
        "a member that joins is no further member",
        (ROLL_CALL, "member < boot_ids.size() &&", "member >= boot_ids.size() ||"),
    ),
    mutant(
        "group-ignores-its-bridge",
        "a group isn't cut off while one of its members reaches the others",
        (ROLL_CALL, "!= Mark::Answered) {\n        cancel();", "!= Mark::Answered) {"),
    ),
    mutant(
        "group-ignores-mentions",
        "a broken link within the group hides no member",
        (ROLL_CALL, "set_mark(subject, Mark::Mentioned);", "return;"),
    ),
    mutant(
        "refusing-member-is-shown",
        "a member that refuses connections is missing too",
        (ROLL_CALL, " || mark_of(member) == Mark::Refused;", ";"),
    ),
    mutant(
        "lost-responder-stays",
        "a helper that no longer answers leaves the group",
        (ROLL_CALL, "lost.push_back(responder.member);", ""),
    ),
    mutant(
        "rings-keep-the-missing",
        "the observer rings of a small group leave the missing members out",
        (ISOLATION, "set_rings_skip_missing(true)", "set_rings_skip_missing(false)"),
    ),
    mutant(
        "missing-are-never-pinged",
        "a member keeps pinging the missing ones",
        (ISOLATION, "return called_;", "return kNoRow;"),
    ),
    mutant(
        "missing-sender-stays-dead",
        "a missing member that sends a message is shown as alive",
        (ISOLATION, "show_again(sender);", ""),
    ),
    mutant(
        "one-return-heals",
        "a few members that return to a small group bring no others back",
        (ISOLATION, "group * kSmallGroupPart >= core_.table.live()", "group > 0"),
    ),
    mutant(
        "restarts-heal",
        "members that restart are no sign of a healed partition",
        (ISOLATION, "(regrown->may_have_healed || is_none_missing)", "true"),
    ),
    mutant(
        "healing-goes-unnoticed",
        "when the partition heals, the missing members are shown as alive at once",
        (ISOLATION, "cut_off->may_have_healed = true;", "cut_off->may_have_healed = false;"),
        (ISOLATION, "regrown->may_have_healed = true;", "regrown->may_have_healed = false;"),
    ),
    mutant(
        "healing-revives-subjects",
        "after the healing, a missing subject must first answer a ping",
        (ISOLATION, "!is_among(subjects, row)", "true"),
    ),
    mutant(
        "return-is-kept-secret",
        "a member tells its group of a missing member that has answered",
        (ISOLATION, "cut_off->returned.push_back(member);", ""),
    ),
)

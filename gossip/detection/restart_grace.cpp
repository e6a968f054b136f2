#include "gossip/detection/restart_grace.hpp"

#include <algorithm>

namespace memberd {

void RestartGrace::on_renewed(Row member) {
    if (has_announced(member)) {
        core_.note_evidence(EvidenceKind::RestartAnnounced, member);
        ends_[member] = announced_end(member);
        excuse(member);
    }
}

void RestartGrace::on_observed(Row member) {
    if (has_announced(member)) {
        ends_[member] = announced_end(member);
        excuse(member);
    }
}

void RestartGrace::on_refused(Row member) {
    if (!is_excused(member)) {
        excuse(member);
    }
}

void RestartGrace::on_accused(Row member) {
    end_presumption(member);
    if (has_announced(member) && is_excused(member)) {
        ends_[member] = announced_end(member);
        detector_.ignore_silence(core_.now, member, std::max(ends_[member], core_.now));
    }
}

void RestartGrace::end_presumption(Row member) {
    if (!has_announced(member) && ends_.erase(member) != 0 && is_excused(member)) {
        detector_.ignore_silence(core_.now, member, core_.now);
    }
}

std::optional<Duration> RestartGrace::left(Row member) const {
    const auto end = ends_.find(member);
    if (end != ends_.end() && (has_announced(member) || is_excused(member))) {
        return std::max(end->second - core_.now, Duration::zero());
    }
    return core_.table[member].is_suspected ? std::optional(Duration::zero()) : std::nullopt;
}

bool RestartGrace::is_excused(Row member) const {
    const ProbedPeer* const peer = detector_.peers().find(member);
    return peer != nullptr && core_.now < peer->excused_until;
}

void RestartGrace::excuse(Row member) {
    if (const auto end = ends_.find(member); end != ends_.end() && core_.now < end->second) {
        detector_.ignore_silence(core_.now, member, end->second);
        links_.drop_unwatched();
    }
}

}  // namespace memberd

#include "chaos/model/rotation/rules_0_4_0.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace memberd::rotation_model {
namespace {

bool may_have(const NextKey& next, const KeyHolder& member) {
    return next.trusted.empty() || std::find(next.trusted.begin(), next.trusted.end(),
                                             member.address) != next.trusted.end();
}

std::vector<std::string> missing_now(const NextKey& next, const OldRules::Situation& situation) {
    if (!next.trusted.empty()) {
        return {};
    }
    std::set<std::string> names(next.missing.begin(), next.missing.end());
    for (const KeyHolder& member : situation.others) {
        if (member.key == next.id || member.is_live()) {
            names.erase(member.name);
        } else if (member.name != situation.program || member.state != MemberState::Left) {
            names.insert(member.name);
        }
    }
    return {names.begin(), names.end()};
}

Keyring adopt(Keyring keyring, NextKey next) {
    if (!keyring.accepts(next.id)) {
        keyring.accepted.push_back(next.id);
        std::sort(keyring.accepted.begin(), keyring.accepted.end());
    }
    keyring.next = std::move(next);
    return keyring;
}

}  // namespace

Keyring OldRules::begin(Keyring keyring, NextKey next, const Situation& situation) const {
    if (keyring.next && (next.trusted.empty() || keyring.has_leaked())) {
        return keyring;
    }
    next.began_ms = std::max(next.began_ms, keyring.next ? keyring.next->began_ms + 1 : 0);
    next.missing = missing_now(next, situation);
    return adopt(std::move(keyring), std::move(next));
}

Keyring OldRules::on_key(Keyring keyring,
                         const std::string& sender,
                         NextKey next,
                         const Situation& situation) const {
    std::erase(next.missing, situation.self);
    if (keyring.has_leaked() &&
        std::none_of(situation.others.begin(), situation.others.end(), [&](const KeyHolder& each) {
            return each.name == sender && may_have(*keyring.next, each);
        })) {
        return keyring;
    }
    const bool is_known = keyring.next ? !next.is_newer_than(*keyring.next)
                                       : keyring.accepted == std::vector{next.id};
    return is_known ? keyring : adopt(keyring, std::move(next));
}

Keyring OldRules::step(Keyring keyring, const Situation& situation) {
    const std::uint32_t id = keyring.next ? keyring.next->id : 0;
    if (id != next_id) {
        *this = {id, false, {}};
    }
    if (!keyring.next) {
        return keyring;
    }
    NextKey& next = *keyring.next;
    bool has_one_finished = false;
    bool do_all_accept = true;
    bool do_all_use = true;
    std::size_t accepting = 1;
    for (const KeyHolder& member : situation.others) {
        if (member.accepted.size() > 1) {
            had_others.insert(member.name);
        }
        if (member.is_live()) {
            has_one_finished = has_one_finished || (had_others.contains(member.name) &&
                                                    member.accepted == std::vector{id});
        }
        if (member.is_live() && may_have(next, member)) {
            accepting += member.accepts(id) ? 1 : 0;
            do_all_accept = do_all_accept && member.accepts(id);
            do_all_use = do_all_use && member.key == id;
        }
    }
    const std::chrono::milliseconds age(situation.now_ms -
                                        static_cast<std::int64_t>(next.began_ms));
    const bool is_missed = !missing_now(next, situation).empty() && age < kRotationGrace;
    const bool may_finish = keyring.has_leaked() ? 2 * accepting > next.trusted.size() &&
                                                       (do_all_accept || is_leak_timeout_over)
                                                 : keyring.in_use == id && !is_missed && do_all_use;
    if (has_one_finished || may_finish) {
        return {id, {id}};
    }
    if (!keyring.has_leaked() && keyring.in_use != id && do_all_accept) {
        keyring.in_use = id;
    } else {
        next.missing = missing_now(next, situation);
    }
    return keyring;
}

bool OldRules::sends_key(const Keyring& keyring, const KeyHolder& member) {
    const NextKey& next = *keyring.next;
    const bool is_behind = keyring.in_use == next.id && member.key != next.id;
    return keyring.accepts(next.id) && member.is_live() && may_have(next, member) &&
           (is_behind || !member.accepts(next.id));
}

}  // namespace memberd::rotation_model

#include "membership/member/keyring/rotation_rules.hpp"

#include <algorithm>
#include <set>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/config/words.hpp"

namespace memberd {
namespace {

// Members that don't have the new key by then need an invitation, if a stranger has the old one.
constexpr Duration kTrustedGetItWithin = std::chrono::seconds(10);

bool may_have(const NextKey& next, const KeyHolder& member) {
    return next.trusted.empty() || std::find(next.trusted.begin(), next.trusted.end(),
                                             member.address) != next.trusted.end();
}

// It knew that nobody needs the old key any more.
bool has_finished(const NextKey& next, const KeyHolder& member) {
    return member.is_here() && member.had_others && member.key == next.id &&
           member.accepted == std::vector{next.id};
}

KeyStep step_after_leak(const NextKey& next, const std::vector<KeyHolder>& others, Duration since) {
    std::size_t accepting = 1;  // this member
    bool do_all = true;
    for (const KeyHolder& member : others) {
        if (member.is_here() && may_have(next, member)) {
            accepting += member.accepts(next.id) ? 1 : 0;
            do_all = do_all && member.accepts(next.id);
        }
    }
    // Whoever dropped the old key alone would be alone.
    const bool are_most = 2 * accepting > next.trusted.size();
    return are_most && (do_all || since >= kTrustedGetItWithin) ? KeyStep::Finish : KeyStep::Wait;
}

}  // namespace

bool KeyHolder::accepts(std::uint32_t id) const {
    return key == id || std::find(accepted.begin(), accepted.end(), id) != accepted.end();
}

KeyStep next_key_step(const NextKey& next,
                      std::uint32_t in_use,
                      const std::vector<KeyHolder>& others,
                      Duration since,
                      Duration age) {
    if (std::any_of(others.begin(), others.end(),
                    [&next](const KeyHolder& each) { return has_finished(next, each); })) {
        return KeyStep::Finish;
    }
    if (!next.trusted.empty()) {
        return step_after_leak(next, others, since);
    }
    const auto do_all_here = [&others](auto holds) {
        return std::all_of(others.begin(), others.end(), [&holds](const KeyHolder& each) {
            return !each.is_here() || holds(each);
        });
    };
    if (in_use != next.id) {
        // Whoever can't take it goes on with the old key.
        return do_all_here([&next](const KeyHolder& each) {
            return each.accepts(next.id) || each.takes_keys != true;
        })
                   ? KeyStep::Use
                   : KeyStep::Wait;
    }
    const bool is_missed = !missing_now(next, others).empty() && age < kWaitsForMissing;
    return !is_missed && do_all_here([&next](const KeyHolder& each) { return each.key == next.id; })
               ? KeyStep::Finish
               : KeyStep::Wait;
}

std::vector<std::string> who_needs_key(const NextKey& next,
                                       std::uint32_t in_use,
                                       const std::vector<KeyHolder>& others) {
    std::vector<std::string> names;
    for (const KeyHolder& member : others) {
        // It may have been interrupted, and know the key, but not that it is the next one.
        const bool is_behind = in_use == next.id && member.key != next.id;
        if (member.is_here() && member.takes_keys == true && may_have(next, member) &&
            (is_behind || !member.accepts(next.id))) {
            names.push_back(member.name);
        }
    }
    return names;
}

std::vector<std::string> missing_now(const NextKey& next, const std::vector<KeyHolder>& others) {
    if (!next.trusted.empty()) {
        return {};
    }
    std::set<std::string> names(next.missing.begin(), next.missing.end());
    for (const KeyHolder& member : others) {
        if (member.key == next.id || member.is_here()) {
            names.erase(member.name);
        } else if (!member.is_program || member.state != MemberState::Left) {
            names.insert(member.name);
        }
    }
    std::vector<std::string> missing(names.begin(), names.end());
    missing.resize(std::min(missing.size(), std::size_t{kNewKeyNamesMax}));
    return missing;
}

std::string rotation_refusal(const std::vector<KeyHolder>& others, bool has_leaked) {
    std::size_t here = 1;  // this member
    std::size_t gone = 0;
    for (const KeyHolder& member : others) {
        here += member.is_here() ? 1 : 0;
        gone += member.state == MemberState::Dead ? 1 : 0;
        // Who is off and too old could not get the key when it comes back.
        const bool matters = member.is_here() || !has_leaked;
        if (matters && !member.takes_keys) {
            return fmt::format(
                "{0} can't get a new key from others, because its memberd is older than 0.4. "
                "Upgrade it first, or replace the keys in steps: memberctl help keys{1}",
                member.name,
                member.is_here()
                    ? ""
                    : ". If it won't come back: memberctl forget " + shell_word(member.name));
        }
        if (matters && !*member.takes_keys) {
            return fmt::format(
                "{0} can't write its folder of keys. On {0}, as root, run: memberctl setup. If the "
                "folder is read-only, replace the keys in steps: memberctl help keys",
                member.name);
        }
        if (member.accepted.size() >= ClusterKeys::kAcceptedMax) {
            return fmt::format("{} accepts {} keys already; retire old ones there first",
                               member.name, member.accepted.size());
        }
    }
    // After a leak, whoever is away loses its place. So half of the members are not enough.
    if (gone > here || (has_leaked && gone == here)) {
        return fmt::format(
            "this machine sees only {} of {} members, so it may be partitioned. If the others "
            "won't come back: memberctl forget NAME",
            here, here + gone);
    }
    return "";
}

}  // namespace memberd

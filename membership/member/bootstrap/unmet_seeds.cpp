#include "membership/member/bootstrap/unmet_seeds.hpp"

#include <algorithm>
#include <set>
#include <utility>

namespace memberd {
namespace {

constexpr Duration kSeedOverdueAfter = std::chrono::minutes(1);
// A newcomer joins within this time of its start, and so do all members of a merging half.
constexpr Duration kJoinTakesMax = std::chrono::seconds(30);

}  // namespace

void UnmetSeeds::renew() {
    std::set<Endpoint> configured;
    for (const HostPort& seed : core_.config.seeds) {
        const std::vector<Endpoint> addresses = seeds_.addresses_of(seed);
        configured.insert(addresses.begin(), addresses.end());
    }
    std::erase_if(unmet_, [&](const auto& entry) { return !configured.contains(entry.first); });
    // A name may lack an address for a while, so old addresses go only when they are many.
    std::set<Endpoint>& excused = core_.saved.excused_seeds;
    if (!configured.empty() && excused.size() > configured.size() + Seeds::kSeedsMax) {
        std::erase_if(excused, [&](const Endpoint& each) { return !configured.contains(each); });
    }
    for (const Endpoint& address : configured) {
        // An address that was once a member's is no sign of another half. The file `seeds` keeps
        // these addresses; without a data directory, only the members of this run are known. A data
        // directory of 0.11.0 or earlier lacks that file, so any of its seeds may have been one.
        if (core_.saved.is_from_before_seeds || seeds_.is_known_peer(address)) {
            excuse(address);
        } else if (!excused.contains(address) && !address_.leads_here(address) &&
                   unmet_.try_emplace(address).second) {
            seen_ = {};
        }
    }
}

void UnmetSeeds::excuse(const Endpoint& address) {
    core_.must_save = core_.saved.excused_seeds.insert(address).second || core_.must_save;
    unmet_.erase(address);
}

void UnmetSeeds::on_sent(std::span<const Send> sends) {
    for (const Send& send : sends) {
        if (const auto seed = unmet_.find(send.to); seed != unmet_.end() && send.reply_to == 0) {
            seed->second.asked_at = std::min(seed->second.asked_at, core_.now);
        }
    }
}

void UnmetSeeds::on_met(const Endpoint& address, std::string_view name) {
    const auto seed = unmet_.find(address);
    if (seed == unmet_.end()) {
        return;
    }
    // A seed that has only just started is a newcomer, and has owned no keys. A generation is a
    // start time in seconds, on the seed's clock. A seed that has refused the key has run anyway.
    const std::optional<MemberView> member = core_.engine.find(name);
    const bool has_run = seed->second.refuses_key ||
                         (member && static_cast<std::int64_t>(member->claim.generation) <=
                                        unix_seconds(time_after(core_.wall, -kJoinTakesMax)));
    if (has_run && seed->second.warned_at > core_.now - kJoinTakesMax) {
        core_.log->warn("the seed {} has been running apart from {}, so both have owned all keys",
                        to_string(address), core_.config.wording.self);
        core_.engine.note_own_absence();
        for (auto& [other, unmet] : unmet_) {
            unmet.warned_at = Instant::min();  // One return covers the whole merge.
        }
    }
    excuse(address);
}

void UnmetSeeds::on_refusal(const Endpoint& address) {
    if (const auto seed = unmet_.find(address); seed != unmet_.end()) {
        seed->second.asked_at = kNever;
    }
}

void UnmetSeeds::on_key_refusal(const Endpoint& address) {
    if (const auto seed = unmet_.find(address); seed != unmet_.end()) {
        seed->second.refuses_key = true;
    }
}

void UnmetSeeds::advance() {
    if (unmet_.empty()) {
        seen_ = {};
        return;
    }
    const SharedMembers& members = core_.recorder.view().members();
    members.for_each_change(std::exchange(seen_, members),
                            [this](const std::string& name, const auto*, const MemberInfo* member) {
                                if (member != nullptr) {
                                    on_met(parse_endpoint(member->address).value_or(Endpoint()),
                                           name);
                                }
                            });
}

std::vector<Endpoint> UnmetSeeds::overdue() const {
    std::set<Endpoint> found;
    for (const auto& [address, unmet] : unmet_) {
        if (unmet.asked_at <= core_.now - kSeedOverdueAfter) {
            found.insert(address);
        }
    }
    // A name often has an IPv4 and an IPv6 address for each machine, of which only one works.
    for (auto seed = seeds_.seeds().begin(); seed != seeds_.seeds().end() && !found.empty();
         ++seed) {
        std::set<bool> met_families;
        for (const Endpoint& address : seed->addresses) {
            if (core_.saved.excused_seeds.contains(address) || address == core_.address()) {
                met_families.insert(address.is_ipv4());
            }
        }
        for (const Endpoint& address : seed->addresses) {
            if (!met_families.empty() && !met_families.contains(address.is_ipv4())) {
                found.erase(address);
            }
        }
    }
    return {found.begin(), found.end()};
}

// A single seed can't be a half that says "All is well": it would report that it is alone.
bool UnmetSeeds::may_be_other_half(std::size_t count) const {
    return count >= std::max<std::size_t>(2, core_.recorder.view().members().on_ring_count());
}

void UnmetSeeds::tick() {
    // By now, the names of the seeds have been resolved.
    if (core_.saved.is_from_before_seeds && core_.now >= core_.started.at + kSeedOverdueAfter) {
        core_.saved.is_from_before_seeds = false;
        core_.must_save = true;
    }
    const std::vector<Endpoint> addresses = overdue();
    for (const Endpoint& address : addresses) {
        Unmet& unmet = unmet_.at(address);
        if (may_be_other_half(addresses.size())) {
            unmet.warned_at = core_.now;
        }
        if (!std::exchange(unmet.is_logged, true)) {
            core_.log->warn(
                "the seed {} {}, and has never been a member. If it runs, it is in a separate "
                "cluster",
                to_string(address), unmet.refuses_key ? "refuses the encryption key" : "is silent");
        }
    }
}

void UnmetSeeds::add_to(Document& info) const {
    const std::vector<Endpoint> addresses = overdue();
    Document seeds{{"silent", Document::array()},
                   {"other_key", Document::array()},
                   {"may_be_other_half", may_be_other_half(addresses.size())}};
    for (const Endpoint& address : addresses) {
        seeds[unmet_.at(address).refuses_key ? "other_key" : "silent"].push_back(
            to_string(address));
    }
    info["unmet_seeds"] = addresses.empty() ? Document() : std::move(seeds);
}

}  // namespace memberd

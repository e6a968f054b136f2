#include "membership/member/bootstrap/seed_watch.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>

namespace memberd {
namespace {

// A seed that has refused connections is silent again if a later request has no answer for so long.
constexpr Duration kRefusalAwaited = std::chrono::seconds(3);

}  // namespace

void SeedWatch::on_sent(std::span<const Send> sends) {
    for (const Send& send : sends) {
        if (const auto seed = contacts_.find(send.to);
            seed != contacts_.end() && send.reply_to == 0) {
            seed->second.asked_at = std::min(seed->second.asked_at, core_.now);
        }
    }
}

void SeedWatch::on_refusal(const Endpoint& address) {
    if (const auto seed = contacts_.find(address); seed != contacts_.end()) {
        seed->second.has_refused = true;
        seed->second.asked_at = kNever;
    }
}

void SeedWatch::on_member(const Endpoint& address, std::string_view name) {
    if (const auto seed = contacts_.find(address); seed != contacts_.end()) {
        seed->second.member = name;
    }
}

bool SeedWatch::awaits(const Endpoint& address) const {
    const auto seed = contacts_.find(address);
    return seed != contacts_.end() && !is_live(seed->second);
}

void SeedWatch::release(const Endpoint& address) {
    core_.must_save = core_.saved.released_seeds.insert(address).second || core_.must_save;
}

void SeedWatch::release_member(std::string_view name) {
    for (const auto& [address, contact] : contacts_) {
        if (contact.member == name) {
            release(address);
        }
    }
}

void SeedWatch::release_silent() {
    for (const auto& [address, contact] : contacts_) {
        if (is_silent(address)) {
            release(address);
        }
    }
}

std::vector<Endpoint> SeedWatch::forget(std::string_view seed) {
    const auto wanted = split_host_port(seed);
    std::vector<Endpoint> found;
    for (const Seed& each : bootstrap_.seeds()) {
        for (const Endpoint& address : each.addresses) {
            const auto contact = contacts_.find(address);
            if (contact != contacts_.end() && !is_live(contact->second) &&
                (seed == each.configured.host || seed == to_string(address) ||
                 seed == contact->second.member || (wanted && *wanted == each.configured))) {
                release(address);
                found.push_back(address);
            }
        }
    }
    return found;
}

// The table of the last run shows members as live that this run hasn't heard from.
bool SeedWatch::is_live(const Contact& contact) const {
    const MemberInfo* const member = core_.recorder.view().find(contact.member);
    return contact.is_own || contact.member == core_.config.name ||
           (member != nullptr && member->is_on_ring() && !core_.engine.awaits_peer());
}

bool SeedWatch::is_silent(const Endpoint& address) const {
    const Contact& contact = contacts_.at(address);
    const bool is_released = core_.saved.released_seeds.contains(address);
    const bool refuses = contact.has_refused && contact.asked_at > core_.now - kRefusalAwaited;
    return !is_live(contact) && !is_released && !refuses;
}

void SeedWatch::renew() {
    std::map<Endpoint, Contact> before = std::exchange(contacts_, {});
    bool has_new = false;
    for (const Seed& seed : bootstrap_.seeds()) {
        for (const Endpoint& address : seed.addresses) {
            if (auto known = before.extract(address)) {
                contacts_.insert(std::move(known));
            } else if (contacts_.try_emplace(address).second) {
                has_new = true;
            }
        }
    }
    const SharedMembers& members = core_.recorder.view().members();
    for (auto each = members.begin(); has_new && each != members.end(); ++each) {
        if (const MemberInfo& member = (*each).second; member.is_on_ring()) {
            on_member(parse_endpoint(member.address).value_or(Endpoint()), member.name);
        }
    }
    for (auto& [address, contact] : contacts_) {
        contact.is_own = address_.leads_here(address);
        if (is_live(contact)) {
            contact.has_refused = false;
            core_.must_save = core_.saved.released_seeds.erase(address) > 0 || core_.must_save;
        }
    }
    // A name may lack an address for a while, so old addresses go only when they are many.
    if (core_.saved.released_seeds.size() > contacts_.size() + Seeds::kSeedsMax) {
        std::erase_if(core_.saved.released_seeds,
                      [this](const Endpoint& address) { return !contacts_.contains(address); });
    }
}

std::vector<std::string> SeedWatch::find_silent() {
    renew();
    std::set<std::string> silent;
    for (const Seed& seed : bootstrap_.seeds()) {
        if (seed.addresses.empty() && !seed.error) {
            silent.insert(fmt::format("{}:{}", seed.configured.host, seed.configured.port));
        }
        // A name often has an IPv4 and an IPv6 address for each machine, of which only one works.
        std::set<bool> working_families;
        for (const Endpoint& address : seed.addresses) {
            if (!is_silent(address)) {
                working_families.insert(address.is_ipv4());
            }
        }
        if (working_families.empty()) {
            working_families.insert(std::ranges::any_of(seed.addresses, &Endpoint::is_ipv4));
        }
        for (const Endpoint& address : seed.addresses) {
            if (is_silent(address) && working_families.contains(address.is_ipv4())) {
                silent.insert(to_string(address));
            }
        }
    }
    return {silent.begin(), silent.end()};
}

}  // namespace memberd

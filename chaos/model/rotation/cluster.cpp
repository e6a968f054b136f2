#include "chaos/model/rotation/cluster.hpp"

#include <algorithm>
#include <vector>

namespace memberd::rotation_model {
namespace {

constexpr std::size_t kRoundsMax = 50;

std::size_t third_of(std::size_t i, std::size_t j) {
    return 0 + 1 + 2 - i - j;
}

}  // namespace

template <typename Compute>
Id Gossip::once(Call call, Id machine, Id argument, const Compute& compute) {
    const std::uint64_t key = std::uint64_t{machine} << 32U | std::uint64_t{argument} << 4U |
                              static_cast<std::uint64_t>(call);
    const auto found = results_.find(key);
    return found != results_.end() ? found->second : results_.emplace(key, compute()).first->second;
}

template <typename Change>
void Gossip::change(Call call, Id& machine, Id argument, const Change& changing) {
    machine = once(call, machine, argument, [&] {
        Machine copy = machines_[machine];
        changing(copy);
        return add(std::move(copy));
    });
}

bool Gossip::share_key(Id a, Id b) const {
    const std::vector<std::uint32_t>& keys = machines_[a].keyring.accepted;
    return std::ranges::any_of(keys,
                               [&](std::uint32_t id) { return machines_[b].keyring.accepts(id); });
}

bool Gossip::can_talk(const Cluster& cluster, std::size_t i, std::size_t j) const {
    return i != j && runs(cluster[i]) && runs(cluster[j]) && share_key(cluster[i], cluster[j]);
}

Id Gossip::metadata(Id machine) {
    return once(Call::Metadata, machine, kMachines,
                [&] { return listings_(machines_[machine].metadata()); });
}

Id Gossip::listing_of(Id machine, std::size_t other) {
    return once(Call::Metadata, machine, static_cast<Id>(other),
                [&] { return listings_(machines_[machine].list[other]); });
}

void Gossip::list(Id& machine, std::size_t other, Id listing) {
    change(Call::List, machine, listing * 4 + static_cast<Id>(other), [&](Machine& m) {
        m.list[other] = listings_[listing];
        m.has_joined = true;
    });
}

void Gossip::tick(Cluster& cluster, std::size_t i) {
    if (runs(cluster[i])) {
        change(Call::Tick, cluster[i], 0, [](Machine& m) { m.tick(); });
    }
}

void Gossip::hear(Cluster& cluster, std::size_t i, std::size_t j) {
    const std::size_t k = third_of(i, j);
    list(cluster[i], j, metadata(cluster[j]));
    if (can_talk(cluster, j, k) && !can_talk(cluster, i, k)) {
        list(cluster[i], k, metadata(cluster[k]));
    } else if (!machines_[cluster[i]].list[k]) {
        list(cluster[i], k, listing_of(cluster[j], k));
    }
}

Id Gossip::offer(const Cluster& cluster, std::size_t i, std::size_t j) {
    return once(Call::Offer, cluster[i], static_cast<Id>(j), [&]() -> Id {
        const std::optional<Offer> made = machines_[cluster[i]].offer_for(j);
        return made ? offers_(*made) : 0;
    });
}

void Gossip::receive(Cluster& cluster, std::size_t i, Id offer) {
    if (offer != 0) {
        change(Call::Receive, cluster[i], offer, [&](Machine& m) { m.receive(offers_[offer]); });
    }
}

void Gossip::detect(Cluster& cluster, std::size_t i, std::size_t j) {
    const std::size_t k = third_of(i, j);
    const Listing& listing = machines_[cluster[i]].list[j];
    if (runs(cluster[i]) && listing && listing->is_live() && !can_talk(cluster, i, j) &&
        !(can_talk(cluster, i, k) && can_talk(cluster, k, j))) {
        change(Call::Dead, cluster[i], static_cast<Id>(j),
               [j](Machine& m) { m.list[j]->state = MemberState::Dead; });
    }
}

void Gossip::leave(Cluster& cluster, std::size_t i) {
    KeyHolder last = *listings_[metadata(cluster[i])];
    last.state = MemberState::Left;
    const Id left = listings_(last);
    for (std::size_t j = 0; j < kMachines; ++j) {
        if (can_talk(cluster, i, j)) {
            list(cluster[j], i, left);
        }
    }
    power_off(cluster, i);
}

void Gossip::power_off(Cluster& cluster, std::size_t i) {
    change(Call::Off, cluster[i], 0, [](Machine& m) { m.power_off(); });
}

void Gossip::start(Cluster& cluster, std::size_t i) {
    change(Call::Start, cluster[i], 0, [](Machine& m) { m.power = Power::Running; });
}

void Gossip::forget(Cluster& cluster, std::size_t i, std::size_t j) {
    const Listing& listing = machines_[cluster[i]].list[j];
    if (listing && listing->is_live()) {
        return;
    }
    if (const std::size_t k = third_of(i, j); listing && can_talk(cluster, i, k)) {
        list(cluster[k], j, listings_(std::nullopt));
    }
    change(Call::Forget, cluster[i], static_cast<Id>(j),
           [j](Machine& m) { m.forget(j, std::exchange(m.list[j], std::nullopt).has_value()); });
}

void Gossip::expire(Cluster& cluster) {
    for (Id& machine : cluster) {
        change(Call::Expire, machine, 0, [](Machine& m) {
            const auto is_gone = [](const Listing& each) { return each && !each->is_live(); };
            if (m.power == Power::Running && std::ranges::any_of(m.list, is_gone)) {
                m.tick();  // The entry has been there for hours.
                std::ranges::replace_if(m.list, is_gone, std::nullopt);
            }
        });
    }
}

void Gossip::pass_leak_timeout(Cluster& cluster, std::size_t i) {
    if (runs(cluster[i]) && machines_[cluster[i]].keyring.has_leaked()) {
        change(Call::Timeout, cluster[i], 0, [](Machine& m) { m.pass_time(kLeakTimeout); });
    }
}

void Gossip::pass_week(Cluster& cluster) {
    expire(cluster);
    for (Id& machine : cluster) {
        change(Call::Week, machine, 0, [](Machine& m) {
            m.clock_days += 8;
            if (m.power == Power::Running) {
                m.pass_time(kRotationGrace);
            }
        });
    }
}

bool Gossip::settle(Cluster& cluster) {
    std::vector<Cluster> path;
    while (path.empty() || path.back() != cluster) {
        if (const auto known = settled_.find(cluster); known != settled_.end()) {
            cluster = known->second;
            break;
        }
        if (path.size() == kRoundsMax) {
            return false;
        }
        path.push_back(cluster);
        for (std::size_t i = 0; i < kMachines; ++i) {
            for (const std::size_t j : {(i + 1) % kMachines, (i + 2) % kMachines}) {
                if (can_talk(cluster, i, j)) {
                    hear(cluster, i, j);
                    receive(cluster, i, offer(cluster, j, i));
                }
                detect(cluster, i, j);
            }
            tick(cluster, i);
        }
    }
    // The first is left out: few searches come by it again, and there are many.
    for (std::size_t i = 1; i < path.size(); ++i) {
        settled_.emplace(path[i], cluster);
    }
    return true;
}

}  // namespace memberd::rotation_model

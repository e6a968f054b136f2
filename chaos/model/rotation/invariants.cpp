#include "chaos/model/rotation/invariants.hpp"

#include <algorithm>

namespace memberd::rotation_model {
namespace {

class Judge {
  public:
    Judge(Gossip& gossip, const Scenario& scenario, const World& world)
        : gossip_(gossip),
          scenario_(scenario),
          world_(world) {}

    std::string verdict() {
        check_retirement(world_.cluster, "now");
        check_recipients();
        check_return();
        if (std::ranges::any_of(world_.cluster, [this](Id id) { return !gossip_.runs(id); })) {
            check_absence();
        }
        return violation_;
    }

  private:
    [[nodiscard]] bool is_excluded(std::size_t i) const { return (world_.excluded >> i & 1) != 0; }

    void expect(bool holds, const char* rule, const char* when, const Cluster& cluster) {
        if (!holds && violation_.empty()) {
            violation_ = std::string(rule) + ", " + when + ": " + describe(gossip_[cluster[0]]) +
                         "; " + describe(gossip_[cluster[1]]) + "; " +
                         describe(gossip_[cluster[2]]);
        }
    }

    // Gossip goes on for a minute.
    void run(Cluster& cluster) {
        for (Cluster before{}; before != cluster && violation_.empty();) {
            expect(gossip_.settle(cluster), "K3 the members never come to rest", "now", cluster);
            before = cluster;
            for (std::size_t i = 0; i < kMachines; ++i) {
                gossip_.pass_leak_timeout(cluster, i);
            }
        }
    }

    void check_retirement(const Cluster& cluster, const char* when) {
        for (std::size_t i = 0; i < kMachines; ++i) {
            const Machine& machine = gossip_[cluster[i]];
            for (const std::uint32_t id : machine.keyring.accepted) {
                expect((machine.retired_keys >> id & 1U) == 0, "K2 a retired key is accepted again",
                       when, cluster);
            }
            expect(!scenario_.has_stranger || !machine.has_ended_leak ||
                       (i != kStranger && !gossip_.share_key(cluster[i], cluster[kStranger])),
                   "K2 the excluded member is let in again", when, cluster);
        }
    }

    void check_recipients() {
        const Cluster& cluster = world_.cluster;
        for (std::size_t i = 0; i < kMachines; ++i) {
            const Machine& sender = gossip_[cluster[i]];
            const bool has_retired = (sender.retired_keys >> kFirstKey & 1U) != 0;
            for (std::size_t j = 0; j < kMachines && has_retired; ++j) {
                // A reinstalled member may have older keys than its last metadata shows.
                expect(!gossip_.can_talk(cluster, i, j) || (world_.without_past >> j & 1) != 0 ||
                           !gossip_[cluster[j]].keyring.accepts(kFirstKey) ||
                           gossip_.offer(cluster, i, j) == 0,
                       "K2 a member that accepts a retired key gets a new one", "now", cluster);
            }
        }
    }

    // A member without a past knows an absent member only through the third one.
    [[nodiscard]] bool must_connect(std::size_t i, std::size_t j) const {
        const auto counts = [&](std::size_t m) { return !is_excluded(m); };
        const std::size_t k = 3 - i - j;
        const bool has_witness = counts(k) && (world_.without_past >> k & 1) == 0;
        return counts(i) && counts(j) &&
               (world_.without_past == 0 || has_witness ||
                (counts(k) && world_.without_past == 1U << k));
    }

    void check_ended(const Cluster& cluster, const char* when) {
        for (const Id id : cluster) {
            const Keyring& keyring = gossip_[id].keyring;
            if (gossip_.runs(id)) {
                expect(!keyring.next, "K3 the rotation doesn't end", when, cluster);
                expect(keyring.accepted.back() < kFirstLeakKey || !keyring.accepts(kFirstKey),
                       "K3 the leaked key stays", when, cluster);
            }
        }
        check_retirement(cluster, when);
    }

    // Whether the rotation must end without the grace period: an excluded member that runs may
    // wait for members that no longer accept its keys.
    [[nodiscard]] bool must_end_at_once(const Cluster& cluster) const {
        for (std::size_t i = 0; i < kMachines; ++i) {
            if (gossip_.runs(cluster[i]) && is_excluded(i)) {
                return false;
            }
        }
        return true;
    }

    void run_for_weeks(Cluster& cluster) {
        const auto rotates = [this](Id id) { return gossip_.runs(id) && gossip_[id].keyring.next; };
        for (int week = 0; week < 3 && std::ranges::any_of(cluster, rotates); ++week) {
            gossip_.pass_week(cluster);
            run(cluster);
        }
    }

    void check_return() {
        const char* const when = "when all run again";
        Cluster cluster = world_.cluster;
        for (std::size_t i = 0; i < kMachines; ++i) {
            gossip_.start(cluster, i);
        }
        run(cluster);
        const Cluster at_once = cluster;
        run_for_weeks(cluster);
        for (std::size_t i = 0; i < kMachines; ++i) {
            const std::size_t j = (i + 1) % kMachines;
            if (must_connect(i, j)) {
                expect(gossip_[cluster[i]].keyring.in_use == gossip_[cluster[j]].keyring.in_use,
                       "K1 a member is locked out", when, cluster);
            }
        }
        for (const Id id : cluster) {
            expect(world_.excluded != 0 || gossip_[id].keyring.accepted.size() == 1,
                   "K3 an old key stays", when, cluster);
        }
        check_ended(must_end_at_once(cluster) ? at_once : cluster, when);
    }

    void check_absence() {
        Cluster cluster = world_.cluster;
        run(cluster);
        Cluster forgotten = cluster;
        run_for_weeks(cluster);
        check_ended(cluster, "weeks later");

        // The operator forgets them on one member that still waits.
        const auto* const waiting = std::ranges::find_if(
            forgotten, [&](Id id) { return gossip_.runs(id) && gossip_[id].keyring.next; });
        if (waiting == forgotten.end() || !must_end_at_once(forgotten) ||
            world_.without_past != 0) {
            return;
        }
        const auto i = static_cast<std::size_t>(waiting - forgotten.data());
        for (std::size_t j = 0; j < kMachines; ++j) {
            if (!gossip_.runs(forgotten[j])) {
                gossip_.forget(forgotten, i, j);
            }
        }
        run(forgotten);
        check_ended(forgotten, "when the absent members are forgotten");
    }

    Gossip& gossip_;
    const Scenario& scenario_;
    const World& world_;
    std::string violation_;
};

}  // namespace

std::string check(Gossip& gossip, const Scenario& scenario, const World& world) {
    return Judge(gossip, scenario, world).verdict();
}

}  // namespace memberd::rotation_model

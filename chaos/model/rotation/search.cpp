#include "chaos/model/rotation/search.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "chaos/model/rotation/invariants.hpp"
#include "chaos/model/search.hpp"

namespace memberd::rotation_model {
namespace {

// "%1 hears %2" stands for "ash hears birch".
struct Event {
    const char* text = "";
    std::size_t first = 0;
    std::size_t second = 0;
};

std::uint8_t bit(std::size_t machine) {
    return static_cast<std::uint8_t>(1U << machine);
}

// The steps of a scenario, for the search.
class Rotation {
  public:
    using State = World;

    explicit Rotation(const Scenario& scenario) : scenario_(scenario) {}

    World first() { return scenario_.are_folders_copied ? world_of_copies() : first_world(); }

    static std::uint64_t fingerprint(const World& w) {
        return model::hash_of_bytes(std::array<std::uint32_t, 6>{
            w.cluster[0], w.cluster[1], w.cluster[2], w.late_key, w.excluded + 8U * w.without_past,
            w.rotations + 4U * w.leaks + 16U * w.faults});
    }

    static std::string_view violation(const World& /*world*/) { return ""; }

    std::string costly_violation(const World& world) { return check(gossip_, scenario_, world); }

    void expand(const World& world, const auto& visit) {
        steps_.clear();
        for (std::size_t i = 0; i < kMachines; ++i) {
            add_steps(world, i);
            add_leak_timeout(world, i);
            add_commands(world, i);
            add_faults(world, i);
            add_faults_of_pairs(world, i, (i + 1) % kMachines);
            add_faults_of_pairs(world, i, (i + 2) % kMachines);
        }
        add_time(world);
        for (const Step& next : steps_) {
            visit(next.world, [&] { return text_of(next); });
        }
    }

  private:
    struct Step {
        World world;
        Event event;
    };

    World world_of_copies() {
        Machine birch(1);
        birch.has_joined = true;
        birch.tick();
        World world;
        for (std::size_t i = 0; i < kMachines; ++i) {
            Machine copy(i);
            copy.power = Power::Off;
            copy.rules = RotationRules(kNames[i], birch.rules.roster_to_save(birch.keyring));
            world.cluster[i] = gossip_.add(i == birch.index ? birch : copy);
        }
        world.excluded = bit(2);  // It is in no roster yet.
        return world;
    }

    World first_world() {
        World world;
        for (std::size_t i = 0; i < kMachines; ++i) {
            world.cluster[i] = gossip_.add(Machine(i));
        }
        gossip_.settle(world.cluster);
        return world;
    }

    void reach(const World& world, const Event& event) { steps_.push_back({world, event}); }

    template <typename Change>
    void step(World world, const Event& event, const Change& change) {
        change(world);
        reach(world, event);
    }

    // A fault that changes nothing doesn't count.
    template <typename Change>
    void fault(const World& world, Fault kind, const Event& event, const Change& change) {
        if (world.faults < scenario_.faults && (scenario_.kinds & kind) != 0) {
            World changed = world;
            change(changed);
            if (changed.cluster != world.cluster || changed.late_key != world.late_key) {
                ++changed.faults;
                reach(changed, event);
            }
        }
    }

    void add_steps(const World& world, std::size_t i) {
        if (!gossip_.runs(world.cluster[i])) {
            step(world, {"%1 runs again", i}, [&](World& w) { gossip_.start(w.cluster, i); });
            return;
        }
        const std::array peers{(i + 1) % kMachines, (i + 2) % kMachines};
        const auto look = [&](World& w, std::size_t j) {
            for (const std::size_t k : peers) {
                if (k == j || scenario_.is_coarse) {
                    gossip_.can_talk(w.cluster, i, k) ? gossip_.hear(w.cluster, i, k)
                                                      : gossip_.detect(w.cluster, i, k);
                }
            }
        };
        step(world, {"%1 takes a step", i}, [&](World& w) { gossip_.tick(w.cluster, i); });
        for (const std::size_t j : peers) {
            const bool can_talk = gossip_.can_talk(world.cluster, i, j);
            step(world, {can_talk ? "%1 hears %2" : "%1 misses %2", i, j}, [&](World& w) {
                look(w, j);
                gossip_.tick(w.cluster, i);
            });
            if (const Id offer = can_talk ? gossip_.offer(world.cluster, j, i) : 0) {
                step(world, {"%1 gets a key from %2", i, j}, [&](World& w) {
                    look(w, j);
                    gossip_.receive(w.cluster, i, offer);
                });
            }
            if (can_talk && world.late_key != 0 && world.late_key % 4 == i &&
                gossip_.sender_of(world.late_key / 4) == j) {
                step(world, {"%1 gets the late key from %2", i, j}, [&](World& w) {
                    gossip_.receive(w.cluster, i, std::exchange(w.late_key, 0) / 4);
                });
            }
        }
    }

    // While all machines run, only a slow network lets the timeout pass. That is a fault.
    void add_leak_timeout(const World& world, std::size_t i) {
        const Keyring& keyring = gossip_[world.cluster[i]].keyring;
        if (!gossip_.runs(world.cluster[i]) || !keyring.has_leaked()) {
            return;
        }
        const auto pass = [&](World& w) {
            // The command names the members whose metadata doesn't show the key by then.
            for (std::size_t j = 0; j < kMachines; ++j) {
                const Listing& listing = gossip_[w.cluster[i]].list[j];
                if (j != i && !(listing && listing->accepts(keyring.next->id))) {
                    w.excluded |= bit(j);
                }
            }
            gossip_.pass_leak_timeout(w.cluster, i);
            gossip_.tick(w.cluster, i);
        };
        if (std::ranges::all_of(world.cluster, [this](Id id) { return gossip_.runs(id); })) {
            fault(world, kHours, {"10 s pass on %1", i}, pass);
        } else {
            step(world, {"10 s pass on %1", i}, pass);
        }
    }

    void add_commands(const World& world, std::size_t i) {
        const Machine& machine = gossip_[world.cluster[i]];
        const bool is_stranger = scenario_.has_stranger && i == kStranger;
        const bool is_symmetric = !scenario_.has_stranger;
        if (machine.power != Power::Running ||
            (is_symmetric && i != 0 && world.rotations + world.leaks == 0)) {
            return;
        }
        const auto command = [&](World w, const char* text, std::uint32_t key, unsigned trusted) {
            gossip_.edit(w.cluster, i, [&](Machine& m) { m.rotate(key, trusted); });
            if (w.cluster != world.cluster) {
                reach(w, {text, i});
            }
        };
        if (World w = world; w.rotations < scenario_.rotations && (!machine.keyring.next)) {
            ++w.rotations;
            command(w, "%1: keys rotate", kFirstKey + w.rotations, 0);
        }
        if (World w = world; w.leaks < scenario_.leaks && !is_stranger) {
            unsigned trusted = bit(i);
            for (std::size_t j = 0; j < kMachines; ++j) {
                const bool is_live = machine.list[j] && machine.list[j]->is_live();
                trusted |= is_live && !(scenario_.has_stranger && j == kStranger) ? bit(j) : 0U;
            }
            w.excluded |= static_cast<std::uint8_t>(~trusted & 7U);
            ++w.leaks;
            command(w, "%1: keys rotate --leaked", kFirstLeakKey + world.leaks, trusted);
        }
    }

    void add_faults(const World& world, std::size_t i) {
        const Machine& machine = gossip_[world.cluster[i]];
        const bool is_spared =
            scenario_.is_cedar_away_first && (i != kMachines - 1 || world.rotations > 0);
        if (machine.power != Power::Running || is_spared) {
            return;
        }
        fault(world, kPowerOff, {"%1 loses its power", i},
              [&](World& w) { gossip_.power_off(w.cluster, i); });
        fault(world, kLeave, {"%1 shuts down", i}, [&](World& w) { gossip_.leave(w.cluster, i); });
        fault(world, kFreeze, {"%1 freezes", i}, [&](World& w) {
            gossip_.edit(w.cluster, i, [](Machine& m) { m.power = Power::Frozen; });
        });
        // The rules read the time of day only when a rotation begins.
        if (world.rotations + world.leaks < scenario_.rotations + scenario_.leaks) {
            for (const int days : {8, -8}) {
                fault(world, kWrongClock,
                      {days > 0 ? "%1's clock jumps ahead" : "%1's clock jumps back", i},
                      [&](World& w) {
                          gossip_.edit(w.cluster, i, [days](Machine& m) { m.clock_days += days; });
                      });
            }
        }
    }

    // The machine saves only some files of its next change, in the order of save_keyring().
    void tear(World& world, std::size_t i, std::size_t j) {
        Cluster whole = world.cluster;
        gossip_.hear(whole, i, j);
        const Id offer = gossip_.offer(whole, j, i);
        offer != 0 ? gossip_.receive(whole, i, offer) : gossip_.tick(whole, i);
        const Keyring& before = gossip_[world.cluster[i]].keyring;
        const Keyring& after = gossip_[whole[i]].keyring;
        if (after.accepted != before.accepted) {
            const bool adds_key = after.accepted.size() > before.accepted.size();
            gossip_.edit(whole, i, [&](Machine& m) {
                m.keyring.next = adds_key ? after.next : before.next;
                m.keyring.accepted = adds_key ? before.accepted : after.accepted;
                m.power_off();
            });
            world.cluster = whole;
        }
    }

    void add_faults_of_pairs(const World& world, std::size_t i, std::size_t j) {
        if (!gossip_.runs(world.cluster[i])) {
            return;
        }
        const bool has_stranger = scenario_.has_stranger && (i == kStranger || j == kStranger);
        const bool is_spared = scenario_.is_cedar_away_first && (j != 0 || world.rotations > 0);
        if (!has_stranger && !is_spared && world.without_past == 0) {
            fault(world, kReinstall, {"%2 is reinstalled, and invited by %1", i, j}, [&](World& w) {
                const Machine& old = gossip_[w.cluster[j]];
                Machine machine(j);
                machine.clock_days = old.clock_days;
                machine.power = Power::Off;
                const Machine& host = gossip_[w.cluster[i]];
                std::vector<std::uint32_t> keys = host.keyring.keys_for_invitation();
                machine.keyring.in_use = keys.front();
                std::ranges::sort(keys);
                machine.keyring.accepted = keys;
                w.cluster[j] = gossip_.add(std::move(machine));
                w.without_past |= bit(j);
                // README.md assumes that the inviting member has heard of the rotation.
                const auto is_news = [&host](std::uint32_t id) {
                    return !host.keyring.accepts(id) && (host.retired_keys >> id & 1U) == 0 &&
                           id != kFirstKey;
                };
                if ((w.excluded & bit(i)) != 0 ||
                    std::ranges::any_of(old.keyring.accepted, is_news)) {
                    w.excluded |= bit(j);
                }
            });
        }
        if (!gossip_.runs(world.cluster[j])) {
            fault(world, kForget, {"%1: forget %2", i, j}, [&](World& w) {
                gossip_.forget(w.cluster, i, j);
                w.excluded |= bit(j);
            });
        }
        if (!gossip_.can_talk(world.cluster, i, j)) {
            return;
        }
        fault(world, kTornWrite, {"%1 hears %2, and loses its power between two files", i, j},
              [&](World& w) { tear(w, i, j); });
        if (const Id offer = gossip_.offer(world.cluster, i, j);
            offer != 0 && world.late_key == 0) {
            fault(world, kLateKey, {"a key from %1 to %2 is delayed", i, j},
                  [&](World& w) { w.late_key = offer * 4 + static_cast<Id>(j); });
        }
    }

    void add_time(const World& world) {
        fault(world, kHours, {"hours pass"}, [&](World& w) {
            Cluster later = w.cluster;
            gossip_.settle(later);
            const Cluster settled = later;
            gossip_.expire(later);
            w.cluster = later == settled ? w.cluster : later;
        });
        fault(world, kWeek, {"a week passes"}, [&](World& w) {
            Cluster later = w.cluster;
            gossip_.settle(later);
            for (std::size_t i = 0; i < kMachines; ++i) {
                if (!gossip_.runs(later[i])) {
                    w.excluded |= bit(i);
                }
            }
            if (std::ranges::any_of(later,
                                    [&](Id id) { return gossip_[id].keyring.next.has_value(); })) {
                gossip_.pass_week(later);
                w.cluster = later;
            }
        });
    }

    // The event, and the state of the machine that acts.
    [[nodiscard]] std::string text_of(const Step& next) const {
        std::string line = std::string("  ") + next.event.text;
        for (const auto& [mark, machine] :
             {std::pair("%1", next.event.first), std::pair("%2", next.event.second)}) {
            if (const std::size_t place = line.find(mark); place != std::string::npos) {
                line.replace(place, 2, kNames[machine]);
            }
        }
        line.resize(std::max<std::size_t>(line.size() + 1, 46), ' ');
        return line + describe(gossip_[next.world.cluster[next.event.first]]);
    }

    const Scenario& scenario_;
    Gossip gossip_;
    std::vector<Step> steps_;  // from the world that is being expanded
};

}  // namespace

model::Verdict search(const Scenario& scenario) {
    Rotation rotation(scenario);
    return model::search(rotation, rotation.first());
}

}  // namespace memberd::rotation_model

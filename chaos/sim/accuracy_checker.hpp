// Nobody healthy is lost: invariant I14.
//
// Two processes are a healthy pair while nothing is wrong with them or the link between them, and
// both reach the same others. None of a healthy pair may declare the other dead, and 10 s after
// they have become one, none may show the other as dead. If they reach less than a quarter of the
// others, they first get the time to contact each dead member.
//
// There are three exceptions. A partition that heals just as its first deaths spread may let one
// through (detector/README.md, "Partitions"). A member that reached less than a quarter was rightly
// removed, and the members on its side may believe that before it rejoins. And a member that was at
// fault twice may have been removed twice. Then it stays away for a while, although it is healthy
// again. It shows what the others hold, and is no company for a member that is cut off with it.
//
// Thread rule: one thread. Complexity: O(members^2) when the health of a process or link changes,
// else O(deaths shown).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "chaos/sim/engine_call.hpp"
#include "chaos/sim/history.hpp"
#include "detector/timing.hpp"

namespace memberd::sim {

// What the world knows about a process.
struct ProcessHealth {
    // 0 if something is wrong with it, or if it doesn't run. Two processes with the same other
    // number are a healthy pair.
    std::uint32_t group = 0;
    bool is_away = false;  // it was removed, and stays away for a while
    // How many healthy processes it can talk to, itself included, but not those that stay away.
    std::uint32_t reach = 0;
    bool is_unsteady = false;  // it is at fault now and then, so others may remove it repeatedly
};

class AccuracyChecker {
  public:
    explicit AccuracyChecker(const Timing& timing) : timing_(timing) {}

    // Call this when something has changed, and before died().
    void set_health(Instant now, const std::vector<ProcessHealth>& all);
    void died(const Death& death, Violations& violations);

    // A new run of this process begins.
    void began(ProcessId process);

    // What the engines show at present.
    struct Views {
        std::function<bool(ProcessId observer, ProcessId member)> shows_dead;
        std::function<bool(ProcessId member)> stays_away;
    };

    void poll(Instant now, const Views& views, Violations& violations);

    // Whether the member was at fault so often that it may stay away.
    [[nodiscard]] bool may_stay_away(Instant now, ProcessId member) const;

  private:
    using Pair = std::pair<ProcessId, ProcessId>;  // observer and member

    struct Faults {
        Instant since = kNever;  // of the present one
        Instant began;           // the last one
        Instant ended;
        bool is_cut_off = false;      // from a quarter of the others or more
        std::vector<Instant> mended;  // the ends of all that could cause a removal
    };

    // Since when the two are a healthy pair; kNever if they aren't.
    [[nodiscard]] Instant healthy_since(const Pair& pair) const {
        return pair.first < count_ && pair.second < count_
                   ? healthy_since_[pair.first * count_ + pair.second]
                   : kNever;
    }

    [[nodiscard]] bool has_crossed_at_healing(const Death& death) const;

    const Timing timing_;
    std::size_t count_ = 0;
    std::size_t healthy_before_ = 0;
    // Over a quarter have failed at once. Until then, a returning member may still ping them.
    Instant mass_failure_until_;
    // Until then the whole network was bad, so nobody knows who was at fault; kNever: it is bad
    // now.
    Instant unclear_until_ = Instant::min();
    std::vector<Instant> healthy_since_;  // by observer and member
    std::vector<Faults> faults_;
    std::vector<bool> was_healthy_;
    Instant healed_at_ = Instant::min();  // two healthy processes that were apart became a pair
    // Present runs that are shown as dead: since when, or when they last stayed away rightly.
    std::map<Pair, Instant> dead_;
};

}  // namespace memberd::sim

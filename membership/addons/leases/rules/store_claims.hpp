// Keeps one name from being held in two lease stores at once, as while the setting `store` changes.
// README.md, "Two stores", has the invariant; chaos/model/two_stores_model.cpp checks it with
// decide_claim().
//
//     StoreClearance   a holder or candidate tells its agent its store, and obeys the verdict
//     LeaseStores      the agent gossips these claims, and decides by those of other stores
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"

namespace memberd::failover {

// The rules assume that each agent hears a member's changed claims within this time.
inline constexpr Duration kClaimSpreadsWithin = std::chrono::milliseconds(1500);
// A claim has then reached the other members, and their answer has come back.
inline constexpr Duration kClaimSettlesAfter = 2 * kClaimSpreadsWithin;
// A process repeats its claim this often, so a restarted agent soon knows all local claims.
inline constexpr Duration kClaimInterval = std::chrono::seconds(1);
inline constexpr Duration kClaimsKnownAfter = 2 * kClaimInterval;
// A claim outlasts its process's latest report, and its agent, by this long: a command may too.
inline constexpr Duration kClaimLasts = kTakeoverDelay;

// The identity of a store is a series of such digests: that of the prefix or bucket first, and then
// those that only the store can tell. So the start of an identity stands for all that it may be.
inline constexpr std::size_t kDigestDigits = 6;
std::string short_digest(std::string_view text);

constexpr bool are_different_stores(std::string_view one, std::string_view other) {
    return !one.starts_with(other) && !other.starts_with(one);
}

enum class StoreClaim : std::uint8_t {
    None,
    Tentative,  // A candidate outside the usual store waits for objections.
    Wanted,     // A candidate waits for its agent's verdict. In gossip: one of the usual store.
    Cleared,    // A candidate may acquire the lease at any time.
    Held,
    Unnamed,  // In gossip: the member may have any of the above, for any name.
};

enum class StoreVerdict : std::uint8_t {
    Clear,
    Pending,  // The agent will know in a few seconds.
    Blocked,
};

// In the local API, by StoreClaim and by StoreVerdict.
inline constexpr std::array<std::string_view, 5> kClaimWords{"none", "tentative", "wanted",
                                                             "cleared", "held"};
inline constexpr std::array<std::string_view, 3> kVerdictWords{"clear", "pending", "blocked"};

// What a holder or a candidate tells its agent.
struct StoreUse {
    std::string run;           // tells the processes of a machine apart
    std::string store;         // its identity
    std::string address;       // the digest of the address, as it was written
    bool is_explicit = false;  // --store or MEMBERD_STORE has named it, and not the agent.
    StoreClaim claim = StoreClaim::None;
};

struct Claimant {
    StoreClaim claim = StoreClaim::Wanted;  // as the process has reported it
    bool is_usual = true;                   // Most agents use its store.
    // The agent knows all claims that could matter: it hasn't just started, and if the store isn't
    // the usual one, it has announced this claim for kClaimSettlesAfter.
    bool is_informed = true;
};

// A claim to the same name in another store.
struct RivalClaim {
    StoreClaim claim = StoreClaim::None;
    bool wins_tie = false;  // Its store's identity sorts first.
};

struct ClaimDecision {
    StoreVerdict verdict = StoreVerdict::Clear;
    StoreClaim announced = StoreClaim::None;
};

// A candidate is cleared only while it has no rival at all; that keeps the invariant. The rest
// decides which of two candidates withdraws, so that the other is cleared.
constexpr ClaimDecision decide_claim(const Claimant& own, std::span<const RivalClaim> rivals) {
    using enum StoreClaim;
    const auto has = [rivals](StoreClaim claim, bool must_win_tie) {
        bool is_found = false;
        for (const RivalClaim& rival : rivals) {
            is_found = is_found || (rival.claim == claim && (rival.wins_tie || !must_win_tie));
        }
        return is_found;
    };
    if (own.claim == Held) {
        return {StoreVerdict::Clear, Held};
    }
    if (own.claim == Cleared) {
        // Such rivals appear when a partition heals. The claim stands until the candidate has
        // withdrawn it, because it may be acquiring the lease just now.
        const bool must_withdraw = has(Held, false) || has(Cleared, true);
        return {must_withdraw ? StoreVerdict::Blocked : StoreVerdict::Clear, Cleared};
    }
    if (rivals.empty() && own.is_informed) {
        return {StoreVerdict::Clear, Cleared};
    }
    const bool is_taken = has(Held, false) || has(Cleared, false);
    const bool withdraws =
        own.is_usual ? has(Wanted, true) : is_taken || has(Wanted, false) || has(Tentative, true);
    return {is_taken || withdraws ? StoreVerdict::Blocked : StoreVerdict::Pending, withdraws ? None
                                                                                   : own.is_usual
                                                                                       ? Wanted
                                                                                       : Tentative};
}

}  // namespace memberd::failover

// Which lease stores the members use, and which names they claim in each. By that, the agent clears
// its machine's candidates (rules/store_claims.hpp), and finds stores that differ for the status.
//
// The agent never connects to a store. It learns a store's identity from the programs that use it.
// No clock, socket, thread or file.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/store_claims.hpp"
#include "membership/member/core/overrides.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

// PROTOCOL.md, "Status tags", has their formats.
inline constexpr const char* kOwnStoreTag = "memberd-store-id";
inline constexpr const char* kStoreClaimsTag = "memberd-store-claims";

class LeaseStores {
  public:
    // The store that an agent names to its programs.
    struct AgentStore {
        std::string address;  // its digest. Empty: the agent has none
        std::string store;    // its identity, as far as it is known

        bool operator==(const AgentStore&) const = default;
    };

    struct Ruling {
        failover::StoreVerdict verdict = failover::StoreVerdict::Clear;
        std::string rival = {};  // the member with the strongest claim in another store
    };

    struct Mismatch {
        enum class Kind : std::uint8_t {
            Agent,    // This agent's store isn't that of `member`, which most agents have.
            Program,  // The holder or candidate of `lease` doesn't use this agent's store.
            Lease,    // `member` claims `lease` in another store.
        };
        Kind kind = Kind::Agent;
        std::string lease;
        std::string member;

        auto operator<=>(const Mismatch&) const = default;
    };

    LeaseStores(std::string self, Instant now) : self_(std::move(self)), started_at_(now) {}

    // From the setting `store`, at the start and after each reload.
    void set_setting(const AgentStore& setting);
    // A program that takes its store from this agent has found this identity at this address.
    void on_identified(const AgentStore& found);

    // Call this before the functions below. Its cost follows the changes since the last call.
    void observe(Instant now, const SharedMembers& members, bool is_list_whole);

    Ruling on_use(Instant now, const std::string& lease, const failover::StoreUse& use);

    [[nodiscard]] TagList tags(Instant now) const;

    // True once after something that may have changed tags().
    bool pop_change() { return std::exchange(has_changed_, false); }

    [[nodiscard]] std::set<Mismatch> mismatches() const;

    // True now and then while only the identity of this agent's etcd can tell whether another
    // address names the same one. The agent then lets a program find it.
    bool pop_identification(Instant now);

  private:
    struct Claim {
        std::string member;
        std::string store;
        std::string lease;  // its digest; empty for Unnamed
        failover::StoreClaim claim = failover::StoreClaim::None;
    };

    struct Program {
        failover::StoreUse use;
        failover::StoreClaim announced = failover::StoreClaim::None;
        Instant announced_since = kNever;
        Instant ends_at;
        bool is_usual = true;
    };

    using Users = std::map<std::string, std::string>;  // by member: the identity that it announces

    static std::vector<Claim> claims_of(const MemberInfo& member);
    void set_store_of(const std::string& member, const AgentStore& before, const AgentStore& after);
    void set_own(const AgentStore& own);
    void on_member_changed(Instant now, const MemberInfo* before, const MemberInfo* after);
    template <typename Visit>
    void for_each_claim(const Visit& visit) const;
    [[nodiscard]] std::vector<Claim> rivals_of(const std::string& lease,
                                               const std::string& store) const;
    [[nodiscard]] bool is_usual(const failover::StoreUse& use) const;
    [[nodiscard]] bool must_name_claims() const;
    [[nodiscard]] std::string named_claims_text() const;
    [[nodiscard]] bool has_former_address(const Program& program) const;

    const std::string self_;
    const Instant started_at_;
    bool is_list_whole_ = false;
    AgentStore setting_;
    AgentStore own_;  // the setting; without one, the cluster's own store once a program uses it
    SharedMembers seen_;
    std::map<std::string, Users> users_;                // by address; live members, with this one
    std::map<std::string, std::vector<Claim>> claims_;  // by live member, without this one
    std::multimap<Instant, Claim> lingering_;           // of agents that have ended, by their end
    std::map<std::pair<std::string, std::string>, Program> programs_;  // by lease and run
    std::string last_store_;  // of an Unnamed claim, which outlasts its programs
    Instant last_store_until_;
    Instant identify_at_;
    bool has_changed_ = false;
};

}  // namespace memberd

// Finds the cluster's own store: its machines offer it as a service.
#pragma once

#include <string>
#include <vector>

#include "cli/commands/store_admin/settings.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/member_list.hpp"
#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/addons/failover/store/store_address.hpp"

namespace memberd::ctl {
class Session;
}  // namespace memberd::ctl

namespace memberd::store {

// The store as the agent knows it.
struct DiscoveredStore {
    struct Host {
        std::string member;
        std::string endpoint;  // HOST:PORT; empty: this etcd serves only its own machine
        bool runs = true;      // as far as the cluster knows
    };

    std::string id;  // empty: no member offers a store
    bool has_tls = false;
    std::vector<Host> hosts;
    bool serves_only_another = false;  // The store has no TLS, and is local to another machine.

    [[nodiscard]] std::vector<std::string> endpoints() const;  // of the hosts on which etcd runs
};

// Finds the lease store in the agent's answer to `members`. A store without TLS is usable only if
// it runs on `self`. Of several stores the newest wins, because a machine that was down during a
// restore may return with the replaced store.
DiscoveredStore find_store(const ctl::MemberList& members, const std::string& self);

// Fails if this process couldn't use the lease store even while etcd runs: the store serves only
// another machine, or this machine lacks the certificates. `found` must have a host.
Status check_access(const DiscoveredStore& found, const std::string& key_folder);

// The id for a new lease store. It sorts after `old`, so that clients prefer the new store.
std::string new_store_id(const std::string& old);

// The lease store's address, with the client certificates in `key_folder`.
failover::StoreAddress address_of(const DiscoveredStore& found, const std::string& key_folder);

// What the commands about the store need to know from the agent.
struct ClusterFacts {
    std::string member;      // the name of this machine's agent
    std::string configured;  // its setting `store`; empty: none
    std::string key_folder;  // empty: the cluster has no keys
    StoreMachine self;
    ctl::MemberList members;
    bool may_be_wrong = false;  // The agent itself says that its view may be stale.
    DiscoveredStore found;      // the store as the cluster knows it
    DiscoveredStore own;        // the store that this machine belongs to, with this machine only

    Duration clock_behind = Duration::zero();  // this machine's, against the other members'

    decltype(failover::StoreAddress::ask) ask;  // see there

    // The etcd endpoints known by gossip, plus this machine's if it is an etcd member. After a
    // power cut, the local etcd may be the only voter that memberctl can find.
    [[nodiscard]] failover::StoreAddress store() const;
    // Only the endpoint of this machine, which must be an etcd member.
    [[nodiscard]] failover::StoreAddress store_here() const;

    // Whether this agent sees more than half of the members that it knows. Otherwise the other side
    // of a partition may have set up a store already.
    [[nodiscard]] bool sees_majority() const;
    // "alive", "dead" and so on, of the member that etcd knows by this name. Empty: there is none.
    [[nodiscard]] std::string state_of(const std::string& etcd_name) const;
    // True if this machine has a broken link to the member that etcd knows by this name.
    [[nodiscard]] bool is_unreached(const std::string& etcd_name) const;
};

Result<ClusterFacts> ask_for_facts(ctl::Session& session);

}  // namespace memberd::store

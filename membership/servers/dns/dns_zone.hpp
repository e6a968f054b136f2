// Answers DNS queries about the services and members of one cluster:
//
//     SERVICE.service.CLUSTER    SRV: the ready instances, in random order. A and AAAA: some of
//                                them, others each time; see answer_addresses()
//     SERVICE.near.CLUSTER       the same, but only those in the zone of this machine; all, if it
//                                has too few (eligibility.hpp)
//     MEMBER.member.CLUSTER      A and AAAA: one member
//     NUMBER.SERVICE.MEMBER.member.CLUSTER    the same for an instance with an address of its own
//
// _SERVICE._tcp or _SERVICE._udp may stand for SERVICE in the first two, because many programs ask
// for SRV records only under such names (RFC 2782). There, A and AAAA are all instances.
//
// CLUSTER.memberd.internal is the same as CLUSTER. A resolver should forward only this long form:
// forwarding a cluster's plain name, such as `dev`, would hide that domain of the internet.
//
// For clients of Consul, `consul`, CLUSTER.consul and CLUSTER.dc.consul are the same too, and
// `node` is `member`. TAG.SERVICE and _SERVICE._TAG are the instances with a tag that has no value.
//
// The NS record of a zone is ns.ZONE, which is this agent. The reverse name of a member's address,
// such as 7.2.0.192.in-addr.arpa, gives MEMBER.node.CLUSTER.consul.
//
// The server refuses other zones. Resolvers may cache its NXDOMAIN for one second. That answer also
// denies all names below (RFC 8020), so the parent of a name exists, without records. Until the
// agent's initial sync is done, the answer is SERVFAIL wherever other members may know better.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/random.hpp"
#include "membership/client/balancer/eligibility.hpp"
#include "membership/member/bootstrap/initial_sync_state.hpp"
#include "membership/member/core/service_uses.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/servers/dns/dns_message.hpp"

namespace memberd {

// One or more processes that share a port.
struct DnsInstance {
    Endpoint address;  // with the port of the service
    std::uint64_t weight_milli = 0;
    DnsName member;  // the labels before `.member` in the target of its SRV record
    std::string zone;
    Eligibility reach = Eligibility::Good;

    bool operator==(const DnsInstance&) const = default;
};

// One member's ready instances of a service.
struct DnsOffer {
    std::string name;  // of the service, as the instances spell it
    std::vector<DnsInstance> all;

    bool operator==(const DnsOffer&) const = default;
};

// One record of an answer: the instances that share an address and a port.
struct DnsPlace {
    const DnsInstance* first = nullptr;
    std::uint64_t weight_milli = 0;  // their sum
};

struct DnsService {
    std::string name;
    std::vector<DnsPlace> all;
    // For SERVICE.near.CLUSTER. Made for its first query.
    mutable std::optional<std::vector<DnsPlace>> near;
};

// The address from which a client connects to an instance.
struct DnsSource {
    Endpoint address;
    int network_bits = 0;  // of an IPv4 address, such as 24; 0 if that isn't known
};

// Returns the client's source address towards an instance at this address. Nothing if unknown.
using DnsClient = std::function<std::optional<DnsSource>(const Endpoint&)>;

// Use from one thread.
class DnsZone {
  public:
    // `cluster` should be a DNS name. If not, every query is refused. `uses` is told which services
    // clients ask for, and must outlive the zone.
    DnsZone(std::string_view cluster,
            const SharedView& view,
            ServiceUses* uses = nullptr,
            InitialSyncState initial_sync = InitialSyncState::Done);

    // Follows a later view, and reads only the members that have changed.
    void update(const SharedView& view, InitialSyncState initial_sync = InitialSyncState::Done);

    // `bytes_max` is at least 512. The answer is empty if the query must not be answered. O(number
    // of the service's instances).
    [[nodiscard]] DnsBytes answer(std::span<const std::uint8_t> query,
                                  std::size_t bytes_max,
                                  const DnsClient& client,
                                  Random& random) const;

  private:
    struct OfferedService {
        // By member that has an instance; null until a query needs it. `answers` points into the
        // offers, so copies of the zone share them.
        mutable std::map<std::string, std::shared_ptr<const DnsOffer>> members;
        // Made for the first query after a change, since most services get none on this machine.
        mutable std::optional<DnsService> answers;
    };

    void replace_member(const std::string& name, const MemberInfo* before, const MemberInfo* after);
    [[nodiscard]] const DnsService& answers_of(const std::string& key,
                                               const OfferedService& offered) const;
    void answer_about_zone(const DnsQuery& query, const DnsName& zone, DnsAnswer& answer) const;
    void answer_reverse(const DnsQuery& query, DnsAnswer& answer) const;
    // Answers for LABELS.KIND.ZONE, where `rest` is the part before the zone. Returns false if
    // neither this name nor one below it exists.
    bool answer_in_zone(const DnsQuery& query,
                        std::span<const std::string> rest,
                        const DnsName& zone,
                        const DnsClient& client,
                        DnsAnswer& answer,
                        Random& random) const;
    [[nodiscard]] bool has_services_below(std::span<const std::string> labels) const;
    // Looks up SERVICE, TAG.SERVICE, _SERVICE._tcp or _SERVICE._TAG, and notes that the service is
    // used. Returns nullptr if there is none.
    [[nodiscard]] const DnsService* find_service(std::span<const std::string> labels) const;
    [[nodiscard]] std::vector<DnsPlace> near(std::vector<DnsPlace> places) const;

    ServiceUses* uses_;
    bool knows_cluster_ = false;
    std::vector<DnsName> zones_;  // A subzone precedes its parent zone.
    DnsName consul_;              // CLUSTER.consul
    std::uint32_t serial_ = 0;
    std::optional<Endpoint> here_;  // the address of this member
    std::string own_zone_;          // the zone of this machine, such as a data centre
    // By lower-case name, without the zone's suffix. Tagged instances are also under SERVICE/TAG.
    std::map<std::string, OfferedService> services_;
    // By the name in DNS, then by member: the names of two members may differ only in case.
    std::map<std::string, std::map<std::string, Endpoint>> members_;
    SharedMembers seen_;
};

}  // namespace memberd

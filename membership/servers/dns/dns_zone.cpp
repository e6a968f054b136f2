#include "membership/servers/dns/dns_zone.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <numeric>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "gossip/wire/endpoint.hpp"
#include "membership/addons/services/consul_tags.hpp"
#include "membership/client/balancer/eligibility.hpp"
#include "membership/ring/ring.hpp"
#include "membership/servers/dns/dns_message.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

constexpr std::string_view kService = "service";
constexpr std::string_view kNear = "near";
constexpr std::string_view kMember = "member";
// The top-level domain "internal" is reserved for private use, so it never exists on the internet.
constexpr std::array<std::string_view, 2> kPrivate{"memberd", "internal"};
// The domain that clients of Consul query. In it, members are called nodes.
constexpr std::string_view kConsul = "consul";
constexpr std::string_view kNode = "node";
constexpr std::string_view kDatacenter = "dc";
constexpr std::size_t kDnsNameMax = 255;
constexpr std::size_t kRepeatedMax = 8;

std::string joined(std::span<const std::string> labels) {
    std::string text;
    for (const std::string& label : labels) {
        text += (text.empty() ? "" : ".") + label;
    }
    return text;
}

// A member's name may exceed the 63 bytes of a DNS label. It then gets a name made from its hash,
// because SRV records must name it.
DnsName dns_name_of_member(const std::string& name) {
    return dns_name(name).value_or(DnsName{"member-" + hex16(ring_key_hash(name))});
}

// True if the name is the end of a longer one, such as "b" of "a.b". DNS calls that an empty
// non-terminal: it exists, but has no records.
template <typename Map>
bool is_end_of_a_name(const Map& names, const std::string& name) {
    const std::string end = '.' + name;
    return std::ranges::any_of(names,
                               [&end](const auto& entry) { return entry.first.ends_with(end); });
}

bool wants_address(const DnsQuery& query, const Endpoint& address) {
    return query.type == (address.is_ipv4() ? dns_type::kA : dns_type::kAaaa) ||
           query.type == dns_type::kAny;
}

bool is_in_zone(const DnsName& name, const DnsName& zone) {
    return !zone.empty() && name.size() >= zone.size() &&
           std::equal(zone.rbegin(), zone.rend(), name.rbegin());
}

bool is_protocol(const std::string& label) {
    return label == "_tcp" || label == "_udp";
}

// The name MEMBER.KIND.ZONE, or nothing if it would be too long.
std::optional<DnsName> name_in(const DnsName& zone, std::string_view kind, const DnsName& member) {
    DnsName name = member;
    name.emplace_back(kind);
    name.append_range(zone);
    const std::size_t size =
        std::accumulate(name.begin(), name.end(), std::size_t{1},
                        [](std::size_t sum, const auto& label) { return sum + label.size() + 1; });
    return member.empty() || size > kDnsNameMax ? std::nullopt : std::optional(name);
}

// Merges instances that share an address and a port into one record, with the sum of their weights.
std::vector<DnsPlace> by_endpoint(const std::vector<const DnsInstance*>& instances) {
    std::vector<DnsPlace> places;
    places.reserve(instances.size());
    // A hash table with linear probing, which allocates nothing for each instance.
    std::vector<DnsPlace*> table(std::bit_ceil(2 * instances.size()));
    const std::size_t mask = table.size() - 1;
    for (const DnsInstance* const instance : instances) {
        const auto halves = std::bit_cast<std::array<std::uint64_t, 2>>(instance->address.ip);
        std::size_t row = mix64(mix64(halves[0] ^ instance->address.port) ^ halves[1]) & mask;
        while (table[row] != nullptr && (table[row]->first->address != instance->address ||
                                         table[row]->first->member != instance->member)) {
            row = (row + 1) & mask;
        }
        if (table[row] == nullptr) {
            table[row] = &places.emplace_back(DnsPlace{instance});
        }
        table[row]->weight_milli += instance->weight_milli;
    }
    return places;
}

// Visits the instances in random order, until `use` returns false.
template <typename Use>
void in_random_order(const std::vector<DnsPlace>& places, Random& random, const Use& use) {
    std::vector<std::size_t> order(places.size());
    std::ranges::iota(order, std::size_t{0});
    for (std::size_t i = 0; i < order.size(); ++i) {
        std::swap(order[i], order[i + random.below(order.size() - i)]);
        if (!use(places[order[i]])) {
            return;
        }
    }
}

// Adds an SRV record for each instance. The largest weight is scaled to the maximum of such a
// record, because HAProxy divides weights by 256, and couldn't tell small ones apart.
void answer_instances(const std::vector<DnsPlace>& places,
                      const DnsName& zone,
                      DnsAnswer& answer,
                      Random& random) {
    std::uint64_t largest = 1;
    for (const DnsPlace& place : places) {
        largest = std::max(largest, place.weight_milli);
    }
    std::vector<std::pair<DnsName, Endpoint>> targets;
    in_random_order(places, random, [&](const DnsPlace& place) {
        if (auto target = name_in(zone, kMember, place.first->member)) {
            const std::uint64_t weight = (place.weight_milli * UINT16_MAX + largest - 1) / largest;
            answer.add_service(static_cast<std::uint16_t>(weight), place.first->address.port,
                               *target);
            targets.emplace_back(*std::move(target), place.first->address).second.port = 0;
        }
        return !answer.is_truncated();
    });
    // HAProxy uses each additional address for one SRV record only, and looks up the rest a second
    // later. So a short answer repeats the address for each port of a machine.
    if (targets.size() > kRepeatedMax) {
        std::ranges::sort(targets);
        targets.erase(std::unique(targets.begin(), targets.end()), targets.end());
    }
    for (const auto& [target, address] : targets) {
        answer.add_target_address(target, address);
    }
}

int common_bits(const Endpoint& a, const Endpoint& b) {
    const auto [here, there] = std::mismatch(a.ip.begin(), a.ip.end(), b.ip.begin());
    if (here == a.ip.end()) {
        return 128;
    }
    const auto differing = static_cast<unsigned>(*here ^ *there);
    return static_cast<int>(here - a.ip.begin()) * 8 + 8 - std::bit_width(differing);
}

// The rank at which the client's C library sorts this address (RFC 6724, rule 9). In the client's
// own network, it prefers the longest common prefix. All other IPv4 addresses come before those.
int sort_rank(const DnsSource& source, const Endpoint& address) {
    const int common = common_bits(source.address, address);
    const bool is_far = address.is_ipv4() && common < 96 + source.network_bits;
    return is_far ? 0 : 128 - common;
}

// Most programs use the first address, and the C library sorts the answer first, so all requests of
// a machine would go to one instance. But that sort is stable. So this puts a random instance
// first, and leaves out the addresses that would be sorted before it.
void answer_addresses(const DnsQuery& query,
                      const std::vector<DnsPlace>& places,
                      const DnsClient& client,
                      DnsAnswer& answer,
                      Random& random) {
    std::set<std::array<std::uint8_t, 16>> seen;  // Two instances may run on one machine.
    std::optional<DnsSource> source;
    int first = 0;
    in_random_order(places, random, [&](const DnsPlace& place) {
        const Endpoint& address = place.first->address;
        if (!wants_address(query, address)) {
            return true;
        }
        if (seen.empty() && client) {
            source = client(address);
            first = source ? sort_rank(*source, address) : 0;
        }
        if ((!source || sort_rank(*source, address) >= first) && seen.insert(address.ip).second) {
            answer.add_address(address);
        }
        return !answer.is_truncated();
    });
}

constexpr std::size_t kBytesOfIpv4 = 4;
constexpr std::size_t kDigitsOfIpv6 = 32;

// The address, with port 0, in a name such as 7.2.0.192.in-addr.arpa (RFC 1035, section 3.5, and
// RFC 3596, section 2.5). Nothing for any other name.
std::optional<Endpoint> address_in_reverse_name(const DnsName& name) {
    if (name.size() < 2 || name.back() != "arpa") {
        return std::nullopt;
    }
    const std::string& family = name[name.size() - 2];
    const std::size_t parts = name.size() - 2;
    std::string text;
    if (family == "in-addr" && parts == kBytesOfIpv4) {
        for (std::size_t i = parts; i > 0; --i) {
            text += name[i - 1] + (i > 1 ? "." : "");
        }
    } else if (family == "ip6" && parts == kDigitsOfIpv6) {
        for (std::size_t i = parts; i > 0; --i) {
            text += name[i - 1] + ((i - 1) % 4 == 0 && i > 1 ? ":" : "");
        }
    }
    return parse_ip(text);
}

// What one member adds to the zone, by the keys of DnsZone's maps.
struct MemberRecords {
    std::map<std::string, Endpoint> addresses;
    std::map<std::string, DnsOffer> services;
};

// With `wanted`, the key of a service, the result may lack other services.
MemberRecords records_of(const MemberInfo& member, std::string_view wanted = {}) {
    MemberRecords records;
    const auto address = parse_endpoint(member.address);
    const DnsName name = dns_name_of_member(member.name);
    if (!address || !member.is_on_ring()) {
        return records;
    }
    records.addresses.emplace(joined(name), *address);
    for (const ServiceInstance& instance : member.services) {
        const auto service = dns_name(instance.service);
        if (!service || instance.state == ServiceState::Ended) {
            continue;
        }
        const std::string key = joined(*service);
        if (!wanted.empty() && !wanted.starts_with(key)) {
            continue;
        }
        // The name exists, even if no instance is ready.
        records.services[key].name = instance.service;
        if (instance.state == ServiceState::Ready) {
            DnsInstance added;
            added.address = *address;
            added.address.port = instance.port;
            added.weight_milli = instance.request_weight();
            added.member = name;
            if (const auto own = parse_endpoint(service_address(member.address, instance));
                own && own->ip != address->ip) {
                // An instance with another IP than its member's needs a DNS name of its own,
                // because clients resolve the target of its SRV record.
                added.address = *own;
                added.member.insert(added.member.begin(), service->begin(), service->end());
                added.member.insert(added.member.begin(), std::to_string(instance.number));
                records.addresses.emplace(joined(added.member), *own);
            }
            added.zone = member.zone;
            added.reach = eligibility_of(member, instance);
            for (const std::string& tag : consul::tags_for_clients(instance)) {
                const auto label = dns_name(tag);
                if (label && label->size() == 1 && !tag.contains('=')) {
                    DnsOffer& tagged = records.services[key + '/' + label->front()];
                    tagged.name = instance.service;
                    tagged.all.push_back(added);
                }
            }
            records.services[key].all.push_back(std::move(added));
        }
    }
    return records;
}

}  // namespace

DnsZone::DnsZone(std::string_view cluster,
                 const SharedView& view,
                 ServiceUses* uses,
                 InitialSyncState initial_sync)
    : uses_(uses) {
    if (const auto zone = dns_name(cluster)) {
        DnsName internal = *zone;
        internal.insert(internal.end(), kPrivate.begin(), kPrivate.end());
        DnsName consul = *zone;
        consul.emplace_back(kConsul);
        DnsName datacenter = *zone;
        datacenter.insert(datacenter.end(), {std::string(kDatacenter), std::string(kConsul)});
        consul_ = consul;
        zones_ = {
            std::move(internal), std::move(datacenter), consul, *zone, {std::string(kConsul)}};
    }
    update(view, initial_sync);
}

void DnsZone::update(const SharedView& view, InitialSyncState initial_sync) {
    knows_cluster_ =
        initial_sync == InitialSyncState::Done || initial_sync == InitialSyncState::Restored;
    serial_ = static_cast<std::uint32_t>(view.seq());
    if (view.members().is_same(seen_)) {
        return;
    }
    const MemberInfo* const here = view.find(view.agent());
    here_ = here == nullptr ? std::nullopt : parse_endpoint(here->address);
    if (const std::string zone = here == nullptr ? "" : here->zone; zone != own_zone_) {
        own_zone_ = zone;
        for (auto& [key, offered] : services_) {
            offered.answers.reset();
        }
    }
    view.members().for_each_change(std::exchange(seen_, view.members()),
                                   [this](const auto& name, const auto* before, const auto* after) {
                                       replace_member(name, before, after);
                                   });
}

void DnsZone::replace_member(const std::string& name,
                             const MemberInfo* before,
                             const MemberInfo* after) {
    const MemberRecords old = before == nullptr ? MemberRecords() : records_of(*before);
    const MemberRecords now = after == nullptr ? MemberRecords() : records_of(*after);
    for (const auto& [key, address] : old.addresses) {
        if (members_[key].erase(name); members_[key].empty()) {
            members_.erase(key);
        }
    }
    for (const auto& [key, address] : now.addresses) {
        members_[key].emplace(name, address);
    }
    for (const auto& [key, service] : old.services) {
        if (const auto same = now.services.find(key);
            same == now.services.end() || same->second != service) {
            OfferedService& offered = services_[key];
            offered.answers.reset();
            if (offered.members.erase(name); offered.members.empty()) {
                services_.erase(key);
            }
        }
    }
    for (const auto& [key, service] : now.services) {
        if (OfferedService& offered = services_[key]; offered.members.try_emplace(name).second) {
            offered.answers.reset();
        }
    }
}

const DnsService& DnsZone::answers_of(const std::string& key, const OfferedService& offered) const {
    if (offered.answers) {
        return *offered.answers;
    }
    DnsService service;
    std::vector<const DnsInstance*> instances;
    for (auto& [name, offer] : offered.members) {
        if (!offer) {
            offer = std::make_shared<const DnsOffer>(
                std::move(records_of(*seen_.get(name), key).services.at(key)));
        }
        for (const DnsInstance& instance : offer->all) {
            instances.push_back(&instance);
        }
    }
    service.name = offered.members.rbegin()->second->name;
    leave_out_ineligible(instances, [](const DnsInstance* each) { return each->reach; });
    service.all = by_endpoint(instances);
    return offered.answers.emplace(std::move(service));
}

DnsBytes DnsZone::answer(std::span<const std::uint8_t> bytes,
                         std::size_t bytes_max,
                         const DnsClient& client,
                         Random& random) const {
    const auto query = parse_dns_query(bytes);
    if (!query) {
        return {};
    }
    DnsAnswer answer(*query, bytes_max);
    if (query->code != DnsCode::NoError) {
        return answer.finish();
    }
    const DnsName& name = query->name;
    const auto found_zone =
        std::ranges::find_if(zones_, [&name](const auto& one) { return is_in_zone(name, one); });
    if (found_zone == zones_.end()) {
        answer_reverse(*query, answer);
        return answer.finish();
    }
    const DnsName& zone = *found_zone;
    const std::span<const std::string> rest(name.data(), name.size() - zone.size());
    const bool is_about_zone = rest.empty() || name == server_of_zone(zone);
    if (is_about_zone) {
        answer_about_zone(*query, zone, answer);
    }
    const auto is_below = [&name](const DnsName& other) { return is_in_zone(other, name); };
    const bool is_known = answer_in_zone(*query, rest, zone, client, answer, random) ||
                          is_about_zone || std::ranges::any_of(zones_, is_below);
    if (!is_known) {
        answer.set_code(knows_cluster_ ? DnsCode::NameUnknown : DnsCode::ServerFailure);
    }
    if (!answer.has_answers() && answer.code() != DnsCode::ServerFailure) {
        answer.deny(zone, serial_);
    }
    return answer.finish();
}

bool DnsZone::answer_in_zone(const DnsQuery& query,
                             std::span<const std::string> rest,
                             const DnsName& zone,
                             const DnsClient& client,
                             DnsAnswer& answer,
                             Random& random) const {
    if (rest.empty()) {
        return false;
    }
    const std::string& kind = rest.back();
    const auto labels = rest.first(rest.size() - 1);
    if (kind == kMember || kind == kNode) {
        const std::string key = joined(labels);
        const auto found = members_.find(key);
        if (found != members_.end() && wants_address(query, found->second.begin()->second)) {
            answer.add_address(found->second.begin()->second);
        }
        return found != members_.end() || key.empty() || is_end_of_a_name(members_, key);
    }
    if (kind != kService && kind != kNear) {
        return false;
    }
    const DnsService* const found = find_service(labels);
    if (found == nullptr) {
        return has_services_below(labels);
    }
    if (kind == kNear && !found->near) {
        found->near = near(found->all);
    }
    const std::vector<DnsPlace>& places = kind == kNear ? *found->near : found->all;
    if (places.empty() && !knows_cluster_) {
        answer.set_code(DnsCode::ServerFailure);  // Other members may have ready instances.
    } else if (query.type == dns_type::kSrv) {
        answer_instances(places, zone, answer, random);
    } else {
        const bool wants_all = is_protocol(labels.back());
        answer_addresses(query, places, wants_all ? nullptr : client, answer, random);
    }
    return true;
}

// True if these labels end one of the names of a service: SERVICE, TAG.SERVICE, _SERVICE._tcp or
// _SERVICE._TAG. The name of a service may have several labels.
bool DnsZone::has_services_below(std::span<const std::string> labels) const {
    if (labels.empty() || (labels.size() == 1 && is_protocol(labels.back()))) {
        return true;
    }
    if (is_end_of_a_name(services_, joined(labels))) {
        return true;
    }
    if (labels.back().front() != '_') {
        return false;
    }
    const std::string tag = is_protocol(labels.back()) ? "" : '/' + labels.back().substr(1);
    const std::string end =
        labels.size() == 1 ? tag : '.' + joined(labels.first(labels.size() - 1)) + tag;
    return std::ranges::any_of(services_,
                               [&end](const auto& entry) { return entry.first.ends_with(end); });
}

void DnsZone::answer_about_zone(const DnsQuery& query,
                                const DnsName& zone,
                                DnsAnswer& answer) const {
    const DnsName server = server_of_zone(zone);
    if (query.name == server) {
        if (here_ && wants_address(query, *here_)) {
            answer.add_address(*here_);
        }
    } else if (query.type == dns_type::kSoa) {
        answer.add_authority(zone, serial_);
    } else if (query.type == dns_type::kNs && here_) {
        answer.add_name(dns_type::kNs, server);
        answer.add_target_address(server, *here_);
    }
}

// Answers only for the addresses of members; this server has no authority over other reverse names.
void DnsZone::answer_reverse(const DnsQuery& query, DnsAnswer& answer) const {
    const auto address = address_in_reverse_name(query.name);
    bool is_known = false;
    for (const auto& [member, known] : members_) {
        if (!address || known.begin()->second.ip != address->ip) {
            continue;
        }
        is_known = true;
        const auto name = name_in(consul_, kNode, dns_name(member).value_or(DnsName()));
        if (name && (query.type == dns_type::kPtr || query.type == dns_type::kAny)) {
            answer.add_name(dns_type::kPtr, *name);
        }
    }
    if (!is_known) {
        answer.set_code(DnsCode::Refused);
    }
}

std::vector<DnsPlace> DnsZone::near(std::vector<DnsPlace> places) const {
    ZoneWeights weights;
    for (const DnsPlace& place : places) {
        weights[place.first->zone] += place.weight_milli;
    }
    if (can_serve_itself(weights, own_zone_)) {
        std::erase_if(places,
                      [this](const DnsPlace& place) { return place.first->zone != own_zone_; });
    }
    return places;
}

const DnsService* DnsZone::find_service(std::span<const std::string> labels) const {
    auto found = services_.find(joined(labels));
    if (found == services_.end() && labels.size() > 1 && is_protocol(labels.back()) &&
        labels.front().front() == '_') {
        found = services_.find(joined(labels.first(labels.size() - 1)).substr(1));
    }
    if (found == services_.end() && labels.size() > 1) {
        const bool is_rfc_2782 = labels.front().front() == '_' && labels.back().front() == '_';
        found = services_.find(is_rfc_2782 ? joined(labels.first(labels.size() - 1)).substr(1) +
                                                 '/' + labels.back().substr(1)
                                           : joined(labels.subspan(1)) + '/' + labels.front());
    }
    if (found == services_.end()) {
        return nullptr;
    }
    const DnsService& service = answers_of(found->first, found->second);
    if (uses_ != nullptr) {
        uses_->note(service.name);
    }
    return &service;
}

}  // namespace memberd

#include "cli/commands/store_admin/discovery.hpp"

#include <algorithm>
#include <cerrno>
#include <map>
#include <random>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/store_admin/certificates.hpp"
#include "cli/commands/store_admin/installation.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/service_document.hpp"

namespace memberd::store {

std::vector<std::string> DiscoveredStore::endpoints() const {
    std::vector<std::string> result;
    for (const Host& host : hosts) {
        if (host.runs && !host.endpoint.empty()) {
            result.push_back(host.endpoint);
        }
    }
    return result;
}

DiscoveredStore find_store(const ctl::MemberList& members, const std::string& self) {
    DiscoveredStore result;
    for (const MemberInfo& member : members) {
        const std::string& name = member.name;
        for (const ServiceInstance& instance : member.services) {
            std::map<std::string, std::string> tags(instance.tags.begin(), instance.tags.end());
            const std::string& id = tags["id"];
            const bool has_tls = tags["tls"] == "yes";
            if (instance.service != kStoreService || id.empty() || id < result.id) {
                continue;
            }
            if (id != result.id) {
                result = {id, has_tls, {}, !has_tls && name != self};
            }
            const bool runs = member.is_on_ring() && instance.state != ServiceState::Ended;
            // Without TLS, etcd listens on loopback, which the agent doesn't publish.
            const std::string endpoint = has_tls        ? service_address(member.address, instance)
                                         : name == self ? fmt::format("127.0.0.1:{}", kClientPort)
                                                        : "";
            result.hosts.push_back({name, endpoint, runs});
        }
    }
    return result;
}

Status check_access(const DiscoveredStore& found, const std::string& key_folder) {
    const std::string other = ctl::printable(found.hosts.front().member);
    if (found.serves_only_another) {
        return Error{
            ErrorCode::Conflict,
            fmt::format("the lease store of {} serves only that machine, because the cluster has "
                        "no encryption keys: see `memberctl help keys`, then run `memberctl "
                        "setup --store` there again",
                        other)};
    }
    const std::string certificate = CertificateFiles(key_folder).client;
    if (!found.has_tls) {
        return {};
    }
    if (access(certificate.c_str(), R_OK) == 0) {
        constexpr std::size_t kCertificateBytesMax = 65'536;
        const Result<std::string> text = read_key_file(certificate, kCertificateBytesMax);
        return text ? Status() : Error{ErrorCode::Conflict, text.error().text};
    }
    return Error{
        ErrorCode::Conflict,
        errno == ENOENT
            ? fmt::format("copy the files store-*.pem in {} from {}", key_folder, other)
            : fmt::format("{} can't be read: add this user to the group memberd", certificate)};
}

std::string new_store_id(const std::string& old) {
    const std::string result =
        fmt::format("{:010}-{:08x}", unix_seconds(os_wall_time()), std::random_device()());
    return result > old ? result : old + '+';  // The clock may be wrong.
}

failover::StoreAddress address_of(const DiscoveredStore& found, const std::string& key_folder) {
    failover::StoreAddress result;
    result.endpoints = found.endpoints();
    result.has_tls = found.has_tls;
    result.has_no_users = true;
    if (found.has_tls) {
        const CertificateFiles files(key_folder);
        result.authority = files.authority;
        result.certificate = files.client;
    }
    return result;
}

failover::StoreAddress ClusterFacts::store_here() const {
    failover::StoreAddress result = address_of(own, key_folder);
    result.ask = ask;
    return result;
}

failover::StoreAddress ClusterFacts::store() const {
    if (own.id > found.id) {
        return store_here();
    }
    failover::StoreAddress result = address_of(found, key_folder);
    result.ask = ask;
    if (own.id == found.id && !own.id.empty()) {
        const std::string& here = own.hosts.front().endpoint;
        if (!std::ranges::contains(result.endpoints, here)) {
            result.endpoints.push_back(here);
        }
    }
    return result;
}

bool ClusterFacts::sees_majority() const {
    std::size_t seen = 0;
    std::size_t expected = 0;
    for (const MemberInfo& each : members) {
        seen += each.state == MemberState::Alive ? 1 : 0;
        expected += each.state == MemberState::Left ? 0 : 1;
    }
    return 2 * seen > expected;
}

std::string ClusterFacts::state_of(const std::string& etcd_name) const {
    for (const MemberInfo& each : members) {
        if (name_in_etcd(each.name) == etcd_name) {
            return std::string(to_string(each.state));
        }
    }
    return "";
}

bool ClusterFacts::is_unreached(const std::string& etcd_name) const {
    return std::ranges::any_of(members, [&](const MemberInfo& each) {
        return name_in_etcd(each.name) == etcd_name && each.has_broken_link;
    });
}

Result<ClusterFacts> ask_for_facts(ctl::Session& session) {
    auto overview = session.listed_overview({{"omit", Document::array({"status"})}});
    if (!overview) {
        return overview.error();
    }
    const Document info = ctl::at(overview->rest(), "info");
    const auto keys = session.ask_quietly("keys", Document::value_t::object);
    if (!keys) {
        return keys.error();
    }
    ClusterFacts result;
    result.member = ctl::text_at(info, "name");
    result.configured = ctl::text_at(info, "store");
    result.key_folder = ctl::text_at(*keys, "directory");
    result.members = *std::move(overview);
    result.may_be_wrong = !ctl::text_at(info, "problem_kind").empty();
    result.clock_behind = from_seconds(number_at(info, "clock_behind_s").value_or(0));
    result.found = find_store(result.members, result.member);
    const std::string address = ctl::text_at(info, "address");
    result.self = {name_in_etcd(result.member), address.substr(0, address.rfind(':')),
                   !result.key_folder.empty()};
    if (!result.self.has_tls) {
        result.self.host = "127.0.0.1";
    }
    result.own = installation::own_store(result.member, result.self.host);
    return result;
}

}  // namespace memberd::store

#include "cli/commands/store_admin/clone.hpp"

#include <algorithm>
#include <filesystem>
#include <string_view>

#include <fmt/format.h>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "cli/terminal/session.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::store {
namespace {

std::string etcd_setting(const std::string& settings, const std::string& name) {
    for (const TextLine& line : text_lines(settings)) {
        if (line.text.starts_with(name + ": ")) {
            const std::string value = line.text.substr(name.size() + 2);
            const Document quoted = parse_json(value);
            return quoted.is_string() ? quoted.get<std::string>() : value;
        }
    }
    return "";
}

// "oak=https://10.0.0.1:7750,other0=https://[fd00::2]:7750" gives "10.0.0.1" and "[fd00::2]".
std::vector<std::string> hosts_in_urls(std::string_view urls) {
    constexpr std::string_view kBeforeHost = "://";
    std::vector<std::string> hosts;
    while (urls.contains(kBeforeHost)) {
        urls.remove_prefix(urls.find(kBeforeHost) + kBeforeHost.size());
        const std::string_view endpoint = urls.substr(0, urls.find(','));
        hosts.emplace_back(endpoint.substr(0, endpoint.rfind(':')));
    }
    return hosts;
}

bool is_host_here(const std::string& host) {
    const auto address = parse_endpoint(fmt::format("{}:{}", host, kClientPort));
    return address && (address->is_loopback() || is_among(*address, own_addresses()));
}

Admin admin_at(const std::vector<std::string>& hosts, const std::string& key_folder) {
    DiscoveredStore store;
    store.has_tls = !key_folder.empty();
    for (const std::string& host : hosts) {
        store.hosts.push_back({"", fmt::format("{}:{}", host, kClientPort)});
    }
    return Admin(address_of(store, key_folder));
}

}  // namespace

EtcdIdentity identity_in(const std::string& settings) {
    const auto own = hosts_in_urls(etcd_setting(settings, "initial-advertise-peer-urls"));
    return {etcd_setting(settings, "name"), own.empty() ? "" : own.front(),
            hosts_in_urls(etcd_setting(settings, "initial-cluster")),
            std::filesystem::path(etcd_setting(settings, "trusted-ca-file")).parent_path()};
}

std::optional<std::string> find_original(const std::string& advertised) {
    const EtcdIdentity own = identity_in(text_of_file(kSettingsFile));
    const auto is_here = [&](const std::string& host) {
        return host == advertised || is_host_here(host);
    };
    if (own.host.empty() || is_here(own.host)) {
        return std::nullopt;
    }
    // The member list has the original's present address. And another member may have got its old
    // one.
    const auto members = admin_at(own.cluster, own.key_folder).etcd_members();
    if (!members) {
        // A learner doesn't tell the member list.
        const auto health = admin_at({own.host}, own.key_folder).health();
        return health && health->is_learner ? std::optional(own.host) : std::nullopt;
    }
    for (const EtcdMember& member : *members) {
        const std::vector<std::string> hosts = hosts_in_urls(member.peer_url);
        if (member.name == own.name && !hosts.empty() && !is_here(hosts.front())) {
            const auto health = admin_at(hosts, own.key_folder).health();
            if (health && health->id == member.id) {
                return hosts.front();
            }
        }
    }
    return std::nullopt;
}

std::string clone_text(const std::string& original) {
    return fmt::format(
        "this machine is a clone of the store machine at {}, so etcd must not run here with its "
        "data. "
        "Run `memberctl setup --store` to give it a place of its own, or remove {}",
        original, kServiceFile);
}

int run_store_may_start(ctl::Session& session) {
    const auto original = find_original("");
    return original ? session.refuse(clone_text(*original)) : ctl::kExitDone;
}

}  // namespace memberd::store

#include "cli/commands/store_admin/settings.hpp"

#include <algorithm>
#include <string_view>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "cli/commands/store_admin/certificates.hpp"
#include "membership/local_api/print_json.hpp"

namespace memberd::store {
namespace {

std::string url(const StoreMachine& machine, std::string_view host, std::uint16_t port) {
    return fmt::format("{}://{}:{}", machine.has_tls ? "https" : "http", host, port);
}

// A JSON string is also one in YAML.
std::string yaml_text(const std::string& text) {
    return ascii_json(text);
}

}  // namespace

std::string StoreMachine::client_url() const {
    return url(*this, host, kClientPort);
}

std::string StoreMachine::peer_url() const {
    return url(*this, host, kPeerPort);
}

std::string name_in_etcd(std::string member) {
    std::ranges::replace_if(member, [](char c) { return c == ',' || c == '=' || c == ' '; }, '_');
    return member;
}

std::string etcd_settings(const StoreMachine& machine,
                          const std::vector<std::string>& others,
                          const std::string& id,
                          const std::string& key_folder) {
    // With TLS, etcd binds to all addresses, so it starts even if its own comes up late at boot.
    const std::string listen = !machine.has_tls                ? machine.host
                               : machine.host.starts_with('[') ? "[::]"
                                                               : "0.0.0.0";
    std::string cluster = machine.name + '=' + machine.peer_url();
    for (std::size_t i = 0; i < others.size(); ++i) {
        cluster += fmt::format(",other{}={}", i, others[i]);  // Only the URLs count.
    }
    // A new member is a learner at first, which etcd can't defragment. It gets twice the quota,
    // because one full member stops all writes.
    const std::uint64_t quota = others.empty() ? kQuotaBytes : 2 * kQuotaBytes;
    std::string result = fmt::format(
        R"(# Written by `memberctl setup --store`.
name: {}
data-dir: {}
listen-client-urls: {}
advertise-client-urls: {}
listen-peer-urls: {}
initial-advertise-peer-urls: {}
initial-cluster: {}
initial-cluster-state: {}
initial-cluster-token: {}
enable-grpc-gateway: true

# Old values are dropped after this time. `memberctl store check` returns the space to the disk.
auto-compaction-mode: periodic
auto-compaction-retention: 10m
quota-backend-bytes: {}

# Who was away first asks whether the others need a new leader. Otherwise they would lose theirs.
pre-vote: true

# etcd 3.5.1 to 3.5.19 save all who have joined as copies. Later ones notice that, but only after their start, which allows one.
max-learners: 5
)",
        yaml_text(machine.name), yaml_text(kDataFolder), url(machine, listen, kClientPort),
        machine.client_url(), url(machine, listen, kPeerPort), machine.peer_url(),
        yaml_text(cluster), others.empty() ? "new" : "existing", yaml_text(id), quota);
    if (machine.has_tls) {
        for (const std::string_view side : {"client", "peer"}) {
            result += fmt::format(
                R"(
{}-transport-security:
  client-cert-auth: true
  trusted-ca-file: {}
  cert-file: {}
  key-file: {}
)",
                side, yaml_text(CertificateFiles(key_folder).authority),
                yaml_text(kCertificateFile), yaml_text(kCertificateFile));
        }
    }
    return result;
}

std::string service_file_text(const std::string& id, bool has_tls) {
    // `hold` keeps a stopped etcd member listed for 30 days, so peers know which ones to expect.
    return fmt::format(
        R"(# Written by `memberctl setup --store`. By this, `memberctl run --active` finds the store.
service = "{}"
port = {}
unit = "{}"
hold = "30d"
tags = {{id = "{}", tls = "{}"}}
check = {{command = "memberctl store check", every = "30s"}}
)",
        kStoreService, kClientPort, kUnit, id, has_tls ? "yes" : "no");
}

}  // namespace memberd::store

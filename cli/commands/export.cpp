#include "cli/commands/export.hpp"

#include <string>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/admission.hpp"
#include "cli/commands/join_secret.hpp"
#include "cli/commands/setup_address.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/local_api/ephemeral_tag.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kExportedSeedsMax = 5;

// The seeds of a member that is alone. Until a peer has connected, the address that its agent
// advertises is a guess among the machine's networks, so the new machine must try them all.
std::vector<std::string> own_seeds(const Document& info) {
    const std::vector<Endpoint> addresses = addresses_of(info);
    const auto told = parse_endpoint(text_at(info, "address"));
    if (told && !is_among(*told, own_addresses())) {
        return {to_string(*told)};  // The operator has set `advertise`, as behind NAT.
    }
    std::vector<std::string> seeds;
    for (const Endpoint& address : addresses) {
        if (address == told || !is_only_for_guests(address)) {
            seeds.push_back(to_string(address));
        }
    }
    return seeds;
}

// The addresses of the members that are most likely to stay: permanent ones, the live ones first.
Result<std::vector<std::string>> default_seeds(Session& session, const Document& info) {
    const Result<MemberList> members = session.members();
    if (!members) {
        return members.error();
    }
    if (addresses_of(info).empty()) {
        return unreachable_agent(info);
    }
    std::vector<std::string> seeds;
    for (const MemberState state : {MemberState::Alive, MemberState::Suspect, MemberState::Dead}) {
        for (const MemberInfo& member : *members) {
            if (member.state == state && !member.tags.contains(std::string(kEphemeralTag)) &&
                seeds.size() < kExportedSeedsMax) {
                seeds.push_back(member.address);
            }
        }
    }
    if (seeds.empty()) {
        return Error{ErrorCode::Conflict,
                     "all members are ephemeral, so none of their addresses will last: name a seed "
                     "with --seed, such as a DNS name that lists the members"};
    }
    if (seeds.front() == text_at(info, "address") && count_at(at(info, "members"), "alive") == 1U) {
        const std::vector<std::string> own = own_seeds(info);
        seeds.insert(seeds.erase(seeds.begin()), own.begin(), own.end());
    }
    return seeds;
}

Status read_store_files(ClusterExport& exported) {
    if (exported.store.empty()) {
        return {};
    }
    auto address = failover::parse_store_address(exported.store);
    if (!address) {
        return address.error();
    }
    for (const auto& [name, path] : files_of(*address)) {
        const Result<std::string> text = read_file(*path);
        if (!text) {
            return Error{ErrorCode::System,
                         fmt::format("the setting store names {}, which can't be read: {}",
                                     printable(*path), text.error().text)};
        }
        exported.store_files[name] = *text;
    }
    return {};
}

}  // namespace

int run_export(Session& session) {
    const std::vector<std::string>& hosts = session.options().exports.seeds;
    const Result<Admission> own = read_admission(session, "export");
    if (!own) {
        return session.fail(own.error());
    }
    const auto seeds = hosts.empty() ? default_seeds(session, own->info) : read_seeds(hosts);
    if (!seeds) {
        return session.fail(seeds.error());
    }
    ClusterExport exported{text_at(own->info, "cluster"), *seeds, text_at(own->info, "profile"),
                           own->files, text_at(own->info, "store")};
    exported.phi_threshold =
        number_at(at(own->info, "phi"), "threshold").value_or(kPhiThresholdDefault);
    if (const Status complete = read_store_files(exported); !complete) {
        return session.fail(complete.error());
    }
    const std::string text = to_text(exported);
    if (text.size() >= kSecretBytesMax) {
        return session.refuse(
            "the files that the setting store names are too large: `setup` reads at most 1 MiB. "
            "Keep only the certificates that the lease store needs");
    }
    if (session.console().is_terminal() && !session.is_json()) {
        session.console().print_advice(
            "Keep this secret: it has the cluster's keys. Save it in a file, and run on each new "
            "machine, as root: memberctl setup --join FILE\n");
    }
    return session.print({{"cluster", exported.cluster}, {"seeds", *seeds}, {"secret", text}},
                         text + '\n');
}

}  // namespace memberd::ctl

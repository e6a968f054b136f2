#include "cli/commands/admission.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "cli/terminal/session.hpp"
#include "membership/addons/keys/files/keyring.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kAddressesMax = 16;

}  // namespace

std::vector<Endpoint> addresses_of(const Document& info) {
    std::vector<Endpoint> addresses;
    if (const auto told = parse_endpoint(text_at(info, "address")); told && !told->is_loopback()) {
        addresses.push_back(*told);
    }
    const auto bind = parse_endpoint(text_at(info, "bind"));
    if (bind && bind->is_wildcard()) {
        for (const OwnAddress& own : own_addresses()) {
            Endpoint address = own.address;
            address.port = bind->port;
            if (can_be_reached(address) && (address.is_ipv4() || !bind->is_ipv4()) &&
                !std::ranges::contains(addresses, address)) {
                addresses.push_back(address);
            }
        }
    }
    std::ranges::stable_partition(addresses,
                                  [](const Endpoint& each) { return !is_only_for_guests(each); });
    addresses.resize(std::min(addresses.size(), kAddressesMax));
    return addresses;
}

Result<Admission> read_admission(Session& session, std::string_view secret) {
    const Result<Document> info = session.ask("info", Document::value_t::object);
    const Result<Document> present =
        info ? session.ask("keys", Document::value_t::object) : info.error();
    if (!present) {
        return present.error();
    }
    const std::string folder = text_at(*present, "directory");
    if (folder.empty()) {
        return Error{
            ErrorCode::Conflict,
            fmt::format("this cluster uses no encryption keys, so a new machine needs no {}. "
                        "On the new machine, run: memberctl setup --insecure --join {}",
                        secret, text_at(*info, "address"))};
    }
    const Result<ClusterKeys> keys = load_keys(folder);
    Result<KeyFolder> files = keys ? read_key_folder(folder) : keys.error();
    if (!files) {
        return files.error();
    }
    if (const Result<UsableKeys> usable = load_usable_keys(folder); usable && usable->next) {
        const std::vector<std::uint32_t> ids = usable->keyring().keys_for_invitation();
        std::erase_if(*files, [&ids](const auto& file) {
            const auto id = parse_key_id(file.first.substr(0, file.first.rfind(".key")));
            return id && !has_key_id(ids, *id);
        });
        (*files)["in-use"] = key_id_text(ids.front()) + '\n';
    }
    return Admission{*info, keys->current().public_key, *std::move(files)};
}

Error unreachable_agent(const Document& info) {
    return {ErrorCode::Conflict, "no other machine can reach this agent: it listens on " +
                                     text_at(info, "bind") +
                                     ". To change that, run: memberctl setup"};
}

}  // namespace memberd::ctl

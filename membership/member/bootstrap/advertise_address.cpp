#include "membership/member/bootstrap/advertise_address.hpp"

#include <algorithm>
#include <iterator>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/codec.hpp"
#include "gossip/wire/metadata.hpp"
#include "membership/config/config.hpp"

namespace memberd {
namespace {

// To choose its advertised address, the agent looks up the routes to at most this many members;
// more would rarely show another network.
constexpr std::size_t kOthersMax = 8;
constexpr std::size_t kSavedAddressesMax = 8;

}  // namespace

AdvertiseAddress::AdvertiseAddress(AgentCore& core, OwnMetadata& metadata)
    : core_(core),
      metadata_(metadata),
      cluster_hash_(static_cast<std::uint32_t>(name_key(core.config.cluster))) {}

bool AdvertiseAddress::follow_machine(std::vector<OwnAddress> present) {
    if (present.empty()) {
        return false;  // The kernel gave no answer: even a machine without a network has localhost.
    }
    const auto before = std::exchange(present_, ranks_.apply(std::move(present)));
    const Endpoint& bind = core_.config.bind;
    const bool is_lost = !bind.is_wildcard() && !is_on_machine(bind);
    core_.lost_address = is_lost ? ip_text(bind) : "";
    if (!core_.config.is_advertise_found || core_.is_stopping) {
        return false;
    }
    std::vector<OwnAddress> gained = present_;
    std::erase_if(gained, [&](const OwnAddress& each) {
        return before.empty() || is_among(each.address, before);
    });
    if (const auto returned = returned_address(gained)) {
        is_guess_ = false;
        return announce(returned);
    }
    const Endpoint own = core_.address();
    is_guess_ = is_guess_ || !is_on_machine(own);
    if (!is_on_machine(own) || !metadata_.problem().empty()) {
        return announce(guess());
    }
    // A member that has never had a peer on another machine has saved no address to return to.
    if (is_guess_ && !gained.empty() && !own.is_loopback()) {
        if (const auto address = guess(); address && is_among(*address, gained)) {
            return announce(address);
        }
    }
    return announce(better_address(own, present_));
}

std::optional<Endpoint> AdvertiseAddress::guess() const {
    const std::vector<Endpoint> others = other_members();
    if (!others.empty()) {
        return towards(others);
    }
    std::vector<Endpoint> addresses;
    std::ranges::transform(present_, std::back_inserter(addresses),
                           [](const OwnAddress& each) { return each.address; });
    return global_address(addresses, core_.config.bind);
}

std::optional<Endpoint> AdvertiseAddress::returned_address(
    std::span<const OwnAddress> gained) const {
    for (const Endpoint& former : core_.saved.addresses) {
        const bool is_heard = former.is_ipv4() || !core_.config.bind.is_ipv4();
        if (!is_heard || !can_be_reached(former) || !is_on_machine(former) ||
            better_address(former, present_)) {
            continue;
        }
        if (is_among(former, gained)) {
            return former;
        }
        if (former.ip == core_.address().ip) {
            break;
        }
        // The first member whose link is back is reached by no peer there, and gives up the address
        // again. It returns when its peers have.
        if (const auto way = is_guess_ ? std::nullopt : towards(other_members());
            way && way->ip == former.ip) {
            return former;
        }
    }
    return std::nullopt;
}

void AdvertiseAddress::prepare_for(std::span<const Endpoint> seeds) {
    if (is_guess_ && core_.config.is_advertise_found) {
        announce(towards(seeds));
    }
}

// Replaces a guessed advertised address by the local address that leads to the message's sender.
// Any member's message will do, not only a seed's answer: after a restart, the cluster's first
// member has no seed to ask, and is contacted by the other members.
void AdvertiseAddress::hear(const Received& message) {
    Message content;
    if (!is_guess_ || !core_.config.is_advertise_found || message.peer == Endpoint() ||
        is_on_machine(message.peer) || decode(message.bytes, content) != DecodeStatus::Ok) {
        return;
    }
    // A refusal counts too, because a seed refuses a member that it can't reach at a wrong guess.
    const auto* const refusal = std::get_if<Refuse>(&content.body);
    if (refusal != nullptr ? refusal->cluster != core_.config.cluster
                           : content.envelope.cluster != cluster_hash_) {
        return;
    }
    if (const auto shown = towards({&message.peer, 1})) {
        is_guess_ = false;
        // An operator may have moved the cluster to another of the machine's networks.
        const auto is_outdated = [&](const Endpoint& former) {
            return former.ip != shown->ip && is_on_machine(former);
        };
        core_.must_save = std::erase_if(core_.saved.addresses, is_outdated) > 0 || core_.must_save;
        announce(shown);
    }
}

void AdvertiseAddress::warn_if_open_to_internet(const Received& message,
                                                std::span<const Change> changes) {
    if (!must_warn_if_open_ || core_.config.keys || core_.config.bind.is_loopback()) {
        return;
    }
    for (const Change& change : changes) {
        const Endpoint& told = core_.pool[change.metadata].endpoint;
        const Endpoint& from = is_public(told) ? told : message.peer;
        if (change.is_new && !is_gone(change.claim.state) && is_public(from)) {
            must_warn_if_open_ = false;
            core_.log->warn(
                "{} has joined from {}, a public address. {} has no encryption keys, so any host "
                "that reaches its port {} can join, and read and change what the cluster knows: "
                "set {}keys",
                core_.pool[change.metadata].name(), ip_text(from), core_.config.name,
                core_.config.bind.port, core_.config.wording.flag);
            return;
        }
    }
}

void AdvertiseAddress::on_change(const Change& change) const {
    const bool has_told = change.kind == ChangeKind::Updated || change.is_new;
    const std::string_view name = core_.pool[change.metadata].name();
    const Endpoint& told = core_.pool[change.metadata].endpoint;
    if (has_told && !is_gone(change.claim.state) && name != core_.config.name && leads_here(told)) {
        core_.log->error(
            "{} says that others reach it at {}, but that is an address of {}, {}: in the "
            "configuration of {}, set {} or advertise to another address",
            name, to_string(told), core_.config.wording.self, core_.config.name, name,
            core_.config.wording.bind_setting);
    }
}

bool AdvertiseAddress::leads_here(const Endpoint& endpoint) const {
    const Endpoint& bind = core_.config.bind;
    const Endpoint own = core_.address();
    const bool is_heard =
        bind.is_wildcard() ? is_on_machine(endpoint) : endpoint.ip == core_.config.bind.ip;
    return endpoint == own ||
           (is_heard && endpoint.port == (bind.port == 0 ? own.port : bind.port));
}

std::string AdvertiseAddress::obstacle_to(const Endpoint& endpoint) const {
    const Endpoint own = core_.address();
    if (!own.is_loopback() || present_.empty() || is_on_machine(endpoint)) {
        return "";
    }
    // On Debian, a machine's own name stands for 127.0.1.1.
    return fmt::format(
        "other machines can't reach {} at {}: {}", core_.config.wording.self, ip_text(own),
        core_.config.advertise ? "set advertise to an address of this machine that they reach"
                               : fmt::format("set {} to \"0.0.0.0:{}\" for all addresses of this "
                                             "machine, or name one of them",
                                             core_.config.wording.bind_setting, own.port));
}

bool AdvertiseAddress::is_on_machine(const Endpoint& address) const {
    return is_among(address, present_);
}

std::optional<Endpoint> AdvertiseAddress::towards(std::span<const Endpoint> others) const {
    std::vector<Endpoint> elsewhere;
    std::ranges::copy_if(others, std::back_inserter(elsewhere),
                         [this](const Endpoint& each) { return !is_on_machine(each); });
    const auto way = address_for(elsewhere, present_);
    return way ? std::optional(way->address) : std::nullopt;
}

std::vector<Endpoint> AdvertiseAddress::other_members() const {
    std::vector<Endpoint> others;
    for (const auto& [name, member] : core_.recorder.view().members()) {
        const auto address = parse_endpoint(member.address);
        if (member.is_on_ring() && name != core_.config.name && address) {
            others.push_back(*address);
        }
        if (others.size() == kOthersMax) {
            break;
        }
    }
    return others;
}

bool AdvertiseAddress::announce(const std::optional<Endpoint>& address) {
    if (!address) {
        return false;
    }
    Endpoint with_port = *address;
    with_port.port = core_.address().port;
    const bool has_moved = metadata_.move_to(with_port);
    remember();
    return has_moved;
}

void AdvertiseAddress::remember() {
    const Endpoint own = core_.address();
    std::vector<Endpoint>& saved = core_.saved.addresses;
    if (is_guess_ || (!saved.empty() && saved.back() == own)) {
        return;
    }
    // After a return, the addresses that have stood in for this one are forgotten.
    const auto is_own = [&own](const Endpoint& each) { return each.ip == own.ip; };
    saved.erase(std::ranges::find_if(saved, is_own), saved.end());
    saved.push_back(own);
    if (saved.size() > kSavedAddressesMax) {
        saved.erase(saved.begin());
    }
    core_.must_save = true;
}

}  // namespace memberd

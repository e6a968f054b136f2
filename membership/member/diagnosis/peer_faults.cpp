#include "membership/member/diagnosis/peer_faults.hpp"

#include <algorithm>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/codec.hpp"

namespace memberd {
namespace {

// Discards and refusals stay a fault for this long after the last one. That bridges the pauses
// between a peer's syncs, and between the starts of a refused agent.
constexpr Duration kPeerFaultLasts = std::chrono::minutes(1);
constexpr std::uint64_t kRepeatedDiscards = 3;
// Bounds the memory and the lines of the log, for each kind of fault.
constexpr std::size_t kPeerFaultsMax = 64;
constexpr std::size_t kRefusedNamesAnnouncedMax = 3;
constexpr std::string_view kFirstFindingsTag = "memberd-findings-1";

}  // namespace

void PeerFaults::on_malformed(const Received& message) {
    const std::optional<Envelope> envelope = decode_envelope(message.bytes);
    if (!envelope || envelope->name == core_.config.name ||
        envelope->cluster != static_cast<std::uint32_t>(name_key(core_.config.cluster))) {
        return;
    }
    const std::string name(envelope->name);
    const std::optional<MemberView> member = core_.engine.find(name);
    // A seed is unknown for as long as its welcome is discarded, but this member has dialled it.
    const bool is_answer = !is_request(message.reply_token);
    if ((!member && !is_answer) ||
        (discards_.size() >= kPeerFaultsMax && !discards_.contains(name))) {
        return;
    }
    Discards& discards = discards_[name];
    discards.address = member ? core_.pool[member->metadata].endpoint : message.peer;
    discards.last_at = core_.now;
    if (++discards.count == kRepeatedDiscards) {
        core_.log->warn(
            "{} discards malformed messages from {} at {}, so it may miss members and services",
            core_.config.wording.self, name, to_string(discards.address));
    }
}

void PeerFaults::on_name_refused(const Notice& notice) {
    const std::optional<MemberView> member = core_.engine.find(notice.member);
    if (!member) {
        return;
    }
    const RefusedName refusal{notice.member, core_.pool[member->metadata].endpoint, notice.peer,
                              core_.now};
    // The two machines swap their roles if the holder reboots.
    const auto known = std::ranges::find_if(refused_names_, [&](const RefusedName& one) {
        return one.name == refusal.name &&
               (one.refused == refusal.refused || one.refused == refusal.holder);
    });
    if (known != refused_names_.end()) {
        *known = refusal;
    } else if (refused_names_.size() < kPeerFaultsMax) {
        refused_names_.push_back(refusal);
        core_.log->warn("two machines have the name {}: the member at {}, and a refused one at {}",
                        refusal.name, to_string(refusal.holder), to_string(refusal.refused));
    }
}

void PeerFaults::tick() {
    end_old_faults();
    log_unsynced_peers();
    if (core_.is_in_program) {
        announce_without_agent();
    }
}

void PeerFaults::end_old_faults() {
    const Instant oldest = core_.now - kPeerFaultLasts;
    for (const auto& [name, discards] : discards_) {
        if (discards.last_at <= oldest && discards.count >= kRepeatedDiscards) {
            core_.log->info("{} at {} has sent no malformed message for a minute, after {} in all",
                            name, to_string(discards.address), discards.count);
        }
    }
    for (const RefusedName& one : refused_names_) {
        if (one.last_at <= oldest) {
            core_.log->info("the machine at {} wasn't refused the name {} for a minute",
                            to_string(one.refused), one.name);
        }
    }
    std::erase_if(discards_, [oldest](const auto& one) { return one.second.last_at <= oldest; });
    std::erase_if(refused_names_, [oldest](const auto& one) { return one.last_at <= oldest; });
}

void PeerFaults::log_unsynced_peers() {
    std::set<std::string> peers;
    for (const auto& [peer, member] : core_.engine.unsynced_records(core_.now)) {
        if (peers.insert(peer).second && !unsynced_peers_.contains(peer)) {
            core_.log->warn("anti-entropy fails: syncs with {} don't repair the record of {}", peer,
                            member.empty() ? "an unknown member" : member);
        }
    }
    for (const std::string& peer : unsynced_peers_) {
        if (!peers.contains(peer)) {
            core_.log->info("syncs with {} no longer find a lasting difference", peer);
        }
    }
    unsynced_peers_ = std::move(peers);
}

// An agent announces the findings with the rest of its status. An embedded member has no status, so
// it announces the first finding here, which always fits into one tag.
void PeerFaults::announce_without_agent() {
    TagList tags;
    if (!refused_names_.empty()) {
        tags.emplace_back(kFirstFindingsTag, '[' + findings().front().dump(-1, ' ', true) + ']');
    }
    // New metadata would refute the death of a member that must wait before it rejoins.
    if (!core_.engine.is_held_back() && !metadata_.returns_at()) {
        metadata_.set_status_omitted(!metadata_.has_own_tags(kFirstFindingsTag, tags) &&
                                     !metadata_.set_own_tags(kFirstFindingsTag, tags));
    }
}

Document PeerFaults::findings() const {
    Document list = Document::array();
    for (const RefusedName& one : refused_names_) {
        if (list.size() < kRefusedNamesAnnouncedMax) {
            list.push_back(Document::array({kNameTakenFinding, one.name,
                                            to_string(one.holder) + ' ' + to_string(one.refused)}));
        }
    }
    return list;
}

void PeerFaults::add_to(Document& info) const {
    Document unreadable = Document::array();
    for (const auto& [name, discards] : discards_) {
        if (discards.count >= kRepeatedDiscards) {
            unreadable.push_back({{"peer", name}, {"address", to_string(discards.address)}});
        }
    }
    info["unreadable_peers"] = std::move(unreadable);
    Document unsynced = Document::array();
    for (const auto& [peer, member] : core_.engine.unsynced_records(core_.now)) {
        unsynced.push_back({{"peer", peer}, {"member", member}});
    }
    info["unsynced_records"] = std::move(unsynced);
}

}  // namespace memberd

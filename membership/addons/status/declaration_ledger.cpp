#include "membership/addons/status/declaration_ledger.hpp"

#include <algorithm>
#include <cstdint>

#include <nlohmann/json.hpp>

#include "membership/addons/status/status_index.hpp"
#include "membership/config/json_shape.hpp"
#include "membership/local_api/ephemeral_tag.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_protocol.hpp"

namespace memberd {
namespace {

std::uint64_t version_after(const Declaration* before, WallTime now) {
    const auto now_ms =
        static_cast<std::uint64_t>(std::max<std::int64_t>(1, unix_milliseconds(now)));
    return before == nullptr ? now_ms : std::max(before->version + 1, now_ms);
}

// False if the member's tags may have no room for its declaration. Its `cause` says so only while
// it is alive, and has no other trouble.
bool announces_all(const MemberInfo& member) {
    const auto is_crowded = [](const MemberFinding& found) {
        return found.kind == finding::kCrowded;
    };
    return member.state == MemberState::Alive && member.cause.empty() &&
           std::ranges::none_of(findings_in_tags(member.tags), is_crowded);
}

}  // namespace

std::optional<DeclarationLedger::Saved> DeclarationLedger::Saved::parse(std::string_view text) {
    const JsonShape shape(R"({"cluster": "", "?name": "", "?address": "", "?accounted": [""],
        "declarations": [{"member": "", "version": 0, "services": [""], "?failover": [""],
            "?store": "", "?maintenance": true, "?maintenance_ends": 0, "?ephemeral": true,
            "?supersedes": 0}]})");
    const Document document = parse_json(text);
    if (!shape.fits(document)) {
        return std::nullopt;
    }
    Saved saved;
    saved.cluster = text_at(document, "cluster");
    saved.name = text_at(document, "name");
    saved.address = text_at(document, "address");
    for (const std::string& address : texts_of(at(document, "accounted"))) {
        if (const auto peer = parse_endpoint(address)) {
            saved.accounted.push_back(*peer);
        }
    }
    for (const Document& entry : array_at(document, "declarations")) {
        const std::string member = text_at(entry, "member");
        saved.declarations.set(member, declaration_in(entry));
        if (const auto version = count_at(entry, "supersedes")) {
            saved.superseded.set(member, *version);
        }
    }
    return saved;
}

void DeclarationLedger::restore(const Saved& saved, const IsOwnAddress& is_own_address) {
    if (saved.cluster != cluster_) {
        return;
    }
    for (const auto& [member, declaration] : saved.declarations) {
        set(member, declaration);
        if (const std::uint64_t* const version = saved.superseded.get(member)) {
            superseded_.set(member, *version);
        }
    }
    accounted_.insert_range(saved.accounted);
    unlisted_.insert_range(saved.accounted);
    const Declaration* const former = find(saved.name);
    const auto address = saved.address_of_other_name(self_);
    if (former != nullptr && !former->is_empty() && address && is_own_address(*address)) {
        // The machine was renamed, so its old name must not count as absent. The tombstone ends
        // only the saved version: a clone may have got the address of an original that has declared
        // more.
        set(saved.name, {former->version + 1});
    }
}

std::string DeclarationLedger::Saved::text() const {
    Document peers = Document::array();
    for (const Endpoint& peer : accounted) {
        peers.push_back(to_string(peer));
    }
    // One entry at a time, because a document of all would take many times the memory of the text.
    std::string whole = compact_text({{"cluster", cluster},
                                      {"name", name},
                                      {"address", address},
                                      {"accounted", std::move(peers)},
                                      {"declarations", Document::array()}});
    whole.resize(whole.size() - std::string_view("]}").size());
    for (const auto& [member, declaration] : declarations) {
        Document entry = to_document(declaration);
        entry["member"] = member;
        if (const std::uint64_t* const version = superseded.get(member)) {
            entry["supersedes"] = *version;
        }
        whole += (whole.back() == '[' ? "" : ",") + compact_text(entry);
    }
    return whole + "]}\n";
}

std::optional<DeclarationLedger::Saved> DeclarationLedger::take_unsaved() {
    if (std::exchange(unsaved_, Unsaved::Nothing) == Unsaved::Nothing) {
        return std::nullopt;
    }
    return Saved{cluster_,      self_,      address_, {accounted_.begin(), accounted_.end()},
                 declarations_, superseded_};
}

void DeclarationLedger::set_address(const std::string& address) {
    if (std::exchange(address_, address) != address) {
        note_change(Unsaved::Other);
    }
}

void DeclarationLedger::account_for(const SharedMembers& members,
                                    const std::vector<Endpoint>& saved_peers) {
    const Seen before = std::exchange(counted_, {members, declarations_});
    std::set<Endpoint> touched;
    for (const std::string& name :
         changed_names(before.members, before.declarations, members, declarations_)) {
        count_address(before, name, -1, touched);
        count_address(counted_, name, 1, touched);
    }
    const auto set_accounted = [this](const Endpoint& address, bool is_accounted) {
        if (is_accounted ? accounted_.insert(address).second : accounted_.erase(address) > 0) {
            note_change(Unsaved::Churn);  // A permanent member's declaration has changed with it.
        }
    };
    for (const Endpoint& address : touched) {
        const AddressUsers users = address_users_[address];
        if (users.accounted > 0 || users.others > 0) {
            set_accounted(address, users.accounted > 0);
            unlisted_.erase(address);
            continue;
        }
        address_users_.erase(address);
        if (accounted_.contains(address)) {
            unlisted_.insert(address);
        }
    }
    std::erase_if(unlisted_, [&](const Endpoint& address) {
        const bool stays = std::ranges::contains(saved_peers, address);
        set_accounted(address, stays);
        return !stays;
    });
}

void DeclarationLedger::count_address(const Seen& seen,
                                      const std::string& name,
                                      int step,
                                      std::set<Endpoint>& touched) {
    const MemberInfo* const member = name == self_ ? nullptr : seen.members.get(name);
    const auto address = member == nullptr ? std::nullopt : parse_endpoint(member->address);
    if (!address) {
        return;
    }
    touched.insert(*address);
    const Declaration* const known = seen.declarations.get(name);
    if (member->tags.contains(kEphemeralTag) || (known != nullptr && !known->is_empty())) {
        address_users_[*address].accounted += step;
    } else if (member->is_on_ring()) {
        address_users_[*address].others += step;
    }
}

void DeclarationLedger::declare(Declaration own, WallTime now, bool is_new_run) {
    const Declaration* const before = find(self_);
    if (before == nullptr && own.is_empty()) {
        return;
    }
    own.is_in_maintenance = own.is_in_maintenance && !own.is_empty();
    own.maintenance_ends = own.is_in_maintenance ? own.maintenance_ends : 0;
    own.version = before == nullptr ? 0 : before->version;
    // A restarted agent raises the version of its declaration (what should run here) even if that
    // is unchanged, to override any tombstone from `memberctl forget`.
    if (before == nullptr || own != *before || is_new_run) {
        own.version = version_after(before, now);
        set(self_, std::move(own));
    }
}

void DeclarationLedger::read(const SharedMembers& members) {
    for (const std::string& name :
         changed_names(read_.members, read_.declarations, members, declarations_)) {
        if (const MemberInfo* const member = members.get(name);
            member != nullptr && name != self_) {
            read(*member);
        }
    }
    read_ = {members, declarations_};
}

void DeclarationLedger::read(const MemberInfo& member) {
    const Declaration* const known = find(member.name);
    if (known != nullptr && has_declaration(member.tags, known->version)) {
        return;
    }
    const Document announced = document_in_pieces(kDeclaresTag, member.tags);
    if (!announced.is_null() && member.is_on_ring()) {
        set(member.name, declaration_in(announced));
    } else if (!announced.is_null()) {
        adopt(member.name, declaration_in(announced));
    } else if (known != nullptr && !known->is_empty() && announces_all(member)) {
        // A live member that no longer declares its services was rebuilt, so a tombstone replaces
        // its declaration. Versions are times in ms, generations in seconds.
        set(member.name, {std::max(known->version + 1, member.generation * 1000)});
    }
}

void DeclarationLedger::adopt(const std::string& member, Declaration declaration) {
    const Declaration* const known = find(member);
    const auto order = [](const Declaration& one) {
        return std::pair(one.version, one.is_empty());
    };
    if (member != self_ && (known == nullptr || order(declaration) > order(*known))) {
        set(member, std::move(declaration));
    }
}

bool DeclarationLedger::forget(const std::string& member, WallTime now) {
    const Declaration* const known = find(member);
    if (known == nullptr || known->is_empty()) {
        return false;
    }
    set(member, {version_after(known, now)});
    return true;
}

void DeclarationLedger::set_aside(const std::string& member) {
    if (const Declaration* const known = find(member); known != nullptr && known->is_ephemeral) {
        adopt(member + '@' + std::to_string(known->version), *known);
    }
}

void DeclarationLedger::drop(const std::string& member) {
    if (const Declaration* const known = find(member)) {
        note_change(known->is_ephemeral ? Unsaved::Churn : Unsaved::Other);
        tombstones_.erase({known->version, member});
        declarations_.erase(member);
    }
    if (const std::uint64_t* const version = superseded_.get(member)) {
        // The saved file leads to the same tombstone, so this needs no earlier save.
        const Unsaved before = std::max(unsaved_, Unsaved::Churn);
        set(member, {*version});
        unsaved_ = before;
    }
}

const Declaration* DeclarationLedger::find(std::string_view member) const {
    return declarations_.get(member);
}

void DeclarationLedger::set(const std::string& member, Declaration declaration) {
    const Declaration* const known = find(member);
    if (member.empty() || (known != nullptr && *known == declaration) ||
        (known == nullptr && member != self_ && is_full())) {
        return;
    }
    if (known != nullptr) {
        tombstones_.erase({known->version, member});
    }
    if (!declaration.is_ephemeral) {
        superseded_.erase(member);
    } else if (known != nullptr && !known->is_ephemeral) {
        const std::uint64_t tombstone = known->version + (known->is_empty() ? 0 : 1);
        // With a wrong clock, it would also end the ephemeral declaration on other agents.
        if (tombstone < declaration.version) {
            superseded_.set(member, tombstone);
        }
    }
    if (declaration.is_empty() && member != self_) {
        tombstones_.emplace(declaration.version, member);
    }
    // Gossip can't correct the services of a member that is forgotten since, so they aren't churn.
    const bool is_churn =
        member != self_ && declaration.is_ephemeral &&
        (known == nullptr || (known->is_ephemeral && known->services == declaration.services &&
                              known->failover == declaration.failover));
    note_change(is_churn ? Unsaved::Churn : Unsaved::Other);
    declarations_.set(member, std::move(declaration));
    if (tombstones_.size() > kTombstonesMax) {
        drop(std::string(tombstones_.begin()->second));
    }
}

}  // namespace memberd

#include "membership/addons/status/status_keeper.hpp"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/addons/status/service_status.hpp"
#include "membership/addons/status/store_status.hpp"
#include "membership/local_api/ephemeral_tag.hpp"
#include "membership/local_protocol.hpp"

namespace memberd {
namespace {

// How long the agent remembers the outage of a service that no member's service files declare.
constexpr Duration kUnservedFor = std::chrono::hours(24);
// An outage that an agent finds this soon after its start is taken to predate the start.
constexpr Duration kStartupWindow = std::chrono::seconds(3);
// After `memberctl forget`, the agent gossips the tombstone of the member's declared services for
// this long, and later only while another agent spreads an older version.
constexpr Duration kForgetRelayedFor = std::chrono::seconds(30);
// While a driver's standby is no candidate, the data may lack a copy. Its supervisor's last report
// counts for 3 s, so this is a fault after 5 s, like an unfit standby.
constexpr Duration kReplicaGapMax = std::chrono::seconds(2);

std::string relay_key(const std::string& member, const Declaration& declaration) {
    return fmt::format("{}/{}", declaration.version, member);
}

std::string relay_key(const std::string& member, const std::string& crashed) {
    return fmt::format("crashed/{}/{}", crashed, member);
}

// A lease holder stays reported as unreachable for this long after it was last seen dead, unless it
// answers a ping. One that can send but not receive refutes its death again and again, which would
// make the report flicker.
constexpr Duration kHolderNamedFor = std::chrono::seconds(15);

// Drops the names that don't fit into `room`. Returns false if there were any.
bool keep_what_fits(std::vector<std::string>& names, std::size_t& room) {
    for (std::size_t i = 0; i < names.size(); ++i) {
        const std::size_t size = compact_text(names[i]).size() + 1;
        if (size > room) {
            names.resize(i);
            return false;
        }
        room -= size;
    }
    return true;
}

void add_findings(const std::vector<MemberFinding>& findings, TagList& tags) {
    Document list = Document::array();
    std::size_t bytes = 0;
    for (const MemberFinding& one : findings) {
        Document document = to_document(one);
        bytes += compact_text(document).size() + 1;
        if (bytes > StatusKeeper::kFindingsBytesMax) {
            list.push_back(to_document(MemberFinding{finding::kCrowded}));
            break;
        }
        list.push_back(std::move(document));
    }
    if (!list.empty()) {
        add_pieces(kFindingsTag, list, tags);
    }
}

}  // namespace

StatusKeeper::StatusKeeper(const std::string& self, std::string cluster, Instant now)
    : self_(self),
      started_at_(now),
      ledger_(self, std::move(cluster)),
      relays_(self) {}

void StatusKeeper::restore(const DeclarationLedger::Saved& saved,
                           const DeclarationLedger::IsOwnAddress& is_own_address) {
    ledger_.restore(saved, is_own_address);
}

void StatusKeeper::observe(const std::shared_ptr<const SharedView>& view, const Moment& now) {
    if (view == view_ && ledger_.all().is_same(*losses_.expected->declared)) {
        return;
    }
    const std::shared_ptr<const SharedView> earlier = std::exchange(view_, view);
    const SharedMembers before = earlier ? earlier->members() : SharedMembers();
    const SharedMembers& members = view->members();
    Expectations expected = *losses_.expected;
    if (earlier) {
        LostServices lost = *losses_.lost;
        note_lost_services(*earlier, *view, lost);
        losses_.lost = std::make_shared<const LostServices>(std::move(lost));
    }
    // An autoscaler reuses names, so a member that returns may be a machine with other services.
    for (const std::string& name : expected.last_of_service) {
        const MemberInfo* const member = members.get(name);
        if (member != nullptr && member->is_on_ring()) {
            ledger_.set_aside(name);
        }
    }
    ledger_.read(members);
    merge_relays(before, expected.crashes);
    expected.declared = std::make_shared<const Declarations>(ledger_.all());
    note_unserved(index_.update(members, ledger_.all(), *losses_.lost), now.at);
    note_crashes(before, expected.crashes);
    expected.last_of_service = last_of_service(index_, expected.crashes);
    const bool has_quorum =
        store_status(index_.store_members(), *losses_.lost, index_.store_declarations()).may_work();
    if ((!std::exchange(has_quorum_, has_quorum) || !has_quorum) &&
        now.at >= started_at_ + kStartupWindow) {
        expected.quorum_lost_at = now.at;
    }
    losses_.expected = std::make_shared<const Expectations>(std::move(expected));
}

void StatusKeeper::merge_relays(const SharedMembers& before, CrashedServices& crashes) {
    const SharedMembers& members = view_->members();
    members.for_each_change(
        before, [this](const std::string& carrier, const auto*, const MemberInfo* member) {
            Document items = carrier != self_ && member != nullptr && member->is_on_ring()
                                 ? document_in_pieces(kRelaysTag, member->tags)
                                 : Document();
            if (items.is_array()) {
                relayed_[carrier] = std::move(items);
            } else {
                relayed_.erase(carrier);
            }
        });
    carriers_.clear();
    std::vector<std::pair<std::string, std::uint64_t>> versions;
    for (const auto& [carrier, items] : relayed_) {
        for (const Document& item : items) {
            const std::string name = text_at(item, "member");
            const MemberInfo* const subject = members.get(name);
            if (subject != nullptr && subject->is_on_ring()) {
                continue;
            }
            if (const std::string crashed = text_at(item, "crashed"); !crashed.empty()) {
                carriers_.emplace(relay_key(name, crashed), carrier);
                if (subject != nullptr && subject->state == MemberState::Dead) {
                    crashes[crashed].set(name, {});
                }
                continue;
            }
            Declaration declaration = declaration_in(item);
            carriers_.emplace(relay_key(name, declaration), carrier);
            versions.emplace_back(name, declaration.version);
            ledger_.adopt(name, std::move(declaration));
        }
    }
    outdated_.clear();
    for (const auto& [name, version] : versions) {
        if (const Declaration* const known = ledger_.find(name);
            known != nullptr && known->version > version) {
            outdated_.insert(name);
        }
    }
}

// Records a member's crash as the cause of its services' outages, until they are served again.
void StatusKeeper::note_crashes(const SharedMembers& before, CrashedServices& crashes) const {
    const auto note = [&crashes](const std::string& name, const MemberInfo* known,
                                 const MemberInfo* member) {
        const bool is_dead = member != nullptr && member->state == MemberState::Dead;
        if (known != nullptr && known->state == MemberState::Dead && !is_dead) {
            for (auto& [service, names] : crashes) {
                names.erase(name);
            }
        }
        if (known == nullptr || !known->is_on_ring() || !is_dead) {
            return;
        }
        for (const ServiceInstance& instance : known->services) {
            if (instance.state != ServiceState::Draining && instance.state != ServiceState::Ended) {
                crashes[instance.service].set(name, {});
            }
        }
        for (const FailureTag& failure : status_tags_in(known->tags).failures) {
            crashes[failure.service].set(name, {});
        }
    };
    view_->members().for_each_change(before, note);
    std::erase_if(crashes, [this](const auto& entry) {
        return entry.second.empty() || served_.contains(entry.first);
    });
}

// Updates `served_` and the times of outages, for the services that a change may have affected.
void StatusKeeper::note_unserved(StatusIndex::Services touched, Instant now) {
    MissingServices unserved = *losses_.unserved;
    std::erase_if(unserved, [&](const auto& entry) {
        const bool is_old =
            now - entry.second >= kUnservedFor && !index_.declared().contains(entry.first);
        if (is_old) {
            touched.insert(entry.first);  // A member may still wait for its lease.
        }
        return is_old;
    });
    for (const std::string& service : touched) {
        if (index_.served().contains(service)) {
            served_.insert(service);
            unserved.erase(service);
            continue;
        }
        const bool was_served = served_.erase(service) > 0;
        const bool is_declared = index_.declared().contains(service);
        // Backdate the outages that a starting agent finds by the grace period kTransitionMax.
        // Otherwise each restart of the agent would hide them for that long.
        const bool is_backdated = is_declared && !was_served && now < started_at_ + kStartupWindow;
        if (was_served || is_declared || index_.awaited().contains(service)) {
            unserved.emplace(service, is_backdated ? now - kTransitionMax : now);
        }
    }
    losses_.unserved = std::make_shared<const MissingServices>(std::move(unserved));
}

void StatusKeeper::set_key_mismatches(std::vector<KeyMismatch> mismatches) {
    if (mismatches != losses_.expected->key_mismatches) {
        Expectations expected = *losses_.expected;
        expected.key_mismatches = std::move(mismatches);
        losses_.expected = std::make_shared<const Expectations>(std::move(expected));
    }
}

void StatusKeeper::set_cordoned(std::set<std::string> members) {
    if (members != losses_.expected->cordoned) {
        Expectations expected = *losses_.expected;
        expected.cordoned = std::move(members);
        losses_.expected = std::make_shared<const Expectations>(std::move(expected));
    }
}

std::vector<std::string> StatusKeeper::expire_ephemeral(const Moment& now) {
    const std::set<std::string>& last = losses_.expected->last_of_service;
    std::vector<std::string> unlisted;
    for (const auto& [name, declaration] : index_.of_absent()) {
        if (declaration.is_ephemeral && view_->find(name) == nullptr && !last.contains(name)) {
            unlisted.push_back(name);
        }
    }
    if (!unlisted.empty() && may_forget_members(*view_, now.wall)) {
        for (const std::string& name : unlisted) {
            ledger_.drop(name);
        }
    }
    std::vector<std::string> due = ephemeral_timers_.due(now, *view_);
    std::erase_if(due, [&](const auto& name) { return name == self_ || last.contains(name); });
    return due;
}

Relays::Wanted StatusKeeper::wanted_relays(Instant now) const {
    Relays::Wanted wanted;
    for (const auto& [name, declaration] : index_.of_absent()) {
        const MemberInfo* const member = view_->find(name);
        if (name == self_ ||
            (declaration.is_ephemeral && !losses_.expected->last_of_service.contains(name))) {
            continue;
        }
        // Gossip an absent member's declared services for it only if new agents can't get them
        // otherwise: anti-entropy carries the metadata of dead members, not of those that left.
        const bool is_in_metadata = member != nullptr && member->state == MemberState::Dead &&
                                    has_declaration(member->tags, declaration.version);
        const auto forgotten = forgotten_.find(name);
        const bool is_urgent =
            forgotten != forgotten_.end() && now < forgotten->second + kForgetRelayedFor;
        if (is_urgent || outdated_.contains(name) || (!declaration.is_empty() && !is_in_metadata)) {
            Document document = to_document(declaration);
            document["member"] = name;
            wanted[relay_key(name, declaration)] = {std::move(document), is_urgent};
        }
    }
    for (const auto& [service, names] : losses_.expected->crashes) {
        const std::string& name = names.last_name();  // One crashed member explains the outage.
        wanted[relay_key(name, service)].document = {{"member", name}, {"crashed", service}};
    }
    return wanted;
}

bool StatusKeeper::forget(const std::string& member, const Moment& now) {
    if (member == self_ || !ledger_.forget(member, now.wall)) {
        return false;
    }
    std::erase_if(forgotten_,
                  [&now](const auto& entry) { return now.at >= entry.second + kForgetRelayedFor; });
    forgotten_[member] = now.at;
    return true;
}

std::vector<std::string> StatusKeeper::declaring_members() const {
    std::vector<std::string> names;
    for (const auto& [name, declaration] : ledger_.all()) {
        if (!declaration.is_empty()) {
            names.push_back(name);
        }
    }
    return names;
}

std::vector<TagList> StatusKeeper::tags(LocalFacts facts, const Moment& now) {
    std::vector<MemberFinding> findings;
    declare(facts, now.wall, findings);
    find_holders(facts, now.at, findings);
    findings.append_range(facts.findings);
    find_missing(facts, now.at, findings);
    drop_outlived(facts.programs.failures, now.wall);
    std::vector<MemberFinding>& obstacles = facts.programs.obstacles;
    obstacles = obstacles_.find(now.at, facts, index_.held());
    if (obstacles.size() > kObstaclesMax) {
        obstacles.resize(kObstaclesMax);
        findings.push_back({finding::kCrowded});
    }

    TagList declaration;
    if (is_ephemeral_) {
        const auto time =
            std::chrono::ceil<std::chrono::seconds>(facts.ephemeral.value_or(Duration()));
        declaration.emplace_back(kEphemeralTag, std::to_string(time.count()));
    }
    if (const Declaration* const own = ledger_.own()) {
        add_pieces(kDeclaresTag, to_document(*own), declaration);
    }
    const auto with = [&facts](TagList tags, const std::vector<MemberFinding>& named) {
        const TagList programs = tags_of(facts.programs);
        tags.append_range(programs);
        add_findings(named, tags);
        return tags;
    };
    std::vector<TagList> choices{with(declaration, findings)};
    const Document relayed =
        relays_.choose(now.at, facts.awaits_members ? Relays::Wanted() : wanted_relays(now.at),
                       carriers_, view_->members());
    if (!relayed.empty()) {
        // If news relayed for absent members doesn't fit into the metadata, leave it to a peer.
        choices.push_back(choices.front());
        add_pieces(kRelaysTag, relayed, choices.front());
    }
    const std::vector<MemberFinding> crowded{{finding::kCrowded}};
    choices.push_back(with(declaration, crowded));
    while (!obstacles.empty()) {
        obstacles.pop_back();
        choices.push_back(with(declaration, crowded));
    }
    while (!facts.programs.failures.empty()) {
        facts.programs.failures.pop_back();  // Drops the oldest.
        choices.push_back(with(declaration, crowded));
    }
    choices.push_back(with({}, crowded));
    choices.push_back(with({}, {}));
    choices.emplace_back();
    return choices;
}

void StatusKeeper::declare(const LocalFacts& facts,
                           WallTime now,
                           std::vector<MemberFinding>& findings) {
    const Declaration* const before = ledger_.own();
    Declaration own = is_retired_         ? Declaration()
                      : facts.declared    ? *facts.declared
                      : before != nullptr ? *before
                                          : Declaration();
    own.is_in_maintenance = facts.is_in_maintenance;
    own.maintenance_ends = facts.maintenance_ends;
    own.is_ephemeral = is_ephemeral_ = decide_ephemeral(facts, own, findings);
    std::size_t room = kDeclaredBytesMax;
    const bool has_all_failover = keep_what_fits(own.failover, room);
    if (!keep_what_fits(own.services, room) || !has_all_failover) {
        findings.push_back({finding::kCrowded});
    }
    const MemberInfo* const member = view_->find(self_);
    const std::uint64_t generation = member == nullptr ? generation_ : member->generation;
    ledger_.declare(std::move(own), now, std::exchange(generation_, generation) != generation);
    ledger_.set_address(facts.address);
}

// etcd keeps counting on a lost voter, and a lost candidate may still have the virtual IP. So an
// operator must see the loss of either.
bool StatusKeeper::decide_ephemeral(const LocalFacts& facts,
                                    const Declaration& own,
                                    std::vector<MemberFinding>& findings) {
    was_vip_candidate_ = was_vip_candidate_ || facts.is_vip_candidate;
    if (facts.ephemeral && (was_vip_candidate_ || !own.store.empty())) {
        findings.push_back(
            {finding::kPermanent, "",
             was_vip_candidate_ ? "a candidate for a virtual IP" : "a machine of the lease store"});
        return false;
    }
    return facts.ephemeral.has_value();
}

// Reports declared services that have been missing here for too long. The declaring member times
// this itself, so that all agents report the fault at the same moment.
void StatusKeeper::find_missing(const LocalFacts& facts,
                                Instant now,
                                std::vector<MemberFinding>& findings) {
    const Declaration* const own = ledger_.own();
    const MemberInfo* const member = view_->find(self_);
    const std::map<std::string, Instant> before = std::exchange(missing_since_, {});
    if (own == nullptr || member == nullptr || facts.is_in_maintenance) {
        return;
    }
    const auto note = [&](const char* kind, const std::string& service, Duration limit) {
        const auto known = before.find(service);
        const Instant since = known == before.end() ? now : known->second;
        if (missing_since_.emplace(service, since).second && now >= since + limit) {
            findings.push_back({kind, service});
        }
    };
    std::map<std::string_view, int> spare;  // instances that no file has claimed yet
    for (const ServiceInstance& instance : member->services) {
        spare[instance.service] += instance.state == ServiceState::Ended ? 0 : 1;
    }
    for (const std::string& service : own->failover) {
        if (!facts.supervised.contains(service) && spare[service] == 0) {
            const bool has_driver = std::ranges::contains(facts.with_driver, service);
            note(finding::kNoCandidate, service, has_driver ? kReplicaGapMax : kTransitionMax);
        }
    }
    for (const std::string& service : own->services) {
        if (--spare[service] < 0) {
            note(finding::kMissing, service, kTransitionMax);
        }
    }
}

// Reports holders that gossip doesn't reach, although they renew their lease. Only a candidate can
// tell, because it watches both the member list and the lease store.
void StatusKeeper::find_holders(const LocalFacts& facts,
                                Instant now,
                                std::vector<MemberFinding>& findings) {
    std::erase_if(unreached_at_, [&](const auto& entry) {
        const auto seen = facts.supervised.find(entry.first.first);
        const bool still_renews =
            seen != facts.supervised.end() && seen->second == entry.first.second;
        return !still_renews || now >= entry.second + kHolderNamedFor;
    });
    holders_on_ring_.clear();
    for (const auto& [service, holder] : facts.supervised) {
        if (holder.empty()) {
            continue;
        }
        const MemberInfo* const member = view_->find(holder);
        if (member != nullptr && member->state == MemberState::Dead) {
            unreached_at_[{service, holder}] = now;
        } else if (member != nullptr && member->is_on_ring()) {
            holders_on_ring_.insert(holder);
        }
        // Report the lease holder as unreachable as soon as it is suspect, so that all members know
        // that it still renews its lease before they declare it dead.
        if (member == nullptr || member->state != MemberState::Alive ||
            unreached_at_.contains({service, holder})) {
            findings.push_back({finding::kHolder, service, holder});
        }
    }
}

bool StatusKeeper::has_lost_holder(const SharedView& view) const {
    return std::ranges::any_of(holders_on_ring_, [&view](const auto& name) {
        const MemberInfo* const member = view.find(name);
        return member == nullptr || !member->is_on_ring();
    });
}

std::set<std::string> StatusKeeper::returned_holders() const {
    std::set<std::string> names;
    for (const auto& [held, at] : unreached_at_) {
        if (holders_on_ring_.contains(held.second)) {
            names.insert(held.second);
        }
    }
    return names;
}

void StatusKeeper::on_holder_answered(const std::string& holder) {
    std::erase_if(unreached_at_, [&](const auto& entry) { return entry.first.second == holder; });
}

// Stops announcing a single crash once other instances have served the service since. Otherwise the
// old crash would be blamed for a later outage.
void StatusKeeper::drop_outlived(std::vector<FailureTag>& failures, WallTime now) {
    const auto before = std::exchange(outlived_, {});
    std::erase_if(failures, [&](const FailureTag& failure) {
        const Duration age = time_between(wall_time_in(failure.last_at), now);
        const bool is_outlived =
            failure.kind == FailedProgram::Kind::Gone && failure.count == 1 &&
            age >= kTransitionMax &&
            (before.contains(failure.service) || served_.contains(failure.service));
        if (is_outlived) {
            outlived_.insert(failure.service);
        }
        return is_outlived;
    });
}

}  // namespace memberd

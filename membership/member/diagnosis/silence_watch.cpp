#include "membership/member/diagnosis/silence_watch.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include <fmt/format.h>

#include "membership/local_api/handoff_fields.hpp"
#include "membership/local_api/items_tag.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd {
namespace {

constexpr Duration kForgottenAnnouncedFor = std::chrono::minutes(1);

// `run --each` of 0.14.0 is unguarded, but counts the silent members itself.
bool is_voting(const ServiceInstance& instance) {
    return history_tag_of(instance) || (has_work_items(instance) && instance.keys.run != 0 &&
                                        instance.state != ServiceState::Ended);
}

bool has_voting_instance(const MemberInfo* member) {
    return member != nullptr && std::ranges::any_of(member->services, is_voting);
}

// True if a replica has a history, but may have missed a ring: its next round is no first start.
bool has_replica_in_doubt(const MemberInfo* member) {
    const auto is_in_doubt = [](const ServiceInstance& instance) {
        return is_guarded_replica(instance) && instance.keys.agreed != 0 &&
               !history_tag_of(instance).value_or(HistoryTag()).knows_ring;
    };
    return member != nullptr && std::ranges::any_of(member->services, is_in_doubt);
}

// The services of `self` whose keys no instance takes. Work items have no state to lose.
std::set<std::string> services_without_owner(const MemberInfo& self, const SharedMembers& members) {
    std::set<std::string> services;
    for (const ServiceInstance& instance : self.services) {
        if (is_guarded_replica(instance)) {
            services.insert(instance.service);
        }
    }
    for (const auto& [name, member] : members) {
        for (const ServiceInstance& instance : member.services) {
            if (member.is_on_ring() && is_voting(instance) && instance.weight_milli > 0) {
                services.erase(instance.service);
            }
        }
    }
    return services;
}

std::set<std::string> forgotten_by(const MemberInfo* member) {
    std::set<std::string> words;
    if (member == nullptr || !member->tags.contains(kForgottenTag)) {
        return words;
    }
    const std::string& text = member->tags.at(kForgottenTag);
    for (std::size_t begin = 0, end = 0; begin < text.size(); begin = end + 1) {
        end = std::min(text.find(' ', begin), text.size());
        words.insert(text.substr(begin, end - begin));
    }
    return words;
}

}  // namespace

SilenceWatch::SilenceWatch(AgentCore& core, SeedWatch& seeds, OwnMetadata& metadata)
    : core_(core),
      seeds_(seeds),
      metadata_(metadata),
      last_peers_(core.saved.peers) {
    core_.saved.stateful_peers.erase(core_.config.name);  // The data directory is a peer's clone.
    const bool lacks_voters = std::exchange(core_.saved.is_from_before_voters, false);
    for (auto& [name, peer] : core_.saved.stateful_peers) {
        if (!std::exchange(peer.is_silent, true)) {
            unheard_.insert(name);
        }
        if (peer.ephemeral_s != 0) {
            expires_at_[name] = core_.now + std::chrono::seconds(peer.ephemeral_s);
        }
        for (const std::string& service : lacks_voters ? peer.services : std::set<std::string>()) {
            core_.saved.voters[service].insert(fmt::format("{}/{}/1", name, service));
        }
    }
}

// An event that changes nothing. The maps of an event have only the entries that change.
Silence SilenceWatch::unchanged() const {
    const Silence& shown = core_.recorder.view().silence();
    return {.seeds = shown.seeds, .seeks_cluster = shown.seeks_cluster, .expired = shown.expired};
}

// Saves the peer, and tells the programs if its silence has changed. No service: it is dropped.
void SilenceWatch::set_peer(const std::string& name, StatefulPeer peer) {
    auto& peers = core_.saved.stateful_peers;
    const auto known = peers.find(name);
    if (known == peers.end() ? peer.services.empty() : known->second == peer) {
        return;
    }
    const std::set<std::string> silent = peer.is_silent ? peer.services : std::set<std::string>();
    Silence change = unchanged();
    change.members[name] = silent;
    if (silent.empty()) {
        returned_at_.erase(name);
        expires_at_.erase(name);
        unheard_.erase(name);
        change.expired.erase(name);
    } else if (peer.ephemeral_s != 0) {
        expires_at_.try_emplace(name, core_.now + std::chrono::seconds(peer.ephemeral_s));
    }
    if (peer.services.empty()) {
        peers.erase(name);
    } else {
        peers[name] = std::move(peer);
    }
    core_.must_save = must_review_rings_ = true;
    if (!silent.empty() || core_.recorder.view().silence().members.contains(name)) {
        core_.recorder.record_silence(std::move(change), core_.wall, core_.events);
    }
}

void SilenceWatch::on_change(const Change& change) {
    if (change.kind != ChangeKind::Forgotten && !is_gone(change.claim.state)) {
        return;
    }
    read_view();
    review_peers_at_leave();
    must_review_seeds_ = true;
    const std::string name(core_.pool[change.metadata].name());
    const auto known = core_.saved.stateful_peers.find(name);
    const MemberInfo* const member = core_.recorder.view().find(name);
    const bool was_dead = member != nullptr && member->state == MemberState::Dead;
    if (change.claim.state == MemberState::Left) {
        seeds_.release_member(name);
    }
    if (known == core_.saved.stateful_peers.end()) {
        return;
    }
    returned_at_.erase(name);
    unheard_.erase(name);
    if (change.claim.state != MemberState::Left) {
        StatefulPeer peer = known->second;
        peer.is_silent = true;
        set_peer(name, std::move(peer));
    } else if (!was_dead || !ephemeral_time(*member)) {
        on_left(name);  // An ephemeral member's record may end on both sides of a partition.
    }
}

// A peer that leaves together with this agent may have found no new owner for its keys.
void SilenceWatch::on_left(const std::string& name) {
    if (core_.gives_up_keys) {
        left_meanwhile_.insert(name);
    } else {
        set_peer(name, {});
    }
}

// If all agents of a service leave at once, no key moves, and the programs may run on. So the next
// run must wait for these peers, even if a member tells it that they have left. Any other service
// of a peer that has left has ended.
void SilenceWatch::review_peers_at_leave() {
    if (!core_.gives_up_keys) {
        return;
    }
    const SharedMembers& members = core_.recorder.view().members();
    if (const MemberInfo* const self = members.get(core_.config.name);
        self != nullptr && self->is_on_ring()) {
        unowned_ = services_without_owner(*self, members);
        return;
    }
    const auto is_unowned = [&](const std::string& service) { return unowned_.contains(service); };
    for (auto [name, peer] : std::map(core_.saved.stateful_peers)) {
        if (left_meanwhile_.contains(name)) {
            std::erase_if(peer.services, std::not_fn(is_unowned));
        }
        peer.is_silent = peer.is_silent || std::ranges::any_of(peer.services, is_unowned);
        set_peer(name, std::move(peer));
    }
}

void SilenceWatch::read_view() {
    if (!std::exchange(has_begun_, true) &&
        !(core_.saved.stateful_peers.empty() && core_.saved.voters.empty())) {
        Silence restored{.voters = core_.saved.voters};
        for (const auto& [name, peer] : core_.saved.stateful_peers) {
            restored.members[name] = peer.services;
        }
        core_.recorder.record_silence(std::move(restored), core_.wall, core_.events);
    }
    // A copy, because reading a member may record an event.
    const SharedMembers members = core_.recorder.view().members();
    members.for_each_change(
        std::exchange(seen_, members),
        [this](const std::string& name, const MemberInfo* before, const MemberInfo* member) {
            must_review_rings_ =
                must_review_rings_ || has_voting_instance(before) || has_voting_instance(member);
            must_review_seeds_ =
                must_review_seeds_ || has_replica_in_doubt(before) != has_replica_in_doubt(member);
            if (member != nullptr && name != core_.config.name) {
                read_member(before, *member);
            }
        });
}

void SilenceWatch::read_member(const MemberInfo* before, const MemberInfo& member) {
    const Endpoint address = parse_endpoint(member.address).value_or(Endpoint());
    if (before == nullptr || before->state != member.state || before->address != member.address) {
        must_review_seeds_ = true;
        if (member.is_on_ring() || seeds_.awaits(address)) {
            seeds_.on_member(address, member.name);
        }
    }
    if (member.state == MemberState::Left) {
        seeds_.release_member(member.name);
        on_left(member.name);
    }
    const auto known = core_.saved.stateful_peers.find(member.name);
    StatefulPeer peer = known != core_.saved.stateful_peers.end() ? known->second : StatefulPeer();
    peer.ephemeral_s = static_cast<std::uint32_t>(
        ephemeral_time(member).value_or(Duration::zero()) / std::chrono::seconds(1));
    if (!member.is_on_ring()) {
        set_peer(member.name, std::move(peer));  // The file of 0.14.0 lacks that time.
        return;
    }
    left_meanwhile_.erase(member.name);  // It may have returned while this agent waits to leave.
    const std::set<std::string> earlier = forgotten_by(before);
    for (const std::string& word : forgotten_by(&member)) {
        if (!earlier.contains(word)) {
            release(word);
        }
    }
    const std::set<std::string> had = std::exchange(peer.services, {});
    const bool was_silent = std::exchange(peer.is_silent, false);
    peer.address = address;
    for (const ServiceInstance& instance : member.services) {
        if (is_voting(instance)) {
            peer.services.insert(instance.service);
        }
    }
    // The news of a peer's return may arrive before its instances, so a missing one proves nothing.
    if (was_silent) {
        const Instant since = returned_at_.try_emplace(member.name, core_.now).first->second;
        if (core_.now < since + kListAwaited && !std::ranges::includes(peer.services, had)) {
            peer.services.insert(had.begin(), had.end());
            peer.is_silent = true;
        }
    }
    set_peer(member.name, std::move(peer));
}

// Returns the words by which other agents find the same member and seeds. None: nothing was silent.
std::vector<std::string> SilenceWatch::release(const std::string& name) {
    const MemberInfo* const member = core_.recorder.view().find(name);
    if (member != nullptr && member->is_on_ring()) {
        return {};
    }
    must_review_seeds_ = true;
    std::vector<std::string> words;
    for (const Endpoint& address : seeds_.forget(name)) {
        words.push_back(to_string(address));
    }
    if (const auto known = core_.saved.stateful_peers.find(name);
        known != core_.saved.stateful_peers.end()) {
        const std::string address = to_string(known->second.address);
        seeds_.forget(address);
        words.insert(words.end(), {name, address});
        set_peer(name, {});
    }
    for (auto [service, voters] : std::map(core_.saved.voters)) {
        std::erase_if(
            voters, [&name](const auto& voter) { return member_in_instance_name(voter) == name; });
        set_voters(service, std::move(voters));
    }
    return words;
}

bool SilenceWatch::forget(const std::string& name) {
    read_view();
    const std::vector<std::string> words = release(name);
    for (const std::string& word : words) {
        forgotten_[word] = core_.now;
    }
    if (!words.empty()) {
        announce_forgotten();
        publish_seeds();
    }
    return !words.empty();
}

void SilenceWatch::announce_forgotten() {
    std::vector<std::pair<Instant, std::string>> newest_first;
    for (const auto& [word, since] : forgotten_) {
        newest_first.emplace_back(since, word);
    }
    std::sort(newest_first.rbegin(), newest_first.rend());
    std::string text;
    for (const auto& [since, word] : newest_first) {
        if (text.size() + word.size() < kTagValueBytesMax) {
            text.append(text.empty() ? "" : " ").append(word);
        }
    }
    if (!metadata_.set_own_tags(kForgottenTag,
                                text.empty() ? TagList() : TagList{{kForgottenTag, text}})) {
        core_.log->warn("this member's tags have no room to announce {}: forget it on each machine",
                        text);
    }
}

void SilenceWatch::set_voters(const std::string& service, std::set<std::string> voters) {
    auto& saved = core_.saved.voters;
    const auto known = saved.find(service);
    if (known == saved.end() ? voters.empty() : known->second == voters) {
        return;
    }
    Silence change = unchanged();
    change.voters[service] = voters;
    if (voters.empty()) {
        saved.erase(known);
    } else {
        saved[service] = std::move(voters);
    }
    core_.must_save = true;
    core_.recorder.record_silence(std::move(change), core_.wall, core_.events);
}

// Voters change only by an agreement. If each agent dropped a dead voter by itself, two agents that
// have seen different deaths could both count a majority.
void SilenceWatch::review_rings() {
    if (!std::exchange(must_review_rings_, false)) {
        return;
    }
    std::vector<const MemberInfo*> hosts;
    std::set<std::string> services;
    if (const MemberInfo* const self = seen_.get(core_.config.name)) {
        hosts.push_back(self);
        for (const ServiceInstance& instance : self->services) {
            services.insert(instance.service);
        }
    }
    for (const auto& [name, peer] : core_.saved.stateful_peers) {
        services.insert(peer.services.begin(), peer.services.end());
        if (const MemberInfo* const member = seen_.get(name)) {
            hosts.push_back(member);
        }
    }
    for (const auto& [service, ring] : find_settled_rings(hosts)) {
        set_voters(service, ring.has_work_items ? ring.owners : std::set<std::string>());
        outlive(service, ring);
    }
    std::erase_if(settled_, [&](const auto& entry) { return !services.contains(entry.first); });
    for (const auto& [service, voters] : std::map(core_.saved.voters)) {
        if (!services.contains(service)) {
            set_voters(service, {});
        }
    }
}

// On fewer members than copies, one crash would end all that is newer than a silent peer's copies.
// A new founding must then still wait for that peer.
void SilenceWatch::outlive(const std::string& service, const SettledRing& ring) {
    const bool has_all_copies = ring.members.size() >= ring.copies;
    std::vector<std::string> outlived;
    for (const auto& [name, peer] : core_.saved.stateful_peers) {
        if (peer.is_silent && peer.services.contains(service) && !ring.members.contains(name) &&
            (has_all_copies || core_.recorder.view().silence().expired.contains(name))) {
            outlived.push_back(name);
        }
    }
    for (const std::string& name : outlived) {
        StatefulPeer peer = core_.saved.stateful_peers.at(name);
        peer.services.erase(service);
        set_peer(name, std::move(peer));
    }
    // Work items are founded beside silent seeds, so their ring proves nothing about those.
    if (has_all_copies && !ring.has_work_items &&
        std::exchange(settled_[service], ring.version) != ring.version) {
        seeds_.release_silent();
    }
}

// Time passes on both sides of a partition, so a vote decides on which side members expire.
void SilenceWatch::publish_expired() {
    Silence change = unchanged();
    change.expired.clear();
    for (const auto& [name, at] : expires_at_) {
        const MemberInfo* const member = seen_.get(name);
        if (member == nullptr ? core_.now >= at : !counts_as_member(*member, core_.wall)) {
            change.expired.insert(name);
        }
    }
    if (!change.expired.empty() &&
        !wins_among_permanent_members(core_.recorder.view(), core_.saved)) {
        change.expired.clear();
    }
    if (change.expired != core_.recorder.view().silence().expired) {
        must_review_rings_ = true;
        core_.recorder.record_silence(std::move(change), core_.wall, core_.events);
    }
}

// Peers tell a new run of dead members, but not of those that have left. So a peer that was live in
// the last run has left since if a member that has run all the time doesn't list it, and its record
// can't have expired.
void SilenceWatch::release_witnessed() {
    if (unheard_.empty() || met_at_ > core_.now - kListAwaited ||
        !core_.engine.list_progress().is_whole) {
        return;
    }
    const SharedMembers& members = core_.recorder.view().members();
    const std::int64_t stopped_s = core_.saved.saved_at_s;
    const auto is_witness = [&](const auto& entry) {
        const MemberInfo& member = entry.second;
        return member.is_on_ring() && member.name != core_.config.name &&
               std::cmp_less_equal(member.generation, stopped_s) &&
               contains(last_peers_, parse_endpoint(member.address).value_or(Endpoint()));
    };
    const bool is_recent = std::chrono::seconds(unix_seconds(core_.wall) - stopped_s) <
                           core_.timing.membership.dead_window;
    const bool has_witness = is_recent && std::ranges::any_of(members, is_witness);
    for (const std::string& name : std::exchange(unheard_, {})) {
        if (has_witness && !members.contains(name)) {
            set_peer(name, {});
        }
    }
}

void SilenceWatch::publish_seeds() {
    must_review_seeds_ = false;
    // The agent may learn of a peer before it has that peer's instances.
    if (core_.recorder.view().members().on_ring_count() > 1 && !core_.engine.awaits_peer() &&
        !core_.engine.list_progress().is_partial) {
        met_at_ = std::min(met_at_, core_.now);
    }
    const bool has_met = met_at_ != kNever;
    const bool is_young = core_.now < core_.started.at + kMembersAwaited;
    Silence now = unchanged();
    now.seeds = seeds_.find_silent();
    // One stale seed is an everyday state. Two may be the other side of a firewall.
    const auto is_in_doubt = [this](const auto& peer) {
        return has_replica_in_doubt(seen_.get(peer.first));
    };
    if (has_met && !is_young && now.seeds.size() == 1 &&
        !has_replica_in_doubt(seen_.get(core_.config.name)) &&
        std::ranges::none_of(core_.saved.stateful_peers, is_in_doubt)) {
        now.seeds.clear();
    }
    now.seeks_cluster =
        !has_met && (!now.seeds.empty() || (is_young && !core_.config.bind.is_loopback()));
    const Silence& shown = core_.recorder.view().silence();
    if (now.seeds != shown.seeds || now.seeks_cluster != shown.seeks_cluster) {
        core_.recorder.record_silence(std::move(now), core_.wall, core_.events);
    }
}

void SilenceWatch::advance() {
    read_view();
    review_peers_at_leave();
    if (must_review_seeds_ || core_.recorder.view().silence().seeks_cluster) {
        publish_seeds();
    }
}

void SilenceWatch::tick() {
    read_view();
    for (const auto& [name, since] : std::map(returned_at_)) {
        if (const MemberInfo* const member = seen_.get(name)) {
            read_member(member, *member);
        }
    }
    release_witnessed();
    review_rings();
    publish_seeds();
    publish_expired();
    const auto is_old = [this](const auto& entry) {
        return entry.second < core_.now - kForgottenAnnouncedFor;
    };
    if (std::erase_if(forgotten_, is_old) > 0) {
        announce_forgotten();
    }
}

}  // namespace memberd

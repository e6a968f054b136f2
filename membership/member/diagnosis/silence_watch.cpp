#include "membership/member/diagnosis/silence_watch.hpp"

#include <algorithm>
#include <functional>
#include <utility>

#include "membership/local_api/items_tag.hpp"
#include "membership/member/diagnosis/ephemeral.hpp"

namespace memberd {
namespace {

constexpr Duration kForgottenAnnouncedFor = std::chrono::minutes(1);

bool has_handoff_state(const ServiceInstance& instance) {
    return instance.keys.run != 0 && instance.state != ServiceState::Ended;
}

// LOCAL_API.md section 9: the remainder 3 is the last step. Work items have no state to wait for,
// and their new instance stays at the first step for as long as the silent members count.
bool is_in_handoff(const ServiceInstance& instance) {
    return has_handoff_state(instance) && !has_work_items(instance) && instance.keys.step % 4 != 3;
}

// The services of `self` whose keys no instance takes. Work items have no state to lose.
std::set<std::string> services_without_owner(const MemberInfo& self, const SharedMembers& members) {
    std::set<std::string> services;
    for (const ServiceInstance& instance : self.services) {
        if (has_handoff_state(instance) && !has_work_items(instance)) {
            services.insert(instance.service);
        }
    }
    for (const auto& [name, member] : members) {
        for (const ServiceInstance& instance : member.services) {
            if (member.is_on_ring() && has_handoff_state(instance) && instance.weight_milli > 0) {
                services.erase(instance.service);
            }
        }
    }
    return services;
}

// Whether the live members are at least half of the machines that share these work items.
bool runs_work_items(const std::string& service,
                     const SharedMembers& members,
                     const std::map<std::string, StatefulPeer>& peers) {
    const auto shares = [&service](const ServiceInstance& instance) {
        return instance.service == service && has_handoff_state(instance) &&
               has_work_items(instance);
    };
    const auto live = std::ranges::count_if(members, [&](const auto& entry) {
        return entry.second.is_on_ring() && std::ranges::any_of(entry.second.services, shares);
    });
    const auto silent = std::ranges::count_if(peers, [&service](const auto& entry) {
        return entry.second.is_silent && entry.second.services.contains(service);
    });
    return live > 0 && live >= silent;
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
    for (auto& [name, peer] : core_.saved.stateful_peers) {
        if (!std::exchange(peer.is_silent, true)) {
            unheard_.insert(name);
        }
    }
}

// Saves the peer, and tells the programs if its silence has changed. No service: it is dropped.
void SilenceWatch::set_peer(const std::string& name, StatefulPeer peer) {
    auto& peers = core_.saved.stateful_peers;
    const auto known = peers.find(name);
    if (known == peers.end() ? peer.services.empty() : known->second == peer) {
        return;
    }
    const std::set<std::string> silent = peer.is_silent ? peer.services : std::set<std::string>();
    if (silent.empty()) {
        returned_at_.erase(name);
        expired_.erase(name);
        unheard_.erase(name);
    }
    if (peer.services.empty()) {
        peers.erase(name);
    } else {
        peers[name] = std::move(peer);
    }
    core_.must_save = true;
    const Silence& shown = core_.recorder.view().silence();
    if (!silent.empty() || shown.members.contains(name)) {
        core_.recorder.record_silence({shown.seeds, shown.seeks_cluster, {{name, silent}}},
                                      core_.wall, core_.events);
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
        seeds_.release_member(name, was_dead ? SeedRelease::Forgotten : SeedRelease::Left);
    }
    if (known == core_.saved.stateful_peers.end()) {
        return;
    }
    returned_at_.erase(name);
    unheard_.erase(name);
    if (change.claim.state != MemberState::Left) {
        // If an expired death still counted for work items, single deaths would add up over months,
        // and stop the items on all machines. But the larger side of the cluster, where deaths
        // expire, may be the smaller side of a service.
        StatefulPeer peer{known->second.address, known->second.services, true};
        if (change.kind == ChangeKind::Forgotten) {
            std::erase_if(peer.services, [this](const std::string& service) {
                return runs_work_items(service, seen_, core_.saved.stateful_peers);
            });
        }
        set_peer(name, std::move(peer));
    } else if (was_dead && ephemeral_time(*member)) {
        expired_.insert(name);
    } else {
        on_left(name);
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
    if (!std::exchange(has_begun_, true) && !core_.saved.stateful_peers.empty()) {
        Silence restored;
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
        seeds_.release_member(member.name, SeedRelease::Left);
        on_left(member.name);
    }
    if (!member.is_on_ring()) {
        return;
    }
    left_meanwhile_.erase(member.name);  // It may have returned while this agent waits to leave.
    const std::set<std::string> earlier = forgotten_by(before);
    for (const std::string& word : forgotten_by(&member)) {
        if (!earlier.contains(word)) {
            release(word);
        }
    }
    StatefulPeer peer{address};
    for (const ServiceInstance& instance : member.services) {
        if (has_handoff_state(instance)) {
            peer.services.insert(instance.service);
        }
    }
    // The news of a peer's return may arrive before its instances, so a missing one proves nothing.
    const auto known = core_.saved.stateful_peers.find(member.name);
    if (known != core_.saved.stateful_peers.end() && known->second.is_silent) {
        const std::set<std::string>& had = known->second.services;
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

// An ephemeral member expires on both sides of a partition. The side that must wait for its
// instance is still in the handoff that its death began, so time releases nothing there.
void SilenceWatch::release_expired() {
    if (expired_.empty()) {
        return;
    }
    std::set<std::string> waiting;
    for (const auto& [name, member] : core_.recorder.view().members()) {
        for (const ServiceInstance& instance : member.services) {
            if (is_in_handoff(instance)) {
                waiting.insert(instance.service);
            }
        }
    }
    for (const std::string& name : std::set(expired_)) {
        StatefulPeer peer = core_.saved.stateful_peers.at(name);
        std::erase_if(peer.services, [&](const auto& each) { return !waiting.contains(each); });
        set_peer(name, std::move(peer));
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
    if (core_.recorder.view().members().on_ring_count() > 1 && !core_.engine.awaits_peer()) {
        met_at_ = std::min(met_at_, core_.now);
    }
    Silence now{seeds_.find_silent(met_at_ == kNever)};
    now.seeks_cluster = met_at_ == kNever && !now.seeds.empty();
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
    release_expired();
    release_witnessed();
    publish_seeds();
    const auto is_old = [this](const auto& entry) {
        return entry.second < core_.now - kForgottenAnnouncedFor;
    };
    if (std::erase_if(forgotten_, is_old) > 0) {
        announce_forgotten();
    }
}

}  // namespace memberd

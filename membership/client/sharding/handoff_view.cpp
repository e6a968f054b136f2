#include "membership/client/sharding/handoff_view.hpp"

#include <algorithm>
#include <chrono>

#include "membership/base/shell_word.hpp"
#include "membership/local_api/ephemeral_tag.hpp"

namespace memberd {
namespace {

constexpr std::size_t kPeersNamed = 3;

std::string advice_to_forget(const handoff::Wait& wait, Remedy remedy, std::size_t named) {
    const bool is_library = remedy == Remedy::Library;
    if (is_library && wait.names.size() == 1) {
        return "call cluster.forget(\"" + wait.names.front() + "\")";
    }
    std::string text = is_library ? "call cluster.forget() for" : "run memberctl forget";
    for (std::size_t i = 0; i < named; ++i) {
        text +=
            !is_library ? ' ' + shell_word(wait.names[i]) : (i == 0 ? " " : ", ") + wait.names[i];
    }
    const std::size_t more = wait.names.size() - named;
    return more == 0 ? text : text + " (" + std::to_string(more) + " more in its log)";
}

std::string cause_of_silence(const handoff::Wait& wait, Remedy remedy, std::size_t bytes_max) {
    const bool is_seed = wait.kind == handoff::Wait::Kind::SilentSeed;
    std::size_t named = wait.names.size();
    if (named == 1) {
        const std::string rest =
            " is silent. If it is lost for good, " + advice_to_forget(wait, remedy, 1);
        const std::string who = (is_seed ? "the seed " : "") + wait.names.front();
        return (who.size() + rest.size() <= bytes_max ? who
                : is_seed                             ? "a seed"
                                                      : "a machine") +
               rest;
    }
    const std::string start = std::to_string(named) + (is_seed ? " seeds" : " machines") +
                              " are silent. If they are lost for good, ";
    while (named > 1 && start.size() + advice_to_forget(wait, remedy, named).size() > bytes_max) {
        named = std::min(named - 1, bytes_max);
    }
    return start + advice_to_forget(wait, remedy, named);
}

std::string cause_of_late_peer(const handoff::Wait& wait, std::size_t bytes_max) {
    const std::string start = wait.names.front() + " doesn't answer";
    if (wait.problem.empty()) {
        return start + ". If it hangs, restart it";
    }
    const std::string quoted = start + ", and reports: " + wait.problem;
    return quoted.size() <= bytes_max ? quoted : start + ", and reports a problem of its own";
}

std::string cause_of_unfetched(const handoff::Wait& wait) {
    std::string text = "no handoff has taken them to " + wait.names.front();
    for (std::size_t i = 1; i < std::min(wait.names.size(), kPeersNamed); ++i) {
        text += ", " + wait.names[i];
    }
    const bool is_cut = wait.names.size() > kPeersNamed;
    return text +
           (is_cut ? " and " + std::to_string(wait.names.size() - kPeersNamed) + " more" : "") +
           " yet. Look for an instance that is unhealthy";
}

}  // namespace

handoff::WireState wire_state_of(const ServiceInstance& instance) {
    handoff::WireState wire{instance.keys};
    for (const auto& [name, value] : instance.tags) {
        if (name == handoff::kPinsTag) {
            wire.pins_tag = value;
        } else if (name == kHistoryTag) {
            wire.history_tag = value;
        }
    }
    return wire;
}

std::map<std::string, std::string> tags_of(const handoff::WireState& wire) {
    std::map<std::string, std::string> tags;
    if (!wire.pins_tag.empty()) {
        tags.emplace(handoff::kPinsTag, wire.pins_tag);
    }
    if (!wire.history_tag.empty()) {
        tags.emplace(kHistoryTag, wire.history_tag);
    }
    return tags;
}

void add_silence(const View& cluster, const std::string& service, handoff::ServiceView& view) {
    const Silence& silence = cluster.silence();
    view.silent_members.clear();
    view.silent_hosts.clear();
    view.expired_members = {silence.expired.begin(), silence.expired.end()};
    for (const std::string& host : silence.members_of(service)) {
        view.silent_members.insert(host);
        if (!silence.expired.contains(host)) {
            view.silent_hosts.insert(host);
        }
    }
    view.silent_seeds = silence.seeds;
    view.seeks_cluster = silence.seeks_cluster;
    const MemberInfo* const self = cluster.find(cluster.agent());
    view.is_ephemeral = self != nullptr && self->tags.contains(kEphemeralTag);
    view.problems.clear();
    for (const auto& [name, member] : cluster.members()) {
        // An agent that has restarted without its data knows only that a member is dead.
        if (member.state == MemberState::Dead) {
            view.silent_members.insert(name);
        }
        for (const ServiceInstance& instance : member.services) {
            if (instance.service == service && instance.state == ServiceState::Unhealthy) {
                view.problems.emplace(instance_name(name, instance), instance.reason);
            }
        }
    }
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    view.unix_ms = static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
}

std::string cause_of(const handoff::Wait& wait, Remedy remedy, std::size_t bytes_max) {
    using Kind = handoff::Wait::Kind;
    switch (wait.kind) {
        case Kind::SilentMember:
        case Kind::SilentSeed:
            return cause_of_silence(wait, remedy, bytes_max);
        case Kind::SeeksCluster:
            return "its agent has just started, and gives other members 10 s to find it";
        case Kind::LatePeer:
            return cause_of_late_peer(wait, bytes_max);
        case Kind::HeldKey:
            return "a request still holds a key that " + wait.names.front() + " may have";
        case Kind::OtherHistory:
            return wait.names.front() +
                   " has the data that counts. Save what you need from this process, then restart "
                   "it";
        case Kind::Unfetched:
            return cause_of_unfetched(wait);
        case Kind::None:
            break;
    }
    return "";
}

}  // namespace memberd

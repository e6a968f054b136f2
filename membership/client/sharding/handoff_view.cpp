#include "membership/client/sharding/handoff_view.hpp"

#include <chrono>

namespace memberd {

handoff::WireState wire_state_of(const ServiceInstance& instance) {
    handoff::WireState wire{instance.keys};
    for (const auto& [name, value] : instance.tags) {
        if (name == handoff::kPinsTag) {
            wire.pins_tag = value;
        } else if (name == handoff::kHistoryTag) {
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
        tags.emplace(handoff::kHistoryTag, wire.history_tag);
    }
    return tags;
}

void add_silence(const View& cluster, const std::string& service, handoff::ServiceView& view) {
    const Silence& silence = cluster.silence();
    const std::set<std::string> hosts = silence.members_of(service);
    view.silent_members.insert(hosts.begin(), hosts.end());
    view.silent_host = hosts.empty() ? "" : *hosts.begin();
    view.silent_seed = silence.seeds.empty() ? "" : silence.seeds.front();
    // An agent that has restarted without its data knows only that a member is dead.
    for (const auto& [name, member] : cluster.members()) {
        if (member.state == MemberState::Dead) {
            view.silent_members.insert(name);
        }
    }
    const auto now = std::chrono::system_clock::now().time_since_epoch();
    view.unix_ms = static_cast<std::uint64_t>(
        std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
}

// The status screen inserts the machine's name before the colon.
std::string text_of(const handoff::Wait& wait) {
    using Kind = handoff::Wait::Kind;
    switch (wait.kind) {
        case Kind::SilentMember:
        case Kind::SilentSeed:
            return std::string("its handoff waits: ") +
                   (wait.kind == Kind::SilentSeed ? "the seed " : "") + wait.name +
                   " is silent. If it is lost for good, run memberctl forget " + wait.name;
        case Kind::LatePeer:
            return "its handoff waits: " + wait.name + " doesn't answer. If it hangs, restart it";
        case Kind::HeldKey:
            return "its handoff waits: a request still holds a key that " + wait.name + " may have";
        case Kind::OlderHistory:
            return "it was founded twice: " + wait.name +
                   " has older data. Save what you need from this process, then restart it";
        case Kind::None:
            break;
    }
    return "";
}

}  // namespace memberd

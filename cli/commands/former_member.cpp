#include "cli/commands/former_member.hpp"

#include <algorithm>
#include <cstdint>
#include <strings.h>

namespace memberd::ctl {

Document former_member(const std::string& name, const ShownEvents& history) {
    const ShownEvent* ended = nullptr;
    for (const ShownEvent& event : history) {
        if (::strcasecmp(event.subject().name.c_str(), name.c_str()) != 0) {
            continue;
        }
        if (event.subject().is_on_ring()) {
            ended = nullptr;
        } else if (ended == nullptr) {
            ended = &event;  // The first one counts: `forget` turns a death into a leave.
        }
    }
    return ended == nullptr ? Document() : at(ended->document(), "member");
}

std::vector<PastDeath> deaths_of(const std::string& name, const ShownEvents& history) {
    std::vector<PastDeath> deaths;
    bool is_dead = false;  // An agent that restarts lists a dead member anew.
    bool is_known = true;  // to the agent's run; otherwise the member's next event is old news
    std::uint64_t last_seq = 0;
    for (const ShownEvent& event : history) {
        is_known = is_known && (event.seq == 0 || event.seq > std::max<std::uint64_t>(last_seq, 1));
        last_seq = event.seq == 0 ? last_seq : event.seq;
        const auto time = event.subject().name == name ? event.at : std::nullopt;
        if (!time) {
            continue;
        }
        if (!is_dead && event.type == EventType::Dead) {
            is_dead = true;
            // The history lacks most arrivals of a start in a large cluster, so ask the event too.
            const bool is_old = !is_known && parse_time(event.subject().since) != time;
            deaths.push_back({*time, event.subject().cause, std::nullopt, is_old});
        } else if (is_dead && event.type == EventType::Alive) {
            is_dead = false;
            deaths.back().returned_at =
                is_known && !deaths.back().is_before_start ? time : std::nullopt;
        }
        is_known = true;
    }
    return deaths;
}

std::string pruning_text(const Document& why, const ShownEvents& history) {
    const MemberInfo former = read_member(at(why, "last_listed"));
    if (ephemeral_time_text(former).empty()) {
        return "";
    }
    for (auto event = history.rbegin(); event != history.rend(); ++event) {
        if (event->subject().name == former.name) {
            break;
        }
        if (event->is_pruning_mark()) {
            return "It may have returned since: the history no longer has routine churn.\n";
        }
    }
    return "";
}

std::string last_state(const Document& why) {
    return text_at(why.contains("last_listed") ? why["last_listed"] : why, "state");
}

std::string listing_text(const Document& why, const MemberInfo& member) {
    const std::string time = ephemeral_time_text(member);
    if (why.contains("last_listed")) {
        return time.empty() ? "It is no longer listed.\n"
                            : "It was ephemeral, and is no longer listed.\n";
    }
    return time.empty() ? ""
                        : "It is ephemeral: the cluster forgets it " + time + " after its death.\n";
}

}  // namespace memberd::ctl

#include "gossip/detection/recipients.hpp"

#include <algorithm>
#include <utility>

#include "gossip/core/observers.hpp"

namespace memberd {
namespace {

// In a full round of indirect probes, an observer sends ping-reqs to this many other observers of
// the suspect, and to this many further members. of_ping_req() says when it asks fewer.
constexpr std::size_t kHelpersOfEachKind = 2;

}  // namespace

std::vector<Row> Recipients::of_ping_req(const detector::Action& action) {
    std::vector<Row> excluded = detector_.peers().unfit_helpers(core_.now, action.subject);
    std::vector<Row> helpers;
    const auto fill_up = [&](std::size_t count, const std::vector<Row>& members) {
        for (const Row member : members) {
            if (helpers.size() < count && core_.table.is_live(member) &&
                !is_among(excluded, member)) {
                helpers.push_back(member);
                excluded.push_back(member);
            }
        }
    };
    if (action.kind == detector::ActionKind::SendPingReq) {
        fill_up(1, {action.peer});
        return helpers;
    }
    // Under load, or for a slow suspect, an observer begins with two helpers instead of four, and
    // prefers its own subjects to random members, because it is connected to them. After a longer
    // silence it asks four, and no longer prefers its subjects: only random choices find the
    // members that still reach both sides of a partial partition.
    const ProbedPeer* const suspect = detector_.peers().find(action.subject);
    const bool avoids_handshakes =
        action.age < detector_.peers().timeouts().avoid_handshakes_for ||
        (suspect != nullptr && action.age < detector_.peers().spare_time(*suspect));
    const std::size_t of_each_kind =
        avoids_handshakes ? kHelpersOfEachKind / 2 : kHelpersOfEachKind;
    const bool asks_only_group = roll_call_.asks_only_group();
    std::vector<Row> others =
        asks_only_group ? roll_call_.pick_responders() : other_observers_of(action.subject);
    for (std::size_t i = others.size(); i > 1; --i) {
        std::swap(others[i - 1], others[core_.random.below(i)]);
    }
    fill_up(of_each_kind, others);
    if (asks_only_group) {
        return helpers;
    }
    // If a suspect refuses connections, the observer asks half as many helpers, because each would
    // open a connection just to be refused. It prefers the suspect's other observers.
    const std::size_t count =
        detector_.is_refusing(core_.now, action.subject) ? of_each_kind : 2 * of_each_kind;
    fill_up(count, detector_.recent_helpers());
    if (avoids_handshakes) {
        fill_up(count, core_.neighbours.subjects());
    }
    core_.pick_live(count - helpers.size(), excluded, others);
    fill_up(count, others);
    return helpers;
}

std::vector<Row> Recipients::of_accusation(const detector::Action& action) const {
    std::vector<Row> members = other_observers_of(action.subject);
    members.insert(members.end(), action.recruits.begin(), action.recruits.end());
    std::ranges::sort(members);
    members.erase(std::unique(members.begin(), members.end()), members.end());
    std::erase_if(members, [this](Row member) {
        return !core_.table.is_live(member) || detector_.is_refusing(core_.now, member) ||
               (roll_call_.asks_only_group() && !roll_call_.is_responder(member));
    });
    return members;
}

std::vector<Row> Recipients::other_observers_of(Row suspect) const {
    std::vector<Row> members;
    find_observers(core_.table, suspect, static_cast<int>(core_.timing.ring_count), members);
    std::erase(members, core_.self);
    return members;
}

}  // namespace memberd

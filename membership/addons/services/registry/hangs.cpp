#include "membership/addons/services/registry/hangs.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

// Another instance of the same service.
struct Sibling {
    const ServiceInstance* instance = nullptr;
    bool has_lower_name = false;
};

// Leaves out the instances that aren't meant to serve at present.
std::vector<Sibling> siblings_of(const SharedView& view,
                                 std::string_view member,
                                 const ServiceInstance& own) {
    const std::string own_name = instance_name(member, own);
    std::vector<Sibling> siblings;
    for (const auto& [name, info] : view.members()) {
        for (const ServiceInstance& other : info.services) {
            if (other.service != own.service || !info.is_on_ring() ||
                (name == member && other.number == own.number)) {
                continue;
            }
            const bool has_failed =
                other.state == ServiceState::Unhealthy &&
                reason_code(ReasonField::Instance, other.reason) != ReasonCode::Starting;
            if (has_failed || (other.state == ServiceState::Ready && other.request_weight() > 0)) {
                siblings.push_back({&other, instance_name(name, other) < own_name});
            }
        }
    }
    return siblings;
}

// An instance that has left needn't give way to a lower name, which would move keys for nothing.
bool may_lose_requests(const std::vector<Sibling>& siblings, const Hang& hang) {
    const auto gone = std::ranges::count_if(siblings, [&](const Sibling& one) {
        return one.instance->state == ServiceState::Unhealthy ||
               (!hang.has_lost_requests && one.has_lower_name &&
                is_ready_despite_timeout(*one.instance));
    });
    return static_cast<std::size_t>(gone) < (siblings.size() + 1) / 2;
}

// An instance that has left stays out from half the time on. Otherwise it would return when a
// sibling reaches the full time just before it, and that sibling would lose its keys instead.
bool is_deadlocked(Instant now, const std::vector<Sibling>& siblings, const Hang& hang) {
    const auto answers = [](const Sibling& one) {
        const ServiceInstance& other = *one.instance;
        // A starting instance that listens on no port is ready while no other instance is.
        return other.state == ServiceState::Ready && !is_ready_despite_timeout(other) &&
               reason_code(ReasonField::Instance, other.reason) != ReasonCode::Starting;
    };
    return now >= hang.since + (hang.has_lost_requests ? kDeadlockAfter / 2 : kDeadlockAfter) &&
           std::ranges::any_of(siblings, answers);
}

bool may_lose_keys(const std::vector<Sibling>& siblings, const Hang& hang) {
    const auto gone = std::ranges::count_if(siblings, [&](const Sibling& one) {
        return one.instance->weight_milli == 0 || (!hang.has_lost_keys && one.has_lower_name &&
                                                   one.instance->state == ServiceState::Unhealthy);
    });
    return static_cast<std::size_t>(gone) < (siblings.size() + 1) / 2;
}

// A program with a check has asked for its keys to move when that fails, whatever it may lose.
bool are_keys_due(Instant now, const RegisteredService& registered) {
    const Duration hold = std::chrono::milliseconds(registered.offered.hold_ms);
    return (registered.status.check.has_timed_out || registered.is_recoverable) &&
           now >= registered.status.hang.since + hold;
}

}  // namespace

bool is_ready_despite_timeout(const ServiceInstance& instance) {
    return instance.state == ServiceState::Ready && !instance.problem.empty() &&
           reason_code(ReasonField::Instance, instance.problem) != ReasonCode::Outlier;
}

bool judge_hang(Instant now,
                const SharedView& view,
                std::string_view member,
                RegisteredService& registered) {
    Hang& hang = registered.status.hang;
    const auto losses = [&hang] { return std::pair(hang.has_lost_requests, hang.has_lost_keys); };
    const auto before = losses();
    if (registered.status.hang_reason().empty()) {
        hang = {};
        return losses() != before;
    }
    if (hang.since == kNever) {
        hang.since = now;
        hang.notice_ends = now + kHangNotice;
    }
    if (hang.notice_ends != kNever && now < hang.notice_ends) {
        return false;
    }
    const std::vector<Sibling> siblings = siblings_of(view, member, registered.offered);
    hang.has_lost_requests = registered.status.stopped_pid != 0 ||
                             may_lose_requests(siblings, hang) ||
                             is_deadlocked(now, siblings, hang);
    hang.has_lost_keys = hang.has_lost_requests &&
                         (hang.has_lost_keys || are_keys_due(now, registered)) &&
                         may_lose_keys(siblings, hang);
    const bool has_returned = losses() < before;
    hang.notice_ends = has_returned ? now + kHangNotice : kNever;
    return losses() != before;
}

}  // namespace memberd

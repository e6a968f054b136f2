// The five kinds of callback of cluster.hpp, and Subscription.
#include <algorithm>
#include <utility>

#include "membership/client/subscription/cluster_core.hpp"
#include "membership/client/subscription/member_changes.hpp"
#include "membership/cluster.hpp"
#include "membership/subscription.hpp"

namespace memberd {
namespace {

using SharedCallback = std::shared_ptr<ClusterCallback>;
using DueCalls = ClusterCallback::Calls;

// The application's function, made to do nothing once its callback is cancelled: one `DueCalls` may
// call it thousands of times. The function may keep state between calls, so copies of the result
// share it.
template <class... Arguments>
std::function<void(Arguments...)> until_cancelled(const ClusterCallback& callback,
                                                  std::function<void(Arguments...)> function) {
    return [&callback, shared = std::make_shared<decltype(function)>(std::move(function))](
               Arguments... arguments) {
        if (!callback.is_cancelled) {
            (*shared)(arguments...);
        }
    };
}

// After a gap, any key may have been away. So the keys that have left are followed by all that this
// process has.
std::vector<Move> moves_after_gap(MoveTracker& tracker, const Ownership& present) {
    MoveTracker afresh = tracker;
    afresh.forget_mine();
    std::vector<Move> moves = tracker.update(present.table, present.mine);
    std::erase_if(moves, [](const Move& move) { return move.is_mine; });
    for (Move& move : afresh.update(present.table, present.mine)) {
        moves.push_back(std::move(move));
    }
    return moves;
}

// Makes the callback call `on_ring` with each new ring of the service. If it `moves_keys`,
// ClusterCore::hand_over() waits for these calls.
void feed_rings(ClusterCallback& callback,
                ClusterCore& core,
                const std::shared_ptr<FollowedService>& service,
                std::function<void(const Ownership&)> on_ring,
                bool moves_keys) {
    core.begin();
    // Builds the ring now, because building a large one under the mutex would block other threads.
    static_cast<void>(service->present().ring());
    const auto backlog = std::make_shared<RingBacklog>();
    callback.drop_backlog = [service, backlog] { std::erase(service->backlogs, backlog); };
    callback.next = [&callback, &core, service, backlog, moves_keys, is_first = true,
                     call = until_cancelled(callback, std::move(on_ring))]() mutable {
        if (std::exchange(is_first, false)) {
            service->backlogs.push_back(backlog);
            backlog->offer(core.ownership_of(*service));
            callback.handled_changes = moves_keys ? std::optional<std::uint64_t>(0) : std::nullopt;
        }
        std::vector<Ownership> steps = backlog->take();
        if (moves_keys && steps.empty() &&
            std::exchange(callback.handled_changes, core.changes) != core.changes) {
            core.changed.notify_all();
        }
        return steps.empty() ? DueCalls() : [call, steps = std::move(steps)] {
            std::ranges::for_each(steps, call);
        };
    };
}

SharedCallback callback_for_moves(ClusterCore* core,
                                  const std::shared_ptr<FollowedService>& service,
                                  std::function<void(const Move&)> function,
                                  std::size_t copies) {
    if (copies == 0) {
        throw ClusterError("copies must be a whole number from 1");
    }
    if (core == nullptr) {
        return nullptr;
    }
    auto callback = std::make_shared<ClusterCallback>();
    auto on_ring =
        [tracker = MoveTracker(copies), call = until_cancelled(*callback, std::move(function)),
         returns = std::uint64_t{0}, gaps = std::uint64_t{0}](const Ownership& present) mutable {
            if (std::exchange(returns, present.return_count) != present.return_count) {
                tracker.forget_mine();
            }
            const bool has_gap = std::exchange(gaps, present.gap_count) != present.gap_count;
            for (const Move& move : has_gap ? moves_after_gap(tracker, present)
                                            : tracker.update(present.table, present.mine)) {
                call(move);
            }
        };
    feed_rings(*callback, *core, service, std::move(on_ring), true);
    return callback;
}

// The callback gets the difference to the latest table, so nothing queues up while it is busy.
SharedCallback callback_for_instances(ClusterCore* core,
                                      const std::shared_ptr<FollowedService>& service,
                                      std::function<void(const InstanceChange&)> function) {
    if (core == nullptr) {
        return nullptr;
    }
    core->begin();
    auto callback = std::make_shared<ClusterCallback>();
    const DueCalls calls = [service, known = std::make_shared<ServiceTable>(),
                            call = until_cancelled(*callback, std::move(function))] {
        const ServiceTable table = service->present();
        for (const InstanceChange& change : instance_changes(*known, table)) {
            call(change);
        }
        *known = table;
    };
    callback->next = [core, calls, seen = ~std::uint64_t{0}]() mutable {
        return std::exchange(seen, core->changes) == core->changes ? DueCalls() : calls;
    };
    return callback;
}

SharedCallback callback_for_members(ClusterCore& core,
                                    std::function<void(const MemberChange&)> function) {
    core.begin();
    std::unique_lock lock(core.mutex);
    core.followed_members.follow(*core.source);
    const auto backlog = core.followed_members.add_backlog();
    lock.unlock();
    auto callback = std::make_shared<ClusterCallback>();
    const auto reader = std::make_shared<MemberChangeReader>();
    const DueCalls calls = [reader, &is_cancelled = callback->is_cancelled,
                            call = until_cancelled(*callback, std::move(function))] {
        for (std::optional<MemberChange> change; !is_cancelled && (change = reader->next());) {
            call(*change);
        }
    };
    callback->drop_backlog = [&core, backlog] { core.followed_members.drop_backlog(backlog); };
    callback->next = [backlog, reader, calls] {
        return reader->refill(*backlog) ? calls : DueCalls();
    };
    return callback;
}

SharedCallback callback_for_events(ClusterCore& core, std::function<void(const Batch&)> function) {
    core.begin();
    const auto backlog = std::make_shared<EventBacklog>();
    std::unique_lock lock(core.mutex);
    core.event_backlogs.push_back(backlog);
    lock.unlock();
    auto callback = std::make_shared<ClusterCallback>();
    callback->drop_backlog = [&core, backlog] { std::erase(core.event_backlogs, backlog); };
    callback->next = [&core, backlog, call = until_cancelled(*callback, std::move(function))] {
        // A callback must learn if the agent stops answering. An embedded member has no agent.
        if (!core.runtime_dir.empty()) {
            backlog->add_problem(core.source->problem(), core.source->view().seq());
        }
        Batch news = backlog->take();
        return news.empty() ? DueCalls() : [call, news = std::move(news)] { call(news); };
    };
    return callback;
}

}  // namespace

Subscription::Subscription(const std::shared_ptr<ClusterCore>& core,
                           std::shared_ptr<ClusterCallback> callback)
    : core_(core),
      callback_(std::move(callback)) {
    if (core == nullptr) {
        return;
    }
    // Last, because the first call may use this object.
    if (const Status started = core->callbacks.start(callback_); !started) {
        throw ClusterError(started.error().text);
    }
}

// The former callback ends last, because its captures may own this object.
Subscription& Subscription::operator=(Subscription&& other) noexcept {
    if (this != &other) {
        const Subscription former(std::move(*this));
        core_ = std::move(other.core_);
        callback_ = std::move(other.callback_);
    }
    return *this;
}

// Changes no field, so that several threads may call it. The callback's captures may own this
// object, so it works with copies.
void Subscription::cancel() noexcept {
    const SharedCallback callback = callback_;
    if (const auto core = core_.lock()) {
        core->callbacks.cancel(*callback);
    }
}

Subscription Service::subscribe_moves(std::function<void(const Move&)> function,
                                      std::size_t copies) const {
    return {core_, callback_for_moves(core_.get(), followed_, std::move(function), copies)};
}

Subscription Service::subscribe_instances(
    std::function<void(const InstanceChange&)> function) const {
    return {core_, callback_for_instances(core_.get(), followed_, std::move(function))};
}

Subscription Service::subscribe_ring(
    std::function<void(const Service& before, const Service& after)> function) const {
    if (core_ == nullptr) {
        return {};
    }
    const auto fixed_at = [name = followed_->name](const ServiceTable& table) {
        return Service(nullptr, std::make_shared<FollowedService>(name, table));
    };
    // No real count is this high, so the first call begins with an empty ring.
    auto on_ring = [fixed_at, call = std::move(function),
                    known = Ownership{ServiceTable(), {}, 0, ~std::uint64_t{0}}](
                       const Ownership& after) mutable {
        const Ownership before = std::exchange(known, after);
        if (before.return_count != after.return_count || before.gap_count != after.gap_count) {
            call(fixed_at(ServiceTable()), fixed_at(after.table));
        } else if (before.table.ring().digest() != after.table.ring().digest()) {
            call(fixed_at(before.table), fixed_at(after.table));
        }
    };
    auto callback = std::make_shared<ClusterCallback>();
    feed_rings(*callback, *core_, followed_, std::move(on_ring), false);
    return {core_, std::move(callback)};
}

Subscription Cluster::subscribe_members(std::function<void(const MemberChange&)> function) {
    return {core_, callback_for_members(*core_, std::move(function))};
}

Subscription Cluster::subscribe_events(std::function<void(const Batch&)> function) {
    return {core_, callback_for_events(*core_, std::move(function))};
}

}  // namespace memberd

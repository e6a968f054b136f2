#include "membership/instance.hpp"

#include <algorithm>
#include <exception>

#include "membership/base/thread.hpp"
#include "membership/client/balancer/inflight_table.hpp"
#include "membership/service_document.hpp"
#include "membership/view/member_lookup.hpp"

namespace memberd {
namespace {

constexpr std::uint32_t kFailuresMax = 3;
constexpr InstanceLoad::Clock::duration kEjectionFirst = std::chrono::seconds(5);
constexpr InstanceLoad::Clock::duration kEjectionMax = std::chrono::seconds(60);
// Outcomes are reported to the agent for this long after the last failure.
constexpr ServiceLoad::Clock::duration kReportOutcomesFor = std::chrono::seconds(10);
constexpr ServiceLoad::Clock::duration kSlowMin = std::chrono::milliseconds(100);
constexpr int kTimesSlower = 10;
// Reading other programs' counts of requests in flight takes at most about 1/20 of the time.
constexpr int kLookShare = 20;
constexpr ServiceLoad::Clock::duration kLookPauseMax = std::chrono::milliseconds(10);

}  // namespace

bool InstanceInfo::is_same(const InstanceInfo& other) const {
    return name == other.name && address == other.address && host == other.host &&
           zone == other.zone && weight_milli == other.weight_milli && tags == other.tags &&
           state == other.state && reason == other.reason && is_reachable == other.is_reachable &&
           has_broken_link == other.has_broken_link && rests == other.rests;
}

InstanceInfo instance_info(const MemberInfo& member, const ServiceInstance& instance) {
    InstanceInfo info;
    info.name = instance_name(member.name, instance);
    info.member = member.name;
    info.service = instance.service;
    info.number = instance.number;
    info.address = service_address(member.address, instance);
    info.host = instance.host.empty() ? host_in_address(member.address) : instance.host;
    info.port = instance.port;
    info.zone = member.zone;
    info.weight_milli = instance.request_weight();
    info.tags = {instance.tags.begin(), instance.tags.end()};
    info.state = instance.state;
    info.reason = instance.reason;
    info.is_reachable = member.state == MemberState::Alive;
    info.has_broken_link = member.has_broken_link;
    info.rests = member.rests(instance);
    return info;
}

const InstanceInfo& Instance::nobody() {
    static const InstanceInfo nobody;
    return nobody;
}

// Keeps an estimate of the usual latency, which threads may overwrite without harm. It falls twice
// as fast as it rises, so it settles where a third of the answers are quicker. That way, one slow
// instance of two doesn't become the norm.
bool ServiceLoad::record_latency(Clock::duration took) {
    const Clock::duration usual = usual_.load(std::memory_order_relaxed);
    usual_.store(usual == Clock::duration::zero() ? took
                 : took > usual                   ? usual + usual / 16 + Clock::duration(1)
                                                  : usual - usual / 8,
                 std::memory_order_relaxed);
    return took > kSlowMin && usual > Clock::duration::zero() && took > kTimesSlower * usual;
}

void ServiceLoad::tell_agent(Clock::time_point now) {
    told_until_.store((now + kReportOutcomesFor).time_since_epoch(), std::memory_order_relaxed);
}

void ServiceLoad::note_ejection(Clock::time_point until) {
    Clock::duration latest = ejecting_until_;
    while (latest < until.time_since_epoch() &&
           !ejecting_until_.compare_exchange_weak(latest, until.time_since_epoch())) {
    }
}

// The exchange lets only one of several threads read the counts.
bool ServiceLoad::try_begin_look(Clock::time_point now) {
    Clock::duration at = look_at_.load(std::memory_order_relaxed);
    return now.time_since_epoch() >= at &&
           look_at_.compare_exchange_strong(at, Clock::duration::max());
}

void ServiceLoad::end_look(Clock::time_point began) {
    const auto now = Clock::now();
    look_at_ = (now + std::min(kLookShare * (now - began), kLookPauseMax)).time_since_epoch();
}

void InstanceLoad::begin() {
    of_instance.fetch_add(1);
    of_service->fetch_add(1, std::memory_order_relaxed);
    if (told_ != nullptr) {
        told_->tell(of_instance);
    }
}

void InstanceLoad::end() {
    of_instance.fetch_sub(1);
    of_service->fetch_sub(1, std::memory_order_relaxed);
    if (told_ != nullptr) {
        told_->tell(of_instance);
    }
}

std::uint64_t InstanceLoad::take_others(
    const std::vector<std::pair<std::uint64_t, std::uint64_t>>& counts) {
    std::uint64_t count = 0;
    if (told_ != nullptr && !counts.empty()) {
        const auto found =
            std::ranges::lower_bound(counts, std::pair(told_->id(), std::uint64_t{0}));
        count = found != counts.end() && found->first == told_->id() ? found->second : 0;
    }
    of_others_.store(count, std::memory_order_relaxed);
    return count;
}

void InstanceLoad::answered(bool is_good,
                            Clock::duration took,
                            Clock::time_point now,
                            std::uint64_t key) {
    if (!is_good) {
        failed(now);
    } else if (has_failed()) {
        succeeded(now);
    }
    if (service_ == nullptr) {
        return;
    }
    const bool is_slow = is_good && service_->record_latency(took);
    if (is_good && !is_slow) {
        if (service_->tells_agent(now)) {
            good_.fetch_add(1, std::memory_order_relaxed);
        }
    } else if (failed_key_.exchange(key, std::memory_order_relaxed) != key || key == 0) {
        // Repeated failures of the same key count once: the key may be at fault, not the instance.
        bad_.fetch_add(1, std::memory_order_relaxed);
        service_->tell_agent(now);
    }
}

void InstanceLoad::succeeded(Clock::time_point now) {
    if (now >= rests_until()) {
        failures_ = 0;
        rest_ = Clock::duration::zero();
    }
}

void InstanceLoad::failed(Clock::time_point now) {
    Clock::duration until = rests_until_;
    if (failures_.fetch_add(1) + 1 < kFailuresMax || now.time_since_epoch() < until) {
        return;
    }
    const Clock::duration rest =
        std::clamp<Clock::duration>(2 * rest_.load(), kEjectionFirst, kEjectionMax);
    // Only one of several threads may double the time.
    if (rests_until_.compare_exchange_strong(until, now.time_since_epoch() + rest)) {
        rest_ = rest;
        if (service_ != nullptr) {
            service_->note_ejection(now + rest);
        }
        if (bell_ != nullptr) {
            bell_->ring();
        }
    }
}

Picked::Picked(std::shared_ptr<const InstanceInfo> info, std::uint64_t key) {
    if (info == nullptr) {
        return;
    }
    counted_ = info->load.get();
    counted_->begin();
    instance_ = Instance(std::move(info));
    exceptions_ = std::uncaught_exceptions();
    key_ = key;
    began_ = InstanceLoad::Clock::now();
}

Picked::Picked(Picked&& other) noexcept
    : instance_(std::move(other.instance_)),
      counted_(std::exchange(other.counted_, nullptr)),
      exceptions_(other.exceptions_),
      key_(other.key_),
      began_(other.began_) {}

Picked& Picked::operator=(Picked&& other) noexcept {
    if (this != &other) {
        finish();
        instance_ = std::move(other.instance_);
        counted_ = std::exchange(other.counted_, nullptr);
        exceptions_ = other.exceptions_;
        key_ = other.key_;
        began_ = other.began_;
    }
    return *this;
}

Picked::~Picked() {
    end(std::uncaught_exceptions() <= exceptions_);
}

void Picked::end(bool is_good) {
    if (InstanceLoad* const load = std::exchange(counted_, nullptr); load != nullptr) {
        load->end();
        const auto now = InstanceLoad::Clock::now();
        load->answered(is_good, now - began_, now, key_);
    }
}

void Picked::finish() {
    end(true);
}

void Picked::failed() {
    end(false);
}

}  // namespace memberd

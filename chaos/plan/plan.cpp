#include "chaos/plan/plan.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <set>

#include <fmt/format.h>

#include "detector/base/check.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kDelayMax = 60s;

struct TimingConstant {
    std::string_view key;
    double min;
    double max;
    void (*set)(Timing& timing, double value);
};

// The limits allow only values with which the protocol can work. Plans should find bugs, not bad
// configurations.
constexpr std::array kTimingConstants{
    TimingConstant{"accuser_count", 1, 8,
                   [](Timing& t, double v) { t.accuser_count = static_cast<std::uint32_t>(v); }},
    TimingConstant{"dead_window_s", 60, 259'200,
                   [](Timing& t, double v) { t.membership.dead_window = from_seconds(v); }},
    TimingConstant{"flood_delay_ms", 1, 200,
                   [](Timing& t, double v) { t.membership.gossip_delay = from_seconds(v / 1000); }},
    TimingConstant{"left_window_s", 60, 3'600,
                   [](Timing& t, double v) { t.membership.tombstone_window = from_seconds(v); }},
    TimingConstant{"phi_threshold", kPhiThresholdDefault, kPhiThresholdMax,
                   [](Timing& t, double v) { t.phi_threshold = v; }},
    TimingConstant{"ring_count", 2, 16,
                   [](Timing& t, double v) { t.ring_count = static_cast<std::uint32_t>(v); }},
};

Error bad(std::string text) {
    return {ErrorCode::BadInput, std::move(text)};
}

Status set_timing(Timing& timing, const std::map<std::string, double>& values) {
    for (const auto& [key, value] : values) {
        const auto* const constant = std::ranges::find_if(
            kTimingConstants, [&key = key](const TimingConstant& each) { return each.key == key; });
        if (constant == kTimingConstants.end() ||
            !(value >= constant->min && value <= constant->max)) {
            return bad(fmt::format("timing: {}={} is unknown or out of bounds", key, value));
        }
        constant->set(timing, value);
    }
    return {};
}

bool has_sane_values(const Operation& of) {
    const auto is_delay = [](Duration value) {
        return value >= Duration::zero() && value <= kDelayMax;
    };
    const auto is_share = [](double value) { return value >= 0.0 && value <= 1.0; };
    const CpuLimits& cpu = of.cpu;
    return (of.kind != OperationKind::FlipFlop || std::min(of.on, of.off) >= 1ms) &&
           (cpu.every == 0s || (cpu.run >= 1ms && cpu.run <= cpu.every)) &&
           is_delay(cpu.per_message) && is_delay(cpu.per_timer) && is_delay(cpu.every) &&
           is_delay(of.delay) && is_delay(of.jitter) && is_delay(of.on) && is_delay(of.off) &&
           is_share(of.loss) && is_share(of.duplicate) && is_share(of.reorder) &&
           is_share(of.corrupt) && std::abs(of.jump_seconds) <= 4e8 && of.key.size() <= 64 &&
           of.value.size() <= 64 && of.bytes <= kPaddingBytesMax &&
           of.count <= 2 * kServiceInstancesMax && of.length.value_or(0s) >= 0s &&
           of.length.value_or(0s) <= kPlanLengthMax;
}

Status check_operations(const Plan& plan) {
    const std::size_t members = member_count(plan);
    std::set<Member> added;
    Duration before{};
    for (const Operation& of : plan.operations) {
        const auto wrong = [&](std::string_view what) {
            return bad(fmt::format("{} at {} ms: {}", shape_of(of.kind).name, of.at / 1ms, what));
        };
        std::vector<Member> all{of.member, of.other};
        for (const std::vector<Member>& group : of.groups) {
            all.append_range(group);
        }
        if (of.at < before || of.at > plan.faults_end) {
            return wrong("the times must be in ascending order and not after faults_end");
        }
        if (const Member most = *std::ranges::max_element(all); most >= members) {
            return wrong(fmt::format("there is no member {}", most));
        }
        if (adds_member(of.kind) && (of.member < plan.n || !added.insert(of.member).second ||
                                     (of.kind == OperationKind::Clone && of.other >= of.member))) {
            return wrong("a new member needs a new number");
        }
        if (!has_sane_values(of)) {
            return wrong("a value is out of bounds");
        }
        before = of.at;
    }
    return {};
}

}  // namespace

const std::vector<OperationShape>& operation_shapes() {
    static const std::vector<OperationShape> shapes{
        {OperationKind::Kill, "kill", "member"},
        {OperationKind::PowerOff, "power_off", "member"},
        {OperationKind::Restart, "restart", "member state? address?"},
        {OperationKind::Pause, "pause", "member for_ms?"},
        {OperationKind::Block, "block", "member direction? for_ms?"},
        {OperationKind::Slow, "slow", "member message_ms? timer_ms? run_ms? every_ms? for_ms?"},
        {OperationKind::Leave, "leave", "member"},
        {OperationKind::AnnounceRestart, "announce_restart", "member"},
        {OperationKind::JumpClock, "jump_clock", "member seconds"},
        {OperationKind::Join, "join", "member"},
        {OperationKind::Clone, "clone", "member other"},
        {OperationKind::SetTag, "set_tag", "member key value"},
        {OperationKind::PadTags, "pad_tags", "member bytes"},
        {OperationKind::Offer, "offer", "member bytes count?"},
        {OperationKind::Forget, "forget", "member other"},
        {OperationKind::Cut, "cut", "member other for_ms?"},
        {OperationKind::CutOneWay, "cut_one_way", "member other for_ms?"},
        {OperationKind::Partition, "partition", "groups for_ms?"},
        {OperationKind::Lose, "lose", "loss for_ms?"},
        {OperationKind::Delay, "delay", "delay_ms jitter_ms? for_ms?"},
        {OperationKind::Burst, "burst", "on_ms off_ms loss? for_ms?"},
        {OperationKind::Mangle, "mangle", "duplicate? reorder? corrupt? for_ms?"},
        {OperationKind::Degrade, "degrade", "member loss direction? for_ms?"},
        {OperationKind::FlipFlop, "flip_flop", "member on_ms off_ms for_ms direction?"},
        {OperationKind::Reject, "reject", "member direction? for_ms?"},
    };
    return shapes;
}

const OperationShape& shape_of(OperationKind kind) {
    return operation_shapes().at(static_cast<std::size_t>(kind));
}

std::size_t member_count(const Plan& plan) {
    std::size_t count = plan.n;
    for (const Operation& of : plan.operations) {
        count = adds_member(of.kind) ? std::max<std::size_t>(count, of.member + 1U) : count;
    }
    return count;
}

Status check(const Plan& plan) {
    if (plan.n < 1 || member_count(plan) > kPlanMembersMax || plan.zone_count < 1) {
        return bad(
            fmt::format("a plan needs 1 to {} members and at least 1 zone", kPlanMembersMax));
    }
    if (plan.seed_count < 1 || plan.seed_count > plan.n) {
        return bad("the number of seeds must be 1 to n");
    }
    if (plan.faults_end < 0s || plan.faults_end > kPlanLengthMax || plan.delay > kDelayMax) {
        return bad("faults_end or a delay is out of bounds");
    }
    if (plan.hold < 0s || plan.hold > kPlanLengthMax) {
        return bad("hold_ms is out of bounds");
    }
    const bool are_there = std::ranges::all_of(
        plan.without, [&](Member member) { return member >= plan.seed_count && member < plan.n; });
    if (!are_there || !std::ranges::is_sorted(plan.without)) {
        return bad("without: only members below n that aren't seeds, in ascending order");
    }
    Timing timing = timing_of(plan.profile);
    const Status status = set_timing(timing, plan.timing);
    return status ? check_operations(plan) : status;
}

ClusterOptions cluster_options(const Plan& plan) {
    ClusterOptions options;
    options.n = plan.n;
    options.absent = plan.without;
    options.seed = plan.seed;
    options.timing = timing_of(plan.profile);
    MEMBERD_CHECK(set_timing(options.timing, plan.timing), "the plan was checked");
    options.transport = plan.transport;
    options.start = plan.start;
    options.seed_count = plan.seed_count;
    options.zone_count = plan.zone_count;
    options.has_services = true;
    options.hold = plan.hold;
    options.network.delay = plan.delay;
    options.network.jitter = plan.jitter;
    for (Member member = 0; member < plan.drifts.size(); ++member) {
        options.drifts[member] = plan.drifts[member];
    }
    return options;
}

Duration tolerated_pause(TimingProfile profile) {
    return profile == TimingProfile::Wan ? 4s : profile == TimingProfile::Local ? 1s : 2s;
}

}  // namespace memberd::sim

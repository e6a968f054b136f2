#include "chaos/plan/values.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

struct ValueRange {
    OperationKind kind{};
    std::uint32_t bytes_min = 0;
    std::uint32_t bytes_max = 0;
    std::uint32_t count = 1;
};

// Most ranges surround a size at which the encoding changes.
constexpr std::array kValueRanges{
    ValueRange{OperationKind::Offer, 174, 183},  // kServiceInstanceBytesMax
    ValueRange{OperationKind::Offer, 0, 256},
    ValueRange{OperationKind::PadTags, 0, 256},
    // The rest is large.
    ValueRange{OperationKind::Offer, 780, 800},  // kInlineDetailsBytesMax
    ValueRange{OperationKind::Offer, kServiceTagBytesMax - 2, kServiceTagBytesMax + 1},
    ValueRange{OperationKind::Offer, 0, 16, kServiceEntriesMax},
    ValueRange{OperationKind::PadTags, 1000, 1300},  // kProbeBytesMax
    ValueRange{OperationKind::PadTags, 0, kPaddingBytesMax},
};
constexpr std::size_t kSmallValueRanges = 3;
// Each member stores and forwards each value, so large ones would slow down larger clusters' runs.
constexpr std::size_t kLargeValuesMembersMax = 12;
constexpr std::uint64_t kValuesPerPlanMax = 4;

// A message of many segments is likelier to need a retransmission, and delays the probes behind it.
// The loss that the checkers take as harmless is that of short messages.
bool loses_segments(const Operation& of) {
    return of.kind == OperationKind::Lose || of.kind == OperationKind::Degrade || of.corrupt > 0.0;
}

// Keys and values have `bytes` together.
std::vector<std::pair<std::string, std::string>> padding_tags(std::size_t bytes) {
    std::vector<std::pair<std::string, std::string>> tags;
    for (char key = 'A'; bytes > 0; ++key) {
        const std::size_t size = std::min(bytes - 1, kTagValueBytesMax);
        tags.emplace_back(std::string(1, key), std::string(size, 'x'));
        bytes -= 1 + size;
    }
    return tags;
}

}  // namespace

void add_values(Plan& plan, Random& random) {
    std::vector<Operation>& all = plan.operations;
    const bool allows_large =
        plan.n <= kLargeValuesMembersMax && std::ranges::none_of(all, loses_segments);
    for (std::uint64_t left = 1 + random.below(kValuesPerPlanMax); left > 0; --left) {
        const ValueRange& range =
            kValueRanges.at(random.below(allows_large ? kValueRanges.size() : kSmallValueRanges));
        Operation of;
        of.kind = range.kind;
        of.count = range.count;
        of.bytes = range.bytes_min +
                   static_cast<std::uint32_t>(random.below(range.bytes_max - range.bytes_min + 1));
        of.member = static_cast<Member>(random.below(plan.n));
        of.at = std::chrono::floor<std::chrono::milliseconds>(random.between(0s, plan.faults_end));
        // A value ends with its member's run, so half of them come just before a fault of it.
        if (!all.empty() && random.chance(0.5)) {
            const Operation& fault = all[random.below(all.size())];
            of.member = fault.member;
            of.at = std::max<Duration>(fault.at - 1s, 0s);
        }
        const auto is_later = [&of](const Operation& other) { return other.at > of.at; };
        all.insert(std::ranges::find_if(all, is_later), of);
    }
}

bool announce_value(const Operation& of, Cluster& cluster) {
    bool is_accepted = false;
    if (of.kind == OperationKind::PadTags) {
        cluster.world().with_agent(of.member, [&](SimulatedAgent& agent) {
            agent.core.config.attributes.tags = padding_tags(of.bytes);
            is_accepted = agent.member.metadata.renew();
        });
        return is_accepted;
    }
    cluster.world().call(of.member, [&](Engine& engine, Instant local, Output& out) {
        ServiceInstance instance;
        instance.service = "sized";
        instance.weight_milli = 0;
        instance.tags = padding_tags(of.bytes);
        for (; instance.number <= of.count; ++instance.number) {
            is_accepted = engine.put_service(local, instance, out) || is_accepted;
        }
    });
    return is_accepted;
}

}  // namespace memberd::sim

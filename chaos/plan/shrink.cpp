#include "chaos/plan/shrink.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

class Shrinking {
  public:
    Shrinking(const Plan& plan, const StillFails& still_fails, const OutOfTime& out_of_time)
        : best_(plan),
          still_fails_(still_fails),
          out_of_time_(out_of_time) {}

    Plan run() {
        bool helped = true;
        while (helped && !out_of_time_()) {
            helped = fewer_operations();
            helped = fewer_members() || helped;
            helped = simpler_cluster() || helped;
            helped = shorter_times() || helped;
            helped = simpler_values() || helped;
        }
        try_plan(renumbered(best_));
        return best_;
    }

  private:
    // Keeps the changed plan if it is valid and fails in the same way.
    bool try_plan(Plan attempt) {
        if (attempt == best_ || !check(attempt) || out_of_time_() || !still_fails_(attempt)) {
            return false;
        }
        best_ = std::move(attempt);
        return true;
    }

    template <typename Change>
    bool try_change(const Change& change) {
        Plan attempt = best_;
        change(attempt);
        return try_plan(std::move(attempt));
    }

    // Removes parts as ddmin does: first large pieces, then ever smaller ones. `take_out(first,
    // count)` tries to remove some of `size()` things.
    template <typename Size, typename TakeOut>
    bool fewer(const Size& size, const TakeOut& take_out) {
        bool helped = false;
        for (std::size_t piece = size(); piece > 0; piece /= 2) {
            for (std::size_t first = 0; first < size() && !out_of_time_();) {
                const std::size_t count = std::min(piece, size() - first);
                if (take_out(first, count)) {
                    helped = true;
                } else {
                    first += count;
                }
            }
        }
        return helped;
    }

    bool fewer_operations() {
        return fewer(
            [this] { return best_.operations.size(); },
            [this](std::size_t first, std::size_t count) {
                return try_change([&](Plan& plan) {
                    const auto begin = plan.operations.begin() + static_cast<std::ptrdiff_t>(first);
                    plan.operations.erase(begin, begin + static_cast<std::ptrdiff_t>(count));
                });
            });
    }

    bool fewer_members() {
        const auto candidates = [this] {
            std::vector<Member> members;
            for (auto member = static_cast<Member>(best_.seed_count); member < best_.n; ++member) {
                if (!std::ranges::binary_search(best_.without, member)) {
                    members.push_back(member);
                }
            }
            return members;
        };
        return fewer([&] { return candidates().size(); },
                     [&](std::size_t first, std::size_t count) {
                         const std::vector<Member> members = candidates();
                         return try_change([&](Plan& plan) {
                             const auto begin =
                                 members.begin() + static_cast<std::ptrdiff_t>(first);
                             plan.without.insert(plan.without.end(), begin,
                                                 begin + static_cast<std::ptrdiff_t>(count));
                             std::ranges::sort(plan.without);
                         });
                     });
    }

    bool simpler_cluster() {
        const Plan defaults;
        bool helped = try_change([](Plan& plan) { plan.timing.clear(); });
        const std::map<std::string, double> timing = best_.timing;
        for (const auto& constant : timing) {
            helped = try_change([&](Plan& plan) { plan.timing.erase(constant.first); }) || helped;
        }
        helped = try_change([](Plan& plan) { plan.drifts.clear(); }) || helped;
        helped = try_change([](Plan& plan) {
                     plan.zone_links.clear();
                     plan.zone_count = 1;
                 }) ||
                 helped;
        helped = try_change([&](Plan& plan) { plan.delay = defaults.delay; }) || helped;
        helped = try_change([&](Plan& plan) { plan.jitter = defaults.jitter; }) || helped;
        helped = try_change([&](Plan& plan) { plan.start = defaults.start; }) || helped;
        helped = try_change([&](Plan& plan) { plan.profile = defaults.profile; }) || helped;
        return try_change([&](Plan& plan) { plan.seed_count = 1; }) || helped;
    }

    // Moves an operation and all later ones to an earlier time.
    static void bring_forward(Plan& plan, std::size_t from, Duration by) {
        for (std::size_t i = from; i < plan.operations.size(); ++i) {
            plan.operations[i].at -= by;
        }
        plan.faults_end -= by;
    }

    bool shorter_times() {
        const Duration last = best_.operations.empty() ? 0s : best_.operations.back().at;
        const Duration rest = best_.faults_end - last;
        bool helped = try_change([&](Plan& plan) { plan.faults_end = last; }) ||
                      try_change([&](Plan& plan) { plan.faults_end = last + rest / 2; });
        for (std::size_t i = 0; i < best_.operations.size() && !out_of_time_(); ++i) {
            const Duration before = i == 0 ? 0s : best_.operations[i - 1].at;
            const Duration gap = best_.operations[i].at - before;
            helped =
                try_change([&](Plan& plan) { bring_forward(plan, i, gap); }) ||
                (gap > 200ms && try_change([&](Plan& plan) { bring_forward(plan, i, gap / 2); })) ||
                helped;
            if (best_.operations[i].length > 200ms) {
                helped = try_change([&](Plan& plan) { *plan.operations[i].length /= 2; }) || helped;
            }
        }
        return helped;
    }

    bool simpler_values() {
        const Operation defaults;
        bool helped = false;
        for (std::size_t i = 0; i < best_.operations.size() && !out_of_time_(); ++i) {
            const auto simplify = [&](auto Operation::* value) {
                helped =
                    try_change([&](Plan& plan) { plan.operations[i].*value = defaults.*value; }) ||
                    helped;
            };
            simplify(&Operation::state);
            simplify(&Operation::address);
            simplify(&Operation::direction);
            simplify(&Operation::loss);
            simplify(&Operation::duplicate);
            simplify(&Operation::reorder);
            simplify(&Operation::corrupt);
            simplify(&Operation::jitter);
        }
        return helped;
    }

    Plan best_;
    const StillFails& still_fails_;
    const OutOfTime& out_of_time_;
};

}  // namespace

Plan shrink(const Plan& plan, const StillFails& still_fails, const OutOfTime& out_of_time) {
    return Shrinking(plan, still_fails, out_of_time).run();
}

Plan renumbered(const Plan& plan) {
    std::set<Member> members;
    for (Member member = 0; member < plan.n; ++member) {
        members.insert(member);
    }
    for (const Member member : plan.without) {
        members.erase(member);
    }
    for (const Operation& of : plan.operations) {
        if (adds_member(of.kind)) {
            members.insert(of.member);
        }
    }
    std::map<Member, Member> numbers;
    Plan result = plan;
    result.drifts.clear();
    for (const Member member : members) {
        numbers.emplace(member, static_cast<Member>(numbers.size()));
        if (member < plan.drifts.size()) {
            result.drifts.push_back(plan.drifts[member]);
        }
    }
    result.n = plan.n - plan.without.size();
    result.without.clear();
    result.operations.clear();
    for (Operation of : plan.operations) {
        const bool has_other = shape_of(of.kind).fields.contains("other");
        const bool has_member =
            of.kind != OperationKind::Partition && shape_of(of.kind).fields.contains("member");
        if ((has_member && numbers.count(of.member) == 0) ||
            (has_other && numbers.count(of.other) == 0)) {
            continue;
        }
        of.member = has_member ? numbers[of.member] : 0;
        of.other = has_other ? numbers[of.other] : 0;
        for (std::vector<Member>& group : of.groups) {
            std::erase_if(group, [&](Member member) { return numbers.count(member) == 0; });
            for (Member& member : group) {
                member = numbers[member];
            }
        }
        result.operations.push_back(std::move(of));
    }
    return result;
}

}  // namespace memberd::sim

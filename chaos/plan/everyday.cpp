#include "chaos/plan/everyday.hpp"

#include <algorithm>
#include <array>
#include <vector>

#include "detector/base/check.hpp"
#include "detector/base/random.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kSizeMin = 2;
constexpr std::uint64_t kSizeMax = 12;
// How long records are kept in a plan with a long absence. They are deleted within kDeletedWithin.
constexpr Duration kShortRetention = 240s;
constexpr Duration kDeletedWithin = 160s;

class Everyday {
  public:
    explicit Everyday(std::uint64_t seed) : random_(mix64(seed ^ 0x65766572)) {
        plan_.seed = seed;
        plan_.n = between(kSizeMin, kSizeMax);
        plan_.transport = random_.chance(0.8) ? TransportKind::Stream : TransportKind::Datagram;
        plan_.profile = random_.chance(0.8) ? TimingProfile::Lan : TimingProfile::Local;
        plan_.profile = plan_.n <= 4 && random_.chance(0.4) ? TimingProfile::Pair : plan_.profile;
        plan_.start = random_.chance(0.5) ? StartMode::Restored : StartMode::OneByOne;
        plan_.seed_count = between(1, std::min<std::uint64_t>(plan_.n, 3));
        plan_.faults_end = random_.chance(0.1) ? Duration(1h) : seconds_between(300, 1200);
    }

    Plan make() {
        using Story = void (Everyday::*)();
        constexpr std::array<Story, 7> kStories{&Everyday::one_after_the_other,
                                                &Everyday::rack,
                                                &Everyday::everybody_alone,
                                                &Everyday::restarts,
                                                &Everyday::freezes,
                                                &Everyday::power_cuts,
                                                &Everyday::bad_link};
        while (at_ < plan_.faults_end) {
            (this->*kStories.at(random_.below(kStories.size())))();
            at_ += seconds_between(5, 120);
        }
        return finish();
    }

    Plan make_long_absence() {
        plan_.n = std::max(plan_.n, plan_.seed_count + 2);
        const auto staying = static_cast<Member>(between(plan_.seed_count, plan_.n - 2));
        const auto away_end = static_cast<Member>(
            random_.chance(0.5) ? staying + 1 : between(staying + 1, plan_.n - 1));
        const Duration left_at = at_;
        for (Member member = away_end; member < plan_.n; ++member) {
            depart(member);
        }
        at_ += 30s + kShortRetention + kDeletedWithin;
        plan_.timing["left_window_s"] = seconds(kShortRetention);
        const bool do_deaths_expire = random_.chance(0.5);
        if (do_deaths_expire) {
            plan_.timing["dead_window_s"] = seconds(kShortRetention);
        }
        if (!do_deaths_expire || random_.chance(0.3)) {
            for (Member member = 0; member < staying; ++member, at_ += 10s) {
                add(OperationKind::Leave, at_, member);
                add(OperationKind::Restart, at_ + 3s, member);
            }
        }
        keep_away(staying, away_end, left_at);
        // The cluster must be quiet in the end, so the deaths of the return expire before that.
        plan_.faults_end = at_ + (do_deaths_expire ? kShortRetention : 30s);
        return finish();
    }

  private:
    Plan finish() {
        std::erase_if(plan_.operations,
                      [this](const Operation& of) { return of.at >= plan_.faults_end; });
        std::ranges::stable_sort(
            plan_.operations, [](const Operation& a, const Operation& b) { return a.at < b.at; });
        const Status status = check(plan_);
        MEMBERD_CHECK(status.has_value(), status.error().text);
        return plan_;
    }

    std::uint64_t between(std::uint64_t low, std::uint64_t high) {
        return low + random_.below(high - low + 1);
    }

    // Short times are as likely as long ones.
    Duration seconds_between(std::uint64_t low, std::uint64_t high) {
        const std::uint64_t most = between(low, high);
        return std::chrono::milliseconds(between(low * 1000, most * 1000));
    }

    Member anybody() { return static_cast<Member>(random_.below(plan_.n)); }

    Operation& add(OperationKind kind, Duration at, Member member = 0) {
        Operation& of = plan_.operations.emplace_back();
        of.kind = kind;
        of.at = std::chrono::duration_cast<std::chrono::milliseconds>(at);
        of.member = member;
        return of;
    }

    void cut(std::vector<std::vector<Member>> groups, Duration length) {
        Operation& of = add(OperationKind::Partition, at_);
        of.groups = std::move(groups);
        of.length = length;
        at_ += length;
    }

    // Each member in turn loses its network, as when switches are updated.
    void one_after_the_other() {
        const Duration length = seconds_between(1, 300);
        const Duration pause = seconds_between(3, 180);
        const Member first = anybody();
        for (std::uint64_t i = between(2, plan_.n); i > 0; --i) {
            cut({{static_cast<Member>((first + i) % plan_.n)}}, length);
            at_ += pause;
        }
    }

    // The same members are cut off from the others, again and again.
    void rack() {
        std::vector<Member> members;
        for (Member member = 0; member < plan_.n; ++member) {
            if (random_.chance(0.4)) {
                members.push_back(member);
            }
        }
        const Duration length = seconds_between(1, 180);
        for (std::uint64_t i = between(1, 4); i > 0; --i) {
            cut({members}, length);
            at_ += seconds_between(3, 120);
        }
    }

    // The only switch restarts.
    void everybody_alone() {
        std::vector<std::vector<Member>> groups;
        for (Member member = 0; member < plan_.n; ++member) {
            groups.push_back({member});
        }
        cut(std::move(groups), seconds_between(1, 180));
    }

    void restarts() {
        const std::array kinds{OperationKind::Kill, OperationKind::Leave,
                               OperationKind::AnnounceRestart};
        const OperationKind kind = kinds.at(random_.below(kinds.size()));
        const Duration down = seconds_between(1, 30);
        const Duration pause = seconds_between(1, 60);
        for (Member member = 0; member < plan_.n; ++member) {
            add(kind, at_, member);
            add(OperationKind::Restart, at_ + down, member);
            at_ += down + pause;
        }
    }

    void freezes() {
        const Member member = anybody();
        for (std::uint64_t i = between(1, 4); i > 0; --i) {
            const Duration length = seconds_between(1, 60);
            add(OperationKind::Pause, at_, member).length = length;
            at_ += length + seconds_between(2, 120);
        }
    }

    void power_cuts() {
        const Member first = anybody();
        const std::uint64_t count = between(1, plan_.n);
        const Duration back = at_ + seconds_between(5, 300);
        for (std::uint64_t i = 0; i < count; ++i) {
            const auto member = static_cast<Member>((first + i) % plan_.n);
            add(OperationKind::PowerOff, at_, member);
            add(OperationKind::Restart, back + seconds_between(0, 60), member);
        }
        at_ = back + 60s;
    }

    // One machine comes and goes while everything else goes on.
    void bad_link() {
        Operation& of = add(OperationKind::FlipFlop, at_, anybody());
        of.on = seconds_between(1, 60);
        of.off = seconds_between(1, 60);
        of.length = seconds_between(60, 3600);
    }

    void depart(Member member) {
        at_ += seconds_between(0, 8);
        add(random_.chance(0.6) ? OperationKind::Leave : OperationKind::PowerOff, at_, member);
        if (random_.chance(0.5)) {
            add(OperationKind::Forget, at_ + 25s).other = member;
        }
    }

    // From `since` until now, these members are paused, or cut off together or each alone, or both.
    void keep_away(Member first, Member end, Duration since) {
        const bool is_paused = random_.chance(0.4);
        const bool is_together = random_.chance(0.7);
        std::vector<std::vector<Member>> groups(is_together ? 1 : end - first);
        for (Member member = first; member < end; ++member) {
            groups[is_together ? 0 : member - first].push_back(member);
            if (is_paused) {
                add(OperationKind::Pause, since, member).length = at_ - since;
            }
        }
        if (!is_paused || random_.chance(0.5)) {
            Operation& of = add(OperationKind::Partition, since);
            of.groups = std::move(groups);
            of.length = at_ - since;
        }
        if (random_.chance(0.2)) {
            at_ += seconds_between(0, 10);
            add(OperationKind::AnnounceRestart, at_, first);
            add(OperationKind::Restart, at_ + 3s, first);
        }
    }

    Random random_;
    Plan plan_;
    Duration at_ = 15s;
};

}  // namespace

Plan everyday_plan(std::uint64_t seed) {
    return Everyday(seed).make();
}

Plan long_absence_plan(std::uint64_t seed) {
    return Everyday(seed).make_long_absence();
}

}  // namespace memberd::sim

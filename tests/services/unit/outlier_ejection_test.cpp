// When the agent ejects an instance for its machine, and for how long. The ejection by one program
// is in tests/client/unit/service_table_test.cpp.
#include "membership/addons/services/outlier_ejection.hpp"

#include <algorithm>
#include <functional>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "detector/base/random.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using FailingKind = OutlierEjection::Change::Kind;
using ToldAnswers = std::map<std::string, AnswerCounts>;

class Failing : public ::testing::Test {
  protected:
    // What follows from these answers, as text: "a fails 5".
    std::vector<std::string> tell(const ToldAnswers& answers, Duration later = 1s) {
        return after(later, [&](auto& changes) { failing_.count(now_, "web", answers, changes); });
    }

    std::vector<std::string> wait(Duration time) {
        return after(time, [&](auto& changes) { failing_.advance(now_, changes); });
    }

    OutlierEjection failing_;

  private:
    std::vector<std::string> after(
        Duration time, const std::function<void(std::vector<OutlierEjection::Change>&)>& act) {
        now_ += time;
        std::vector<OutlierEjection::Change> changes;
        act(changes);
        std::vector<std::string> texts;
        texts.reserve(changes.size());
        for (const auto& [kind, instance, ejection] : changes) {
            texts.push_back(instance +
                            (kind == FailingKind::Ejected
                                 ? " fails " + std::to_string(static_cast<int>(seconds(ejection)))
                             : kind == FailingKind::Readmitted ? " rested"
                                                               : " is well"));
        }
        return texts;
    }

    Instant now_{1h};
};

TEST_F(Failing, AnInstanceRestsWhenOnlyItsAnswersAreBad) {
    EXPECT_THAT(tell({{"a", {0, 2}}, {"b", {6, 0}}}), IsEmpty());
    EXPECT_THAT(tell({{"a", {0, 1}}}), ElementsAre("a fails 5"));
    EXPECT_THAT(wait(4s), IsEmpty());
    EXPECT_THAT(wait(1s), ElementsAre("a rested"));
}

TEST_F(Failing, TheOthersMustHaveAnsweredSixTimes) {
    EXPECT_THAT(tell({{"a", {0, 9}}, {"b", {5, 0}}}), IsEmpty());
    EXPECT_THAT(tell({{"b", {1, 0}}}), ElementsAre("a fails 5"));
}

TEST_F(Failing, NobodyRestsWhenAllFail) {
    for (int i = 0; i < 100; ++i) {
        EXPECT_THAT(tell({{"a", {0, 5}}, {"b", {0, 5}}, {"c", {1, 4}}}), IsEmpty());
    }
}

TEST_F(Failing, FewBadAnswersAmongGoodOnesEndTheCase) {
    EXPECT_THAT(tell({{"a", {8, 2}}, {"b", {50, 0}}}), IsEmpty());
    EXPECT_EQ(failing_.next_deadline(), kNever);
}

TEST_F(Failing, WhoFailsAgainRestsForLonger) {
    tell({{"a", {0, 3}}, {"b", {50, 0}}});
    for (const char* ejection : {"10", "20", "40", "60", "60"}) {
        wait(60s);
        EXPECT_THAT(tell({{"a", {0, 1}}, {"b", {50, 0}}}),
                    ElementsAre(std::string("a fails ") + ejection));
    }
    wait(60s);
    EXPECT_THAT(tell({{"a", {2, 0}}, {"b", {50, 0}}}), IsEmpty());
    EXPECT_THAT(tell({{"a", {1, 0}}, {"b", {50, 0}}}), ElementsAre("a is well"));
    EXPECT_THAT(tell({{"a", {0, 3}}, {"b", {50, 0}}}), ElementsAre("a fails 5"));
}

TEST_F(Failing, WhoeverHasRestedIsWellIfNobodyComplains) {
    tell({{"a", {0, 3}}, {"b", {50, 0}}});
    EXPECT_THAT(wait(5s), ElementsAre("a rested"));
    EXPECT_THAT(wait(59s), IsEmpty());
    EXPECT_THAT(wait(1s), ElementsAre("a is well"));
    EXPECT_EQ(failing_.next_deadline(), kNever);
}

// One machine sends requests to ten instances for five minutes. `bad` is the chance that an answer
// is bad.
struct Trial {
    double found = 0;        // after how many seconds "a" rested; 300: never
    bool is_unfair = false;  // another one rested
    double bad_share = 0;    // of all requests
};

Trial try_out(std::uint64_t seed,
              std::uint64_t requests_a_second,
              const std::function<double(std::size_t instance)>& bad) {
    Random random(seed);
    OutlierEjection failing;
    std::vector<OutlierEjection::Change> changes;
    std::vector<bool> rests(10, false);
    Trial trial{.found = 300};
    std::uint64_t bad_count = 0;
    int told_until = 0;
    for (int second = 0; second < 300; ++second) {
        ToldAnswers answers;
        for (std::uint64_t i = 0; i < requests_a_second; ++i) {
            std::size_t chosen = random.below(rests.size());
            while (rests[chosen]) {
                chosen = random.below(rests.size());
            }
            const bool is_bad = random.chance(bad(chosen));
            AnswerCounts& counts = answers[std::string(1, static_cast<char>('a' + chosen))];
            ++(is_bad ? counts.bad : counts.good);
            bad_count += is_bad ? 1 : 0;
            told_until = is_bad ? second + 10 : told_until;
        }
        const Instant now(std::chrono::seconds(1000 + second));
        changes.clear();
        failing.advance(now, changes);
        if (second <= told_until || std::ranges::contains(rests, true)) {
            failing.count(now, "web", answers, changes);
        }
        for (const auto& [kind, instance, ejection] : changes) {
            const auto place = static_cast<std::size_t>(instance.front() - 'a');
            rests[place] = kind == FailingKind::Ejected;
            trial.is_unfair = trial.is_unfair || (rests[place] && place != 0);
            trial.found = rests[0] ? std::min<double>(trial.found, second) : trial.found;
        }
    }
    trial.bad_share = static_cast<double>(bad_count) / static_cast<double>(300 * requests_a_second);
    return trial;
}

struct Trials {
    double median_found = 0;
    int unfair = 0;
    double bad_share = 0;
};

Trials try_often(std::uint64_t requests_a_second, const std::function<double(std::size_t)>& bad) {
    constexpr std::uint64_t kTrials = 200;
    Trials all;
    std::vector<double> found;
    for (std::uint64_t seed = 1; seed <= kTrials; ++seed) {
        const Trial trial = try_out(seed, requests_a_second, bad);
        found.push_back(trial.found);
        all.unfair += trial.is_unfair ? 1 : 0;
        all.bad_share += trial.bad_share / kTrials;
    }
    std::ranges::sort(found);
    all.median_found = found[kTrials / 2];
    return all;
}

// Takes 1 s.
TEST(FailingInSimulation, ASickInstanceRestsSoonAndTheOthersNever) {
    const auto sick = [](double bad) {
        return [bad](std::size_t instance) { return instance == 0 ? bad : 0.001; };
    };
    const Trials dead = try_often(5, sick(1.0));
    EXPECT_LE(dead.median_found, 10);
    EXPECT_LE(dead.unfair, 2);
    EXPECT_LE(dead.bad_share, 0.02);  // 0.1 if nobody rests
    const Trials half = try_often(5, sick(0.5));
    EXPECT_LE(half.median_found, 25);
    EXPECT_LE(half.unfair, 2);
    EXPECT_LE(half.bad_share, 0.02);  // 0.05 if nobody rests
}

// Takes 2 s.
TEST(FailingInSimulation, CommonTroubleMakesNobodyRest) {
    const auto all = [](double bad) { return [bad](std::size_t) { return bad; }; };
    for (const double bad : {0.001, 0.01, 0.6, 1.0}) {
        const Trials trials = try_often(5, all(bad));
        EXPECT_LE(trials.unfair, 2) << "of 200, with a share of " << bad;
    }
}

}  // namespace
}  // namespace memberd

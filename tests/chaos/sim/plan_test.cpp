// Fault plans: their format, random plans, and running them.
#include <set>

#include <gtest/gtest.h>

#include "chaos/plan/execution.hpp"
#include "chaos/plan/generator.hpp"
#include "detector/base/random.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

Operation operation(OperationKind kind, Duration at, Member member = 0) {
    Operation of;
    of.kind = kind;
    of.at = at;
    of.member = member;
    return of;
}

Plan quiet_plan() {
    Plan plan;
    plan.n = 4;
    plan.faults_end = 10s;
    return plan;
}

TEST(PlanText, IsReadAsItWasWritten) {
    std::set<OperationKind> kinds;
    for (std::uint64_t seed = 1; seed <= 200; ++seed) {
        const Plan plan = generate_plan(seed);
        const Result<Plan> again = parse_plan(to_json(plan));
        ASSERT_TRUE(again) << "seed " << seed << ": " << again.error().text;
        ASSERT_EQ(*again, plan) << "seed " << seed;
        for (const Operation& of : plan.operations) {
            kinds.insert(of.kind);
        }
    }
    EXPECT_EQ(kinds.size(), operation_shapes().size());
}

TEST(PlanText, AnErrorSaysWhatIsWrong) {
    const std::string good = to_json(quiet_plan());
    const auto error_of = [&](const std::string& what, const std::string& with) {
        std::string text = good;
        const std::size_t place = text.find(what);
        EXPECT_NE(place, std::string::npos) << what;
        const Result<Plan> plan = parse_plan(text.replace(place, what.size(), with));
        return plan ? std::string() : plan.error().text;
    };
    const auto error_of_operation = [&](const std::string& operation) {
        return error_of("\"operations\": []", "\"operations\": [" + operation + "]");
    };

    EXPECT_EQ(error_of("\"n\": 4", "\"n\": -4"), "cluster: n is not a whole number");
    EXPECT_EQ(error_of("\"n\": 4", "\"n\": 4, \"n\": 5"), "n comes twice in one object");
    EXPECT_EQ(error_of("\"n\": 4", "\"m\": 4"), "cluster: n is missing");
    EXPECT_EQ(error_of("\"n\": 4", "\"n\": 4, \"m\": 4"), "cluster: m is unknown");
    EXPECT_EQ(error_of("\"n\": 4", "\"n\": 4, \"profile\": \"moon\""),
              "cluster: profile has an unknown value");
    EXPECT_EQ(error_of_operation(R"({"at_ms": 1, "do": "kil"})"),
              "operations[0]: there is no operation kil");
    EXPECT_EQ(error_of_operation(R"({"at_ms": 1, "do": "kill"})"),
              "operations[0]: member is missing");
    EXPECT_EQ(error_of_operation(R"({"at_ms": 1, "do": "kill", "member": 4})"),
              "kill at 1 ms: there is no member 4");
    EXPECT_EQ(error_of_operation(R"({"at_ms": 1, "do": "lose", "loss": 1.5})"),
              "lose at 1 ms: a value is out of bounds");
    EXPECT_EQ(error_of("{", "["), "it isn't JSON");
    EXPECT_EQ(parse_plan(std::string(100, '[')).error().text, "it is nested too deeply");
}

TEST(Swarm, MakesTheSamePlanFromTheSameSeed) {
    EXPECT_EQ(generate_plan(7), generate_plan(7));
    EXPECT_FALSE(generate_plan(7) == generate_plan(8));
    EXPECT_LE(generate_plan(7, 5).n, 5U);
}

// A seed that fails in the CI, under clang, must also fail in GCC's release build. After a change
// of the generator, take the new digest from one compiler, and check it with the other.
TEST(Swarm, MakesTheSamePlansWithEachCompiler) {
    std::uint64_t digest = 0;
    for (std::uint64_t seed = 1; seed <= 100; ++seed) {
        for (const char letter : to_json(generate_plan(seed))) {
            digest = mix64(digest ^ static_cast<unsigned char>(letter));
        }
    }
    EXPECT_EQ(digest, 9914519636038105127U);
}

TEST(Swarm, ExpectsNoFalsePositivesOnlyForMildFaults) {
    std::size_t promised = 0;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        const Plan plan = generate_plan(seed);
        if (!plan.no_false_deaths) {
            continue;
        }
        ++promised;
        EXPECT_EQ(plan.timing.size(), plan.timing.count("phi_threshold"));
        for (const Operation& of : plan.operations) {
            EXPECT_NE(of.kind, OperationKind::Block);
            EXPECT_NE(of.kind, OperationKind::Partition);
            EXPECT_TRUE(of.kind != OperationKind::Lose || of.loss <= 0.2);
        }
    }
    EXPECT_GT(promised, 50U);
}

TEST(PlanRun, IsTheSameEachTimeAndInAnotherProcess) {
    const Plan plan = generate_plan(3, 8);
    const Outcome outcome = run_plan(plan);

    EXPECT_NE(outcome.trace_hash, 0U);
    EXPECT_EQ(outcome, run_plan(plan));
    EXPECT_EQ(outcome, run_isolated(plan));
}

TEST(PlanRun, IgnoresOperationsThatMakeNoSense) {
    Plan plan = quiet_plan();
    plan.operations = {operation(OperationKind::Kill, 1s, 1), operation(OperationKind::Kill, 2s, 1),
                       operation(OperationKind::Restart, 2s, 2),
                       operation(OperationKind::Pause, 3s, 1),
                       operation(OperationKind::Restart, 4s, 1)};

    const Outcome outcome = run_plan(plan);

    EXPECT_FALSE(outcome.failure) << outcome.failure->text;
    const std::map<std::string, std::uint64_t> expected{{"kill", 1}, {"restart", 1}};
    EXPECT_EQ(outcome.took_hold, expected);
}

TEST(PlanRun, EndsAPauseOnlyAtItsOwnEnd) {
    Plan plan = quiet_plan();
    plan.no_false_deaths = true;
    Operation outer = operation(OperationKind::Pause, 2s, 1);
    outer.length = 1500ms;
    Operation inner = operation(OperationKind::Pause, 2500ms, 1);
    inner.length = 100ms;
    plan.operations = {outer, inner};

    const Outcome outcome = run_plan(plan);

    EXPECT_FALSE(outcome.failure) << outcome.failure->text;
    EXPECT_EQ(outcome.took_hold.at("pause"), 1U);
}

// A blocked member receives nothing and declares all others dead, although they are healthy and
// could reach it.
TEST(PlanRun, ReportsAFalsePositiveIfThePlanAllowsNone) {
    Plan plan = quiet_plan();
    plan.faults_end = 60s;
    Operation block = operation(OperationKind::Block, 1s, 1);
    block.length = 40s;
    plan.operations = {block};
    plan.no_false_deaths = true;

    const Outcome outcome = run_plan(plan);

    ASSERT_TRUE(outcome.failure);
    EXPECT_EQ(outcome.failure->invariant, "false-death");
    plan.no_false_deaths = false;
    EXPECT_FALSE(run_plan(plan).failure);
}

TEST(PlanRun, ReportsAClusterThatDoesNotRecover) {
    Plan plan = quiet_plan();
    plan.delay = 40s;  // answers always come too late

    const Outcome outcome = run_plan(plan);

    ASSERT_TRUE(outcome.failure);
    EXPECT_EQ(outcome.failure->invariant.front(), 'L');
}

TEST(PlanRun, KeepsTheNumbersOfAddedMembers) {
    Plan plan = quiet_plan();
    plan.operations = {operation(OperationKind::Join, 1s, 5), operation(OperationKind::Join, 2s, 7),
                       operation(OperationKind::Kill, 6s, 7)};
    const Outcome both = run_plan(plan);
    EXPECT_FALSE(both.failure) << both.failure->text;
    EXPECT_EQ(both.took_hold.at("join"), 2U);

    plan.operations.erase(plan.operations.begin());
    const Outcome one = run_plan(plan);
    EXPECT_FALSE(one.failure) << one.failure->text;
    EXPECT_EQ(one.took_hold.at("join"), 1U);
    EXPECT_EQ(one.took_hold.at("kill"), 1U);
}

TEST(PlanRun, DoesNotStartTheMembersInWithout) {
    Plan plan = quiet_plan();
    plan.n = 6;
    plan.without = {2, 4};
    plan.operations = {operation(OperationKind::Kill, 1s, 2)};

    const Outcome outcome = run_plan(plan);

    EXPECT_FALSE(outcome.failure) << outcome.failure->text;
    EXPECT_TRUE(outcome.took_hold.empty());
}

TEST(IsolatedRun, NamesTheFailedCheck) {
    JobResult result;
    result.failure = "it was ended by signal 6: /src/gossip/engine.cpp:40: check failed: a: b";

    const Outcome outcome = outcome_of(result);

    ASSERT_TRUE(outcome.failure);
    EXPECT_EQ(outcome.failure->invariant, "check engine.cpp:40");
}

}  // namespace
}  // namespace memberd::sim

// `why` at agents that have observed nothing themselves: with real agents, and through memberctl.
#include <chrono>
#include <csignal>
#include <iostream>
#include <set>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/os/os_clock.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/program.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using ::testing::HasSubstr;
using ::testing::Not;

constexpr int kVictim = 5;

// There are so many agents that some have never pinged the victim, not even for others.
constexpr int kAgents = 24;

class Why : public ::testing::Test {
  protected:
    Why() : cluster(kAgents) {}

    // Like a process that hangs: connections stay open and nothing is refused.
    [[nodiscard]] bool stop_victim() {
        stopped_at = rfc3339(os_wall_time());
        cluster[kVictim].process().signal(SIGSTOP);
        std::vector<int> others;
        for (int i = 0; i < kAgents; ++i) {
            if (i != kVictim) {
                others.push_back(i);
            }
        }
        return cluster.expect_everywhere(others, "a5", "dead", 30s);
    }

    // Whether the agent itself has missed answers of the victim or suspected it. Reports of others
    // don't count.
    [[nodiscard]] bool has_observed(const Document& why) const {
        const std::set<std::string> told{"heard-dead", "accuser-named", "suspected-by",
                                         "death-not-believed"};
        for (const Document& entry : why["evidence"]) {
            if (entry["source"] == why["agent"] && entry["time"].get<std::string>() >= stopped_at &&
                !told.contains(entry["kind"].get<std::string>())) {
                return true;
            }
        }
        return false;
    }

    // The first agent that has observed nothing, or -1. Its answer to `why` is kept in `answer`.
    int uninvolved_agent() {
        for (int i = 0; i < kAgents; ++i) {
            if (i != kVictim) {
                answer = cluster[i].ask("why", {{"name", "a5"}});
                if (!answer.is_null() && !has_observed(answer)) {
                    return i;
                }
            }
        }
        return -1;
    }

    std::string memberctl(int agent, std::vector<std::string> words) {
        words.insert(words.begin(), {"--runtime-dir", cluster[agent].runtime_dir()});
        const Finished finished = run_memberctl(words);
        EXPECT_EQ(finished.exit_code, 0) << finished.err;
        return finished.out;
    }

    TestCluster cluster;
    std::string stopped_at;
    Document answer;
};

// Takes 10 s, alone.
TEST_F(Why, ShowsAccusersAndPingsAtAnAgentThatObservedNothing) {
    ASSERT_TRUE(cluster.start_all());
    ASSERT_TRUE(stop_victim());
    const int agent = uninvolved_agent();
    ASSERT_GE(agent, 0) << "everybody observed it: take more agents";

    // The accusers named in the report of the death were asked, and have sent their evidence.
    std::set<std::string> named;
    std::set<std::string> suspecting;
    std::set<std::string> pinging;
    std::set<std::string> declaring;
    for (const Document& entry : answer["evidence"]) {
        const std::string source = entry["source"];
        if (entry["kind"] == "accuser-named" && answer["agent"] == source) {
            named.insert(entry["other"].get<std::string>());
        } else if (entry["kind"] == "suspected") {
            suspecting.insert(source);
            EXPECT_GT(entry["phi"].get<double>(), 0.5) << entry;
            EXPECT_GE(entry["age_ms"].get<double>(), 500.0) << entry;
        } else if (entry["kind"] == "ping-unanswered") {
            pinging.insert(source);
        } else if (entry["kind"] == "declared-dead") {
            declaring.insert(source);
        }
    }
    EXPECT_GE(named.size(), 2U) << answer;
    for (const std::string& accuser : named) {
        EXPECT_TRUE(suspecting.contains(accuser)) << accuser << " accused: " << answer;
        EXPECT_TRUE(pinging.contains(accuser)) << accuser << " pinged: " << answer;
    }
    EXPECT_FALSE(declaring.empty()) << answer;

    const std::string answer_text = memberctl(agent, {"why", "a5"});
    std::cout << "asked at a" << agent << ":\n" << answer_text;
    EXPECT_THAT(answer_text, HasSubstr("a5 has been dead since "));
    EXPECT_THAT(answer_text, HasSubstr("its machine answered, but its agent didn't"));
    EXPECT_THAT(answer_text, HasSubstr("declared dead by "));
    const std::string text = memberctl(agent, {"why", "a5", "--verbose"});
    for (const std::string& source : pinging) {
        EXPECT_THAT(text, HasSubstr(source + "'s ping of a5 went unanswered for "));
    }
    for (const std::string& source : suspecting) {
        EXPECT_THAT(text, HasSubstr(source + " suspects a5 after "));
    }
    EXPECT_THAT(text, Not(HasSubstr(" our ")));
}

}  // namespace
}  // namespace memberd::tests

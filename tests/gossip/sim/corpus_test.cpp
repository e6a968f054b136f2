// Runs every plan of chaos/corpus. Each of them once found a bug.
#include <algorithm>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "chaos/plan/execution.hpp"
#include "chaos/sim/invariant_names.hpp"
#include "tests/support/paths.hpp"

namespace memberd::sim {
namespace {

std::vector<std::string> corpus() {
    std::vector<std::string> files;
    for (const auto& entry :
         std::filesystem::directory_iterator(tests::source_path("chaos/corpus"))) {
        files.push_back(entry.path().string());
    }
    std::ranges::sort(files);
    return files;
}

std::string name_of(const ::testing::TestParamInfo<std::string>& info) {
    std::string name = std::filesystem::path(info.param).stem().string();
    std::ranges::replace(name, '-', '_');
    return name;
}

class Corpus : public ::testing::TestWithParam<std::string> {};

INSTANTIATE_TEST_SUITE_P(Plans, Corpus, ::testing::ValuesIn(corpus()), name_of);

// Takes 35 s.
TEST_P(Corpus, PassesNow) {
    const Result<Plan> plan = read_plan(GetParam());
    ASSERT_TRUE(plan) << plan.error().text;
    EXPECT_FALSE(plan->comment.empty()) << "the comment must say what the plan is kept for";

    const Outcome outcome = run_plan(*plan);

    EXPECT_FALSE(outcome.failure) << number_and_name(outcome.failure->invariant) << ": "
                                  << outcome.failure->text << "\nreplay: memsim replay "
                                  << GetParam();
}

TEST_P(Corpus, HasTheFormatThatMemsimWrites) {
    std::ifstream file(GetParam());
    const std::string text(std::istreambuf_iterator<char>(file), {});

    EXPECT_EQ(to_json(*read_plan(GetParam())), text);
}

}  // namespace
}  // namespace memberd::sim

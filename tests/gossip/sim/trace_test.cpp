// Plays each trace of tests/gossip/data/traces, and compares it with what the members do. With the
// flag --rewrite-traces, it writes that into the files instead.
#include <algorithm>
#include <cerrno>  // program_invocation_name
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/gossip/sim/trace_script.hpp"
#include "tests/support/paths.hpp"

namespace memberd::sim {
namespace {

// A trace must fit on a screen.
constexpr std::size_t kTraceLinesMax = 50;
constexpr std::size_t kTraceColumnsMax = 100;

std::vector<std::string> trace_files() {
    std::vector<std::string> files;
    for (const auto& entry :
         std::filesystem::directory_iterator(tests::source_path("tests/gossip/data/traces"))) {
        if (entry.path().extension() == ".txt") {
            files.push_back(entry.path().string());
        }
    }
    std::ranges::sort(files);
    return files;
}

std::string name_of_trace(const ::testing::TestParamInfo<std::string>& info) {
    std::string name = std::filesystem::path(info.param).stem().string();
    std::ranges::replace(name, '-', '_');
    return name;
}

std::string read_trace(const std::string& path) {
    std::ifstream file(path, std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
}

// The file keeps its kind of line ending.
void rewrite_trace(const std::string& path, const std::vector<std::string>& lines) {
    const bool has_crlf = read_trace(path).find("\r\n") != std::string::npos;
    std::ofstream file(path, std::ios::binary);
    for (const std::string& line : lines) {
        file << line << (has_crlf ? "\r\n" : "\n");
    }
    EXPECT_TRUE(file.flush()) << "can't write " << path;
}

class Trace : public ::testing::TestWithParam<std::string> {};

INSTANTIATE_TEST_SUITE_P(Traces, Trace, ::testing::ValuesIn(trace_files()), name_of_trace);

TEST_P(Trace, ShowsWhatTheMembersDo) {
    const std::vector<std::string> expected = trace_lines(read_trace(GetParam()));

    const Result<std::vector<std::string>> actual = play_trace(expected);

    ASSERT_TRUE(actual) << GetParam() << ": " << actual.error().text;
    EXPECT_LE(actual->size(), kTraceLinesMax) << "show fewer messages, or split the trace";
    for (const std::string& line : *actual) {
        EXPECT_LE(line.size(), kTraceColumnsMax) << "this line is too wide:\n" << line;
    }
    if (*actual == expected) {
        return;
    }
    if (std::ranges::contains(::testing::internal::GetArgvs(), "--rewrite-traces")) {
        rewrite_trace(GetParam(), *actual);
        return;
    }
    ADD_FAILURE() << GetParam() << " differs (-) from what the members do (+):\n\n"
                  << trace_diff(expected, *actual)
                  << "\nIf that is intended, run this, and check that the comments still hold:\n  "
                  << program_invocation_name << " --gtest_filter='Traces/*' --rewrite-traces";
}

std::string error_in_trace(const std::string& text) {
    const Result<std::vector<std::string>> played = play_trace(trace_lines(text));
    return played ? "no error" : played.error().text;
}

TEST(TraceScript, NamesTheLineAndTheMistakeOfAWrongCommand) {
    const std::vector<std::vector<std::string>> mistakes = {
        {"kil ash", "there is no such command; the commands are\n  start NAME..."},
        {"kill", "write it as `kill MEMBER`"},
        {"heal ash", "write it as `heal`"},
        {"  kill oak", "there is no member oak; the members are ash, birch"},
        {"cut ash ash", "it names ash twice"},
        {"resume ash", "ash isn't paused"},
        {"join birch", "the name birch is taken"},
        {"join Oak,", "`Oak,` is no name"},
        {"run soon", "the duration must be like 500ms or 4s"},
        {"start oak", "`start` must be the first command"},
    };
    for (const std::vector<std::string>& mistake : mistakes) {
        EXPECT_THAT(error_in_trace("# A comment.\nstart ash birch\n" + mistake[0]),
                    ::testing::StartsWith("line 3, `" + mistake[0] + "`: " + mistake[1]));
    }
    EXPECT_EQ(error_in_trace("start ash\nkill ash\nkill ash"), "line 3, `kill ash`: ash has ended");
    EXPECT_THAT(error_in_trace("run 1s"), ::testing::HasSubstr("`start` must be the first"));
    EXPECT_EQ(error_in_trace(""), "the trace has no command");
}

TEST(TraceScript, RefusesAFaultWithoutEffect) {
    EXPECT_EQ(error_in_trace("start ash birch\npartition ash\nheal"),
              "these faults had no effect: partition");
}

TEST(TraceScript, LeavesOutAllTrafficOfACalmCluster) {
    const std::vector<std::string> calm = {"start ash birch cedar", "show messages of ash birch",
                                           "run 2m"};

    EXPECT_EQ(*play_trace(calm), calm);
}

TEST(TraceScript, ReadsCrlfLikeLf) {
    EXPECT_EQ(trace_lines("# A comment.\r\n\r\nrun 1s\r\n"), trace_lines("# A comment.\n\nrun 1s"));
}

TEST(TraceScript, MarksOnlyTheLinesThatDiffer) {
    EXPECT_EQ(trace_diff({"a", "b", "c", "d"}, {"a", "x", "c", "d", "e"}),
              " a\n-b\n+x\n c\n d\n+e\n");
}

}  // namespace
}  // namespace memberd::sim

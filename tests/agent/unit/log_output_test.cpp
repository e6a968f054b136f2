// The log's writer drops lines for a slow reader, and cuts long ones.
#include "membership/os/log_output.hpp"

#include <string>
#include <unistd.h>

#include <gtest/gtest.h>

namespace memberd {
namespace {

// Reads lines until one contains the text. Returns how many came before it.
int lines_before(int fd, const std::string& text) {
    std::string line;
    int count = 0;
    for (char byte = 0; read(fd, &byte, 1) == 1;) {
        if (byte != '\n') {
            line += byte;
            continue;
        }
        if (line.contains(text)) {
            return count;
        }
        ++count;
        line.clear();
    }
    return -1;
}

TEST(LogOutput, DropsLinesWhileNobodyReadsAndThenTellsHowMany) {
    int ends[2];
    ASSERT_EQ(pipe(ends), 0);
    LogOutput output([](std::uint64_t count) { return std::to_string(count) + " dropped\n"; });
    // Far more than the pipe and the queue can hold.
    constexpr int kLines = 2000;
    const std::string line = std::string(200, 'x') + '\n';

    for (int i = 0; i < kLines; ++i) {
        output.write(ends[1], line);
    }

    const auto dropped = static_cast<int>(output.dropped_count());
    EXPECT_GT(dropped, 0);
    EXPECT_EQ(lines_before(ends[0], std::to_string(dropped) + " dropped"), kLines - dropped);
    close(ends[0]);
    close(ends[1]);
}

TEST(LogOutput, CutsALongLine) {
    int ends[2];
    ASSERT_EQ(pipe(ends), 0);
    LogOutput output([](std::uint64_t) { return std::string(); });

    output.write(ends[1], std::string(100'000, 'x') + '\n');
    output.write(ends[1], "next\n");

    EXPECT_EQ(lines_before(ends[0], "next"), 1);
    close(ends[0]);
    close(ends[1]);
}

}  // namespace
}  // namespace memberd

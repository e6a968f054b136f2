// What an agent waits for before it can start, for those who ask it in vain.
#include "membership/os/start_note.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(StartNote, CountsOnlyWhileItsAgentWaits) {
    std::string root = std::filesystem::temp_directory_path() / "memberd-note-XXXXXX";
    ASSERT_NE(mkdtemp(root.data()), nullptr);
    const std::string runtime_dir = root + "/run";
    EXPECT_EQ(read_start_note(runtime_dir), "");
    {
        StartNote note;
        note.write(runtime_dir, "the port is in use by another program");
        EXPECT_EQ(read_start_note(runtime_dir), "the port is in use by another program");
        note.write(runtime_dir, "no disk");
        EXPECT_EQ(read_start_note(runtime_dir), "no disk");
        note.remove();
        EXPECT_EQ(read_start_note(runtime_dir), "");
        note.write(runtime_dir, "no address");
        EXPECT_EQ(read_start_note(runtime_dir), "no address");
    }
    EXPECT_EQ(read_start_note(runtime_dir), "");
    std::ofstream(runtime_dir + "/waits-for") << "of a killed agent";
    EXPECT_EQ(read_start_note(runtime_dir), "");
    std::filesystem::remove_all(root);
}

}  // namespace
}  // namespace memberd

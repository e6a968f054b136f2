// Who may enter a runtime directory that the agent has created again.
#include "membership/os/runtime_dir.hpp"

#include <cstdlib>
#include <filesystem>
#include <string>
#include <sys/stat.h>
#include <unistd.h>

#include <gtest/gtest.h>

namespace memberd {
namespace {

class RemovedRuntimeDir : public ::testing::Test {
  protected:
    void SetUp() override {
        ASSERT_NE(mkdtemp(root_.data()), nullptr);
        parent_ = root_ + "/parent";
        path_ = parent_ + "/run";
    }

    void TearDown() override {
        umask(umask_before_);
        std::filesystem::remove_all(root_);
    }

    static struct stat status_of(const std::string& path) {
        struct stat status{};

        EXPECT_EQ(stat(path.c_str(), &status), 0) << path;
        return status;
    }

    static unsigned mode_of(const std::string& path) { return status_of(path).st_mode & 07777U; }

    const mode_t umask_before_ = umask(022);
    std::string root_ = std::filesystem::temp_directory_path() / "memberd-run-XXXXXX";
    std::string parent_;
    std::string path_;
};

TEST_F(RemovedRuntimeDir, GetsItsGroupAndModeBackWhateverTheUmask) {
    const Result<RuntimeDir> directory = RuntimeDir::acquire(path_);
    ASSERT_TRUE(directory);
    // Only root may choose any group, and only in a namespace that maps it.
    const gid_t group = chown(path_.c_str(), geteuid(), 6000) == 0 ? 6000 : getegid();
    ASSERT_EQ(chmod(path_.c_str(), 03775), 0);
    EXPECT_FALSE(directory->is_removed());
    std::filesystem::remove_all(path_);
    umask(077);

    EXPECT_TRUE(directory->is_removed());
    EXPECT_TRUE(directory->recreate());

    EXPECT_EQ(mode_of(path_), 03775U);
    EXPECT_EQ(status_of(path_).st_gid, group);
}

TEST_F(RemovedRuntimeDir, StaysClosedIfItsParentWasRemovedToo) {
    const Result<RuntimeDir> directory = RuntimeDir::acquire(path_);
    ASSERT_TRUE(directory);
    ASSERT_EQ(chmod(parent_.c_str(), 0700), 0);
    ASSERT_EQ(chmod(path_.c_str(), 0755), 0);
    std::filesystem::remove_all(parent_);

    EXPECT_TRUE(directory->is_removed());
    EXPECT_TRUE(directory->recreate());

    EXPECT_EQ(mode_of(parent_), 0700U);
}

TEST_F(RemovedRuntimeDir, KeepsTheModeOfADirectoryThatHasReplacedIt) {
    const Result<RuntimeDir> directory = RuntimeDir::acquire(path_);
    ASSERT_TRUE(directory);
    std::filesystem::remove_all(path_);
    ASSERT_EQ(mkdir(path_.c_str(), 0711), 0);

    EXPECT_TRUE(directory->is_removed());
    EXPECT_TRUE(directory->recreate());

    EXPECT_EQ(mode_of(path_), 0711U);
}

}  // namespace
}  // namespace memberd

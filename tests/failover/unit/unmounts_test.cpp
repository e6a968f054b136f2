// Which processes of a mount or swap unit a kill spares, with a made-up /proc.
#include "membership/addons/failover/units/unmounts.hpp"

#include <filesystem>
#include <fstream>
#include <set>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/made_up_group.hpp"

namespace memberd::units {
namespace {

class Unmounts : public ::testing::Test {
  protected:
    void add(pid_t pid, const char* name, const char* program, pid_t parent, pid_t session) {
        const std::string folder = fmt::format("{}/{}", proc_.path(), pid);
        std::filesystem::create_directory(folder);
        std::filesystem::create_symlink(program, folder + "/exe");
        std::ofstream(folder + "/stat")
            << fmt::format("{0} ({1}) S {2} {0} {3} 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 4711 0\n", pid,
                           name, parent, session);
        processes_.push_back(pid);
    }

    [[nodiscard]] std::set<pid_t> spared() const {
        return unmounts_among(processes_, proc_.path());
    }

    failover::MadeUpGroup proc_{"/proc"};
    std::vector<pid_t> processes_;
};

TEST_F(Unmounts, AreSparedFromSystemdsForkOn) {
    add(10, "systemd", "/lib/systemd/systemd (deleted)", 1, 1);
    add(11, "9", "/lib/systemd/systemd-executor", 1, 1);
    add(12, "(umount)", "/lib/systemd/systemd", 1, 12);
    add(13, "umount", "/bin/umount", 1, 13);
    add(14, "(swapoff)", "/sbin/swapoff", 1, 14);
    add(15, "swapoff", "/sbin/swapoff", 1, 15);

    EXPECT_THAT(spared(), testing::UnorderedElementsAreArray(processes_));
}

TEST_F(Unmounts, AreSparedWithTheirHelpers) {
    add(30, "umount", "/bin/umount", 1, 30);
    add(20, "umount.nfs", "/sbin/mount.nfs", 30, 30);
    add(10, "own session", "/bin/sh", 20, 10);
    add(11, "orphan", "/bin/sh", 1, 30);

    EXPECT_THAT(spared(), testing::UnorderedElementsAreArray(processes_));
}

TEST_F(Unmounts, ProtectNoProcessThatCanWrite) {
    add(10, "umount", "/bin/umount", 1, 10);
    add(11, "sshfs", "/bin/sshfs", 1, 11);
    add(12, "umount", "/bin/umount", 11, 11);
    add(13, "(mount)", "/lib/systemd/systemd", 1, 13);
    add(14, "mount", "/bin/mount", 1, 14);
    add(15, "swapon", "/sbin/swapon", 1, 15);
    add(16, "left by a helper", "/bin/sh", 1, 9);

    EXPECT_THAT(spared(), testing::ElementsAre(10));
}

TEST_F(Unmounts, BelongOnlyToMountAndSwapUnits) {
    EXPECT_TRUE(is_disk_unit("/system.slice/srv-db.mount"));
    EXPECT_TRUE(is_disk_unit("srv-db-file.swap"));
    EXPECT_FALSE(is_disk_unit("umount.service"));
}

}  // namespace
}  // namespace memberd::units

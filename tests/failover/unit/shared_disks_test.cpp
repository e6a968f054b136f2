// Which units have a disk that needs fencing, and when a standby takes such a disk over.
#include "membership/addons/failover/units/shared_disks.hpp"

#include <chrono>
#include <csignal>
#include <optional>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/failover_cluster.hpp"
#include "tests/support/unit/pictures.hpp"

namespace memberd::units {
namespace {

Unit disk_unit(const std::string& id,
               const std::string& what,
               const std::string& type = "",
               const std::string& options = "") {
    Unit result = unit_in(id, "inactive");
    result.what = what;
    result.type = type;
    result.options = options;
    return result;
}

TEST(SharedDisks, ADiskNeedsFencingUnlessItIsKnownToBeSafe) {
    for (const Unit& unit :
         {disk_unit("a.mount", "/dev/disk/by-label/db"),
          disk_unit("a.mount", "/dev/disk/by-path/ip-10.0.0.5:3260-lun-0"),
          disk_unit("a.mount", "/dev/drbd0", "xfs", "x-bind"), disk_unit("a.mount", "LABEL=a:b"),
          disk_unit("a.mount", "/nfs/image", "ext4", "loop"),
          disk_unit("a.mount", "pool/db", "zfs"),
          disk_unit("a.mount", "s3://bucket", "fuse.unknown"),
          disk_unit("a.mount", "/dev/sdb", "gfs2", "lockproto=lock_nolock"),
          disk_unit("dev-sdb2.swap", "/dev/sdb2")}) {
        EXPECT_EQ(mounts_shared_disk(unit_state_of({unit})), true) << unit.what;
    }
    for (const Unit& unit :
         {disk_unit("a.mount", "nas:/db"), disk_unit("a.mount", "//nas/db"),
          disk_unit("a.mount", "oak:/volume", "fuse.glusterfs"),
          disk_unit("a.mount", "/dev/sdc", "ocfs2"), disk_unit("a.mount", "memory", "tmpfs"),
          disk_unit("a.mount", "/data", "none", "ro,bind"), disk_unit("srv-file.swap", "/srv/file"),
          disk_unit("proc-fs-nfsd.mount", "nfsd", "nfsd"),
          disk_unit("a.mount", "sunrpc", "rpc_pipefs"), disk_unit("db.service", "", "simple")}) {
        EXPECT_EQ(mounts_shared_disk(unit_state_of({unit})), false) << unit.what;
    }
}

// db.service pulls in prepare.service, which pulls in the disk.
class PulledDisk : public testing::Test {
  protected:
    PulledDisk() {
        state.units["db.service"].pulls = {"sysinit.target", "-.mount", "prepare.service"};
        prepare = unit_in("prepare.service", "active");
        prepare.pulls = {"db.service", "srv.mount"};
        disk = disk_unit("srv.mount", "/dev/sdb");
        disk.mount_paths = {"/", "/dev/sdb"};
    }

    [[nodiscard]] std::string verdict() const {
        const std::optional<bool> is_shared = mounts_shared_disk(state);
        return (!is_shared   ? "unknown"
                : *is_shared ? "shared"
                             : "safe") +
               (' ' + find_lingering_disk(state).value_or("unknown"));
    }

    UnitState state = unit_state_of({unit_in("db.service", "inactive")});
    Unit& prepare = state.dependencies["prepare.service"];
    Unit& disk = state.dependencies["srv.mount"];
};

TEST_F(PulledDisk, IsSharedAlsoAfterATermHasLeftItMounted) {
    EXPECT_EQ(verdict(), "shared srv.mount");

    disk.active = "active";
    EXPECT_EQ(verdict(), "shared srv.mount");
}

TEST_F(PulledDisk, IsUnknownUntilSystemdHasToldAboutEachDependency) {
    disk.pulls = {"other.mount"};

    EXPECT_EQ(verdict(), "unknown unknown");
}

TEST_F(PulledDisk, IsTheMachinesOwnOnlyIfTheBootHasMountedIt) {
    disk.starts_at_boot = true;
    EXPECT_EQ(verdict(), "shared srv.mount");

    disk.active = "active";
    EXPECT_EQ(verdict(), "safe ");
}

TEST_F(PulledDisk, IsTheMachinesOwnAsTheSkippedImageOfSystemdMachined) {
    disk.id = "var-lib-machines.mount";
    disk.starts_at_boot = true;
    EXPECT_EQ(verdict(), "shared var-lib-machines.mount");

    disk.what = "/var/lib/machines.raw";
    EXPECT_EQ(verdict(), "safe ");
}

TEST_F(PulledDisk, IsSharedBelowABindMountThatTheBootHasSkipped) {
    disk.what = "/san/data";
    disk.options = "bind,nofail";
    disk.starts_at_boot = true;
    disk.pulls = {"san.mount"};
    state.dependencies["san.mount"] = disk_unit("san.mount", "/dev/sdb");

    EXPECT_EQ(verdict(), "shared san.mount");
}

TEST_F(PulledDisk, IsTheMachinesOwnBehindAServiceOrAnAutomountOfTheBoot) {
    prepare.starts_at_boot = true;
    EXPECT_EQ(verdict(), "safe ");

    prepare.starts_at_boot = false;
    disk.automount = "srv.automount";
    state.dependencies[disk.automount] = unit_in(disk.automount, "active");
    state.dependencies[disk.automount].starts_at_boot = true;
    EXPECT_EQ(verdict(), "safe ");
}

TEST_F(PulledDisk, IsLeftToTheServiceThatGuardsIt) {
    disk.is_guarded = true;

    EXPECT_EQ(verdict(), "safe ");
}

TEST_F(PulledDisk, NeedsNoChoiceIfSystemdCannotMountIt) {
    disk.load = "not-found";
    EXPECT_EQ(verdict(), "safe ");

    disk.load = "loaded";
    disk.active = "active";
    disk.is_ad_hoc = true;
    EXPECT_EQ(verdict(), "safe ");
}

TEST_F(PulledDisk, NeedsNoChoiceAsABindMountThatTheKernelShowsAsADevice) {
    disk.active = "active";
    disk.mount_paths = {"/", "/data"};

    EXPECT_EQ(verdict(), "safe ");
}

TEST_F(PulledDisk, DoesNotLingerIfItStopsWithTheService) {
    state.units["db.service"].parts = {"srv.mount"};
    state.units["srv.mount"] = disk;

    EXPECT_EQ(verdict(), "shared ");
}

TEST(SharedDisks, AMountedDeviceMayBeABindMount) {
    UnitState state = unit_state_of({disk_unit("a.mount", "/dev/sda1", "ext4")});
    state.units["a.mount"].active = "active";

    EXPECT_EQ(mounts_shared_disk(state), std::nullopt);
}

}  // namespace
}  // namespace memberd::units

namespace memberd::failover {
namespace {

using namespace std::chrono_literals;

class SharedDisk : public testing::Test {
  protected:
    // ash serves, and elm waits.
    void start() {
        options.service = "db";
        ash = &cluster.add("ash", options);
        ash->shares_disk = true;
        cluster.pass(1s);
        elm = &cluster.add("elm", options);
        elm->shares_disk = true;
        cluster.pass(5s);
        ASSERT_TRUE(ash->serves());
    }

    SupervisorOptions options;
    FailoverCluster cluster;
    FakeMachine* ash = nullptr;
    FakeMachine* elm = nullptr;
};

TEST_F(SharedDisk, WithoutAFenceTheStandbyWaitsForAPausedHolder) {
    start();

    ash->is_paused = true;
    cluster.pass(1min);
    EXPECT_FALSE(elm->serves());
    EXPECT_THAT(elm->said,
                testing::Contains(testing::HasSubstr("memberctl move db --to elm --lost ash")));

    ash->is_paused = false;
    cluster.pass(15s);
    EXPECT_TRUE(ash->serves() || elm->serves());
}

TEST_F(SharedDisk, AnUnknownDiskCountsAsShared) {
    start();
    elm->shares_disk = std::nullopt;

    ash->power_off();
    cluster.pass(1min);

    EXPECT_FALSE(elm->serves());
}

TEST_F(SharedDisk, ACleanStopNeedsNoFence) {
    start();

    ash->receives({SIGTERM, false});
    cluster.pass(1s);

    EXPECT_TRUE(elm->serves());
}

TEST_F(SharedDisk, ADiskThatNoHolderUnmountsStaysWithItsLastHolder) {
    start();
    ash->takeover_obstacle = elm->takeover_obstacle = "add it to `unit`";

    ash->receives({SIGTERM, false});
    cluster.pass(1min);
    EXPECT_FALSE(elm->serves());
    EXPECT_THAT(elm->said, testing::Contains(testing::HasSubstr("add it to `unit`")));

    ash->start_again();
    cluster.pass(1s);
    EXPECT_TRUE(ash->serves());
}

TEST_F(SharedDisk, AHolderThatHasRebootedNeedsNoFence) {
    start();

    ash->boot_again();
    cluster.pass(20s);

    EXPECT_TRUE(ash->serves());
}

TEST_F(SharedDisk, AHolderWhoseAgentAnswersIsFencedUnlessItConfirmsItsUnmountSoon) {
    options.lease.fences = true;
    start();

    ash->is_frozen = true;
    cluster.pass(15s);
    EXPECT_EQ(elm->fenced_member, "");
    EXPECT_FALSE(elm->serves());

    cluster.pass(5s);
    EXPECT_EQ(elm->fenced_member, "ash");
    EXPECT_TRUE(elm->serves());
}

TEST_F(SharedDisk, AMachineWithTheHoldersNameLeavesItsDiskAlone) {
    ash = &cluster.add("ash");
    cluster.pass(1s);
    FakeMachine& clone = cluster.add("ash");
    clone.shares_disk = true;

    ash->is_paused = true;
    cluster.pass(1min);

    EXPECT_FALSE(clone.serves());
}

}  // namespace
}  // namespace memberd::failover

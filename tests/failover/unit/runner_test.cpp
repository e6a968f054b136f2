// When units run, and when they have ended for sure: the rules of
// membership/addons/failover/units/runner.hpp.
#include "membership/addons/failover/units/runner.hpp"

#include <csignal>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <sys/sysmacros.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/addons/failover/process/mounts.hpp"
#include "membership/addons/failover/units/start_order.hpp"
#include "membership/os/child.hpp"
#include "membership/os/text_lines.hpp"
#include "tests/support/made_up_group.hpp"
#include "tests/support/unit/pictures.hpp"

namespace memberd::units {
namespace {

using std::chrono::milliseconds;
using testing::ElementsAre;
using testing::IsEmpty;

constexpr const char* kDb = "db.service";
constexpr const char* kDisk = "srv-data.mount";
constexpr const char* kDbGroup = "/system.slice/db.service";

// Says only what the test wants, and only when it wants that.
class FakeUnits final : public UnitControl {
  public:
    [[nodiscard]] const UnitState& unit_state() const override { return unit_state_; }

    [[nodiscard]] bool is_fresh() const override { return is_fresh_; }

    void start(const std::string& unit) override { hear("start " + unit); }

    void stop(const std::string& unit) override { hear("stop " + unit); }

    void stop_at_once(const std::string& unit) override { hear("hurry " + unit); }

    void hurry_stops() override {}

    void bypass_silent_bus() override {}

    void forget_failure(const std::string& unit) override { hear("forget " + unit); }

    [[nodiscard]] std::string refusal(const std::string& /*unit*/) const override { return ""; }

    void work(Instant /*now*/) override {}

    [[nodiscard]] int descriptor() const override { return -1; }

    void close() override {}

    void says(const std::vector<Unit>& units) {
        unit_state_ = unit_state_of(units);
        is_fresh_ = true;
    }

    // Since the last call.
    std::vector<std::string> take_orders() { return std::exchange(orders_, {}); }

  private:
    void hear(std::string order) {
        orders_.push_back(std::move(order));
        is_fresh_ = false;
    }

    UnitState unit_state_;
    bool is_fresh_ = false;
    std::vector<std::string> orders_;
};

class RunnerTest : public ::testing::Test {
  protected:
    using Kind = failover::WatchdogReport::Kind;

    explicit RunnerTest(std::vector<std::string> units = {kDb})
        : runner_({std::move(units), permission_, {kDb}},
                  std::unique_ptr<UnitControl>(systemd_),
                  group_.root()) {}

    std::optional<int> work() {
        now_ += milliseconds(100);
        for (const failover::WatchdogReport& event : runner_.work(now_)) {
            if (event.kind == Kind::Ended) {
                return event.value;
            }
            events_.push_back(event.kind);
        }
        return std::nullopt;
    }

    std::vector<Kind> events_of(const Unit& unit) {
        systemd_->says({unit});
        EXPECT_FALSE(work());
        return std::exchange(events_, {});
    }

    bool kill() {
        now_ += milliseconds(100);
        return runner_.kill(now_);
    }

    static Unit db(const std::string& active, const std::string& group = kDbGroup) {
        Unit result = unit_in(kDb, active);
        result.control_group = group;
        return result;
    }

    void permit() const { const std::ofstream file(permission_); }

    [[nodiscard]] bool is_permitted() const { return std::filesystem::exists(permission_); }

    failover::MadeUpGroup group_{kDbGroup};
    std::string permission_ = group_.root() + "/here/db";
    FakeUnits* systemd_ = new FakeUnits;  // belongs to the runner
    Instant now_{std::chrono::seconds(1000)};
    Runner runner_;
    std::vector<Kind> events_;
};

class TwoUnits : public RunnerTest {
  protected:
    TwoUnits() : RunnerTest({kDisk, kDb}) {}
};

TEST_F(TwoUnits, StartInTheirOrderAndStopInTheOther) {
    runner_.start(now_);
    EXPECT_TRUE(is_permitted());
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("start srv-data.mount"));
    EXPECT_FALSE(work()) << "no answer means nothing";

    systemd_->says({unit_in(kDisk, "activating"), db("inactive")});
    EXPECT_FALSE(work());
    EXPECT_THAT(systemd_->take_orders(), IsEmpty());
    systemd_->says({unit_in(kDisk, "active"), db("inactive")});
    EXPECT_FALSE(work());
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("start db.service"));
    systemd_->says({unit_in(kDisk, "active"), db("active")});
    EXPECT_FALSE(work());

    runner_.stop(now_);
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("stop db.service"));
    systemd_->says({unit_in(kDisk, "active"), db("deactivating")});
    EXPECT_FALSE(work());
    EXPECT_TRUE(is_permitted());
    systemd_->says({unit_in(kDisk, "active"), db("inactive")});
    EXPECT_FALSE(work());
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("stop srv-data.mount"));
    systemd_->says({unit_in(kDisk, "inactive"), db("inactive")});
    EXPECT_EQ(work(), 0);
    EXPECT_FALSE(is_permitted());
    EXPECT_TRUE(units_of_term(permission_)) << "processes may be left";
}

TEST_F(TwoUnits, ADeviceThatAppearsLateIsMountedOnlyAfterItsClaim) {
    std::filesystem::create_directories(group_.root() + "/here");
    std::ofstream(permission_ + "~disks") << kDisk << "\n\n";
    Unit disk = unit_in(kDisk, "inactive");
    disk.needs = {"unlock.service", "systemd-fsck@dev-sdb.service"};
    disk.pulls = {"dev-sdb.device", "unlock.service", "systemd-fsck@dev-sdb.service"};
    const auto orders_of_10_s = [&] {
        for (int i = 0; i < 100; ++i) {
            systemd_->says({disk, db("inactive")});
            EXPECT_FALSE(work());
        }
        return systemd_->take_orders();
    };
    runner_.start(now_);

    EXPECT_THAT(orders_of_10_s(), ElementsAre("start dev-sdb.device", "start unlock.service"));
    std::ofstream(permission_ + "~disks") << "\n";
    systemd_->says({disk, db("inactive")});
    EXPECT_FALSE(work());
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("start srv-data.mount"));
}

TEST_F(TwoUnits, AMountIsNotBusyWhileItsFirstStopAwaitsOtherUnits) {
    const auto ends_within_10_s = [this](std::uint32_t job) {
        Unit disk = unit_in(kDisk, "active");
        disk.job = job;
        disk.is_stop_queued = true;
        for (int i = 0; i < 100; ++i) {
            systemd_->says({disk, db("inactive")});
            if (work()) {
                return true;
            }
        }
        return false;
    };
    runner_.start(now_);
    runner_.stop(now_);

    EXPECT_FALSE(ends_within_10_s(7));
    EXPECT_TRUE(ends_within_10_s(8)) << "the first umount has failed";
}

class AnAlias : public RunnerTest {
  protected:
    AnAlias() : RunnerTest({"alias.service"}) {}
};

TEST_F(AnAlias, IsRecordedWithItsRealName) {
    runner_.start(now_);
    EXPECT_THAT(units_of_term(permission_), testing::Optional(ElementsAre("alias.service", kDb)));
}

class SocketAndService : public RunnerTest {
  protected:
    SocketAndService() : RunnerTest({"db.socket", kDb}) {}
};

TEST_F(SocketAndService, TheSocketClosesFirst) {
    runner_.start(now_);
    for (int i = 0; i < 2; ++i) {
        systemd_->says({unit_in("db.socket", "active"), db("active")});
        EXPECT_FALSE(work());
    }
    systemd_->take_orders();

    runner_.stop(now_);
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("stop db.socket", "stop db.service"));
}

TEST_F(RunnerTest, AUnitThatFailsEndsTheTurn) {
    runner_.start(now_);
    systemd_->says({db("active")});
    EXPECT_FALSE(work());
    systemd_->says({db("failed")});
    EXPECT_FALSE(work());
    systemd_->says({db("failed")});
    EXPECT_EQ(work(), 1 << 8);
}

TEST_F(RunnerTest, AUnitThatSystemdCallsFailedBecauseItWasStoppedWasWell) {
    runner_.start(now_);
    systemd_->says({db("active")});
    EXPECT_FALSE(work());
    runner_.stop(now_);
    systemd_->take_orders();
    systemd_->says({db("failed")});  // As Java: its exit code is 143.
    EXPECT_EQ(work(), 0);
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("forget db.service"));
}

TEST_F(RunnerTest, AUnitThatNeverRanHasFailedEvenIfSystemdCallsItInactive) {
    runner_.start(now_);
    systemd_->says({db("inactive")});
    EXPECT_FALSE(work());
    systemd_->says({db("inactive")});
    EXPECT_EQ(work(), 1 << 8);
}

TEST_F(RunnerTest, ARunBeginsWhenSystemdHasStartedTheUnitAndEndsWhenItRestarts) {
    Unit unit = db("activating");
    unit.main_pid = 7;
    runner_.start(now_);
    EXPECT_THAT(events_of(unit), IsEmpty());
    unit.active = "active";
    EXPECT_THAT(events_of(unit), ElementsAre(Kind::Started));
    EXPECT_THAT(events_of(unit), IsEmpty());

    unit.active = "deactivating";
    EXPECT_THAT(events_of(unit), IsEmpty()) << "without a job, this stop is a failure";
    unit.job = 5;
    EXPECT_THAT(events_of(unit), ElementsAre(Kind::Stopping));
    unit.active = "activating";
    EXPECT_THAT(events_of(unit), ElementsAre(Kind::Restarting));
    unit.active = "active";
    unit.job = 0;
    EXPECT_THAT(events_of(unit), ElementsAre(Kind::Started));

    ++unit.active_since;
    EXPECT_THAT(events_of(unit), ElementsAre(Kind::Restarting, Kind::Started));
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("start db.service"));
}

TEST_F(RunnerTest, TheEndNeedsAnEmptyGroupAndThenTheWordOfSystemd) {
    std::filesystem::create_directories(group_.root() + "/here");
    permit();
    systemd_->says({db("active")});
    EXPECT_FALSE(kill());
    EXPECT_FALSE(is_permitted());
    EXPECT_TRUE(group_.was_killed());
    EXPECT_THAT(systemd_->take_orders(), testing::Contains("stop db.service"));

    systemd_->says({db("failed")});  // A process still waits for a dead disk.
    EXPECT_FALSE(kill());
    EXPECT_TRUE(group_.was_killed());

    group_.say_populated(false);
    EXPECT_FALSE(kill()) << "that answer was older";
    EXPECT_FALSE(kill()) << "no answer is no end";
    systemd_->take_orders();
    systemd_->says({db("failed")});
    EXPECT_FALSE(kill()) << "systemd would refuse the reset after a disconnect";
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("forget db.service")) << "it was well";
    systemd_->says({db("failed")});
    EXPECT_TRUE(kill()) << "a refused reset holds up no successor";
}

TEST_F(RunnerTest, ResetsAUnitThatAnEarlierRunnerHasKilled) {
    auto first_systemd = std::make_unique<FakeUnits>();
    first_systemd->says({db("active")});
    Runner first({{kDb}, permission_}, std::move(first_systemd), group_.root());
    first.start(now_);
    EXPECT_FALSE(first.kill(now_));

    group_.say_populated(false);
    for (int i = 0; i < 2; ++i) {
        systemd_->says({db("failed")});
        EXPECT_FALSE(kill());
    }

    EXPECT_THAT(systemd_->take_orders(), testing::Contains("forget db.service"));
}

TEST_F(RunnerTest, AUnitThatHadFailedBeforeItWasKilledStaysSo) {
    group_.say_populated(false);
    Unit unit = db("failed");
    unit.job = 7;  // Our order to stop it.
    systemd_->says({unit});
    EXPECT_FALSE(kill());
    systemd_->take_orders();
    systemd_->says({db("failed")});
    EXPECT_TRUE(kill());
    EXPECT_THAT(systemd_->take_orders(), IsEmpty());
}

TEST_F(RunnerTest, RepeatsAStopOnlyIfAnotherJobHasReplacedIt) {
    group_.say_populated(false);
    Unit unit = db("inactive");
    unit.job = 7;
    unit.is_stop_queued = true;
    systemd_->says({unit});
    EXPECT_FALSE(kill());
    systemd_->take_orders();

    systemd_->says({unit});
    EXPECT_FALSE(kill());
    EXPECT_THAT(systemd_->take_orders(), IsEmpty());

    unit.is_stop_queued = false;
    systemd_->says({unit});
    EXPECT_FALSE(kill());
    EXPECT_THAT(systemd_->take_orders(), ElementsAre("stop db.service"));
}

TEST_F(RunnerTest, GoesOnKillingWhileSystemdIsSilent) {
    EXPECT_FALSE(kill());
    EXPECT_FALSE(group_.was_killed()) << "it is only paused, because it may have an ExecStop=";
    now_ += std::chrono::seconds(5);
    for (int i = 0; i < 100; ++i) {
        EXPECT_FALSE(kill());
        EXPECT_TRUE(group_.was_killed()) << "the kernel knows the group by its name";
    }
}

TEST_F(RunnerTest, KillsWhatStartsAfterTheGroupWasEmpty) {
    systemd_->says({db("active")});
    EXPECT_FALSE(kill());
    group_.say_populated(false);
    EXPECT_FALSE(kill());
    systemd_->says({db("deactivating")});  // ExecStopPost= comes next.
    EXPECT_FALSE(kill());

    group_.say_populated(true);
    static_cast<void>(group_.was_killed());
    systemd_->says({db("inactive")});
    EXPECT_FALSE(kill());
    EXPECT_TRUE(group_.was_killed());
}

TEST_F(RunnerTest, FollowsAUnitToAnotherGroup) {
    group_.say_populated(false);
    const failover::MadeUpGroup elsewhere("/db.slice/db.service");
    std::filesystem::rename(elsewhere.root() + "/db.slice", group_.root() + "/db.slice");
    systemd_->says({db("active", "/db.slice/db.service")});
    EXPECT_FALSE(kill());
    std::string killed;
    std::ifstream(group_.root() + "/db.slice/db.service/cgroup.kill") >> killed;
    EXPECT_EQ(killed, "1");
}

TEST_F(RunnerTest, ATermStaysRecordedFromAKillsBeginningToItsEnd) {
    EXPECT_FALSE(units_of_term(permission_));
    runner_.start(now_);
    group_.remove();
    int steps = 0;
    for (; !kill() && steps < 20; ++steps) {
        runner_.on_term_ended();  // as when the lease's deadline has passed
        EXPECT_FALSE(is_permitted());
        EXPECT_THAT(units_of_term(permission_), testing::Optional(ElementsAre(kDb)));
        systemd_->says({db("inactive")});
    }
    EXPECT_GT(steps, 0);
    EXPECT_FALSE(units_of_term(permission_));
}

TEST_F(RunnerTest, RemovesAPermissionThatSomebodyGivesAgain) {
    group_.remove();
    systemd_->says({db("inactive")});
    EXPECT_FALSE(kill());
    std::filesystem::create_directories(group_.root() + "/here");
    permit();
    systemd_->says({db("inactive")});
    EXPECT_FALSE(kill()) << "it may have started since then";
    EXPECT_FALSE(is_permitted());
}

// A process that systemd has started: a child of process 1, with a session of its own.
class Orphan {
  public:
    Orphan() {
        const Ran ran =
            run_to_end({"sh", "-c", "setsid sleep 60 </dev/null >/dev/null 2>&1 & echo $!"},
                       std::chrono::seconds(10));
        pid = static_cast<pid_t>(std::stoi(ran.output));
    }

    Orphan(const Orphan&) = delete;
    Orphan& operator=(const Orphan&) = delete;

    ~Orphan() {
        if (state() != 'Z') {
            ::kill(pid, SIGKILL);
        }
    }

    // Waits up to 5 s. 'Z' also stands for a process that is gone.
    [[nodiscard]] bool becomes(char wanted) const {
        for (int i = 0; i < 500 && state() != wanted; ++i) {
            ::usleep(10'000);
        }
        return state() == wanted;
    }

    pid_t pid = 0;

  private:
    [[nodiscard]] char state() const {
        const std::string stat = text_of_file("/proc/" + std::to_string(pid) + "/stat");
        return stat.empty() ? 'Z' : stat.at(stat.rfind(')') + 2);
    }
};

TEST_F(RunnerTest, PausesAUnitUntilItsExecStopHasBegunAndThenKillsAllElse) {
    const Orphan program;
    const Orphan command;
    group_.write("cgroup.procs", std::to_string(program.pid) + '\n' + std::to_string(command.pid));
    Unit unit = db("active");
    unit.has_stop_command = true;
    systemd_->says({unit});

    EXPECT_FALSE(kill());
    EXPECT_TRUE(program.becomes('T'));
    EXPECT_TRUE(command.becomes('T')) << "systemd has not told about it yet";

    unit.active = "deactivating";
    unit.control_pid = static_cast<std::uint32_t>(command.pid);
    systemd_->says({unit});
    EXPECT_FALSE(kill());
    EXPECT_TRUE(program.becomes('Z'));
    EXPECT_TRUE(command.becomes('S'));
    EXPECT_FALSE(group_.was_killed());

    runner_.give_up_stop();
    EXPECT_FALSE(kill());
    EXPECT_TRUE(group_.was_killed());
}

TEST_F(TwoUnits, AnUnmountDoesNotWaitForAnExecStop) {
    const Orphan command;
    group_.write("cgroup.procs", std::to_string(command.pid));
    Unit unit = db("deactivating");
    unit.has_stop_command = true;
    unit.control_pid = static_cast<std::uint32_t>(command.pid);
    Unit disk = unit_in(kDisk, "active");
    disk.job = 7;
    disk.is_stop_queued = true;

    for (int i = 0; i < 5; ++i) {
        systemd_->says({disk, unit});
        EXPECT_FALSE(kill());
    }

    EXPECT_THAT(systemd_->take_orders(), testing::Contains("hurry srv-data.mount").Times(1));
}

TEST(StartOrder, OnlyAMountThatFollowsEveryServiceStartsEarly) {
    using Names = std::vector<std::string>;
    EXPECT_THAT(find_late_mounts({"luks.service", kDisk, kDb}), IsEmpty());
    EXPECT_THAT(find_late_mounts({"a.mount", kDisk}), IsEmpty());
    const Names units{"a.mount", "login.service", kDb, kDisk, "z.mount"};
    EXPECT_THAT(find_late_mounts(units), ElementsAre(kDisk, "z.mount"));
    Unit login = unit_in("login.service", "active");
    login.type = "oneshot";

    EXPECT_EQ(order_for_start(units, {}), units);
    EXPECT_EQ(order_for_start(units, {kDisk}),
              (Names{"a.mount", kDisk, "login.service", kDb, "z.mount"}));
    EXPECT_EQ(order_for_stop(units, {kDisk}, unit_state_of({login, unit_in(kDb, "active")})),
              (Names{"a.mount", "login.service", kDisk, kDb, "z.mount"}));
    EXPECT_FALSE(source_opens("/dev/null")) << "as a loop device without a file";
}

TEST_F(RunnerTest, SparesATunnelsExecStopThatSystemdHasNotYetReported) {
    Unit tunnel = db("active");
    tunnel.type = "oneshot";
    systemd_->says({tunnel});
    group_.say_populated(false);
    EXPECT_FALSE(work());

    group_.say_populated(true);
    EXPECT_FALSE(work());
    EXPECT_FALSE(kill());
    EXPECT_FALSE(group_.was_killed());

    ++tunnel.active_since;
    systemd_->says({tunnel});
    EXPECT_FALSE(kill());
    EXPECT_TRUE(group_.was_killed()) << "a new start may have left a program running";
}

TEST(Disks, AreThoseOfTheFolderThatTheUnitNames) {
    EXPECT_EQ(mount_of("srv-data.mount"), "/srv/data");
    EXPECT_EQ(mount_of("srv-my\\x2ddata.mount"), "/srv/my-data");
    EXPECT_EQ(mount_of("srv-data.service"), "");
    EXPECT_EQ(mount_of("-.mount"), "") << "nobody unmounts the whole system";

    const std::ifstream open_file("/proc/uptime");
    EXPECT_THAT(mount_users("/proc"), testing::Contains(::getpid()));
    EXPECT_THAT(mount_users("/no-such-mount"), IsEmpty());
}

TEST(Disks, AreReadFromTheMountTable) {
    const auto table = failover::parse_mount_table(
        "36 35 98:7 / /srv/my\\040data rw shared:2 master:1 - ext4 /dev/sda1 rw,lowerdir=/x\n"
        "37 35 0:45 / /c rw - overlay  rw,lowerdir=/a:/b\\054c,upperdir=/srv/u,workdir=/srv/w\n");

    ASSERT_EQ(table.size(), 2U);
    EXPECT_EQ(table[0].id, 36U);
    EXPECT_EQ(table[0].device, makedev(98, 7));
    EXPECT_EQ(table[0].path, "/srv/my data");
    EXPECT_EQ(table[0].source, "/dev/sda1");
    EXPECT_TRUE(table[0].is_slave);
    EXPECT_THAT(table[0].layers, IsEmpty());
    EXPECT_FALSE(table[1].is_slave);
    EXPECT_THAT(table[1].layers, ElementsAre("/a", "/b,c", "/srv/u"));
}

}  // namespace
}  // namespace memberd::units

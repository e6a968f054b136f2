// The sure end of a control group. The groups are real, unless this machine allows none. What a
// machine can't do on purpose is made up.
#include "membership/addons/failover/process/control_group.hpp"

#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <functional>
#include <optional>
#include <string>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include <gtest/gtest.h>

#include "membership/addons/failover/process/survivors.hpp"
#include "membership/base/process.hpp"
#include "tests/support/made_up_group.hpp"

namespace memberd::failover {
namespace {

bool soon(const std::function<bool()>& is_true) {
    for (int i = 0; i < 1000; ++i) {
        if (is_true()) {
            return true;
        }
        ::usleep(10'000);
    }
    return false;
}

// A copy of this process that does `work`, and then nothing.
class Copy {
  public:
    explicit Copy(const std::function<void()>& work) : pid_(copy_process()) {
        if (pid_ == 0) {
            work();
            while (true) {
                ::pause();
            }
        }
    }

    ~Copy() {
        if (pid_ > 0) {
            ::kill(pid_, SIGKILL);
            ::waitpid(pid_, nullptr, 0);
        }
    }

    Copy(const Copy&) = delete;
    Copy& operator=(const Copy&) = delete;

    [[nodiscard]] pid_t pid() const { return pid_; }

    [[nodiscard]] bool is_killed() {
        int status = 0;
        const bool has_ended = soon([&] { return ::waitpid(pid_, &status, WNOHANG) == pid_; });
        pid_ = has_ended ? -1 : pid_;
        return has_ended && WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL;
    }

  private:
    pid_t pid_;
};

TEST(MadeUpControlGroup, IsKilledUntilTheKernelSaysThatItIsEmpty) {
    const MadeUpGroup files("/db");
    const auto group = ControlGroup::open(files.path());
    ASSERT_TRUE(group) << group.error().text;

    EXPECT_FALSE(group->end());
    EXPECT_TRUE(files.was_killed());
    EXPECT_FALSE(group->end());
    EXPECT_TRUE(files.was_killed()) << "a start under way may have come later";
    files.say_populated(false);
    EXPECT_TRUE(group->end());
}

TEST(MadeUpControlGroup, IsFrozenAndKilledOneByOneByAnOlderKernel) {
    const MadeUpGroup files("/db");
    Copy first([] {});
    Copy second([] {});
    std::filesystem::create_directory(files.path() + "/below");
    files.write("cgroup.procs", std::to_string(first.pid()) + "\n0\n");
    files.write("below/cgroup.procs", std::to_string(second.pid()) + "\n");
    files.write("cgroup.freeze", "0");
    std::filesystem::remove(files.path() + "/cgroup.kill");
    const auto group = ControlGroup::open(files.path());

    EXPECT_FALSE(group->end());
    EXPECT_EQ(files.text("cgroup.freeze"), "1");
    EXPECT_TRUE(first.is_killed());
    EXPECT_TRUE(second.is_killed());
    files.say_populated(false);
    EXPECT_TRUE(group->end());
    EXPECT_EQ(files.text("cgroup.freeze"), "0") << "whoever starts in it later must run";
}

TEST(MadeUpControlGroup, IsEmptyWhenItIsRemovedButNotWhenItCantBeSeen) {
    const MadeUpGroup files("/db");
    const auto group = ControlGroup::open(files.path());
    std::filesystem::remove(files.path() + "/cgroup.events");
    EXPECT_FALSE(group->end());
    files.remove();
    EXPECT_TRUE(group->end());
    EXPECT_EQ(ControlGroup::open(files.path()).error().code, ErrorCode::NotFound);
}

// The kernel shows a process as if it waited for a disk while a copy uses its memory.
void wait_as_for_a_disk() {
    ::prctl(PR_SET_NAME, "unkillable");
    const pid_t parent = ::getpid();
    if (::vfork() == 0) {  // NOLINT(bugprone-unsafe-functions)
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        if (::getppid() == parent) {  // Otherwise the test has ended already, and no signal comes.
            ::pause();
        }
        ::_exit(0);
    }
}

TEST(MadeUpControlGroup, NamesWhoCantBeKilledAndWhatItWaitsFor) {
    const MadeUpGroup files("/db");
    const Copy idle([] {});
    const Copy blocked(wait_as_for_a_disk);
    const std::string pid = std::to_string(blocked.pid());
    files.write("cgroup.procs", std::to_string(idle.pid()) + '\n' + pid + "\n999999999\n");
    const auto group = ControlGroup::open(files.path());

    EXPECT_FALSE(group->end());
    std::string text;
    EXPECT_TRUE(soon([&] {
        text = find_survivors(group->processes()).text;
        return text.starts_with("unkillable (pid " + pid +
                                ") can't be killed: it waits for a disk");
    })) << text;
    EXPECT_TRUE(text.ends_with("; 2 in all are left")) << text;
    EXPECT_EQ(find_survivors({999999999}).text, "");
}

TEST(Survivors, ShortWaitsForAHealthyDiskDontAddUp) {
    DiskWaits waits;
    Instant now{};
    for (int count = 0; count < 10; ++count) {
        now += std::chrono::seconds(1);
        EXPECT_FALSE(waits.detect_endless_wait(now, {std::to_string(count)}));
        EXPECT_FALSE(waits.have_lasted(now));
    }
    now += std::chrono::seconds(1);
    EXPECT_FALSE(waits.detect_endless_wait(now, {"9"}));
    EXPECT_TRUE(waits.have_lasted(now));
    EXPECT_TRUE(waits.detect_endless_wait(now + std::chrono::seconds(5), {"9"}));
}

TEST(Survivors, AreKnownToAnotherRunUntilTheyEnd) {
    std::string ids;
    {
        const Copy blocked(wait_as_for_a_disk);
        EXPECT_TRUE(soon([&] { return find_survivors({blocked.pid()}).is_blocked; }));
        EXPECT_EQ(find_survivors({blocked.pid()}).waits, find_survivors({blocked.pid()}).waits);
        EXPECT_EQ(find_survivors({blocked.pid()}).waits.size(), 1);
        ids = find_survivors({blocked.pid(), ::getpid()}).ids;
        EXPECT_FALSE(have_ended(ids));
        ids = find_survivors({blocked.pid()}).ids;
        EXPECT_FALSE(have_ended(ids));
    }
    EXPECT_TRUE(have_ended(ids));

    const std::string own = find_survivors({::getpid()}).ids;
    EXPECT_FALSE(have_ended(own));
    EXPECT_FALSE(have_ended(own.substr(0, own.find(',')) + ",pid:[1],999999999.5"))
        << "the numbers of another container";
    EXPECT_FALSE(have_ended(""));
    EXPECT_TRUE(have_ended(own + "0")) << "the number belongs to another process now";
}

// Below the group of this process.
class RealControlGroup : public ::testing::Test {
  protected:
    void SetUp() override {
        auto created = ControlGroup::create();
        if (!created) {
            GTEST_SKIP() << "this machine allows no control groups here: " << created.error().text;
        }
        ::prctl(PR_SET_CHILD_SUBREAPER, 1);
        group_.emplace(*std::move(created));
    }

    void TearDown() override {
        if (group_) {
            EXPECT_TRUE(soon([this] { return group_->end(); }));
            group_->remove();
            while (::waitpid(-1, nullptr, WNOHANG) > 0) {
            }
        }
    }

    void join() const {
        if (::write(group_->entrance(), "0", 1) != 1) {
            ::_exit(1);
        }
    }

    // Each process lives only for a moment, and its copy goes on.
    void start_others_for_ever() const {
        join();
        for (int i = 0; i < 10; ++i) {
            if (copy_process() == 0) {
                while (copy_process() == 0) {
                    ::usleep(100);
                }
                ::_exit(0);
            }
        }
    }

    // As the kernel shows it.
    [[nodiscard]] static std::string folder_of(const Copy& copy) {
        std::ifstream file("/proc/" + std::to_string(copy.pid()) + "/cgroup");
        for (std::string line; std::getline(file, line);) {
            if (line.starts_with("0::")) {
                return control_group_root() + line.substr(3);
            }
        }
        return "";
    }

    [[nodiscard]] bool is_joined() const {
        return soon([this] { return !group_->is_empty(); });
    }

    std::optional<ControlGroup> group_;
};

TEST_F(RealControlGroup, EndsThoughItsProcessesStartOthersAllTheTime) {
    Copy copy([this] { start_others_for_ever(); });
    ASSERT_TRUE(is_joined());
    EXPECT_TRUE(soon([this] { return group_->end(); }));
    EXPECT_TRUE(copy.is_killed());
}

TEST_F(RealControlGroup, EndsOneByOneThoughItsProcessesStartOthersAllTheTime) {
    Copy copy([this] { start_others_for_ever(); });
    ASSERT_TRUE(is_joined());
    EXPECT_TRUE(soon([this] {
        group_->kill_one_by_one();
        return group_->is_empty();
    }));
    EXPECT_TRUE(copy.is_killed());
}

TEST_F(RealControlGroup, EndsWhenItIsFrozenAndItsProcessStopped) {
    Copy copy([this] { join(); });
    ASSERT_TRUE(is_joined());
    const std::string folder = folder_of(copy);
    ::kill(copy.pid(), SIGSTOP);
    std::ofstream(folder + "/cgroup.freeze") << "1";
    std::string events;
    ASSERT_TRUE(soon([&] {
        std::ifstream file(folder + "/cgroup.events");
        std::getline(file, events, '\0');
        return events.contains("frozen 1");
    })) << events;

    EXPECT_TRUE(soon([this] { return group_->end(); }));
    EXPECT_TRUE(copy.is_killed());
}

TEST_F(RealControlGroup, EndsWithAProcessInAGroupBelowIt) {
    Copy copy([this] { join(); });
    ASSERT_TRUE(is_joined());
    const std::string below = folder_of(copy) + "/below";
    ASSERT_TRUE(std::filesystem::create_directory(below));
    std::ofstream(below + "/cgroup.procs") << copy.pid();
    ASSERT_TRUE(soon([&] { return folder_of(copy) == below; }));

    EXPECT_EQ(group_->processes(), std::vector<pid_t>{copy.pid()});
    EXPECT_TRUE(soon([this] { return group_->end(); }));
    EXPECT_TRUE(copy.is_killed());
    group_->remove();
    EXPECT_FALSE(std::filesystem::exists(below));
    EXPECT_TRUE(group_->end()) << "it has vanished";
}

}  // namespace
}  // namespace memberd::failover

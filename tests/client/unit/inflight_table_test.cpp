// What the programs of a machine tell each other about their requests in flight. Each table here is
// that of another program.
#include "membership/client/balancer/inflight_table.hpp"

#include <filesystem>
#include <fstream>
#include <set>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <gtest/gtest.h>

#include "membership/service_table.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

class SharedRequestCounts : public ::testing::Test {
  public:
    ~SharedRequestCounts() override { std::filesystem::remove(path_); }

    std::shared_ptr<MachineRequests> machine(const std::string& agent = "/nowhere/agent") {
        return std::make_shared<MachineRequests>(agent, path_);
    }

    static ServiceTable table(const std::shared_ptr<MachineRequests>& machine) {
        return ServiceTable(nullptr, machine)
            .updated(sample_view({sample_member("ash", {sample_instance(1), sample_instance(2),
                                                        sample_instance(3), sample_instance(4)})}),
                     "web");
    }

    std::vector<std::uint64_t> numbers() {
        std::vector<std::uint64_t> numbers(std::filesystem::file_size(path_) / 8);
        std::ifstream(path_).read(reinterpret_cast<char*>(numbers.data()),
                                  static_cast<std::streamsize>(8 * numbers.size()));
        std::erase(numbers, 0);
        return numbers;
    }

    const std::string path_ = testing::TempDir() + "memberd-requests-" + std::to_string(::getpid());
};

TEST_F(SharedRequestCounts, ManyProgramsWithOneRequestEachDoNotAllChooseTheSameInstance) {
    constexpr std::uint64_t kKey = 4711;
    std::map<std::string, int> by_key;
    std::map<std::string, int> by_requests;
    std::vector<ServiceTable> programs;
    std::vector<Picked> requests;
    for (int i = 0; i < 12; ++i) {
        programs.push_back(table(machine()));
        requests.emplace_back(programs.back().pick_by_key(kKey));
        ++by_key[requests.back()->name()];
    }
    for (const auto& [name, count] : by_key) {
        EXPECT_LE(count, 4) << name << " gets more than 1.25 times its share";
    }

    requests.clear();
    const ServiceTable last = table(machine());
    for (int i = 0; i < 3; ++i) {
        requests.emplace_back(programs[0].find("ash/web/" + std::to_string(i + 1)));
    }
    for (std::uint64_t random = 0; random < 100; ++random) {
        ++by_requests[last.pick_less_busy(random * 0x9e3779b97f4a7c15)->name];
    }
    EXPECT_GE(by_requests["ash/web/4"], 40) << "half of all pairs have the only idle one";
}

TEST_F(SharedRequestCounts, TheFileIsAsTheDocumentSays) {
    const auto ours = machine();
    const ServiceTable program = table(ours);
    const Picked first(program.find("ash/web/1"));
    const Picked second(program.find("ash/web/1"));

    ASSERT_EQ(numbers().size(), 1U);
    EXPECT_EQ(numbers()[0] >> 16U, ours->id_of("ash/web/1"));
    EXPECT_EQ(numbers()[0] & 0xffffU, 2U);
    EXPECT_EQ(ours->id_of("ash/web/1"), 160849324685444U) << "python_client_test.py has the same";
}

TEST_F(SharedRequestCounts, TheRequestsOfAProgramThatHasDiedNoLongerCount) {
    const auto dead = machine();
    const auto ours = machine();
    const ServiceTable program = table(dead);
    const Picked request(program.pick_in_turn(0));
    ASSERT_EQ(ours->others().size(), 1U);
    ours->tidy();
    EXPECT_EQ(ours->others().size(), 1U) << "it lives";

    dead->leave_to_parent();  // The kernel does the same.
    EXPECT_EQ(ours->others().size(), 1U);
    ours->tidy();
    EXPECT_TRUE(ours->others().empty());
}

TEST_F(SharedRequestCounts, ProgramsOfAnotherAgentHaveOtherInstances) {
    const ServiceTable theirs = table(machine("/nowhere/other"));
    const ServiceTable ours = table(machine());
    std::vector<Picked> requests;
    for (int i = 0; i < 9; ++i) {
        requests.emplace_back(theirs.owner(1));
    }
    EXPECT_EQ(ours.pick_by_key(1), ours.owner(1));
}

TEST_F(SharedRequestCounts, AFileThatSomebodyRemovesIsMadeAgain) {
    const auto first = machine();
    const auto second = machine();
    const ServiceTable program = table(first);
    {
        const Picked request(program.find("ash/web/1"));
    }
    EXPECT_TRUE(second->others().empty());
    std::filesystem::remove(path_);

    first->tidy();
    second->tidy();
    const Picked request(program.find("ash/web/1"));
    EXPECT_EQ(second->others().size(), 1U);
}

TEST_F(SharedRequestCounts, ThousandsOfInstancesAndThreadsGiveBackTheirPlaces) {
    const auto ours = machine();
    const auto others = machine();
    for (int round = 0; round < 3; ++round) {
        std::vector<std::unique_ptr<RequestsTold>> told;
        const std::atomic<std::uint64_t> count = 1;
        for (int i = 0; i < 5000; ++i) {
            told.push_back(std::make_unique<RequestsTold>(ours, "m" + std::to_string(i)));
            told.back()->tell(count);
        }
        EXPECT_EQ(others->others().size(), 2048U) << "the rest has no place";
    }
    EXPECT_TRUE(others->others().empty());
}

TEST_F(SharedRequestCounts, AFileThatAnotherUserCanWriteIsNeitherReadNorWritten) {
    std::ofstream(path_) << std::string(64, 'x');
    ASSERT_EQ(::chmod(path_.c_str(), 0600), 0);
    ASSERT_EQ(machine()->others().size(), 1U);

    ASSERT_EQ(::chmod(path_.c_str(), 0606), 0);
    EXPECT_TRUE(machine()->others().empty());
    EXPECT_EQ(machine()->reserve_cell(), -1);

    if (::chown(path_.c_str(), ::geteuid() + 1, ::getegid()) == 0) {  // Only root can.
        ASSERT_EQ(::chmod(path_.c_str(), 0600), 0);
        EXPECT_TRUE(machine()->others().empty());
    }
}

TEST_F(SharedRequestCounts, OnlyTheBeginningOfAHugeFileIsRead) {
    ASSERT_TRUE(machine()->others().empty());
    std::ofstream(path_) << std::string(std::size_t{1} << 20U, '\1');

    EXPECT_EQ(machine()->others().at(0).second, 0x0101U * 8192U);
}

TEST_F(SharedRequestCounts, AProgramThatMayWriteNoFileGetsNoSignal) {
    const auto ours = machine();
    const int cell = ours->reserve_cell();
    rlimit before{};
    ASSERT_EQ(::getrlimit(RLIMIT_FSIZE, &before), 0);
    const rlimit none{0, before.rlim_max};

    ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &none), 0);
    ours->write(cell, 1, 1);
    const int second_place = machine()->reserve_cell();
    ASSERT_EQ(::setrlimit(RLIMIT_FSIZE, &before), 0);

    EXPECT_EQ(second_place, -1);
    EXPECT_TRUE(numbers().empty());
}

TEST_F(SharedRequestCounts, WithoutTheFileEachProgramCountsItsOwn) {
    const auto nowhere = std::make_shared<MachineRequests>("/x", "/nowhere/at/all");
    const ServiceTable program = table(nowhere);
    std::vector<Picked> requests;
    for (int i = 0; i < 8; ++i) {
        requests.emplace_back(program.pick_by_key(1));
    }
    nowhere->tidy();
    EXPECT_LE(program.owner(1)->load->of_instance, 3U);
}

}  // namespace
}  // namespace memberd

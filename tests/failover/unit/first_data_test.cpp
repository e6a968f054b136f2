// The data with which a new or restored store begins. system:store-restore gives them to etcd.
#include "cli/commands/store_admin/first_data.hpp"

#include <string>
#include <sys/mman.h>
#include <unistd.h>
#include <utility>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/store_admin/bolt_file.hpp"

namespace memberd::store {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;

class FirstDataTest : public ::testing::Test {
  protected:
    [[nodiscard]] Result<BoltFile> reopen() const {
        return BoltFile::open(OwnedFd(dup(fd_.get())));
    }

    // As etcd records a change. All sizes are below 128.
    void put(const std::string& key, const std::string& value, const std::string& mark = "") {
        ++revision_;
        const std::string full = "memberd/failover/" + key;
        const std::string message =
            std::string{'\x0a', static_cast<char>(full.size())} + full +
            std::string{'\x10', 1, '\x18', revision_,
                        '\x20', 1, '\x2a', static_cast<char>(value.size())} +
            value;
        const std::string revision = std::string(7, '\0') + revision_ + '_' + std::string(8, '\0');
        ASSERT_TRUE(reopen()->put("key", {{revision + mark, message}}));
    }

    void remove(const std::string& key) { put(key, "", "t"); }

    [[nodiscard]] FirstData prepare(std::uint64_t revision_min) const {
        BoltFile file = *reopen();
        return *prepare_first_data(file, revision_min, BoltFile::open(OwnedFd(dup(old_.get()))));
    }

    // The message of the key's latest change.
    [[nodiscard]] std::string latest(const std::string& key) const {
        std::string result;
        EXPECT_TRUE(reopen()->for_each("key", [&](const std::string&, const std::string& message) {
            result = !message.contains("failover/" + key) ? result : message;
        }));
        return result;
    }

    OwnedFd fd_{memfd_create("db", MFD_CLOEXEC)};
    OwnedFd old_{memfd_create("old", MFD_CLOEXEC)};  // the machine's own copy
    char revision_ = 1;
};

TEST_F(FirstDataTest, AStoreBeginsAtTheClockUnlessItsDataAreAhead) {
    put("job/count", "1");

    EXPECT_EQ(prepare(1).revision, 3U);
    EXPECT_EQ(prepare(1'800'000'000'000).revision, 1'800'000'000'000U);
    EXPECT_EQ(prepare(5).revision, 1'800'000'000'001U) << "the clock was set back";
}

TEST_F(FirstDataTest, ServicesAreSwitchedOffButLocksAreNot) {
    put("db/service", "run --active");
    put("db/off", "by root");
    remove("db/off");
    put("gone/service", "run --active");
    remove("gone/service");
    put("job/slot/000", "held ash 5f+ 17 4 -");
    put("job/seen/service", "");

    EXPECT_THAT(prepare(100).services, ElementsAre("db"));

    EXPECT_THAT(latest("db/off"), EndsWith("by store restore"));
    EXPECT_EQ(latest("job/off"), "");
    EXPECT_THAT(latest("job/slot/000"), EndsWith("held ash 5f+ 17 4 -"));
}

TEST_F(FirstDataTest, NoSupervisorResumesItsLeaseWithTheOldTokenButItsStandbysStayFit) {
    put("db/service", "run --active");
    put("db/slot/000", "held ash 5f@77+ 17 4 ash:1,elm:2");
    put("db/insync/000", "5f@77+ healthy elm");

    EXPECT_EQ(prepare(100).revision, 100U);

    EXPECT_THAT(latest("db/slot/000"), EndsWith("held ash restored-5f@77+ 17 4 ash:1,elm:2"));
    EXPECT_THAT(latest("db/insync/000"), EndsWith("restored-5f@77+ healthy ash,elm"));
}

TEST_F(FirstDataTest, AForcedMoveInTheBackupPromotesNoMachineByForce) {
    put("db/service", "run --active");
    put("db/move", "ready elm slot/000 force");

    EXPECT_EQ(prepare(100).revision, 100U);

    EXPECT_THAT(latest("db/move"), EndsWith("ready elm slot/000"));
}

TEST_F(FirstDataTest, AServiceThatIsNewerThanTheBackupIsSwitchedOffToo) {
    put("db/service", "run --active");
    put("db/slot/000", "free elm");
    put("web/service", "run --active");
    put("web/insync/000", "5f+ healthy elm");
    put("web/slot/000", "free ash");
    put("job/count", "1");
    std::swap(fd_, old_);
    revision_ = 1;
    put("db/service", "run --active");
    put("db/slot/000", "free ash");

    const FirstData first = prepare(1);

    EXPECT_THAT(first.services, ElementsAre("db", "web"));
    EXPECT_EQ(first.revision, 8U);
    EXPECT_THAT(latest("web/off"), EndsWith("by store restore"));
    EXPECT_THAT(latest("web/slot/000"), EndsWith("free ash"));
    EXPECT_EQ(latest("web/insync/000"), "") << "an outdated set doesn't count again";
    EXPECT_THAT(latest("db/slot/000"), EndsWith("free ash"));
    EXPECT_EQ(latest("job/count"), "");
}

TEST_F(FirstDataTest, ADamagedFileCausesNoCrash) {
    put("db/service", "run --active");
    const off_t size = lseek(fd_.get(), 0, SEEK_END);
    int refused_count = 0;
    for (off_t offset = 0; offset < size; offset += offset % 4096 < 127 ? 1 : 4096 - 127) {
        char original = 0;
        ASSERT_EQ(pread(fd_.get(), &original, 1, offset), 1);
        for (const char byte : {'\x01', '\x03', '\xff', original}) {
            ASSERT_EQ(pwrite(fd_.get(), &byte, 1, offset), 1);
            const Result<BoltFile> file = reopen();
            refused_count += file && newest_revision(*file) ? 0 : 1;
        }
    }

    EXPECT_GT(refused_count, 0);
    EXPECT_EQ(*newest_revision(*reopen()), 2U);
}

}  // namespace
}  // namespace memberd::store

// The files in which a member saves a key rotation: the next key and the roster.
#include "membership/addons/keys/files/next_key.hpp"

#include <chrono>
#include <filesystem>
#include <fstream>
#include <iterator>
#include <string>
#include <thread>

#include <gtest/gtest.h>

#include "membership/addons/keys/files/rotation_files.hpp"

namespace memberd {
namespace {

TEST(NextKeyFile, ReadsWhatItWrote) {
    std::string folder = "/tmp/memberd-next-XXXXXX";
    ASSERT_NE(mkdtemp(folder.data()), nullptr);
    EXPECT_FALSE(read_next_key(folder).value());

    const NextKey next{0x9f3c21ab,
                       1'700'000'000'000,
                       {"fir", "my old pc"},
                       {*parse_endpoint("10.0.0.1:7747"), *parse_endpoint("[2001:db8::1]:7747")},
                       std::chrono::hours(30)};
    ASSERT_TRUE(write_next_key(folder, next));
    EXPECT_EQ(read_next_key(folder).value(), next);

    EXPECT_TRUE(remove_next_key(folder));
    EXPECT_TRUE(remove_next_key(folder)) << "it is gone already";
    EXPECT_FALSE(read_next_key(folder).value());
    std::filesystem::remove_all(folder);
}

TEST(RosterFile, ReadsWhatItWroteAndTellsAnEmptyRosterFromNone) {
    std::string folder = "/tmp/memberd-roster-XXXXXX";
    ASSERT_NE(mkdtemp(folder.data()), nullptr);
    EXPECT_FALSE(read_roster(folder).value());

    for (const Roster& roster :
         {Roster(), Roster{{" my old pc", {7, {7, 8}, false, true}}, {"fir", {}}}}) {
        ASSERT_TRUE(write_roster(folder, roster));
        EXPECT_EQ(read_roster(folder).value(), roster);
    }
    std::filesystem::remove_all(folder);
}

TEST(RosterFile, CanBeWrittenByTwoMembersAtOnce) {
    std::string folder = "/tmp/memberd-roster-XXXXXX";
    ASSERT_NE(mkdtemp(folder.data()), nullptr);
    const Roster roster{{"fir", {}}};
    const auto save_often = [&] {
        for (int i = 0; i < 20; ++i) {
            EXPECT_TRUE(write_roster(folder, roster));
            EXPECT_EQ(read_roster(folder).value(), roster);
        }
    };

    std::thread other(save_often);
    save_often();
    other.join();

    EXPECT_EQ(std::distance(std::filesystem::directory_iterator(folder), {}), 1)
        << "no draft is left";
    std::filesystem::remove_all(folder);
}

TEST(NextKey, AfterALeakAStrangerCanNotBeginAnotherChange) {
    const NextKey leak{1, 1000, {}, {*parse_endpoint("10.0.0.1:7747")}};
    const NextKey later{2, 2000, {}, {}};
    EXPECT_TRUE(leak.is_newer_than(later));
    EXPECT_FALSE(later.is_newer_than(leak));
}

}  // namespace
}  // namespace memberd

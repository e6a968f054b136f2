// The one grammar of seeds. cli/system/seed_spellings_test.py tries each place that takes them.
#include "membership/config/seed_spelling.hpp"

#include <string>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gtest/gtest.h>

namespace memberd {
namespace {

std::string spelt_out(const std::string& text, SeedSource source = SeedSource::Typed) {
    const auto seeds = read_seeds({text}, 7750, source);
    return seeds ? fmt::format("{}", fmt::join(*seeds, " ")) : "refused";
}

TEST(SeedSpelling, EachSeedGetsAPort) {
    EXPECT_EQ(spelt_out("ASH.example.org."), "ASH.example.org.:7750");
    EXPECT_EQ(spelt_out("fd00::7747,fd00::1:3456,[fd00::7:7747]"),
              "[fd00::7747]:7750 [fd00::1:3456]:7750 [fd00::7:7747]:7750");
    EXPECT_EQ(spelt_out("ash:1, birch"), "ash:1 birch:7750");
    EXPECT_EQ(spelt_out("fd00::7,[fd00::8],[fd00::9]:1"),
              "[fd00::7]:7750 [fd00::8]:7750 [fd00::9]:1");
    EXPECT_EQ(spelt_out("10.0.0.7,10.0.7,10.0.0.010:1"), "10.0.0.7:7750 10.0.7:7750 10.0.0.010:1");
}

TEST(SeedSpelling, BlanksAndEmptyPlacesDoNotCount) {
    for (const char* text : {" ash", "ash\r\n", "\tash ,", ",ash,,", "\ufeffash\u00a0"}) {
        EXPECT_EQ(spelt_out(text), "ash:7750") << text;
    }
}

TEST(SeedSpelling, RefusesWhatCannotWork) {
    for (const char* text : {"",           " , ",         "ash birch",   "ash\nbirch",
                             "ash;birch",  "ash:1;birch", "ash;birch:1", "7747",
                             "ash:",       "ash:0",       ":1",          "ash:65536",
                             "10.0.0.256", "10.0.0.7/24", "tcp://ash:1", "[ash,birch]",
                             "fd00:::7",   "ash，birch",  "“ash”",       "fd00::7:7747",
                             "-ash",       "ash..example"}) {
        EXPECT_EQ(spelt_out(text), "refused") << text;
    }
    EXPECT_EQ(spelt_out("memberd_" + std::string(80, 'A') + ":1"), "refused");
    EXPECT_FALSE(read_seeds({"ash:1", "birch"}, 0));
    EXPECT_TRUE(read_seeds({"ash:1"}, 0));
}

TEST(SeedSpelling, ASavedSeedLoadsEvenIfItsHostIsNoName) {
    EXPECT_EQ(spelt_out("ash;birch:7747", SeedSource::Saved), "ash;birch:7747");
    EXPECT_EQ(spelt_out("ash;birch", SeedSource::Saved), "refused");
}

}  // namespace
}  // namespace memberd

#include "detector/base/number.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

TEST(NumberText, MustBeTheWholeTextAndFitItsType) {
    EXPECT_EQ(parse_number<std::uint16_t>("65535"), 65'535);
    EXPECT_EQ(parse_number<double>("-1.5"), -1.5);
    for (const char* text : {"", "65536", "-1", "+1", " 1", "1 ", "0x1", "1.0"}) {
        EXPECT_FALSE(parse_number<std::uint16_t>(text)) << text;
    }
}

TEST(NumberText, TakingANumberLeavesTheRest) {
    std::string_view text = "300ms";
    EXPECT_FALSE(take_number<std::uint8_t>(text));
    EXPECT_EQ(take_number<int>(text), 300);
    EXPECT_EQ(text, "ms");
}

TEST(NumberText, HexHasAFixedWidth) {
    EXPECT_EQ(hex_text(255, 4), "00ff");
    EXPECT_EQ(hex_text(0xfedc'ba98'7654'3210, 16), "fedcba9876543210");
    EXPECT_EQ(leading_number<int>("00fF:1", 16), 255);
}

}  // namespace
}  // namespace memberd

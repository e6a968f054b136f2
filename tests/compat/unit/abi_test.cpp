// Object files that were compiled with another version must not link with this one.
#include "membership/base/abi.hpp"

#include <algorithm>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/config/version.hpp"

#define MEMBERD_TEXT_OF(...) #__VA_ARGS__
#define MEMBERD_EXPANDED_TEXT_OF(...) MEMBERD_TEXT_OF(__VA_ARGS__)

namespace memberd {
namespace {

TEST(Abi, HasTheNameOfThisVersion) {
    const std::string version = kProgramVersion;
    std::string name = "memberd_" + version.substr(0, version.rfind('.', version.find('+')));
    std::ranges::replace(name, '.', '_');
    EXPECT_THAT(MEMBERD_EXPANDED_TEXT_OF(MEMBERD_ABI), testing::HasSubstr('"' + name + '"'));
}

}  // namespace
}  // namespace memberd

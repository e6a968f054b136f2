// What `memberctl zones` says about its measurements.
#include <gtest/gtest.h>

#include "cli/commands/zones.hpp"

namespace memberd::ctl {
namespace {

// Two members at each of two places, 12 ms apart.
ZoneSurvey two_places(std::vector<std::string> zones) {
    ZoneSurvey survey;
    survey.members = {"ash", "birch", "cedar", "elm"};
    survey.zones = std::move(zones);
    survey.positions = {{0.0, 12.1}, {0.2, 12.2}, {12.0, 0.3}, {12.3, 0.0}};
    survey.landmarks = {"ash", "elm"};
    return survey;
}

TEST(CtlZones, SaysWhichMachineHasTheWrongZone) {
    EXPECT_EQ(zones_text(two_places({"eu", "eu", "us", "us"}), {}),
              "4 members are at 2 places. All have the right zone.\n");
    ZoneSurvey survey = two_places({"eu", "eu", "eu", "us"});
    survey.silent = {"oak"};
    EXPECT_EQ(zones_text(survey, {}),
              "4 members are at 2 places. 1 seems to have a wrong zone.\n"
              "Left out, because they didn't answer: oak.\n"
              "\n"
              "NAME   ZONE  SHOULD BE   TO ash    TO elm\n"
              "cedar  eu    us         12.0 ms  0.300 ms\n");
}

TEST(CtlZones, GivesNamesToPlacesWithoutZones) {
    const std::string text = zones_text(two_places({"", "", "", ""}), {});

    EXPECT_TRUE(text.starts_with("4 members are at 2 places. 4 have no zone.\n")) << text;
    EXPECT_NE(text.find("birch  -     zone-1"), std::string::npos) << text;
    EXPECT_NE(text.find("elm    -     zone-2"), std::string::npos) << text;
}

TEST(CtlZones, MembersOfOnePlaceKeepTheZonesThatTheyHave) {
    ZoneSurvey survey = two_places({"rack-1", "rack-1", "rack-2", ""});
    survey.positions = {{0.0, 0.2}, {0.2, 0.2}, {0.2, 0.2}, {0.2, 0.0}};
    EXPECT_EQ(zones_text(survey, {}),
              "All 4 members are near each other, so round trips tell no zones apart.\n");
}

}  // namespace
}  // namespace memberd::ctl

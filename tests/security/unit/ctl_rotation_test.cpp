// What `memberctl keys rotate` says about the progress of a rotation.
#include <string>

#include <gtest/gtest.h>

#include "cli/commands/keys_rotate.hpp"

namespace memberd::ctl {
namespace {

Document user(const std::string& name, const std::string& state, const std::string& key) {
    return {{"name", name}, {"state", state}, {"key", key}, {"takes_keys", true}};
}

TEST(RotationText, SaysWhoHasTheKeyWhoIsOffAndWhatToDo) {
    Document answer{{"next", {{"id", "new"}, {"since", "noon"}, {"missing", {"fir", "gone"}}}},
                    {"accepted", {"new", "old"}},
                    {"members",
                     {user("ash", "alive", "new"), user("birch", "suspect", "new"),
                      user("fir", "dead", "old")}}};
    EXPECT_EQ(rotation_text(answer, "new"),
              "2 of 4 members use the new key new. fir and gone are off, and get it when they come "
              "back within 7 days.\n"
              "The rotation began at noon, and goes on by itself. `memberctl keys list` shows it.\n"
              "If it won't come back: memberctl forget fir\n");

    answer["next"]["missing"] = Document::array();
    answer["members"][2] = user("fir", "alive", "old");
    answer["members"].push_back(user("elm", "alive", "old"));
    answer["members"][3]["takes_keys"] = false;
    EXPECT_EQ(
        rotation_text(answer, "new"),
        "2 of 4 members use the new key new. fir will have it soon. elm can't take it: copy "
        "its file there.\n"
        "The rotation began at noon, and goes on by itself. `memberctl keys list` shows it.\n");
}

TEST(RotationText, SaysWhenTheOldKeyIsGone) {
    Document answer{{"next", nullptr},
                    {"members", {user("ash", "alive", "new"), user("fir", "alive", "new")}}};
    EXPECT_EQ(rotation_text(answer, "new"),
              "Both members use the new key new. The old one is no longer accepted.\n");
    answer["members"][1]["accepts"] = {"new", "old"};
    EXPECT_EQ(rotation_text(answer, "new"),
              "Both members use the new key new. fir may still accept the old one.\n");
}

TEST(RotationText, PromisesTheKeyOnlyToMembersThatWillGetIt) {
    const Document answer{
        {"next", {{"id", "new"}, {"missing", {"pod"}}}},
        {"accepted", {"new", "old"}},
        {"members", {user("ash", "alive", "new"), user("excluded", "dead", "older")}},
        {"unlisted", {{{"name", "pod"}, {"key", "old"}, {"takes_keys", false}}}}};

    EXPECT_TRUE(rotation_text(answer, "new")
                    .starts_with("1 of 2 members use the new key new. pod can't take it"))
        << rotation_text(answer, "new");
}

TEST(RotationText, AfterALeakNamesTheTrustedMembersThatHaveNotConfirmed) {
    Document answer{
        {"next", nullptr},
        {"in_use", "new"},
        {"members",
         {user("ash", "alive", "new"), user("elm", "dead", "old"), user("fir", "alive", "new")}}};
    EXPECT_EQ(leak_failure(answer, "new", {"ash", "fir"}), "");
    EXPECT_NE(leak_failure(answer, "mine", {"ash", "fir"}).find("another rotation"),
              std::string::npos);

    answer["members"][2]["accepts"] = {"new", "old"};
    EXPECT_NE(leak_failure(answer, "new", {"ash", "elm", "fir"})
                  .find("but elm and fir may still accept it"),
              std::string::npos);
}

}  // namespace
}  // namespace memberd::ctl

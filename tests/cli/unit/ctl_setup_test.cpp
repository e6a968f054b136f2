// The pure parts of `memberctl setup`. tests/packaging/system/package_test.py runs the whole
// command.
#include <string>

#include <gtest/gtest.h>

#include "cli/commands/setup_start.hpp"
#include "cli/terminal/settings_file.hpp"
#include "membership/config/options.hpp"

namespace memberd::ctl {
namespace {

TEST(SettingsFile, ChangesOneSettingAndLeavesTheRest) {
    const std::string file =
        "# Name.\n"
        "#name = \"x\"\n"
        "join = [  # ] is no end\n"
        "  \"a]:1\",\n"
        "]\n"
        "leave-on-term = true\n"
        "\n"
        "# About tags.\n"
        "[tags]\n"
        "name = \"tag\"\n";
    EXPECT_EQ(with_setting(file, "name", "\"oak\""),
              "# Name.\nname = \"oak\"\n" + file.substr(file.find("join")));
    EXPECT_EQ(with_setting(file, "join", "[]"),
              "# Name.\n#name = \"x\"\njoin = []\n" + file.substr(file.find("leave")));
    EXPECT_NE(with_setting(file, "leave_on_term", "false").find("\nleave_on_term = false\n\n#"),
              std::string::npos);
    EXPECT_NE(with_setting(file, "zone", "\"z\"").find("\n\nzone = \"z\"\n# About tags.\n[tags]"),
              std::string::npos);
    EXPECT_EQ(without_setting(file, "join"),
              "# Name.\n#name = \"x\"\n" + file.substr(file.find("leave")));
    EXPECT_EQ(without_setting(file, "name"), file);
    EXPECT_EQ(with_setting("", "zone", "\"z\""), "zone = \"z\"\n");
}

TEST(SettingsFile, FindsASettingInEachSpellingOfToml) {
    for (const std::string setting :
         {"\"zone\" = \"west\"\r\n", " 'zone'='west'", "zone = \"\"\"\nwest\"\"\" # a\n"}) {
        EXPECT_EQ(with_setting("# Ours.\n" + setting, "zone", "1"), "# Ours.\nzone = 1\n");
    }
}

TEST(SettingsFile, TakesNoLineOfAStringForASettingOrATable) {
    const std::string file = "tags.note = \"\"\"\nzone = 2\n#zone = 3\n[tags]\"\"\"\n";

    EXPECT_EQ(with_setting(file, "zone", "1"), file + "zone = 1\n");
    EXPECT_EQ(without_setting(file, "zone"), file);
}

TEST(SettingsFile, ACommentNeedNotBeToml) {
    const std::string comments = "# [::1]:7747 is loopback\n# Überwachung\n";

    EXPECT_EQ(with_setting(comments + "#zone = eu-1\n", "zone", "1"), comments + "zone = 1\n");
}

TEST(SettingsFile, WritesWhatTheAgentReads) {
    const std::string name = "a \"b\" \\c]#";
    std::string file = with_setting("", "name", toml_text(name));
    file = with_setting(file, "join", toml_list({"a:1", "[::1]:2"}));
    file = with_setting(file, "name", toml_text(name + "2"));
    const auto options = parse_options(file, "file");
    ASSERT_TRUE(options) << options.error().text;
    EXPECT_EQ(options->name, name + "2");
    EXPECT_EQ(options->join, (std::vector<std::string>{"a:1", "[::1]:2"}));
    EXPECT_FALSE(parse_options(with_setting(file, "zone", toml_text("z\xfcrich")), "file"));
}

TEST(Setup, SaysWhatIsTrueNow) {
    Document info{
        {"name", "store-4"}, {"cluster", "prod"}, {"members", {{"alive", 3}, {"suspect", 1}}}};
    EXPECT_EQ(membership_sentence(info), "store-4 is in the cluster \"prod\" with 3 others.\n");
    info["members"] = {{"alive", 2}, {"dead", 5}};
    EXPECT_EQ(membership_sentence(info), "store-4 is in the cluster \"prod\" with 1 other.\n");
    info["members"] = {{"alive", 1}};
    EXPECT_EQ(membership_sentence(info), "store-4 is the first member of the cluster \"prod\".\n");
}

TEST(Setup, SaysWhatToOpenIfNobodyReachesTheMachine) {
    const std::string text = unreached_sentence(
        {{"name", "store-4"}, {"cluster", "prod"}, {"address", "10.9.0.3:7747"}});
    EXPECT_NE(text.find("no other member reaches store-4 at 10.9.0.3:7747"), std::string::npos);
    EXPECT_NE(text.find("TCP port 7747"), std::string::npos);
}

}  // namespace
}  // namespace memberd::ctl

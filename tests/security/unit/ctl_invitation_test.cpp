// The text of the secrets that `memberctl invite` and `export` print and `setup` reads.
#include <gtest/gtest.h>

#include "cli/commands/invitation.hpp"
#include "cli/commands/join_secret.hpp"

namespace memberd::ctl {
namespace {

Invitation example() {
    const ClusterKey server = *make_cluster_key();
    return {server.public_key,
            *make_cluster_key(),
            {*parse_endpoint("10.0.0.1:7747"), *parse_endpoint("[2001:db8::1]:7747")},
            "prod"};
}

TEST(InvitationText, SurvivesWhatPeopleDoWithIt) {
    const Invitation made = example();
    const std::string text = to_text(made);
    const std::string broken = text.substr(0, 80) + "\r\n  " + text.substr(80) + "\r\n";

    for (const std::string& pasted : {text, "memberctl setup --join " + text + '\n', broken}) {
        const auto found = find_invitation(pasted);
        ASSERT_TRUE(found && *found) << pasted;
        const Invitation& read = **found;
        EXPECT_EQ(read.server, made.server);
        EXPECT_EQ(read.guest, made.guest);
        EXPECT_EQ(read.addresses, made.addresses);
        EXPECT_EQ(read.cluster, "prod");
    }
}

TEST(InvitationText, EachChangeIsNoticed) {
    Invitation fixed = example();  // With random keys, 1 change in 65,536 keeps the checksum.
    fixed.server.fill(1);
    fixed.guest.secret_key.fill(2);
    const std::string text = to_text(fixed);
    for (std::size_t at = 8; at < text.size(); ++at) {
        std::string changed = text;
        changed[at] = changed[at] == 'A' ? 'B' : 'A';
        const auto found = find_invitation(changed);
        EXPECT_TRUE(found && !*found) << "at " << at;
        const auto cut = find_invitation(std::string_view(text).substr(0, at));
        EXPECT_TRUE(cut && !*cut) << "cut at " << at;
    }
}

TEST(InvitationText, IsNoAddress) {
    EXPECT_FALSE(find_invitation("store-1.example.org:7747"));
    const auto seeds = read_join_secret({"store-1", "store-2"});
    EXPECT_TRUE(seeds && !seeds->invitation && !seeds->exported);
    EXPECT_FALSE(read_join_secret({"store-1", to_text(example())}));
    EXPECT_FALSE(read_join_secret({"/no/such/file"}));
}

TEST(ExportText, SurvivesLineBreaksButNoLossOfACharacter) {
    const ClusterExport exported{
        "prod", {"ash:7747", "[fd00::1]:7747"}, "wan", {{"in-use", "1\n"}}};
    const std::string text = to_text(exported);

    const auto found =
        secret_in_text("\xef\xbb\xbf" + text.substr(0, 40) + "\r\n  " + text.substr(40) + "\r\n");
    ASSERT_TRUE(found);
    EXPECT_EQ(found->exported, exported);
    for (std::size_t at = 0; at < text.size(); ++at) {
        EXPECT_FALSE(secret_in_text(text.substr(0, at))) << at;
        EXPECT_FALSE(secret_in_text(std::string(text).erase(at, 1))) << at;
    }
}

TEST(JoinSecretText, IsFoundAsSecretStoresAndShellsPassItOn) {
    const ClusterExport exported{"prod", {"ash:7747"}, "lan", {{"in-use", "1\n"}}};
    const Invitation invitation = example();

    for (const std::string& word : {to_text(exported), to_text(invitation)}) {
        const auto broken = [&word](const char* gap) {
            return word.substr(0, 50) + gap + word.substr(50);
        };
        std::string prose;
        for (int i = 0; i < 200; ++i) {
            prose += " and so on";
        }
        for (const std::string& text :
             {'"' + word + "\"\n", '\'' + word + "'\r\n", "SECRET=\"" + word + "\"",
              R"({"seeds": ["ash"], "secret": ")" + word + R"(", "version": 1})",
              '"' + broken(R"(\r\n)") + R"(\n")", '"' + broken(R"(\\n)") + R"(\")",
              '"' + broken("\\\n    ") + '"', "memberd_secret: " + word + "\nowner: ops\n",
              broken("\n") + "\r\nConnection to ash closed.\r\n", word + "  # until March\n",
              word + prose, word + '\n' + word}) {
            const auto found = secret_in_text(text);
            ASSERT_TRUE(found) << text;
            EXPECT_EQ(found->exported ? to_text(*found->exported) : to_text(*found->invitation),
                      word);
        }
    }
}

TEST(JoinSecretText, IsRefusedIfItHasDifferentSecrets) {
    const std::string old = to_text(ClusterExport{"prod", {"ash:7747"}, "", {{"in-use", "1\n"}}});
    const std::string now = to_text(ClusterExport{"prod", {"ash:7747"}, "", {{"in-use", "2\n"}}});

    for (const std::string& text :
         {old + '\n' + now, to_text(example()) + '\n' + to_text(example())}) {
        const auto found = secret_in_text(text);
        ASSERT_FALSE(found);
        EXPECT_TRUE(found.error().text.starts_with("this text has several")) << found.error().text;
    }
}

}  // namespace
}  // namespace memberd::ctl

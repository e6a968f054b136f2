// The files of the encryption keys: generating, using and retiring keys, and their permissions.
#include "membership/addons/keys/files/key_files.hpp"

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <sys/stat.h>
#include <unistd.h>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/keys/files/rotation_files.hpp"

namespace memberd {
namespace {

using ::testing::AnyOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::Not;

class KeyFiles : public ::testing::Test {
  public:
    KeyFiles() {
        std::string pattern = "/tmp/memberd-keys-XXXXXX";
        root_ = mkdtemp(pattern.data());
        folder_ = root_ + "/keys";
    }

    ~KeyFiles() override { std::filesystem::remove_all(root_); }

    [[nodiscard]] std::string file_of(std::uint32_t id) const {
        return folder_ + "/" + key_id_text(id) + ".key";
    }

    [[nodiscard]] std::string error() const {
        const auto keys = load_keys(folder_);
        return keys ? "" : keys.error().text;
    }

    std::string root_;
    std::string folder_;
};

mode_t mode_of(const std::string& path) {
    struct stat status{};

    return stat(path.c_str(), &status) == 0 ? status.st_mode & 0777U : 0;
}

std::string content_of(const std::string& path) {
    std::ostringstream text;
    text << std::ifstream(path).rdbuf();
    return text.str();
}

TEST_F(KeyFiles, TheFirstKeyIsUsedAtOnceAndTheNextOnlyAccepted) {
    const auto first = generate_key(folder_);
    const auto second = generate_key(folder_);

    ASSERT_TRUE(first && second);
    const auto keys = load_keys(folder_);
    ASSERT_TRUE(keys) << keys.error().text;
    EXPECT_EQ(keys->accepted.size(), 2U);
    EXPECT_EQ(keys->id_in_use(), *first);
    EXPECT_EQ(mode_of(file_of(*first)), 0640U);
    EXPECT_EQ(mode_of(folder_), 0750U);
}

TEST_F(KeyFiles, AnotherKeyCanBeUsedAndTheOldOneRetired) {
    const auto first = generate_key(folder_);
    const auto second = generate_key(folder_);
    ASSERT_TRUE(first && second);

    EXPECT_FALSE(retire_key(folder_, *first)) << "it is in use";
    EXPECT_TRUE(use_key(folder_, *second));
    std::ofstream(file_of(*first)) << "damaged";
    EXPECT_TRUE(retire_key(folder_, *first));

    const auto keys = load_keys(folder_);
    ASSERT_TRUE(keys);
    EXPECT_EQ(keys->accepted.size(), 1U);
    EXPECT_EQ(keys->id_in_use(), *second);
    EXPECT_FALSE(use_key(folder_, *first)) << "it is gone";
}

TEST_F(KeyFiles, AFileThatAnybodyCanReadIsRefusedWithTheCommandThatMendsIt) {
    const auto id = generate_key(folder_);
    ASSERT_TRUE(id);
    ASSERT_EQ(chmod(file_of(*id).c_str(), 0644), 0);

    EXPECT_THAT(error(), HasSubstr("chmod 640 " + file_of(*id)));

    ASSERT_EQ(chmod(file_of(*id).c_str(), 0640), 0);
    EXPECT_EQ(error(), "");
}

TEST_F(KeyFiles, TheLinksOfAKubernetesSecretAreFollowed) {
    const auto id = generate_key(folder_ + "/..2026");
    ASSERT_TRUE(id);
    std::filesystem::create_symlink(folder_ + "/..2026", folder_ + "/..data");
    std::filesystem::create_symlink("..data/" + key_id_text(*id) + ".key", file_of(*id));

    EXPECT_EQ(error(), "");
}

TEST_F(KeyFiles, RootFollowsNoLinkOfAnotherUser) {
    if (geteuid() != 0) {
        GTEST_SKIP() << "only root can make a link of another user";
    }
    ASSERT_TRUE(generate_key(folder_));
    std::ofstream(root_ + "/private") << "0123abcd\n";
    std::filesystem::create_symlink("../private", folder_ + "/next");
    std::filesystem::create_symlink("..", folder_ + "/above");
    std::filesystem::create_symlink("above/private", folder_ + "/store-ca.pem");
    ASSERT_TRUE(read_key_folder(folder_));
    ASSERT_TRUE(read_next_key(folder_));

    ASSERT_EQ(lchown((folder_ + "/next").c_str(), 65534, 65534), 0);
    ASSERT_EQ(lchown((folder_ + "/above").c_str(), 65534, 65534), 0);

    EXPECT_FALSE(read_key_folder(folder_));
    EXPECT_FALSE(read_next_key(folder_));
}

TEST_F(KeyFiles, RootFollowsNoLinkOfAnotherUserToTheFilesOfARotation) {
    if (geteuid() != 0) {
        GTEST_SKIP() << "only root can make a link of another user";
    }
    ASSERT_TRUE(generate_key(folder_));
    const std::string text = "retired 0123abcd\n";
    std::ofstream(root_ + "/private") << text;
    for (const char* name : {"/retired", "/roster"}) {
        std::filesystem::create_symlink("../private", folder_ + name);
        ASSERT_EQ(lchown((folder_ + name).c_str(), 65534, 65534), 0);
    }

    EXPECT_FALSE(read_retirements(folder_));
    EXPECT_FALSE(read_roster(folder_));
    EXPECT_TRUE(write_roster(folder_, {}));
    EXPECT_TRUE(save_keyring(folder_, {}, {0, {}, {}, {0, {1}}}, std::nullopt));
    EXPECT_EQ(std::filesystem::file_size(root_ + "/private"), text.size());
}

TEST_F(KeyFiles, TheRosterKeepsNamesOfEachSize) {
    ASSERT_TRUE(generate_key(folder_));
    Roster roster;
    for (std::size_t size = 1; size <= 64; ++size) {
        roster[std::string(size, ' ')] = {};
        roster[std::string(size, '#')] = {UINT32_MAX, {1, UINT32_MAX}, true, true};
    }

    ASSERT_TRUE(write_roster(folder_, roster));

    EXPECT_EQ(read_roster(folder_).value(), roster);
}

TEST_F(KeyFiles, AFifoBlocksNoReader) {
    ASSERT_TRUE(generate_key(folder_));
    for (const char* name : {"/next", "/store-ca.pem"}) {
        ASSERT_EQ(mkfifo((folder_ + name).c_str(), 0640), 0);
    }

    EXPECT_THAT(error(), HasSubstr(folder_ + "/next"));
    EXPECT_FALSE(read_key_folder(folder_));
}

TEST_F(KeyFiles, AProgramStartsWithoutAFileThatIsWrongUnlessItIsTheKeyInUse) {
    const auto used = generate_key(folder_);
    const auto next = generate_key(folder_);
    ASSERT_TRUE(used && next);
    std::ofstream(file_of(*next)) << "half a li";

    const auto usable = load_usable_keys(folder_);
    ASSERT_TRUE(usable) << usable.error().text;
    EXPECT_EQ(usable->keys.ids(), std::vector<std::uint32_t>{*used});
    EXPECT_THAT(usable->left_out, ElementsAre(HasSubstr(file_of(*next) + " is damaged")));
    EXPECT_THAT(error(), HasSubstr(file_of(*next))) << "whoever changes keys must hear of it";

    std::filesystem::remove(file_of(*next));
    for (std::size_t i = 0; i < ClusterKeys::kAcceptedMax; ++i) {
        const auto key = make_cluster_key();
        ASSERT_TRUE(key);
        ASSERT_TRUE(write_key_file(file_of(key->id), "memberd-key " + secret_text(*key)));
    }
    const auto many = load_usable_keys(folder_);
    ASSERT_TRUE(many);
    EXPECT_EQ(many->keys.accepted.size(), ClusterKeys::kAcceptedMax);
    EXPECT_EQ(many->keys.id_in_use(), *used);
    EXPECT_THAT(many->left_out, ElementsAre(HasSubstr("remove old ones")));

    ASSERT_EQ(truncate(file_of(*used).c_str(), 3), 0);
    EXPECT_FALSE(load_usable_keys(folder_)) << "others would not know this program";
}

TEST_F(KeyFiles, AMachineThatMissedAChangeGetsTheKeysOfTheOthers) {
    ASSERT_TRUE(generate_key(folder_) && generate_key(folder_));
    ASSERT_TRUE(write_next_key(folder_, NextKey{7, 1, {}, {}}));
    const std::string other = root_ + "/other";
    const auto id = generate_key(other);
    const auto files = read_key_folder(other);
    ASSERT_TRUE(id && files);

    ASSERT_TRUE(write_key_folder(folder_, *files));
    const auto usable = load_usable_keys(folder_);
    ASSERT_TRUE(usable);
    EXPECT_EQ(usable->keys.ids(), std::vector<std::uint32_t>{*id});
    EXPECT_FALSE(usable->next) << "that change was another one";

    // Something is in the way, so the keys from before still count.
    KeyFolder more = *read_key_folder(folder_);
    more["00000009.key"] = more[key_id_text(*id) + ".key"];
    more["store-ca.pem"] = "text";
    std::filesystem::create_directory(folder_ + "/store-ca.pem");
    EXPECT_FALSE(write_key_folder(folder_, more));
    EXPECT_EQ(error(), "");
    EXPECT_EQ(load_keys(folder_)->ids(), std::vector<std::uint32_t>{*id});
}

TEST_F(KeyFiles, AFolderMeansTheSameHoweverItsFilesWereSaved) {
    const auto retired = generate_key(folder_);
    const auto used = generate_key(folder_);
    const auto coming = generate_key(folder_);
    ASSERT_TRUE(retired && used && coming && use_key(folder_, *used));
    const NextKey next{*coming, 7, {}, {*parse_endpoint("10.0.0.1:7747")}};
    ASSERT_TRUE(write_next_key(folder_, next));
    std::ofstream(folder_ + "/retired") << "retired " << key_id_text(*retired) << '\n';
    std::map<std::string, std::string> files;
    for (const auto& file : std::filesystem::directory_iterator(folder_)) {
        files[file.path()] = content_of(file.path());
    }

    for (const auto& [begin, line_end] : {std::pair("", "\r\n"),
                                          {"", " \t\n"},
                                          {"", "\r"},
                                          {"\xef\xbb\xbf", "\n"},
                                          {"# a\n ", "\n\n"}}) {
        for (const auto& [path, text] : files) {
            std::ofstream file(path);
            file << begin;
            for (const char letter : text) {
                file << (letter == '\n' ? line_end : std::string(1, letter));
            }
        }

        SCOPED_TRACE(testing::PrintToString(std::string(begin) + line_end));
        const auto usable = load_usable_keys(folder_);
        ASSERT_TRUE(usable) << usable.error().text;
        EXPECT_THAT(usable->keys.ids(), testing::UnorderedElementsAre(*used, *coming));
        EXPECT_EQ(usable->keys.id_in_use(), *used);
        EXPECT_EQ(usable->next, next);
    }
}

TEST_F(KeyFiles, ARunningMemberChecksTheRosterOnlyWhenItHasChanged) {
    ASSERT_TRUE(generate_key(folder_));
    ASSERT_TRUE(write_roster(folder_, {{"fir", {}}}));
    const auto intact = reload_usable_keys(folder_, "");
    ASSERT_TRUE(intact);
    EXPECT_FALSE(intact->roster);
    EXPECT_EQ(intact->roster_stamp, roster_stamp(folder_));

    std::ofstream(folder_ + "/roster", std::ios::app) << "half a li";

    EXPECT_FALSE(reload_usable_keys(folder_, intact->roster_stamp));
    EXPECT_TRUE(reload_usable_keys(folder_, roster_stamp(folder_))) << "it doesn't read the file";
}

TEST_F(KeyFiles, ALineThatIsNotUnderstoodIsAnError) {
    ASSERT_TRUE(generate_key(folder_));

    for (const auto& [name, text] : {std::pair("/retired", "ended 0123abcd\r\nretired 0123abc\r\n"),
                                     {"/retired", "\nretierd 0123abcd\n"},
                                     {"/next", "\nhalf"},
                                     {"/next", "0123abcd\ntrusted 10.0.0\n"},
                                     {"/next", "0123abcd\nbegan 12x\n"},
                                     {"/next", "0123abcd\ntrust 10.0.0.1:7747\n"},
                                     {"/roster", "00000000 - takes waits fir\n0123abcd oak\n"},
                                     {"/roster", "\n0123abcd 0123 takes waits fir\n"}}) {
        std::ofstream(folder_ + name) << text;
        EXPECT_FALSE(load_usable_keys(folder_)) << text;
        EXPECT_THAT(error(), HasSubstr("line 2 of " + folder_ + name)) << text;
        std::filesystem::remove(folder_ + name);
    }
}

TEST_F(KeyFiles, ARenamedKeyFileIsNamed) {
    const auto id = generate_key(folder_);
    ASSERT_TRUE(id);
    const auto expect_named = [&](const std::string& path) {
        std::filesystem::rename(file_of(*id), path);
        EXPECT_EQ(error(), "the key file " + path + " has the wrong name; rename it to " +
                               key_id_text(*id) + ".key");
        std::filesystem::rename(path, file_of(*id));
    };

    expect_named(folder_ + "/prod.key");
    expect_named(file_of(*id) + ".txt");
    expect_named(file_of(9));
    ASSERT_TRUE(generate_key(folder_) && generate_key(folder_));
    expect_named(folder_ + "/prod.key");
}

TEST_F(KeyFiles, ASoleKeyHidesNoMistakeAboutTheKeyInUse) {
    const auto other = generate_key(folder_);
    const auto used = generate_key(folder_);
    ASSERT_TRUE(other && used && use_key(folder_, *used));

    std::filesystem::rename(file_of(*used), folder_ + "/new.key");
    EXPECT_THAT(error(), HasSubstr("new.key has the wrong name"));

    std::filesystem::remove(folder_ + "/new.key");
    EXPECT_EQ(error(), "") << "no other key can be meant";

    std::ofstream(folder_ + "/in-use") << "the new one\n";
    EXPECT_THAT(error(), HasSubstr("line 1 of " + folder_ + "/in-use is damaged"));
}

TEST_F(KeyFiles, ErrorsSayWhatToDoAndNeverShowASecret) {
    EXPECT_THAT(error(), HasSubstr("memberctl keys generate " + folder_));
    const auto id = generate_key(folder_);
    ASSERT_TRUE(id);
    const std::string secret = content_of(file_of(*id)).substr(12, 40);
    ASSERT_TRUE(parse_secret(secret));

    std::ofstream(file_of(*id)) << "memberd-key " << secret << "x\n";

    EXPECT_THAT(error(), HasSubstr("is damaged"));
    EXPECT_THAT(error(), Not(AnyOf(HasSubstr(secret), HasSubstr(secret.substr(0, 8)))));
}

}  // namespace
}  // namespace memberd

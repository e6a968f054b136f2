// `memberctl keys rotate` with real agents: who is off, interrupted or in a hurry is never locked
// out.
#include <csignal>
#include <filesystem>
#include <fstream>
#include <set>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/addons/keys/files/rotation_files.hpp"
#include "membership/addons/keys/rotation/rotation_rules.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/program.hpp"

namespace memberd::tests {
namespace {

using ::testing::HasSubstr;

class KeyRotationTest : public ::testing::Test {
  protected:
    KeyRotationTest() {
        const auto id = generate_key(folder(0));
        old_ = id ? key_id_text(*id) : "";
        const auto files = read_key_folder(folder(0));
        for (int i = 0; i < cluster_.size(); ++i) {
            EXPECT_TRUE(files && write_key_folder(folder(i), *files));
            cluster_[i].more_arguments = {"--keys", folder(i)};
        }
    }

    std::string folder(int index) { return cluster_.directory() + "/keys" + std::to_string(index); }

    // The only key that all of these accept, or nothing if there are several.
    std::string common_key(const std::set<int>& agents) {
        std::set<std::string> keys;
        for (const int i : agents) {
            const Document answer = cluster_[i].ask("keys");
            if (!answer.is_object() || !answer["next"].is_null() ||
                answer["accepted"].size() != 1) {
                return "";
            }
            keys.insert(answer["in_use"].get<std::string>());
        }
        return keys.size() == 1 ? *keys.begin() : "";
    }

    bool all_use(const std::set<int>& agents, const std::string& id) {
        return std::ranges::all_of(agents, [&](int i) {
            const Document answer = cluster_[i].ask("keys");
            return answer.is_object() && answer["in_use"] == id;
        });
    }

    // All members have one key in the end, and it is a new one.
    void expect_new_key() {
        std::string key;
        EXPECT_TRUE(eventually(20s, [&] {
            key = common_key({0, 1, 2, 3});
            return !key.empty() && key != old_;
        })) << cluster_[0].ask("keys").dump(1);
        EXPECT_TRUE(cluster_.expect_all_alive(20s));
        for (int i = 0; i < cluster_.size(); ++i) {
            const auto files = load_usable_keys(folder(i));
            ASSERT_TRUE(files);
            EXPECT_EQ(key_id_text(files->keys.id_in_use()), key) << "the next start needs it";
            EXPECT_FALSE(files->next);
        }
    }

    Finished rotate(int at,
                    const std::vector<std::string>& more = {},
                    const std::string& typed = "") {
        ProgramSetup setup;
        setup.command = {program_path("memberctl"), "--runtime-dir", cluster_[at].runtime_dir(),
                         "keys", "rotate"};
        setup.command.append_range(more);
        setup.input = typed;
        return run_program(setup);
    }

    bool have_saved_rosters(const std::set<int>& agents) {
        return eventually(20s, [&] {
            return std::ranges::all_of(agents, [this](int i) {
                const auto roster = read_roster(folder(i));
                return roster && roster->value_or(Roster()).size() == 4;
            });
        });
    }

    bool have_one_new_key(const std::set<int>& agents) {
        return eventually(30s, [&] {
            const std::string key = common_key(agents);
            return !key.empty() && key != old_;
        });
    }

    TestCluster cluster_{4};
    std::string old_;
};

TEST_F(KeyRotationTest, AMemberThatWasOffGetsTheNewKeyWhenItComesBack) {
    ASSERT_TRUE(cluster_.start_all());
    EventLog log(cluster_[0].runtime_dir());
    EXPECT_EQ(cluster_[3].terminate(), 0);
    ASSERT_TRUE(cluster_.expect_everywhere({0, 1, 2}, "a3", "left", 10s));

    const std::string id = cluster_[1].ask("keys_rotate")["next"]["id"];
    EXPECT_TRUE(eventually(20s, [&] { return all_use({0, 1, 2}, id); }));
    EXPECT_TRUE(eventually(10s, [&] {
        return cluster_[0].ask("keys")["next"]["missing"] == Document::array({"a3"});
    }));
    EXPECT_EQ(cluster_[2].ask("keys_rotate")["next"]["id"], id) << "there is no second change";
    ASSERT_TRUE(cluster_[3].start());

    expect_new_key();
    EXPECT_TRUE(all_use({0, 1, 2, 3}, id));
    EXPECT_EQ(log.count(EventType::Dead), 0);
}

// Takes 7 s.
TEST_F(KeyRotationTest, AMachineThatWasShutDownHoursBeforeIsNamedAndGetsTheNewKey) {
    const std::string sign = cluster_.directory() + "/two-hours-later";
    for (int i = 0; i < cluster_.size(); ++i) {
        cluster_[i].before = "export MEMBERD_CLOCK_AHEAD=" + sign +
                             " LD_PRELOAD=" + program_path("../tests/libclock_ahead.so");
    }
    ASSERT_TRUE(cluster_.start_all());
    EXPECT_EQ(cluster_[3].terminate(), 0);
    ASSERT_TRUE(cluster_.expect_everywhere({0, 1, 2}, "a3", "left", 10s));
    std::ofstream(sign).flush();
    ASSERT_TRUE(cluster_.expect_everywhere({0, 1, 2}, "a3", "", 60s));
    ASSERT_TRUE(cluster_.expect_everywhere({0}, "a1", "alive", 30s));
    ASSERT_TRUE(cluster_.expect_everywhere({0}, "a2", "alive", 30s));

    const Finished done = rotate(0);
    EXPECT_EQ(done.exit_code, 0) << done.err;
    EXPECT_THAT(done.out, HasSubstr("a3 is off, and gets it"));
    ASSERT_TRUE(cluster_[3].start());

    expect_new_key();
}

// Takes 7 s.
TEST_F(KeyRotationTest, AReinstalledMachineDoesNotEndTheWaitForOneThatIsOff) {
    ASSERT_TRUE(cluster_.start_all());
    cluster_[3].kill();
    ASSERT_TRUE(cluster_.expect_everywhere({0, 1, 2}, "a3", "dead", 30s));
    const std::string id = cluster_[0].ask("keys_rotate")["next"]["id"];
    ASSERT_TRUE(eventually(20s, [&] { return all_use({0, 1, 2}, id); }));

    // An invitation brings only the new key now.
    EXPECT_EQ(cluster_[2].terminate(), 0);
    std::filesystem::remove_all(cluster_[2].data_dir());
    KeyFolder invited = *read_key_folder(folder(0));
    invited.erase(old_ + ".key");
    ASSERT_TRUE(write_key_folder(folder(2), invited));
    ASSERT_TRUE(cluster_[2].start());
    // Once a0 has saved what the new a2 accepts, it has taken a step with that knowledge.
    ASSERT_TRUE(eventually(30s, [&] {
        return read_roster(folder(0)).value().value_or(Roster())["a2"].accepted.size() == 1;
    }));
    EXPECT_EQ(cluster_[0].ask("keys")["next"]["missing"], Document::array({"a3"}));
    ASSERT_TRUE(cluster_[3].start());

    expect_new_key();
}

// Takes 11 s.
TEST_F(KeyRotationTest, ALeakedKeyIsRetiredAlthoughATrustedMemberDies) {
    ASSERT_TRUE(cluster_[0].start() && cluster_[1].start());
    ASSERT_TRUE(cluster_.expect_everywhere({0}, "a1", "alive", 10s));
    // a0 must still list it as alive, so no program is started for the request.
    cluster_[1].process().signal(SIGSTOP);
    ASSERT_TRUE(cluster_[0].ask("keys_rotate", {{"trusted", {"a0", "a1"}}}).is_object());
    cluster_[1].kill();

    EXPECT_TRUE(have_one_new_key({0}));
    const Document answer = cluster_[0].ask("keys");
    EXPECT_EQ(answer["retired"], Document::array({old_}));
    EXPECT_THAT(run_memberctl({"--runtime-dir", cluster_[0].runtime_dir(), "keys", "list"}).out,
                HasSubstr("a1 may still accept a retired key"));
    ASSERT_TRUE(cluster_[2].start());
    EXPECT_TRUE(eventually(
        20s, [&] { return cluster_[2].log().find("accepts no key") != std::string::npos; }));
    EXPECT_EQ(cluster_[0].state_of("a2"), "");
}

TEST_F(KeyRotationTest, ARetiredKeyStaysRetiredWhenItsFileIsRestored) {
    ASSERT_TRUE(cluster_[0].start());
    const Finished done = rotate(0, {"--leaked"}, "yes\n");
    ASSERT_EQ(done.exit_code, 0) << done.err;
    const std::string id = common_key({0});
    ASSERT_NE(id, old_);

    EXPECT_EQ(cluster_[0].terminate(), 0);
    const KeyFolder backup = *read_key_folder(folder(1));
    for (const auto& [name, text] : backup) {
        ASSERT_TRUE(write_key_file(folder(0) + '/' + name, text));
    }
    ASSERT_TRUE(cluster_[0].start());

    EXPECT_EQ(common_key({0}), id);
    EXPECT_THAT(cluster_[0].ask("keys")["error"].dump(), HasSubstr(old_ + ".key"));
}

// Takes 7 s.
TEST_F(KeyRotationTest, AForgetOnOneMemberEndsTheWaitOnAllAlsoAfterTheirRestart) {
    ASSERT_TRUE(cluster_.start_all());
    ASSERT_TRUE(have_saved_rosters({0, 1, 2}));
    for (const int i : {3, 2, 1, 0}) {
        EXPECT_EQ(cluster_[i].terminate(), 0);
    }
    ASSERT_TRUE(cluster_[0].start() && cluster_[1].start() && cluster_[2].start());
    const std::string id = cluster_[0].ask("keys_rotate")["next"]["id"];
    ASSERT_TRUE(eventually(30s, [&] { return all_use({0, 1, 2}, id); }));
    EXPECT_EQ(cluster_[1].state_of("a3"), "");
    EXPECT_EQ(cluster_[1].ask("keys")["next"]["missing"], Document::array({"a3"}));

    ASSERT_TRUE(cluster_[1].ask("forget", {{"name", "a3"}}).is_object());

    EXPECT_TRUE(have_one_new_key({0, 1, 2}));
}

TEST_F(KeyRotationTest, AMachineWithACopiedFolderWaitsForTheMachineThatItIsFrom) {
    ASSERT_TRUE(cluster_[0].start());
    ASSERT_TRUE(eventually(20s, [&] { return read_roster(folder(0)).value().has_value(); }));
    EXPECT_EQ(cluster_[0].terminate(), 0);
    std::filesystem::remove_all(folder(1));
    std::filesystem::copy(folder(0), folder(1));
    ASSERT_TRUE(cluster_[1].start());

    ASSERT_EQ(cluster_[1].ask("keys_rotate")["next"]["missing"], Document::array({"a0"}));
    ASSERT_TRUE(cluster_[0].start());

    EXPECT_TRUE(have_one_new_key({0, 1}));
}

// Takes 10 s.
TEST_F(KeyRotationTest, AMemberDropsALeakedKeyThatAnotherHasRetiredInTheirCommonFolder) {
    cluster_[1].more_arguments = {"--keys", folder(0)};
    ASSERT_TRUE(cluster_[0].start() && cluster_[1].start());

    ASSERT_TRUE(cluster_[0].ask("keys_rotate", {{"trusted", Document::array({"a0"})}}).is_object());

    EXPECT_TRUE(have_one_new_key({0, 1}));
}

// The folder is one that 0.4.0 has saved while birch was missing.
// Takes 10 s.
TEST_F(KeyRotationTest, ARotationOf040GoesOnAndEndsWithItsGracePeriod) {
    const std::string saved = source_path("tests/compat/data/released/0.4.0/keys");
    ASSERT_TRUE(write_key_folder(folder(0), *read_key_folder(saved)));
    NextKey next = *read_next_key(saved).value();
    ASSERT_TRUE(write_key_file(folder(0) + "/next", *read_key_file(saved + "/next", 4096)));
    ASSERT_TRUE(cluster_[0].start());
    ASSERT_TRUE(eventually(20s, [&] { return all_use({0}, key_id_text(next.id)); }));
    EXPECT_EQ(cluster_[0].ask("keys")["next"]["missing"], Document::array({"birch"}));

    EXPECT_EQ(cluster_[0].terminate(), 0);
    next.waited = kRotationGrace;
    ASSERT_TRUE(write_next_key(folder(0), next));
    ASSERT_TRUE(cluster_[0].start());

    EXPECT_TRUE(eventually(30s, [&] { return common_key({0}) == key_id_text(next.id); }));
}

TEST_F(KeyRotationTest, TheChangeGoesOnWithoutTheMachineWhereItBegan) {
    ASSERT_TRUE(cluster_.start_all());

    const std::string id = cluster_[0].ask("keys_rotate")["next"]["id"];
    ASSERT_TRUE(eventually(10s, [&] { return cluster_[2].ask("keys")["next"].is_object(); }));
    cluster_[0].kill();
    EXPECT_TRUE(eventually(30s, [&] { return all_use({1, 2, 3}, id); }));
    ASSERT_TRUE(cluster_[0].start());

    expect_new_key();
}

TEST_F(KeyRotationTest, TwoPeopleAtOnceGetOneKey) {
    ASSERT_TRUE(cluster_.start_all());
    EventLog log(cluster_[0].runtime_dir());

    const std::string first = cluster_[0].ask("keys_rotate")["next"]["id"];
    const std::string second = cluster_[3].ask("keys_rotate")["next"]["id"];

    expect_new_key();
    EXPECT_THAT((std::set{first, second}), ::testing::Contains(common_key({0, 1, 2, 3})));
    EXPECT_EQ(log.count(EventType::Dead), 0);
}

TEST_F(KeyRotationTest, AfterALeakOnlyTrustedMembersStay) {
    ASSERT_TRUE(cluster_.start_all());

    const Document begun = cluster_[0].ask("keys_rotate", {{"trusted", {"a0", "a1", "a2"}}});
    ASSERT_TRUE(begun.is_object());

    EXPECT_TRUE(eventually(20s, [&] {
        const std::string key = common_key({0, 1, 2});
        return !key.empty() && key != old_;
    }));
    EXPECT_EQ(common_key({3}), old_);
    EXPECT_TRUE(cluster_.expect_everywhere({0, 1, 2}, "a3", "dead", 30s));
    EXPECT_TRUE(cluster_.expect_everywhere({0, 1}, "a2", "alive", 10s));
}

// Takes 20 s.
TEST_F(KeyRotationTest, AnAgentSaysThatItCouldNotStartAgain) {
    ASSERT_TRUE(cluster_[0].start());
    const std::string file = folder(0) + "/" + old_ + ".key";
    ASSERT_EQ(rename(file.c_str(), (file + ".away").c_str()), 0);

    const auto cause = [&] { return cluster_[0].ask("members")[0]["cause"].get<std::string>(); };
    EXPECT_TRUE(eventually(20s, [&] { return !cause().empty(); }));
    EXPECT_THAT(cause(), HasSubstr("could not start again"));
    EXPECT_THAT(cluster_[0].log(), HasSubstr("but could not start again"));
    EXPECT_TRUE(cluster_[0].ask("keys")["error"].is_string());

    ASSERT_EQ(rename((file + ".away").c_str(), file.c_str()), 0);
    EXPECT_TRUE(eventually(20s, [&] { return cluster_[0].ask("keys")["error"].is_null(); }));
    EXPECT_EQ(cause(), "");
}

}  // namespace
}  // namespace memberd::tests

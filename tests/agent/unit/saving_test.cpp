// When the agent saves a change, and what it answers if the disk fails.
#include "membership/agent/state/saving.hpp"

#include <cerrno>
#include <filesystem>
#include <poll.h>

#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

class SavingTest : public ::testing::Test {
  public:
    SavingTest() : directory(std::filesystem::temp_directory_path() / "memberd-saving-XXXXXX") {
        std::string name = directory.string();
        directory = mkdtemp(name.data());
    }

    ~SavingTest() override { std::filesystem::remove_all(directory); }

    SavingTest(const SavingTest&) = delete;
    SavingTest& operator=(const SavingTest&) = delete;

    // Ends a turn of the loop after a change, and waits for the disk.
    void save_change(Saving& saving) {
        rig.core.replies.reply_when_saved(rig.program, "done");
        saving.advance();
        pollfd readable{inbox->fd(), POLLIN, 0};
        poll(&readable, 1, -1);
        for (const Inbox::Message& message : inbox->pop_all()) {
            message();
        }
    }

    [[nodiscard]] std::shared_ptr<StateFile> state_file(const FileCalls& calls) const {
        return std::make_shared<StateFile>(directory,
                                           std::make_shared<SavedFiles>(rig.core.log, calls));
    }

    std::filesystem::path directory;
    tests::CoreRig rig;
    std::shared_ptr<Inbox> inbox = *Inbox::create();
};

TEST_F(SavingTest, AnswersOnceTheChangeIsOnTheDisk) {
    const auto file = state_file(system_file_calls());
    Saving saving(rig.core, inbox, file, "");
    rig.core.saved.overrides.tags["role"] = "db";

    save_change(saving);

    EXPECT_EQ(*rig.reply(), "done");
    const auto saved = file->load();
    ASSERT_TRUE(saved);
    EXPECT_EQ(*saved, rig.core.saved);
}

TEST_F(SavingTest, SaysThatAChangeCouldNotBeSavedAndTriesAgain) {
    bool is_full = true;
    FileCalls calls = system_file_calls();
    calls.fsync = [&is_full, fsync = calls.fsync](int fd) {
        errno = ENOSPC;
        return is_full ? -1 : fsync(fd);
    };
    Saving saving(rig.core, inbox, state_file(calls), "");

    save_change(saving);
    EXPECT_EQ(*rig.reply(), "not_saved");
    EXPECT_NE(saving.error(), "");
    EXPECT_NE(saving.next_deadline(), kNever);
    is_full = false;
    save_change(saving);

    EXPECT_EQ(*rig.reply(), "done");
    EXPECT_EQ(saving.error(), "");
}

// Others rely on the id. An agent that loses it in a restart must not have told it.
TEST_F(SavingTest, TellsTheIdOfTheDirectoryOnceItIsOnTheDisk) {
    bool is_full = true;
    FileCalls calls = system_file_calls();
    calls.fsync = [&is_full, fsync = calls.fsync](int fd) {
        errno = ENOSPC;
        return is_full ? -1 : fsync(fd);
    };
    const auto file = state_file(calls);
    rig.core.saved.id = 7;
    Saving saving(rig.core, inbox, file, "full");
    save_change(saving);
    EXPECT_EQ(rig.core.data_id, 0U);
    is_full = false;
    save_change(saving);
    EXPECT_EQ(rig.core.data_id, 7U);

    is_full = true;
    save_change(saving);
    EXPECT_EQ(rig.core.data_id, 7U) << "it is still there";
    rig.core.data_id = 0;
    const auto next = state_file(calls);
    EXPECT_EQ(next->load()->id, 7U);
    const Saving later(rig.core, inbox, next, "full");
    EXPECT_EQ(rig.core.data_id, 7U) << "also after a restart with a full disk";
}

TEST_F(SavingTest, WithoutADataDirectoryItAnswersAtOnce) {
    Saving saving(rig.core, inbox, nullptr, "");
    rig.core.replies.reply_when_saved(rig.program, "done");
    saving.advance();

    EXPECT_EQ(*rig.reply(), "done");
    EXPECT_EQ(saving.next_deadline(), kNever);
}

}  // namespace
}  // namespace memberd

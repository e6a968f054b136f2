// The thread that saves the agent's files, when the disk is slow or fails.
#include "membership/os/disk.hpp"

#include <atomic>
#include <future>
#include <memory>
#include <poll.h>
#include <vector>

#include <gtest/gtest.h>

#include "tests/support/unit/quiet_log.hpp"

namespace memberd {
namespace {

// Calls the messages that have arrived, as the agent's loop does, until `count` have come.
void serve(Inbox& inbox, int count) {
    while (count > 0) {
        pollfd readable{inbox.fd(), POLLIN, 0};
        poll(&readable, 1, -1);
        for (const Inbox::Message& message : inbox.pop_all()) {
            message();
            --count;
        }
    }
}

TEST(Disk, WritesOnlyTheLatestOfManySavesWhileTheDiskIsSlow) {
    auto inbox = Inbox::create();
    ASSERT_TRUE(inbox);
    Disk disk(*inbox, tests::quiet_log());
    std::promise<void> began;
    std::promise<void> may_end;
    std::vector<int> written;
    const auto note = [&written](int number) {
        return [&written, number](const Status&) { written.push_back(number); };
    };

    disk.save(
        "state",
        [&] {
            began.set_value();
            may_end.get_future().wait();
            return Status();
        },
        note(0));
    began.get_future().wait();
    for (int i = 1; i <= 100; ++i) {
        disk.save("state", [] { return Status(); }, note(i));
    }
    disk.save("other", [] { return Status(); }, note(1000));
    may_end.set_value();
    serve(**inbox, 3);

    EXPECT_EQ(written, (std::vector<int>{0, 100, 1000}));
}

TEST(Disk, TellsTheLoopWhyASaveFailed) {
    auto inbox = Inbox::create();
    ASSERT_TRUE(inbox);
    Disk disk(*inbox, tests::quiet_log());
    std::string text;

    disk.save(
        "state", [] { return Status(Error{ErrorCode::System, "disk full"}); },
        [&text](const Status& saved) { text = saved ? "" : saved.error().text; });
    serve(**inbox, 1);

    EXPECT_EQ(text, "disk full");
}

TEST(Disk, TriesAgainUntilTheFileIsSaved) {
    auto inbox = Inbox::create();
    ASSERT_TRUE(inbox);
    Disk disk(*inbox, tests::quiet_log());
    std::vector<bool> attempts;
    disk.save(
        "state",
        [is_full = std::make_shared<std::atomic<bool>>(true)] {
            return is_full->exchange(false) ? Status(Error{ErrorCode::System, "disk full"})
                                            : Status();
        },
        [&attempts](const Status& saved) { attempts.push_back(saved.has_value()); });
    serve(**inbox, 1);
    disk.advance(disk.next_deadline() - std::chrono::milliseconds(1));
    EXPECT_EQ(attempts, std::vector<bool>{false});

    disk.advance(disk.next_deadline());
    serve(**inbox, 1);

    EXPECT_EQ(attempts, (std::vector<bool>{false, true}));
    EXPECT_EQ(disk.next_deadline(), kNever);
}

}  // namespace
}  // namespace memberd

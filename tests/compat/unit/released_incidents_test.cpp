// What any release has stored about churn, hung programs and other incidents opens, whole.
// released_test.cpp has the other formats.
#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>
#include <sstream>
#include <string>
#include <unistd.h>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/events.hpp"
#include "cli/commands/why_service.hpp"
#include "membership/addons/services/registry/registered_service.hpp"
#include "membership/agent/events/history.hpp"
#include "membership/agent/events/past_events.hpp"
#include "membership/agent/state/state_file.hpp"
#include "tests/compat/unit/released_files.hpp"
#include "tests/support/unit/quiet_log.hpp"

namespace memberd::released {
namespace {

Document events_in(const std::string& path) {
    std::istringstream lines(text_of(path));
    Document events = Document::array();
    for (std::string line; std::getline(lines, line);) {
        events.push_back(Document::parse(line));
    }
    return events;
}

// Opens a copy of the saved history, in which the file of churn has the name `churn_name`.
Document history_in(const std::string& saved,
                    const std::string& churn_name,
                    std::size_t events_max) {
    std::string folder = "/tmp/memberd-released-XXXXXX";
    EXPECT_NE(::mkdtemp(folder.data()), nullptr);
    std::filesystem::copy(saved + "/events.jsonl", folder);
    std::filesystem::copy(saved + "/churn.jsonl", folder + '/' + churn_name);
    History history(folder, events_max, tests::quiet_log());
    history.wait();
    Document events = Document::array();
    for (const auto& event : history.find("", events_max)) {
        events.push_back(*local::decode_document(event.bytes()));
    }
    std::filesystem::remove_all(folder);
    return events;
}

TEST(Released, ChurnOf0110IsReadWholeAndInItsPlaceAmongTheLastingEvents) {
    const Document answered = events_in(file_of("0.11.0", "churn/history.jsonl"));

    for (const char* name : {"churn.jsonl", "churn.1.jsonl"}) {
        const Document events = history_in(file_of("0.11.0", "churn"), name, History::kEventsMax);
        EXPECT_EQ(Document::diff(answered, events).dump(), "[]") << name;
    }
}

// A real answer with this mark has 10,000 events, so none is saved.
TEST(Released, DroppedChurnIsMarkedAs0110Does) {
    const std::size_t count = events_in(file_of("0.11.0", "churn/history.jsonl")).size();

    const Document events = history_in(file_of("0.11.0", "churn"), "churn.jsonl", count - 1);

    const auto mark = std::ranges::find_if(events, [](const Document& event) {
        return event.at("type") == "pruned" && event.contains("seq") && event.contains("time");
    });
    ASSERT_NE(mark, events.end());
    EXPECT_THAT(ctl::event_line(ctl::read_event(*mark), {}), testing::HasSubstr("churn"));
}

TEST(Released, ADeployOf0120IsReadWholeAndItsStartNamesItsDrain) {
    const std::string saved = file_of("0.12.0", "deploy");
    const Document answered = events_in(saved + "/history.jsonl");
    const Document& drain = answered.at(3);
    ASSERT_EQ(drain.at("instance").at("state"), "draining");
    EventPacker packer;

    const Document events = history_in(saved, "churn.jsonl", History::kEventsMax);
    const PastEvent start(events_in(saved + "/events.jsonl").back(), Retention::Lasting, packer);

    EXPECT_EQ(Document::diff(answered, events).dump(), "[]");
    EXPECT_EQ(start.drain_seq, drain.at("seq").get<std::uint64_t>());
}

TEST(Released, HangsThat0110HasSavedAreUnderstoodAndWrittenInTheSameWay) {
    const std::string text = text_of(file_of("0.11.0", "hung-services"));
    ASSERT_TRUE(can_restore_services(text));
    const ServiceOwner running = owner_with(::getpid());
    std::vector<std::string> services;
    for (Document saved : Document::parse(text)) {
        if (!saved.contains("service")) {
            continue;
        }
        SCOPED_TRACE(saved.dump());
        saved["pid"] = static_cast<std::uint64_t>(running.pid);
        saved["started"] = running.started;
        Moment now;
        now.at = Instant(Duration(saved.at("hang").at("since").get<std::int64_t>() + 1));

        const RegisteredService restored = RegisteredService::from_saved(now, saved).value();

        const std::string& service = services.emplace_back(restored.offered.service);
        EXPECT_EQ(restored.is_recoverable, service != "unsaved");
        EXPECT_EQ(restored.status.hang.has_lost_keys, service != "unsaved");
        EXPECT_EQ(restored.status.stopped_pid != 0, service == "stopped");
        const Document written = restored.saved(now, "ash");
        for (const auto& field : saved.at("hang").items()) {
            EXPECT_EQ(written.at("hang").at(field.key()), field.value()) << field.key();
        }
    }
    EXPECT_THAT(services, testing::UnorderedElementsAre("blocked", "stopped", "unsaved"));
}

TEST(Released, AStoppingInstanceAndTheTimeOfAFailedCheckComeBack) {
    const ServiceOwner running = owner_with(::getpid());
    for (const char* release : releases_since("0.14.0")) {
        SCOPED_TRACE(release);
        const std::string text = text_of(file_of(release, "key-loss-services"));
        ASSERT_TRUE(can_restore_services(text));
        std::map<std::string, InstanceStatus> restored;
        Instant failed_at;
        for (Document saved : Document::parse(text)) {
            if (!saved.contains("service")) {
                continue;
            }
            saved["pid"] = static_cast<std::uint64_t>(running.pid);
            saved["started"] = running.started;
            failed_at += Duration(saved.value("failing_since", std::int64_t{0}));
            Moment now;
            now.at = failed_at + std::chrono::seconds(1);
            const RegisteredService one = RegisteredService::from_saved(now, saved).value();
            restored.emplace(one.offered.service, one.status);
        }

        EXPECT_TRUE(restored.at("stopping").is_stopping);
        EXPECT_TRUE(restored.at("stopping").key_loss.has_lost_keys);
        EXPECT_TRUE(restored.at("failing").is_check_failing());
        EXPECT_EQ(restored.at("failing").key_loss.failing_since, failed_at);
        EXPECT_FALSE(restored.at("failing").key_loss.has_lost_keys) << "its hold time lasts";
    }
}

TEST(Released, SilentMembersAndReleasedSeedsAreReadFromTheFile) {
    const auto files = std::make_shared<SavedFiles>(tests::quiet_log());
    const auto at = [](int port) { return *parse_endpoint("127.0.0.1:" + std::to_string(port)); };
    for (const char* release : releases_since("0.14.0")) {
        SCOPED_TRACE(release);
        const std::string folder = file_of(release, "silent-members");
        SavedState without_data_dir;
        load_silence(*files, folder, without_data_dir);

        for (const SavedState& state :
             {StateFile(folder, files).load().value(), without_data_dir}) {
            EXPECT_EQ(state.stateful_peers, (std::map<std::string, StatefulPeer>{
                                                {"birch", {at(7748), {"game"}, true}},
                                                {"cedar", {at(7749), {"game"}, false}}}));
            EXPECT_THAT(state.released_seeds, testing::ElementsAre(at(7750), at(7760)));
            EXPECT_EQ(state.is_from_before_voters, std::string(release) == "0.14.0");
        }
    }
}

TEST(Released, TheReasonThat0110AnnouncesForTheEndOfATermIsRead) {
    const auto terms =
        ctl::terms_of("db", ctl::read_events(events_in(file_of("0.11.0", "events.jsonl"))));

    ASSERT_EQ(terms.size(), 1U);
    EXPECT_EQ(terms[0].member, "ash");
    EXPECT_EQ(terms[0].reason, "it was stopped by a signal");
}

}  // namespace
}  // namespace memberd::released

// The lines of the HTTP streams that follow the cluster or a service.
#include "membership/servers/http/event_stream.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

Event event_number(std::uint64_t seq) {
    Event event;
    event.seq = seq;
    event.type = EventType::Alive;
    event.member = sample_member("m" + std::to_string(seq), {});
    return event;
}

// The agent after event `seq`. It still has the events from `oldest` on.
Snapshot snapshot_after(std::uint64_t seq, std::uint64_t oldest) {
    Snapshot snapshot;
    snapshot.view = std::make_shared<const SharedView>(View(1, seq, "", {}));
    for (std::uint64_t i = oldest; i <= seq; ++i) {
        snapshot.events.push_back(std::make_shared<std::vector<Event>>(1, event_number(i)));
    }
    return snapshot;
}

std::vector<std::uint64_t> numbers_in(const std::string& lines) {
    std::vector<std::uint64_t> numbers;
    std::istringstream stream(lines);
    for (std::string line; std::getline(stream, line);) {
        numbers.push_back(Document::parse(line)["seq"]);
    }
    return numbers;
}

TEST(EventStream, ANewClientGetsTheWholeMembership) {
    EventStream stream;
    const SharedText first = stream.events_after(0, snapshot_after(7, 5));
    EXPECT_THAT(*first, StartsWith(R"({"type":"snapshot","epoch":1,"seq":7,)"));
    EXPECT_EQ(stream.events_after(0, snapshot_after(7, 5)), first) << "clients share the text";
}

TEST(EventStream, SendsWhatAClientHasNotSeen) {
    EventStream stream;
    const Snapshot now = snapshot_after(7, 5);
    EXPECT_EQ(numbers_in(*stream.events_after(4, now)), (std::vector<std::uint64_t>{5, 6, 7}));
    EXPECT_EQ(numbers_in(*stream.events_after(6, now)), (std::vector<std::uint64_t>{7}));
    EXPECT_EQ(*stream.events_after(7, now), "{\"type\":\"heartbeat\",\"seq\":7}\n");
    EXPECT_EQ(*stream.events_after(7, snapshot_after(8, 8)),
              json_line(to_document(event_number(8))));
}

TEST(EventStream, WhoHasMissedEventsGetsTheWholeMembershipAgain) {
    EventStream stream;
    EXPECT_THAT(*stream.events_after(3, snapshot_after(7, 5)), HasSubstr("\"snapshot\""));
    EXPECT_THAT(*stream.events_after(6, snapshot_after(7, 8)), HasSubstr("\"snapshot\""));
}

TEST(EventStream, TellsWhereAServiceIsReady) {
    EventStream stream;
    Snapshot snapshot;
    const auto show = [&](const std::vector<MemberInfo>& members) {
        snapshot.view = std::make_shared<const SharedView>(sample_view(members));
        return *EventStream().ready("web", snapshot);
    };
    using enum ServiceState;
    const MemberInfo well = sample_member("a", {sample_instance(1), sample_instance(2, Draining)});
    const MemberInfo suspect = sample_member("b", {sample_instance(3)}, MemberState::Suspect);

    EXPECT_THAT(show({well, suspect}), HasSubstr(R"("ready":["192.0.2.1:8001"]})"));
    EXPECT_THAT(show({suspect}), HasSubstr(R"("ready":["192.0.2.1:8003"]})"));
    EXPECT_THAT(show({}), HasSubstr(R"("ready":[]})"));
}

TEST(EventStream, AClientOfAServiceMarksItAsUsed) {
    const Snapshot snapshot = snapshot_after(7, 5);

    static_cast<void>(EventStream().ready("web", snapshot));

    EXPECT_EQ(snapshot.service_uses->take(), ServiceUses::Names{"web"});
}

TEST(EventStream, ANameCanNotPassForAnAddress) {
    Snapshot snapshot;
    snapshot.view = std::make_shared<const SharedView>(sample_view({}));
    const std::string line = *EventStream().ready(R"(","ready":["1.2.3.4:5"])", snapshot);
    EXPECT_EQ(line.substr(line.find("\"ready\":[")), "\"ready\":[]}\n");
}

}  // namespace
}  // namespace memberd

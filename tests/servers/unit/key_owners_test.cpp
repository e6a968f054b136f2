// /v1/owners. key_lookup_test.py compares its answers with those of memberctl.
#include "membership/servers/http/key_owners.hpp"

#include <memory>
#include <string>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

std::shared_ptr<const SharedView> view_of_names(std::initializer_list<const char*> names) {
    Members members;
    for (const char* name : names) {
        members.emplace(name, sample_member(name, {}));
    }
    return std::make_shared<const SharedView>(View(1, 1, "", std::move(members)));
}

Snapshot snapshot_of_names(std::initializer_list<const char*> names) {
    Snapshot snapshot;
    snapshot.view = view_of_names(names);
    snapshot.ring = members_ring(*snapshot.view, Ring());
    return snapshot;
}

HttpResponse ask_owners(Snapshot snapshot, const std::string& query) {
    static const auto rings =
        std::make_shared<RingCache>();  // No answer may depend on earlier ones.
    snapshot.rings = rings;
    HttpRequest request;
    EXPECT_TRUE(read_target("/v1/owners?" + query, request));
    return answer_key_owners(snapshot, request);
}

Document owners_answer(const Snapshot& snapshot, const std::string& query) {
    return Document::parse(*ask_owners(snapshot, query).body);
}

TEST(KeyOwners, AnswersForTheMembersOfTheViewWhileTheLoopsRingIsOld) {
    Snapshot snapshot = snapshot_of_names({"ash", "birch", "cedar"});
    snapshot.is_ring_old = true;

    snapshot.view = view_of_names({"ash", "elm"});
    const Document first = owners_answer(snapshot, "key=a&copies=3");
    const Document repeated = owners_answer(snapshot, "key=a&copies=3");
    snapshot.view = view_of_names({"fir"});
    const Document later = owners_answer(snapshot, "key=a&copies=3");

    EXPECT_EQ(first, owners_answer(snapshot_of_names({"ash", "elm"}), "key=a&copies=3"));
    EXPECT_EQ(repeated, first);
    EXPECT_EQ(later, owners_answer(snapshot_of_names({"fir"}), "key=a&copies=3"));
    EXPECT_NE(later, first);
}

TEST(RingCache, BuildsAServicesRingOnceForEachView) {
    const auto view_with = [](const char* name) {
        MemberInfo member = sample_member(name, {});
        member.services.emplace_back().service = "web";
        return std::make_shared<const SharedView>(View(1, 1, "", Members{{name, member}}));
    };
    const auto earlier = view_with("ash");
    const auto later = view_with("birch");
    RingCache cache;

    const Ring first = cache.of_service(earlier, "web");
    const Ring second = cache.of_service(earlier, "web");
    EXPECT_EQ(first.preference(0, 1).at(0), second.preference(0, 1).at(0));  // the same object

    for (const auto& view : {later, earlier}) {  // A snapshot may lag behind the socket's view.
        EXPECT_EQ(cache.of_service(view, "web").digest(), service_ring(*view, "web").digest());
    }
}

TEST(KeyOwners, AKeyHasNoOwnerOnAnEmptyRing) {
    EXPECT_EQ(owners_answer(snapshot_of_names({}), "key=a")["owners"].dump(), R"({"a":[]})");
}

// A script's unset variable must not turn a service's owners into members.
TEST(KeyOwners, AnEmptyServiceIsNotTheMembersRing) {
    const Snapshot snapshot = snapshot_of_names({"ash"});

    EXPECT_EQ(owners_answer(snapshot, "key=a")["owners"]["a"].size(), 1U);
    EXPECT_EQ(owners_answer(snapshot, "service=&key=a")["owners"]["a"].size(), 0U);
}

TEST(KeyOwners, RefusesAQuestionWithoutAKeyInUtf8) {
    for (const char* query : {"", "service=web", "key=%ff"}) {
        EXPECT_EQ(ask_owners(snapshot_of_names({"ash"}), query).status, 400) << query;
    }
}

}  // namespace
}  // namespace memberd

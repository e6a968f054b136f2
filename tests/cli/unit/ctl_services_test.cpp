// What `memberctl services` and `memberctl watch` say about services.
#include <gtest/gtest.h>

#include "cli/commands/services.hpp"
#include "cli/commands/watch.hpp"
#include "membership/member_info.hpp"
#include "tests/support/unit/ctl_documents.hpp"

namespace memberd::ctl {
namespace {

Document three_members() {
    Document ash = member_document("ash", "alive");
    ash["zone"] = "a";
    ash["services"] = Document::array(
        {instance_document("ash", "store", 5432), instance_document("ash", "web", 8080)});
    Document elm = member_document("elm", "suspect");
    elm["services"] = Document::array({instance_document("elm", "store", 5433)});
    elm["services"][0]["state"] = "draining";
    elm["services"][0]["reason"] = "deploy";
    Document oak = member_document("oak", "dead");
    oak["services"] = Document::array({instance_document("oak", "web", 8080)});
    return Document::array({ash, elm, oak});
}

TEST(CtlServices, TheInstancesOfLiveMembersAreListedByService) {
    const Document all = instances_of(three_members(), "");
    ASSERT_EQ(all.size(), 3U);
    EXPECT_EQ(all[0]["name"], "ash/store/1");
    EXPECT_EQ(all[0]["member"], "ash");
    EXPECT_EQ(all[0]["zone"], "a");
    EXPECT_EQ(all[1]["member_state"], "suspect");
    EXPECT_EQ(all[2]["name"], "ash/web/1");
    EXPECT_EQ(instances_of(three_members(), "web").size(), 1U);
    EXPECT_EQ(instances_of(three_members(), "nothing"), Document::array());
}

TEST(CtlServices, AMachineThatCannotStartAServiceIsNamedWithTheReason) {
    Document members = three_members();
    Document& instance = members[1]["services"][0];
    EXPECT_TRUE(failed_starts(members).empty());
    instance["state"] = "unhealthy";
    instance["reason"] = "it doesn't run: store.service has failed (exit-code): no disk";
    const std::vector<std::string> expected{
        "store doesn't run on elm: store.service has failed (exit-code): no disk"};
    EXPECT_EQ(failed_starts(members), expected);
    EXPECT_EQ(failed_starts(members, "store"), expected);
    EXPECT_TRUE(failed_starts(members, "web").empty());
    instance["state"] = "draining";
    instance["problem"] = instance["reason"];
    instance["reason"] = "maintenance";
    EXPECT_EQ(failed_starts(members), expected);
}

TEST(CtlServices, TheTableCountsWhatIsReadyAndWhatHasGone) {
    const MemberList members = three_members();
    const auto instances = shown_instances(members, "");
    EXPECT_EQ(services_text(instances, std::nullopt, {}),
              "SERVICE  READY  DRAINING  INSTANCES\n"
              "store    1      1         ash:5432 elm:5433\n"
              "web      1      0         ash:8080\n");

    // One instance ended, and one was lost with its member. A third ended, but is back.
    Document oak = member_document("oak", "alive");
    oak["services"] = Document::array({instance_document("oak", "web", 8080)});
    const Document history =
        Document::array({{{"type", "service"}, {"change", "started"}, {"member", oak}},
                         {{"type", "dead"}, {"member", member_document("oak", "dead")}},
                         {{"type", "service"},
                          {"change", "ended"},
                          {"member", member_document("elm", "alive")},
                          {"instance", instance_document("elm", "web", 8080)}},
                         {{"type", "service"},
                          {"change", "ended"},
                          {"member", member_document("ash", "alive")},
                          {"instance", instance_document("ash", "web", 8080)}}});
    EXPECT_EQ(services_text(instances, read_events(history), {}),
              "SERVICE  READY  DRAINING  GONE (1 h)  INSTANCES\n"
              "store    1      1         0           ash:5432 elm:5433\n"
              "web      1      0         2           ash:8080\n");
    EXPECT_EQ(services_text({}, std::nullopt, {}), "No service is registered.\n");
}

TEST(CtlServices, TheInstancesOfOneServiceHaveTheirAddressesAndReasons) {
    EXPECT_EQ(instances_text(shown_instances(three_members(), "store"), {}),
              "NAME         STATE     ADDRESS         ZONE  MEMBER   REASON\n"
              "ash/store/1  ready     127.0.0.1:5432  a     alive\n"
              "elm/store/1  draining  127.0.0.1:5433        suspect  deploy\n");
}

TEST(CtlServices, ADrainedInstanceThatIsUnhealthyTooHasBothReasons) {
    Document members = three_members();
    members[1]["services"][0]["problem"] = "its check fails";
    const std::string text = instances_text(shown_instances(members, "store"), {});
    EXPECT_NE(text.find("deploy; its check fails"), std::string::npos) << text;
}

TEST(CtlOnChange, MeasurementsAreNoChange) {
    MemberInfo ash;
    ash.name = "ash";
    ash.id = "00000000000000aa";
    ash.services = {{.service = "web", .port = 80, .reason = "", .tags = {}}};
    const Document before = present_document({{"ash", ash}}, "");
    ash.phi = 3.0;
    ash.rtt_ms = 1.0;
    const Document after = present_document({{"ash", ash}}, "");
    EXPECT_NE(before, after);
    EXPECT_EQ(without_measurements(before), without_measurements(after));

    EXPECT_EQ(present_document({{"ash", ash}}, "web")[0]["name"], "ash/web/1");
    EXPECT_EQ(present_document({{"ash", ash}}, "store"), Document::array());
}

}  // namespace
}  // namespace memberd::ctl

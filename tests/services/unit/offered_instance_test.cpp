// What a program tells the agent about an instance, and when.
#include "membership/offered_instance.hpp"

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Offer::Time kServedAt{1000s};

struct OfferRig {
    OfferRig() {
        instance.service = "web";
        instance.port = 8080;
    }

    // What is told now. Null: nothing.
    nlohmann::json told(Offer::Time now = kServedAt) {
        const auto line = instance.next_line(now);
        return line ? nlohmann::json::parse(*line) : nlohmann::json();
    }

    void serve() {
        ASSERT_EQ(told()["op"], "serve");
        ASSERT_TRUE(instance.take(R"({"ok":true,"number":3,"name":"ash/web/3","member":"ash"})"));
        ASSERT_TRUE(instance.is_settled());
    }

    OfferedInstance instance;
};

TEST(OfferedInstance, IsServedOnceAndThenOnlyItsStateIsTold) {
    OfferRig rig;
    rig.instance.tags = {{"version", "7"}};
    EXPECT_EQ(rig.told(),
              nlohmann::json::parse(R"({"op":"serve","service":"web","port":8080,"weight":1.0,
        "hold":0.0,"tags":{"version":"7"},"state":"ready","reason":""})"));
    ASSERT_TRUE(rig.instance.take(R"({"ok":true,"number":3})"));
    EXPECT_EQ(rig.told(), nlohmann::json());

    rig.instance.state = ServiceState::Unhealthy;
    rig.instance.reason = "its disk is full";

    EXPECT_EQ(rig.told(), nlohmann::json::parse(R"({"op":"set","service":"web","number":3,
        "state":"unhealthy","reason":"its disk is full"})"));
}

TEST(OfferedInstance, IsServedAgainWithItsNumberWhenAnythingElseChanges) {
    OfferRig rig;
    rig.serve();

    rig.instance.weight_milli = 500;

    const nlohmann::json line = rig.told();
    EXPECT_EQ(line["op"], "serve");
    EXPECT_EQ(line["number"], 3);
    EXPECT_EQ(line["weight"], 0.5);
}

TEST(OfferedInstance, IsServedAgainOnANewConnectionAndWhenTheAgentHasLostIt) {
    OfferRig rig;
    rig.serve();

    rig.instance.forget_told();
    rig.serve();
    rig.instance.state = ServiceState::Draining;
    ASSERT_EQ(rig.told()["op"], "set");
    EXPECT_FALSE(rig.instance.take(R"({"ok":false,"error":"there is no such instance"})"));

    const nlohmann::json line = rig.told();
    EXPECT_EQ(line["op"], "serve");
    EXPECT_EQ(line["state"], "draining");
}

TEST(OfferedInstance, IsReadyAgainAfterItsTimeWithoutAnotherLine) {
    OfferRig rig;
    rig.serve();
    rig.instance.state = ServiceState::Draining;
    rig.instance.until = kServedAt + 60s;
    EXPECT_EQ(rig.told()["for"], 60);
    ASSERT_TRUE(rig.instance.take(R"({"ok":true})"));

    EXPECT_EQ(rig.told(kServedAt + 60s), nlohmann::json());
    EXPECT_EQ(rig.instance.state, ServiceState::Ready);
}

TEST(OfferedInstance, TellsTheTimeLimitAgainAfterItWasServedAgain) {
    OfferRig rig;
    rig.serve();
    rig.instance.state = ServiceState::Draining;
    rig.instance.until = kServedAt + 60s;
    ASSERT_EQ(rig.told()["op"], "set");
    ASSERT_TRUE(rig.instance.take(R"({"ok":true})"));
    rig.instance.forget_told();

    EXPECT_EQ(rig.told()["op"], "serve");
    ASSERT_TRUE(rig.instance.take(R"({"ok":true,"number":3})"));
    EXPECT_EQ(rig.told(kServedAt + 20s)["for"], 40);
}

TEST(OfferedInstance, IsStoppedOnlyIfTheAgentMayListIt) {
    OfferRig rig;
    rig.instance.is_wanted = false;
    EXPECT_EQ(rig.told(), nlohmann::json());

    rig.instance.is_wanted = true;
    ASSERT_EQ(rig.told()["op"], "serve");  // The reply is lost.
    rig.instance.is_wanted = false;
    rig.instance.forget_told();

    EXPECT_EQ(rig.told(), nlohmann::json::parse(R"({"op":"stop","service":"web","number":1})"));
    ASSERT_TRUE(rig.instance.take(R"({"ok":false,"error":"there is no such instance"})"));
    EXPECT_TRUE(rig.instance.is_settled());
}

TEST(OfferedInstance, StaysUnlistedIfTheAgentShouldOnlyRememberIt) {
    OfferRig rig;
    rig.instance.only_if_known = true;
    rig.instance.state = ServiceState::Unhealthy;
    EXPECT_EQ(rig.told()["only_if_known"], true);
    ASSERT_TRUE(rig.instance.take(R"({"ok":false,"error":"there is no such instance"})"));
    EXPECT_EQ(rig.told(), nlohmann::json());

    rig.instance.only_if_known = false;
    rig.instance.state = ServiceState::Ready;

    EXPECT_EQ(rig.told()["op"], "serve");
}

}  // namespace
}  // namespace memberd

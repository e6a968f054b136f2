// What other members see of an instance: the rules of services/instance_status.hpp.
#include "membership/addons/services/registry/instance_status.hpp"

#include <algorithm>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/service.hpp"
#include "membership/addons/services/registry/key_loss.hpp"

namespace memberd {
namespace {

Endpoint at(const std::string& address) {
    return parse_endpoint(address).value();
}

class InstanceStatusTest : public testing::Test {
  protected:
    [[nodiscard]] ServiceInstance shown(const std::string& member = "192.0.2.1:7747") const {
        ServiceInstance offered;
        offered.service = "web";
        offered.port = 80;
        return shown_instance(offered, status, at(member));
    }

    InstanceStatus status;
};

TEST_F(InstanceStatusTest, OnlyTheOperatorEndsAnOperatorsDrain) {
    status.by_operator.set(ServiceState::Draining, "new disk");
    status.by_program.set(ServiceState::Unhealthy, "its check fails");
    EXPECT_EQ(shown().state, ServiceState::Draining);
    EXPECT_EQ(shown().reason, "new disk");
    EXPECT_EQ(shown().problem, "its check fails");

    status.by_program.set(ServiceState::Ready, "");
    EXPECT_EQ(shown().state, ServiceState::Draining);
    EXPECT_EQ(shown().problem, "");

    status.by_operator.set(ServiceState::Ready, "");
    EXPECT_EQ(shown().state, ServiceState::Ready);
}

TEST_F(InstanceStatusTest, TheEndOfADrainDoesNotMakeASickInstanceReady) {
    status.by_program.set(ServiceState::Unhealthy, "its check fails");
    status.by_operator.set(ServiceState::Draining, "", Instant(std::chrono::seconds(10)));
    EXPECT_FALSE(status.by_operator.expire(Instant(std::chrono::seconds(9))));
    EXPECT_TRUE(status.by_operator.expire(Instant(std::chrono::seconds(10))));
    EXPECT_EQ(shown().state, ServiceState::Unhealthy);
    EXPECT_EQ(shown().reason, "its check fails");
}

TEST_F(InstanceStatusTest, AProgramWithACheckIsReadyWhenThatHasPassed) {
    status.check.wanted = "/health";
    status.check.awaited_until = Instant(std::chrono::seconds(10));
    EXPECT_EQ(shown().reason, "it is starting: its check hasn't passed yet");
    status.check.problem = "";
    EXPECT_EQ(shown().state, ServiceState::Ready);
}

TEST_F(InstanceStatusTest, AFailingCheckIsTheReasonUnlessTheProgramHasSaidOne) {
    status.check.wanted = "/health";
    status.check.problem = "";
    EXPECT_EQ(shown().state, ServiceState::Ready);

    status.check.problem = "no answer";
    EXPECT_EQ(shown().state, ServiceState::Unhealthy);
    EXPECT_EQ(shown().reason, "its check fails: no answer");
    EXPECT_EQ(shown().weight_milli, kRingWeightMilliOne);

    status.key_loss.has_lost_keys = true;
    EXPECT_EQ(shown().weight_milli, 0U);
    status.by_program.set(ServiceState::Unhealthy, "no disk");
    EXPECT_EQ(shown().reason, "no disk");
}

TEST_F(InstanceStatusTest, ComplaintsOfOthersAreShownAndCountOnlyIfTheOperatorWantsIt) {
    status.complaints = "requests from ash and birch fail";
    EXPECT_EQ(shown().state, ServiceState::Ready);
    EXPECT_EQ(shown().reason, "");
    EXPECT_EQ(shown().problem, "requests from ash and birch fail");

    status.do_outlier_reports_count = true;
    EXPECT_EQ(shown().state, ServiceState::Unhealthy);
    EXPECT_EQ(shown().reason, "requests from ash and birch fail");
    EXPECT_EQ(shown().problem, "");
    status.by_program.set(ServiceState::Unhealthy, "no disk");
    EXPECT_EQ(shown().reason, "no disk");
}

TEST(GivesUpKeys, HalfOfTheInstancesKeepTheirsWhateverTheirChecksSay) {
    const auto losers = [](std::size_t all, std::size_t sick) {
        Members members;
        ServiceInstance instance;
        instance.service = "kv";
        std::vector<std::string> names;
        for (std::size_t i = 0; i < all; ++i) {
            MemberInfo member;
            member.name = std::string(1, static_cast<char>('a' + i));
            instance.state = i < sick ? ServiceState::Unhealthy : ServiceState::Ready;
            member.services = {instance};
            names.push_back(member.name);
            members.emplace(member.name, member);
        }
        const View view(1, 1, "", std::move(members));
        return std::count_if(
            names.begin(), names.begin() + static_cast<std::ptrdiff_t>(sick),
            [&](const std::string& name) { return gives_up_keys(view, name, instance); });
    };
    EXPECT_EQ(losers(1, 1), 0) << "nobody else could own them";
    EXPECT_EQ(losers(2, 1), 1);
    EXPECT_EQ(losers(2, 2), 1);
    EXPECT_EQ(losers(5, 2), 2);
    EXPECT_EQ(losers(5, 5), 2);
}

TEST_F(InstanceStatusTest, WhatWasSaidSurvivesBeingSaved) {
    status.by_operator.set(ServiceState::Draining, "new disk", Instant(std::chrono::seconds(10)));
    status.by_operator = RequestedState::from_saved({}, status.by_operator.saved({}));
    EXPECT_EQ(shown().reason, "new disk");
    EXPECT_EQ(status.by_operator.next_deadline(), Instant(std::chrono::seconds(10)));
    EXPECT_EQ(RequestedState::from_saved({}, "no map").next_deadline(), kNever);
}

TEST_F(InstanceStatusTest, TheAddressIsOneThatAnswersFromElsewhere) {
    EXPECT_EQ(shown().host, "") << "that of the member";
    status.listens = {at("127.0.0.1:80"), at("0.0.0.0:80")};
    EXPECT_EQ(shown().host, "");
    status.listens = {at("192.0.2.9:80"), at("192.0.2.1:80")};
    EXPECT_EQ(shown().host, "");
    status.listens = {at("127.0.0.1:80"), at("192.0.2.9:80")};
    EXPECT_EQ(shown().host, "192.0.2.9");
    status.listens = {at("[2001:db8::9]:80")};
    EXPECT_EQ(shown().host, "2001:db8::9");
    EXPECT_EQ(shown().state, ServiceState::Ready);
}

TEST_F(InstanceStatusTest, WhatListensOnlyOnLocalhostIsNotReadyForOtherMachines) {
    status.listens = {at("127.0.0.1:80"), at("[::1]:80")};
    EXPECT_EQ(shown().state, ServiceState::Unhealthy);
    EXPECT_EQ(shown().reason, "it listens only on localhost");
    EXPECT_EQ(shown().port, 0);
    EXPECT_EQ(shown("127.0.0.1:7747").state, ServiceState::Ready) << "the cluster is here too";
}

TEST_F(InstanceStatusTest, WhoeverRegistersItKnowsBetterThanTheKernelWhereItListens) {
    status.seen = {at("127.0.0.1:80")};
    EXPECT_EQ(shown().reason, "it listens only on localhost");
    status.listens = {at("0.0.0.0:80")};
    EXPECT_EQ(shown().state, ServiceState::Ready);
}

TEST_F(InstanceStatusTest, AMachineWithoutIpv6HearsThatTheProgramHasOnlyThat) {
    status.seen = {at("[::1]:80")};
    EXPECT_EQ(shown().reason, "it listens only on IPv6, where others can't reach it");
    EXPECT_EQ(shown("[2001:db8::1]:7747").reason, "it listens only on localhost");
}

TEST_F(InstanceStatusTest, OthersReadTheBeginningOfALongReason) {
    const std::string reason = "disk\tfull: " + std::string(60'000, 'x');
    status.by_operator.set(ServiceState::Draining, reason);
    status.by_program.set(ServiceState::Unhealthy, reason);
    EXPECT_EQ(shown().state, ServiceState::Draining);
    EXPECT_TRUE(is_valid(shown()));
    EXPECT_GT(shown().reason.size(), 120U);
    EXPECT_EQ(shown().reason.substr(0, 13), "disk full: xx");
    EXPECT_EQ(shown().problem.substr(0, 13), "disk full: xx");
}

}  // namespace
}  // namespace memberd

// A member's list of service instances takes changes in any order. Also the limits of an instance.
#include "gossip/members/service_list.hpp"

#include <gtest/gtest.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/service.hpp"

namespace memberd {
namespace {

NumberedInstance change(std::uint64_t number, std::uint32_t place, ServiceState state) {
    ServiceInstance instance;
    instance.service = "web";
    instance.number = place;
    instance.state = state;
    return {number, instance};
}

TEST(ServiceList, TakesChangesInAnyOrder) {
    ServiceList in_order;
    ServiceList mixed;
    in_order.begin_run(100);
    mixed.begin_run(100);
    const std::vector<NumberedInstance> changes{
        change(101, 1, ServiceState::Ready), change(102, 2, ServiceState::Ready),
        change(103, 1, ServiceState::Draining), change(104, 2, ServiceState::Ended)};
    for (const std::size_t i : {0U, 1U, 2U, 3U}) {
        EXPECT_TRUE(in_order.apply(changes[i]));
    }
    for (const std::size_t i : {3U, 2U, 0U, 1U, 2U}) {
        mixed.apply(changes[i]);
    }
    EXPECT_EQ(in_order.version(), 104U);
    EXPECT_EQ(mixed.version(), 104U);
    EXPECT_EQ(mixed.entries(), in_order.entries());
    ASSERT_EQ(mixed.instances().size(), 1U);
    EXPECT_EQ(mixed.instances()[0].state, ServiceState::Draining);
}

// Members that don't know it skip it, and pass the same bytes on.
TEST(ServiceList, WhatAnInstanceSaysAboutItsKeysIsAtTheEndOfItsDetails) {
    ServiceInstance keeper = change(1, 1, ServiceState::Ready).instance;
    const NumberedInstance without = numbered(7, keeper);
    EXPECT_TRUE(without.details.empty()) << "others are as short as before";
    keeper.keys = {4711, 4'294'967'295, 1, 3, 2, 30'000};
    ServiceInstance further = keeper;
    further.number = 2;
    further.keys.run = 4712;

    const NumberedInstance told = numbered(7, keeper, {further, without.instance});

    NumberedInstance heard;
    wire::Reader reader(told.details);
    ASSERT_TRUE(wire::read_details(reader, &heard));
    EXPECT_EQ(heard.instance.keys, keeper.keys);
    EXPECT_EQ(heard.more, told.more);
    EXPECT_EQ(heard.details, told.details);
}

TEST(ServiceList, TellsWhatHasChanged) {
    ServiceList before;
    before.begin_run(100);
    before.apply(change(101, 1, ServiceState::Ready));
    before.apply(change(102, 2, ServiceState::Ready));
    before.apply(change(103, 3, ServiceState::Ready));
    ServiceList list = before;
    EXPECT_TRUE(list.changes_since(before).empty());
    list.apply(change(104, 1, ServiceState::Ended));
    list.apply(change(105, 2, ServiceState::Draining));

    const std::vector<ServiceInstance> changes = list.changes_since(before);

    ASSERT_EQ(changes.size(), 2U);
    EXPECT_EQ(changes[0].number, 1U);
    EXPECT_EQ(changes[0].state, ServiceState::Ended);
    EXPECT_EQ(changes[1].number, 2U);
    EXPECT_EQ(changes[1].state, ServiceState::Draining);
}

TEST(ServiceList, DoesNotBringBackWhatHasEnded) {
    ServiceList list;
    list.begin_run(100);
    list.apply(change(102, 1, ServiceState::Ended));
    EXPECT_FALSE(list.apply(change(101, 1, ServiceState::Ready)));
    EXPECT_TRUE(list.instances().empty());
    EXPECT_EQ(list.version(), 102U);
    EXPECT_TRUE(list.entries().empty());
}

TEST(ServiceList, AMissingChangeKeepsTheVersionBack) {
    ServiceList list;
    list.begin_run(100);
    EXPECT_TRUE(list.apply(change(102, 1, ServiceState::Ready)));
    EXPECT_EQ(list.version(), 100U);

    // The whole list repairs that, and doesn't undo what is newer.
    EXPECT_TRUE(list.apply(101, {change(101, 2, ServiceState::Ready)}));
    EXPECT_EQ(list.version(), 102U);
    EXPECT_EQ(list.instances().size(), 2U);
    EXPECT_FALSE(list.apply(102, {}));
}

TEST(ServiceList, AnInstanceWithAHoldStaysAfterItsEnd) {
    ServiceList list;
    list.begin_run(100);
    NumberedInstance held = change(101, 1, ServiceState::Ended);
    held.instance.hold_ms = 5000;
    EXPECT_TRUE(list.apply(held));
    EXPECT_EQ(list.instances().size(), 1U);
    EXPECT_TRUE(list.apply(change(102, 1, ServiceState::Ended)));
    EXPECT_TRUE(list.instances().empty());
}

TEST(ServiceInstance, HasLimits) {
    ServiceInstance instance;
    EXPECT_FALSE(is_valid(instance)) << "without a name";
    instance.service = "web";
    EXPECT_TRUE(is_valid(instance));
    instance.service = "a/b";
    EXPECT_FALSE(is_valid(instance));
    instance.service = std::string(kServiceBytesMax, 'x');
    EXPECT_TRUE(is_valid(instance));
    instance.tags = {{"key", std::string(90, 'v')}};
    EXPECT_TRUE(is_valid(instance));
    instance.tags.clear();
    for (char key = 'a'; key < 'a' + 8; ++key) {
        instance.tags.emplace_back(std::string(1, key), std::string(511, 'v'));
    }
    EXPECT_TRUE(is_valid(instance)) << "4096 bytes";
    instance.tags.back().second += 'v';
    EXPECT_FALSE(is_valid(instance));
    instance.tags = {{"memberd.details", "00000001"}};
    EXPECT_FALSE(is_valid(instance)) << "members use this tag themselves";
    instance.tags = {{"b", ""}, {"a", ""}};
    EXPECT_FALSE(is_valid(instance)) << "tags out of order";
}

}  // namespace
}  // namespace memberd

// Where `memberctl setup` lets an agent listen. What depends on the kernel's routes is in
// tests/agent/system/network_test.py.
#include "cli/commands/setup_address.hpp"

#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace memberd::ctl {
namespace {

using testing::HasSubstr;

constexpr std::uint16_t kPort = 7747;

OwnAddress own(const std::string& address, std::uint32_t interface, bool is_lasting = true) {
    return {*parse_endpoint(address + ":1"), interface, 24, 0, is_lasting};
}

std::string chosen(const std::vector<OwnAddress>& machine, bool has_keys) {
    const auto found = address_to_listen_at({}, machine, has_keys, kPort);
    return found ? to_string(*found) : found.error().text;
}

TEST(SetupAddress, WithKeysOthersMayJoinOverAnyNetwork) {
    const std::vector<OwnAddress> cloud{own("203.0.113.11", 2), own("10.9.0.1", 3)};
    EXPECT_EQ(chosen(cloud, true), "0.0.0.0:7747");
    EXPECT_EQ(chosen({own("10.9.0.1", 2)}, true), "0.0.0.0:7747");
    EXPECT_EQ(chosen({own("[2001:db8::1]", 2)}, true), "[::]:7747");
}

TEST(SetupAddress, WithoutKeysItNeverListensOnTheInternetUnasked) {
    const std::vector<OwnAddress> cloud{own("203.0.113.11", 2), own("10.9.0.1", 3)};
    EXPECT_THAT(chosen(cloud, false), HasSubstr("--bind: 203.0.113.11, 10.9.0.1"));
    EXPECT_EQ(chosen({own("10.0.2.15", 2, false), own("10.9.0.1", 3)}, false), "0.0.0.0:7747");
}

TEST(SetupAddress, ASilentInviterWithOnlyPrivateAddressesMayNeedAdvertise) {
    std::vector<Endpoint> addresses{*parse_endpoint("10.0.2.15:7747")};
    EXPECT_THAT(silent_inviter_text(addresses), HasSubstr("--advertise"));

    addresses.push_back(*parse_endpoint("203.0.113.11:7747"));
    EXPECT_THAT(silent_inviter_text(addresses), HasSubstr("10.0.2.15:7747 or 203.0.113.11:7747"));
    EXPECT_THAT(silent_inviter_text(addresses), testing::Not(HasSubstr("--advertise")));
}

TEST(SetupAddress, WithOneNetworkItListensThere) {
    EXPECT_EQ(chosen({own("203.0.113.11", 2)}, false), "203.0.113.11:7747");
    EXPECT_EQ(chosen({own("10.9.0.1", 2), own("10.9.0.9", 2), own("[2001:db8::1]", 2)}, false),
              "10.9.0.1:7747");
    EXPECT_EQ(chosen({own("10.9.0.1", 2, false)}, false), "0.0.0.0:7747") << "it may change";
    EXPECT_THAT(chosen({own("169.254.1.1", 2)}, false), HasSubstr("no address"));
}

TEST(SetupAddress, PrivateNetworksAreNotTheInternet) {
    for (const char* const address : {"10.0.2.15:1", "172.17.0.1:1", "172.31.9.9:1",
                                      "192.168.1.1:1", "100.64.0.1:1", "[fd00::1]:1"}) {
        EXPECT_TRUE(is_private(*parse_endpoint(address))) << address;
    }
    for (const char* const address :
         {"203.0.113.1:1", "172.32.0.1:1", "192.169.0.1:1", "100.128.0.1:1", "[2001:db8::1]:1"}) {
        EXPECT_FALSE(is_private(*parse_endpoint(address))) << address;
    }
}

}  // namespace
}  // namespace memberd::ctl

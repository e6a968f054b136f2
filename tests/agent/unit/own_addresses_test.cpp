// Which of a machine's addresses others should use. The kernel's part is in
// tests/agent/system/network_test.py.
#include "membership/os/own_addresses.hpp"

#include <gtest/gtest.h>

namespace memberd {
namespace {

OwnAddress own(const std::string& address, int bits, int rank) {
    return {*parse_endpoint(address + ":1"), 2, bits, rank, true};
}

std::string text(const std::optional<Endpoint>& address) {
    return address ? to_string(*address) : "none";
}

TEST(OwnAddresses, ShareANetworkIfOneOfThemHasNone) {
    const OwnAddress ash = own("10.9.0.1", 23, 0);
    EXPECT_TRUE(ash.shares_network(own("10.9.1.7", 23, 0)));
    EXPECT_TRUE(ash.shares_network(own("10.9.1.7", 32, 0)));
    EXPECT_FALSE(ash.shares_network(own("10.9.2.1", 23, 0)));
    EXPECT_FALSE(ash.shares_network(own("[2001:db8::1]", 64, 0)));
    EXPECT_TRUE(own("[2001:db8::1]", 64, 0).shares_network(own("[2001:db8::2]", 128, 0)));
}

TEST(OwnAddresses, TheBetterOneIsInTheSameNetwork) {
    const std::vector<OwnAddress> all{own("10.8.0.1", 24, 0), own("10.9.0.1", 24, 1),
                                      own("10.9.0.9", 32, 2)};
    EXPECT_EQ(text(better_address(all[2].address, all)), "10.9.0.1:1");
    EXPECT_EQ(text(better_address(all[1].address, all)), "none");
    EXPECT_EQ(text(better_address(*parse_endpoint("10.9.0.7:1"), all)), "none") << "it is gone";
}

TEST(OwnAddresses, SomeAreOnlyForContainers) {
    for (const char* const name : {"docker0", "br-0123456789ab", "virbr1", "podman0"}) {
        EXPECT_TRUE(is_only_for_guests(std::string_view(name))) << name;
    }
    for (const char* const name : {"eth0", "br0", "br-lan", "br-ex", "cni0", "wg0", "docker"}) {
        EXPECT_FALSE(is_only_for_guests(std::string_view(name))) << name;
    }
}

TEST(OwnAddresses, AnAddedOneStaysAnAddedOne) {
    FirstRanks ranks;
    ranks.apply({own("10.9.0.1", 24, 1), own("10.9.0.9", 24, 2)});
    ranks.apply({own("10.9.0.9", 24, 1)});  // The machine loses its own address for a moment.

    const auto all = ranks.apply({own("10.9.0.9", 24, 1), own("10.9.0.1", 24, 2)});

    EXPECT_EQ(text(better_address(*parse_endpoint("10.9.0.9:7"), all)), "10.9.0.1:1");
}

}  // namespace
}  // namespace memberd

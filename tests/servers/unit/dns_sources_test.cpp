// How often the DNS server asks the kernel for the machine's addresses and routes.
#include "membership/servers/dns/dns_sources.hpp"

#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

TEST(DnsSources, AsksTheKernelOnceASecondAndNoticesAChange) {
    const auto ip = [](const std::string& text) { return parse_endpoint(text + ":1").value(); };
    OwnAddress own{ip("192.0.2.1"), 2, 24};
    int call_count = 0;
    const auto addresses = [&] {
        ++call_count;
        return std::vector{own};
    };
    const auto route = [&](const Endpoint&) {
        ++call_count;
        return own.address;
    };
    DnsSources sources({addresses, route});
    const auto source_at = [&](Duration time, const char* client) {
        const DnsSource source = sources.find(Instant(time), ip(client), ip("192.0.2.9")).value();
        return to_string(source.address) + "/" + std::to_string(source.network_bits);
    };

    EXPECT_EQ(source_at(0s, "127.0.0.1"), "192.0.2.1:1/24");
    own = {ip("192.0.2.2"), 2, 28};
    EXPECT_EQ(source_at(999ms, "127.0.0.1"), "192.0.2.1:1/24");
    EXPECT_EQ(source_at(999ms, "192.0.2.7"), "192.0.2.7:1/24");
    EXPECT_EQ(call_count, 2);

    EXPECT_EQ(source_at(1s, "127.0.0.1"), "192.0.2.2:1/28");
    EXPECT_EQ(source_at(1s, "192.0.2.7"), "192.0.2.7:1/28");
    EXPECT_EQ(call_count, 4);
}

}  // namespace
}  // namespace memberd

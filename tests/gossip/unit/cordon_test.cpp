// The bytes of a cordon, which of two cordons wins, and what programs see of a cordoned member.
#include "gossip/wire/cordon.hpp"

#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "gossip/wire/metadata.hpp"
#include "membership/member/core/cordoned_view.hpp"
#include "tests/support/unit/wire_samples.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

Cordon disk() {
    return {"cedar", "", 1797530762000, 1797537962, false, "alice on ash", "disk"};
}

Metadata ash() {
    Metadata metadata;
    metadata.name = "ash";
    metadata.instance = 1;
    metadata.endpoint = *parse_endpoint("127.0.0.1:7747");
    metadata.cordons = {disk()};
    return metadata;
}

// PROTOCOL.md has the same bytes.
TEST(Cordon, IsPartOfTheMetadataOfWhoeverAnnouncesIt) {
    std::vector<std::uint8_t> bytes;
    encode_metadata(ash(), bytes);
    EXPECT_EQ(tests::to_hex(bytes),
              "99a361736801c41200000000000000000000ffff7f0000011e43a0cd03e800c2909197a563656461"
              "72a0cf000001a2852ebb10ce6b2440aac2ac616c696365206f6e20617368a46469736b");
    EXPECT_EQ(decode_metadata(bytes), ash());
}

TEST(Cordon, ThatIsWrongIsNotAnnounced) {
    Metadata metadata = ash();
    metadata.cordons.front().reason = "two\nlines";
    EXPECT_FALSE(is_valid(metadata));
    metadata.cordons.front().reason = std::string(kCordonTextBytesMax + 1, 'x');
    EXPECT_FALSE(is_valid(metadata));
    metadata.cordons.front().reason.pop_back();
    EXPECT_TRUE(is_valid(metadata));
    metadata.cordons.resize(kCordonCountMax + 1, disk());
    EXPECT_FALSE(is_valid(metadata));
}

TEST(Cordon, WithTheSameNumberAsAnotherWinsOrLosesEverywhere) {
    Cordon over = disk();
    over.is_over = true;
    Cordon other = disk();
    other.by = "bob on oak";
    EXPECT_TRUE(is_newer(over, disk()) && !is_newer(disk(), over));
    EXPECT_TRUE(is_newer(other, disk()) && !is_newer(disk(), other));
    EXPECT_FALSE(is_newer(disk(), disk()));
}

TEST(Cordon, TakesKeysAndRequestsFromAMember) {
    MemberInfo cedar;
    cedar.name = "cedar";
    cedar.tags["maintenance"] = "kernel";
    cedar.services.resize(3);
    cedar.services[0].service = "web";
    cedar.services[1].service = "db";
    cedar.services[1].state = ServiceState::Unhealthy;
    cedar.services[1].reason = "its check fails";
    cedar.services[2].state = ServiceState::Ended;
    MemberInfo of_web = cedar;

    apply_cordons(cedar, {disk()});

    const std::string why = "disk; by alice on ash until 2026-12-17 20:06 UTC";
    EXPECT_EQ(cedar.weight_milli, 0U);
    EXPECT_EQ(cedar.health, Health::Draining);
    EXPECT_EQ(cedar.tags["maintenance"], "kernel; " + why);
    EXPECT_EQ(cedar.services[0].reason, "maintenance: " + why);
    EXPECT_EQ(cedar.services[1].problem, "its check fails");
    EXPECT_EQ(cedar.services[2].state, ServiceState::Ended);
    for (const ServiceInstance& instance : cedar.services) {
        EXPECT_EQ(instance.request_weight(), 0U);
    }

    Cordon web = disk();
    web.service = "web";
    apply_cordons(of_web, {web});
    EXPECT_EQ(of_web.health, Health::Ready);
    EXPECT_EQ(of_web.services[0].state, ServiceState::Draining);
    EXPECT_EQ(of_web.services[1].weight_milli, 1000U);
}

}  // namespace
}  // namespace memberd

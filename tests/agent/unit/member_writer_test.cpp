// The local API's quick ways to encode and decode give what nlohmann-json gives.
#include "membership/agent/api/member_writer.hpp"

#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd {
namespace {

MemberInfo member_with_all_fields() {
    ServiceInstance instance;
    instance.service = "web";
    instance.number = 2;
    instance.host = "::1";
    instance.port = 80;
    instance.state = ServiceState::Draining;
    instance.weight_milli = 1100;
    instance.requests_milli = 500;
    instance.hold_ms = 30'001;
    instance.reason = "deploy";
    instance.problem = "slow";
    instance.tags = {{"a", "1"}, {"b", ""}};
    instance.keys = {1, 2, 3, 4, 5, 6};
    MemberInfo member;
    member.name = "ash";
    member.id = hex16(7);
    member.address = "10.0.0.1:7747";
    member.state = MemberState::Suspect;
    member.generation = 1'790'000'000;
    member.incarnation = 300;
    member.zone = "west";
    member.weight_milli = 970;
    member.set_weight_milli = 2000;
    member.tags = {{"long", std::string(300, 'x')}};
    member.health = Health::Draining;
    member.services = {instance, ServiceInstance()};
    member.resting = {instance_name("ash", instance)};
    member.cause = "no answer";
    member.restarts = 3;
    member.phi = 0.25;
    member.rtt_ms = 0.123;
    member.since = "2026-01-02T02:56:48.000000Z";
    member.has_broken_link = true;
    return member;
}

TEST(MemberWriter, WritesTheBytesOfTheMembersDocument) {
    local::MessageBytes bytes;
    for (const MemberInfo& member : {MemberInfo(), member_with_all_fields()}) {
        MemberWriter().write(member, member, bytes);

        EXPECT_EQ(Document::from_msgpack(bytes), to_document(member));
        EXPECT_EQ(bytes, Document::to_msgpack(to_document(member)));
    }
}

TEST(MemberWriter, OmitsEachKeyThatAllMembersOrInstancesHave) {
    const MemberInfo member = member_with_all_fields();
    const Document whole = to_document(member);
    Document rest = whole;
    MemberWriter writer;
    local::MessageBytes bytes;
    for (const char* const key : {"keys", "services.keys", "services.rests", "services.", ""}) {
        EXPECT_FALSE(writer.omit(key)) << key;
    }

    for (const auto& entry : whole["services"][1].items()) {
        ASSERT_TRUE(writer.omit("services." + entry.key()));
        rest["services"][0].erase(entry.key());
        rest["services"][1].erase(entry.key());
        writer.write(member, member, bytes);
        EXPECT_EQ(bytes, Document::to_msgpack(rest)) << entry.key();
    }
    for (const auto& entry : whole.items()) {
        ASSERT_TRUE(writer.omit(entry.key()));
        rest.erase(entry.key());
        writer.write(member, member, bytes);
        EXPECT_EQ(bytes, Document::to_msgpack(rest)) << entry.key();
    }
}

TEST(MsgpackTree, HasTheValuesAndTypesOfEachForm) {
    Document all{true,
                 false,
                 nullptr,
                 -0.5,
                 1e300,
                 std::numeric_limits<std::int64_t>::min(),
                 std::string(70'000, 'x'),
                 to_document(member_with_all_fields())};
    for (unsigned bits = 0; bits < 63; ++bits) {
        all.push_back(std::uint64_t{2} << bits);
        all.push_back(-(std::int64_t{1} << bits));
    }
    // Long forms of short values, a number in a signed form, and a repeated key.
    const std::vector<local::MessageBytes> messages{
        Document::to_msgpack(all),
        {0xdd, 0, 0, 0, 1, 0xd9, 1, 'a'},
        {0xd1, 0xff, 5},
        {0xdf, 0, 0, 0, 3, 0xa1, 'k', 1, 0xa0, 2, 0xa1, 'k', 3}};

    for (const local::MessageBytes& bytes : messages) {
        const Result<Document> decoded = local::decode_document(bytes);
        ASSERT_TRUE(decoded);
        EXPECT_EQ(decoded->dump(), Document::from_msgpack(bytes).dump());
        EXPECT_EQ(decoded->type(), Document::from_msgpack(bytes).type());
    }
}

}  // namespace
}  // namespace memberd

// A new encryption key that members give each other: the engine passes it on.
#include <gtest/gtest.h>

#include "tests/support/unit/engine_rig.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;

TEST(EngineKey, GoesToALivingMemberAndIsHandedToTheAgentThere) {
    EngineRig rig;
    rig.add_many(3);
    rig.run_for(1s);
    rig.hear_gossip(rig.peer("p01"), {dead(rig.peer("p01"), {"p00", "p02"})});
    rig.forget_past();
    SharedKey key;
    key.secret.fill(7);
    key.began_ms = 42;
    key.missing = {"fir"};
    key.trusted = {*parse_endpoint("10.0.0.1:7747")};

    for (const char* name : {"p00", "p01", "self", "nobody"}) {
        rig.engine.send_key(rig.now, name, key, rig.out);
    }
    rig.collect();
    ASSERT_EQ(rig.count<NewKey>(), 1U);
    const Sent sent = *rig.all_sent<NewKey>(&rig.peer("p00")).at(0);
    EXPECT_EQ(sent.body<NewKey>().began_ms, 42U);

    for (const Peer& from : {rig.peer("p02"), rig.add_stranger("stranger")}) {
        std::vector<std::uint8_t> bytes;
        Encoder(bytes).message(rig.envelope_of(from), sent.body<NewKey>(), 0);
        rig.hear(std::move(bytes), 91);
    }
    ASSERT_EQ(rig.keys.size(), 1U);
    EXPECT_EQ(rig.keys[0].from, "p02");
    EXPECT_EQ(rig.keys[0].key.secret, key.secret);
    EXPECT_EQ(rig.keys[0].key.missing, key.missing);
    EXPECT_EQ(rig.keys[0].key.trusted, key.trusted);
}

}  // namespace
}  // namespace memberd::tests

// When the refusals of its seeds make a new agent exit.
#include "membership/member/bootstrap/refusals.hpp"

#include <gtest/gtest.h>

#include "gossip/wire/messages.hpp"
#include "tests/support/unit/start.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

const Endpoint kSelf = *parse_endpoint("127.0.0.1:1");
const Endpoint kPeerA = *parse_endpoint("127.0.0.1:2");
const Endpoint kPeerB = *parse_endpoint("127.0.0.1:3");
const std::vector<std::vector<Endpoint>> kSeeds{{kSelf}, {kPeerA}, {kPeerB}};

Notice refusal(const Endpoint& from, RefuseCode code) {
    Notice notice;
    notice.kind = NoticeKind::JoinRefused;
    notice.peer = from;
    notice.refusal = code;
    return notice;
}

TEST(Refusals, AreFinalWhenAllOtherSeedsHaveRefused) {
    const Notice from_a = refusal(kPeerA, RefuseCode::OtherCluster);
    const Notice from_b = refusal(kPeerB, RefuseCode::OtherCluster);
    Refusals refusals(kStart);

    EXPECT_FALSE(refusals.detect_final_refusal(kStart, from_a, kSeeds, kSelf));
    EXPECT_FALSE(refusals.detect_final_refusal(kStart, from_a, kSeeds, kSelf));
    EXPECT_TRUE(refusals.detect_final_refusal(kStart + 30s, from_b, kSeeds, kSelf));
}

TEST(Refusals, AreFinalAtOnceIfTheNameIsTakenButOnlyAtFirst) {
    const Notice taken = refusal(kPeerA, RefuseCode::NameTaken);

    EXPECT_TRUE(Refusals(kStart).detect_final_refusal(kStart + 30s, taken, kSeeds, kSelf));
    EXPECT_FALSE(Refusals(kStart).detect_final_refusal(kStart + 31s, taken, kSeeds, kSelf));
}

}  // namespace
}  // namespace memberd

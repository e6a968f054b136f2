// The words of the states in the lease store, which all versions share.
#include "membership/addons/leases/rules/lease_record.hpp"

#include <gtest/gtest.h>

namespace memberd::failover {
namespace {

TEST(StoredStates, OfALeaseHaveTheirReleasedWords) {
    EXPECT_EQ(parse_record("").state, RecordState::Absent);
    EXPECT_EQ(parse_record(kUnreservedRecord).state, RecordState::New);
    EXPECT_EQ(parse_record("new ash run-1").state, RecordState::New);
    EXPECT_EQ(parse_record("held ash run-1 3 7 -").state, RecordState::Held);
    EXPECT_EQ(parse_record("held ash run-1 0 7 +:0,+:1 stuck 12 why").state, RecordState::Stuck);
    EXPECT_EQ(parse_record("free ash").state, RecordState::Free);
    EXPECT_EQ(reserved_record("ash", "run-1"), "new ash run-1");
    EXPECT_EQ(free_record("ash"), "free ash");
}

TEST(StoredStates, OfAMoveAndAJobHaveTheirReleasedWords) {
    EXPECT_EQ(parse_move("").state, MoveState::Absent);
    EXPECT_EQ(parse_move("asked elm slot/000").state, MoveState::Asked);
    EXPECT_EQ(parse_move("ready elm slot/000").state, MoveState::Ready);
    EXPECT_EQ(to_text({MoveState::Refused, "elm", "slot/000"}), "refused elm slot/000");
    EXPECT_EQ(parse_job("").state, JobState::Absent);
    EXPECT_EQ(parse_job("began 17").state, JobState::Began);
    EXPECT_EQ(job_record(JobState::Done, 17), "done 17");
}

// 0.13.0 has left them in `orders` for its locks `orders:17` and `orders:18`.
TEST(StoredStates, OfOtherLocksAreNoHolderAndNoJobOfThisOne) {
    const Entries entries{{"", {"memberd 0.3 or later", 5}},
                          {"count", {"1+", 5}},
                          {"slot/+5f0c@7a+", {"held ash 5f0c@7a+ 0 1 +:0,+:1", 5}},
                          {"slot/000", {"new", 5}}};

    EXPECT_EQ(count_in(entries), "1");
    EXPECT_EQ(holders_in(entries), "");
    EXPECT_TRUE(parse_job("done 17 +").is_of_another);
    EXPECT_FALSE(parse_job("done 17").is_of_another);
}

TEST(StoredStates, OfALaterVersionAreUnknownAndKeepTheirWord) {
    const LeaseRecord lease = parse_record("parked ash");
    const MoveRequest move = parse_move("postponed elm slot/000 force");

    EXPECT_EQ(lease.state, RecordState::Unknown);
    EXPECT_EQ(to_text(lease), "parked ash");
    EXPECT_EQ(move.state, MoveState::Unknown);
    EXPECT_EQ(to_text(move), "postponed elm slot/000 force");
    EXPECT_EQ(parse_job("skipped 17").state, JobState::Unknown);
}

}  // namespace
}  // namespace memberd::failover

#include <membership/follow.hpp>

bool membership_follow() {
    memberd::Follow follow;
    memberd::Batch batch;
    follow.snapshot(memberd::View(1, 1, "", {}), batch);
    const bool has_all = batch.resynced && !follow.needs_snapshot();
    follow.doubt();
    return has_all && follow.needs_snapshot();
}

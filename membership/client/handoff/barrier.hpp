// How an instance waits for its peers to reach a step. A peer that doesn't reach it in time is
// late, and isn't awaited until its state changes. So a peer that stands still delays a round only
// once.
#pragma once

#include <string>

#include "membership/client/handoff/notice.hpp"
#include "membership/client/handoff/session_state.hpp"

namespace memberd::handoff {

// True if each peer has reached this step, or is late. The timeout for the next step begins only
// then, so a peer that merely waits for a third instance never times out.
bool pass_barrier(Time now, SessionState& session, Step step, Notices& notices);

// The same for one of the session's peers. This restarts no timeout.
bool await_peer(
    Time now, SessionState& session, const std::string& name, Step step, Notices& notices);

}  // namespace memberd::handoff

// How an instance finds out whether its state still counts, after an absence or a network
// partition. Until it knows, it must not flush or serve. Agreements ranks the histories, and
// README.md, "Whose state counts", has the rules.
#pragma once

#include "membership/client/handoff/agreements.hpp"
#include "membership/client/handoff/notice.hpp"
#include "membership/client/handoff/session_state.hpp"

namespace memberd::handoff {

// Adopts the peers' agreements in which this instance took part. False if the instance must discard
// its state, because a peer whose history prevails has agreed on a ring without it.
bool reconcile_agreements(Time now,
                          SessionState& session,
                          Agreements& agreements,
                          Notices& notices);

// After an absence, false until each peer has answered a new round, and so has compared histories,
// and discarded its state if stale. Then it ends the absence. It is also false while a peer that
// outranks this instance has yet to flush.
bool await_verification(Time now, SessionState& session, Agreements& agreements, Notices& notices);

// Drops outgoing keys unsaved: a flush could overwrite what their new owners have written since.
void drop_outgoing(SessionState& session, Notices& notices);

}  // namespace memberd::handoff

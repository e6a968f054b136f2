#include "membership/member/bootstrap/initial_sync.hpp"

#include <algorithm>
#include <utility>

namespace memberd {

InitialSync::InitialSync(AgentCore& core, const Bootstrap& bootstrap)
    : core_(core),
      bootstrap_(bootstrap) {
    core_.first_list = FirstList::Awaited;
    core_.engine.set_start_phase(core_.now, StartPhase::AwaitsSeeds);
}

// A table without live peers says nothing about the cluster that the seeds may lead to.
void InitialSync::begin_with_table() {
    if (core_.engine.awaits_peer()) {
        has_table_ = true;
        enter(InitialSyncState::Restored);
        core_.engine.set_start_phase(core_.now, StartPhase::Over);
    }
}

void InitialSync::advance() {
    if (state_ == InitialSyncState::Done) {
        return;
    }
    if (after_ring_) {
        if (core_.first_list == FirstList::Shown) {
            state_ = *std::exchange(after_ring_, std::nullopt);
        }
        return;
    }
    if (core_.first_list == FirstList::Awaited && core_.engine.list_progress().has_pages) {
        core_.first_list = FirstList::Arriving;
    }
    const Duration age = core_.now - core_.started.at;
    const std::uint64_t received =
        core_.recorder.view().members().size() + core_.engine.list_progress().records;
    if (received > received_ && !has_table_) {
        received_ = received;
        pending_for_ = std::min(age + kPendingMax, kOverdueMax);
    }
    if (finish_learning() || age >= kOverdueMax) {
        if (age >= kOverdueMax && state_ == InitialSyncState::Pending) {
            core_.log->warn("the member list is still arriving, so programs see only a part of it");
        }
        enter(InitialSyncState::Done);
        core_.engine.set_start_phase(core_.now, StartPhase::Over);
    } else if (age >= wait_limit()) {
        enter(InitialSyncState::Overdue);
    }
}

// Programs get answers in every state after Pending, so the ring must have all members by then.
void InitialSync::enter(InitialSyncState state) {
    if (core_.first_list == FirstList::Arriving) {
        core_.first_list = FirstList::NeedsRing;
        after_ring_ = state;
    } else {
        core_.first_list = FirstList::Shown;
        state_ = state;
    }
}

// Having joined is not enough: a large table arrives in several messages, and the peer may be
// starting too. The engine checks both. This member also waits a moment for each seed and saved
// peer that isn't in its list: that one may be booting too, and know members that the first peer
// doesn't.
bool InitialSync::finish_learning() {
    const bool has_joined = core_.engine.status(core_.now).joined;
    if (has_table_) {
        return has_joined;
    }
    if (!has_joined) {
        return bootstrap_.contacts() == Bootstrap::Contacts::AllMet;
    }
    learns_until_ = std::min(learns_until_, core_.now + kLearningMax);
    if (!core_.engine.list_progress().has_list) {
        return false;
    }
    const Bootstrap::Contacts contacts = bootstrap_.contacts();
    const bool has_waited = contacts == Bootstrap::Contacts::AllMet || core_.now >= learns_until_;
    core_.engine.set_start_phase(core_.now,
                                 has_waited && contacts != Bootstrap::Contacts::SomeSilent
                                     ? StartPhase::MetSeeds
                                     : StartPhase::AwaitsSeeds);
    return has_waited && core_.engine.list_progress().is_whole;
}

// A pause between two pages shows a bad link or a failed peer, and never the end of the list.
Duration InitialSync::wait_limit() const {
    return core_.engine.list_progress().lacks_pages ? kOverdueMax : pending_for_;
}

Instant InitialSync::next_deadline() const {
    if (after_ring_) {
        return core_.first_list == FirstList::Shown ? core_.now : kNever;
    }
    const Duration limit = is_waiting() ? wait_limit() : kOverdueMax;
    const Instant learnt = learns_until_ > core_.now ? learns_until_ : kNever;
    return state_ == InitialSyncState::Done ? kNever : std::min(learnt, core_.started.at + limit);
}

std::string_view to_string(InitialSyncState state) {
    switch (state) {
        case InitialSyncState::Pending:
            return "pending";
        case InitialSyncState::Restored:
            return "restored";
        case InitialSyncState::Overdue:
            return "overdue";
        case InitialSyncState::Done:
            break;
    }
    return "done";
}

}  // namespace memberd

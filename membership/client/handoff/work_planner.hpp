// Chooses the keys and the sources of the next callback, and records what that callback has done.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

#include "membership/client/handoff/session_state.hpp"
#include "membership/keys.hpp"

namespace memberd::handoff {

struct Config {
    std::size_t copies = 1;
    Milliseconds limit = KeepOptions().limit;
    bool has_give = false;
    bool has_take = false;
    bool is_guarded = false;  // It goes on without a silent peer only by a vote: see quorum.hpp.

    // True for a replica that must lose no write, and false for work items.
    [[nodiscard]] bool guards_copies() const { return is_guarded && has_take; }
};

struct Work {
    enum class Kind : std::uint8_t {
        Give,
        Take,    // `forget`, then `take`
        Retake,  // only `take`: the values in memory are the latest, and may be the only ones
        Forget,
    };

    Kind kind = Kind::Give;
    Keys keys;
};

bool is_any_due(const SessionState& session, Work::Kind kind);

class WorkPlanner {
  public:
    explicit WorkPlanner(const Config& config) : config_(config) {}

    // Leaves out the `held` keys. The session's moving ranges must not change until the work ends.
    std::optional<Work> begin_work(SessionState& session,
                                   Work::Kind kind,
                                   const std::vector<std::uint64_t>& held);
    void on_work_done(SessionState& session);
    void abandon(SessionState& session) const;

    void clear() { work_ranges_.clear(); }

  private:
    friend struct HandoffInspector;

    Keys::Sources choose_sources(SessionState& session);

    Config config_;
    Work::Kind work_kind_ = Work::Kind::Give;
    std::vector<std::size_t> work_ranges_;  // indexes in SessionState::moving
};

}  // namespace memberd::handoff

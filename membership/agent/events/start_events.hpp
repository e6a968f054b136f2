// Keeps the events of a start from filling the history.
//
// Each member that a starting agent learns is an event, and thousands of them would push out all
// that happened before the start. So the history gets only the first few hundred, and those of
// lease holders. It gets the event of any other member when that member first changes, because
// `memberctl why` compares a change with the state before it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "membership/member/core/shared_view.hpp"
#include "membership/view.hpp"

namespace memberd {

class StartEvents {
  public:
    static constexpr std::size_t kRecordedMax = 500;

    struct ForHistory {
        std::vector<Event> present;
        std::vector<Event> earlier;  // that were left out until now
    };

    // Call this with all events, in order. `members` are those after the last of them.
    ForHistory select(const std::vector<Event>& events, const SharedMembers& members);

    // The agent knows its cluster, so each further member is news.
    void end() { is_over_ = true; }

  private:
    struct LeftOut {
        std::uint64_t seq = 0;
        std::string time;
    };

    [[nodiscard]] bool is_learned(const Event& event) const;

    bool is_over_ = false;
    std::size_t learned_count_ = 0;
    SharedMembers before_;                     // as of the last call
    std::map<std::string, LeftOut> left_out_;  // by member
};

}  // namespace memberd

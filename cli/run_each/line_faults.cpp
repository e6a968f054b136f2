#include "cli/run_each/line_faults.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/msgpack.hpp"
#include "membership/config/words.hpp"

namespace memberd::failover {
namespace {

// The agent accepts a report of 64 KiB, in which JSON may double the size of these names.
constexpr std::size_t kNamedLinesBytesMax = 24'000;
constexpr std::size_t kNamedLineBytesMax = 200;
constexpr std::size_t kDifferingShown = 3;

}  // namespace

// The status screen inserts the machine's name before the colon.
std::string LineFaults::update(Instant now, const LineCondition& condition) {
    const bool is_file_wrong = !condition.has_file || !condition.differing.empty();
    file_is_late_at_ = is_file_wrong ? std::min(file_is_late_at_, now + kFileTakes) : kNever;
    std::size_t failing = 0;
    for (const auto& [end, lines] : condition.failing) {
        failing += lines.size();
    }
    if (!condition.obstacle.empty()) {
        return condition.obstacle;
    }
    if (condition.rests) {
        return "its work items all keep failing: it leaves them to other machines for now";
    }
    if (failing > 0) {
        return fmt::format("its work items keep failing: {} of the {} there", failing,
                           std::max(failing, condition.owned));
    }
    if (condition.owned > kLinesMax) {
        return fmt::format("its work items are too many: {} run nowhere until you add machines",
                           condition.owned - kLinesMax);
    }
    if (now < file_is_late_at_) {
        return "";
    }
    return condition.has_file ? "its file of work items differs: it is unlike that of " +
                                    few_of(condition.differing, kDifferingShown)
                              : "its file of work items can't be read";
}

Document details_of(const LineCondition& condition) {
    Document failing = Document::array();
    std::size_t bytes = 0;
    for (const auto& [end, lines] : condition.failing) {
        std::string names;
        std::size_t named = 0;
        for (; named < lines.size() && bytes + names.size() < kNamedLinesBytesMax; ++named) {
            names += (named == 0 ? "" : ", ") + wire::plain_text(lines[named], kNamedLineBytesMax);
        }
        bytes += names.size();
        failing.push_back({{"end", end}, {"names", names}, {"more", lines.size() - named}});
    }
    const auto limit = std::chrono::ceil<std::chrono::seconds>(condition.handoff_limit);
    return {{"failing", std::move(failing)},
            {"can_move", condition.can_move},
            {"limit_s", limit.count()}};
}

}  // namespace memberd::failover

#include "membership/agent/events/moved_shares.hpp"

#include <algorithm>
#include <optional>
#include <tuple>
#include <vector>

#include "membership/local_api/event_fields.hpp"

namespace memberd {
namespace {

constexpr std::size_t kTransfersMax = 16;

}  // namespace

void MovedShares::add(const Event& event) {
    for (const MovedRange& range : event.moved) {
        transfers_[{range.from, range.to}] += range.share();
    }
    is_truncated_ = is_truncated_ || event.truncated;
}

Document MovedShares::take_document(const Event& event) {
    using Transfer = std::pair<const Owners, double>;
    const auto all = std::exchange(transfers_, {});
    const bool is_truncated = std::exchange(is_truncated_, false);
    std::vector<const Transfer*> largest;
    double moved = 0.0;
    for (const Transfer& transfer : all) {
        largest.push_back(&transfer);
        moved += transfer.second;
    }
    // Keys may move between every pair of members, so sort only the largest of these transfers.
    const std::size_t count = std::min(largest.size(), kTransfersMax);
    std::partial_sort(largest.begin(), largest.begin() + static_cast<std::ptrdiff_t>(count),
                      largest.end(), [](const Transfer* a, const Transfer* b) {
                          return std::tie(a->second, a->first) > std::tie(b->second, b->first);
                      });
    largest.resize(count);
    MovedSummary keys{is_truncated ? std::nullopt : std::optional(std::min(moved, 1.0)), {}};
    for (const Transfer* transfer : largest) {
        keys.transfers.push_back({transfer->first.first, transfer->first.second, transfer->second});
    }
    Event summary;
    summary.seq = event.seq;
    summary.time = event.time;
    summary.type = event.type;
    summary.ring_digest = event.ring_digest;
    summary.truncated = is_truncated;
    summary.evens_shares = event.evens_shares;
    return local::document_of(keys, summary);
}

}  // namespace memberd

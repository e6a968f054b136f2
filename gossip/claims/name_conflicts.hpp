// Two members with the same name and generation may not know of each other. So a member that hears
// both claims sends both to each of them, and they decide which keeps the name (PROTOCOL.md, "Two
// members with one name").
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "gossip/core/core.hpp"

namespace memberd {

class NameConflicts {
  public:
    explicit NameConflicts(Core& core) : core_(core) {}

    // `update` conflicts with the record in `row`. Reports for each name are rate limited.
    void report(Row row, const Update& update) {
        const std::uint64_t key = core_.table.metadata(row).key;
        const Duration pause = core_.timing.membership.digest_settle;
        std::erase_if(reports_, [&](const Report& sent) { return core_.now - sent.at >= pause; });
        const bool is_reported =
            std::ranges::any_of(reports_, [key](const Report& sent) { return sent.key == key; });
        if (is_reported || reports_.size() >= kReportsMax) {
            return;
        }
        reports_.push_back({key, core_.now});
        std::vector<Endpoint> addresses;
        if (core_.table.is_live(row)) {
            addresses.push_back(core_.endpoint_of(row));
        }
        const auto metadata =
            update.metadata.empty() ? std::nullopt : decode_metadata(update.metadata);
        if (!is_gone(update.claim.state) && metadata &&
            (addresses.empty() || addresses.front() != metadata->endpoint)) {
            addresses.push_back(metadata->endpoint);
        }
        std::vector<std::uint8_t> both;
        Encoder(both).update(core_.update_of(row, true));
        Encoder(both).update(update);
        for (const Endpoint& address : addresses) {
            core_.outbox.request_with(address, Gossip{}, EncodedUpdates{both, 2});
        }
    }

  private:
    static constexpr std::size_t kReportsMax = 64;

    struct Report {
        std::uint64_t key = 0;  // the hash of the contested name
        Instant at;
    };

    Core& core_;
    std::vector<Report> reports_;  // the recent ones, for the rate limit
};

}  // namespace memberd

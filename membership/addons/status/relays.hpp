// Agents relay the declarations and crashes of absent members, which can't announce their own.
// Otherwise an agent that has restarted or joined since would compute a different status.
//
// One carrier for each item is enough. So an agent puts an item into its tags only after no other
// member has carried it for a while, and takes it out if a member with a lower name carries it too.
// The wait grows with the agent's rank for this item, so the number of agents that are due doubles
// every two seconds, and usually only the first one sends. A cluster without absent members relays
// nothing.
//
// No clock, socket, thread or file.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "detector/base/time.hpp"
#include "membership/document.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

class Relays {
  public:
    // The limit for all items that one member carries; the largest declaration fits.
    static constexpr std::size_t kBytesMax = 3900;
    // An agent waits at least this long before it relays, so that a mere restart causes no relay.
    static constexpr Duration kFirstWait = std::chrono::seconds(3);

    struct Item {  // NOLINT(bugprone-exception-escape): moving a Document doesn't throw
        Document document;
        bool is_urgent = false;  // No other agent knows the item, so it is relayed at once.
    };

    // Both by a key that identifies the item.
    using Wanted = std::map<std::string, Item>;
    using Carriers = std::map<std::string, std::string>;  // the lowest name, apart from this member

    explicit Relays(std::string self) : self_(std::move(self)) {}

    // The array of items that this member carries now. Call it once a second.
    Document choose(Instant now,
                    const Wanted& wanted,
                    const Carriers& carriers,
                    const SharedMembers& members);

  private:
    struct Waiting {
        Instant wanted_at;  // since when no other member carries it
        Instant due_at = kNever;
        bool is_carried = false;
    };

    [[nodiscard]] Duration wait_for(const std::string& key,
                                    const std::vector<std::uint64_t>& live) const;

    const std::string self_;
    std::map<std::string, Waiting> waiting_;
};

}  // namespace memberd

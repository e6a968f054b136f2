// Decides from the outlier reports of other members whether an instance of this machine is ejected
// in the whole cluster (PROTOCOL.md, "Complaints").
//
//     enough members report it at the same time --> it is ejected for 30 s
//     again within a minute                     --> for 60 s, and after that for 120 s
//
// The instance's member ignores reports that arrive during an ejection, because they concern
// earlier requests. Otherwise they could eject the instance again as soon as it is readmitted.
//
// This class has no clock, no socket and no thread.
#pragma once

#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <string>

#include "detector/base/time.hpp"

namespace memberd {

class OutlierVotes {
  public:
    struct InstanceKey {
        std::string service;
        std::uint32_t number = 0;

        auto operator<=>(const InstanceKey&) const = default;
    };

    // `member` reports that its requests to the instance fail. The report counts for `lasts`; 0
    // withdraws it.
    void on_vote(Instant now, const InstanceKey& key, const std::string& member, Duration lasts);

    // Ejects the instances that `needed` members report. Only a part of a service may be ejected at
    // a time: `may_be_ejected` says whether an instance may be, or stay, ejected.
    void advance(Instant now,
                 std::size_t needed,
                 const std::function<bool(const InstanceKey&, bool is_ejected)>& may_be_ejected);

    // "requests from ash, birch and cedar fail"; empty if the instance isn't ejected.
    [[nodiscard]] std::string reason(const InstanceKey& key) const;

    // Drops all reports about a service that the operator has declared ready.
    void forget(const std::string& service);

  private:
    struct Known {
        std::map<std::string, Instant> until;  // by member
        std::string reason;
        Instant ends = Instant::min();  // of the ejection; afterwards, of its backoff
        Duration length{};              // of the latest ejection
    };

    std::map<InstanceKey, Known> instances_;
};

}  // namespace memberd

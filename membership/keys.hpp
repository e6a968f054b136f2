// The keys that come to an instance of Cluster::keep(), or leave it. Part of the client package.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/base/abi.hpp"
#include "membership/instance.hpp"

namespace memberd {

// The incoming or outgoing keys of one handoff callback.
class Keys {
  public:
    // The hashes from `first` to `last`.
    struct Range {
        std::uint64_t first = 0;
        std::uint64_t last = 0;
    };

    using Sources = std::vector<std::pair<Instance, Keys>>;

    Keys() = default;

    // The ranges are sorted, and none overlaps another.
    explicit Keys(std::vector<Range> ranges) : ranges_(std::move(ranges)) {}

    Keys(std::vector<Range> ranges, Sources sources)
        : ranges_(std::move(ranges)),
          sources_(std::move(sources)) {}

    [[nodiscard]] MEMBERD_ABI bool contains(std::string_view key) const;

    // For KeepOptions::take: the instances that may have these keys, each with the keys to fetch
    // from it. A key that none of them has is new.
    [[nodiscard]] const Sources& sources() const MEMBERD_BORROWED { return sources_; }

  private:
    std::vector<Range> ranges_;
    Sources sources_;
};

}  // namespace memberd

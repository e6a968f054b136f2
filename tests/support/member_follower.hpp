// A program that knows the members and the owners of its keys only from subscribe_members().
#pragma once

#include <algorithm>
#include <map>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "membership/cluster.hpp"

namespace memberd::tests {

class MemberFollower {
  public:
    using Lines = std::vector<std::string>;

    void follow(Cluster& cluster) {
        for (int i = 0; i < 50; ++i) {
            owners_["user:" + std::to_string(i)] = "";
        }
        subscription_ =
            cluster.subscribe_members([this](const MemberChange& change) { apply(change); });
    }

    // The changes since the last call, such as "ash is dead".
    Lines take_lines() {
        const std::lock_guard lock(mutex_);
        return std::exchange(lines_, {});
    }

    bool has_line(const std::string& line) {
        const std::lock_guard lock(mutex_);
        return std::ranges::contains(lines_, line);
    }

    // True if the moves add up to owner(), and that agrees with a ring built from the view.
    bool agrees_with(const Cluster& cluster) {
        const Ring built = cluster.view().build_ring();
        const std::lock_guard lock(mutex_);
        return std::ranges::all_of(owners_, [&](const auto& each) {
            const RingMember* const owner = built.owner(ring_key_hash(each.first));
            return each.second == cluster.owner(each.first).name() &&
                   each.second == (owner == nullptr ? "" : owner->name);
        });
    }

  private:
    void apply(const MemberChange& change) {
        const std::lock_guard lock(mutex_);
        lines_.push_back(change.name + " is " + std::string(to_string(change.kind)));
        for (auto& [key, owner] : owners_) {
            if (const auto move = change.move_of(key)) {
                EXPECT_EQ(std::exchange(owner, move->to.name()), move->from.name()) << key;
            }
        }
    }

    std::mutex mutex_;
    Lines lines_;
    std::map<std::string, std::string> owners_;  // by key
    Subscription subscription_;                  // last, because its callback uses the other fields
};

}  // namespace memberd::tests

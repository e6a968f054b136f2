// Answers "may this be the smaller side of a partition?" (PARTITIONS.md, "Lost members").
//
// A partition makes many members die together, while crashes come one by one. The answer follows
// from the times of the deaths and starts, which gossip carries, so a newcomer can give it too. Its
// count may differ from its peers', because they have seen members join, and it reads their clocks.
// The cause of a death doesn't count: a firewall that rejects connections looks like ended agents.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <vector>

#include "membership/base/wall_time.hpp"
#include "membership/member/core/saved_state.hpp"
#include "membership/member/core/shared_view.hpp"

namespace memberd {

// The members of each group that was live together, has died within a minute, and is at least as
// large as the live members are now; the oldest death first. Empty unless this may be the smaller
// side, or one of two equal sides. `remembered` are further deaths, which count unless the view
// lists their members. While programs are told of a minority, all deaths count. O(1) while most
// members are live.
std::vector<LostMember> lost_members(const SharedView& view,
                                     WallTime now,
                                     std::vector<LostMember> remembered = {});

// Gossip carries neither unconfirmed nor expired records, so a newcomer on the smaller side may
// list no lost member. Each agent therefore announces in this tag how many it has long lost.
inline constexpr const char* kLostTag = "memberd-lost";

// The value of kLostTag, from the deaths that the agent has saved. Zero: no tag.
std::size_t count_long_lost(const SharedView& view,
                            WallTime now,
                            const std::vector<LostMember>& saved);

struct AnnouncedLoss {
    std::string by;
    std::size_t count = 0;
};

// The largest loss that a live member announces, if it isn't less than `least`. O(members).
std::optional<AnnouncedLoss> announced_loss(const SharedMembers& members, std::size_t least);

}  // namespace memberd

// Tells a member of a death that it has outbid without knowing of it, as by a restart beyond a
// partition. Its programs must hear that their keys were away (PROTOCOL.md, "Refuting").
//
// The death goes out in answer to the member's next requests. A connection that this member has
// opened may still be stuck from the partition, and would lose it. If the member is restarting, its
// next run gets the death.
//
// The survivor of a pair tells its missing peer in the same way, until the peer has refuted.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "gossip/core/core.hpp"

namespace memberd {

class OutbidDeaths {
  public:
    explicit OutbidDeaths(Core& core) : core_(core) {}

    void add(Row member, const Claim& death) { untold_[member] = {death, core_.now + kKeptFor}; }

    // This member now shows these as dead, without a claim. Of several peers it tells none: they
    // may be a majority that has kept contact, and must not drop its caches for one stray member.
    void add_missing(std::span<const Row> members) {
        if (members.size() == 1 && core_.table.live() == 2) {
            Claim death = core_.table.claim(members.front());
            death.state = MemberState::Dead;
            add(members.front(), death);
        }
    }

    // Call this before answering the request, so that an ack alone shows that no key was away.
    void on_request(Row sender, ReplyToken token) {
        const auto found = untold_.find(sender);
        if (found == untold_.end() || core_.table.profile(sender).restarting) {
            return;
        }
        std::vector<std::uint8_t> bytes;
        Encoder(bytes).update(update_of(sender, found->second.death));
        core_.outbox.reply(token, Gossip{}, {bytes, 1});
        const bool is_outbid =
            compare(core_.table.claim(sender), found->second.death) != Verdict::Newer;
        if (is_outbid && --found->second.answers_left == 0) {
            untold_.erase(found);
        }
    }

    // Call this before records are erased.
    void sweep() {
        for (auto& [member, untold] : untold_) {
            const bool is_away =
                core_.table.profile(member).restarting || core_.table[member].is_missing;
            untold.until = is_away ? core_.now + kKeptFor : untold.until;
        }
        std::erase_if(untold_, [this](const auto& entry) {
            return entry.second.until < core_.now || !core_.table.is_live(entry.first);
        });
    }

    // For the table of a restart.
    [[nodiscard]] std::vector<Update> untold() const {
        std::vector<Update> deaths;
        for (const auto& [member, entry] : untold_) {
            deaths.push_back(update_of(member, entry.death));
        }
        return deaths;
    }

  private:
    // A member pings each of its subjects several times within this time.
    static constexpr Duration kKeptFor = std::chrono::seconds(30);

    struct Untold {
        Claim death;
        Instant until;
        int answers_left = 2;
    };

    [[nodiscard]] Update update_of(Row member, const Claim& death) const {
        Update update;
        update.name = core_.name_of(member);
        update.claim = death;
        return update;
    }

    Core& core_;
    std::map<Row, Untold> untold_;
};

}  // namespace memberd

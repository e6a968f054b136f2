// The live members that have lately sent a message to this one, and since when each is connected.
#pragma once

#include <algorithm>
#include <vector>

#include "gossip/table/member_table.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd {

// Invariant: `all_` has at most one entry for each member. A full list ignores further members.
class RecentSenders {
  public:
    static constexpr Duration kKeptFor = std::chrono::seconds(15);

    struct Sender {
        Row member = kNoRow;
        ReplyToken token = kNoReplyToken;  // the connection on which its latest request came
        std::uint64_t ring_digest = 0;  // from its latest message, to show whether the rings agree
        Instant at;                     // when its latest message arrived
        Instant since;                  // when the first message on its present connection arrived
    };

    void note(Instant now, Row member, ReplyToken token, std::uint64_t ring_digest) {
        const Sender* known = find(now, member, token);
        const Sender sender{member, !is_request(token) && known != nullptr ? known->token : token,
                            ring_digest, now, known == nullptr ? now : known->since};
        std::erase_if(all_,
                      [&](const Sender& s) { return s.member == member || now - s.at > kKeptFor; });
        if (all_.size() < kCountMax) {
            all_.push_back(sender);
        }
    }

    // Null if the member has sent nothing within kKeptFor, or if `token` is a request's and the
    // member's latest request came on another connection.
    [[nodiscard]] const Sender* find(Instant now,
                                     Row member,
                                     ReplyToken token = kNoReplyToken) const {
        const auto found = std::ranges::find_if(all_, [&](const Sender& s) {
            return s.member == member &&
                   (!is_request(token) || !is_request(s.token) || s.token == token);
        });
        return found == all_.end() || now - found->at > kKeptFor ? nullptr : &*found;
    }

    [[nodiscard]] const std::vector<Sender>& all() const { return all_; }

  private:
    static constexpr std::size_t kCountMax = 256;

    std::vector<Sender> all_;
};

}  // namespace memberd

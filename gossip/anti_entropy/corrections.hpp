// When a message shows that its sender has stale records, this member answers with the newer
// claims. Otherwise the sender would go on spreading the old ones (PROTOCOL.md, "Correcting
// others").
#pragma once

#include <vector>

#include "gossip/anti_entropy/anti_entropy.hpp"
#include "gossip/claims/own_claim.hpp"
#include "gossip/core/core.hpp"
#include "gossip/table/recently_sent.hpp"

namespace memberd {

class Corrections {
  public:
    Corrections(Core& core, AntiEntropy& anti_entropy, StaleClaims& stale)
        : core_(core),
          anti_entropy_(anti_entropy),
          stale_(stale) {}

    // Call this after the message was handled. It corrects the stale claims of that message.
    void answer(const Message& message, ReplyToken token, Row sender);

  private:
    void send(const Message& message,
              ReplyToken token,
              Row sender,
              bool same_run,
              const std::vector<Row>& outdated);
    [[nodiscard]] bool detect_repetition(Row receiver, const std::vector<Row>& members);
    [[nodiscard]] bool is_left_to_peers(Row dead) const;

    Core& core_;
    AntiEntropy& anti_entropy_;
    StaleClaims& stale_;
    RecentlySent sent_;
};

}  // namespace memberd

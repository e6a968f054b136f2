// Asks other members what they have recorded about a suspected member, and answers such questions.
// So `memberctl why` works on every machine, also on one that has observed nothing itself.
//
// It keeps no state about a question, because the answers repeat its cookie. Only members get an
// answer, with at most kEvidenceCountMax entries.
// Rules: PROTOCOL.md, "Evidence".
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/time.hpp"
#include "gossip/core/core.hpp"
#include "gossip/table/member_table.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd {

class EvidenceExchange {
  public:
    explicit EvidenceExchange(Core& core) : core_(core) {}

    // See Engine::ask_evidence. O(n + entries of the recorder).
    std::vector<std::string> ask(std::string_view subject, std::uint64_t cookie);

    // `sender` is kNoRow if it is unknown. A member that is considered dead gets an answer too, so
    // that its operator can find out why it was removed.
    void on_evidence_request(const EvidenceRequest& request,
                             const RequiredSilence& required,
                             ReplyToken token,
                             Row sender);
    void on_evidence(const Evidence& evidence, Row sender);

  private:
    [[nodiscard]] std::vector<Row> sources(std::string_view subject) const;
    [[nodiscard]] std::vector<Row> named_in_own_evidence(std::string_view subject) const;
    [[nodiscard]] bool take_answer_quota();

    Core& core_;
    Instant second_began_ = Instant::min();  // the start of the rate limit's one-second window
    std::uint32_t answered_ = 0;             // the requests answered in that window
};

}  // namespace memberd

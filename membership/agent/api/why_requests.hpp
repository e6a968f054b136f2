// The request `why`: collects evidence about a member from this agent and from others.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "gossip/core/output.hpp"
#include "membership/agent/api/evidence_document.hpp"
#include "membership/agent/api/long_requests.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/pending.hpp"

namespace memberd {

class WhyRequests {
  public:
    // Both must outlive this object.
    WhyRequests(AgentCore& core, LongRequests& long_requests);

    void serve(const Requester& requester, const local::Request& request);
    void on_evidence(EvidenceReply reply);

    // Answers the requests that are complete or have timed out. Call this in each iteration.
    void advance();

    [[nodiscard]] Instant next_deadline() const { return questions_.next_deadline(); }

  private:
    struct Question {
        Requester requester;
        std::string name;
        std::vector<std::string> asked;
        std::vector<std::string> answered;
        std::vector<SourcedEvidence> evidence;  // from other members
        std::map<std::string, RequiredSilence> required{};
    };

    void answer(const Question& question);

    AgentCore& core_;
    LongRequests& long_requests_;
    Pending<Question> questions_;
};

}  // namespace memberd

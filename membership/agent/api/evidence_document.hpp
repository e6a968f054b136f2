// Builds the answer of the op `why` (LOCAL_API.md section 5): one timeline of the evidence that
// several members have recorded, each entry with a readable sentence.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/time.hpp"
#include "detector/timing.hpp"
#include "gossip/detection/incidents.hpp"
#include "gossip/members/member.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

struct WhyAnswer {
    std::string name;                  // the member that the question is about
    std::string agent;                 // the agent that answers; sentences call it "we"
    std::optional<MemberState> state;  // empty if the member is no longer listed
    std::string cause;                 // as the member list shows it
    std::vector<SourcedEvidence> evidence;
    std::vector<std::string> asked;     // other members that were asked for evidence
    std::vector<std::string> answered;  // those that answered in time
    std::map<std::string, RequiredSilence> required{};  // by the member that requires it
};

Document to_document(WhyAnswer answer, Instant now, WallTime wall);

// Describes one piece of evidence in a sentence. `agent` is the speaker, "we".
std::string evidence_text(const SourcedEvidence& evidence, std::string_view agent);

}  // namespace memberd

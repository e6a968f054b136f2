// Answers requests that only read, but can take long: on threads of their own.
//
// Many programs may ask for the members at the same time, for example after a failure. They all get
// the same answer, which is computed and encoded once.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "membership/addons/status/snapshot.hpp"
#include "membership/agent/api/long_answers.hpp"
#include "membership/member/core/core.hpp"
#include "membership/os/inbox.hpp"
#include "membership/os/worker.hpp"

namespace memberd {

class LongRequests {
  public:
    // `core` must outlive this object. `info` makes the answer of the request `info`, and `losses`
    // returns the services that have lost instances.
    LongRequests(AgentCore& core,
                 std::shared_ptr<Inbox> inbox,
                 std::function<Document()> info,
                 std::function<ServiceLosses()> losses);

    // The requests `overview`, `members`, `snapshot`, `ring`, `ring_lookup` and `ring_plan`.
    void serve(const Requester& requester, const local::Request& request);

    // Answers one requester on a thread of its own. The question must own everything that it uses.
    using Question = std::function<LongAnswer()>;
    void answer(const Requester& requester, Question question);

  private:
    // The requesters of an op whose answer is the same for all.
    struct Audience {
        std::vector<Requester> served;   // get the answer that is being computed
        std::vector<Requester> waiting;  // asked during that computation, so get the next answer
    };

    void serve_ring(const Requester& requester, const local::Request& request);
    void serve_members_of_service(const Requester& requester, const local::Request& request);
    void serve_overview_parts(const Requester& requester, const local::Request& request);
    [[nodiscard]] Question overview_question(OverviewParts parts);
    void begin_answer_to_all(const std::string& op);
    [[nodiscard]] Question question_of(const std::string& op);
    bool compute(Worker& worker,
                 std::vector<Requester> requesters,
                 Question question,
                 std::function<void()> done);

    AgentCore& core_;
    std::shared_ptr<Inbox> inbox_;  // shared with the other threads
    std::function<Document()> info_;
    std::function<ServiceLosses()> losses_;
    Worker overviews_;               // what many programs need, such as the list of members
    Worker questions_;               // all other requests, so that they don't delay the overviews
    std::size_t partial_count_ = 0;  // partial overviews in `overviews_`
    std::map<std::string, Audience> audiences_;  // by op
};

}  // namespace memberd

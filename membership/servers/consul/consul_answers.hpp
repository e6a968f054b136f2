// Caches the latest answer to each query of Consul's API, with its index.
//
// An index is the time in milliseconds at which the agent first computed the answer, or found it
// changed. So a restart of the agent doesn't make it smaller.
//
// After a change of the cluster, the agent recomputes only the affected answers: one, even if a
// client follows 500 services. A blocked query takes a few hundred bytes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/os/pace.hpp"
#include "membership/servers/consul/consul_catalog.hpp"
#include "membership/servers/consul/consul_questions.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {

// The Question::subject of /v1/.../service/web and /v1/.../node/ash.
std::string subject_of_service(std::string_view name);
std::string subject_of_node(std::string_view name);
// That of the lists of all nodes and of all services' names, which show no instance's health.
inline constexpr const char* kSubjectOfCatalog = "catalog";

// Use from one thread.
class Answers {
  public:
    Answers(std::string datacenter, std::string self);

    struct Answer {
        std::uint64_t index = 0;
        SharedText body;  // nullptr: the client has it already, and may wait
    };

    // `seen` is the index that the client knows, or 0. A new index exceeds it even if the clock was
    // set back since. With `must_answer`, there is always a body.
    Answer latest(const Question& question,
                  const Snapshot& snapshot,
                  std::uint64_t seen,
                  bool must_answer);

    // The size of the cached answers.
    [[nodiscard]] std::size_t body_bytes() const { return body_bytes_; }

  private:
    struct Entry {
        std::string subject;
        std::uint64_t index = 0;
        std::uint64_t digest = 0;  // of the answer
        bool is_current = false;   // `index` belongs to the cluster as it is now
        // Empty if it was dropped to bound the memory. An outdated one has parts for the next.
        AnswerText text;
        Instant used_at;
        // How often blocked queries have the answer made again: a few percent of a core. A lower
        // rate delays the news of a large service more.
        Pace pace{10e6, 10e6};
    };

    void follow(const Snapshot& snapshot);
    void follow_members(const Snapshot& snapshot);
    void forget_unused(Instant now);
    void keep(Entry& entry, AnswerText text);
    void drop_body(Entry& entry);

    Scope scope_;
    // When `scope_` was made. It is renewed each minute, so that dead members drop out in time.
    std::int64_t minute_ = 0;
    bool lacks_cluster_ = false;  // The answer about the leader depends on it.
    // The state from which the cached answers were made, to compare with the next snapshot.
    std::shared_ptr<const SharedView> view_ = std::make_shared<const SharedView>();
    std::shared_ptr<const LostServices> lost_services_ = std::make_shared<const LostServices>();
    ServiceIndex index_;                    // of those two
    std::map<std::string, Entry> entries_;  // by the text of the question
    std::size_t body_bytes_ = 0;
    Revisions revisions_;  // of the members in `view_`
    std::uint64_t last_revision_ = 0;
};

}  // namespace memberd::consul

// What is wrong in the cluster now, the worst first, and what runs where. `memberctl` prints it,
// the web page shows it, and /v1/status serves it. The agent computes the status from its own
// state, and asks no other member.
//
// A fault is a difference between the declarations (declarations.hpp) and what agents observe, and
// ends when the difference does. An instance that a program has registered itself has no
// declaration: its crash is a fault, but its orderly stop is not. A transition, such as a start or
// a move, is no fault for a bounded time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/document.hpp"
#include "membership/member/core/shared_view.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

// Members that cause no fault, and are only counted. A new kind of fault must make its member not
// plain: see status_counter.hpp.
struct PlainMembers {
    SharedMembers among;                         // all members, plain or not
    std::map<std::string, int> instance_counts;  // by service; has no zeros
};

struct StatusSources {
    SharedMembers members;
    const LostServices& lost;
    const MissingServices& unserved;  // services without a ready instance, and since when
    const Document& info;             // the answer of the op `info`
    Moment now;
    const Expectations* expected = nullptr;  // null: nothing is declared
    const PlainMembers* plain = nullptr;     // If set, `members` and the declarations lack these.
    const Silence* silence = nullptr;

    // For looking up a member that another one names.
    [[nodiscard]] const SharedMembers& all_members() const {
        return plain == nullptr ? members : plain->among;
    }

    [[nodiscard]] const Expectations& expectations() const;
    // For an absent member: it began a maintenance before it left, or an operator has cordoned it.
    [[nodiscard]] bool is_in_maintenance(const std::string& name,
                                         const Declaration& declaration) const;
    // True if the member is ephemeral and not the last one of a service, so its loss is no fault.
    [[nodiscard]] bool is_dispensable(const std::string& name) const;
};

// The snapshot must outlive the result.
StatusSources status_sources(const Snapshot& snapshot, const Moment& now);

// The document of LOCAL_API.md, "status".
// Only the first `detail` services list their members.
Document status_document(const StatusSources& sources, std::size_t detail = SIZE_MAX);
Document status_document(const Snapshot& snapshot, const Moment& now);

}  // namespace memberd

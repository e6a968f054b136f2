// The command `services`: the instances of services, and their state.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/shown_instances.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

// The JSON of shown_instances(). Each is the agent's, with the keys `member`, `member_state`,
// `zone` and `link` of its member added. Those that this machine can't reach are draining.
Document instances_of(const MemberList& members, const std::string& service);

// Why an instance gets no requests: its drain reason, its health problem, or both.
std::string reason_of_instance(const std::string& reason, const std::string& problem);

// Why the instance's machine can't start its program, without a full stop. Empty: no such failure.
std::string failed_start_of(const ServiceInstance& instance);
// A sentence for each machine that can't start the service, such as "db doesn't run on elm:
// redis-server.service has failed (exit-code)". An empty `service` means all.
std::vector<std::string> failed_starts(const MemberList& members, const std::string& service = "");
// The same as a detail of a message: empty if the agent doesn't tell.
std::vector<std::string> ask_for_failed_starts(Session& session, const std::string& service);

// The table of all services: how many instances are ready, and where they are. `history` has the
// events of the last hour, to count those that ended; or is nothing if the agent keeps none.
std::string services_text(const std::vector<ShownInstance>& instances,
                          const std::optional<ShownEvents>& history,
                          const Look& look);

// A row that says why the service doesn't run on this machine.
struct OwnWait {
    std::string name;
    std::string state;
    std::string reason;
};

// The table of the instances of one service.
std::string instances_text(const std::vector<ShownInstance>& instances,
                           const Look& look,
                           const std::vector<OwnWait>& waits = {});

int run_services(Session& session);

// Ranks an instance's state for list_cell().
int badness_of_instance(std::string_view state);

}  // namespace memberd::ctl

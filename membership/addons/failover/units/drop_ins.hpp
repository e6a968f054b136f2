// For a service file with `active`, systemd may run the unit only on the machine that holds the
// lease. Two things make this so:
//
// * UNIT.d/memberd.conf, without which systemd would start the unit on every machine
// * memberd-unit@NAME.service, which waits for the lease and starts the unit then
//
// A third, memberd-standby@NAME.target, shows that an operator has stopped a cold standby.
//
// UNIT is the real name: "redis" in a service file is redis-server.service. Each part of an
// umbrella unit such as postgresql gets its own drop-in, because systemd starts the parts at boot
// even if it skips the umbrella. NAME is the service file's name without `.toml`.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {

inline constexpr const char* kSystemdFolder = "/etc/systemd/system";

// While this file exists, systemd may start the units of a service file.
std::string permission_of(const std::string& name);

// NAME of a service file that has `active`.
std::string name_of(const services::ServiceFile& file);

// The target that is active until an operator stops a cold standby. Empty: hot standby, or no unit.
std::string standby_target_of(const std::string& name, const services::FailoverPolicy& policy);

// Why the service file NAME can't have these units: their drop-ins belong to another service file.
// A sentence without a full stop; empty if there is no conflict.
std::string find_other_owner(const std::string& name,
                             const std::vector<std::string>& units,
                             const std::string& folder);

struct DropIns {
    std::map<std::string, std::string> texts;  // by path
    std::vector<std::string> names;            // whose memberd-unit@NAME must run
    std::set<std::string> unsure;              // whose drop-ins must stay as they are
    std::vector<std::string> problems;         // sentences without a full stop
};

// `folder` is normally kSystemdFolder. `unit_state` must cover all units that `files` name.
DropIns drop_ins_of(const std::vector<services::ServiceFile>& files,
                    const UnitState& unit_state,
                    const std::string& folder);

// Writes the drop-ins for the service files in `files`, and removes obsolete ones. An invalid
// service file keeps its drop-ins, so that a typo can't free a unit from its lease. Without
// systemd's answer, it writes the missing drop-ins, weakens none, and fails. Needs root.
//
// Other machines may still run the service of a deleted file. So its units get a drop-in that bars
// every start until the file is back, and `say` gets a sentence without a full stop for each.
Status apply(const std::string& files,
             const std::string& folder,
             const std::function<void(const std::string& sentence)>& say);

// Writes the missing drop-ins of a service file whose unit has gained parts.
Status apply_to_new_parts(const services::ServiceFile& file,
                          const UnitState& unit_state,
                          const std::string& folder);

}  // namespace memberd::units

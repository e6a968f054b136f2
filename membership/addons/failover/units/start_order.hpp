// The order in which a term starts and stops the units of a service file.
//
// The order of `unit` counts, because a service such as DRBD or LUKS may have to provide the device
// of a later mount. But with ["app", "srv-db.mount"], app would write below the mount point. So a
// mount that follows every service starts first, if its source opens without those services.
#pragma once

#include <string>
#include <vector>

#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {

// The mounts at the end of `units` that follow a service.
std::vector<std::string> find_late_mounts(const std::vector<std::string>& units);

// Moves `early`, which is a prefix of find_late_mounts(), before the services that precede it. It
// never passes another mount, in which its mount point may lie.
std::vector<std::string> order_for_start(std::vector<std::string> units,
                                         const std::vector<std::string>& early);

// The same for the stop, which goes backwards. Here `early` passes no leading oneshot service: that
// may be a login to the storage, which was open by chance and must outlast the mount.
std::vector<std::string> order_for_stop(std::vector<std::string> units,
                                        const std::vector<std::string>& early,
                                        const UnitState& unit_state);

// The file that a What= such as "LABEL=db" names. Empty: none, as for a network file system.
std::string path_of_source(const std::string& what);

// Whether this is a folder, or a device or image with data. May wait for a dead disk.
// Drops the cached superblock, so that a later reader sees the disk's present UUID.
bool source_opens(const std::string& path);

}  // namespace memberd::units

// Recognises systemd's umount and swapoff. They run in the control group of their unit, and a kill
// would leave the disk in use while the next holder takes it over.
//
// The answer comes from /proc: systemd's ControlPID arrives by D-Bus, often after the next kill.
// An ExecStop= may be any program, so only ControlPID tells it from the unit's other processes.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

namespace memberd::units {

// Whether this unit, or the unit of this control group, is a mount or a swap.
bool is_disk_unit(const std::string& name);

// Picks systemd's umount or swapoff, with its helpers, from the processes of such a unit. The rest,
// such as a FUSE daemon or a `mount` under way, can still write.
std::set<pid_t> unmounts_among(const std::vector<pid_t>& processes,
                               const std::string& proc = "/proc");

// Picks the command that systemd runs as process `leader`, with its helpers, from the processes of
// a unit. Nothing: that process has ended, so systemd may have begun another command.
std::optional<std::set<pid_t>> command_among(const std::vector<pid_t>& processes,
                                             pid_t leader,
                                             const std::string& proc = "/proc");

}  // namespace memberd::units

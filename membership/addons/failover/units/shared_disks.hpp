// Whether a service's units would mount a disk that two machines must never have at once.
//
// A standby often can't look at the device: iSCSI logs in, DRBD is promoted and LUKS opens only on
// the holder. So the units' settings alone decide, and every mount counts as such a disk unless it
// is known to be safe: a network or cluster file system, one without a disk, or a bind mount.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {

// Covers the units that a term starts, and the mounts that systemd would start for them. Nothing:
// unknown, because systemd hasn't told about a unit, or shows a mounted one without its settings.
std::optional<bool> mounts_shared_disk(const UnitState& unit_state);

// A shared disk that starts with a term, but that the holder doesn't stop before it releases the
// lease: a mere dependency, also with StopWhenUnneeded=. Empty: none. Nothing: unknown.
std::optional<std::string> find_lingering_disk(const UnitState& unit_state);

struct WritableDisk {
    std::string unit;
    std::string source;  // a path
    bool is_in_use = false;
    bool may_never_open = false;  // A FUSE program may take a pattern, such as /mnt/disk*.
    bool has_ro_option = false;   // ext4 and XFS still replay their journal to a writable device.

    bool operator==(const WritableDisk&) const = default;
};

// The disks of mounts_shared_disk(). Nothing: unknown.
std::optional<std::vector<WritableDisk>> list_writable_disks(const UnitState& unit_state);

}  // namespace memberd::units

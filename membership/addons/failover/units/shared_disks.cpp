#include "membership/addons/failover/units/shared_disks.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "membership/addons/failover/units/start_order.hpp"
#include "membership/addons/services/systemd/dependencies.hpp"

namespace memberd::units {
namespace {

bool has_mount_option(const Unit& unit, const std::string& option) {
    return (',' + unit.options + ',').find(',' + option + ',') != std::string::npos;
}

// "host:/folder" or "//host/share", but neither a path nor a tag such as "LABEL=a:b".
bool is_remote_source(const std::string& what) {
    return what.starts_with("//") || (!what.starts_with('/') && what.find(':') < what.find('='));
}

bool is_safe_type(std::string_view type) {
    static const std::set<std::string_view> safe{
        "9p",      "afs",    "beegfs",  "bind",    "bindfs", "ceph",      "ceph-fuse",
        "cifs",    "davfs",  "efs",     "gcsfuse", "gfs2",   "glusterfs", "gpfs",
        "juicefs", "lustre", "moosefs", "nfs",     "nfs4",   "ocfs2",     "overlay",
        "pvfs2",   "rbind",  "rclone",  "s3fs",    "smb3",   "sshfs",     "virtiofs"};
    // These live in the kernel's memory, or can never be written.
    static const std::set<std::string_view> unwritten{
        "binder",    "binfmt_misc", "bpf",      "cgroup",   "cgroup2",    "configfs",
        "debugfs",   "devpts",      "devtmpfs", "efivarfs", "erofs",      "functionfs",
        "fusectl",   "hugetlbfs",   "iso9660",  "mqueue",   "nfsd",       "ocfs2_dlmfs",
        "proc",      "pstore",      "ramfs",    "resctrl",  "rpc_pipefs", "securityfs",
        "selinuxfs", "smackfs",     "squashfs", "sysfs",    "tmpfs",      "tracefs",
        "xenfs"};
    constexpr std::string_view kFuse = "fuse.";
    return unwritten.contains(type) ||
           safe.contains(type.starts_with(kFuse) ? type.substr(kFuse.size()) : type);
}

bool is_safe_mount(const Unit& unit) {
    if (has_mount_option(unit, "bind") || has_mount_option(unit, "rbind")) {
        return true;
    }
    if (unit.type.empty() || unit.type == "auto" || unit.type == "fuse") {
        return is_remote_source(unit.what);
    }
    return is_safe_type(unit.type) && !has_mount_option(unit, "lockproto=lock_nolock");
}

// A swap file is as safe as its file system, which has a unit of its own if it moves.
std::optional<bool> is_shared_disk(const Unit& unit) {
    const bool is_swap = unit.id.ends_with(".swap");
    if (!is_swap && !unit.id.ends_with(".mount")) {
        return false;
    }
    if (unit.load != "loaded") {
        return std::nullopt;
    }
    if (is_swap) {
        return !unit.what.starts_with('/') || unit.what.starts_with("/dev/");
    }
    if (is_safe_mount(unit)) {
        return false;
    }
    return unit.has_ended() ? std::optional(true) : std::nullopt;  // It may be a bind mount.
}

// For a mounted unit, whose What= is the kernel's. systemd lists in RequiresMountsFor= the parent
// of the mount point, and the source that the unit's file names.
bool is_bound_folder(const Unit& unit) {
    const auto is_device = [](const std::string& path) { return path.starts_with("/dev/"); };
    return unit.mount_paths.size() > 1 && std::ranges::none_of(unit.mount_paths, is_device) &&
           !unit.what.starts_with("/dev/loop");
}

// That a dependency is mounted says nothing: an earlier term may have left it so.
std::vector<const Unit*> find_shared_dependencies(const UnitState& unit_state) {
    std::vector<const Unit*> result;
    for (const std::string& name : list_dependencies(unit_state)) {
        const Unit& unit = unit_state.dependencies.at(name);
        if (!is_independent(unit_state, unit) &&
            is_shared_disk(unit).value_or(!is_bound_folder(unit))) {
            result.push_back(&unit);
        }
    }
    return result;
}

}  // namespace

std::optional<bool> mounts_shared_disk(const UnitState& unit_state) {
    bool is_sure = are_dependencies_known(unit_state);
    bool is_shared = is_sure && !find_shared_dependencies(unit_state).empty();
    for (const Unit* const unit : unit_state.all_own()) {
        const std::optional<bool> verdict = is_shared_disk(*unit);
        is_sure = is_sure && verdict.has_value();
        is_shared = is_shared || verdict.value_or(false);
    }
    return is_shared || is_sure ? std::optional(is_shared) : std::nullopt;
}

std::optional<std::vector<WritableDisk>> list_writable_disks(const UnitState& unit_state) {
    if (!are_dependencies_known(unit_state)) {
        return std::nullopt;
    }
    std::vector<const Unit*> units = find_shared_dependencies(unit_state);
    for (const Unit* const unit : unit_state.all_own()) {
        if (unit->load == "loaded" && is_shared_disk(*unit).value_or(!is_bound_folder(*unit))) {
            units.push_back(unit);
        }
    }
    std::vector<WritableDisk> result;
    for (const Unit* const unit : units) {
        if (const std::string source = path_of_source(unit->what); !source.empty()) {
            // Each device of a list such as /dev/sdb:/dev/sdc has the file system's UUID.
            result.push_back({unit->id, source.substr(0, source.find(":/")),
                              unit->active != "inactive" && unit->active != "failed",
                              unit->type.starts_with("fuse."), has_mount_option(*unit, "ro")});
        }
    }
    return result;
}

std::optional<std::string> find_lingering_disk(const UnitState& unit_state) {
    if (!are_dependencies_known(unit_state)) {
        return std::nullopt;
    }
    const std::vector<const Unit*> stopped = unit_state.all();
    for (const Unit* const disk : find_shared_dependencies(unit_state)) {
        if (std::ranges::none_of(stopped, [disk](const Unit* unit) {
                return unit->id == disk->id || unit->id == disk->automount;
            })) {
            return disk->id;
        }
    }
    return "";
}

}  // namespace memberd::units

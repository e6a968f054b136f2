#include "membership/addons/failover/units/shared_disks.hpp"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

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
        "9p",     "afs",     "beegfs",  "bind", "bindfs",    "ceph",    "ceph-fuse", "cifs",
        "davfs",  "efs",     "gcsfuse", "gfs2", "glusterfs", "gpfs",    "hugetlbfs", "juicefs",
        "lustre", "moosefs", "nfs",     "nfs4", "ocfs2",     "overlay", "pvfs2",     "ramfs",
        "rbind",  "rclone",  "s3fs",    "smb3", "sshfs",     "tmpfs",   "virtiofs"};
    constexpr std::string_view kFuse = "fuse.";
    return safe.contains(type.starts_with(kFuse) ? type.substr(kFuse.size()) : type);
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

}  // namespace

std::optional<bool> mounts_shared_disk(const UnitState& unit_state) {
    const auto is_known = [&](const std::string& name) { return unit_state.units.contains(name); };
    bool is_sure = std::ranges::all_of(unit_state.named, is_known);
    bool is_shared = false;
    const auto judge = [&](const Unit& unit) {
        const std::optional<bool> verdict = is_shared_disk(unit);
        is_sure = is_sure && verdict.has_value();
        is_shared = is_shared || verdict.value_or(false);
    };
    for (const Unit* const unit : unit_state.all_own()) {
        judge(*unit);
        is_sure = is_sure && std::ranges::all_of(unit->own_parts, is_known) &&
                  std::ranges::all_of(unit->needs, is_known);
        for (const std::string& name : unit->needs) {
            // A dependency that is mounted already, such as /var, is this machine's own disk.
            if (is_known(name) && unit_state.units.at(name).has_ended()) {
                judge(unit_state.units.at(name));
            }
        }
    }
    return is_shared || is_sure ? std::optional(is_shared) : std::nullopt;
}

}  // namespace memberd::units

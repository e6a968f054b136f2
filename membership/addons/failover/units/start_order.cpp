#include "membership/addons/failover/units/start_order.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <functional>
#include <iterator>
#include <map>
#include <string_view>
#include <unistd.h>
#include <utility>

#include "detector/base/owned_fd.hpp"

namespace memberd::units {
namespace {

using UnitList = std::vector<std::string>;

bool is_mount_name(const std::string& unit) {
    return unit.ends_with(".mount");
}

UnitList move_mounts(UnitList units,
                     const UnitList& early,
                     const std::function<bool(const std::string& unit)>& stays_ahead) {
    const auto first = std::search(units.begin(), units.end(), early.begin(), early.end());
    if (first != units.end()) {
        const auto services =
            std::find_if(std::make_reverse_iterator(first), units.rend(), is_mount_name);
        std::rotate(std::find_if_not(services.base(), first, stays_ahead), first,
                    first + std::ssize(early));
    }
    return units;
}

}  // namespace

UnitList find_late_mounts(const UnitList& units) {
    const auto last = std::find_if_not(units.rbegin(), units.rend(), is_mount_name);
    return last == units.rend() ? UnitList() : UnitList(last.base(), units.end());
}

UnitList order_for_start(UnitList units, const UnitList& early) {
    return move_mounts(std::move(units), early, [](const std::string& /*unit*/) { return false; });
}

UnitList order_for_stop(UnitList units, const UnitList& early, const UnitState& unit_state) {
    return move_mounts(std::move(units), early, [&unit_state](const std::string& name) {
        const std::vector<const Unit*> own = unit_state.with_own_parts(name);
        return std::ranges::all_of(own, [](const Unit* unit) { return unit->type == "oneshot"; });
    });
}

std::string path_of_source(const std::string& what) {
    static const std::map<std::string_view, const char*> folders{
        {"UUID=", "/dev/disk/by-uuid/"},
        {"LABEL=", "/dev/disk/by-label/"},
        {"PARTUUID=", "/dev/disk/by-partuuid/"},
        {"PARTLABEL=", "/dev/disk/by-partlabel/"}};
    for (const auto& [tag, folder] : folders) {
        if (what.starts_with(tag)) {
            return folder + what.substr(tag.size());
        }
    }
    return what.starts_with('/') && !what.starts_with("//") ? what : "";
}

// A loop or nbd device that isn't set up yet opens too, but is empty.
bool source_opens(const std::string& path) {
    const OwnedFd source(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    // While a device is open, the kernel caches it, and misses what another machine writes.
    constexpr off_t kSuperblockBytes = 2 << 20;
    ::posix_fadvise(source.get(), 0, kSuperblockBytes, POSIX_FADV_DONTNEED);
    char byte = 0;
    const ssize_t size = ::read(source.get(), &byte, 1);
    return size == 1 || (size < 0 && errno == EISDIR);
}

}  // namespace memberd::units

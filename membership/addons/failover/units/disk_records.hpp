// The file systems of a term, recorded for `memberctl units end`: systemd may kill the supervisor
// and its watchdog while one of them is still in use.
//
// Only an inotify watch shows when a lazily unmounted file system ends, and no later process can
// make one. So systemd's file descriptor store keeps the watch alive, and /proc/1/fdinfo lists it
// until the kernel shuts the file system down.
#pragma once

#include <string>
#include <sys/types.h>
#include <vector>

#include "membership/addons/failover/process/mounts.hpp"

namespace memberd::units {

struct DiskRecord {
    std::string name;  // of the record's file, and of the descriptor in systemd's store
    std::string unit;
    failover::Mount mount;
    dev_t files_device = 0;  // what stat() says, which differs on btrfs
    std::string watch = {};  // its line in fdinfo. Empty: the kernel has refused the watch
};

class DiskRecords {
  public:
    DiskRecords() = default;  // Records nothing.
    // `service_file` is its name without `.toml`.
    explicit DiskRecords(const std::string& service_file);

    // `events` is the inotify descriptor. May wait for systemd.
    void add(DiskRecord record, int events) const;
    void remove(const std::string& name) const;
    void clear() const;
    [[nodiscard]] std::vector<DiskRecord> all() const;

  private:
    std::string folder_;
};

// The file in /proc/1/fdinfo that lists this watch. Empty: systemd doesn't have it.
std::string find_kept_watch(const DiskRecord& record);
bool lists_watch(const std::string& fdinfo, const DiskRecord& record);

// Stands for the processes in a lease that is stuck on a file system, or on an ExecStop=.
// failover::have_ended() holds for it only after a reboot.
std::string ids_of_disks();

}  // namespace memberd::units

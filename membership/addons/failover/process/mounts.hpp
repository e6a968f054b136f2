// Reads mount tables, and unmounts what the holder's programs have mounted, for the next holder.
//
// libmount would save few lines, and bring four more libraries into the tar file.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <sys/types.h>
#include <vector>

namespace memberd::failover {

// A line of /proc/PID/mountinfo. The kernel reuses `id` once the mount is gone, and `device` once
// the file system is gone.
struct Mount {
    std::uint64_t id = 0;
    dev_t device = 0;
    std::string path;
    std::string type;                 // such as "ext4"
    std::string source;               // such as "/dev/sda1"
    std::vector<std::string> layers;  // the folders of an overlay, as its `mount` named them
    bool is_slave = false;            // It was mounted in another namespace, and propagated here.
};

// Both keep the kernel's order, and never wait for a disk. Empty if the file can't be read.
std::vector<Mount> parse_mount_table(const std::string& text);
std::vector<Mount> read_mount_table(const std::string& file);

// True also for the folder itself.
bool is_at_or_below(const std::string& path, const std::string& folder);

class Mounts {
  public:
    // Gives this process a mount namespace of its own, so that the machine doesn't see what its
    // programs mount, and undo() hits no other mount. Nothing if that isn't allowed.
    static std::optional<Mounts> in_new_namespace();

    // Unmounts all mounts made since the namespace was created, the newest first. Returns when
    // their data is on the disks. False if a mount is still busy.
    bool undo();

  private:
    Mounts();
    [[nodiscard]] std::vector<Mount> current() const;

    int table_;                    // stays readable, whatever is mounted over /proc
    std::set<std::string> first_;  // by id, device and path
};

}  // namespace memberd::failover

// A cgroup (v2), whose processes the kernel kills together, including those forked meanwhile.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <sys/types.h>
#include <utility>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"

namespace memberd::failover {

class ControlGroup {
  public:
    // `path` is in the cgroup file system. NotFound: there is no such group, and so no process.
    static Result<ControlGroup> open(const std::string& path);

    // Makes an empty group below that of this process, so limits and logs of its unit still count.
    // Fails where that isn't allowed, as in most containers.
    static Result<ControlGroup> create();

    // Kills all processes in the group and below it. Call it again until it returns true: then the
    // kernel has confirmed that the group is empty. Never waits.
    [[nodiscard]] bool end() const;

    // Like end(), but spares the processes that `find_spared` picks. True if no other one is left.
    using FindSpared = std::function<std::set<pid_t>(const std::vector<pid_t>& processes)>;
    [[nodiscard]] bool end_except(const FindSpared& find_spared) const;

    // Freezes the group, so that no process can fork, and kills its processes one by one. end()
    // falls back to this on Linux before 5.14, which can't kill a group.
    void kill_one_by_one() const;

    // A removed cgroup counts as empty. An unreadable one doesn't: its processes may still run.
    [[nodiscard]] bool is_empty() const;

    [[nodiscard]] std::vector<pid_t> processes() const;

    // A process joins the cgroup by writing "0" to this descriptor, which this object owns.
    [[nodiscard]] int entrance() const { return entrance_.get(); }

    // Removes the empty cgroup and its children. Waits up to 0.2 s for the kernel to allow that.
    void remove() const;

  private:
    ControlGroup(std::string path, OwnedFd folder, OwnedFd entrance)
        : path_(std::move(path)),
          folder_(std::move(folder)),
          entrance_(std::move(entrance)) {}

    std::string path_;
    OwnedFd folder_;  // stays the same group, whatever is made or mounted at its path later
    OwnedFd entrance_;
};

// The mount point of cgroup v2: /sys/fs/cgroup, or a subfolder beside cgroup v1. Empty: none.
std::string control_group_root();

}  // namespace memberd::failover

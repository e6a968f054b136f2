// Finds out which sockets a process and its descendants have open, as far as /proc shows it.
//
// A server may have hundreds of processes with thousands of files each, and reading them all takes
// seconds. So the search goes in steps, and ends once it has found all wanted sockets.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <set>
#include <span>
#include <sys/types.h>

#include "membership/os/listening_sockets.hpp"

namespace memberd {

class SocketSearch {
  public:
    // Only this many files and threads of a process, and children of a thread, are read. Servers
    // listen before they have clients, so their listening sockets are among the first files.
    static constexpr std::size_t kEntriesMax = 4096;

    SocketSearch() = default;
    SocketSearch(pid_t process, std::span<const ListeningSocket> wanted);

    // Reads about `steps` entries of /proc, and returns how many. The search always finishes the
    // current process, so it may read up to 2 * kEntriesMax more.
    std::size_t advance(std::size_t steps);

    [[nodiscard]] bool is_done() const { return missing_.empty() || waiting_.empty(); }

    [[nodiscard]] bool has_found(const ListeningSocket& socket) const {
        return found_.contains(socket.inode);
    }

  private:
    struct Task {
        pid_t process = 0;
        pid_t thread = 0;  // whose children are to be listed; 0: the process itself is to be read
    };

    std::size_t read_process(pid_t process);
    std::size_t read_children(const Task& task);

    std::deque<Task> waiting_;
    std::set<std::uint64_t> missing_;  // inodes
    std::set<std::uint64_t> found_;
};

// The inodes of the sockets among the first kEntriesMax files of one process.
std::set<std::uint64_t> sockets_of(pid_t process);

}  // namespace memberd

// Reads /proc/PID/stat: see proc_pid_stat(5).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <sys/types.h>

namespace memberd {

struct ProcessStat {
    std::string name;
    char state = 0;  // as `ps` shows it
    pid_t parent = 0;
    pid_t session = 0;
    std::uint64_t started = 0;  // in clock ticks since the boot

    [[nodiscard]] bool has_ended() const { return state == 'Z' || state == 'X'; }

    [[nodiscard]] bool is_stopped() const { return state == 'T' || state == 't'; }
};

// For the folder of a process or a thread, such as "/proc/12". The state is that of one thread.
// Nothing if the file can't be read.
std::optional<ProcessStat> stat_in_folder(const std::string& folder);

// A process goes on if only its first thread has ended, although /proc shows it as a zombie. So the
// state is that of the first thread that is left. Nothing if the process can't be seen.
std::optional<ProcessStat> stat_of_process(pid_t pid);

}  // namespace memberd

#include "membership/os/process_stat.hpp"

#include <cinttypes>
#include <cstdio>

#include "membership/os/text_lines.hpp"

namespace memberd {

std::optional<ProcessStat> stat_in_folder(const std::string& folder) {
    // "PID (NAME) STATE PARENT GROUP SESSION ...", and NAME may contain anything.
    const std::string text = text_of_file(folder + "/stat");
    const std::size_t name_begin = text.find('(') + 1;
    const std::size_t name_end = text.rfind(')');
    ProcessStat stat;
    if (name_end == std::string::npos ||
        std::sscanf(
            text.c_str() + name_end,
            ") %c %d %*s %d %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %*s %" SCNu64,
            &stat.state, &stat.parent, &stat.session, &stat.started) != 4) {
        return std::nullopt;
    }
    stat.name = text.substr(name_begin, name_end - name_begin);
    return stat;
}

std::optional<ProcessStat> stat_of_process(pid_t pid) {
    const std::string folder = "/proc/" + std::to_string(pid);
    std::optional<ProcessStat> process = stat_in_folder(folder);
    if (!process || !process->has_ended()) {
        return process;
    }
    const std::vector<std::filesystem::path> threads = files_in(folder + "/task");
    bool are_all_seen = !threads.empty();
    for (const std::filesystem::path& each : threads) {
        const std::optional<ProcessStat> thread = stat_in_folder(each);
        if (thread && !thread->has_ended()) {
            process->state = thread->state;
            return process;
        }
        are_all_seen = are_all_seen && thread;
    }
    return are_all_seen ? process : std::nullopt;
}

}  // namespace memberd

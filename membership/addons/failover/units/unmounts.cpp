#include "membership/addons/failover/units/unmounts.hpp"

#include <filesystem>
#include <map>
#include <system_error>
#include <utility>

#include "membership/os/process_stat.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::units {
namespace {

struct UnitProcess {
    std::string program;  // the name of its executable file
    std::string name;     // as `ps` shows it
    pid_t parent = 0;
    pid_t session = 0;
};

// Reads the program before the name, so that an exec in between can't pair systemd's name with
// umount's program.
UnitProcess read_unit_process(const std::string& folder) {
    UnitProcess result;
    std::error_code ignored;
    result.program = std::filesystem::read_symlink(folder + "/exe", ignored).filename();
    const ProcessStat stat = stat_in_folder(folder).value_or(ProcessStat());
    result.name = stat.name;
    result.parent = stat.parent;
    result.session = stat.session;
    return result;
}

// systemd's child first runs systemd's own code, then calls itself "(umount)", and then executes
// umount. In the first stage it writes nothing, so it is spared until its name shows its purpose.
bool is_unmount_command(const UnitProcess& process) {
    if (process.parent != 1) {
        return false;
    }
    if (process.name.starts_with('(')) {
        return process.name == "(umount)" || process.name == "(swapoff)";
    }
    // A wrapper may execute umount.real, and an upgrade appends " (deleted)" to systemd's file.
    const std::string command = process.name.substr(0, process.name.find('.'));
    const std::string program = process.program.substr(0, process.program.find(' '));
    return command == "umount" || command == "swapoff" || program == "systemd" ||
           program == "systemd-executor";
}

using UnitProcesses = std::map<pid_t, UnitProcess>;

UnitProcesses read_unit_processes(const std::vector<pid_t>& processes, const std::string& proc) {
    UnitProcesses result;
    for (const pid_t pid : processes) {
        result[pid] = read_unit_process(proc + '/' + std::to_string(pid));
    }
    return result;
}

// systemd gives each command a session, which a helper keeps if its parent exits.
std::set<pid_t> with_helpers(std::set<pid_t> commands, const UnitProcesses& all) {
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        for (const auto& [pid, process] : all) {
            if (commands.contains(process.parent) || commands.contains(process.session)) {
                has_grown = commands.insert(pid).second || has_grown;
            }
        }
    }
    return commands;
}

}  // namespace

bool is_disk_unit(const std::string& name) {
    return name.ends_with(".mount") || name.ends_with(".swap");
}

std::set<pid_t> unmounts_among(const std::vector<pid_t>& processes, const std::string& proc) {
    const UnitProcesses all = read_unit_processes(processes, proc);
    std::set<pid_t> commands;
    for (const auto& [pid, process] : all) {
        if (is_unmount_command(process)) {
            commands.insert(pid);
        }
    }
    return with_helpers(std::move(commands), all);
}

// systemd begins a command only after the previous one has ended. So if the leader outlives the
// listing, no process of a later command is among `processes`.
std::optional<std::set<pid_t>> command_among(const std::vector<pid_t>& processes,
                                             pid_t leader,
                                             const std::string& proc) {
    const UnitProcesses all = read_unit_processes(processes, proc);
    if (read_unit_process(proc + '/' + std::to_string(leader)).program.empty()) {
        return std::nullopt;
    }
    return with_helpers({leader}, all);
}

}  // namespace memberd::units

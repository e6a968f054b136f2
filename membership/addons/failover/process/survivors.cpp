#include "membership/addons/failover/process/survivors.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <cstddef>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>
#include <string_view>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "membership/local_api/reason_codes.hpp"
#include "membership/os/process_stat.hpp"
#include "membership/os/process_tree.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {
namespace {

// The lease record has room for this many ids of processes that survived SIGKILL. If there are
// more, only a reboot proves that they have ended.
constexpr std::size_t kIdsMax = 1000;
// Docker and supervisord kill a process that hasn't ended 10 s after SIGTERM, so the supervisor
// must record a dead disk before that.
constexpr Duration kDeadDisk = std::chrono::seconds(6);

std::string first_line_of(const std::string& path) {
    std::ifstream file(path);
    std::string line;
    std::getline(file, line);
    return line;
}

// A process that has outlived SIGKILL. It is blocked if any of its threads is in the state D.
struct Survivor {
    pid_t pid = 0;
    std::string name;
    bool is_blocked = false;
    std::string wait_channel;  // the kernel's function in which it waits; may be empty
    std::set<std::string> waits = {};
};

// Identifies one wait of a thread, by the thread's id and its count of earlier waits.
std::string wait_of(const std::filesystem::path& thread) {
    constexpr std::string_view kCount = "voluntary_ctxt_switches:";
    std::ifstream file(thread / "status");
    std::string line;
    while (std::getline(file, line) && !line.starts_with(kCount)) {
    }
    return thread.filename().string() + line;
}

std::optional<Survivor> survivor_with(pid_t pid) {
    const std::string folder = fmt::format("/proc/{}", pid);
    Survivor result{pid, process_name(pid), false, ""};
    if (result.name.empty()) {
        return std::nullopt;
    }
    for (const std::filesystem::path& thread : files_in(folder + "/task")) {
        const bool is_blocked = stat_in_folder(thread).value_or(ProcessStat()).state == 'D';
        if (is_blocked) {
            result.waits.insert(wait_of(thread));
        }
        if (!result.is_blocked) {
            const std::string wait_channel = first_line_of(thread / "wchan");
            result.wait_channel = wait_channel == "0" ? "" : wait_channel;
            result.is_blocked = is_blocked;
        }
    }
    return result;
}

std::string reason_of(const Survivor& survivor) {
    // A process in a frozen v1 cgroup, as after `docker pause`, can't die until it is thawed.
    const bool is_frozen = survivor.wait_channel.contains("refrigerator");
    const std::string reason = is_frozen             ? "it is frozen"
                               : survivor.is_blocked ? "it waits for a disk"
                                                     : "the kernel is still ending it";
    return survivor.wait_channel.empty() ? reason
                                         : fmt::format("{} ({})", reason, survivor.wait_channel);
}

// A process's start time in ticks since boot, which tells it from a later one with the same pid.
std::string start_of(pid_t pid) {
    const std::optional<ProcessStat> stat = stat_in_folder(fmt::format("/proc/{}", pid));
    return stat ? std::to_string(stat->started) : "";
}

bool has_ended(pid_t pid, const std::string& start) {
    if (::kill(pid, 0) != 0 && errno == ESRCH) {
        return true;
    }
    const std::optional<ProcessStat> stat = stat_of_process(pid);  // This user may not see it.
    return stat && (stat->has_ended() || std::to_string(stat->started) != start);
}

// The addresses of all real network cards.
std::string network_cards() {
    std::set<std::string> cards;
    for (const std::filesystem::path& card : files_in("/sys/class/net")) {
        std::error_code missing;
        if (std::filesystem::exists(card / "device", missing)) {
            cards.insert(first_line_of(card / "address"));
        }
    }
    return fmt::format("{}", fmt::join(cards, ""));
}

// Identifies the hardware: a cloned machine has the same name and disk, but another firmware id. If
// that id is a placeholder, or only root may read it, the network cards' addresses stand in for it.
// "-": unknown.
std::string own_machine() {
    constexpr std::array<const char*, 2> kFirmware{"/sys/class/dmi/id/product_uuid",
                                                   "/proc/device-tree/serial-number"};
    // Some makers give this number to each of their machines.
    constexpr std::string_view kOfMany = "03000200-0400-0500-0006-000700080009";
    for (const char* const path : kFirmware) {
        if (::access(path, F_OK) == 0) {
            // NOLINTNEXTLINE(readability-redundant-string-cstr): it may end with a zero
            const std::string id = first_line_of(path).c_str();
            const bool is_made_up =
                id == kOfMany || std::set<char>(id.begin(), id.end()).size() <= 2;
            const std::string known = is_made_up ? network_cards() : id;
            return known.empty() ? "-" : known;
        }
    }
    return "-";
}

// The machine's id is written as a process with an impossible pid, which counts as one that has
// ended. Stuck records store this form, and 0.14.0 reads it.
constexpr std::string_view kMachine = "2147483647.";

}  // namespace

std::string left_behind_text(const std::vector<pid_t>& processes) {
    constexpr std::size_t kNamedMax = 3;
    std::vector<std::string> names;
    for (const pid_t pid : processes) {
        if (const auto stat = stat_of_process(pid); stat && !stat->has_ended()) {
            names.push_back(fmt::format("{} ({})", stat->name, pid));
        }
    }
    if (names.empty()) {
        return "";
    }
    const std::string rest =
        names.size() > kNamedMax ? fmt::format(" and {} more", names.size() - kNamedMax) : "";
    names.resize(std::min(names.size(), kNamedMax));
    return fmt::format(
        "the command has left {}{} running, which ends with the lock. To start a program that goes "
        "on, use systemctl or systemd-run",
        fmt::join(names, ", "), rest);
}

PidSpace own_pid_space() {
    std::array<char, 64> numbers{};  // "pid:[4026531836]"
    const ssize_t size = ::readlink("/proc/self/ns/pid", numbers.data(), numbers.size() - 1);
    return {own_machine(), first_line_of("/proc/sys/kernel/random/boot_id"),
            size > 0 ? numbers.data() : ""};
}

std::string ids_at(const PidSpace& space) {
    return fmt::format("{},{},{}{}", space.boot, space.numbers, kMachine, space.machine);
}

std::optional<bool> have_ended_at(const PidSpace& here, const std::string& ids) {
    std::istringstream words(ids);
    std::string boot;
    std::string numbers;
    std::string machine;
    std::getline(words, boot, ',');
    std::getline(words, numbers, ',');
    std::getline(words, machine, ',');
    if (boot.empty() || here.boot.empty()) {
        return false;
    }
    if (boot != here.boot) {
        // A stuck record from before 0.4 names no machine. For it, another boot counts as proof.
        const bool is_known = machine.starts_with(kMachine);
        return !is_known ||
               (here.machine != "-" && machine.substr(kMachine.size()) == here.machine);
    }
    // The process ids of another PID namespace can't be checked here.
    return numbers == here.numbers ? std::nullopt : std::optional(false);
}

Survivors find_survivors(const std::vector<pid_t>& processes) {
    std::optional<Survivor> named;
    std::size_t count = 0;
    std::set<std::string> waits;
    PidSpace space = own_pid_space();
    std::string ids = ids_at(space);
    for (const pid_t pid : processes) {
        if (auto survivor = survivor_with(pid)) {
            ++count;
            waits.merge(survivor->waits);
            ids += fmt::format(",{}.{}", pid, start_of(pid));
            if (!named || (survivor->is_blocked && !named->is_blocked)) {
                named = std::move(survivor);
            }
        }
    }
    if (!named) {
        return {};
    }
    if (count > kIdsMax) {
        space.numbers = "-";
        ids = ids_at(space);
    }
    const std::string others = count > 1 ? fmt::format("; {} in all are left", count) : "";
    const std::string name = fmt::format("{} (pid {})", named->name, named->pid);
    return {fmt::format("{}{}: {}{}", name, wording_of(ReasonCode::Unkillable), reason_of(*named),
                        others),
            named->is_blocked, ids, waits, name};
}

bool DiskWaits::detect_endless_wait(Instant now, const std::set<std::string>& waits) {
    std::erase_if(since_, [&waits](const auto& wait) { return !waits.contains(wait.first); });
    bool result = false;
    for (const std::string& wait : waits) {
        result = now >= since_.try_emplace(wait, now).first->second + kDeadDisk || result;
    }
    return result;
}

bool DiskWaits::have_lasted(Instant now) const {
    return std::ranges::any_of(since_, [now](const auto& wait) { return wait.second < now; });
}

bool have_ended(const std::string& ids) {
    if (const auto known = have_ended_at(own_pid_space(), ids)) {
        return *known;
    }
    std::istringstream words(ids);
    std::string id;
    std::getline(words, id, ',');
    std::getline(words, id, ',');
    pid_t pid = 0;
    char dot = 0;
    while (std::getline(words, id, ',')) {
        std::istringstream parts(id);
        std::string start;
        if (!(parts >> pid >> dot >> start) || !has_ended(pid, start)) {
            return false;
        }
    }
    return pid != 0;
}

}  // namespace memberd::failover

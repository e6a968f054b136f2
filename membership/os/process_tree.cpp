#include "membership/os/process_tree.hpp"

#include <array>
#include <csignal>
#include <dirent.h>
#include <fstream>
#include <map>
#include <string>
#include <string_view>
#include <unistd.h>

#include "detector/base/number.hpp"
#include "membership/base/classic_stream.hpp"
#include "membership/os/process_stat.hpp"

namespace memberd {
namespace {

std::map<pid_t, pid_t> all_parents() {
    std::map<pid_t, pid_t> result;
    for (const pid_t pid : all_processes()) {
        result[pid] = stat_in_folder("/proc/" + std::to_string(pid)).value_or(ProcessStat()).parent;
    }
    return result;
}

}  // namespace

std::vector<pid_t> all_processes() {
    std::vector<pid_t> result;
    DIR* const folder = ::opendir("/proc");
    if (folder == nullptr) {
        return result;
    }
    while (const dirent* const entry = ::readdir(folder)) {  // NOLINT(concurrency-mt-unsafe)
        const pid_t pid = leading_number<pid_t>(entry->d_name).value_or(0);
        if (pid > 0) {
            result.push_back(pid);
        }
    }
    ::closedir(folder);
    return result;
}

std::string process_name(pid_t pid) {
    std::string name;
    std::getline(Classic<std::ifstream>("/proc/" + std::to_string(pid) + "/comm"), name);
    return name;
}

bool has_pending_signal(pid_t pid, int number) {
    Classic<std::ifstream> file("/proc/" + std::to_string(pid) + "/status");
    for (std::string word; file >> word;) {
        if (word == "ShdPnd:" && file >> word) {
            return (std::stoull(word, nullptr, 16) >> static_cast<unsigned>(number - 1) & 1U) != 0;
        }
    }
    return false;
}

std::vector<pid_t> descendants_of(pid_t ancestor) {
    std::vector<pid_t> result;
    const std::map<pid_t, pid_t> parents = all_parents();
    for (const auto& [pid, first_parent] : parents) {
        pid_t parent = first_parent;
        // The steps are bounded: /proc isn't read atomically, so the chain may have a cycle.
        for (int steps = 0; parent > 1 && parent != ancestor && steps < 1000; ++steps) {
            const auto next = parents.find(parent);
            parent = next == parents.end() ? 0 : next->second;
        }
        if (parent == ancestor) {
            result.push_back(pid);
        }
    }
    return result;
}

std::map<pid_t, std::vector<pid_t>> descendants_of_each(const std::set<pid_t>& ancestors) {
    std::multimap<pid_t, pid_t> children;
    for (const auto& [pid, parent] : all_parents()) {
        children.emplace(parent, pid);
    }
    std::map<pid_t, std::vector<pid_t>> result;
    for (const pid_t ancestor : ancestors) {
        for (std::vector<pid_t> open{ancestor}; !open.empty();) {
            const auto [first, last] = children.equal_range(open.back());
            open.pop_back();
            for (auto child = first; child != last; ++child) {
                open.push_back(child->second);
                result[ancestor].push_back(child->second);
            }
            children.erase(first, last);  // /proc isn't read atomically, so there may be a cycle.
        }
    }
    return result;
}

std::vector<pid_t> own_children() {
    std::array<char, 16> self{};  // a link to the number that /proc knows
    if (::readlink("/proc/self", self.data(), self.size() - 1) < 0 ||
        std::string_view(self.data()) != std::to_string(::getpid())) {
        return {};
    }
    std::vector<pid_t> result;
    for (const auto& [pid, parent] : all_parents()) {
        if (parent == ::getpid()) {
            result.push_back(pid);
        }
    }
    return result;
}

void kill_descendants(pid_t ancestor) {
    for (const pid_t pid : descendants_of(ancestor)) {
        ::kill(pid, SIGKILL);
    }
}

void kill_helper(pid_t helper) {
    ::kill(-helper, SIGSTOP);  // Stopped first, so that it can't fork meanwhile.
    kill_descendants(helper);
    ::kill(-helper, SIGKILL);
}

}  // namespace memberd

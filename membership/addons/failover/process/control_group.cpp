#include "membership/addons/failover/process/control_group.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <dirent.h>
#include <fcntl.h>
#include <sstream>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "membership/os/process_tree.hpp"

namespace memberd::failover {
namespace {

constexpr int kRemovals = 20;
constexpr useconds_t kRemoveAgainUs = 10'000;

struct GroupFile {
    std::string text;
    int error = 0;  // as in errno
};

GroupFile read_group_file(int folder, const char* name) {
    const OwnedFd file(::openat(folder, name, O_RDONLY | O_CLOEXEC));
    GroupFile result;
    std::array<char, 4096> bytes{};
    ssize_t size = -1;
    while (file.get() >= 0 && (size = ::read(file.get(), bytes.data(), bytes.size())) > 0) {
        result.text.append(bytes.data(), static_cast<std::size_t>(size));
    }
    result.error = size < 0 ? errno : 0;
    return result;
}

bool write_group_file(int folder, const char* name, char value) {
    const OwnedFd file(::openat(folder, name, O_WRONLY | O_CLOEXEC));
    return ::write(file.get(), &value, 1) == 1;
}

std::vector<std::string> groups_below(int folder) {
    const int own = ::openat(folder, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    DIR* const entries = own < 0 ? nullptr : ::fdopendir(own);
    std::vector<std::string> result;
    if (entries == nullptr) {
        return result;
    }
    while (const dirent* const entry = ::readdir(entries)) {  // NOLINT(concurrency-mt-unsafe)
        if (entry->d_type == DT_DIR && entry->d_name[0] != '.') {
            result.emplace_back(entry->d_name);
        }
    }
    ::closedir(entries);
    return result;
}

OwnedFd open_group(int folder, const char* name) {
    return OwnedFd(::openat(folder, name, O_PATH | O_DIRECTORY | O_CLOEXEC));
}

// Groups may be nested, but only root can make them, and the kernel limits the depth.
// NOLINTNEXTLINE(misc-no-recursion)
void add_processes(int folder, std::vector<pid_t>& result) {
    std::istringstream lines(read_group_file(folder, "cgroup.procs").text);
    for (pid_t pid = 0; lines >> pid;) {
        if (pid != 0) {  // The kernel writes 0 for those outside of our PID namespace.
            result.push_back(pid);
        }
    }
    for (const std::string& name : groups_below(folder)) {
        add_processes(open_group(folder, name.c_str()).get(), result);
    }
}

// NOLINTNEXTLINE(misc-no-recursion)
void remove_below(int folder) {
    for (const std::string& name : groups_below(folder)) {
        remove_below(open_group(folder, name.c_str()).get());
        ::unlinkat(folder, name.c_str(), AT_REMOVEDIR);
    }
}

Error group_error(const std::string& path, int error) {
    const bool is_missing = error == ENOENT || error == ENODEV || error == ENOTDIR;
    return {is_missing ? ErrorCode::NotFound : ErrorCode::System,
            "the control group " + path + ": " + std::generic_category().message(error)};
}

}  // namespace

std::string control_group_root() {
    for (const char* const root : {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"}) {
        if (::access((std::string(root) + "/cgroup.controllers").c_str(), F_OK) == 0) {
            return root;
        }
    }
    return "";
}

Result<ControlGroup> ControlGroup::open(const std::string& path) {
    OwnedFd folder = open_group(AT_FDCWD, path.c_str());
    if (folder.get() < 0) {
        return group_error(path, errno);
    }
    OwnedFd entrance(::openat(folder.get(), "cgroup.procs", O_WRONLY | O_CLOEXEC));
    if (entrance.get() < 0) {
        return group_error(path, errno);
    }
    return ControlGroup(path, std::move(folder), std::move(entrance));
}

Result<ControlGroup> ControlGroup::create() {
    const std::string root = control_group_root();
    const std::string own = control_group_of("self");
    if (root.empty() || own.empty()) {
        return Error{ErrorCode::Unsupported, "this machine shows no control groups"};
    }
    // In some containers, the folder shows other groups than /proc does.
    auto parent = open(root + own);
    if (!parent) {
        return parent.error();
    }
    std::istringstream lines(read_group_file(parent->folder_.get(), "cgroup.procs").text);
    bool is_here = false;
    for (pid_t pid = 0; !is_here && lines >> pid;) {
        is_here = pid == ::getpid();
    }
    if (!is_here) {
        return Error{ErrorCode::Unsupported, "the control group of this process can't be seen"};
    }
    // The name is random: other supervisors may share this group, and process ids repeat across PID
    // namespaces.
    std::string path = root + (own == "/" ? "" : own) + "/memberd-XXXXXX";
    if (::mkdtemp(path.data()) == nullptr) {
        return group_error(path, errno);
    }
    ::chmod(path.c_str(), 0755);  // `systemctl status` shows it to all users.
    auto result = open(path);
    // Below a group for threads, no process can join it.
    if (!result ||
        read_group_file(result->folder_.get(), "cgroup.type").text == "domain invalid\n") {
        ::rmdir(path.c_str());
        return Error{ErrorCode::Unsupported, "no process can join " + path};
    }
    return result;
}

bool ControlGroup::is_empty() const {
    const GroupFile events = read_group_file(folder_.get(), "cgroup.events");
    if (events.error == 0) {
        return events.text.contains("populated 0");
    }
    // A group that was removed has no cgroup.events. Neither has the root group, but that has
    // cgroup.procs.
    return events.error == ENODEV ||
           (events.error == ENOENT && ::faccessat(folder_.get(), "cgroup.procs", F_OK, 0) != 0 &&
            errno == ENOENT);
}

std::vector<pid_t> ControlGroup::processes() const {
    std::vector<pid_t> result;
    add_processes(folder_.get(), result);
    return result;
}

bool ControlGroup::end() const {
    if (is_empty()) {
        // Thaw the empty group: systemd reuses it when the unit starts again.
        write_group_file(folder_.get(), "cgroup.freeze", '0');
        return true;
    }
    if (!write_group_file(folder_.get(), "cgroup.kill", '1')) {
        kill_one_by_one();
    }
    return false;
}

bool ControlGroup::end_except(const FindSpared& find_spared) const {
    // kill_one_by_one() may have frozen the group, and a spared process must be able to run.
    write_group_file(folder_.get(), "cgroup.freeze", '0');
    if (is_empty()) {
        return true;
    }
    std::vector<pid_t> others = processes();
    const std::set<pid_t> spared = find_spared(others);
    if (spared.empty()) {
        return end();
    }
    std::erase_if(others, [&spared](pid_t pid) { return spared.contains(pid); });
    for (const pid_t pid : others) {
        ::kill(pid, SIGKILL);
    }
    return others.empty();
}

void ControlGroup::kill_one_by_one() const {
    write_group_file(folder_.get(), "cgroup.freeze", '1');
    for (const pid_t pid : processes()) {
        if (pid != ::getpid()) {
            ::kill(pid, SIGKILL);  // It also ends those that are frozen.
        }
    }
}

void ControlGroup::remove() const {
    for (int i = 0; i < kRemovals; ++i) {
        remove_below(folder_.get());
        if (::rmdir(path_.c_str()) == 0 || errno != EBUSY) {
            return;
        }
        ::usleep(kRemoveAgainUs);
    }
}

}  // namespace memberd::failover

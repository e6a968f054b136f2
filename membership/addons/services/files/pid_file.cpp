#include "membership/addons/services/files/pid_file.hpp"

#include <cerrno>
#include <fcntl.h>
#include <fstream>
#include <unistd.h>
#include <vector>

#include "detector/base/number.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::services {
namespace {

constexpr double kSlackSeconds = 2;  // The clocks of files and processes are not precise.

// The wall-clock time at which a process has started, as the clock says now.
double start_of(const ServiceOwner& process) {
    const double after_boot =
        static_cast<double>(process.started) / static_cast<double>(sysconf(_SC_CLK_TCK));
    const double age = seconds(os_now().time_since_epoch()) - after_boot;
    return seconds(unix_time(os_wall_time())) - age;
}

// The wall-clock time at which this machine or container began, as the clock said then. The kernel
// makes /dev anew each time. 0 if it doesn't tell.
double begin_of_machine() {
    struct statx devices{};

    const bool is_told = ::statx(AT_FDCWD, "/dev", 0, STATX_BTIME, &devices) == 0 &&
                         (devices.stx_mask & STATX_BTIME) != 0;
    return is_told ? static_cast<double>(devices.stx_btime.tv_sec) : 0;
}

// True if the file is left from before a reboot, and its id now belongs to another process. The
// clock may have been set since the boot, so the file must be older than both the process and the
// boot.
bool is_left_over(const timespec& written, const ServiceOwner& process) {
    const auto at = static_cast<double>(written.tv_sec) + kSlackSeconds;
    return process.started != 0 && at < start_of(process) && at < begin_of_machine();
}

}  // namespace

// Rereads the pid file and looks its process up, if the file has changed. False if it is missing.
bool PidFile::follow() {
    struct stat file{};

    if (::stat(path_.c_str(), &file) != 0) {
        return errno != ENOENT;
    }
    // Unlike mtime, ctime can't be set by a program.
    const timespec written = file.st_ctim;
    std::ifstream stream(path_);
    if (!stream || (written.tv_sec == written_.tv_sec && written.tv_nsec == written_.tv_nsec)) {
        return true;
    }
    std::string word;
    stream >> word;  // Only the first word is the pid; PostgreSQL adds more lines.
    const std::vector<TextLine> lines = text_lines(word);
    id_ = lines.empty() ? "" : lines.front().text;
    const pid_t pid = leading_number<pid_t>(id_).value_or(0);
    if (pid <= 0) {
        id_.clear();
        return true;  // A file without a pid is no failure: the daemon may be writing it.
    }
    written_ = written;
    process_ = owner_with(pid);
    if (is_left_over(written, process_)) {
        process_ = {};
    }
    return true;
}

units::ProcessState PidFile::read() {
    if (!follow() || id_.empty()) {
        return {0, false, "there is no process id in " + path_};
    }
    if (!is_running(process_)) {
        return {0, false, "the process " + id_ + " of " + path_ + " has ended"};
    }
    return {process_.pid, false, ""};
}

}  // namespace memberd::services

#include "membership/addons/failover/units/disk_records.hpp"

#include <filesystem>
#include <iomanip>
#include <sstream>
#include <system_error>
#include <systemd/sd-daemon.h>
#include <tuple>
#include <utility>

#include "membership/addons/failover/process/survivors.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/sd_notify.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::units {

DiskRecords::DiskRecords(const std::string& service_file)
    : folder_("/run/memberd-disks/" + service_file) {}

void DiskRecords::add(DiskRecord record, int events) const {
    if (folder_.empty()) {
        return;
    }
    for (const TextLine& line : text_lines_of_file("/proc/self/fdinfo/" + std::to_string(events))) {
        record.watch = line.text.starts_with("inotify ") ? line.text : record.watch;
    }
    if (!record.watch.empty()) {
        ::sd_pid_notify_with_fds(0, 0, ("FDSTORE=1\nFDNAME=" + record.name).c_str(), &events, 1);
    }
    const failover::Mount& mount = record.mount;
    std::ostringstream text;
    text << mount.device << ' ' << record.files_device;
    for (const std::string& word :
         {record.unit, mount.path, mount.type, mount.source, record.watch}) {
        text << ' ' << std::quoted(word);
    }
    std::error_code ignored;
    std::filesystem::create_directories(folder_, ignored);
    // Without the record, `units end` still finds a file system whose unit is mounted.
    std::ignore = replace_file(folder_ + '/' + record.name, text.str() + '\n');
}

void DiskRecords::remove(const std::string& name) const {
    if (!folder_.empty()) {
        std::error_code ignored;
        std::filesystem::remove(folder_ + '/' + name, ignored);
        ServiceNotifier().notify("FDSTOREREMOVE=1\nFDNAME=" + name);
    }
}

void DiskRecords::clear() const {
    for (const DiskRecord& record : all()) {
        remove(record.name);
    }
}

std::vector<DiskRecord> DiskRecords::all() const {
    std::vector<DiskRecord> records;
    for (const std::filesystem::path& file : files_in(folder_)) {
        DiskRecord record{file.filename(), "", {}};
        failover::Mount& mount = record.mount;
        std::istringstream text(text_of_file(file));
        if (text >> mount.device >> record.files_device >> std::quoted(record.unit) >>
            std::quoted(mount.path) >> std::quoted(mount.type) >> std::quoted(mount.source) >>
            std::quoted(record.watch)) {
            records.push_back(std::move(record));
        }
    }
    return records;
}

std::string find_kept_watch(const DiskRecord& record) {
    for (const std::filesystem::path& fdinfo : files_in("/proc/1/fdinfo")) {
        if (lists_watch(fdinfo, record)) {
            return fdinfo;
        }
    }
    return "";
}

// The line has the device number and the file handle of the root, so it fits no other file system.
bool lists_watch(const std::string& fdinfo, const DiskRecord& record) {
    return !record.watch.empty() && text_of_file(fdinfo).contains(record.watch);
}

std::string ids_of_disks() {
    return failover::ids_at(failover::own_pid_space()) + ",disks";
}

}  // namespace memberd::units

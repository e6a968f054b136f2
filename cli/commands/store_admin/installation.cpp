#include "cli/commands/store_admin/installation.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <sstream>
#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/commands/store_admin/certificates.hpp"
#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/child.hpp"
#include "membership/os/own_addresses.hpp"
#include "membership/os/runtime_dir.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/os/untrusted_folder.hpp"

namespace memberd::store::installation {
namespace {

namespace files = std::filesystem;

constexpr std::chrono::seconds kSystemdLimit{60};
constexpr std::chrono::seconds kInstallLimit{600};
constexpr unsigned kFolderMode = 0755;
constexpr unsigned kDataMode = 0700;
constexpr const char* kDataFile = "/member/snap/db";  // in a data folder

Status do_command(const std::vector<std::string>& command,
                  std::chrono::seconds limit = kSystemdLimit) {
    const Ran ran = run_to_end(command, limit);
    if (ran.exit_code == 0) {
        return {};
    }
    return Error{ErrorCode::System,
                 fmt::format("`{}` failed: {}", fmt::join(command, " "), ran.output)};
}

Status write_with_folder(const std::string& path, const std::string& text) {
    Status folder = make_directories(files::path(path).parent_path(), kFolderMode);
    return folder ? write_key_file(path, text) : folder;
}

ino_t inode_of(const std::string& path) {
    struct stat found = {};
    return stat(path.c_str(), &found) == 0 ? found.st_ino : 0;
}

// The folder above the store's data belongs to the user memberd, who can replace any name in it at
// any time. So root opens what it needs once, and then uses descriptor_path().
Result<OwnedFd> open_store_path(const files::path& top, const std::string& below, int flags) {
    OwnedFd opened = open_below(top.parent_path(), top.filename().string() + below, flags);
    if (opened.get() < 0) {
        const std::string reason = open_error_text(errno);
        return Error{ErrorCode::System,
                     fmt::format("{}{} can't be opened: {}", top.string(), below, reason)};
    }
    return opened;
}

// Also valid in a child process.
std::string descriptor_path(const OwnedFd& opened) {
    return fmt::format("/proc/{}/fd/{}", getpid(), opened.get());
}

// An empty folder that no other user can write to.
Result<OwnedFd> make_private_folder(const std::string& path) {
    std::error_code ignored;
    files::remove_all(path, ignored);
    const Status made = make_directories(path, kDataMode);
    Result<OwnedFd> folder = made ? open_store_path(path, "", O_DIRECTORY) : made.error();
    struct stat found = {};
    if (folder && (fstat(folder->get(), &found) != 0 || found.st_uid != geteuid())) {
        return Error{ErrorCode::Conflict, path + " belongs to another user: remove it"};
    }
    return folder;
}

std::string own_host_name() {
    std::array<char, 256> name{};
    gethostname(name.data(), name.size() - 1);
    const std::string result = name.data();
    const bool is_plain = std::ranges::all_of(
        result, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '.'; });
    return is_plain ? result : "";
}

// A program of the etcd that memberd-store.service starts. /usr/bin comes first, so that a
// downloaded version never takes over the data of the distribution's etcd.
std::string etcd_program(const std::string& name) {
    std::error_code ignored;
    return (files::exists("/usr/bin/etcd", ignored) ? "/usr/bin/" : "/usr/local/bin/") + name;
}

bool has_etcd_programs() {
    std::error_code ignored;
    return files::exists(etcd_program("etcd"), ignored) &&
           files::exists(etcd_program("etcdctl"), ignored);
}

Result<BoltFile> open_draft(const std::string& path) {
    return BoltFile::open(OwnedFd(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600)));
}

enum class Source {
    Backup,
    DataFile,  // It lacks the hash at the end of a backup.
};

// etcd's own words for a bad checksum suggest skipping the check, or list two hashes byte by byte.
std::string why_not_restored(const std::string& name, const std::string& output) {
    std::istringstream lines(output);
    std::string reason;
    for (std::string line; std::getline(lines, line);) {
        reason = line.empty() ? reason : line;
        if (line.starts_with("Error: ") || line.starts_with("panic: ")) {
            reason = line.substr(line.find(' ') + 1);
            break;
        }
    }
    // etcd seeks to the checksum at the file's end.
    const bool lacks_hash =
        reason.starts_with("snapshot missing hash") || reason.starts_with("seek ");
    if (lacks_hash || reason.starts_with("expected sha256")) {
        return fmt::format(
            "{} is truncated or damaged, or is no backup of etcd: its checksum is {}", name,
            lacks_hash ? "missing" : "wrong");
    }
    return fmt::format("etcd can't restore {}: {}", name, reason);
}

Status restore_snapshot(Source kind,
                        const std::string& source,
                        const std::string& draft,
                        const StoreMachine& machine,
                        const std::string& id) {
    std::error_code ignored;
    // etcd 3.6 has `snapshot restore` only in etcdutl, and 3.4 only in etcdctl.
    const Ran ran = run_to_end(
        {"env", "ETCDCTL_API=3",
         etcd_program(files::exists(etcd_program("etcdutl"), ignored) ? "etcdutl" : "etcdctl"),
         "snapshot", "restore", source, "--name=" + machine.name,
         "--initial-cluster=" + machine.name + '=' + machine.peer_url(),
         "--initial-advertise-peer-urls=" + machine.peer_url(), "--initial-cluster-token=" + id,
         "--data-dir=" + draft, fmt::format("--skip-hash-check={}", kind == Source::DataFile)},
        kInstallLimit);
    if (ran.exit_code == 0) {
        return {};
    }
    return Error{ErrorCode::System,
                 why_not_restored(kind == Source::Backup ? source : "the data", ran.output)};
}

// `backup` is as for restore_data().
Status check_source(const std::string& backup) {
    std::error_code ignored;
    if (!files::exists(backup.empty() ? kDataFolder + std::string(kDataFile) : backup, ignored)) {
        return Error{ErrorCode::NotFound, backup.empty()
                                              ? "this machine has no data of a store: name a backup"
                                              : fmt::format("there is no file {}", backup)};
    }
    if (backup.empty() || backup == kNoBackup) {
        return {};
    }
    if (!files::is_regular_file(backup, ignored)) {
        return Error{ErrorCode::Conflict, backup + " is no regular file"};
    }
    if (files::file_size(backup, ignored) == 0) {
        return Error{ErrorCode::Conflict,
                     fmt::format("{} is empty, as after a failed copy. To begin without a backup, "
                                 "name {}",
                                 backup, kNoBackup)};
    }
    return {};
}

// Makes the data folder `draft`, in a private folder. `backup` is as for restore_data().
Status make_draft(const std::string& backup,
                  const std::string& draft,
                  const StoreMachine& machine,
                  const std::string& id) {
    std::error_code ignored;
    if (backup.empty()) {
        const Result<OwnedFd> own = open_store_path(kDataFolder, kDataFile, O_RDONLY);
        Status stopped = own ? stop() : own.error();
        return stopped
                   ? restore_snapshot(Source::DataFile, descriptor_path(*own), draft, machine, id)
                   : stopped;
    }
    if (backup != kNoBackup) {
        return restore_snapshot(Source::Backup, backup, draft, machine, id);
    }
    // An empty store begins with a snapshot too. Otherwise a new etcd member would replay the log
    // from revision 1, instead of copying the data file.
    const std::string empty = draft + ".empty";
    Result<BoltFile> file = open_draft(empty);
    Status made = file ? write_empty_backup(*file) : file.error();
    made = made ? restore_snapshot(Source::DataFile, empty, draft, machine, id) : made;
    files::remove(empty, ignored);
    return made;
}

// Requires that etcd is stopped.
Result<BoltFile> open_own_data() {
    Result<OwnedFd> own = open_store_path(kDataFolder, kDataFile, O_RDONLY);
    return own ? BoltFile::open(*std::move(own)) : own.error();
}

}  // namespace

std::uint64_t own_revision() {
    const Result<BoltFile> file = open_own_data();
    const Result<std::uint64_t> newest = file ? newest_revision(*file) : file.error();
    return newest ? *newest : 0;
}

Status check_etcd_available() {
    std::error_code ignored;
    if (has_etcd_programs() || files::exists("/usr/bin/apt-get", ignored)) {
        return {};
    }
    return Error{ErrorCode::NotFound,
                 "install etcd 3.4 or later first: put all programs of its release (etcd, etcdctl, "
                 "and from 3.5 on etcdutl) into /usr/local/bin or /usr/bin"};
}

Status install_etcd() {
    if (Status available = check_etcd_available(); !available || has_etcd_programs()) {
        return available;
    }
    std::error_code ignored;
    // Mask etcd.service first, or Debian's package would run a second etcd, now and at each boot.
    const bool is_new = !files::exists("/lib/systemd/system/etcd.service", ignored);
    if (is_new) {
        if (Status masked = do_command({"systemctl", "mask", "etcd.service"}); !masked) {
            return masked;
        }
    }
    const std::vector<std::string> install{"env",
                                           "DEBIAN_FRONTEND=noninteractive",
                                           "apt-get",
                                           "install",
                                           "-q",
                                           "-y",
                                           "--no-install-recommends",
                                           "-o",
                                           "DPkg::Lock::Timeout=120",
                                           "etcd-server",
                                           "etcd-client"};
    Status installed = do_command(install, kInstallLimit);
    if (!installed && do_command({"apt-get", "update", "-q"}, kInstallLimit)) {
        installed = do_command(install, kInstallLimit);
    }
    if (is_new) {
        for (const char* const verb : {"unmask", "disable"}) {
            Status undone = do_command({"systemctl", verb, "etcd.service"});
            if (installed && !undone) {
                return undone;
            }
        }
    }
    return installed;
}

bool has_data() {
    std::error_code ignored;
    return files::exists(files::path(kDataFolder) / "member/wal", ignored);
}

DiscoveredStore own_store(const std::string& member, const std::string& host) {
    const auto file = services::parse_service_file(text_of_file(kServiceFile), kServiceFile);
    DiscoveredStore result;
    for (const auto& [tag, value] : file ? file->offer.tags : decltype(file->offer.tags)()) {
        if (tag == "id") {
            result.id = value;
        } else if (tag == "tls") {
            result.has_tls = value == "yes";
        }
    }
    result.hosts = {
        {member, fmt::format("{}:{}", result.has_tls ? host : "127.0.0.1", kClientPort)}};
    return result;
}

bool has_tls() {
    return text_of_file(kSettingsFile).contains("trusted-ca-file");
}

std::uint64_t quota() {
    constexpr std::string_view kSetting = "\nquota-backend-bytes:";
    const std::string text = text_of_file(kSettingsFile);
    const std::size_t found = text.find(kSetting);
    std::uint64_t result = kQuotaBytes;
    if (found != std::string::npos) {
        std::istringstream(text.substr(found + kSetting.size())) >> result;
    }
    return result;
}

Result<bool> write_certificate(const std::string& host, const std::string& key_folder) {
    std::vector<std::string> addresses{host, "127.0.0.1", "::1", "localhost"};
    for (const OwnAddress& own : own_addresses()) {
        if (can_be_reached(own.address)) {
            addresses.push_back(ip_text(own.address));
        }
    }
    if (const std::string name = own_host_name(); !name.empty()) {
        addresses.push_back(name);
    }
    const auto certificate = make_machine_certificate(key_folder, addresses);
    if (certificate && is_equivalent(text_of_file(kCertificateFile), *certificate)) {
        return false;
    }
    const Status written =
        certificate ? write_with_folder(kCertificateFile, *certificate) : certificate.error();
    return written ? Result<bool>(true) : written.error();
}

Status write_settings(const std::string& text) {
    return write_with_folder(kSettingsFile, text);
}

Status write_service_file(const std::string& id, bool has_tls) {
    const std::string text = service_file_text(id, has_tls);
    if (text_of_file(kServiceFile) == text) {
        return {};
    }
    Status written = write_with_folder(kServiceFile, text);
    // Reload the agent by SIGHUP: `systemctl reload` would fail on a mistake in an unrelated file.
    return written ? do_command({"systemctl", "kill", "--kill-who=main", "--signal=HUP", "memberd"})
                   : written;
}

Status start() {
    return do_command({"systemctl", "enable", "--now", kUnit});
}

Status restart() {
    Status made = make_directories(kDataFolder, kDataMode);
    const Result<OwnedFd> data =
        made ? open_store_path(kDataFolder, "", O_DIRECTORY) : made.error();
    // memberd-store.service starts only if this file exists.
    made = data ? replace_file(descriptor_path(*data) + "/begun", "") : data.error();
    made = made ? do_command({"chown", "-R", "memberd:memberd", kDataFolder}) : made;
    made = made ? do_command({"systemctl", "enable", kUnit}) : made;
    return made ? do_command({"systemctl", "restart", kUnit}) : made;
}

bool is_running() {
    return do_command({"systemctl", "is-active", "--quiet", kUnit}).has_value();
}

Status stop() {
    return do_command({"systemctl", "stop", kUnit});
}

Status terminate() {
    const Ran shown =
        run_to_end({"systemctl", "show", "--property=MainPID", "--value", kUnit}, kSystemdLimit);
    pid_t pid = 0;
    std::istringstream(shown.output) >> pid;
    // systemd doesn't restart a program that SIGTERM has ended.
    if (shown.exit_code != 0 || (pid > 0 && kill(pid, SIGTERM) != 0)) {
        return Error{ErrorCode::System,
                     "this clone's etcd can't be stopped: run `systemctl stop memberd-store`"};
    }
    return {};
}

Status set_data_aside() {
    if (Status stopped = stop(); !stopped) {
        return stopped;
    }
    std::error_code error;
    if (!files::exists(kDataFolder, error)) {
        return {};
    }
    files::remove_all(kOldDataFolder, error);
    files::rename(kDataFolder, kOldDataFolder, error);
    return error ? Status(Error{ErrorCode::System,
                                fmt::format("{} can't be moved: {}", kDataFolder, error.message())})
                 : Status();
}

Result<FirstData> restore_data(const std::string& backup,
                               const StoreMachine& machine,
                               const std::string& id,
                               std::uint64_t revision_min,
                               const std::function<Status()>& confirm) {
    if (Status usable = check_source(backup); !usable) {
        return usable.error();
    }
    std::error_code error;
    // If a link of another user hides the old data, their revision would be missed.
    const Result<OwnedFd> old = files::exists(kDataFolder, error)
                                    ? open_store_path(kDataFolder, "", O_DIRECTORY)
                                    : OwnedFd();
    const Result<OwnedFd> drafts = old ? make_private_folder(kNewDataFolder) : old.error();
    if (!drafts) {
        return drafts.error();
    }
    const std::string draft = descriptor_path(*drafts) + "/data";
    Status made = make_draft(backup, draft, machine, id);
    made = made ? stop() : made;
    made = made ? confirm() : made;
    Result<BoltFile> file = made ? open_draft(draft + kDataFile) : made.error();
    Result<FirstData> first =
        file ? prepare_first_data(*file, revision_min, open_own_data()) : file.error();
    if (Status empty = first ? set_data_aside() : first.error(); !empty) {
        return empty.error();
    }
    files::rename(draft, kDataFolder, error);
    if (error) {
        return Error{ErrorCode::System,
                     fmt::format("{}.new/data can't be moved: {}", kDataFolder, error.message())};
    }
    files::remove(kNewDataFolder, error);
    return first;
}

Before before() {
    return {text_of_file(kSettingsFile), inode_of(kDataFolder), is_running()};
}

Status roll_back(const Before& before) {
    if (inode_of(kDataFolder) != before.data) {
        if (Status stopped = stop(); !stopped) {
            return stopped;
        }
        std::error_code error;
        files::remove_all(kDataFolder, error);
        if (before.data != 0) {
            files::rename(kOldDataFolder, kDataFolder, error);
        }
        if (error) {
            return Error{ErrorCode::System, fmt::format("{}.old can't be moved back: {}",
                                                        kDataFolder, error.message())};
        }
    }
    Status written = before.settings.empty() ? Status() : write_settings(before.settings);
    return written && before.was_running ? start() : written;
}

bool has_lost_log() {
    // memberd-store.service looks for the same words.
    return do_command({"journalctl", "--quiet", "--unit", kUnit, "--since", "-30s", "--grep",
                       "out of range .lastIndex"})
        .has_value();
}

std::string latest_error() {
    const Ran log = run_to_end({"journalctl", "--unit", kUnit, "--lines", "50", "--output", "cat"},
                               kSystemdLimit);
    std::istringstream lines(log.output);
    std::string result;
    for (std::string line; std::getline(lines, line);) {
        if (line.contains("fatal") || line.contains("panic") || line.contains("no space left")) {
            result = line;
        }
    }
    return result;
}

}  // namespace memberd::store::installation

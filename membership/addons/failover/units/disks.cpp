#include "membership/addons/failover/units/disks.hpp"

#include <algorithm>
#include <csignal>
#include <cstdint>
#include <fcntl.h>
#include <filesystem>
#include <functional>
#include <mutex>
#include <optional>
#include <sched.h>
#include <set>
#include <string>
#include <string_view>
#include <sys/inotify.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/types.h>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "detector/base/number.hpp"
#include "detector/base/owned_fd.hpp"
#include "membership/addons/failover/process/mounts.hpp"
#include "membership/addons/failover/process/survivors.hpp"
#include "membership/base/thread.hpp"
#include "membership/os/process_tree.hpp"
#include "membership/os/service_owner.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/os/worker.hpp"

namespace memberd::units {
namespace {

using failover::is_at_or_below;
using failover::Mount;

struct FileOrigin {
    dev_t device = 0;
    std::uint64_t mount_id = 0;
};

// Asks for no attribute, so that a network file system doesn't ask its server.
std::optional<FileOrigin> origin_of(const std::string& path) {
    struct statx file{};

    if (::statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, 0, &file) != 0 ||
        (file.stx_mask & STATX_MNT_ID) == 0) {
        return std::nullopt;
    }
    return FileOrigin{makedev(file.stx_dev_major, file.stx_dev_minor), file.stx_mnt_id};
}

// Relative to /proc.
std::string link_to(const OwnedFd& file) {
    return fmt::format("thread-self/fd/{}", file.get());
}

const Mount* find_mount(const std::vector<Mount>& table, const std::optional<FileOrigin>& file) {
    const auto found = std::ranges::find_if(
        table, [&file](const Mount& mount) { return file && mount.id == file->mount_id; });
    return found == table.end() ? nullptr : &*found;
}

// One process of each mount namespace.
std::vector<pid_t> one_per_mount_namespace() {
    std::set<std::filesystem::path> seen;
    std::vector<pid_t> result;
    for (const pid_t pid : all_processes()) {
        std::error_code error;
        const auto name = std::filesystem::read_symlink(fmt::format("/proc/{}/ns/mnt", pid), error);
        if (!error && seen.insert(name).second) {
            result.push_back(pid);
        }
    }
    return result;
}

// Runs `work` on a thread that has joined this mount namespace, and waits for it. There, absolute
// paths belong to that namespace, and relative ones to our /proc.
void run_in_mount_namespace(const OwnedFd& space, const std::function<void()>& work) {
    const OwnedFd proc(::open("/proc", O_PATH | O_CLOEXEC));
    auto thread = Thread::start([&] {
        if (::unshare(CLONE_FS) == 0 && ::setns(space.get(), CLONE_NEWNS) == 0 &&
            ::fchdir(proc.get()) == 0) {
            work();
        }
    });
    if (thread) {
        thread->join();
    }
}

std::string place_text(const Mount& mount, pid_t process) {
    return fmt::format("at {}, as {} sees it", mount.path, names_of({process}));
}

// The links in /proc to each file that a process has open or mapped.
std::vector<std::string> links_of(pid_t pid) {
    const std::string process = fmt::format("/proc/{}/", pid);
    std::vector<std::string> result{process + "cwd", process + "root", process + "exe"};
    for (const char* const folder : {"fd", "map_files"}) {
        for (const std::filesystem::path& file : files_in(process + folder)) {
            result.push_back(file.string());
        }
    }
    return result;
}

// The mounts in the mount namespace of `process`, perhaps a container's. Never waits for a disk.
std::vector<Mount> mounts_of(pid_t process) {
    return failover::read_mount_table(fmt::format("/proc/{}/mountinfo", process));
}

constexpr Duration kPollMounts = std::chrono::milliseconds(200);
constexpr Duration kWatchLimit = std::chrono::seconds(1);
constexpr Duration kExplainWait = std::chrono::seconds(5);

bool uses(pid_t pid, const std::string& folder) {
    const std::vector<std::string> links = links_of(pid);
    return std::ranges::any_of(links, [&folder](const std::string& link) {
        std::error_code ignored;
        return is_at_or_below(std::filesystem::read_symlink(link, ignored).string(), folder);
    });
}

// The topmost one. The trigger of an automount is no disk.
std::optional<Mount> mount_at(const std::vector<Mount>& table, const std::string& path) {
    const auto found = std::find_if(table.rbegin(), table.rend(), [&path](const Mount& mount) {
        return mount.path == path && mount.type != "autofs";
    });
    return found == table.rend() ? std::nullopt : std::optional(*found);
}

}  // namespace

std::string names_of(const std::vector<pid_t>& processes) {
    std::string result;
    for (const pid_t pid : processes) {
        result += fmt::format("{}{} (pid {})", result.empty() ? "" : ", ", process_name(pid), pid);
    }
    return result;
}

// The file system that a mount unit has mounted, until the kernel shuts it down.
//
// Mount tables can't tell when that is: a lazily unmounted file system is in none of them, and
// afterwards the kernel gives its device number to the next file system. An inotify watch can. It
// doesn't keep the file system mounted, and gets IN_UNMOUNT after the final sync and before the
// number is free (generic_shutdown_super() in the kernel).
//
// Invariant: a process is killed, or a mount removed, only if it was seen with the device number
// first, and the watch was still silent afterwards. Then the number meant this file system.
//
// Any thread may call it. watch() and evict() may wait for a disk; the others never do.
class FileSystem {
  public:
    enum class State : std::uint8_t {
        New,  // watch() hasn't returned.
        Exists,
        Gone,
        Unwatched  // The kernel has refused the watch, so the device number proves nothing.
    };

    // `mount` is from the table of process 1.
    FileSystem(std::string unit, Mount mount)
        : unit_(std::move(unit)),
          mount_(std::move(mount)),
          events_(::inotify_init1(IN_CLOEXEC | IN_NONBLOCK)),
          name_(fmt::format("disk-{}-{}", ::getpid(), events_.get())) {}

    // For a file system whose watch systemd has kept. Needs no watch().
    explicit FileSystem(const DiskRecord& record)
        : unit_(record.unit),
          mount_(record.mount),
          files_device_(record.files_device),
          events_(-1),
          name_(record.name),
          is_kept_(
              [record, fdinfo = find_kept_watch(record)] { return lists_watch(fdinfo, record); }),
          state_(State::Exists) {}

    // Call it once, while the unit is mounted.
    void watch() {
        bool is_watched = false;
        {  // While `root` is open, the unit can't be unmounted.
            const OwnedFd root(::open(("/proc/1/root" + mount_.path).c_str(), O_PATH | O_CLOEXEC));
            const std::string link = "/proc/" + link_to(root);
            const std::optional<FileOrigin> origin = origin_of(link);
            const std::vector<Mount> table = mounts_of(1);
            const Mount* const opened = find_mount(table, origin);
            is_watched = opened != nullptr && opened->device == mount_.device &&
                         opened->path == mount_.path &&
                         ::inotify_add_watch(events_.get(), link.c_str(), IN_UNMOUNT) >= 0;
            files_device_ = origin ? origin->device : 0;
        }
        const std::lock_guard lock(mutex_);
        state_ = is_watched ? State::Exists : State::Unwatched;
    }

    // Call it after watch().
    void add_to(const DiskRecords& records) const {
        records.add({name_, unit_, mount_, files_device_}, events_.get());
    }

    void remove_from(const DiskRecords& records) const { records.remove(name_); }

    [[nodiscard]] State state() {
        const std::lock_guard lock(mutex_);
        inotify_event event{};
        if (state_ == State::Exists && is_kept_) {
            state_ = is_kept_() ? State::Exists : State::Unwatched;  // systemd may have closed it.
        } else if (state_ == State::Exists && ::read(events_.get(), &event, sizeof event) > 0) {
            // Only IN_UNMOUNT proves an unmount. The inotify watch also ends if its folder is
            // deleted, as the source of a bind mount can be.
            state_ = (event.mask & IN_UNMOUNT) != 0 ? State::Gone : State::Unwatched;
        }
        return state_;
    }

    [[nodiscard]] const std::string& unit() const { return unit_; }

    [[nodiscard]] dev_t device() const { return mount_.device; }

    // One step towards freeing the file system in all mount namespaces: kills the processes that
    // use it or, if there are none, unmounts it. If neither is left, does the same to overlays that
    // have a layer on it. Does nothing unless the state is Exists.
    void evict(Eviction& result) {
        if (state() == State::Exists && !evict_from(Target::Itself, result)) {
            evict_from(Target::Overlays, result);
        }
    }

    // For a file system without a watch: where one with the same device number, type and source is
    // mounted, such as "at /data, as bash (pid 4712) sees it". Empty: nowhere.
    [[nodiscard]] std::string find_similar_mount() const {
        for (const pid_t pid : one_per_mount_namespace()) {
            for (const Mount& mount : mounts_of(pid)) {
                // NFS appends the folder of a bind mount to the source.
                if (mount.device == mount_.device && mount.type == mount_.type &&
                    mount.source.starts_with(mount_.source)) {
                    return place_text(mount, pid);
                }
            }
        }
        return "";
    }

  private:
    // An open mount, whose id the kernel therefore can't reuse.
    struct Pinned {
        OwnedFd space;  // its mount namespace
        OwnedFd root;
        Mount mount;
        pid_t seen_by = 0;
    };

    enum class Target : std::uint8_t {
        Itself,
        Overlays
    };

    // False if it has found neither a user nor a mount.
    bool evict_from(Target target, Eviction& result) {
        const std::vector<Pinned> mounts = pin_mounts(target);
        if (state() != State::Exists || (target == Target::Overlays && mounts.empty())) {
            return false;
        }
        std::set<std::uint64_t> mount_ids;
        for (const Pinned& pinned : mounts) {
            mount_ids.insert(pinned.mount.id);
            result.news.push_back(
                fmt::format("the disk of {} is also {} {}. It is unmounted there too", unit_,
                            target == Target::Itself ? "mounted" : "a layer of the overlay",
                            place_text(pinned.mount, pinned.seen_by)));
        }
        // Kill before unmounting: no mount table leads to the processes that use a detached
        // overlay.
        if (kill_users(mount_ids, result)) {
            return true;
        }
        for (const Pinned& pinned : mounts) {
            run_in_mount_namespace(pinned.space, [link = link_to(pinned.root)] {
                // Make the mount private first, or the unmount of its submounts would propagate to
                // their peer mounts elsewhere.
                if (::mount("none", link.c_str(), nullptr, MS_REC | MS_PRIVATE, nullptr) == 0) {
                    ::umount2(link.c_str(), MNT_DETACH);
                }
            });
        }
        return !mounts.empty();
    }

    [[nodiscard]] std::vector<Pinned> pin_mounts(Target target) const {
        std::vector<Pinned> result;
        for (const pid_t pid : one_per_mount_namespace()) {
            const OwnedFd space(
                ::open(fmt::format("/proc/{}/ns/mnt", pid).c_str(), O_RDONLY | O_CLOEXEC));
            run_in_mount_namespace(space, [&] {
                const std::vector<Mount> before =
                    failover::read_mount_table("thread-self/mountinfo");
                for (const Mount& mount : before) {
                    if (!is_target(target, mount, before)) {
                        continue;
                    }
                    // The path may lead to another mount, which hides this one or has replaced it.
                    OwnedFd root(::open(mount.path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC));
                    const auto table = failover::read_mount_table("thread-self/mountinfo");
                    const Mount* const opened = find_mount(table, origin_of(link_to(root)));
                    if (opened != nullptr && is_target(target, *opened, table)) {
                        result.push_back({OwnedFd(::fcntl(space.get(), F_DUPFD_CLOEXEC, 0)),
                                          std::move(root), *opened, pid});
                    }
                }
            });
        }
        return result;
    }

    [[nodiscard]] bool is_target(Target target,
                                 const Mount& mount,
                                 const std::vector<Mount>& table) const {
        if (target == Target::Itself) {
            return mount.device == mount_.device;
        }
        // The kernel names an overlay's layers only by path. Skip a layer if, in this mount
        // namespace, another disk is mounted over that path.
        return std::ranges::any_of(mount.layers, [&](const std::string& layer) {
            return is_at_or_below(layer, mount_.path) &&
                   std::ranges::none_of(table, [&](const Mount& other) {
                       return other.id != mount.id && other.device != mount_.device &&
                              other.type != "autofs" && is_at_or_below(other.path, mount_.path) &&
                              is_at_or_below(layer, other.path);
                   });
        });
    }

    // Kills the processes that use a file of this file system or `mount_ids`. False if none does.
    bool kill_users(const std::set<std::uint64_t>& mount_ids, Eviction& result) {
        const auto is_ours = [&](const std::string& link) {
            const std::optional<FileOrigin> file = origin_of(link);
            return file && (file->device == mount_.device || file->device == files_device_ ||
                            mount_ids.contains(file->mount_id));
        };
        bool has_users = false;
        for (const pid_t pid : all_processes()) {
            if (pid == 1 || pid == ::getpid()) {
                continue;
            }
            const ServiceOwner process = owner_with(pid);
            const std::vector<std::string> links = links_of(pid);
            if (std::ranges::none_of(links, is_ours)) {
                continue;
            }
            has_users = true;
            const failover::Survivors user = failover::find_survivors({pid});
            // Recheck before the kill: the pid or the device number may have been reused meanwhile.
            if (!user.ids.empty() && state() == State::Exists && is_running(process)) {
                ::kill(pid, SIGKILL);
                result.killed[pid] = user.ids;
                result.news.push_back(
                    fmt::format("{} still uses the disk of {}, so it is killed", user.name, unit_));
            }
        }
        return has_users;
    }

    std::string unit_;
    Mount mount_;
    dev_t files_device_ = 0;  // what stat() says, which differs on btrfs. Set before Exists
    OwnedFd events_;
    std::string name_;               // as DiskRecord::name
    std::function<bool()> is_kept_;  // set only for an inherited file system
    std::mutex mutex_;               // for `state_`
    State state_ = State::New;
};

// systemd writes '/' as '-', and other characters as \x2d.
std::string mount_of(const std::string& unit) {
    constexpr std::string_view kEnd = ".mount";
    if (!unit.ends_with(kEnd) || unit == "-.mount") {
        return "";
    }
    const std::string name = unit.substr(0, unit.size() - kEnd.size());
    std::string result = "/";
    for (std::size_t i = 0; i < name.size(); ++i) {
        const bool is_escape = name.compare(i, 2, "\\x") == 0 && i + 4 <= name.size();
        if (const auto code =
                is_escape ? leading_number<int>(name.substr(i + 2, 2), 16) : std::nullopt) {
            result += static_cast<char>(*code);
            i += 3;
        } else {
            result += name[i] == '-' ? '/' : name[i];
        }
    }
    return result;
}

std::vector<pid_t> mount_users(const std::string& path) {
    const std::optional<Mount> own = mount_at(mounts_of(1), path);
    std::vector<pid_t> result;
    for (const pid_t pid : own ? all_processes() : std::vector<pid_t>()) {
        if (pid > 1 && uses(pid, path)) {
            const std::optional<Mount> seen = mount_at(mounts_of(pid), path);
            if (seen && seen->device == own->device) {
                result.push_back(pid);
            }
        }
    }
    return result;
}

void Disks::inherit() {
    for (const DiskRecord& record : records_.all()) {
        disks_.push_back(std::make_shared<FileSystem>(record));
    }
}

std::string Disks::unit_in_use() const {
    return disks_.empty() ? "" : disks_.front()->unit();
}

std::string Disks::find_mounted(const UnitState& state) {
    for (const Unit* const unit : state.all()) {
        if (unit->is_mounted()) {
            return unit->id;
        }
    }
    forget_gone();
    return unit_in_use();
}

void Disks::note(Instant now, const Unit& unit) {
    const std::string path = mount_of(unit.id);
    if (path.empty()) {
        return;
    }
    forget_gone();
    if (const auto noted = noted_.find(unit.id);
        noted != noted_.end() && noted->second == unit.active_since) {
        return;
    }
    const std::vector<Mount> table = mounts_of(1);
    const std::optional<Mount> mount = mount_at(table, path);
    if (!mount) {
        return;
    }
    noted_[unit.id] = unit.active_since;
    // A bind mount of a file system that is mounted elsewhere too, perhaps as the root, must never
    // be evicted.
    const bool is_shared = std::ranges::any_of(table, [&](const Mount& other) {
        return other.device == mount->device && !is_at_or_below(other.path, path);
    });
    const bool is_known = std::ranges::any_of(disks_, [&](const auto& disk) {
        return disk->device() == mount->device && disk->state() == FileSystem::State::Exists;
    });
    if (is_shared || is_known) {
        return;
    }
    forget_if([&](FileSystem& disk) {
        return disk.device() == mount->device && disk.state() == FileSystem::State::Unwatched;
    });
    const auto& disk = disks_.emplace_back(std::make_shared<FileSystem>(unit.id, *mount));
    const bool has_thread = Worker::do_apart([disk, records = records_] {
        disk->watch();
        disk->add_to(records);
    });
    watch_until_ = has_thread ? now + kWatchLimit : now;
}

bool Disks::is_noting(Instant now) const {
    return now < watch_until_ &&
           std::ranges::any_of(
               disks_, [](const auto& disk) { return disk->state() == FileSystem::State::New; });
}

void Disks::forget_if(const std::function<bool(FileSystem&)>& is_over) {
    std::erase_if(disks_, [&](const auto& disk) {
        const bool must_go = is_over(*disk);
        if (must_go) {
            disk->remove_from(records_);
        }
        return must_go;
    });
}

// Forgets unmounted file systems, so that note() finds the new one of a still active mount unit.
void Disks::forget_gone() {
    forget_if([this](FileSystem& disk) {
        const bool is_gone = disk.state() == FileSystem::State::Gone;
        if (is_gone) {
            noted_.erase(disk.unit());
        }
        return is_gone;
    });
}

bool Disks::free(Instant now, const Say& say) {
    if (const auto eviction = eviction_.next()) {
        is_evicting_ = false;
        killed_.insert_range(eviction->killed);
        for (const std::string& sentence : eviction->news) {
            say_once(sentence, say);
        }
    }
    forget_gone();
    if (!is_evicting_ && now >= poll_at_ && !disks_.empty()) {
        poll_at_ = now + kPollMounts;
        explain_at_ = std::min(explain_at_, now + kExplainWait);
        evict(now, say);
    }
    // The last user of a file system shuts it down, and may write until that process has ended.
    std::erase_if(killed_, [](const auto& killed) { return failover::have_ended(killed.second); });
    if (!disks_.empty() || is_evicting_ || !killed_.empty()) {
        return false;
    }
    *this = Disks(records_);
    return true;
}

void Disks::evict(Instant now, const Say& say) {
    forget_if([&](FileSystem& disk) {
        std::string obstacle;
        if (disk.state() == FileSystem::State::Exists) {
            obstacle = "is still in use, for instance by a loop device or a hidden mount";
        } else if (const std::string place = disk.find_similar_mount(); !place.empty()) {
            obstacle = "can't be watched with inotify, and seems to be mounted " + place;
        }
        if (!obstacle.empty() && now >= explain_at_) {
            say_once(fmt::format("the file system of {} {}. This machine keeps the lease until "
                                 "that ends",
                                 disk.unit(), obstacle),
                     say);
        }
        return obstacle.empty();
    });
    if (!disks_.empty()) {
        is_evicting_ = true;
        eviction_.start([disks = disks_] {
            Eviction result;
            for (const auto& disk : disks) {
                disk->evict(result);
            }
            return result;
        });
    }
}

void Disks::say_once(const std::string& sentence, const Say& say) {
    if (logged_.insert(sentence).second) {
        say(sentence);
    }
}

std::vector<pid_t> Disks::users() const {
    std::vector<pid_t> result;
    for (const auto& [pid, id] : killed_) {
        if (!failover::have_ended(id)) {
            result.push_back(pid);
        }
    }
    return result;
}

}  // namespace memberd::units

#include "membership/addons/failover/units/disk_claims.hpp"

#include <algorithm>
#include <chrono>
#include <fcntl.h>
#include <filesystem>
#include <linux/fs.h>
#include <mutex>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <system_error>
#include <thread>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "detector/base/owned_fd.hpp"
#include "membership/addons/failover/process/mounts.hpp"
#include "membership/addons/failover/units/disks.hpp"
#include "membership/addons/failover/units/runner.hpp"
#include "membership/addons/failover/units/start_order.hpp"
#include "membership/addons/failover/units/unmounts.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::units {
namespace {

constexpr std::string_view kClaimPrefix = "disk/";
constexpr Duration kProbeSoon = std::chrono::seconds(1);
// A settled result is repeated too: the UUID may change, and the store may be made anew.
constexpr Duration kProbeAgain = std::chrono::seconds(10);
constexpr std::chrono::seconds kBlkidLimit{10};
// A read just before a release counts, so that a move needn't wait for another.
constexpr Duration kReadLate = std::chrono::seconds(3);
// Below the WatchdogSec= of memberd-unit@.
constexpr std::chrono::milliseconds kUnclaimLimit{1500};

// The file has one of these lines, or the units that are Clearance::Kind::Unread.
constexpr std::string_view kUndecidedLine = "?";
constexpr std::string_view kRefusalMark = "!";

std::string clearance_file(const std::string& permission) {
    return permission + "~disks";
}

// Asks the kernel: systemd's latest answer may be from before the units' end.
bool is_still_used(const WritableDisk& disk) {
    const std::string path = mount_of(disk.unit);
    return path.empty() ? disk.is_in_use
                        : std::ranges::contains(failover::read_mount_table("/proc/1/mountinfo"),
                                                path, &failover::Mount::path);
}

// The option `ro` doesn't keep a file system from replaying another machine's journal. Only a
// read-only device does, and for an image file, mount(8) then sets up such a loop device. Blocks.
bool is_unwritable(const WritableDisk& disk) {
    const OwnedFd source(::open(disk.source.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    using FileStatus = struct stat;
    FileStatus file{};
    int is_read_only = 0;
    return disk.has_ro_option && ::fstat(source.get(), &file) == 0 &&
           (S_ISREG(file.st_mode) ||
            (S_ISBLK(file.st_mode) && ::ioctl(source.get(), BLKROGET, &is_read_only) == 0 &&
             is_read_only != 0));
}

std::string conflict_text(const WritableDisk& disk, const std::string& owner) {
    const char* const remedy =
        disk.has_ro_option
            ? "`ro` still writes a journal, so run `blockdev --setro` on the device, and add a "
              "udev rule for it"
            : "a shared disk needs active = 1 and cold standbys, and a clone a new UUID "
              "(tune2fs -U)";
    return fmt::format("{}: {} has the file system of {}", remedy, failover::name_from_store(owner),
                       disk.unit);
}

// The newest revision of the leases' records. Nothing: a lease has a holder, or the service is off.
std::optional<std::uint64_t> find_vacancy(const failover::Entries& entries) {
    if (entries.contains(failover::keys::kOff) || !find_holders(entries).empty()) {
        return std::nullopt;
    }
    std::uint64_t revision = 0;
    for (const auto& [key, entry] : entries) {
        revision = std::max(revision, failover::is_lease_key(key) ? entry.revision : 0);
    }
    return revision;
}

enum class OtherClaims : std::uint8_t {
    Keep,
    GiveUp
};

// Claims those of `uuids` that are free, and returns the owner of each. Nothing: the store doesn't
// answer. Blocks.
std::optional<DiskOwners> claim_disks(failover::StoreClient& store,
                                      const std::string& member,
                                      const std::set<std::string>& uuids,
                                      OtherClaims others) {
    failover::StoreReply reply = store.run({});
    failover::Transaction change;
    for (const auto& [key, entry] : reply.entries) {
        if (others == OtherClaims::GiveUp && key.starts_with(kClaimPrefix) &&
            entry.value == member && !uuids.contains(key.substr(kClaimPrefix.size()))) {
            change.conditions.push_back({key, entry.revision});
            change.removed.push_back(key);
        }
    }
    for (const std::string& uuid : uuids) {
        if (const std::string key = std::string(kClaimPrefix) + uuid;
            !reply.entries.contains(key)) {
            change.conditions.push_back({key, 0});
            change.writes[key] = member;
        }
    }
    if (reply.is_answered && !change.conditions.empty()) {
        reply = store.run(change);
    }
    DiskOwners result;
    for (const std::string& uuid : uuids) {
        if (const auto found = reply.entries.find(std::string(kClaimPrefix) + uuid);
            found != reply.entries.end()) {
            result[uuid] = found->second.value;
        }
    }
    return reply.is_answered ? std::optional(result) : std::nullopt;
}

}  // namespace

Clearance read_clearance(const std::string& permission, const std::string& unit) {
    for (const TextLine& line : text_lines_of_file(clearance_file(permission))) {
        if (line.text.starts_with(kRefusalMark)) {
            return {Clearance::Kind::Refused, line.text.substr(kRefusalMark.size())};
        }
        if (line.text == kUndecidedLine || line.text == unit) {
            return {line.text == unit ? Clearance::Kind::Unread : Clearance::Kind::Undecided};
        }
    }
    return {};
}

const Unit* find_unread(const UnitState& state,
                        const std::string& permission,
                        const std::string& name) {
    for (const Unit* const unit : state.with_own_parts(name)) {
        for (const Unit* const disk : state.all_own()) {
            if ((disk == unit || std::ranges::contains(unit->pulls, disk->id)) &&
                read_clearance(permission, disk->id).kind == Clearance::Kind::Unread) {
                return disk;
            }
        }
    }
    return nullptr;
}

std::vector<std::string> providers_of(const Unit& disk) {
    std::vector<std::string> result = disk.pulls;
    std::erase_if(result, [&disk](const std::string& name) {
        const bool is_helper =
            name.starts_with("systemd-") && !name.starts_with("systemd-cryptsetup@");
        return !name.ends_with(".device") &&
               (is_helper || !std::ranges::contains(disk.needs, name));
    });
    return result;
}

void forget_clearance(const std::string& permission) {
    ::unlink(clearance_file(permission).c_str());
}

std::string cleared_file(const std::string& permission) {
    return permission + "~cleared";
}

std::string unclaimed_file(const std::string& permission, const std::string& disk) {
    return permission + "~unclaimed/" + disk;
}

std::set<std::string> find_holders(const failover::Entries& entries) {
    std::set<std::string> result;
    for (const auto& [key, entry] : entries) {
        const failover::LeaseRecord record = failover::parse_record(entry.value);
        if (failover::is_lease_key(key) && (record.state == failover::RecordState::Held ||
                                            record.state == failover::RecordState::Stuck)) {
            result.insert(record.member);
        }
    }
    return result;
}

bool remove_claims(failover::StoreClient& store, const std::string& member) {
    const auto is_its = [&member](const auto& entry) { return entry.second.value == member; };
    return std::ranges::any_of(store.run({}).entries, is_its) &&
           claim_disks(store, member, {}, OtherClaims::GiveUp);
}

struct DiskClaims::Store {
    std::mutex mutex;
    std::shared_ptr<failover::StoreClient> client;  // null once the claims are given up
};

DiskClaims::DiskClaims(std::string permission,
                       std::string member,
                       std::shared_ptr<failover::StoreClient> store,
                       const failover::StoreProperties& properties)
    : permission_(std::move(permission)),
      member_(std::move(member)),
      store_(std::make_shared<Store>()),
      properties_(properties) {
    store_->client = std::move(store);
    std::error_code ignored;
    std::filesystem::create_directories(unclaimed_file(permission_, ""), ignored);
    decide();
}

DiskClaims::~DiskClaims() {
    if (owners_.empty() || units_of_term(permission_) ||
        std::ranges::any_of(*disks_, is_still_used) || !tell_systemd({}, true)) {
        return;
    }
    Worker worker(1);
    worker.post([store = store_, member = member_] {
        const std::lock_guard lock(store->mutex);
        claim_disks(*std::exchange(store->client, nullptr), member, {}, OtherClaims::GiveUp);
    });
    worker.finish(kUnclaimLimit);
}

void DiskClaims::work(Instant now, std::optional<std::vector<WritableDisk>> disks) {
    if (disks && disks != disks_) {
        disks_ = std::move(disks);
        probe_at_ = now;
    }
    if (disks_ && !disks_->empty()) {
        probe_disks(now);
        claim(now);
    }
    decide();
}

// Only a hot holder reports `active`, or records an in-sync set.
void DiskClaims::note_holders(const failover::Entries* entries) {
    if (entries == nullptr) {
        cold_holder_.reset();
        return;
    }
    cold_holder_ = "";
    for (const auto& [key, entry] : *entries) {
        const failover::LeaseRecord record = failover::parse_record(entry.value);
        const bool is_held = record.state == failover::RecordState::Held ||
                             record.state == failover::RecordState::Stuck;
        if (failover::is_lease_key(key) && is_held && record.member != member_ &&
            !failover::in_sync_set(*entries, key) &&
            failover::fitness_in(*entries, record.member) != failover::Fitness::Active) {
            cold_holder_ = failover::name_from_store(record.member);
        }
    }
}

DiskClaims::Probe DiskClaims::probe(const WritableDisk& disk) {
    const std::string& source = disk.source;
    if (!source_opens(source)) {
        return {};
    }
    if (is_unwritable(disk)) {
        return {true, "", true};
    }
    // Its exit code 2 means that it knows no such file system, and 8 that it has found several.
    const Ran ran = run_to_end({"blkid", "-p", "-s", "UUID", "-o", "value", source}, kBlkidLimit);
    if (ran.exit_code == 0) {
        // This keeps blkid's newline, and must: the keys of the stored claims end with it.
        return {true, std::string(trimmed(ran.output))};
    }
    return ran.exit_code == 2 || ran.exit_code == 8 ? Probe{true, ""} : Probe{true};
}

// A disk keeps its last UUID while its source is away, as after a logout from the storage.
void DiskClaims::probe_disks(Instant now) {
    for (auto& [unit, probe] : probing_.next().value_or(Probes())) {
        Probe& known = probes_[unit];
        probe_at_ = probe.uuid ? probe_at_ : std::min(probe_at_, now + kProbeSoon);
        claim_at_ = probe.uuid && probe.uuid != known.uuid ? now : claim_at_;
        known = {probe.opens, probe.uuid ? probe.uuid : known.uuid, probe.is_unwritable};
    }
    if (now >= probe_at_) {
        probe_at_ = now + (probes_.size() < disks_->size() ? kProbeSoon : kProbeAgain);
        probing_.start([disks = *disks_] {
            Probes result;
            for (const WritableDisk& disk : disks) {
                result[disk.unit] = probe(disk);
            }
            return result;
        });
    }
}

void DiskClaims::claim(Instant now) {
    if (const auto answer = claiming_.next(); answer && *answer) {
        owners_ = **answer;
    }
    std::set<std::string> uuids;
    for (const auto& [unit, probe] : probes_) {
        if (!probe.is_unwritable) {
            uuids.insert(probe.uuid.value_or(""));
        }
    }
    // A disk whose UUID is unknown may be mounted under one of the other claims.
    const bool are_all_read = probes_.size() >= disks_->size() && !uuids.contains("");
    const OtherClaims others = are_all_read ? OtherClaims::GiveUp : OtherClaims::Keep;
    uuids.erase("");
    // A claim from before the device became read-only would keep its writer out.
    if (now < claim_at_ || (uuids.empty() && (owners_.empty() || !are_all_read))) {
        return;
    }
    const auto is_known = [this](const std::string& uuid) { return owners_.contains(uuid); };
    const bool is_settled = std::ranges::all_of(uuids, is_known);
    claim_at_ = now + (is_settled ? std::max(kProbeAgain, properties_.read_interval)
                                  : properties_.poll_interval);
    // Without atomic conditions, two writes may both succeed, and only a later read tells.
    const bool must_confirm = !properties_.has_atomic_conditions;
    claiming_.start([store = store_, member = member_, uuids, others, must_confirm] {
        const auto attempt = [&] {
            const std::lock_guard lock(store->mutex);
            return store->client ? claim_disks(*store->client, member, uuids, others)
                                 : std::nullopt;
        };
        std::optional<DiskOwners> first = attempt();
        if (!must_confirm || !first) {
            return first;
        }
        std::this_thread::sleep_for(failover::kTakeoverDelay);
        return attempt() == first ? first : std::nullopt;
    });
}

// Blocks single disks before it allows the service, so that systemd can mount none in between.
Status DiskClaims::tell_systemd(const std::set<std::string>& unclaimed, bool is_refused) const {
    std::error_code error;
    if (is_refused) {
        std::filesystem::remove(cleared_file(permission_), error);
        return error ? Error{ErrorCode::System, error.message()} : Status();
    }
    for (const std::string& disk : unclaimed) {
        if (Status barred = replace_file(unclaimed_file(permission_, disk), ""); !barred) {
            return barred;
        }
    }
    for (const std::filesystem::path& file : files_in(unclaimed_file(permission_, ""))) {
        if (disks_ && !unclaimed.contains(file.filename())) {
            std::filesystem::remove(file, error);
        }
    }
    return obstacle_.empty() ? replace_file(cleared_file(permission_), "") : Status();
}

// A disk that is in use already needs no clearance, so that no claim stops a running service.
void DiskClaims::decide() {
    std::string refusal;
    std::string doubt = disks_ ? "" : "systemd doesn't tell about its disks";
    std::string unread;
    std::set<std::string> unclaimed;
    conflict_.clear();
    for (const WritableDisk& disk : disks_.value_or(std::vector<WritableDisk>())) {
        const auto found = probes_.find(disk.unit);
        const Probe probe = found == probes_.end() ? Probe{true} : found->second;
        const auto owner = owners_.find(probe.uuid.value_or(""));
        if (probe.is_unwritable) {
            continue;
        }
        if (!disk.is_in_use) {
            unclaimed.insert(disk.unit);
        }
        if (owner != owners_.end() && owner->second != member_) {
            (disk.is_in_use ? conflict_ : refusal) = conflict_text(disk, owner->second);
        } else if (disk.is_in_use) {
            continue;
        } else if (!cold_holder_) {
            doubt = "the lease store has not told whether the holder has " + disk.unit;
        } else if (!cold_holder_->empty()) {
            refusal = fmt::format(
                "{} still runs it with cold standbys, and may have the disk of {}: change the "
                "service file there too, and restart its supervisor",
                *cold_holder_, disk.unit);
        } else if (!probe.opens && !disk.may_never_open) {
            unread += disk.unit + '\n';
        } else if (probe.opens && !probe.uuid) {
            doubt = "blkid has not read the UUID of " + disk.unit;
        } else if (probe.opens && !probe.uuid->empty() && owner == owners_.end()) {
            doubt = "the lease store has not confirmed that no other machine has " + disk.unit;
        } else {
            unclaimed.erase(disk.unit);
        }
    }
    obstacle_ = refusal.empty() ? doubt : refusal;
    const std::string text = !refusal.empty() ? fmt::format("{}{}\n", kRefusalMark, refusal)
                             : !doubt.empty() ? fmt::format("{}\n", kUndecidedLine)
                                              : unread + '\n';
    if (text == written_.first && unclaimed == written_.second) {
        return;
    }
    const Status told = tell_systemd(unclaimed, !refusal.empty());
    const Status done = told ? replace_file(clearance_file(permission_), text) : told;
    if (done) {
        written_ = {text, unclaimed};
    } else if (refusal.empty()) {
        obstacle_ = done.error().text;
    }
}

LeftClaims::LeftClaims(std::string member,
                       std::shared_ptr<failover::StoreClient> store,
                       const failover::StoreProperties& properties)
    : member_(std::move(member)),
      store_(std::move(store)),
      properties_(properties) {}

void LeftClaims::read(Instant now, bool may_give_up) {
    asked_at_ = now;
    reading_.start([store = store_, member = member_, may_give_up, now] {
        const failover::StoreReply reply = store->run({});
        Answer answer{now};
        for (const auto& [key, entry] : reply.entries) {
            answer.others.insert(entry.value);
        }
        if (answer.others.erase(member) > 0 && may_give_up) {
            claim_disks(*store, member, {}, OtherClaims::GiveUp);
        }
        // A login that may not read the claims has made none.
        return reply.is_answered || reply.is_refused ? std::optional(answer) : std::nullopt;
    });
}

std::string LeftClaims::find_obstacle(Instant now,
                                      const UnitState& unit_state,
                                      const failover::Entries& entries) {
    std::vector<const Unit*> disks = unit_state.all_own();
    std::erase_if(disks, [](const Unit* unit) { return !is_disk_unit(unit->id); });
    if (disks.empty()) {
        return "";
    }
    if (const auto answer = reading_.next(); answer && *answer) {
        answer_ = *answer;
    }
    if (const auto vacancy = find_vacancy(entries); std::exchange(vacancy_, vacancy) != vacancy) {
        vacant_since_ = now;
    }
    const bool is_known = answer_ && (!vacancy_ || answer_->asked_at + kReadLate >= vacant_since_);
    if (now >= asked_at_ + (is_known ? properties_.read_interval : kProbeSoon)) {
        // While the record of its crashed hot term stands, only its claim bars the hot standbys.
        const auto is_own = [this](const auto& entry) {
            return failover::is_lease_key(entry.first) &&
                   failover::parse_record(entry.second.value).member == member_;
        };
        read(now, std::ranges::all_of(disks, &Unit::has_ended) &&
                      (vacancy_ || std::ranges::none_of(entries, is_own)));
    }
    if (!is_known) {
        return vacancy_ ? "the lease store has not told whether another machine has its disk" : "";
    }
    // The holder's own claim doesn't count, because a standby fences a silent holder. Once this
    // machine holds the lease, no claim counts.
    const std::set<std::string> holders = find_holders(entries);
    const auto other = std::ranges::find_if(
        answer_->others, [&holders](const std::string& one) { return !holders.contains(one); });
    return other == answer_->others.end() || holders.contains(member_)
               ? ""
               : failover::name_from_store(*other) +
                     " has not confirmed its unmount: change the service file there too, and "
                     "restart its supervisor. If it is off, use `move --lost`";
}

}  // namespace memberd::units

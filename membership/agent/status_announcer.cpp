#include "membership/agent/status_announcer.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <filesystem>
#include <limits>
#include <mntent.h>
#include <optional>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/addons/status/service_status.hpp"
#include "membership/agent/resources.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/member/core/forget_member.hpp"
#include "membership/member/diagnosis/lost_members.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/child.hpp"
#include "membership/os/folder_owner.hpp"
#include "membership/os/worker.hpp"

namespace memberd {
namespace {

// A rising failure count is announced at most this often, so that a crash loop can't flood gossip.
constexpr Duration kCountEvery = std::chrono::seconds(5);
constexpr Duration kDiskCheckInterval = std::chrono::seconds(10);
// A busy lock may change its claim faster than gossip should carry it.
constexpr Duration kBetweenClaims = std::chrono::milliseconds(100);
constexpr std::chrono::seconds kIdentifyLimit{20};
constexpr std::size_t kFullDisksMax = 3;
constexpr Duration kHolderPingTimeout = std::chrono::seconds(3);
// Tells the cookie of a holder's ping from those of the request `ping`, which count up from 1.
constexpr std::uint64_t kHolderPingBit = std::uint64_t{1} << 63U;

// "2026-12-24T15:02:03Z"
std::string text_of_second(WallTime time) {
    return rfc3339(time).substr(0, 19) + 'Z';
}

// The facts without the counts and times of failures.
StatusTags without_counts(StatusTags facts) {
    for (FailureTag& failure : facts.failures) {
        failure.count = 0;
        failure.last_at.clear();
    }
    return facts;
}

// When this member is back in service: once its maintenance and its cordon have ended. 0: no end.
std::uint32_t end_of_maintenance(const AgentCore& core) {
    const std::optional<Maintenance>& own = core.saved.overrides.maintenance;
    if (own && own->ends == 0) {
        return 0;
    }
    std::int64_t ends = own ? own->ends : 0;
    for (const KnownCordon& known : core.saved.cordons) {
        const Cordon& cordon = known.cordon;
        if (cordon.member == core.config.name && cordon.service.empty() && !cordon.is_over) {
            ends = std::max<std::int64_t>(ends, cordon.ends);
        }
    }
    return static_cast<std::uint32_t>(
        std::clamp<std::int64_t>(ends, 0, std::numeric_limits<std::uint32_t>::max()));
}

std::set<std::string> cordoned_members(const AgentCore& core) {
    std::set<std::string> names;
    for (const KnownCordon& known : core.saved.cordons) {
        if (known.cordon.service.empty() && !known.cordon.is_over) {
            names.insert(known.cordon.member);
        }
    }
    return names;
}

struct FullDisk {
    std::string path;      // where it is mounted
    int used_percent = 0;  // of its blocks or of its inodes, as `df` counts them
};

constexpr int kFullPercent = 95;
// Only these file systems are checked for free space, because images such as squashfs are always
// full. The read-only flag can't identify images: in the agent's systemd unit, all mounts have it.
constexpr std::array<std::string_view, 10> kDataFileSystems{
    "bcachefs", "btrfs", "ext2", "ext3", "ext4", "f2fs", "overlay", "tmpfs", "xfs", "zfs"};

int percent_in_use(std::uint64_t used, std::uint64_t available) {
    return used == 0 ? 0
                     : static_cast<int>(100.0 * static_cast<double>(used) /
                                        static_cast<double>(used + available));
}

// The local file systems that are at least 95 % full, the fullest first. Waits for the disks, but
// asks no file system on the network.
std::vector<FullDisk> full_disks() {
    std::vector<FullDisk> found;
    FILE* const mounts = ::setmntent("/proc/self/mounts", "re");
    if (mounts == nullptr) {
        return found;
    }
    std::set<dev_t> seen;  // A disk may be mounted several times.
    std::vector<char> line(std::size_t{16} * 1024);
    mntent mount{};
    while (::getmntent_r(mounts, &mount, line.data(), static_cast<int>(line.size())) != nullptr) {
        struct stat folder{};

        struct statvfs space{};

        if (!std::ranges::contains(kDataFileSystems, mount.mnt_type) ||
            ::stat(mount.mnt_dir, &folder) != 0 || !seen.insert(folder.st_dev).second ||
            ::statvfs(mount.mnt_dir, &space) != 0) {
            continue;
        }
        const int used = std::max(percent_in_use(space.f_blocks - space.f_bfree, space.f_bavail),
                                  percent_in_use(space.f_files - space.f_ffree, space.f_favail));
        if (used >= kFullPercent) {
            found.push_back({mount.mnt_dir, used});
        }
    }
    ::endmntent(mounts);
    std::ranges::stable_sort(
        found, [](const auto& a, const auto& b) { return a.used_percent > b.used_percent; });
    return found;
}

// Reports full disks if a service's stop hangs, and files in `unread_folder`: a folder of service
// files that was missing at the latest reload, so that no process watches it. May block on disks.
std::vector<MemberFinding> findings_on_disks(bool has_hung_stop, const std::string& unread_folder) {
    std::vector<MemberFinding> findings;
    for (const FullDisk& disk : has_hung_stop ? full_disks() : std::vector<FullDisk>()) {
        if (findings.size() < kFullDisksMax) {
            findings.push_back(
                {finding::kFullDisk, disk.path, std::to_string(disk.used_percent) + " %"});
        }
    }
    std::error_code error;
    if (!unread_folder.empty() && !std::filesystem::is_empty(unread_folder, error) && !error) {
        findings.push_back({finding::kChangedFile, unread_folder});
    }
    return findings;
}

// What the supervisors of this machine report about their virtual IPs under `key`, in one array.
Document reported_of_vips(const OfferedServices& services, const char* key) {
    Document all = Document::array();
    for (const auto& [connection, report] : services.program_reports()) {
        const Document& list = array_at(at(report, "vips"), key);
        all.insert(all.end(), list.begin(), list.end());
    }
    return all;
}

void add_frozen_holder(const Document& holder, std::vector<MemberFinding>& findings) {
    if (!text_at(holder, "lease").empty()) {
        const Document found{finding::kFrozenHolder, at(holder, "lease"),
                             std::to_string(uint32_at(holder, "pid"))};
        findings.push_back(findings_in(Document::array({found})).front());
    }
}

void add_hook_errors(const Document& errors, std::vector<MemberFinding>& findings) {
    for (const auto& [hook, kind] :
         {std::pair("promote", finding::kUnpromoted), std::pair("demote", finding::kUndemoted),
          std::pair("check", finding::kUnchecked)}) {
        if (!text_at(errors, hook).empty()) {
            // findings_in() cuts long texts.
            const Document found{kind, at(errors, "service"), at(errors, hook)};
            findings.push_back(findings_in(Document::array({found})).front());
        }
    }
}

void add_store_mismatches(const LeaseStores& stores, std::vector<MemberFinding>& findings) {
    constexpr std::array kByKind{finding::kOtherStore, finding::kFormerStore, finding::kTwoStores};
    for (const auto& [kind, lease, member] : stores.mismatches()) {
        findings.push_back({kByKind.at(static_cast<std::size_t>(kind)), lease, member});
    }
}

MemberFinding saved_file_finding(const SavedFileProblem& problem) {
    using Kind = SavedFileProblem::Kind;
    if (problem.kind != Kind::Foreign) {
        return {problem.kind == Kind::Damaged ? finding::kDamagedSave : finding::kUnreadableSave,
                problem.path, problem.detail};
    }
    // With a path that is cut, the status would advise a chown of the wrong folder.
    return problem.path.size() > kFindingTextBytesMax
               ? MemberFinding{finding::kUnreadableSave, problem.path, "Permission denied"}
               : MemberFinding{finding::kForeignSave, problem.path, problem.detail};
}

}  // namespace

void StatusAnnouncer::restore(const DeclarationLedger::Saved& declarations) {
    const auto is_own = [this](const Endpoint& saved) {
        return is_same_machine(core_.config, core_.address(), saved);
    };
    parts_.keeper.restore(declarations, is_own);
    accounted_before_ = parts_.keeper.accounted();
    parts_.files->load_lines(jobs_file_, [this](std::string_view line) {
        return failed_jobs_.restore(line, core_.moment());
    });
}

StatusTags StatusAnnouncer::facts() const {
    StatusTags facts;
    std::vector<FailedProgram> failures = parts_.services.failures();
    std::ranges::sort(failures, [](const auto& a, const auto& b) {
        return std::pair(b.last_at, a.service) < std::pair(a.last_at, b.service);
    });
    for (const FailedProgram& failed : failures) {
        facts.failures.push_back({failed.service, failed.kind, failed.reason, failed.count,
                                  text_of_second(wall_time_of(failed.last_at, core_.moment()))});
    }
    facts.held_leases = parts_.requests.services_as("active");
    facts.waits = parts_.requests.services_as("standby");
    for (const CandidateReport& report : parts_.services.candidates().all()) {
        if (report.renews_in_store && (std::ranges::contains(facts.held_leases, report.service) ||
                                       std::ranges::contains(facts.waits, report.service))) {
            facts.renews_in_store = true;
        }
        if (report.needs_force) {
            facts.needs_force.push_back(report.service);
        }
    }
    facts.unfit = parts_.requests.services_as("unfit");
    facts.stale = parts_.requests.services_as("stale");
    facts.off = parts_.requests.services_as("off");
    if (const Document* const files = parts_.services.declared()) {
        facts.follows = texts_of(at(*files, "with_follow"));
    }
    facts.vips = vips_in(reported_of_vips(parts_.services, "held"));
    const Duration silence = parts_.requests.store_silence().value_or(Duration::zero());
    if (silence >= kStoreSilence) {
        facts.store_silent_since =
            told_.store_silent_since.empty()
                ? text_of_second(wall_time_of(core_.now - silence, core_.moment()))
                : told_.store_silent_since;
    }
    return facts;
}

void StatusAnnouncer::set_runtime_dir_error(const std::string& error) {
    const std::string problem = error.empty() ? ""
                                              : wording_of(ReasonCode::NoRuntimeDir) +
                                                    ", and can't be created again (" + error + ")";
    if (std::exchange(runtime_dir_problem_, problem) != problem && !problem.empty()) {
        core_.log->error("programs can't reach this agent until you restart it: {}", problem);
    }
}

void StatusAnnouncer::add_saving_findings(std::vector<MemberFinding>& findings) const {
    const std::string data_dir = core_.config.data_dir.value_or("");
    std::vector<MemberFinding> errors{
        {finding::kDataDir, data_dir, parts_.saving.error()},
        {finding::kDataDir, core_.config.keys.value_or(""), parts_.rotation.save_error()},
        {finding::kDataDir, data_dir, parts_.history.error()},
        {finding::kDataDir, folder_of_path(vips_path_), runtime_dir_problem_}};
    for (const auto& [path, error] : parts_.saving.disk().unsaved()) {
        errors.push_back({finding::kDataDir, folder_of_path(path), error});
    }
    // One full disk fails all of these, so the first error stands for the others.
    std::erase_if(errors, [](const MemberFinding& error) { return error.detail.empty(); });
    if (!errors.empty()) {
        findings.push_back(errors.front());
    }
    for (const std::string& reason : parts_.keys.left_out()) {
        findings.push_back({finding::kConfig, "", reason});
    }
    for (const SavedFileProblem& problem : parts_.files->problems()) {
        findings.push_back(saved_file_finding(problem));
    }
}

LocalFacts StatusAnnouncer::local_facts() const {
    LocalFacts local;
    local.programs = told_;
    local.supervised = parts_.requests.supervised();
    local.candidates = parts_.services.candidates().all();
    local.silence_ceiling = core_.timing.silence_ceiling;
    local.is_in_maintenance = core_.saved.overrides.maintenance || core_.is_cordoned;
    local.maintenance_ends = end_of_maintenance(core_);
    local.ephemeral = core_.config.ephemeral;
    local.awaits_members = core_.first_list != FirstList::Shown;
    local.address = to_string(core_.address());
    std::vector<MemberFinding>& findings = local.findings;
    findings = parts_.connections.findings();
    findings.insert(findings.begin(), on_disks_.begin(), on_disks_.end());
    for (MemberFinding& found : findings_in(parts_.peer_faults.findings())) {
        findings.push_back(std::move(found));
    }
    for (const std::string& job : parts_.requests.services_as("overdue")) {
        findings.push_back({finding::kOverdue, job});
    }
    for (MemberFinding& found : findings_in(reported_of_vips(parts_.services, "findings"))) {
        findings.push_back(std::move(found));
    }
    for (const auto& [connection, report] : parts_.services.program_reports()) {
        local.is_vip_candidate = local.is_vip_candidate || true_at(at(report, "vips"), "candidate");
        add_hook_errors(at(report, "hook_errors"), findings);
        add_frozen_holder(at(report, "frozen_holder"), findings);
    }
    if (parts_.services.files()->is_stalled()) {
        findings.push_back({finding::kStalled});
    }
    if (core_.now < core_.damped_until && !core_.withheld.is_empty()) {
        findings.push_back({finding::kRemoved});
    }
    add_saving_findings(findings);
    if (!config_problem_.empty()) {
        findings.push_back({finding::kConfig, "", config_problem_});
    }
    for (const Document& sentence : parts_.snapshots.missing_servers()) {
        findings.push_back({finding::kServer, "", sentence.get<std::string>()});
    }
    findings.append_range(failed_jobs_.findings());
    add_store_mismatches(parts_.requests.lease_stores(), findings);
    if (!core_.config.has_service_files) {
        local.declared.emplace();
    } else if (const Document* const files = parts_.services.declared()) {
        local.declared = declaration_in(*files);
        local.is_vip_candidate = local.is_vip_candidate || true_at(*files, "has_vip");
        for (const Document& service : array_at(*files, "with_driver")) {
            if (service.is_string()) {
                local.with_driver.push_back(service.get<std::string>());
            }
        }
        if (const Document* const list = value_of(*files, "findings")) {
            const std::vector<MemberFinding> of_files = findings_in(*list);
            findings.append_range(of_files);
        }
    }
    return local;
}

void StatusAnnouncer::tick() {
    announced_files_ = parts_.services.declared();
    announced_error_ = parts_.saving.error();
    StatusTags now = facts();
    const bool is_count = without_counts(now) == without_counts(told_);
    if (now != told_ && (!is_count || core_.now >= count_at_)) {
        count_at_ = core_.now + kCountEvery;
        told_ = std::move(now);
    }
    compare_keys();
    observe_jobs();
    identify_store();
    parts_.keeper.observe(core_.recorder.shared_view(), core_.moment());
    parts_.keeper.account_for(core_.saved.peers);
    forget_ephemeral_members();
    log_limits();
    parts_.keeper.set_cordoned(cordoned_members(core_));
    check_disks();
    announced_terms_ = parts_.services.ended_terms();
    std::vector<TagList> choices = parts_.keeper.tags(local_facts(), core_.moment());
    const std::size_t lost = count_long_lost(core_.recorder.view(), core_.wall, core_.saved.lost);
    for (std::size_t i = 0; lost > 0 && i + 1 < choices.size(); ++i) {  // The last must always fit.
        choices[i].emplace_back(kLostTag, std::to_string(lost));
    }
    const std::string settled = failed_jobs_.settled_text();
    for (std::size_t i = 0; !settled.empty() && i + 1 < choices.size(); ++i) {
        choices[i].emplace_back(kSettledJobsTag, settled);
    }
    announced_stores_ = parts_.requests.lease_stores().tags(core_.now);
    for (std::size_t i = 0; i + 1 < choices.size(); ++i) {
        choices[i].append_range(announced_stores_);
    }
    announce(with_ended_terms(std::move(choices), announced_terms_));
    ping_returned_holders();
    write_held_vips();
    // What a crash loses of the declarations, the agent learns again, as after any downtime.
    if (save_pace_.allows(core_.now) &&
        (churn_pace_.allows(core_.now) || !parts_.keeper.ledger().has_only_churn_unsaved())) {
        save();
    }
}

bool StatusAnnouncer::detect_new_claims() {
    if (core_.now < compare_claims_at_ || core_.first_list == FirstList::Arriving) {
        return false;
    }
    LeaseStores& stores = parts_.requests.lease_stores();
    if (!stores.pop_change() || stores.tags(core_.now) == announced_stores_) {
        return false;
    }
    compare_claims_at_ = core_.now + kBetweenClaims;
    return true;
}

// The agent has no client for the lease store, so memberctl asks it.
void StatusAnnouncer::identify_store() {
    if (core_.config.helper.empty() ||
        !parts_.requests.lease_stores().pop_identification(core_.now)) {
        return;
    }
    const std::vector<std::string> command{core_.config.helper.front(), "--runtime-dir",
                                           runtime_dir_, "store", "identify"};
    // `this` is only used in the loop. After a failure, pop_identification() asks again.
    [[maybe_unused]] const bool is_begun = Worker::do_apart([this, command, inbox = inbox_] {
        const Ran ran = run_to_end(command, kIdentifyLimit);
        LeaseStores::AgentStore found;
        if (ran.exit_code == 0 && std::istringstream(ran.output) >> found.address >> found.store) {
            inbox->put([this, found] { parts_.requests.lease_stores().on_identified(found); });
        }
    });
}

void StatusAnnouncer::observe_jobs() {
    failed_jobs_.observe(core_.now, parts_.services.job_results(), core_.recorder.view().members());
    if (auto text = failed_jobs_.take_unsaved(core_.moment())) {
        parts_.saving.disk().save(
            jobs_file_.path, [file = jobs_file_, files = parts_.files, whole = *std::move(text)] {
                return files->replace(file, whole);
            });
    }
}

// The detector's pings wouldn't do: in a large cluster, a candidate rarely observes the holder.
void StatusAnnouncer::ping_returned_holders() {
    pinged_holders_.take_late(core_.now);
    for (const std::string& holder : parts_.keeper.returned_holders()) {
        if (!pinged_holders_.is_full()) {
            const std::uint64_t number =
                pinged_holders_.add(holder, core_.now + kHolderPingTimeout);
            core_.engine.probe(core_.now, holder, number ^ kHolderPingBit, core_.out);
        }
    }
}

void StatusAnnouncer::on_probe_result(const ProbeResult& result) {
    const auto holder = pinged_holders_.pop(result.cookie ^ kHolderPingBit);
    if (holder && result.answered) {
        parts_.keeper.on_holder_answered(*holder);
    }
}

void StatusAnnouncer::log_limits() {
    const DeclarationLedger& ledger = parts_.keeper.ledger();
    if (!std::exchange(was_ledger_full_, ledger.is_full()) && ledger.is_full()) {
        core_.log->error(
            "{} members have service files, so the status ignores those of further members. "
            "Remove absent members with: memberctl forget",
            DeclarationLedger::kDeclarationsMax);
    }
    if (ledger.drops_tombstones() && !std::exchange(has_dropped_tombstones_, true)) {
        core_.log->info("this agent remembers only the latest {} members that were forgotten",
                        DeclarationLedger::kTombstonesMax);
    }
}

void StatusAnnouncer::forget_ephemeral_members() {
    if (core_.engine.awaits_peer()) {
        return;  // The majority in the table of the last run may no longer exist.
    }
    for (const std::string& name : parts_.keeper.expire_ephemeral(core_.moment())) {
        const MemberInfo* const member = core_.recorder.view().find(name);
        if (member != nullptr && !core_.is_stopping && forget_member(core_, *member)) {
            core_.log->info("forgot {}, which is ephemeral and {}", name,
                            member->state == MemberState::Left ? "has left" : "dead");
        }
    }
}

// Writes the virtual IPs that other members hold to a file, because supervisors need them also
// while the agent restarts.
void StatusAnnouncer::write_held_vips() {
    if (auto text = held_vips_.observe(core_.now, core_.recorder.view().members())) {
        parts_.saving.disk().save(vips_path_, [path = vips_path_, whole = *std::move(text)] {
            if (!whole.empty()) {
                return replace_file(path, whole);
            }
            ::unlink(path.c_str());
            return Status();
        });
    }
}

void StatusAnnouncer::announce(const std::vector<TagList>& choices) {
    // A member that was declared dead and must wait before it rejoins announces no status: the new
    // metadata would refute its death too early.
    if (core_.engine.is_held_back() || parts_.metadata.returns_at()) {
        return;
    }
    const auto fitting = std::ranges::find_if(choices, [this](const TagList& tags) {
        return parts_.metadata.has_own_tags(kStatusTagPrefix, tags) ||
               parts_.metadata.set_own_tags(kStatusTagPrefix, tags);
    });
    // The last two choices of StatusKeeper::tags() don't say that they are incomplete.
    parts_.metadata.set_status_omitted(choices.end() - fitting <= 2);
}

void StatusAnnouncer::compare_keys() {
    const SharedMembers& members = core_.recorder.view().members();
    if (!core_.config.keys || members.is_same(keys_compared_)) {
        return;
    }
    const auto note = [this](const std::string& name, const auto* /*before*/,
                             const auto* /*after*/) {
        const std::optional<MemberView> member = core_.engine.find(name);
        Metadata metadata = member && !is_gone(member->claim.state)
                                ? core_.pool.open(member->metadata)
                                : Metadata();
        key_groups_.set(name, metadata.key_id, std::move(metadata.accepted_keys));
    };
    members.for_each_change(std::exchange(keys_compared_, members), note);
    parts_.keeper.set_key_mismatches(key_groups_.mismatches());
}

void StatusAnnouncer::check_disks() {
    const MemberInfo* const self = core_.recorder.view().find(core_.config.name);
    const bool has_hung_stop = self != nullptr && std::ranges::any_of(self->services, is_hung);
    const std::string folder = core_.config.has_service_files ? "" : core_.config.service_folder;
    if (!has_hung_stop && folder.empty() && parts_.files->problems().empty()) {
        on_disks_.clear();
        return;
    }
    if (core_.now < next_disk_check_) {
        return;
    }
    // `this` is only used in the loop.
    const bool is_begun =
        Worker::do_apart([this, has_hung_stop, folder, inbox = inbox_, files = parts_.files] {
            files->forget_removed();
            inbox->put([this, found = findings_on_disks(has_hung_stop, folder)] {
                on_disks_ = found;
                next_disk_check_ = core_.now + kDiskCheckInterval;
            });
        });
    next_disk_check_ = is_begun ? kNever : core_.now + kDiskCheckInterval;
}

void StatusAnnouncer::save() {
    if (!core_.config.data_dir) {
        return;
    }
    if (auto unsaved = parts_.keeper.take_unsaved()) {
        const SavedFile file = declarations_file(*core_.config.data_dir);
        const auto bytes = std::make_shared<std::size_t>();  // from the disk's thread to the loop
        parts_.saving.disk().save(
            file.path,
            [file, files = parts_.files, bytes, ledger = *std::move(unsaved)] {
                const std::string text = ledger.text();
                *bytes = text.size();
                return files->replace(file, text);
            },
            [this, bytes](const Status& saved) {
                save_pace_.spend(core_.now, saved ? *bytes : 0);
                if (churn_pace_.allows(core_.now)) {  // Other saves don't delay its next turn.
                    churn_pace_.spend(core_.now, saved ? *bytes : 0);
                }
            });
    }
}

}  // namespace memberd

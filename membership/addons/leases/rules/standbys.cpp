#include "membership/addons/leases/rules/standbys.hpp"

#include <algorithm>
#include <array>
#include <sstream>
#include <string_view>
#include <utility>

namespace memberd::failover {
namespace {

using Takeover = StandbyRules::Takeover;

// By Fitness, and by HolderState.
constexpr std::array<std::string_view, 7> kFitnessWords{"fit",   "unfit",  "failing",  "active",
                                                        "ended", "barred", "unchecked"};
constexpr std::array<std::string_view, 3> kHolderWords{"changing", "healthy", "sick"};

constexpr Duration kRepeatReport = std::chrono::seconds(1);
constexpr Duration kBetweenReports = std::chrono::milliseconds(100);
// The holder drops a standby that has been silent for this long.
constexpr Duration kStandbySilence = kTakeoverDelay;
// After this long without news from the store, the silence of a standby means nothing.
constexpr Duration kObservationGap = std::chrono::seconds(2);
// Without atomic conditions in the store, a standby's report could undo a concurrent write of the
// holder. The holder writes in bursts, so a standby waits this long after the latest write.
constexpr Duration kAfterBurst = std::chrono::seconds(2);
constexpr Duration kReportOverdue = kAfterBurst + std::chrono::seconds(1);
// A holder that records no in-sync set doesn't say whether it is healthy. So a standby whose check
// fails for this long while that holder lives must assume that its own data has fallen behind.
constexpr Duration kBehindAfter = std::chrono::seconds(10);

constexpr const char* kStatelessSuffix = " stateless";  // of a report
constexpr std::string_view kDataIdMark = " data=";      // of a report
constexpr const char* kRestoredPrefix = "restored-";    // of a run

std::string report_text(Fitness fitness, const StandbyRules& rules, const std::string& data_id) {
    return std::string(kFitnessWords.at(static_cast<std::size_t>(fitness))) +
           (data_id.empty() ? "" : std::string(kDataIdMark) + data_id) +
           (rules.takeover == Takeover::InSyncOrFit ? kStatelessSuffix : "");
}

// Empty if 0.14.0 has written the report, or a supervisor whose agent has no data directory.
std::string data_id_in(const std::string& report) {
    const std::size_t mark = report.find(kDataIdMark);
    const std::string rest =
        mark == std::string::npos ? "" : report.substr(mark + kDataIdMark.size());
    return rest.substr(0, rest.find(' '));
}

std::string set_key(const std::string& lease) {
    return keys::kInSyncPrefix + lease_number(lease);
}

std::string set_text(const InSyncSet& set) {
    return set.run + ' ' + std::string(kHolderWords.at(static_cast<std::size_t>(set.holder))) +
           ' ' + text_of(set.members);
}

}  // namespace

std::optional<Fitness> fitness_in(const Entries& entries, const std::string& member) {
    const auto entry = entries.find(keys::kStandbyPrefix + member);
    if (entry == entries.end()) {
        return std::nullopt;
    }
    // A later version may add words, or know other ones.
    const std::string& text = entry->second.value;
    const auto* const word = std::ranges::find(kFitnessWords, text.substr(0, text.find(' ')));
    return word == kFitnessWords.end() ? Fitness::Unfit
                                       : static_cast<Fitness>(word - kFitnessWords.begin());
}

bool are_all_stateless(const Entries& entries) {
    return std::ranges::all_of(entries, [](const auto& entry) {
        return !entry.first.starts_with(keys::kStandbyPrefix) ||
               entry.second.value.ends_with(kStatelessSuffix);
    });
}

std::optional<InSyncSet> in_sync_set(const Entries& entries, const std::string& lease) {
    const auto record = entries.find(lease);
    const auto entry = entries.find(set_key(lease));
    if (record == entries.end() || entry == entries.end()) {
        return std::nullopt;
    }
    InSyncSet set;
    std::string holder;
    std::string members;
    std::istringstream(entry->second.value) >> set.run >> holder >> members;
    const auto* const word = std::ranges::find(kHolderWords, holder);
    set.holder = word == kHolderWords.end() ? HolderState::Changing
                                            : static_cast<HolderState>(word - kHolderWords.begin());
    set.members = parse_witnesses(members);
    // An in-sync set counts only if it names the process that the lease record names. A `free`
    // record names none, so the same transaction must have written both.
    const LeaseRecord value = parse_record(record->second.value);
    const bool is_current = value.state == RecordState::Free
                                ? entry->second.revision == record->second.revision
                                : value.run == set.run;
    return is_current ? std::optional(set) : std::nullopt;
}

void reserve_lease(const std::string& lease, const std::string& member, Transaction& transaction) {
    transaction.writes[lease] = free_record(member);
    transaction.writes[set_key(lease)] = set_text({"-", HolderState::Changing, {}});
}

void keep_in_sync_set(const Entries& entries, const std::string& lease, Transaction& transaction) {
    if (const auto set = in_sync_set(entries, lease)) {
        transaction.writes[set_key(lease)] = set_text(*set);
    }
}

void mark_as_restored(const Entries& entries, const std::string& lease, Transaction& transaction) {
    LeaseRecord record = parse_record(value_in(entries, lease));
    if (record.state != RecordState::Held && record.state != RecordState::Stuck &&
        record.state != RecordState::Free) {
        return;
    }
    if (auto set = in_sync_set(entries, lease)) {
        set->run.insert(0, kRestoredPrefix);
        set->members.insert(record.member);
        transaction.writes[set_key(lease)] = set_text(*set);
    }
    record.run.insert(0, kRestoredPrefix);
    transaction.writes[lease] = to_text(record);
}

bool is_restored(const std::string& run) {
    return run.starts_with(kRestoredPrefix);
}

bool has_restored_set(const Entries& entries, const std::string& lease) {
    const auto set = in_sync_set(entries, lease);
    return set && is_restored(set->run);
}

void reserve_restored_lease(const Entries& entries,
                            const std::string& lease,
                            const std::string& member,
                            Transaction& transaction) {
    // A lease that has never had a holder gets a set too: without one, any standby may take it.
    const LeaseRecord record = parse_record(value_in(entries, lease));
    const bool has_run = record.state == RecordState::Held || record.state == RecordState::Stuck;
    const std::string run = has_run ? record.run : kRestoredPrefix;
    transaction.writes[set_key(lease)] = set_text({run, HolderState::Changing, {member}});
    if (!has_run) {
        transaction.writes[lease] =
            record.state == RecordState::Free ? free_record(member) : reserved_record(member, run);
    }
}

Standbys::Standbys(StandbyRules rules,
                   std::string member,
                   std::string run,
                   const StoreProperties& store)
    : rules_(rules),
      member_(std::move(member)),
      run_(std::move(run)),
      has_frequent_writes_(store.allows_frequent_writes()) {}

void Standbys::on_entries(Instant now, const Entries& entries) {
    if (rules_.takeover == Takeover::Any) {
        return;
    }
    if (has_frequent_writes_ && now >= observed_at_ + kObservationGap) {
        observing_since_ = now;
    }
    observed_at_ = now;
    has_seen_record_ = has_seen_record_ || entries.contains(keys::kCount);
    std::erase_if(reports_, [&entries](const auto& report) {
        return !entries.contains(keys::kStandbyPrefix + report.first);
    });
    std::uint64_t newest = 0;
    for (const auto& [key, entry] : entries) {
        newest = std::max(newest, entry.revision);
        if (!key.starts_with(keys::kStandbyPrefix)) {
            continue;
        }
        const std::string member = key.substr(std::string_view(keys::kStandbyPrefix).size());
        Report& report = reports_[member];
        if (std::exchange(report.revision, entry.revision) != entry.revision) {
            report.fitness = *fitness_in(entries, member);
            report.heard_at = now;
            report.unfit_since =
                report.fitness == Fitness::Fit ? kNever : std::min(report.unfit_since, now);
        }
    }
    changed_at_ = std::exchange(newest_revision_, newest) == newest ? changed_at_ : now;
    note_holder_without_set(now, entries);
    stored_data_id_ = data_id_in(value_in(entries, keys::kStandbyPrefix + member_));
    is_named_ = !stored_data_id_.empty() && is_named_in(entries);
}

bool Standbys::is_named_in(const Entries& entries) const {
    return std::ranges::any_of(entries, [&](const auto& entry) {
        const auto set =
            is_lease_key(entry.first) ? in_sync_set(entries, entry.first) : std::nullopt;
        return set && (set->members.contains(member_) ||
                       parse_record(entry.second.value).member == member_);
    });
}

// Until the agent has told its id, this machine may be a stranger too.
bool Standbys::is_stranger() const {
    return rules_.takeover == Takeover::InSync && is_named_ && stored_data_id_ != data_id_;
}

std::string Standbys::own_data_id() const {
    return rules_.takeover == Takeover::InSync ? data_id_.value_or("") : "";
}

// A stranger goes on reporting its predecessor's id until no record names it. Otherwise its next
// supervisor would inherit the predecessor's right to the lease.
std::string Standbys::data_id_to_report() const {
    return is_stranger() ? stored_data_id_ : own_data_id();
}

void Standbys::note_holder_without_set(Instant now, const Entries& entries) {
    for (const auto& [key, entry] : entries) {
        if (is_lease_key(key) && entry.revision > setless_revision_ &&
            parse_record(entry.value).state == RecordState::Held && !in_sync_set(entries, key)) {
            const bool is_renewal = std::exchange(setless_revision_, entry.revision) != 0;
            has_fallen_behind_ = has_fallen_behind_ || (is_renewal && unfit_since_ != kNever &&
                                                        now >= unfit_since_ + kBehindAfter);
        }
    }
}

void Standbys::on_candidates(Instant now, const std::vector<std::string>& candidates) {
    if (has_frequent_writes_) {
        return;
    }
    observed_at_ = now;
    for (const std::string& candidate : candidates) {
        if (const auto report = reports_.find(name_in_store(candidate)); report != reports_.end()) {
            report->second.heard_at = now;
            report->second.was_listed = true;
        }
    }
}

void Standbys::set_fitness(Instant now, std::optional<Fitness> fitness) {
    fitness_ = rules_.takeover == Takeover::Any ? std::nullopt : fitness;
    fitness_ = rules_.needs_force && is_fit() ? Fitness::Barred : fitness_;
    fitness_ = has_lost_data() && is_fit() ? Fitness::Barred : fitness_;
    fitness_ = rules_.lacks_check && is_fit() ? Fitness::Unchecked : fitness_;
    const bool is_unfit =
        fitness_ == Fitness::Unfit || fitness_ == Fitness::Failing || is_unchecked();
    unfit_since_ = is_unfit ? std::min(unfit_since_, now) : kNever;
    well_at_ = is_fit() || fitness_ == Fitness::Barred ? now : well_at_;
    has_fallen_behind_ = has_fallen_behind_ && !is_fit();
}

Instant Standbys::report_at(const Entries& entries) const {
    if (!fitness_) {
        return kNever;
    }
    const auto own = entries.find(keys::kStandbyPrefix + member_);
    bool is_news = fitness_in(entries, member_).value_or(Fitness::Ended) != *fitness_ ||
                   (is_fit() && stored_data_id_ != data_id_to_report());
    for (const auto& [key, entry] : entries) {
        // A fit standby outside the in-sync set reports again after each write of the set, because
        // the holder admits a standby only for a report that is newer than the set.
        const auto set =
            is_lease_key(key) && is_fit() && !is_news ? in_sync_set(entries, key) : std::nullopt;
        is_news = is_news || (set && !set->members.contains(member_) &&
                              own->second.revision < entries.at(set_key(key)).revision);
    }
    if (!has_frequent_writes_) {
        return is_news ? std::max(reported_at_, changed_at_) + kAfterBurst : kNever;
    }
    return is_news                      ? reported_at_ + kBetweenReports
           : fitness_ == Fitness::Ended ? kNever
                                        : reported_at_ + kRepeatReport;
}

bool Standbys::is_report_overdue(Instant now, const Entries& entries) const {
    return !has_frequent_writes_ && unfit_since_ != kNever &&
           now >= unfit_since_ + kReportOverdue && fitness_in(entries, member_) == Fitness::Fit;
}

void Standbys::add_report(Instant now, Transaction& transaction) {
    if (fitness_) {
        transaction.writes[keys::kStandbyPrefix + member_] =
            report_text(*fitness_, rules_, data_id_to_report());
        reported_at_ = now;
    }
}

bool Standbys::may_take(const Entries& entries, const std::string& lease) const {
    if (rules_.needs_force) {
        return false;
    }
    if (rules_.takeover == Takeover::Any || (rules_.takeover != Takeover::InSync && is_fit())) {
        return true;
    }
    if (rules_.takeover == Takeover::Fit) {
        return false;
    }
    if (is_stranger()) {
        return false;
    }
    // A standby in the in-sync set of any of the service's leases may acquire this one: the leases
    // are alike, and no standby can join the set of a vacant lease.
    const auto names_member = [&](const auto& entry) {
        const auto set =
            is_lease_key(entry.first) ? in_sync_set(entries, entry.first) : std::nullopt;
        return set && set->members.contains(member_);
    };
    return (parse_record(value_in(entries, lease)).member == member_ &&
            !has_restored_set(entries, lease)) ||
           std::ranges::any_of(entries, names_member) ||
           (!in_sync_set(entries, lease) && !has_fallen_behind_);
}

// While the holder is sick, an unfit standby may still replace it: a check such as "the replication
// link is up" then fails because of the holder.
bool Standbys::may_replace(const Entries& entries, const std::string& lease) const {
    if (rules_.takeover == Takeover::Any) {
        return true;
    }
    const auto set = in_sync_set(entries, lease);
    const bool is_excused = fitness_ == Fitness::Unfit && set && set->holder == HolderState::Sick;
    return may_take(entries, lease) && (is_fit() || is_excused);
}

// The first machine of a new service reserves the lease by recording itself as the last holder,
// with an empty in-sync set. So the rule that keeps stale machines out enforces the reservation.
void Standbys::add_to_creation(Transaction& to) const {
    if (is_first_applicant()) {
        to.writes[lease_key(0)] = reserved_record(member_, run_);
        to.writes[set_key(lease_key(0))] = set_text({run_, HolderState::Changing, {}});
    }
}

void Standbys::add_to_release(const Entries& entries,
                              const std::string& lease,
                              Transaction& to) const {
    keep_in_sync_set(entries, lease, to);
    add_to_renewal(entries, lease, to);
}

void Standbys::set_holder_state(Instant now, HolderState state) {
    const bool is_promoting = state == HolderState::Promoting;
    promoting_since_ = is_promoting ? std::min(promoting_since_, now) : kNever;
    holder_state_ = is_promoting ? HolderState::Changing : state;
    if (holder_state_ != HolderState::Changing) {
        confirmed_.reset();
        well_at_ = now;
    }
    healthy_since_ = state == HolderState::Healthy ? std::min(healthy_since_, now) : kNever;
}

void Standbys::on_lease_lost() {
    confirmed_.reset();
    holder_state_ = HolderState::Changing;
    healthy_since_ = promoting_since_ = kNever;
}

// Until the promotion has succeeded, the former holder and its standbys have all data. They must be
// able to take over if it fails.
void Standbys::add_to_acquisition(const Entries& entries,
                                  const std::string& lease,
                                  Transaction& to) const {
    if (rules_.takeover == Takeover::Any) {
        // This report of a crashed hot term would make a cold holder pass for a hot one.
        if (fitness_in(entries, member_) == Fitness::Active) {
            to.removed.push_back(keys::kStandbyPrefix + member_);
        }
        return;
    }
    to.writes[keys::kStandbyPrefix + member_] = report_text(Fitness::Active, rules_, own_data_id());
    if (auto set = in_sync_set(entries, lease); set && rules_.takeover != Takeover::Fit) {
        if (!is_restored(set->run)) {
            set->members.insert(parse_record(value_in(entries, lease)).member);
        }
        set->members.erase(member_);
        to.writes[set_key(lease)] = set_text({run_, HolderState::Changing, set->members});
    } else if (entries.contains(set_key(lease))) {
        to.removed.push_back(set_key(lease));  // It may name this run, from an earlier term.
    }
}

void Standbys::add_to_renewal(const Entries& entries,
                              const std::string& lease,
                              Transaction& to) const {
    if (const auto set = set_to_write(entries, lease)) {
        to.writes[set_key(lease)] = set_text(*set);
    }
    // The holder has the data, also if its agent has got another data directory meanwhile.
    if (data_id_ && stored_data_id_ != own_data_id() &&
        fitness_in(entries, member_) == Fitness::Active) {
        to.writes[keys::kStandbyPrefix + member_] =
            report_text(Fitness::Active, rules_, own_data_id());
    }
}

bool Standbys::has_set_changed(const Entries& entries, const std::string& lease) const {
    return set_to_write(entries, lease).has_value();
}

// If the store allows only rare writes, a standby's sign of life is that a witness lists it. One
// that was never listed counts as alive if it has reported since the holder acquired the lease.
bool Standbys::is_silent(const Report& report, std::uint64_t token, Instant since) const {
    return observed_at_ >= since + kStandbySilence &&
           (has_frequent_writes_ || report.was_listed || report.revision < token);
}

// A program may accept writes long before --on-active ends. So during a slow promotion, the holder
// drops the standbys that are down. It keeps the unfit ones, as there may be no primary to follow.
std::optional<InSyncSet> Standbys::without_silent(const Entries& entries,
                                                  const std::string& lease) const {
    std::optional<InSyncSet> set = in_sync_set(entries, lease);
    const std::uint64_t token = parse_record(value_in(entries, lease)).token;
    const auto is_down = [&](const std::string& member) {
        const auto report = reports_.find(member);
        return report != reports_.end() &&
               is_silent(report->second, token,
                         std::max({report->second.heard_at, observing_since_, promoting_since_}));
    };
    return set && std::erase_if(set->members, is_down) > 0 ? set : std::nullopt;
}

// The in-sync set that the holder must write to the store, or nothing if no write is needed.
std::optional<InSyncSet> Standbys::set_to_write(const Entries& entries,
                                                const std::string& lease) const {
    if (confirmed_) {
        const InSyncSet set{run_, HolderState::Changing, *confirmed_};
        return set == in_sync_set(entries, lease) ? std::nullopt : std::optional(set);
    }
    if (promoting_since_ != kNever) {
        return without_silent(entries, lease);
    }
    if (holder_state_ == HolderState::Changing || rules_.takeover == Takeover::Any ||
        rules_.takeover == Takeover::Fit) {
        return std::nullopt;
    }
    const std::optional<InSyncSet> stored = in_sync_set(entries, lease);
    const std::uint64_t token = parse_record(value_in(entries, lease)).token;
    const bool knows_promotion = stored && stored->holder != HolderState::Changing;
    InSyncSet set{run_, holder_state_, {}};
    for (const auto& [member, report] : reports_) {
        const bool is_gone =
            report.fitness == Fitness::Active || report.fitness == Fitness::Ended ||
            report.fitness == Fitness::Barred || report.fitness == Fitness::Unchecked ||
            is_silent(report, token, std::max(report.heard_at, observing_since_));
        // The holder drops an unfit standby only after staying healthy itself for `health_lag`: the
        // standby's check may fail because of a fault that the holder has yet to notice in itself.
        const Instant unfit_since = std::max(report.unfit_since, healthy_since_);
        const bool is_behind =
            unfit_since != kNever && observed_at_ >= unfit_since + rules_.health_lag;
        const bool stays = stored && stored->members.contains(member) && !is_gone && !is_behind;
        const bool joins = knows_promotion && report.fitness == Fitness::Fit &&
                           report.revision > entries.at(set_key(lease)).revision &&
                           !is_silent(report, token, report.heard_at);
        if (member != member_ && (stays || joins)) {
            set.members.insert(member);
        }
    }
    return set == stored ? std::nullopt : std::optional(set);
}

std::optional<Fitness> Standbys::successor_fitness(const Entries& entries,
                                                   const std::string& lease,
                                                   const std::string& member) const {
    // Ignore a report that a candidate no longer refreshes: its fitness may have changed since.
    const auto report = reports_.find(member);
    if (report == reports_.end() || is_silent(report->second, 0, report->second.heard_at)) {
        return Fitness::Unfit;
    }
    const Fitness fitness = report->second.fitness;
    const auto set = in_sync_set(entries, lease);
    const bool would_take = (set && set->members.contains(member)) ||
                            (rules_.takeover != Takeover::InSync && fitness == Fitness::Fit);
    return would_take ? std::optional(fitness) : std::nullopt;
}

}  // namespace memberd::failover

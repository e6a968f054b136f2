#include "membership/addons/leases/rules/lease_machine.hpp"

#include <algorithm>
#include <array>
#include <functional>
#include <utility>

namespace memberd::failover {

LeaseMachine::LeaseMachine(LeaseMachineOptions options)
    : view_(std::move(options)),
      holder_(view_.options.store),
      schedule_(std::hash<std::string>()(view_.options.run)),
      clearance_(
          {view_.options.run, "", view_.options.store_address, view_.options.is_store_explicit},
          view_.options.has_agent) {}

std::optional<Transaction> LeaseMachine::next_transaction(Instant now) {
    clearance_.update(now, needed_claim(now));
    if (!store_.may_send(now)) {
        return std::nullopt;
    }
    auto result = is_held() ? holder_.next_transaction(now, view_, store_) : next_as_candidate(now);
    if (result) {
        result->asks_for_age = is_wanted_ && view_.trusts_store_age();
        result->asks_for_identity = true;
        store_.on_sent(now);
    }
    return result;
}

std::optional<Transaction> LeaseMachine::next_as_candidate(Instant now) {
    candidate_.fast_grants().drop_expired(now);
    if (!view_.other_cluster().empty()) {  // This process only reads, until the name is reassigned.
        must_write_note_ = false;
        return !view_.has_read || now >= store_.read_at() ? std::optional(Transaction())
                                                          : std::nullopt;
    }
    const bool must_report = view_.has_read && now >= view_.standbys.report_at(view_.entries);
    if (candidate_.pop_priority_write() || !view_.has_read || now >= store_.read_at() ||
        must_report) {
        store_.postpone_read(now, view_);
        Transaction result;
        // A candidate that may not take over must not delay those that may. But a fit standby
        // writes its measured priority before it joins the in-sync set. Otherwise a standby with
        // less data would see no rival, if the holder crashed just after admitting this one.
        const bool may_join = view_.options.measures_priority && view_.standbys.is_fit();
        if (view_.options.has_priority && is_wanted_ &&
            (may_join || view_.may_take(lease_key(0)) || view_.options.count > 1)) {
            result.writes[keys::kPriorityPrefix + view_.options.member] =
                to_text(candidate_.own_priority(now, view_));
        }
        if (must_report) {
            view_.standbys.add_report(now, result);
        }
        result.is_urgent = result.writes.empty();
        return result;
    }
    if (std::exchange(must_write_note_, false)) {
        return view_.write_silence_note();
    }
    if (auto freed = view_.free_stuck_lease()) {
        return freed;
    }
    // The first machine of a new stateful service reserves the lease even before its program runs.
    if (view_.standbys.is_first_applicant()) {
        return candidate_.create_leases(now, view_);
    }
    if (!is_wanted_ || is_job_done(now)) {
        return std::nullopt;
    }
    if (is_off()) {
        return candidate_.free_abandoned_lease(now, view_);
    }
    if (auto missing = candidate_.create_leases(now, view_)) {
        return missing;
    }
    if (view_.has_other_count() || is_refused()) {
        return std::nullopt;
    }
    if (auto answer = view_.answer_move(now)) {
        return answer;
    }
    for (const auto& [key, entry] : view_.entries) {
        if (is_lease_key(key) && now >= candidate_.acquirable_at(view_, key) &&
            clearance_.allows(now)) {
            return candidate_.acquire(now, view_, key, holder_.write_acquisition(now, view_, key));
        }
    }
    return candidate_.request_failback(now, view_);
}

Instant LeaseMachine::next_as_candidate_at() const {
    if (!view_.has_read || !view_.other_cluster().empty()) {
        return store_.read_at();
    }
    Instant result = std::min(store_.read_at(), view_.standbys.report_at(view_.entries));
    if (is_wanted_ && !view_.has_other_count() && clearance_.is_cleared()) {
        for (const auto& [key, entry] : view_.entries) {
            result =
                is_lease_key(key) ? std::min(result, candidate_.acquirable_at(view_, key)) : result;
        }
    }
    return result;
}

Instant LeaseMachine::wake_at() const {
    const Instant ask_at = std::min(schedule_.wake_at(asker()), clearance_.wake_at());
    if (store_.is_in_flight()) {
        return ask_at;
    }
    const Instant send_at =
        is_held() ? holder_.next_transaction_at(view_, store_) : next_as_candidate_at();
    return std::min(ask_at, std::max(send_at, store_.not_before()));
}

void LeaseMachine::on_store_reply(Instant now, const StoreReply& reply) {
    const std::uint64_t known_write = store_.newest_write();
    if (!store_.apply_reply(now, reply, view_)) {
        holder_.on_store_failure(now, store_);
        return;
    }
    clearance_.set_store(reply.identity);
    if (store_.newest_write() != known_write && !view_.options.store.has_watch) {
        schedule_.ask_at_once(now);  // The questions pass the new revision on to the witnesses.
    }
    on_entries_changed(now);
    if (reply.age) {
        view_.on_store_age(now, reply);
        schedule_.ask_at_once(now);
    }
    if (candidate_.pop_acquisition() && !is_held()) {
        candidate_.increase_backoff();
    }
}

void LeaseMachine::on_key_changed(Instant now, const std::string& key, const Entry& entry) {
    if (!store_.apply_change(key, entry, view_)) {
        return;
    }
    on_entries_changed(now);
    if (!is_held() && view_.has_read && !view_.options.has_priority) {
        // The watch works, so the candidate skips its next read. With many candidates, reads would
        // be most of the store's load.
        store_.count_as_read(now, view_);
    }
}

void LeaseMachine::on_store_news(Instant now, const StoreNews& news) {
    if (news.is_reply) {
        on_store_reply(now, news.reply);
    } else if (news.key.empty()) {
        on_watch_gap();
    } else {
        on_key_changed(now, news.key, news.entry);
    }
}

// Notes since when each revision is known, and whether this process is now a holder.
void LeaseMachine::on_entries_changed(Instant now) {
    schedule_.on_entries_changed(now);
    view_.on_entries_changed(now);
    if (!is_held()) {  // A holder must not wait for its agent.
        view_.follow_renaming();
    }
    candidate_.rank_candidates(now, view_);
    if (const MoveState move = parse_move(value_in(view_.entries, keys::kMove)).state;
        move != MoveState::Ready) {
        has_seen_move_asked_ = move == MoveState::Asked;
    }
    if (is_held()) {
        if (!holder_.adopt_own_record(now, view_, holder_.key())) {
            on_lease_lost(now);
            view_.follow_renaming();
        }
        return;
    }
    candidate_.track_running_job(view_);
    for (const auto& [key, entry] : view_.entries) {
        if (is_lease_key(key) && holder_.adopt_own_record(now, view_, key)) {
            schedule_.ask_at_once(now);
            return;
        }
    }
}

void LeaseMachine::on_lease_lost(Instant now) {
    if (!view_.options.store.has_watch) {
        // Without a watch, candidates read the store rarely. So a former holder tells their agents
        // that its lease has ended, before it exits.
        schedule_.notify_of_end(now, holder_.key(), holder_.members_to_ask());
    }
    holder_.on_lease_lost();
    view_.standbys.on_lease_lost();
}

std::vector<Question> LeaseMachine::questions(Instant now) {
    std::vector<Question> result;
    if (schedule_.is_report_due(now, asker())) {
        result.push_back(schedule_.report(now, asker(), role(now)));
    }
    clearance_.update(now, needed_claim(now));
    if (const auto use = clearance_.next_use(now)) {
        result.push_back(schedule_.ask_verdict(now, *use));
        clearance_.on_asked(now, result.back());
    }
    schedule_.add_fast_questions(now, asker(), result);
    schedule_.add_questions(now, asker(), result);
    return result;
}

void LeaseMachine::on_answer(Instant now, const Answer& answer) {
    const auto asked = schedule_.on_answer(answer);
    if (!asked) {
        return;
    }
    if (asked->question.use) {
        clearance_.on_answer(now, answer);
        return;
    }
    if (asked->question.member.empty()) {
        view_.standbys.set_data_id(answer.id);
    }
    store_.on_revision_announced(now, answer.newest_write, view_);
    view_.standbys.on_candidates(now, answer.candidates);
    if (asked->question.lease.ends_with(kFastSuffix)) {
        on_fast_answer(now, *asked, answer);
    } else if (asked->question.kind == Question::Kind::Takeover) {
        candidate_.grants().on_answer(now, *asked, answer);
    } else if (asked->question.kind == Question::Kind::Extend) {
        holder_.on_extension(now, *asked, answer);
    }
}

void LeaseMachine::on_fast_answer(Instant now,
                                  const Questions::Asked& asked,
                                  const Answer& answer) {
    const std::string key = asked.question.lease.substr(0, asked.question.lease.size() - 1);
    const auto entry = view_.entries.find(key);
    if (asked.question.kind == Question::Kind::Extend) {
        holder_.on_fast_extension(now, asked, answer);
    } else if (entry != view_.entries.end()) {
        candidate_.fast_grants().on_answer(now, asked, answer, parse_record(entry->second.value),
                                           entry->second.revision, view_.seen.at(key).first_at);
    }
}

// A process claims its name only while it runs the command, or could acquire the lease. So one that
// is left behind with a store that is gone, or in which the service is off, blocks no other store.
StoreClaim LeaseMachine::needed_claim(Instant now) const {
    if (is_held() && (is_stuck() || now < ttl_start(now) + kLeaseTtl)) {
        return StoreClaim::Held;
    }
    bool may_take = is_held();
    for (std::uint32_t index = 0; is_wanted_ && !may_take && index < view_.options.count; ++index) {
        may_take = view_.may_take(lease_key(index)) && !view_.has_other_count() && !is_refused() &&
                   !is_job_done(now);
    }
    return may_take && store_.silence(now) < kTakeoverDelay ? StoreClaim::Wanted : StoreClaim::None;
}

std::string LeaseMachine::obstacle() const {
    const std::string& rival = clearance_.rival();
    return rival.empty() ? candidate_.problem(view_, store_.replied_at())
                         : rival +
                               " uses this name in another lease store. Give both the same store "
                               "and prefix, and restart the memberctl that had the wrong one";
}

std::string LeaseMachine::role(Instant now) const {
    if (view_.options.is_lock) {
        return !is_held() ? "lock" : is_job_overdue(now) ? "overdue" : "";
    }
    constexpr std::array kWords{"standby", "starting", "unfit", "stale", "off"};  // by Standing
    return is_held() ? "active" : kWords.at(static_cast<std::size_t>(standing(now)));
}

// The record doesn't name its author. But only an operator's request begins as `asked`, which the
// holder may miss, and only a preferred candidate requests a failback.
std::string LeaseMachine::explain_move() const {
    const MoveRequest move = parse_move(value_in(view_.entries, keys::kMove));
    const auto priority_of = [this](const std::string& member) {
        return parse_priority(value_in(view_.entries, keys::kPriorityPrefix + member)).number;
    };
    const std::string target = name_from_store(move.member);
    return has_seen_move_asked_ || move.is_forced ||
                   priority_of(move.member) >= priority_of(view_.options.member)
               ? "an operator moved it to " + target
               : "a failback or an operator moved it to the preferred machine " + target;
}

std::vector<std::string> LeaseMachine::in_sync_members() const {
    const auto set = is_held() ? in_sync_set(view_.entries, holder_.key()) : std::nullopt;
    return set ? by_priority(view_.entries, {set->members.begin(), set->members.end()})
               : std::vector<std::string>();
}

bool LeaseMachine::has_healthy_holder(Instant now) const {
    const auto set = in_sync_set(view_.entries, lease_key(0));
    return !is_held() && view_.has_read && set && set->holder == HolderState::Healthy &&
           has_live_holder(now);
}

bool LeaseMachine::is_job_overdue(Instant now) const {
    const Job job = parse_job(value_in(view_.entries, keys::kJob));
    return view_.options.once && !holder_.has_done_job() && job.state == JobState::Began &&
           !is_recent(now, job, *view_.options.once);
}

std::string LeaseMachine::ordinary_wait() const {
    if (const std::string names = holders(); !names.empty()) {
        return !view_.options.once
                   ? ""
                   : "waiting for the job: it runs on " + names +
                         (is_job_overdue(store_.replied_at()) ? ", and is overdue" : "");
    }
    return is_wanted_ && !is_off() && value_in(view_.entries, lease_key(0)) == kUnreservedRecord &&
                   !may_acquire_soon(store_.replied_at())
               ? "the name is new, so this machine waits out one lease period, in case an earlier "
                 "holder still runs"
               : "";
}

}  // namespace memberd::failover

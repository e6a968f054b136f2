// One process's side of the lease protocol: it is a candidate until it acquires one of the N leases
// of a service, and then the holder. README.md has the invariant, and why these steps keep it.
//
// The class has no clock, thread or socket. Its caller, such as the supervisor, sends what
// next_transaction() and questions() return, passes in the replies, and starts and stops the
// command by may_start(), stop_at() and kill_at().
//
// This class chooses a candidate's next transaction, and passes events between these parts:
//
//     LeaseView          the records, as last read
//     StoreSync          keeps the view up to date, and paces the requests to the store
//     LeaseCandidate     when a lease may be acquired
//     LeaseHolder        the holder's writes, and the deadlines of its command
//     StoreClearance     whether the name is in use in another lease store
//     QuestionSchedule   what to ask the witnesses, and when
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/lease_candidate.hpp"
#include "membership/addons/leases/rules/lease_holder.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/lease_view.hpp"
#include "membership/addons/leases/rules/question_schedule.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/addons/leases/rules/store_clearance.hpp"
#include "membership/addons/leases/rules/store_sync.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"
#include "membership/addons/leases/rules/witnesses.hpp"

namespace memberd::failover {

class LeaseMachine {
  public:
    explicit LeaseMachine(LeaseMachineOptions options);

    // Whether this process is a candidate. A holder keeps its lease until release().
    void set_wanted(bool wanted) { is_wanted_ = wanted; }

    // Sets this candidate's priority, whose measurement began at `measured_at`. If the priority is
    // unknown now, the last one still counts, unless other candidates have much newer ones.
    void set_priority(Instant now, std::optional<std::int64_t> number, Instant measured_at) {
        candidate_.set_priority(number);
        if (!is_held()) {
            candidate_.track_vacancy(now, view_, measured_at);
        }
    }

    // When this candidate learned that the holder has stopped. With `measures_priority`, it waits
    // for a measurement begun since then, because an earlier one may miss the holder's last writes.
    [[nodiscard]] Instant vacant_since() const { return candidate_.vacant_since(); }

    // What this machine reports to the holder; see Standbys.
    void set_fitness(Instant now, std::optional<Fitness> fitness) {
        view_.standbys.set_fitness(now, fitness);
    }

    void set_holder_state(Instant now, HolderState state) {
        view_.standbys.set_holder_state(now, state);
    }

    // Whether this candidate asks a holder with a worse (higher) priority to move the lease here.
    void set_failback(bool is_due) { candidate_.set_failback(is_due); }

    // Call this when the candidate gives up. The candidate then stores since when each lease has
    // gone unrenewed, so that the next candidate on this machine needn't wait a whole TTL again.
    void request_silence_note() {
        must_write_note_ = view_.has_read && !view_.options.clock.empty();
    }

    // Whether a holder has a disk mounted that this machine would mount too. This candidate then
    // takes over from a silent holder only after on_fenced(), even if it has no --fence.
    void set_shares_disk(bool shares_disk) { view_.shares_disk = shares_disk; }

    // Whether the holder's work may outlive a kill, until a unit's ExecStop= has ended it. The
    // grant of the holder's agent then doesn't replace --fence.
    void set_has_stop_command(bool has_one) { view_.has_stop_command = has_one; }

    [[nodiscard]] bool has_fence() const { return view_.options.fences; }

    // The holder that this candidate must fence before it can take over. Empty: none.
    std::string find_fence_target(Instant now) {
        return is_wanted_ && !is_held() && view_.has_read ? candidate_.find_fence_target(now, view_)
                                                          : "";
    }

    // The holder that find_fence_target() returned has been fenced.
    void on_fenced() { candidate_.on_fenced(); }

    // The holder will write `free`. Call this only when no process of the command is left.
    void release() { holder_.release(); }

    // The holder can't kill these processes, so it will write `stuck`. Nothing: all have ended.
    void set_stuck(std::optional<Stuck> stuck) { holder_.set_stuck(std::move(stuck)); }

    [[nodiscard]] bool is_stuck() const { return holder_.is_stuck(); }

    [[nodiscard]] bool has_written_stuck() const { return holder_.has_written_stuck(view_); }

    // The holder's job has ended by itself. `failure` is empty after a success. Call this before
    // release().
    void on_job_ended(Instant now, const std::string& failure) {
        holder_.on_job_ended(now, view_, failure);
    }

    [[nodiscard]] bool has_done_job() const { return holder_.has_done_job(); }

    // True if another holder has finished the job, and the job isn't due again yet. failure_in()
    // says whether it has failed.
    [[nodiscard]] bool is_job_done(Instant now) const {
        return !is_held() && candidate_.is_job_done(now, view_);
    }

    // What to send to the store now, if anything. One transaction is in flight at a time, so
    // on_store_reply() must follow. Call this again at wake_at().
    std::optional<Transaction> next_transaction(Instant now);
    void on_store_reply(Instant now, const StoreReply& reply);
    void on_key_changed(Instant now, const std::string& key, const Entry& entry);

    // The store's watch may have missed changes, so a candidate must read again before it decides.
    void on_watch_gap() { store_.on_watch_gap(view_); }

    // Dispatches to the three functions above. `now` must not precede the news's arrival: a
    // candidate counts the holder's silence from `now`, and would take over too early.
    void on_store_news(Instant now, const StoreNews& news);
    [[nodiscard]] Instant wake_at() const;

    // What to ask the witnesses now. A lost question or answer can never cause two holders.
    std::vector<Question> questions(Instant now);
    // `now` must not precede the answer's arrival.
    void on_answer(Instant now, const Answer& answer);

    // True if the next reply or answer may let this candidate acquire a lease.
    [[nodiscard]] bool may_acquire_soon(Instant now) const {
        return is_wanted_ && !is_held() && candidate_.may_acquire_soon(now, view_);
    }

    // Whether a process that has not started its command must give up. Its `wait` ends at `end`,
    // also if it holds a lease that is too old for a start. While only the store's next reply is
    // missing, a shorter wait lasts kStoreWaitMin. A pending verdict of the agent prolongs it too.
    [[nodiscard]] bool is_wait_over(Instant now,
                                    Instant end,
                                    const std::optional<Duration>& wait) const {
        const bool is_close = is_held() || may_acquire_soon(now);
        return now - (is_close ? extra_store_wait(wait) : Duration::zero()) >= end &&
               !(is_close && clearance_.delays(now));
    }

    // True from the acquisition until the store shows `free` or another holder, also past the TTL.
    [[nodiscard]] bool is_held() const { return holder_.is_held(); }

    // True while the process should not exit: a write or a notice to an agent is outstanding.
    [[nodiscard]] bool is_busy() const {
        return store_.is_in_flight() || must_write_note_ || schedule_.is_notifying() ||
               clearance_.is_busy();
    }

    [[nodiscard]] bool is_releasing() const { return holder_.is_releasing(); }

    // When the holder's TTL began; see LeaseValidity::ttl_start(). Never later than `now`, even if
    // a write is valid for minutes: the next write can shorten the lease, and a holder that freezes
    // then would leave its watchdog with a deadline that is too late.
    [[nodiscard]] Instant ttl_start(Instant now) const { return holder_.ttl_start(now); }

    // When the holder must ask the command to stop, and when the watchdog must kill it. The caller
    // must pass the deadline to the watchdog before next_transaction(), even if it moves earlier.
    [[nodiscard]] Instant stop_at(Instant now) const { return holder_.stop_at(now); }

    [[nodiscard]] Instant kill_at(Instant now) const { return holder_.kill_at(now); }

    [[nodiscard]] bool may_start(Instant now) const {
        return holder_.may_start(now) && clearance_.allows(now);
    }

    // Why the holder must stop, as a sentence without a full stop.
    [[nodiscard]] std::string stop_reason(Instant now) const { return holder_.stop_reason(now); }

    // True if the witnesses answer the holder, but the store doesn't: a release would go unseen.
    [[nodiscard]] bool relies_on_extensions(Instant now) const {
        return holder_.relies_on_extensions(now, store_);
    }

    [[nodiscard]] std::uint64_t token() const { return holder_.token(); }

    // `memberctl move` or a failback asks the holder to release the lease for another member.
    [[nodiscard]] std::optional<MoveRequest> requested_move() const {
        return holder_.requested_move(view_);
    }

    // Who has requested the pending move, as a sentence without a full stop.
    [[nodiscard]] std::string explain_move() const;

    // The holder refuses the pending move to `member`. A request for another member is unaffected.
    void refuse_move(const std::string& member) { holder_.refuse_move(view_, member); }

    // The holder has acquired the lease as the target of a planned move.
    [[nodiscard]] bool was_moved() const { return candidate_.was_moved(); }

    // The holder has acquired the lease by `memberctl move --force`.
    [[nodiscard]] bool was_forced() const { return candidate_.was_forced(); }

    // The holder has promoted its program. A later term under the same lease, as in an outage of
    // the store, is an ordinary takeover.
    void on_promoted() { candidate_.forget_acquisition(); }

    // The lease had no holder before this one.
    [[nodiscard]] bool was_new() const { return candidate_.was_new(); }

    // For the holder: the standbys that would take over, the most preferred first.
    [[nodiscard]] std::vector<std::string> in_sync_members() const;

    // See Standbys::set_confirmed().
    void set_confirmed(std::set<std::string> members) {
        view_.standbys.set_confirmed(std::move(members));
    }

    // Another machine holds the first lease, and says that its program is healthy.
    [[nodiscard]] bool has_healthy_holder(Instant now) const;

    // The member for which a lease that has never had a holder is reserved. Empty: none.
    [[nodiscard]] std::string first_applicant() const { return view_.first_applicant(); }

    [[nodiscard]] bool needs_force() const { return view_.options.standbys.needs_force; }

    // See Standbys::has_lost_data().
    [[nodiscard]] bool has_lost_data() const { return view_.standbys.has_lost_data(); }

    [[nodiscard]] bool is_job() const { return view_.options.once.has_value(); }

    // True if a service already uses this lock's name, or another cluster the name. The candidate
    // then gives up. A holder goes on.
    [[nodiscard]] bool is_refused() const { return !is_held() && view_.is_refused(); }

    // The records, as last read.
    [[nodiscard]] const Entries& entries() const { return view_.entries; }

    // Why this candidate can't acquire a lease, in words. Empty if there is just another holder.
    [[nodiscard]] std::string obstacle() const;

    // The obstacle or, with `explains_all_waits`, the reason for an ordinary wait.
    [[nodiscard]] std::string problem() const {
        const std::string fault = obstacle();
        return fault.empty() && view_.options.explains_all_waits ? ordinary_wait() : fault;
    }

    // True while questions() tells the local agent this process's role, once a second.
    [[nodiscard]] bool reports_role() const { return is_wanted_ || is_held(); }

    [[nodiscard]] bool has_read() const { return view_.has_read; }

    // `memberctl stop`: the holder must stop, and no candidate acquires a lease.
    [[nodiscard]] bool is_off() const { return view_.is_off(); }

    [[nodiscard]] Standing standing(Instant now) const { return candidate_.standing(now, view_); }

    // Whether the holder of any lease may still run its command.
    [[nodiscard]] bool has_live_holder(Instant now) const {
        return candidate_.has_live_holder(now, view_);
    }

    // This machine's fitness in the lease store. An earlier supervisor may have written it.
    [[nodiscard]] std::optional<Fitness> reported_fitness() const {
        return fitness_in(view_.entries, view_.options.member);
    }

    // For the holder: see Standbys::successor_fitness().
    [[nodiscard]] std::optional<Fitness> successor_fitness(const std::string& member) const {
        return is_held() ? view_.standbys.successor_fitness(view_.entries, holder_.key(),
                                                            name_in_store(member))
                         : std::nullopt;
    }

    // True if the records name a present or last holder, but never this member.
    [[nodiscard]] bool was_last_held_elsewhere() const { return view_.was_last_held_elsewhere(); }

    // The holders that the records name, for messages.
    [[nodiscard]] std::string holders() const { return holders_in(view_.entries); }

  private:
    std::optional<Transaction> next_as_candidate(Instant now);
    [[nodiscard]] Instant next_as_candidate_at() const;
    void on_entries_changed(Instant now);
    void on_lease_lost(Instant now);
    void on_fast_answer(Instant now, const Questions::Asked& asked, const Answer& answer);
    [[nodiscard]] StoreClaim needed_claim(Instant now) const;
    [[nodiscard]] std::string role(Instant now) const;
    [[nodiscard]] bool is_job_overdue(Instant now) const;
    [[nodiscard]] std::string ordinary_wait() const;

    [[nodiscard]] QuestionSchedule::Asker asker() const {
        return {view_, store_, holder_, is_wanted_};
    }

    LeaseView view_;
    StoreSync store_;
    LeaseCandidate candidate_;
    LeaseHolder holder_;
    QuestionSchedule schedule_;
    StoreClearance clearance_;
    bool is_wanted_ = false;
    bool must_write_note_ = false;      // See request_silence_note().
    bool has_seen_move_asked_ = false;  // of the pending move; see explain_move()
};

}  // namespace memberd::failover

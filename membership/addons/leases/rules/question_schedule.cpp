#include "membership/addons/leases/rules/question_schedule.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

namespace memberd::failover {
namespace {

// A candidate asks the holder's agent this often, so that the holder learns of its candidates.
constexpr Duration kAskGrantInterval = std::chrono::seconds(1);
constexpr Duration kAskUrgentInterval = std::chrono::milliseconds(200);  // once the lease is silent
constexpr Duration kReportInterval = std::chrono::seconds(1);
constexpr Duration kNotifyTimeout = std::chrono::milliseconds(1500);
constexpr const char* kNoLease = "none";   // in a notification that is about no lease
constexpr std::size_t kQuestionsMax = 32;  // add_questions() fills its list only up to this size.

}  // namespace

Question QuestionSchedule::report(Instant now, const Asker& asker, const std::string& role) {
    const bool has_role = asker.holder.is_held() || asker.is_wanted;
    (has_role ? report_at_ : ask_id_at_) = now + kReportInterval;
    Question result = questions_.add(now, {Question::Kind::Notify, 0, "", kNoLease, 0,
                                           asker.store.silence(now), has_role ? role : ""});
    result.holder = asker.holder.is_held() ? "" : asker.view.renewing_holder(now);
    return result;
}

Question QuestionSchedule::ask_verdict(Instant now, const StoreUse& use) {
    Question question{Question::Kind::Notify, 0, "", kNoLease};
    question.use = use;
    return questions_.add(now, std::move(question));
}

void QuestionSchedule::add_questions(Instant now, const Asker& asker, std::vector<Question>& out) {
    if (now < ask_at_) {
        return;
    }
    const LeaseView& view = asker.view;
    const auto ask = [&](Question::Kind kind, const std::string& member, const std::string& key) {
        if (out.size() < kQuestionsMax) {
            // While the holder renews, a candidate's takeover requests carry no revision: a witness
            // would record it as granted, and refuse to extend the healthy holder's lease. If the
            // store has no watch, requests always carry it, so that peers learn of writes. That
            // risks only a refusal, which the holder's next write ends.
            const std::uint64_t newest =
                !view.options.store.has_watch ? asker.store.newest_write()
                : kind == Question::Kind::Extend || now >= view.silent_at(key)
                    ? view.entries.at(key).revision
                    : 0;
            out.push_back(questions_.add(
                now, {kind, 0, name_from_store(member), key, newest, asker.store.silence(now)}));
        }
    };
    ask_at_ = now + kRenewInterval;
    if (now >= notify_until_) {
        unnotified_.clear();
    }
    for (const std::string& member : unnotified_) {
        ask(Question::Kind::Notify, member, lost_key_);
    }
    if (asker.holder.needs_extensions(now)) {
        for (const std::string& member : asker.holder.members_to_ask()) {
            ask(Question::Kind::Extend, member, asker.holder.key());
        }
    } else if (!asker.holder.is_held() && asker.is_wanted && view.other_cluster().empty() &&
               !view.standbys.is_report_overdue(now, view.entries)) {
        ask_for_grants(now, view, ask);
    }
}

void QuestionSchedule::ask_for_grants(Instant now, const LeaseView& view, const Ask& ask) {
    std::vector<std::string> renewed;
    const bool asks_only_if_held =
        view.options.store.has_watch && !view.options.store.may_lose_records;
    ask_at_ = now + kAskGrantInterval;
    for (const auto& [key, entry] : view.entries) {
        const LeaseRecord value = parse_record(entry.value);
        if (is_lease_key(key) && value.state == RecordState::Free &&
            !view.options.store.has_watch && !view.may_take(key)) {
            // `memberctl start` and `move --force` tell these agents of their writes.
            ask(Question::Kind::Notify, "", key);
            ask(Question::Kind::Notify, value.member, key);
        }
        if (const Instant vouched = view.vouched_at(key); now >= vouched) {
            ask(Question::Kind::Takeover, "", key);
        } else {
            ask_at_ = std::min(ask_at_, vouched);
        }
        if (!is_lease_key(key) || value.state == RecordState::Free ||
            (value.state != RecordState::Held && asks_only_if_held)) {
            continue;
        }
        if (now < view.silent_at(key)) {
            renewed.push_back(key);
            ask_at_ = std::min(ask_at_, view.silent_at(key));
            continue;
        }
        // When renewals cease, a candidate asks urgently for takeover grants. It asks more slowly
        // if the store allows only rare writes, because then a healthy holder doesn't renew either.
        ask_at_ = now + (view.options.store.allows_frequent_writes() ? kAskUrgentInterval
                                                                     : kRenewInterval);
        ask(Question::Kind::Takeover, "", key);
        for (const std::string& member : members_in(value)) {
            ask(Question::Kind::Takeover, member, key);
        }
    }
    // A candidate also asks for the takeover of leases that are being renewed, only so that their
    // holders learn of it. These requests come last, because the number of requests is limited.
    for (const std::string& key : renewed) {
        ask(Question::Kind::Takeover, "", key);
        const std::string holder = parse_record(view.entries.at(key).value).member;
        if (!holder.empty()) {
            ask(Question::Kind::Takeover, holder, key);
        }
    }
}

void QuestionSchedule::add_fast_questions(Instant now,
                                          const Asker& asker,
                                          std::vector<Question>& out) {
    if (now < ask_fast_at_) {
        return;
    }
    const LeaseView& view = asker.view;
    ask_fast_at_ = kNever;
    const auto ask = [&](Question::Kind kind, const std::string& member, const std::string& key) {
        // A candidate polls the witnesses twice as often as a holder, to take over without delay.
        ask_fast_at_ =
            now + (kind == Question::Kind::Takeover ? kFastAskInterval / 2 : kFastAskInterval);
        out.push_back(questions_.add(now, {kind, 0, name_from_store(member), key + kFastSuffix,
                                           view.entries.at(key).revision, Duration::zero()}));
    };
    if (asker.holder.is_held()) {
        if (view.options.is_fast && asker.holder.needs_fast_extensions(now)) {
            for (const std::string& member : asker.holder.members_to_ask()) {
                ask(Question::Kind::Extend, member, asker.holder.key());
            }
        }
        return;
    }
    for (const auto& [key, entry] : view.entries) {
        const LeaseRecord value = parse_record(entry.value);
        if (!asker.is_wanted || !is_lease_key(key) || !value.is_fast ||
            !view.other_cluster().empty()) {
            continue;
        }
        if (const Instant ask_at = view.seen.at(key).first_at + kFastAskAfter; now < ask_at) {
            ask_fast_at_ = std::min(ask_fast_at_, ask_at);
            continue;
        }
        for (const std::string& member : members_in(value)) {
            ask(Question::Kind::Takeover, member, key);
        }
    }
}

std::optional<Questions::Asked> QuestionSchedule::on_answer(const Answer& answer) {
    auto asked = questions_.pop(answer);
    if (asked && asked->question.kind == Question::Kind::Notify) {
        unnotified_.erase(asked->question.member);
    }
    return asked;
}

Instant QuestionSchedule::wake_at(const Asker& asker) const {
    const bool asks_witnesses =
        is_notifying() || (asker.holder.is_held() ? asker.holder.must_keep() : asker.is_wanted);
    return std::min(asks_witnesses ? std::min(ask_at_, ask_fast_at_) : kNever, report_at(asker));
}

void QuestionSchedule::on_entries_changed(Instant now) {
    ask_fast_at_ = std::min(ask_fast_at_, now + kFastAskInterval);
}

void QuestionSchedule::notify_of_end(Instant now,
                                     const std::string& key,
                                     const std::vector<std::string>& members) {
    unnotified_ = {members.begin(), members.end()};
    lost_key_ = key;
    notify_until_ = now + kNotifyTimeout;
    ask_at_ = now;
}

}  // namespace memberd::failover

#include "membership/addons/leases/rules/store_clearance.hpp"

#include <algorithm>
#include <chrono>
#include <utility>

namespace memberd::failover {
namespace {

// Leaves time to acquire the lease and say so, before the agent drops the claim.
constexpr Duration kClearanceLasts = kClaimLasts - kStartWithin;
constexpr Duration kAskVerdictInterval = std::chrono::milliseconds(200);
// Pending verdicts prolong a candidate's `--wait` by no more than this.
constexpr Duration kPendingMax = std::chrono::seconds(10);

}  // namespace

StoreClearance::StoreClearance(StoreUse use, bool has_agent)
    : use_(std::move(use)),
      expects_answer_(has_agent) {}

void StoreClearance::set_store(const std::string& identity) {
    if (!identity.empty()) {
        is_cleared_ = is_cleared_ && !are_different_stores(identity, use_.store);
        use_.store = identity;
    }
}

void StoreClearance::update(Instant now, StoreClaim need) {
    if (use_.store.empty()) {
        return;
    }
    const bool has_claim = need != StoreClaim::None;
    const bool begins = need == StoreClaim::Wanted &&
                        (told_ == StoreClaim::None || now >= asked_at_ + kClearanceLasts);
    if (begins || !has_claim) {
        is_cleared_ = false;
        pending_since_ = kNever;
        unanswered_since_ = begins ? kNever : unanswered_since_;
    }
    if (!has_claim) {
        rival_.clear();
    }
    if (!expects_answer_ || now - kWitnessTimeout >= unanswered_since_) {
        is_agent_answering_ = false;
        is_cleared_ = has_claim && rival_.empty();
    }
    use_.claim = !has_claim                 ? StoreClaim::None
                 : !is_cleared_             ? StoreClaim::Wanted
                 : need == StoreClaim::Held ? StoreClaim::Held
                                            : StoreClaim::Cleared;
}

std::optional<StoreUse> StoreClearance::next_use(Instant now) const {
    const bool is_due = use_.claim != told_ || (told_ != StoreClaim::None && now >= ask_at_);
    return is_due ? std::optional(use_) : std::nullopt;
}

void StoreClearance::on_asked(Instant now, const Question& question) {
    told_ = use_.claim;
    question_ = question.number;
    asked_at_ = now;
    ask_at_ = now + kClaimInterval;
    unanswered_since_ = std::min(unanswered_since_, now);
}

void StoreClearance::on_answer(Instant now, const Answer& answer) {
    if (answer.number != question_) {
        return;
    }
    expects_answer_ = is_agent_answering_ = true;
    unanswered_since_ = kNever;
    is_cleared_ = told_ != StoreClaim::None && answer.verdict == StoreVerdict::Clear;
    rival_ = answer.verdict == StoreVerdict::Blocked ? answer.rival : "";
    if (answer.verdict != StoreVerdict::Pending) {
        pending_since_ = kNever;
        return;
    }
    pending_since_ = std::min(pending_since_, now);
    delayed_until_ = std::min(now + kStoreWaitMin, pending_since_ + kPendingMax);
    ask_at_ = asked_at_ + kAskVerdictInterval;
}

bool StoreClearance::allows(Instant now) const {
    return use_.store.empty() ||
           (is_cleared_ && (!expects_answer_ || now < asked_at_ + kClearanceLasts));
}

bool StoreClearance::is_busy() const {
    return is_agent_answering_ && (told_ != StoreClaim::None || unanswered_since_ != kNever);
}

Instant StoreClearance::wake_at() const {
    return told_ != StoreClaim::None || is_busy() ? ask_at_ : kNever;
}

}  // namespace memberd::failover

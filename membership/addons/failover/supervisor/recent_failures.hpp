// The failures that would probably spoil this machine's next takeover too: of its start, of
// --fence, and of a write to the lease store. They go into the status, and decide nothing. No
// clock.
#pragma once

#include <chrono>
#include <string>
#include <utility>

#include "detector/base/time.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::failover {

class RecentFailures {
  public:
    // A command that fails later than this, and was ready, has crashed after a good start.
    static constexpr Duration kStartTakes = std::chrono::seconds(10);
    // The supervisor repeats a failed fence or write within this time, for as long as it needs it.
    static constexpr Duration kRepeatedWithin = std::chrono::seconds(12);

    // An earlier failure counts until this run has lasted, so that a crash loop stays visible.
    void on_command_started(Instant now) {
        started_at_ = now;
        command_ = {command_.at(now), now + kStartTakes};
    }

    void on_command_failed(Instant now, bool was_ready, const std::string& error) {
        command_ = {was_ready && now >= started_at_ + kStartTakes ? "" : error, kNever};
    }

    // The program has run for its whole term, and has never passed its checks or opened its port.
    void on_never_ready() { was_never_ready_ = true; }

    void on_ready() { was_never_ready_ = false; }

    // An empty `error`: it has succeeded.
    void on_promotion_ended(std::string error) { promotion_error_ = std::move(error); }

    void on_fence_begun(Instant now) { fence_ = {fence_.at(now), kNever}; }

    // An empty `error`: it has succeeded.
    void on_fence_ended(Instant now, std::string error) {
        fence_ = {std::move(error), now + kRepeatedWithin};
    }

    void on_sent(const Transaction& transaction) { is_writing_ = !transaction.writes.empty(); }

    // A full store still answers reads, so only a write can end its refusal.
    void on_reply(Instant now, const StoreReply& reply) {
        if (is_writing_ && (reply.is_answered || reply.is_refused)) {
            write_ = {reply.problem, now + kRepeatedWithin};
        }
    }

    [[nodiscard]] std::string obstacle(Instant now) const {
        const std::string start = promotion_error_.empty() ? command_.at(now) : promotion_error_;
        const std::string failed = wording_of(ReasonCode::StartFailed);
        return !fence_.at(now).empty() ? "its fence command fails: " + fence_.at(now)
               : !start.empty()        ? failed + start
               : was_never_ready_      ? failed + "it never became ready"
                                       : "";
    }

    [[nodiscard]] std::string refused_write(Instant now) const { return write_.at(now); }

  private:
    struct ExpiringError {
        std::string text;
        Instant until;

        [[nodiscard]] std::string at(Instant now) const { return now < until ? text : ""; }
    };

    Instant started_at_;
    ExpiringError command_;
    bool was_never_ready_ = false;
    std::string promotion_error_;
    ExpiringError fence_;
    ExpiringError write_;
    bool is_writing_ = false;  // the transaction in flight
};

}  // namespace memberd::failover

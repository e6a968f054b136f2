// The handoff rules of release 0.4.0, frozen: never fix them. The model runs them beside today's
// rules, because programs of both share a service. All members are public, so that it can hash
// them.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/members/service_instance.hpp"
#include "membership/client/handoff/ring_epoch.hpp"
#include "membership/keys.hpp"

namespace memberd::release_0_4_0 {

using KeyReports = std::map<std::string, KeyReport, std::less<>>;

// Call see() after each change. If has_missed(), begin anew. Else do what next_work() says, and
// tell others what report() returns.
//
// An instance has a key if it knows the latest value. All who have a key have the same value:
// nobody changes a key that moves, and whoever no longer keeps it gives it up before somebody
// changes it. So who needs a key can take it from anybody who has it.
class Handoff {
  public:
    using Time = std::chrono::steady_clock::time_point;

    enum class Work : std::uint8_t {
        Give,    // These keys leave. Others wait until they are written.
        Take,    // These keys are here now.
        Forget,  // Others have these keys now.
    };

    struct Who {
        std::string name;
        std::uint32_t run = 0;
        std::size_t copies = 1;
        std::chrono::milliseconds limit{10'000};  // how long others wait for it
        bool gives = false;                       // The program writes keys that leave.
    };

    explicit Handoff(Who who) : who_(std::move(who)), ring_(std::make_shared<const RingEpoch>()) {}

    [[nodiscard]] const Who& who() const { return who_; }

    // This process may still have values of any key, and they are old.
    void doubt_all();

    // What the agent tells others: 0 if it is too old for that. Then they don't wait for this
    // instance.
    void go_by(std::uint32_t run);

    // Takes the present ring, and what the instances that run say. Returns true if keys begin to
    // move. Then wait until nobody uses one that is_moving().
    bool see(std::shared_ptr<const RingEpoch> ring, const KeyReports& reports, Time now);

    // True if others have agreed on a ring without this process, so that its keys may be old.
    bool has_missed();

    // True once if has_missed() has found that others took only the keys that leave.
    bool take_was_late() { return std::exchange(was_late_, false); }

    // What the program has to do now, if anything. Call done() afterwards.
    std::optional<std::pair<Work, Keys>> next_work(Time now, bool is_cut_off = false);
    void done();

    [[nodiscard]] KeyReport report() const;

    // True if an instance that says this needs nothing and nobody needs it, by the ring that it has
    // seen.
    static bool is_done(const KeyReport& said) { return said.step % kSteps == kLeft; }

    // The latest ring that see() got.
    [[nodiscard]] const RingEpoch& ring() const { return *ring_; }

    // Whether this process has the latest value of the key.
    [[nodiscard]] bool has(std::uint64_t key_hash) const;

    // True if nobody may change the key yet.
    [[nodiscard]] bool is_moving(std::uint64_t key_hash) const { return find(key_hash) != nullptr; }

    [[nodiscard]] bool has_moving_keys() const { return !moving_.empty(); }

    // True if nobody needs anything from this process any more.
    [[nodiscard]] bool is_done() const { return step_ == kLeft; }

    // True if no keys are on their way, so that another instance may come.
    [[nodiscard]] bool may_join() const;

    // What the other instances have said last.
    [[nodiscard]] const KeyReports& reports() const { return reports_; }

    // Who isn't awaited until it says something else than this.
    [[nodiscard]] const KeyReports& late() const { return late_; }

    // What an instance has done since the ring changed.
    static constexpr std::uint32_t kWrites = 0;
    static constexpr std::uint32_t kWrote = 1;
    static constexpr std::uint32_t kHasAll = 2;
    static constexpr std::uint32_t kLeft = 3;
    static constexpr std::uint32_t kSteps = 4;

    // The keepers of these keys have changed, so nobody may change the keys yet.
    struct Part : Keys::Range {
        ReplicaSet keepers;
        bool has = false;     // This process has them.
        bool leaves = false;  // Only others keep them now.
    };

    [[nodiscard]] const Part* find(std::uint64_t key_hash) const;
    [[nodiscard]] std::vector<Part> changed(const RingEpoch& before, const RingEpoch& after) const;
    [[nodiscard]] bool has_seen(std::uint32_t version) const;
    [[nodiscard]] bool is_only_late(const KeyReport& said) const;
    [[nodiscard]] std::uint32_t own_support() const;  // what the present ring adds
    void agree(std::uint32_t version, std::uint32_t support);
    bool do_all_agree(Time now);
    [[nodiscard]] bool are_copies_left() const;
    // True if these instances have come so far, or needn't be awaited.
    bool are_at(const std::set<std::string>& names, std::uint32_t step, Time now);
    bool is_at(const std::string& name, std::uint32_t step, Time now);
    [[nodiscard]] bool has_reached(const KeyReport& said, std::uint32_t step) const;
    [[nodiscard]] std::set<std::string> others() const;
    [[nodiscard]] std::set<std::string> new_keepers() const;
    std::optional<std::pair<Work, Keys>> begin(Work what);
    [[nodiscard]] Keys::Sources sources() const;

    Who who_;
    std::shared_ptr<const RingEpoch> ring_;
    std::shared_ptr<const RingEpoch> before_;  // if all keys were where this one says, before ring_
    bool is_settled_ = false;                  // All keys are where the ring says.
    std::uint32_t number_ = 0;                 // of the ring; rises with each change
    std::uint32_t version_ = 0;
    std::uint32_t step_ = kWrites;
    Time since_;                // when the ring changed
    std::vector<Part> moving_;  // sorted
    Work work_ = Work::Give;  // what next_work() has returned last, and the parts that it is about
    std::vector<std::size_t> at_work_;
    KeyReports reports_;
    std::map<std::string, Time> said_at_;  // when each of them said that
    KeyReports late_;
    bool was_late_ = false;
    std::deque<std::uint32_t> seen_;  // the latest rings that it has told others to have seen
    std::uint32_t agreed_ = 0;        // the latest ring that all had seen
    std::uint32_t support_ = 0;       // see KeyReport
    std::map<std::string, std::string> agreeing_;  // the names and zones of those who did
    Time cut_off_at_;                              // when this machine was cut off last
};

}  // namespace memberd::release_0_4_0

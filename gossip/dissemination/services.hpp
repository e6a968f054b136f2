// Disseminates the service instances of all members (PROTOCOL.md, "Telling about services").
//
// A member sends each change within 10 ms to its neighbours on the observer rings, which forward
// it. A member that misses a change notices that by the digests, and gets the whole list by a sync.
//
// An instance's details are the fields that have no room in its 200 bytes. Details longer than
// kInlineDetailsBytesMax have no room in a service-news either, so the receiver fetches the list
// from the sender before it applies and forwards the change.
//
// A change takes O(instances of the member + observer rings).
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "gossip/claims/claims.hpp"
#include "gossip/core/core.hpp"
#include "gossip/members/service_list.hpp"
#include "gossip/wire/messages.hpp"

namespace memberd {

// Peers drop a message in which a member has more than 64 entries. So further service instances
// travel in the details of other entries.
//
// The entries of `all` that change when the member offers `instance`, or no longer does
// (is_gone()). They are in the order in which to announce them, and their numbers are 0.
std::vector<NumberedInstance> changed_entries(std::vector<NumberedInstance> all,
                                              const ServiceInstance& instance);

// Invariant: only the member that offers an instance numbers its changes, and a new generation
// numbers them from first_service_version(). Peers forward each change with its number.
class Services {
  public:
    explicit Services(Core& core);

    // See Engine::put_service().
    bool put(const ServiceInstance& instance);
    // As put(), but returns false if this member has announced that service and instance number
    // since its start, or if `announced_` is full and so can't tell.
    bool put_unless_announced(const ServiceInstance& instance);
    void remove(std::string_view service, std::uint32_t number);
    // Call this after every input. When this member's generation has risen, it renumbers and
    // announces its services, because peers would ignore the old numbers as those of an earlier
    // run.
    void renumber();
    // Announces all service instances of this member again.
    void announce_all();

    void on_service_news(const ServiceNews& news, Row sender);
    // Applies the whole list of a member, from a join, welcome or sync.
    void on_list(const Update& update);
    void on_event(const MembershipEvent& event);
    // After a member's restart, asks for its new list, and in the end drops the instances that it
    // hasn't announced again.
    void check_old_list(Row member, std::span<const Row> subjects);

    // Sends the queued changes: all to `subjects`, and this member's own to `observers` too.
    void flush(std::span<const Row> subjects, std::span<const Row> observers);

  private:
    // A service change that this member has yet to send or forward.
    struct Waiting {
        Row member = kNoRow;
        std::uint64_t run = 0;  // the member's boot id; its restart makes the change obsolete
        NumberedInstance change;
    };

    // A service change that has arrived before the news of its member's join or restart.
    struct Early {
        std::string member;
        std::uint64_t run = 0;
        NumberedInstance change;
    };

    // A member whose service list this member has requested, because a change was too long for
    // gossip.
    struct Fetched {
        Row member = kNoRow;
        Instant until;  // no second request before this time
    };

    void apply_change(Row member, NumberedInstance change, Row sender);
    void apply_early_changes(Row member);
    void await_new_list(Row member);
    void drop_old_list(Row member);
    void fetch(Row member, Row from);
    bool end_fetch(Row member);
    void ask_for_list(Row member, Row from);
    void queue_change(Row member, const NumberedInstance& change);
    [[nodiscard]] bool accepts_changes_of(Row member) const;
    void report_change(Row member, std::vector<ServiceInstance> news);
    void store(Row member, ServiceList list);
    void send(std::span<const Row> to, bool only_own);

    Core& core_;
    std::uint64_t numbered_from_;  // this member's changes have numbers above this
    // The service and number of each instance that this run has announced.
    std::set<std::pair<std::string, std::uint32_t>> announced_;
    std::vector<std::uint8_t> buffer_;
    std::vector<Waiting> waiting_;  // sent by the next flush()
    std::deque<Early> early_;       // applied when the member's join or restart arrives
    std::vector<Fetched> fetched_;
    // For each restarted member, when its last run's instances are dropped. Each entry has a timer.
    std::map<Row, Instant> old_lists_;
    bool flush_is_set_ = false;            // a timer for flush() is set
    Instant flushed_at_ = Instant::min();  // the last flush(), after which changes are batched
};

}  // namespace memberd

#include "gossip/dissemination/services.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

#include "gossip/wire/service.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// A member sends service changes at most this often. A change goes out at once if none was sent
// within this time; otherwise it waits for the next batch.
constexpr Duration kServiceNewsGap = 10ms;
// Bytes of service changes in one message, leaving room for the envelope.
constexpr std::size_t kNewsBytes = kProbeBytesMax - 120;
// When a live member restarts, its peers keep its old service list for this long, so that a restart
// of the agent doesn't interrupt requests to its services (PROTOCOL.md, "Telling about services").
constexpr Duration kOldListStays = 5s;
// While a peer lacks a restarted member's new service list, it asks for it at this interval. About
// kAskersOfNewList peers ask that member itself. To spare it, each other peer asks a member that it
// probes.
constexpr Duration kAskForNewListEvery = 1s;
constexpr std::uint32_t kAskersOfNewList = 64;
// While this many service changes are queued, a member gossips no further ones, not even its own.
// Anti-entropy delivers those.
constexpr std::size_t kWaitingMax = 4096;
constexpr std::size_t kEarlyMax = 256;
constexpr std::size_t kAnnouncedMax = 4 * kServiceInstancesMax;
// A member doesn't repeat an unanswered request for a peer's service list within this time. No
// retry timer is needed: if the answer is lost, digests differ, and anti-entropy brings the list.
constexpr Duration kFetchTimeout = 250ms;

void keep_details(const ServiceList& known, NumberedInstance& change) {
    for (const NumberedInstance& entry : known.entries()) {
        if (entry.instance.is_same_place(change.instance)) {
            keep_details(entry, change);
        }
    }
}

// The service instances to report to applications when one entry of a member's service list
// changes. An entry can carry extra instances; if any does, the whole lists are compared.
std::vector<ServiceInstance> seen_changes(const ServiceList* before,
                                          const ServiceList& after,
                                          const NumberedInstance& change) {
    const auto has_more = [](const NumberedInstance& entry) { return !entry.more.empty(); };
    const bool had_more = before != nullptr && std::ranges::any_of(before->entries(), has_more);
    return !had_more && !has_more(change)
               ? std::vector{change.instance}
               : after.changes_since(before == nullptr ? ServiceList() : *before);
}

// True if the latest change shows the member to applications for the first time. The engine gives
// that change all the member's service instances at the end of the input, so they need no other.
bool is_being_introduced(Core& core, Row member) {
    const std::span<const Change> changes = core.view.new_changes();
    return !changes.empty() && changes.back().is_new &&
           changes.back().metadata == core.table[member].metadata;
}

// When a member's service list is full, a new instance is nested in the entry with the lowest rank.
// Best is an entry that stays small enough to be gossiped whole, so that peers needn't fetch it.
// Among these, one that already nests instances wins, because each such entry sends its tags twice.
auto rank(const NumberedInstance& entry, std::size_t further) {
    const bool is_short = entry.details.size() + further <= kInlineDetailsBytesMax;
    return std::tuple(entry.is_gone(), !is_short, is_short && entry.more.empty(),
                      entry.details.size());
}

// Adds a service instance to a member's service list: as a new entry while the list has fewer than
// kServiceEntriesMax, else nested in an existing entry. Returns the entry to announce.
NumberedInstance place(std::vector<NumberedInstance>& all, const ServiceInstance& instance) {
    if (all.size() < kServiceEntriesMax) {
        return all.emplace_back(numbered(0, instance));
    }
    const std::size_t further = further_bytes(instance);
    NumberedInstance& best = *std::ranges::min_element(
        all,
        [further](const auto& a, const auto& b) { return rank(a, further) < rank(b, further); });
    std::vector<ServiceInstance> more = best.more;
    more.push_back(instance);
    return best = numbered(0, best.instance, std::move(more));
}

}  // namespace

std::vector<NumberedInstance> changed_entries(std::vector<NumberedInstance> all,
                                              const ServiceInstance& instance) {
    const auto is_it = [&instance](const ServiceInstance& other) {
        return other.is_same_place(instance);
    };
    const auto own =
        std::ranges::find_if(all, [&](const auto& entry) { return is_it(entry.instance); });
    if (own != all.end() && !is_gone(instance)) {
        return {numbered(0, instance, own->more)};
    }
    if (own != all.end()) {
        // Before a member removes an entry from its service list, it moves the instances nested in
        // it to other entries, so peers never see them vanish (PROTOCOL.md, "Details of a
        // service").
        const std::vector<ServiceInstance> others = own->more;
        *own = numbered(0, instance);
        std::vector<NumberedInstance> changed;
        for (const ServiceInstance& other : others) {
            changed.push_back(place(all, other));
        }
        changed.push_back(numbered(0, instance));
        return changed;
    }
    for (const NumberedInstance& entry : all) {
        std::vector<ServiceInstance> more = entry.more;
        const auto found = std::ranges::find_if(more, is_it);
        if (found != more.end()) {
            is_gone(instance) ? void(more.erase(found)) : void(*found = instance);
            return {numbered(0, entry.instance, std::move(more))};
        }
    }
    return is_gone(instance) ? std::vector<NumberedInstance>() : std::vector{place(all, instance)};
}

Services::Services(Core& core)
    : core_(core),
      numbered_from_(first_service_version(core.table[core.self].generation)) {
    ServiceList own;
    own.begin_run(numbered_from_);
    core_.holds.set_services(core_.self, std::move(own));
}

bool Services::put(const ServiceInstance& instance) {
    ServiceList list = *core_.table.services(core_.self);
    const std::vector<ServiceInstance> offered = list.instances();
    const auto known = std::ranges::find_if(
        offered, [&](const auto& other) { return other.is_same_place(instance); });
    if (known == offered.end() ? is_gone(instance) : *known == instance) {
        return true;
    }
    const std::vector<NumberedInstance> changes = changed_entries(list.entries(), instance);
    for (NumberedInstance change : changes) {
        change.number = list.version() + 1;
        list.apply(change);
    }
    const bool is_further = std::ranges::none_of(
        list.entries(), [&](const auto& entry) { return entry.instance.is_same_place(instance); });
    const bool has_room = have_room(list.entries()) &&
                          (!is_further || further_bytes(instance) <= kFurtherInstanceBytesMax) &&
                          std::ranges::all_of(changes, [](const auto& change) {
                              return change.details.size() <= kServiceDetailsBytesMax;
                          });
    if (!is_valid(instance) ||
        (!is_gone(instance) &&
         (!has_room || (known == offered.end() && offered.size() >= kServiceInstancesMax)))) {
        return false;
    }
    const std::uint64_t before = core_.table.services(core_.self)->version();
    core_.holds.set_services(core_.self, std::move(list));
    report_change(core_.self, {instance});
    if (announced_.size() < kAnnouncedMax) {
        announced_.emplace(instance.service, instance.number);
    }
    for (std::size_t i = 0; i < changes.size(); ++i) {
        NumberedInstance change = changes[i];
        change.number = before + 1 + i;
        queue_change(core_.self, change);
    }
    return true;
}

bool Services::put_unless_announced(const ServiceInstance& instance) {
    return announced_.size() < kAnnouncedMax &&
           !announced_.contains({instance.service, instance.number}) && put(instance);
}

void Services::renumber() {
    const std::uint64_t first = first_service_version(core_.table[core_.self].generation);
    if (first == numbered_from_) {
        return;
    }
    numbered_from_ = first;
    ServiceList list = *core_.table.services(core_.self);
    list.begin_run(first);
    core_.holds.set_services(core_.self, std::move(list));
    announce_all();
}

// Gossips all of this member's service instances again, under new sequence numbers. A peer that
// already has them from a sync would take the old numbers for duplicates, and not forward them.
void Services::announce_all() {
    ServiceList list = *core_.table.services(core_.self);
    for (NumberedInstance& again : std::vector<NumberedInstance>(list.entries())) {
        again.number = list.version() + 1;
        list.apply(again);
        queue_change(core_.self, again);
    }
    core_.holds.set_services(core_.self, std::move(list));
}

void Services::remove(std::string_view service, std::uint32_t number) {
    for (const ServiceInstance& known : core_.table.services(core_.self)->instances()) {
        if (known.service == service && known.number == number) {
            ServiceInstance gone;  // All else is empty, which keeps the message short.
            gone.service = service;
            gone.number = number;
            gone.port = known.port;
            gone.weight_milli = known.weight_milli;
            gone.state = ServiceState::Ended;
            put(gone);
            return;
        }
    }
}

void Services::on_service_news(const ServiceNews& news, Row sender) {
    if (sender == kNoRow) {
        return;
    }
    ServiceNewsEntry entry;
    for (ListCursor<ServiceNewsEntry> cursor(news.entries); cursor.next(entry);) {
        const Row member = core_.table.find(entry.member);
        if (member == core_.self) {
            continue;
        }
        if (member == kNoRow || core_.table.metadata(member).instance != entry.run) {
            early_.push_back({std::string(entry.member), entry.run, service_in(entry)});
            if (early_.size() > kEarlyMax) {
                early_.pop_front();
            }
        } else if (accepts_changes_of(member)) {
            apply_change(member, service_in(entry), sender);
        }
    }
}

void Services::apply_change(Row member, NumberedInstance change, Row sender) {
    const std::uint64_t first = first_service_version(core_.table[member].generation);
    const ServiceList* known = core_.table.services(member);
    ServiceList list = known == nullptr ? ServiceList() : *known;
    if (change.number <= first || change.number <= list.version()) {
        return;
    }
    keep_details(list, change);
    if (change.missing_details != 0) {
        fetch(member, sender);
        return;
    }
    if (list.version() < first) {
        list.begin_run(first);
    }
    const std::uint64_t version = list.version();
    const bool is_different = list.apply(change);
    const bool is_news = is_different || list.version() != version;
    std::vector<ServiceInstance> seen = seen_changes(known, list, change);
    store(member, std::move(list));
    if (is_different && !seen.empty()) {
        report_change(member, std::move(seen));
    }
    if (is_news) {
        queue_change(member, change);
    }
}

void Services::apply_early_changes(Row member) {
    const std::string_view name = core_.name_of(member);
    const std::uint64_t run = core_.table.metadata(member).instance;
    for (const Early& early : std::exchange(early_, {})) {
        if (early.member != name) {
            early_.push_back(early);
        } else if (early.run == run) {
            apply_change(member, early.change, member);
        }
    }
}

void Services::on_list(const Update& update) {
    const Row member = core_.table.find(update.name);
    if (member == kNoRow || member == core_.self || !core_.table.is_live(member) ||
        core_.table.metadata(member).instance != update.claim.instance) {
        return;
    }
    const ServiceList* known = core_.table.services(member);
    ServiceList list = known == nullptr ? ServiceList() : *known;
    if (update.services_version <= list.version()) {
        return;
    }
    const std::uint64_t version = list.version();
    const bool is_different = list.apply(update.services_version, services_in(update));
    if (end_fetch(member)) {
        for (const NumberedInstance& entry : list.entries()) {
            if (entry.number > version && entry.details.size() > kInlineDetailsBytesMax) {
                queue_change(member, entry);
            }
        }
    }
    const bool must_report = is_different && !is_being_introduced(core_, member);
    std::vector<ServiceInstance> news =
        must_report ? list.changes_since(known == nullptr ? ServiceList() : *known)
                    : std::vector<ServiceInstance>();
    store(member, std::move(list));
    core_.view.note_digest_changed();
    if (must_report) {
        report_change(member, std::move(news));
    }
}

void Services::on_event(const MembershipEvent& event) {
    if (event.kind == MembershipEventKind::Arrived) {
        apply_early_changes(event.member);
        await_new_list(event.member);
    }
}

// When a peer restarts, this member drops the peer's earlier service instances after a grace
// period. It checks each instance, not only the list's version: a list from a sync may mix
// instances from before and after the restart.
void Services::await_new_list(Row member) {
    const ServiceList* list = core_.table.services(member);
    const std::uint64_t first = first_service_version(core_.table[member].generation);
    if (list != nullptr && (list->version() < first || list->has_old(first)) &&
        old_lists_.insert_or_assign(member, core_.now + kOldListStays).second) {
        core_.timers.set(core_.now + kAskForNewListEvery, TimerKind::OldServices, member);
    }
}

// This member asks for a restarted member's service list instead of waiting for it. If many members
// restart at once, gossip gets lost, and a sync would come only after healthy instances have been
// dropped.
void Services::check_old_list(Row member, std::span<const Row> subjects) {
    const ServiceList* known = core_.table.is_live(member) ? core_.table.services(member) : nullptr;
    const Instant until = old_lists_.extract(member).mapped();
    if (known == nullptr || core_.table.metadata(member).restarting) {
        return;  // Nothing to wait for. If the member starts again, a new wait begins.
    }
    if (core_.now >= until ||
        !known->has_old(first_service_version(core_.table[member].generation))) {
        drop_old_list(member);
        return;
    }
    const bool asks_member =
        subjects.empty() || core_.random.below(core_.table.live()) < kAskersOfNewList;
    ask_for_list(member, asks_member ? member : subjects[core_.random.below(subjects.size())]);
    old_lists_.emplace(member, until);
    core_.timers.set(std::min(until, core_.now + kAskForNewListEvery), TimerKind::OldServices,
                     member);
}

void Services::drop_old_list(Row member) {
    const ServiceList* known = core_.table.services(member);
    const std::uint64_t first = first_service_version(core_.table[member].generation);
    ServiceList list = *known;
    const bool is_different = list.drop_old(first);
    if (list.version() < first) {
        list.begin_run(first);
    }
    std::vector<ServiceInstance> news = list.changes_since(*known);
    core_.holds.set_services(member, std::move(list));
    if (is_different) {
        report_change(member, std::move(news));
    }
}

void Services::store(Row member, ServiceList list) {
    core_.holds.set_services(member, std::move(list));
    // A sync can bring instances of an earlier run long after the news of the restart. No digest
    // shows them, so only this wait ends them.
    if (!old_lists_.contains(member)) {
        await_new_list(member);
    }
}

void Services::fetch(Row member, Row from) {
    const auto known = std::ranges::find_if(
        fetched_, [member](const Fetched& one) { return one.member == member; });
    if (known != fetched_.end() && core_.now < known->until) {
        return;
    }
    end_fetch(member);
    fetched_.push_back({member, core_.now + kFetchTimeout});
    ask_for_list(member, from);
}

bool Services::end_fetch(Row member) {
    return std::erase_if(fetched_, [member](const Fetched& one) { return one.member == member; }) !=
           0;
}

void Services::ask_for_list(Row member, Row from) {
    buffer_.clear();
    Encoder item(buffer_);
    item.sync_wanted(1);
    item.wanted_key(core_.table.metadata(member).key);
    core_.outbox.request(core_.endpoint_of(from), Sync{{buffer_, 1}});
}

// A member accepts service changes of a dead member too: before that member refutes its death, it
// announces the services with which it will return (PROTOCOL.md, "Returning from the dead").
bool Services::accepts_changes_of(Row member) const {
    return core_.table.is_live(member) || core_.table[member].state == MemberState::Dead;
}

// Reports changed service instances to applications, unless their member is shown as dead or left.
// Applications then get the instances when that member returns.
void Services::report_change(Row member, std::vector<ServiceInstance> news) {
    if (!core_.table.is_live(member)) {
        return;
    }
    core_.view.note_digest_changed();
    if (core_.table[member].is_missing) {
        return;
    }
    for (ServiceInstance& instance : news) {
        if (const ServiceInstance* const held = core_.holds.find(member, instance)) {
            // Applications see an ended instance for as long as it keeps its keys, even if its
            // restarted member hasn't listed it yet.
            instance = *held;
        }
    }
    const MemberState state = core_.view.shown_state(member);
    core_.view.note_change(ChangeKind::Services, member, state).services = std::move(news);
}

void Services::queue_change(Row member, const NumberedInstance& change) {
    if (waiting_.size() >= kWaitingMax) {
        return;
    }
    waiting_.push_back({member, core_.table.metadata(member).instance, change});
    if (!flush_is_set_) {
        flush_is_set_ = true;
        core_.timers.set(std::max(core_.now, flushed_at_ + kServiceNewsGap),
                         TimerKind::ServiceNews);
    }
}

void Services::flush(std::span<const Row> subjects, std::span<const Row> observers) {
    flush_is_set_ = false;
    flushed_at_ = core_.now;
    std::vector<Row> others;
    std::ranges::copy_if(observers, std::back_inserter(others),
                         [&](Row row) { return !is_among(subjects, row); });
    send(subjects, false);
    send(others, true);
    waiting_.clear();
}

void Services::send(std::span<const Row> to, bool only_own) {
    std::size_t next = 0;
    while (next < waiting_.size() && !to.empty()) {
        buffer_.clear();
        std::uint32_t count = 0;
        for (; next < waiting_.size(); ++next) {
            const Waiting& news = waiting_[next];
            const bool is_known = accepts_changes_of(news.member) &&
                                  core_.table.metadata(news.member).instance == news.run;
            if (!is_known || (only_own && news.member != core_.self)) {
                continue;
            }
            const std::size_t before = buffer_.size();
            Encoder(buffer_).service_entry(core_.name_of(news.member), news.run, news.change);
            if (buffer_.size() > kNewsBytes) {
                buffer_.resize(before);  // The next message has room for it.
                break;
            }
            ++count;
        }
        for (const Row member : count == 0 ? std::span<const Row>() : to) {
            if (core_.table.is_live(member)) {
                core_.outbox.request(core_.endpoint_of(member), ServiceNews{{buffer_, count}});
            }
        }
    }
}

}  // namespace memberd

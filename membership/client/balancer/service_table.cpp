#include "membership/service_table.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/client/balancer/choice.hpp"
#include "membership/client/balancer/inflight_table.hpp"
#include "membership/client/balancer/instance_set.hpp"
#include "membership/ring/table.hpp"
#include "membership/service_ring.hpp"

namespace memberd {
namespace {

// An instance gets at most this many times its fair share of the requests by key.
constexpr double kLoadBound = 1.25;

// A number below `bound`, from the upper bits of a random one (Lemire 2019, without the correction:
// the bias is far too small to measure).
std::uint64_t scaled(std::uint64_t random, std::uint64_t bound) {
    __extension__ using Wide = unsigned __int128;
    return static_cast<std::uint64_t>((static_cast<Wide>(random) * bound) >> 64U);
}

// The argument `ejecting_at` of find_ready().
std::optional<ServiceLoad::Clock::time_point> ejecting_at(const ServiceLoad& load) {
    const auto now = ServiceLoad::Clock::now();
    return load.may_be_ejecting(now) ? std::optional(now) : std::nullopt;
}

// The indices of the instances of `ours` that `theirs` doesn't share, in ascending order.
std::vector<std::uint32_t> unshared_indices(const InstanceRecords& ours,
                                            const InstanceRecords& theirs) {
    std::vector<std::uint32_t> indices = ours.slots_not_in(theirs);
    for (std::uint32_t& each : indices) {
        each = ours.index_of(each);
    }
    std::ranges::sort(indices);
    return indices;
}

}  // namespace

struct ServiceTable::Changes {
    std::vector<InstanceRecords::Record> put;
    std::vector<std::string> remove;
    std::vector<std::uint32_t> present;  // the slots of the known instances that the view still has

    // Removes those of the compared members' instances that are not present. Takes their slots.
    void remove_absent(const InstanceRecords& known, std::span<const std::uint32_t> slots) {
        std::ranges::sort(present);
        for (const std::uint32_t slot : slots) {
            if (!std::ranges::binary_search(present, slot)) {
                remove.push_back(known.in_slot(slot)->name);
            }
        }
    }
};

ServiceTable::ServiceTable(std::shared_ptr<const Bell> bell,
                           std::shared_ptr<MachineRequests> machine)
    : load_(std::make_shared<ServiceLoad>()),
      bell_(std::move(bell)),
      machine_(std::move(machine)),
      instances_(std::make_shared<InstanceSet>()),
      choice_(std::make_shared<InstanceChoice>(instances_)) {}

const std::vector<ServiceTable::Entry>& ServiceTable::entries() const {
    return instances_->entries();
}

const Ring& ServiceTable::ring() const {
    return instances_->ring();
}

ServiceTable ServiceTable::updated(const View& view, std::string_view service) const {
    Changes changes;
    for (const auto& [name, member] : view.members()) {
        compare(member, service, changes);
    }
    changes.remove_absent(instances_->records(), instances_->records().slots());
    return with(std::move(changes), view);
}

ServiceTable ServiceTable::updated_for(const View& view,
                                       std::string_view service,
                                       std::span<const std::string> members) const {
    const InstanceRecords& known = instances_->records();
    Changes changes;
    std::vector<std::uint32_t> slots;
    for (const std::string& name : members) {
        if (const MemberInfo* const member = view.find(name)) {
            compare(*member, service, changes);
        }
        // The names of members may have slashes, so another member's instance can have the prefix.
        const std::string prefix = name + '/' + std::string(service) + '/';
        for (std::size_t i = known.lower_bound(prefix);
             i < known.size() && known.at(i)->name.starts_with(prefix); ++i) {
            if (known.at(i)->member == name) {
                slots.push_back(known.slots()[i]);
            }
        }
    }
    changes.remove_absent(known, slots);
    return with(std::move(changes), view);
}

void ServiceTable::compare(const MemberInfo& member,
                           std::string_view service,
                           Changes& changes) const {
    const InstanceRecords& records = instances_->records();
    for (const ServiceInstance& instance : member.services) {
        if (instance.service != service) {
            continue;
        }
        InstanceRecord record{instance_info(member, instance), ring_member(member, instance)};
        const std::uint32_t slot = records.slot_of(record.name);
        if (slot != kNoRecord) {
            changes.present.push_back(slot);
        }
        if (slot == kNoRecord || !records.in_slot(slot)->is_same_record(record)) {
            record.load = slot == kNoRecord ? new_load(record.name) : records.in_slot(slot)->load;
            changes.put.push_back(std::make_shared<const InstanceRecord>(std::move(record)));
        }
    }
}

ServiceTable ServiceTable::with(Changes changes, const View& view) const {
    ServiceTable next = *this;
    const MemberInfo* const here = view.find(view.agent());
    next.zone_ = here == nullptr ? "" : here->zone;
    if (!changes.put.empty() || !changes.remove.empty()) {
        next.instances_ =
            std::make_shared<InstanceSet>(*instances_, std::move(changes.put), changes.remove);
    } else if (next.zone_ == zone_ && !is_near_ && !has_new_rests()) {
        return next;
    }
    const auto now = ejecting_at(*load_);
    InstanceSlots ready = find_ready(*next.instances_, now);
    std::optional<InstanceSlots> nearby = find_near(*next.instances_, ready, next.zone_);
    next.was_ejecting_ = now.has_value();
    next.is_near_ = false;
    next.choice_ = std::make_shared<InstanceChoice>(next.instances_, std::move(ready), *choice_);
    next.near_ = nullptr;
    if (nearby) {
        auto table = std::make_shared<ServiceTable>(next);
        table->is_near_ = true;
        table->choice_ =
            std::make_shared<InstanceChoice>(next.instances_, *std::move(nearby), *near().choice_);
        next.near_ = std::move(table);
    }
    return next;
}

std::shared_ptr<InstanceLoad> ServiceTable::new_load(const std::string& instance) const {
    return std::make_shared<InstanceLoad>(
        load_, bell_,
        machine_ == nullptr ? nullptr : std::make_shared<RequestsTold>(machine_, instance));
}

Document ServiceTable::take_answers() const {
    const auto now = ServiceLoad::Clock::now();
    // Keep reporting outcomes while an instance is ejected: the agent needs them to compare it with
    // its peers, and to judge it when it is readmitted.
    if (instances_->has_outliers()) {
        load_->tell_agent(now);
    }
    Document answers = Document::array();
    if (load_->tells_agent(now)) {
        for (const std::uint32_t slot : instances_->records().slots()) {
            if (const auto [good, bad] = instances_->traits(slot).load->take_answers();
                good + bad > 0) {
                answers.push_back({instances_->records().in_slot(slot)->name, good, bad});
            }
        }
    }
    return answers;
}

bool ServiceTable::has_new_rests() const {
    const auto now = ejecting_at(*load_);
    return (now || was_ejecting_) && find_ready(*instances_, now) != choice_->slots();
}

bool ServiceTable::is_same(const ServiceTable& other) const {
    const InstanceRecords& ours = instances_->records();
    const InstanceRecords& theirs = other.instances_->records();
    const auto is_unchanged = [&](std::uint32_t slot) {
        const InstanceRecord* const namesake = theirs.find(ours.in_slot(slot)->name);
        return namesake != nullptr && namesake->is_same_record(*ours.in_slot(slot));
    };
    return ours.size() == theirs.size() &&
           std::ranges::all_of(ours.slots_not_in(theirs), is_unchanged) &&
           choice_->is_same(*other.choice_) && near().choice_->is_same(*other.near().choice_);
}

ServiceTable::Entry ServiceTable::find(std::string_view name) const {
    const std::uint32_t slot = instances_->records().slot_of(name);
    return slot == kNoRecord ? nullptr : instances_->records().in_slot(slot);
}

ServiceTable::Entry ServiceTable::owner(std::uint64_t key_hash) const {
    const RingTable& table = table_of(instances_->ring());
    const std::uint32_t slot = table.owner(key_hash);
    if (slot == kNoRecord) {
        return nullptr;
    }
    return instances_->records().at(table.members.index_of(slot));
}

std::vector<ServiceTable::Entry> ServiceTable::owners(std::uint64_t key_hash,
                                                      std::size_t count) const {
    const RingTable& table = table_of(instances_->ring());
    const std::vector<std::uint32_t> slots = table.preference(key_hash, count);
    std::vector<Entry> owners;
    owners.reserve(slots.size());
    for (const std::uint32_t slot : slots) {
        owners.push_back(instances_->records().at(table.members.index_of(slot)));
    }
    return owners;
}

ServiceTable::Entry ServiceTable::pick_in_turn(std::uint64_t turn) const {
    const InstanceSlots& ready = choice_->slots();
    if (ready.empty()) {
        return nullptr;
    }
    return instances_->records().in_slot(ready[turn % ready.size()]);
}

ServiceTable::Entry ServiceTable::pick_by_weight(std::uint64_t random) const {
    const std::vector<std::uint64_t>& sums = choice_->weight_sums();
    if (sums.empty()) {
        return nullptr;
    }
    const auto found = std::ranges::upper_bound(sums, scaled(random, sums.back()));
    return instances_->records().in_slot(
        choice_->slots()[static_cast<std::size_t>(found - sums.begin())]);
}

void ServiceTable::look_at_others() const {
    const auto began = ServiceLoad::Clock::now();
    if (machine_ == nullptr || !load_->try_begin_look(began)) {
        return;
    }
    const MachineRequests::Counts counts = machine_->others();
    std::uint64_t sum = 0;
    for (const std::uint32_t slot : instances_->records().slots()) {
        sum += instances_->traits(slot).load->take_others(counts);
    }
    load_->of_others = sum;
    load_->end_look(began);
}

ServiceTable::Entry ServiceTable::pick_less_busy(std::uint64_t random) const {
    const InstanceSlots& ready = choice_->slots();
    const std::size_t count = ready.size();
    if (count < 2) {
        return pick_in_turn(0);
    }
    look_at_others();
    // Draws two different instances, one from each 32-bit half of the random number.
    const std::uint64_t first = scaled(random << 32U, count);
    std::uint64_t second = scaled(random & ~std::uint64_t{0xffffffff}, count - 1);
    second += second >= first ? 1 : 0;
    const PickTraits& a = instances_->traits(ready[first]);
    const PickTraits& b = instances_->traits(ready[second]);
    const auto requests = [](const PickTraits& traits) {  // including this one
        return traits.load->requests() + 1;
    };
    const bool is_first = requests(a) * b.weight_milli <= requests(b) * a.weight_milli;
    return instances_->records().in_slot(ready[is_first ? first : second]);
}

ServiceTable::Entry ServiceTable::pick_by_key(std::uint64_t key_hash) const {
    look_at_others();
    const RingLoads loads{
        [this](std::size_t i) { return instances_->traits(choice_->slots()[i]).load->requests(); },
        load_->in_flight.load(std::memory_order_relaxed) +
            load_->of_others.load(std::memory_order_relaxed)};
    const RingTable& ready = table_of(choice_->ring());
    const std::uint32_t slot = ready.pick(key_hash, loads, kLoadBound);
    if (slot == kNoRecord) {
        return pick_in_turn(key_hash);  // No ready instance owns keys.
    }
    return instances_->records().in_slot(choice_->slots()[ready.members.index_of(slot)]);
}

std::vector<InstanceChange> instance_changes(const ServiceTable& before,
                                             const ServiceTable& after) {
    const auto running = [](ServiceTable::Entry entry) {
        return entry != nullptr && entry->state != ServiceState::Ended ? std::move(entry) : nullptr;
    };
    const InstanceRecords& had = before.instances_->records();
    const InstanceRecords& have = after.instances_->records();
    std::vector<InstanceChange> changes;
    for (const std::uint32_t index : unshared_indices(had, have)) {
        const auto entry = running(had.at(index));
        if (entry != nullptr && running(after.find(entry->name)) == nullptr) {
            changes.push_back({Instance(entry), Instance()});
        }
    }
    for (const std::uint32_t index : unshared_indices(have, had)) {
        const auto entry = running(have.at(index));
        const auto known = running(before.find(have.at(index)->name));
        if (entry != nullptr && (known == nullptr || !known->is_same(*entry))) {
            changes.push_back({Instance(known), Instance(entry)});
        }
    }
    return changes;
}

}  // namespace memberd

#include "membership/service_table.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/balancer/eligibility.hpp"
#include "membership/balancer/inflight_table.hpp"
#include "membership/balancer/lazy_ring.hpp"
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

ServiceTable::Entry at_ring_member(const Ring& ring,
                                   const std::vector<ServiceTable::Entry>& entries,
                                   const RingMember* member) {
    return member == nullptr ? nullptr
                             : entries[static_cast<std::size_t>(member - ring.members().data())];
}

}  // namespace

ServiceTable::ServiceTable(std::shared_ptr<const Bell> bell,
                           std::shared_ptr<MachineRequests> machine)
    : load_(std::make_shared<ServiceLoad>()),
      bell_(std::move(bell)),
      machine_(std::move(machine)),
      ring_(std::make_shared<LazyRing>()),
      ready_ring_(ring_) {}

const Ring& ServiceTable::ring() const {
    return ring_->ring();
}

ServiceTable ServiceTable::updated(const View& view, std::string_view service) const {
    ServiceTable next;
    next.load_ = load_;
    next.bell_ = bell_;
    next.machine_ = machine_;
    for (const auto& [name, member] : view.members()) {
        for (const ServiceInstance& instance : member.services) {
            if (instance.service != service) {
                continue;
            }
            InstanceInfo info = instance_info(member, instance);
            const Entry known = find(info.name);
            if (known != nullptr && known->is_same(info)) {
                next.entries_.push_back(known);
                continue;
            }
            info.load = known != nullptr ? known->load : new_load(info.name);
            next.entries_.push_back(std::make_shared<const InstanceInfo>(std::move(info)));
        }
    }
    std::sort(next.entries_.begin(), next.entries_.end(),
              [](const Entry& a, const Entry& b) { return a->name < b->name; });
    next.ring_ = std::make_shared<LazyRing>(service_ring_members(view, service), *ring_);
    if (const MemberInfo* const here = view.find(view.agent())) {
        next.zone_ = here->zone;
    }
    next.choose();
    return next;
}

std::shared_ptr<InstanceLoad> ServiceTable::new_load(const std::string& instance) const {
    return std::make_shared<InstanceLoad>(
        load_, bell_,
        machine_ == nullptr ? nullptr : std::make_shared<RequestsTold>(machine_, instance));
}

std::vector<ServiceTable::Entry> ServiceTable::find_ready() const {
    std::vector<Entry> ready;
    const auto add_if_none = [&](const auto& condition) {
        if (ready.empty()) {
            std::copy_if(
                entries_.begin(), entries_.end(), std::back_inserter(ready),
                [&](const Entry& entry) { return entry->weight_milli > 0 && condition(*entry); });
        }
    };
    const auto is_ready = [](const InstanceInfo& one) { return one.state == ServiceState::Ready; };
    add_if_none([&](const auto& one) { return is_ready(one) && one.is_reachable; });
    add_if_none(is_ready);
    add_if_none([](const auto& one) {
        return one.state == ServiceState::Unhealthy && one.reason.starts_with(kIsStarting);
    });
    const auto is_behind_broken_link = [](const Entry& entry) { return entry->has_broken_link; };
    if (!std::all_of(ready.begin(), ready.end(), is_behind_broken_link)) {
        std::erase_if(ready, is_behind_broken_link);
    }
    using Ejection = std::pair<InstanceLoad::Clock::time_point, const InstanceInfo*>;
    std::vector<Ejection> ejected;
    const auto now = InstanceLoad::Clock::now();
    for (const Entry& entry : ready) {
        if (entry->rests) {
            ejected.emplace_back(InstanceLoad::Clock::time_point::max(), entry.get());
        } else if (entry->load->has_failed() && entry->load->rests_until() > now) {
            ejected.emplace_back(entry->load->rests_until(), entry.get());
        }
    }
    // Of instances whose ejections end together, names decide, as in leave_out_ineligible().
    std::stable_sort(ejected.begin(), ejected.end(),
                     [](const Ejection& a, const Ejection& b) { return a.first > b.first; });
    ejected.resize(std::min(ejected.size(), ready.size() / 2));
    std::erase_if(ready, [&](const Entry& entry) {
        return std::any_of(ejected.begin(), ejected.end(),
                           [&](const Ejection& rest) { return rest.second == entry.get(); });
    });
    return ready;
}

Document ServiceTable::take_answers() const {
    const auto now = ServiceLoad::Clock::now();
    // Keep reporting outcomes while an instance is ejected: the agent needs them to compare it with
    // its peers, and to judge it when it is readmitted.
    if (std::any_of(entries_.begin(), entries_.end(),
                    [](const Entry& entry) { return entry->rests; })) {
        load_->tell_agent(now);
    }
    Document answers = Document::array();
    if (load_->tells_agent(now)) {
        for (const Entry& entry : entries_) {
            if (const auto [good, bad] = entry->load->take_answers(); good + bad > 0) {
                answers.push_back({entry->name, good, bad});
            }
        }
    }
    return answers;
}

bool ServiceTable::has_new_rests() const {
    return find_ready() != ready_;
}

void ServiceTable::choose() {
    choose_from(find_ready());
    ZoneWeights weights;
    for (const Entry& entry : ready_) {
        weights[entry->zone] += entry->weight_milli;
    }
    if (weights.size() > 1 && can_serve_itself(weights, zone_)) {
        std::vector<Entry> near = ready_;
        std::erase_if(near, [this](const Entry& entry) { return entry->zone != zone_; });
        auto table = std::make_shared<ServiceTable>(*this);
        table->choose_from(std::move(near));
        near_ = std::move(table);
    }
}

void ServiceTable::choose_from(std::vector<Entry> ready) {
    ready_ = std::move(ready);
    weight_sums_.clear();
    std::uint64_t sum = 0;
    std::vector<RingMember> members;
    for (std::size_t i = 0; i < entries_.size() && members.size() < ready_.size(); ++i) {
        if (entries_[i] == ready_[members.size()]) {
            members.push_back(ring_->members()[i]);
            sum += entries_[i]->weight_milli;
            weight_sums_.push_back(sum);
        }
    }
    ready_ring_ = ready_.size() == entries_.size()
                      ? ring_
                      : std::make_shared<LazyRing>(std::move(members), *ring_);
}

bool ServiceTable::is_same(const ServiceTable& other) const {
    const auto are_same = [](const std::vector<Entry>& ours, const std::vector<Entry>& theirs) {
        return std::equal(ours.begin(), ours.end(), theirs.begin(), theirs.end(),
                          [](const Entry& a, const Entry& b) { return a == b || a->is_same(*b); });
    };
    // Compare the rings too: an instance's ring weight can change while its request weight stays.
    return ring_->members() == other.ring_->members() && are_same(entries_, other.entries_) &&
           are_same(ready_, other.ready_) && are_same(near().ready_, other.near().ready_);
}

ServiceTable::Entry ServiceTable::find(std::string_view name) const {
    const auto found =
        std::lower_bound(entries_.begin(), entries_.end(), name,
                         [](const Entry& entry, std::string_view n) { return entry->name < n; });
    return found != entries_.end() && (*found)->name == name ? *found : nullptr;
}

ServiceTable::Entry ServiceTable::owner(std::uint64_t key_hash) const {
    return at_ring_member(ring(), entries_, ring().owner(key_hash));
}

std::vector<ServiceTable::Entry> ServiceTable::owners(std::uint64_t key_hash,
                                                      std::size_t count) const {
    std::vector<Entry> owners;
    for (const RingMember* member : ring().preference(key_hash, count)) {
        owners.push_back(at_ring_member(ring(), entries_, member));
    }
    return owners;
}

ServiceTable::Entry ServiceTable::pick_in_turn(std::uint64_t turn) const {
    return ready_.empty() ? nullptr : ready_[turn % ready_.size()];
}

ServiceTable::Entry ServiceTable::pick_by_weight(std::uint64_t random) const {
    if (ready_.empty()) {
        return nullptr;
    }
    const std::uint64_t drawn = scaled(random, weight_sums_.back());
    const auto found = std::upper_bound(weight_sums_.begin(), weight_sums_.end(), drawn);
    return ready_[static_cast<std::size_t>(found - weight_sums_.begin())];
}

void ServiceTable::look_at_others() const {
    const auto began = ServiceLoad::Clock::now();
    if (machine_ == nullptr || !load_->must_look(began)) {
        return;
    }
    const MachineRequests::Counts counts = machine_->others();
    std::uint64_t sum = 0;
    for (const Entry& entry : entries_) {
        sum += entry->load->take_others(counts);
    }
    load_->of_others = sum;
    load_->has_looked(began);
}

ServiceTable::Entry ServiceTable::pick_less_busy(std::uint64_t random) const {
    const std::size_t count = ready_.size();
    if (count < 2) {
        return count == 0 ? nullptr : ready_.front();
    }
    look_at_others();
    // Draws two different instances, one from each 32-bit half of the random number.
    const std::uint64_t first = scaled(random << 32U, count);
    std::uint64_t second = scaled(random & ~std::uint64_t{0xffffffff}, count - 1);
    second += second >= first ? 1 : 0;
    const Entry& a = ready_[first];
    const Entry& b = ready_[second];
    const auto requests = [](const Entry& entry) {  // including this one
        return entry->load->requests() + 1;
    };
    return requests(a) * b->weight_milli <= requests(b) * a->weight_milli ? a : b;
}

ServiceTable::Entry ServiceTable::pick_by_key(std::uint64_t key_hash) const {
    look_at_others();
    const RingLoads loads{[this](std::size_t i) { return ready_[i]->load->requests(); },
                          load_->in_flight.load(std::memory_order_relaxed) +
                              load_->of_others.load(std::memory_order_relaxed)};
    static_cast<void>(ring());  // Later tables derive the ring of the ready instances from it.
    const Ring& ready = ready_ring_->ring();
    const Entry chosen = at_ring_member(ready, ready_, ready.pick(key_hash, loads, kLoadBound));
    return chosen != nullptr ? chosen : pick_in_turn(key_hash);  // No ready instance owns keys.
}

std::vector<InstanceChange> instance_changes(const ServiceTable& before,
                                             const ServiceTable& after) {
    const auto running = [](ServiceTable::Entry entry) {
        return entry != nullptr && entry->state != ServiceState::Ended ? std::move(entry) : nullptr;
    };
    std::vector<InstanceChange> changes;
    for (const auto& entry : before.entries()) {
        if (running(entry) != nullptr && running(after.find(entry->name)) == nullptr) {
            changes.push_back({Instance(entry), Instance()});
        }
    }
    for (const auto& entry : after.entries()) {
        const auto known = running(before.find(entry->name));
        if (running(entry) != nullptr && (known == nullptr || !known->is_same(*entry))) {
            changes.push_back({Instance(known), Instance(entry)});
        }
    }
    return changes;
}

}  // namespace memberd

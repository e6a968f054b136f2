#include "gossip/members/service_list.hpp"

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

namespace memberd {
namespace {

bool is_earlier(const ServiceInstance& a, const ServiceInstance& b) {
    return std::tie(a.service, a.number) < std::tie(b.service, b.number);
}

bool is_before(const NumberedInstance& a, const NumberedInstance& b) {
    return is_earlier(a.instance, b.instance);
}

}  // namespace

std::vector<ServiceInstance> ServiceList::instances() const {
    std::vector<std::pair<std::uint64_t, const ServiceInstance*>> found;
    for (const NumberedInstance& entry : entries_) {
        found.emplace_back(entry.number, &entry.instance);
        for (const ServiceInstance& other : entry.more) {
            found.emplace_back(entry.number, &other);
        }
    }
    // While a service instance moves between two entries of a member's service list, both may
    // contain it. The entry that changed last wins.
    std::ranges::stable_sort(found, [](const auto& a, const auto& b) {
        return is_earlier(*a.second, *b.second) ||
               (!is_earlier(*b.second, *a.second) && a.first > b.first);
    });
    std::vector<ServiceInstance> instances;
    const ServiceInstance* last = nullptr;
    for (const auto& [number, instance] : found) {
        if ((last == nullptr || !instance->is_same_place(*last)) && !is_gone(*instance)) {
            instances.push_back(*instance);
        }
        last = instance;
    }
    return instances;
}

std::vector<ServiceInstance> ServiceList::changes_since(const ServiceList& before) const {
    const std::vector<ServiceInstance> old = before.instances();
    const std::vector<ServiceInstance> now = instances();
    std::vector<ServiceInstance> changes;
    std::ranges::set_difference(old, now, std::back_inserter(changes), is_earlier);
    for (ServiceInstance& gone : changes) {
        gone.state = ServiceState::Ended;
        gone.hold_ms = 0;
    }
    auto known = old.begin();
    for (const ServiceInstance& instance : now) {
        known = std::lower_bound(known, old.end(), instance, is_earlier);
        if (known == old.end() || *known != instance) {
            changes.push_back(instance);
        }
    }
    return changes;
}

void ServiceList::begin_run(std::uint64_t first) {
    version_ = first;
    ahead_.clear();
}

bool ServiceList::has_news_of_run(std::uint64_t first) const {
    return version_ > first ||
           std::ranges::any_of(
               entries_, [first](const NumberedInstance& entry) { return entry.number > first; });
}

bool ServiceList::has_old(std::uint64_t first) const {
    return std::ranges::any_of(
        entries_, [first](const NumberedInstance& entry) { return entry.number <= first; });
}

bool ServiceList::drop_old(std::uint64_t first) {
    return std::erase_if(entries_, [first](const NumberedInstance& entry) {
               return entry.number <= first;
           }) > 0;
}

bool ServiceList::apply(const NumberedInstance& change) {
    if (change.number <= version_ || std::ranges::find(ahead_, change.number) != ahead_.end()) {
        return false;
    }
    const bool is_changed = put(change);
    if (ahead_.size() < kAheadMax) {
        ahead_.push_back(change.number);
    }
    advance();
    return is_changed;
}

bool ServiceList::apply(std::uint64_t version, std::vector<NumberedInstance> whole) {
    if (version <= version_) {
        return false;
    }
    const std::vector<ServiceInstance> before = instances();
    std::vector<NumberedInstance> old = std::exchange(entries_, std::move(whole));
    std::ranges::sort(entries_, is_before);
    version_ = version;
    for (const NumberedInstance& entry : old) {
        if (entry.number > version) {
            put(entry);
        }
    }
    advance();
    return instances() != before;
}

// Stores the change, unless a later change of the same service instance is known. Returns true if
// applications see a difference.
bool ServiceList::put(const NumberedInstance& change) {
    const auto place = std::ranges::lower_bound(entries_, change, is_before);
    if (place == entries_.end() || !place->instance.is_same_place(change.instance)) {
        entries_.insert(place, change);
        return !change.is_gone();
    }
    if (place->number >= change.number) {
        return false;
    }
    const bool is_different =
        place->is_gone() ? !change.is_gone()
                         : place->instance != change.instance || place->more != change.more;
    *place = change;
    return is_different;
}

void ServiceList::advance() {
    std::ranges::sort(ahead_);
    std::size_t taken = 0;
    while (taken < ahead_.size() && ahead_[taken] <= version_ + 1) {
        version_ = std::max(version_, ahead_[taken]);
        ++taken;
    }
    ahead_.erase(ahead_.begin(), ahead_.begin() + static_cast<std::ptrdiff_t>(taken));
    std::erase_if(entries_, [this](const NumberedInstance& entry) {
        return entry.is_gone() && entry.number <= version_;
    });
}

}  // namespace memberd

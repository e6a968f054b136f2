// All that is known about one service at one moment, ready for quick answers. It is immutable, so
// any number of threads may read it. Each update makes a new one.
//
// Part of the client package; applications use Service in cluster.hpp.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "membership/base/borrowed.hpp"
#include "membership/instance.hpp"
#include "membership/ring/ring.hpp"
#include "membership/view.hpp"

namespace memberd {

class LazyRing;
class MachineRequests;

class ServiceTable {
  public:
    using Entry = std::shared_ptr<const InstanceInfo>;

    // A service without instances. `bell` rings when an instance is ejected; see InstanceLoad.
    // `machine` has the requests of other programs.
    explicit ServiceTable(std::shared_ptr<const Bell> bell = nullptr,
                          std::shared_ptr<MachineRequests> machine = nullptr);

    // The table after a change of the view. Keeps the counts of requests in flight, and computes
    // only what has changed.
    [[nodiscard]] ServiceTable updated(const View& view, std::string_view service) const;

    // True if nothing that a caller can see differs.
    [[nodiscard]] bool is_same(const ServiceTable& other) const;

    // The request outcomes since the last call, as [name, good, bad] for each instance. Empty while
    // the agent needs none for outlier ejection.
    [[nodiscard]] Document take_answers() const;

    // True if the set of ejected instances has changed since the table was made.
    [[nodiscard]] bool has_new_rests() const;

    // All instances on the ring, sorted by name, including ended ones that retain their keys.
    [[nodiscard]] const std::vector<Entry>& entries() const MEMBERD_BORROWED { return entries_; }

    // A program's first lookup of a key computes the ring. From then on, updated() does.
    [[nodiscard]] const Ring& ring() const MEMBERD_BORROWED;

    // The entry with this name, or nullptr.
    [[nodiscard]] Entry find(std::string_view name) const;

    [[nodiscard]] Entry owner(std::uint64_t key_hash) const;
    [[nodiscard]] std::vector<Entry> owners(std::uint64_t key_hash, std::size_t count) const;

    // The pickers choose among the instances that are ready and have a weight above 0. Lacking
    // others, they fall back to instances on suspected members, then to those that don't listen
    // yet. At most half of the instances are ejected: if more fail, the cause is probably
    // elsewhere. The pickers return nullptr if no instance is eligible. `random` is any random
    // number, `turn` counts the calls.

    // A table whose pickers choose only instances in this machine's zone. If that zone has too few
    // to carry its load, returns the whole table; see eligibility.hpp.
    [[nodiscard]] const ServiceTable& near() const MEMBERD_BORROWED {
        return near_ == nullptr ? *this : *near_;
    }

    // Round robin.
    [[nodiscard]] Entry pick_in_turn(std::uint64_t turn) const;
    // Twice the weight means twice as many requests. O(log n).
    [[nodiscard]] Entry pick_by_weight(std::uint64_t random) const;
    // Chooses two at random, and takes the one with fewer requests in flight for its weight
    // (Mitzenmacher 2001, "The power of two choices in randomized load balancing").
    [[nodiscard]] Entry pick_less_busy(std::uint64_t random) const;
    // The owner of the key among the ready instances, or the next one that isn't busy; see
    // Ring::pick().
    [[nodiscard]] Entry pick_by_key(std::uint64_t key_hash) const;

  private:
    [[nodiscard]] std::vector<Entry> find_ready() const;
    [[nodiscard]] std::shared_ptr<InstanceLoad> new_load(const std::string& instance) const;
    // Reads the requests that other programs of this machine have in flight.
    void look_at_others() const;
    void choose();
    void choose_from(std::vector<Entry> ready);

    std::shared_ptr<ServiceLoad> load_;  // of all instances, and shared with them
    std::shared_ptr<const Bell> bell_;
    std::shared_ptr<MachineRequests> machine_;  // shared by all services; may be nullptr
    std::vector<Entry> entries_;                // in the order of ring_.members()
    std::shared_ptr<const LazyRing> ring_;      // shared by copies of this table
    std::vector<Entry> ready_;                // without the ejected ones, as ready_ring_.members()
    std::vector<std::uint64_t> weight_sums_;  // of ready_, up to and including each
    std::shared_ptr<const LazyRing> ready_ring_;
    std::string zone_;                          // of this machine; empty if it isn't known
    std::shared_ptr<const ServiceTable> near_;  // shared by copies of this table; may be nullptr
};

// The instances that differ between two tables of a service. An ended instance counts as absent.
std::vector<InstanceChange> instance_changes(const ServiceTable& before, const ServiceTable& after);

}  // namespace memberd

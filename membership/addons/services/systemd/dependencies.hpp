// Finds the units that systemd would start together with a term, however indirectly.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/services/systemd/unit_state.hpp"

struct sd_bus;
struct sd_bus_message;
struct sd_bus_slot;

namespace memberd::units {

// Whether a dependency runs, or doesn't, regardless of this service's terms: the boot has started
// it, systemd has no file to start it from, or the lease of another service guards it.
bool is_independent(const UnitState& unit_state, const Unit& unit);

// What the units of a term pull in, nearest first, as far as UnitState::dependencies shows it. The
// search ends at an independent unit, and after 256 units. For most services, the list is empty.
std::vector<std::string> list_dependencies(const UnitState& unit_state);

// Whether systemd has told about all units of a term, and about all of their dependencies.
bool are_dependencies_known(const UnitState& unit_state);

// Keeps UnitState::dependencies up to date, without blocking. It polls slowly, and ignores signals,
// so that a restless dependency never makes the state of the service's own units stale.
class DependencyQuery {
  public:
    // `bus` and `unit_state` must outlive the query. The caller processes the bus.
    DependencyQuery(sd_bus* bus, UnitState& unit_state) : bus_(bus), unit_state_(unit_state) {}

    DependencyQuery(const DependencyQuery&) = delete;
    DependencyQuery& operator=(const DependencyQuery&) = delete;
    ~DependencyQuery();

    void work(Instant now);

  private:
    struct Call {
        UnitState* unit_state = nullptr;
        std::string unit;
        sd_bus_slot* slot = nullptr;  // null: not on its way
        Instant asked_at = kNever;
    };

    static void on_reply(sd_bus_message* reply, Call& call);
    void ask(Instant now, Call& call);

    sd_bus* bus_;
    UnitState& unit_state_;
    std::map<std::string, Call> calls_;  // by unit
};

}  // namespace memberd::units

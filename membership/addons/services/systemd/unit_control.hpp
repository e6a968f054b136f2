// What the runner needs of systemd. Tests use a fake.
#pragma once

#include <string>

#include "detector/base/time.hpp"
#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {

// Never waits. Use from one thread.
class UnitControl {
  public:
    UnitControl() = default;
    virtual ~UnitControl() = default;
    UnitControl(const UnitControl&) = delete;
    UnitControl& operator=(const UnitControl&) = delete;

    [[nodiscard]] virtual const UnitState& unit_state() const = 0;

    // True if unit_state() is newer than the latest start or stop, and than systemd's last signal.
    [[nodiscard]] virtual bool is_fresh() const = 0;

    // While systemd is unreachable, the latest request for each unit is kept, and sent later. Only
    // the next fresh state shows the result.
    virtual void start(const std::string& unit) = 0;
    // A stop keeps systemd's order as far as it can: see stop_order.hpp.
    virtual void stop(const std::string& unit) = 0;
    // Stops the unit without waiting for any other, also if its stop is queued already.
    virtual void stop_at_once(const std::string& unit) = 0;
    // Until close(), stops wait only for each other, and for no other unit.
    virtual void hurry_stops() = 0;
    // Until close(), a second without an answer of D-Bus switches to systemd's private socket.
    // Needs root.
    virtual void bypass_silent_bus() = 0;
    // As `systemctl reset-failed`. Call close() only after the next fresh state: systemd refuses
    // a request whose sender has left the bus, because it can't check that sender's rights.
    virtual void forget_failure(const std::string& unit) = 0;

    // systemd's reason for refusing the latest start or stop of this unit. Empty: no refusal.
    [[nodiscard]] virtual std::string refusal(const std::string& unit) const = 0;

    // Sends and receives. Call it when the descriptor is readable, and now and then.
    virtual void work(Instant now) = 0;
    [[nodiscard]] virtual int descriptor() const = 0;  // -1: not connected

    // Disconnects until the next work(), so that systemd's signals don't pile up unread.
    virtual void close() = 0;
};

}  // namespace memberd::units

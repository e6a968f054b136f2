// How to reach systemd over D-Bus, and how to read what it says of a unit.
#pragma once

#include <string>
#include <systemd/sd-bus.h>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {

inline constexpr const char* kSystemd = "org.freedesktop.systemd1";
inline constexpr const char* kManagerPath = "/org/freedesktop/systemd1";
inline constexpr const char* kUnits = "/org/freedesktop/systemd1/unit";
inline constexpr const char* kManager = "org.freedesktop.systemd1.Manager";
inline constexpr const char* kProperties = "org.freedesktop.DBus.Properties";

// A connection to the D-Bus of the machine, or why there is none. The caller closes it.
Result<sd_bus*> open_bus();
// The same without the D-Bus daemon, as systemctl does it. Only root may.
Result<sd_bus*> open_private_socket();

// The D-Bus object of a unit.
std::string path_of_unit(const std::string& unit);

// Reads a property that lists units, such as Before.
std::vector<std::string> read_names(sd_bus_message* reply);

// Reads the reply to a question for all properties of a unit.
Unit read_unit(sd_bus_message* reply);

}  // namespace memberd::units

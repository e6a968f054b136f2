// What the status says about broken links, and connections that can't be opened. Pure functions.
#pragma once

#include <string>
#include <vector>

#include "membership/addons/status/fault.hpp"
#include "membership/addons/status/status.hpp"

namespace memberd {

// Adds at most one fault for the links that other members report as broken
// (gossip/wire/link_tags.hpp). status.cpp reports this member's own broken links.
void find_broken_links(const StatusSources& sources, std::vector<Fault>& faults);

// Adds a fault for each error with which observers fail to open new connections to live members.
void find_failing_connections(const StatusSources& sources, std::vector<Fault>& faults);

// Adds a note for each error that the kernel gives this agent for members that don't answer it.
void note_connect_errors(const StatusSources& sources, std::vector<std::string>& notes);

}  // namespace memberd

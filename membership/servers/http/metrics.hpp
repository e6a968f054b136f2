// The agent's metrics for Prometheus, in its text format 0.0.4.
//
// Names and units follow Prometheus' conventions. The number of series doesn't grow with the
// number of members.
//
// The format takes a few lines to write, while Debian's prometheus-cpp would bring civetweb and
// libcurl into the agent.
#pragma once

#include <string>

#include "membership/addons/status/snapshot.hpp"
#include "membership/addons/status/status_counter.hpp"

namespace memberd {

// What the operating system says about this process.
struct ProcessUsage {
    double cpu_seconds = 0.0;
    double resident_bytes = 0.0;
    double open_fds = 0.0;
};

ProcessUsage process_usage();

// With the `counter` of the previous call, this reads only the members that have changed since.
std::string metrics_text(const Snapshot& snapshot,
                         const ProcessUsage& usage,
                         StatusCounter& counter);

}  // namespace memberd

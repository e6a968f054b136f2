// The agent's log: lines on stderr, as text or JSON. Any thread may log, and logging never blocks.
#pragma once

#include <memory>
#include <string_view>

#include <spdlog/logger.h>

#include "membership/config/config.hpp"
#include "membership/os/log_output.hpp"

namespace memberd {

std::shared_ptr<LogOutput> make_log_output(LogFormat format);

// Returns a shared pointer because spdlog expects one.
std::shared_ptr<spdlog::logger> make_logger(LogLevel level,
                                            LogFormat format,
                                            std::shared_ptr<LogOutput> output);

void set_level(spdlog::logger& logger, LogLevel level);

// What a line on stderr must begin with, so that the systemd journal knows how important it is:
// "<3>" for an error. Empty if stderr doesn't go to the journal. See sd-daemon(3).
std::string_view journal_prefix(LogLevel level);

}  // namespace memberd

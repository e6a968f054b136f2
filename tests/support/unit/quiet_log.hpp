// A log that nobody reads.
#pragma once

#include <memory>

#include <spdlog/logger.h>
#include <spdlog/sinks/null_sink.h>

namespace memberd::tests {

inline std::shared_ptr<spdlog::logger> quiet_log() {
    return std::make_shared<spdlog::logger>("test",
                                            std::make_shared<spdlog::sinks::null_sink_mt>());
}

}  // namespace memberd::tests

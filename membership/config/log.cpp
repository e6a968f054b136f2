#include "membership/config/log.hpp"

#include <array>
#include <cstdlib>
#include <mutex>
#include <string>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>
#include <spdlog/details/log_msg.h>
#include <spdlog/formatter.h>
#include <spdlog/sinks/base_sink.h>

#include "membership/local_api/print_json.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {
namespace {

WallTime wall_time(const spdlog::details::log_msg& message) {
    return from_unix_time(message.time.time_since_epoch());
}

std::string_view level_text(spdlog::level::level_enum level) {
    const auto view = spdlog::level::to_string_view(level);
    return {view.data(), view.size()};
}

class TextFormatter final : public spdlog::formatter {
  public:
    void format(const spdlog::details::log_msg& message, spdlog::memory_buf_t& line) override {
        fmt::format_to(std::back_inserter(line), "{} {:<7} {}\n", rfc3339(wall_time(message)),
                       level_text(message.level),
                       std::string_view(message.payload.data(), message.payload.size()));
    }

    [[nodiscard]] std::unique_ptr<spdlog::formatter> clone() const override {
        return std::make_unique<TextFormatter>();
    }
};

class JsonFormatter final : public spdlog::formatter {
  public:
    void format(const spdlog::details::log_msg& message, spdlog::memory_buf_t& line) override {
        const nlohmann::ordered_json document{
            {"time", rfc3339(wall_time(message))},
            {"level", level_text(message.level)},
            {"message", std::string_view(message.payload.data(), message.payload.size())}};
        // Messages of the operating system may contain bytes that are not UTF-8. They are replaced.
        const std::string text = compact_json(document);
        fmt::format_to(std::back_inserter(line), "{}\n", text);
    }

    [[nodiscard]] std::unique_ptr<spdlog::formatter> clone() const override {
        return std::make_unique<JsonFormatter>();
    }
};

std::unique_ptr<spdlog::formatter> make_formatter(LogFormat format) {
    if (format == LogFormat::Json) {
        return std::make_unique<JsonFormatter>();
    }
    return std::make_unique<TextFormatter>();
}

LogLevel level_of(const spdlog::details::log_msg& message) {
    return message.level >= spdlog::level::err    ? LogLevel::Error
           : message.level == spdlog::level::warn ? LogLevel::Warning
           : message.level == spdlog::level::info ? LogLevel::Info
                                                  : LogLevel::Debug;
}

std::string text_of(const spdlog::details::log_msg& message, spdlog::formatter& formatter) {
    spdlog::memory_buf_t line;
    formatter.format(message, line);
    return std::string(journal_prefix(level_of(message))).append(line.data(), line.size());
}

// systemd names the device and the inode of the journal's socket.
bool is_journal(int fd) {
    const char* const journal = std::getenv("JOURNAL_STREAM");  // NOLINT(concurrency-mt-unsafe)

    struct stat status{};

    return journal != nullptr && fstat(fd, &status) == 0 &&
           fmt::format("{}:{}", status.st_dev, status.st_ino) == journal;
}

class OutputSink final : public spdlog::sinks::base_sink<std::mutex> {
  public:
    explicit OutputSink(std::shared_ptr<LogOutput> output) : output_(std::move(output)) {}

  private:
    void sink_it_(const spdlog::details::log_msg& message) override {
        output_->write(STDERR_FILENO, text_of(message, *formatter_));
    }

    void flush_() override {}

    std::shared_ptr<LogOutput> output_;
};

spdlog::level::level_enum spdlog_level(LogLevel level) {
    switch (level) {
        case LogLevel::Trace:
            return spdlog::level::trace;
        case LogLevel::Debug:
            return spdlog::level::debug;
        case LogLevel::Info:
            return spdlog::level::info;
        case LogLevel::Warning:
            return spdlog::level::warn;
        case LogLevel::Error:
            return spdlog::level::err;
    }
    return spdlog::level::info;
}

}  // namespace

std::shared_ptr<LogOutput> make_log_output(LogFormat format) {
    return std::make_shared<LogOutput>([format](std::uint64_t count) {
        const std::string text =
            fmt::format("{} log lines were dropped, because the log was not read in time", count);
        const spdlog::details::log_msg message("memberd", spdlog::level::warn, text);
        return text_of(message, *make_formatter(format));
    });
}

std::shared_ptr<spdlog::logger> make_logger(LogLevel level,
                                            LogFormat format,
                                            std::shared_ptr<LogOutput> output) {
    auto sink = std::make_shared<OutputSink>(std::move(output));
    sink->set_formatter(make_formatter(format));
    auto logger = std::make_shared<spdlog::logger>("memberd", std::move(sink));
    set_level(*logger, level);
    return logger;
}

void set_level(spdlog::logger& logger, LogLevel level) {
    logger.set_level(spdlog_level(level));
}

std::string_view journal_prefix(LogLevel level) {
    static const bool is_read = is_journal(STDERR_FILENO);
    constexpr std::array<std::string_view, 5> kPrefixes{"<7>", "<7>", "<6>", "<4>", "<3>"};
    return is_read ? kPrefixes.at(static_cast<std::size_t>(level)) : "";
}

}  // namespace memberd

#include "cli/terminal/run_options.hpp"

#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <cstring>
#include <string_view>

#include <fmt/format.h>

#include "cli/terminal/option_table.hpp"
#include "detector/base/number.hpp"
#include "membership/addons/leases/rules/lease_name.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/services/files/driver.hpp"
#include "membership/addons/services/files/failover_mistakes.hpp"
#include "membership/addons/services/files/offer.hpp"
#include "membership/addons/services/files/service_file.hpp"
#include "membership/config/duration.hpp"

namespace memberd::ctl {
namespace {

constexpr std::uint32_t kActiveMax = 100;

template <typename Target>
Status set_duration(std::string_view option, const std::string& text, Target& target) {
    const auto result = parse_duration(text);
    if (!result) {
        return wrong_usage(
            fmt::format("{} must be a time such as 500ms, 5s or 10m, not '{}'", option, text));
    }
    target = *result;
    return {};
}

template <typename Target>
Status set_given_duration(std::string_view option, const std::string& text, Target& target) {
    return text.empty() ? Status() : set_duration(option, text, target);
}

Status set_service(RunOptions& options, const RawRunOptions& raw) {
    const std::string& word = raw.service;
    if (raw.is_lock) {
        const Result<std::string> lease_name = failover::lock_in_store(word);
        if (!lease_name) {
            return lease_name.error();
        }
        options.offer.service = word;
        options.lease_name = *lease_name;
        return {};
    }
    const std::size_t colon = word.rfind(':');
    options.offer.service = word.substr(0, colon);
    options.lease_name = options.offer.service;
    if (colon != std::string::npos) {
        const auto port = parse_number<std::uint16_t>(std::string_view(word).substr(colon + 1));
        if (!port || *port == 0) {
            return wrong_usage(fmt::format("--service must be NAME or NAME:PORT, not '{}'", word));
        }
        options.offer.port = *port;
    }
    return {};
}

Status set_offer(RunOptions& options, const RawRunOptions& raw) {
    ServiceInstance& offer = options.offer;
    char* end = nullptr;
    offer.weight_milli = to_milli(std::strtod(raw.weight.c_str(), &end));
    if (raw.weight.empty() || *end != '\0') {
        return wrong_usage(fmt::format("--weight must be a number, not '{}'", raw.weight));
    }
    Duration hold = Duration::zero();
    for (const Status& read :
         {read_tags(raw.tags, offer.tags), set_duration("--hold", raw.hold, hold),
          set_duration("--drain-before-stop", raw.drain_before_stop, options.drain_before_stop)}) {
        if (!read) {
            return read;
        }
    }
    offer.hold_ms = to_milli(seconds(hold));
    return raw.is_lock ? Status() : services::check_offer(offer);
}

Status read_checks(const std::vector<std::string>& words,
                   Duration every,
                   std::vector<checks::Check>& checks) {
    for (const std::string& word : words) {
        const auto check = services::parse_check(word, every);
        if (!check) {
            return check.error();
        }
        if (!word.empty()) {
            checks.push_back(*check);
        }
    }
    return {};
}

Status set_checks(RunOptions& options, const RawRunOptions& raw) {
    Duration every = Duration::zero();
    if (Status read = set_duration("--every", raw.every, every); !read) {
        return read;
    }
    if (every < services::kCheckIntervalMin) {
        return wrong_usage("--every must be at least 100ms");
    }
    const Status own = read_checks(raw.checks, every, options.checks);
    return own ? read_checks(raw.standby_checks, every, options.policy.standby_checks) : own;
}

Status set_waiting(RunOptions& options, const RawRunOptions& raw) {
    Status wait = set_given_duration("--wait", raw.wait, options.wait);
    return wait ? set_given_duration("--once", raw.once, options.once) : wait;
}

Status set_freeze_timeout(RunOptions& options, const RawRunOptions& raw) {
    Status read =
        set_given_duration("--freeze-timeout", raw.freeze_timeout, options.freeze_timeout);
    if (!read || !options.freeze_timeout) {
        return read;
    }
    if (!raw.reports) {
        return wrong_usage("--freeze-timeout needs --report. To limit a command, use timeout(1)");
    }
    if (*options.freeze_timeout < std::chrono::seconds(1)) {
        return wrong_usage("--freeze-timeout must be at least 1s");
    }
    return {};
}

Status set_active(RunOptions& options, const RawRunOptions& raw) {
    if (!raw.active.empty()) {
        const auto active = parse_number<std::uint32_t>(raw.active);
        if (!active || *active < 1 || *active > kActiveMax) {
            return wrong_usage(fmt::format("--active must be a number from 1 to {}, not '{}'",
                                           kActiveMax, raw.active));
        }
        options.policy.active = *active;
    }
    if (!raw.standby.empty() && raw.standby != "cold" && raw.standby != "hot") {
        return wrong_usage(fmt::format("--standby must be cold or hot, not '{}'", raw.standby));
    }
    options.policy.is_hot = raw.standby.empty() ? !raw.driver.empty() : raw.standby == "hot";
    options.policy.vips = raw.vips;
    std::erase(options.policy.vips, "");
    if (options.policy.active > 0 && options.drain_before_stop > Duration::zero()) {
        return wrong_usage("--drain-before-stop doesn't go with --active");
    }
    return {};
}

Status set_choice(RunOptions& options, const RawRunOptions& raw) {
    if (!raw.prefer.empty()) {
        options.policy.preference = parse_number<std::int64_t>(raw.prefer);
        if (!options.policy.preference) {
            return wrong_usage(
                fmt::format("--prefer must be a whole number, not '{}'", raw.prefer));
        }
    }
    if (Status read = set_given_duration("--takeover", raw.takeover, options.policy.takeover);
        !read) {
        return read;
    }
    if (!raw.takeover.empty() && options.policy.takeover < failover::kFastTakeoverDelay) {
        return wrong_usage("--takeover must be at least 2s");
    }
    return {};
}

Status set_fitness(RunOptions& options, const RawRunOptions& raw) {
    services::FailoverPolicy& policy = options.policy;
    policy.is_stateless = raw.is_stateless;
    policy.needs_force = raw.needs_force;
    for (const Status& read :
         {set_given_duration("--failover-after", raw.failover_after, policy.failover_after),
          set_given_duration("--failback", raw.failback, policy.failback)}) {
        if (!read) {
            return read;
        }
    }
    const Duration least = services::kFailoverDelayMin;
    if (policy.fails_for() < least || policy.failback.value_or(least) < least) {
        return wrong_usage("--failover-after and --failback must be at least 1s");
    }
    return {};
}

Status set_each(RunOptions& options, const RawRunOptions& raw) {
    options.each = raw.each;
    options.may_overlap = raw.may_overlap;
    if (raw.may_overlap && raw.each.empty()) {
        return wrong_usage("--may-overlap needs --each");
    }
    if (!raw.each.empty() && (options.policy.active > 0 || options.offer.port != 0 ||
                              options.drain_before_stop > Duration::zero())) {
        return wrong_usage(
            "--each starts many processes, so it takes no port, --active or --drain-before-stop");
    }
    return {};
}

// Parses a signal's name, as systemd and Docker take it, or its number: TERM, SIGINT, 37.
std::optional<int> signal_of(std::string_view word) {
    const std::string_view name = word.starts_with("SIG") ? word.substr(3) : word;
    for (int number = 1; number < SIGRTMIN; ++number) {
        const char* const known = ::sigabbrev_np(number);
        if (known != nullptr && name == known) {
            return number;
        }
    }
    const auto number = parse_number<int>(word);
    return number && *number >= 1 && *number <= SIGRTMAX ? number : std::nullopt;
}

Status set_stop(RunOptions& options, const RawRunOptions& raw) {
    const auto signal = raw.stop_signal.empty() ? options.stop_signal : signal_of(raw.stop_signal);
    if (!signal) {
        return wrong_usage(fmt::format(
            "--stop-signal must be a signal such as INT or QUIT, not '{}'", raw.stop_signal));
    }
    options.stop_signal = *signal;
    return set_given_duration("--stop-timeout", raw.stop_timeout, options.stop_timeout);
}

// Whether the word is an option of every command, and the next word is its value.
bool is_before_a_value(std::string_view word) {
    Options options;
    RawValues raw;
    const std::vector<OptionRow> table = option_table(options, raw);
    return std::ranges::any_of(table, [word](const OptionRow& row) {
        return row.command.empty() && !row.argument.empty() && row.name == word;
    });
}

}  // namespace

std::vector<std::string> take_command(std::vector<std::string>& arguments) {
    const auto separator = std::ranges::find(arguments, "--");
    for (auto word = arguments.begin(); word != separator; ++word) {
        if (is_before_a_value(*word)) {
            if (++word == separator) {
                break;
            }
        } else if (!word->starts_with('-')) {
            if (*word != "run" && *word != "lock") {
                break;
            }
            std::vector<std::string> command(
                separator == arguments.end() ? separator : separator + 1, arguments.end());
            arguments.erase(separator, arguments.end());
            return command;
        }
    }
    return {};
}

Result<RunOptions> checked_run_options(const RawRunOptions& raw) {
    RunOptions result;
    for (const auto set : {set_service, set_offer, set_checks, set_waiting, set_freeze_timeout,
                           set_active, set_choice, set_fitness, set_each, set_stop}) {
        if (const Status done = set(result, raw); !done) {
            return done.error();
        }
    }
    result.policy.on_active = raw.on_active;
    result.policy.on_standby = raw.on_standby;
    result.policy.prefer_command = raw.prefer_command;
    result.policy.fence = raw.fence;
    result.policy.driver = raw.driver;
    const std::string mistake =
        services::mistake_in_policy(result.policy, result.checks, services::Spelling::CommandLine);
    if (!mistake.empty()) {
        return wrong_usage(mistake);
    }
    if (const Status added = services::add_driver(result.offer, ".", result.policy, result.checks);
        !added) {
        return added.error();
    }
    result.retries = raw.retries;
    result.dismisses = raw.dismisses;
    result.store = raw.store;
    result.to = raw.to;
    result.lost = raw.lost;
    return result;
}

Error wrong_usage(std::string text) {
    return {ErrorCode::BadInput, std::move(text)};
}

Status read_tags(const std::vector<std::string>& words,
                 std::vector<std::pair<std::string, std::string>>& tags) {
    for (const std::string& word : words) {
        const std::size_t equals = word.find('=');
        if (equals == std::string::npos || equals == 0) {
            return wrong_usage(fmt::format("a tag must be KEY=VALUE, not '{}'", word));
        }
        tags.emplace_back(word.substr(0, equals), word.substr(equals + 1));
    }
    return {};
}

}  // namespace memberd::ctl

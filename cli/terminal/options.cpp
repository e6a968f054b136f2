#include "cli/terminal/options.hpp"

#include <algorithm>
#include <cmath>
#include <sstream>
#include <string_view>
#include <type_traits>
#include <variant>

#include <CLI/CLI.hpp>
#include <fmt/format.h>

#include "cli/terminal/command_table.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/help.hpp"
#include "cli/terminal/literal_options.hpp"
#include "cli/terminal/option_table.hpp"
#include "cli/terminal/text.hpp"
#include "detector/base/number.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/config/duration.hpp"
#include "membership/config/seed_spelling.hpp"
#include "membership/config/version.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

std::optional<double> number(std::string_view text) {
    const auto value = parse_number<double>(text);
    return value && std::isfinite(*value) ? value : std::nullopt;
}

// These put the value of an option into its target, which stays as it is if the option isn't given.

template <typename Target>
Status read_whole_number(std::string_view option,
                         const std::optional<std::string>& word,
                         std::uint32_t min,
                         std::uint32_t max,
                         Target& target) {
    if (!word) {
        return {};
    }
    const auto value = number(*word);
    if (!value || *value < min || *value > max || std::floor(*value) != *value) {
        return wrong_usage(fmt::format("{} must be a whole number from {} to {}, not '{}'", option,
                                       min, max, *word));
    }
    target = static_cast<std::uint32_t>(*value);
    return {};
}

template <typename Target>
Status read_time(std::string_view option, const std::optional<std::string>& word, Target& target) {
    if (!word) {
        return {};
    }
    const auto value = parse_duration(*word);
    if (!value || *value <= Duration::zero()) {
        return wrong_usage(
            fmt::format("{} must be a time such as 30s, 10m or 1h, not '{}'", option, *word));
    }
    target = *value;
    return {};
}

// Parses an age, given either as a duration such as 10m or as a clock time in the past.
Status read_age(std::string_view option,
                const std::optional<std::string>& word,
                std::optional<Duration>& target) {
    if (!word) {
        return {};
    }
    if (const auto ago = parse_duration(*word); ago && *ago >= Duration::zero()) {
        target = ago;
        return {};
    }
    const WallTime now = os_wall_time();
    const auto moment = parse_moment(*word, now);
    if (!moment || *moment > now) {
        return wrong_usage(fmt::format(
            "{} must be a time in the past, such as 1h, 14:30 or '2026-01-02 14:30', not '{}'",
            option, *word));
    }
    target = time_between(*moment, now);
    return {};
}

Result<PlannedMember> planned_member(const std::string& word) {
    PlannedMember result;
    std::string_view rest = word;
    const auto next = [&rest] {
        const std::size_t comma = rest.find(',');
        const std::string_view part = rest.substr(0, comma);
        rest.remove_prefix(comma == std::string_view::npos ? rest.size() : comma + 1);
        return part;
    };
    result.name = std::string(next());
    bool good = !result.name.empty() && word.back() != ',';
    while (good && !rest.empty()) {
        const std::string_view part = next();
        if (part.starts_with("weight=")) {
            result.weight = number(part.substr(7));
            good = result.weight && *result.weight >= 0;
        } else if (part.starts_with("zone=")) {
            result.zone = std::string(part.substr(5));
        } else {
            good = false;
        }
    }
    if (!good) {
        return wrong_usage(fmt::format(
            "--add must be NAME[,weight=W][,zone=Z] with W at least 0, not '{}'", word));
    }
    return result;
}

Status check_known(const std::vector<std::string>& words,
                   const std::vector<std::string>& known,
                   std::string_view what) {
    for (const std::string& word : words) {
        if (!std::ranges::contains(known, word)) {
            return wrong_usage(
                fmt::format("unknown {} '{}' (known are {})", what, word, enumeration(known)));
        }
    }
    return {};
}

class Parser {
  public:
    Parser() {
        app_.require_subcommand(0, 1);
        for (const CommandRow& row : commands_) {
            add_command(row);
        }
        for (const OptionRow& row : option_table(options_, raw_)) {
            add_option(row);
        }
        app_.get_subcommand("members")->alias("status");
    }

    CommandLine parse(std::vector<std::string> arguments) {
        options_.run.command = take_command(arguments);
        arguments = escaped_arguments(arguments);
        app_.get_subcommand("members")->preparse_callback([this, arguments](std::size_t left) {
            options_.members.is_called_status =
                left < arguments.size() && arguments[left] == "status";
        });
        try {
            app_.parse(arguments);
            if (command_words() == "help") {
                return help();
            }
            if (raw_.version && app_.get_subcommands().empty()) {
                return {std::nullopt, kExitDone, fmt::format("memberctl {}\n", kProgramVersion),
                        ""};
            }
            const Status checked = check();
            return checked ? CommandLine{options_, kExitDone, "", ""}
                           : usage_error(checked.error().text);
        } catch (const CLI::CallForHelp&) {
            const std::string words = command_words();
            const auto text = help_of(words);
            return {std::nullopt, kExitDone, text ? *text : overview(), ""};
        } catch (const CLI::ExtrasError&) {
            const auto extra = app_.remaining(true);
            const std::string first = extra.empty() ? "?" : unescaped_argument(extra.front());
            if (const std::string_view command = guessed(first); !command.empty()) {
                return {std::nullopt, kExitUsage, "",
                        fmt::format("memberctl: there is no command '{}{}{}': use memberctl {}.",
                                    command_words(), command_words().empty() ? "" : " ", first,
                                    command)};
            }
            const std::string meant = nearest(first, known_words());
            return usage_error(fmt::format("unknown option or argument '{}'{}", first,
                                           meant.empty() ? "" : ", perhaps '" + meant + "'"));
        } catch (const CLI::ArgumentMismatch& error) {
            const std::string text = error.what();
            return usage_error(text.substr(0, text.find(':')) + " needs one value");
        } catch (const CLI::Error& error) {
            return usage_error(error.what());
        }
    }

  private:
    void add_command(const CommandRow& row) {
        const std::size_t space = row.words.rfind(' ');
        CLI::App* parent = &app_;
        if (space != std::string_view::npos) {
            parent = app_.get_subcommand(std::string(row.words.substr(0, space)));
            parent->require_subcommand(0, 1);
        }
        CLI::App* const app = parent->add_subcommand(std::string(row.words.substr(space + 1)));
        app->fallthrough();
        for (const Argument& argument : row.arguments) {
            std::visit(
                [&](auto* value) {
                    add_literal_option(*app, std::string(argument.name), *value)
                        ->required(argument.is_required);
                },
                argument.destination);
        }
    }

    void add_option(const OptionRow& row) {
        CLI::App* app = &app_;
        std::istringstream words{std::string(row.command)};  // such as "ring lookup"
        for (std::string word; words >> word;) {
            app = app->get_subcommand(word);
        }
        const std::string name(row.name);
        const auto add_to_app = [&](auto* value) -> CLI::Option* {
            using Value = std::remove_pointer_t<decltype(value)>;
            if constexpr (std::is_same_v<Value, bool>) {
                return app->add_flag(name, *value);
            } else {
                return add_literal_option(*app, name, *value)->required(row.is_required);
            }
        };
        CLI::Option* const option = std::visit(add_to_app, row.destination);
        if (row.argument.starts_with('[')) {
            option->expected(0, 1);
        }
        if (std::holds_alternative<std::vector<std::string>*>(row.destination)) {
            option->allow_extra_args(false);
        } else if (row.command.empty()) {
            // If a common option is given twice, the last one counts. So users can override the
            // options of a shell alias.
            option->take_last();
        }
    }

    // The options and commands that could follow what was typed.
    [[nodiscard]] std::vector<std::string> known_words() const {
        const CLI::App* app = &app_;
        std::vector<std::string> words;
        const auto add_options = [&] {
            for (const CLI::Option* option : app->get_options()) {
                for (const std::string& name : option->get_lnames()) {
                    words.push_back("--" + name);
                }
            }
        };
        add_options();
        while (!app->get_subcommands().empty()) {
            app = app->get_subcommands().front();
            add_options();
        }
        for (const CLI::App* next : app->get_subcommands([](const CLI::App*) { return true; })) {
            words.push_back(next->get_name());
        }
        return words;
    }

    // The command that was probably meant by an unknown word.
    [[nodiscard]] std::string_view guessed(const std::string& word) const {
        const std::string words = command_words();
        const bool may_be_key = (words == "ring" || words == "keys") && !word.starts_with('-') &&
                                nearest(word, known_words()).empty();
        return may_be_key      ? "ring lookup KEY"
               : words.empty() ? command_for(word)
                               : std::string_view();
    }

    // The command as it was typed, such as "ring lookup", or "" if there was none.
    [[nodiscard]] std::string command_words() const {
        std::string result;
        const CLI::App* app = &app_;
        while (!app->get_subcommands().empty()) {
            app = app->get_subcommands().front();
            result += (result.empty() ? "" : " ") + app->get_name();
        }
        return result;
    }

    [[nodiscard]] CommandLine usage_error(std::string_view text) const {
        const std::string words = command_words();
        const std::string space = words.empty() ? "" : " ";
        return {std::nullopt, runs_command(words) ? kExitOwnFailure : kExitUsage, "",
                fmt::format("memberctl{}{}: {}: see memberctl help{}{}.", space, words, text, space,
                            words)};
    }

    [[nodiscard]] CommandLine help() const {
        if (raw_.topic.empty()) {
            return {std::nullopt, kExitDone, overview(), ""};
        }
        std::string topic;
        for (const std::string& word : raw_.topic) {
            topic += (topic.empty() ? "" : " ") + word;
        }
        const std::string_view meant = command_for(topic);
        const auto text = help_of(meant.empty() ? topic : meant);
        if (!text) {
            return {std::nullopt, kExitUsage, "",
                    fmt::format("memberctl help: there is no command '{}': see memberctl help.",
                                topic)};
        }
        return {std::nullopt, kExitDone, *text, ""};
    }

    // Checks the values. Requires that the parser has accepted the command line.
    Status check() {
        const std::string words = command_words();
        options_.command = "";          // Without one, memberctl says what is wrong.
        std::vector<std::string> next;  // words that may follow
        for (const CommandRow& row : commands_) {
            if (row.words == words) {
                options_.command = row.words;
                next.clear();
                if (row.run != nullptr) {
                    break;
                }
            } else if (row.words.starts_with(words + ' ')) {
                next.emplace_back(row.words.substr(words.size() + 1));
            }
        }
        if (!words.empty() && !next.empty()) {
            return wrong_usage("needs " + enumeration(next, " or "));
        }
        for (const auto step : {&Parser::check_common_values, &Parser::read_command_values,
                                &Parser::check_command_values, &Parser::check_run_values}) {
            if (Status checked = (this->*step)(); !checked) {
                return checked;
            }
        }
        return {};
    }

    Status check_common_values() {
        const bool has_names = raw_.format == "names";
        if (has_names && (options_.command != "members" || options_.members.watch ||
                          options_.members.wide || raw_.is_json)) {
            return wrong_usage(
                "--format names is only for `members`, without --json, --watch or --wide");
        }
        if (Status known = check_known({raw_.format}, {"table", "json"}, "format");
            !known && !has_names) {
            return known;
        }
        options_.format = raw_.is_json || raw_.format == "json" ? Format::Json
                          : has_names                           ? Format::Names
                                                                : Format::Table;
        // A plain number counts seconds.
        const auto timeout = parse_duration(raw_.timeout + (number(raw_.timeout) ? "s" : ""));
        if (!timeout || *timeout <= Duration::zero() || *timeout > std::chrono::hours(1)) {
            return wrong_usage(fmt::format(
                "--timeout must be a time such as 500ms or 90s, up to 1h, not '{}'", raw_.timeout));
        }
        options_.timeout = *timeout;
        return {};
    }

    Status read_command_values() {
        for (const Status& read :
             {check_known(options_.members.states, {"alive", "suspect", "dead", "left"}, "state"),
              check_known(options_.events.types,
                          {"alive", "suspect", "dead", "left", "updated", "forgotten", "ring",
                           "link", "service", "majority", "problem"},
                          "type of event"),
              read_time("--for", raw_.drain_for, options_.drain.drain_for),
              read_time("--wait", raw_.wait, options_.drain.wait),
              read_time("--drain-timeout", raw_.drain_timeout, options_.drain.drain_timeout),
              read_age("--since", raw_.since, options_.events.since),
              read_age("--until", raw_.until, options_.events.until),
              read_time("--limit", raw_.limit, options_.watch.limit),
              read_time("--every", raw_.every, options_.watch.every),
              read_whole_number("--last", raw_.last, 1, 10'000, options_.events.last),
              read_tags(raw_.wanted_tags, options_.members.tags),
              read_tags(raw_.new_tags, options_.tags.new_tags),
              read_whole_number("--replicas", raw_.replicas, 1, 64, options_.ring.replicas)}) {
            if (!read) {
                return read;
            }
        }
        return {};
    }

    Status check_command_values() {
        for (const std::string& word : raw_.add) {
            Result<PlannedMember> planned = planned_member(word);
            if (!planned) {
                return planned.error();
            }
            options_.ring.add.push_back(*std::move(planned));
        }
        if (options_.command == "why" &&
            options_.why.member.empty() == options_.why.service.empty()) {
            return wrong_usage("needs the name of a member, or --service NAME");
        }
        const bool takes_out = options_.command == "maintenance on" || options_.command == "drain";
        if (takes_out && !options_.drain.member.empty() && !options_.drain.drain_for) {
            return wrong_usage("--member needs --for: after that time, it is back by itself");
        }
        if (options_.drain.drain_timeout && !options_.drain.member.empty()) {
            return wrong_usage("--member waits for no requests, so --drain-timeout can't be used");
        }
        if (options_.drain.drain_timeout > options_.drain.wait) {
            return wrong_usage("--drain-timeout must not exceed --wait, which is 5m by default");
        }
        if (options_.command == "drain" && options_.drain.member.empty() && options_.drain.force) {
            return wrong_usage("--force needs --member");
        }
        if (options_.command == "ring plan" && options_.ring.add.empty() &&
            options_.ring.remove.empty()) {
            return wrong_usage("needs --add or --remove");
        }
        if (options_.setup.store && options_.setup.store->empty() && !options_.setup.dir.empty()) {
            return wrong_usage("--store needs the service of this machine, so --dir can't be used");
        }
        const bool names_key = options_.command == "keys use" || options_.command == "keys retire";
        if (names_key && !parse_key_id(options_.keys.key_id)) {
            return wrong_usage(
                fmt::format("the id of a key has 8 hex digits, unlike '{}'", options_.keys.key_id));
        }
        // The agent takes only HOST:PORT, in every version.
        auto seeds = read_seeds(options_.join.addresses, kDefaultPort,
                                options_.join.take_back ? SeedSource::Saved : SeedSource::Typed);
        if (!seeds) {
            return wrong_usage(seeds.error().text);
        }
        options_.join.addresses = *std::move(seeds);
        return {};
    }

    static bool runs_command(std::string_view words) { return words == "run" || words == "lock"; }

    // These commands exit at once, and the service that they start would outlive a lost lease.
    static bool only_asks_others(const std::vector<std::string>& command) {
        const std::string name = command.front().substr(command.front().rfind('/') + 1);
        return name == "systemctl" || name == "service";
    }

    static Status check_command_given(const RawRunOptions& raw,
                                      const std::vector<std::string>& command) {
        if (int{raw.reports} + int{raw.retries} + int{raw.dismisses} > 1) {
            return wrong_usage("use only one of --report, --retry and --dismiss");
        }
        if (command.empty()) {
            return raw.reports || raw.retries || raw.dismisses
                       ? Status()
                       : wrong_usage("a command is missing: write it after '--'");
        }
        if (raw.reports || raw.dismisses) {
            return wrong_usage(raw.reports ? "--report runs no command"
                                           : "--dismiss runs no command");
        }
        return raw.retries && raw.once.empty() ? wrong_usage("--retry needs the job's --once")
                                               : Status();
    }

    Status check_run_values() {
        const std::string words = command_words();
        if (!runs_command(words) && words != "leader" && words != "move" && words != "stop" &&
            words != "start" && words != "store assign") {
            return {};
        }
        std::vector<std::string> command = std::move(options_.run.command);
        raw_.run.is_lock = words != "run";
        Result<RunOptions> run = checked_run_options(raw_.run);
        if (!run) {
            return run.error();
        }
        if (Status given = check_command_given(raw_.run, command); !given && runs_command(words)) {
            return given;
        }
        if (run->policy.active > 0 && only_asks_others(command)) {
            return wrong_usage(fmt::format(
                "{} only asks another program to run it, and then it would run everywhere: write "
                "the program itself after '--'",
                command.front()));
        }
        const auto has_place = [](const std::string& word) { return word.contains("{}"); };
        if (!run->each.empty() && std::ranges::none_of(command, has_place)) {
            return wrong_usage("--each needs {} in the command, where the line goes");
        }
        if (raw_.run.reports && !(raw_.run.stop_signal + raw_.run.stop_timeout).empty()) {
            return wrong_usage("--stop-signal and --stop-timeout need a command, not --report");
        }
        if (!raw_.run.stop_signal.empty() && words != "lock" && run->policy.active == 0 &&
            run->each.empty()) {
            return wrong_usage("--stop-signal needs --active or --each");
        }
        options_.run = *std::move(run);
        options_.run.command = std::move(command);
        if (words == "lock") {
            options_.run.policy.active = 1;
        }
        return {};
    }

    CLI::App app_{"", "memberctl"};
    Options options_;
    RawValues raw_;
    const std::vector<CommandRow> commands_ = command_table(options_, raw_);
};

}  // namespace

CommandLine parse_command_line(const std::vector<std::string>& arguments) {
    return Parser().parse(arguments);
}

}  // namespace memberd::ctl

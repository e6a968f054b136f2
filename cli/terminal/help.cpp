#include "cli/terminal/help.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include "cli/terminal/command_table.hpp"
#include "cli/terminal/option_table.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {
namespace {

// What a newcomer needs. Fits on every screen.
constexpr std::string_view kFirstSteps =
    R"(Usage: memberctl COMMAND

  setup                  puts this machine into a cluster, and starts its agent
  invite                 prints the command that lets one new machine in
  members                who is in the cluster; members with problems come first
  why NAME               what happened to a member, what it cost and what to do next
  services [SERVICE]     which services there are, and where
  ring lookup KEY...     which member owns a shard key
  run --service NAME -- COMMAND...
                         runs a command, and registers it as a service instance
  maintenance on         takes this machine out of service, to upgrade or reboot it

  help COMMAND           the options and examples of one command
  help --all             all commands

Examples
  sudo memberctl setup --cluster prod    # the first machine
  sudo memberctl invite                  # on it: prints the command for one more machine
  memberctl ring lookup user:4711
)";

constexpr std::string_view kOverviewBegin =
    R"(Usage: memberctl [OPTION]... [COMMAND]

Without a command, it says what is wrong in the cluster, the worst first, and what runs where, as
the memberd agent on this machine sees it. Then its exit code is 0 if all is well, 1 if an operator
should look at it today, 2 if a service is down, and 3 if this machine can't tell.
)";

// The line {} stands for the options that every command has.
constexpr std::string_view kOverviewEnd =
    R"(
Options
{}

Exit codes of commands: 0 done, 1 the answer is no (such as an unknown member), 2 wrong command
line, 3 the agent does not answer. Set the environment variable NO_COLOR to turn colours off.
)";

constexpr std::size_t kOverviewColumn = 29;  // where the meaning of a command or an option begins

// A term, and its meaning between the columns `begin` and `end`. The meaning of a long term begins
// on the next line.
std::string term_lines(const std::string& term,
                       std::string_view meaning,
                       std::size_t begin,
                       std::size_t end) {
    const bool is_long = term.size() + 2 > begin;
    const std::string gap =
        is_long ? "\n" + std::string(begin, ' ') : std::string(begin - term.size(), ' ');
    return term + gap + wrapped(meaning, begin, end) + "\n";
}

std::string_view group_heading(CommandGroup group) {
    switch (group) {
        case CommandGroup::Look:
            return "Look";
        case CommandGroup::Services:
            return "Services";
        case CommandGroup::WorkAndData:
            return "Work and data";
        case CommandGroup::Act:
            return "Act";
        case CommandGroup::Encryption:
            return "Encryption";
        case CommandGroup::Run:
            return "Run";
        case CommandGroup::Other:
            return "Other";
        case CommandGroup::Unlisted:
            break;
    }
    return {};
}

// The commands of the overview, under their headings.
std::string listed_commands() {
    constexpr std::size_t kSummaryEnd = 96;
    Options unused;
    RawValues unused_raw;
    std::vector<CommandRow> rows = command_table(unused, unused_raw);
    std::erase_if(rows,
                  [](const CommandRow& row) { return row.help.group == CommandGroup::Unlisted; });
    std::ranges::stable_sort(rows, [](const CommandRow& a, const CommandRow& b) {
        return std::pair(a.help.group, !a.help.is_first_of_group) <
               std::pair(b.help.group, !b.help.is_first_of_group);
    });
    std::string result;
    std::optional<CommandGroup> previous;
    for (const CommandRow& row : rows) {
        if (previous != row.help.group) {
            result += std::string(group_heading(row.help.group)) + "\n";
            previous = row.help.group;
        }
        const std::string usage =
            joined_text({std::string(row.words), std::string(row.help.operands)}, " ");
        result += term_lines("  " + usage, row.help.summary, kOverviewColumn, kSummaryEnd);
    }
    return result;
}

// The options of a command, one on each line. Long texts are wrapped.
std::string options_of(std::string_view command) {
    constexpr std::size_t kWidth = 100;
    constexpr std::size_t kLeftMax = 24;  // The effect of a longer option begins on the next line.
    Options unused;
    RawValues unused_raw;
    std::vector<std::pair<std::string, std::string_view>> rows;
    std::size_t column = command.empty() ? kOverviewColumn : 0;
    for (const OptionRow& row : option_table(unused, unused_raw)) {
        if (row.command == command) {
            std::string left = "  " + std::string(row.name);
            if (!row.argument.empty()) {
                left += " " + std::string(row.argument);
            }
            if (left.size() <= kLeftMax) {
                column = std::max(column, left.size() + 2);
            }
            rows.emplace_back(std::move(left), row.effect);
        }
    }
    std::string result;
    for (const auto& [left, effect] : rows) {
        result += term_lines(left, effect, column, kWidth);
    }
    return result;
}

constexpr std::size_t kWritten = 100;   // The texts are written for this many columns.
constexpr std::size_t kReadable = 30;   // A narrower column of text is hard to read.
constexpr std::size_t kBelowATerm = 6;  // where its meaning begins if there is no room beside it

std::size_t indent_of(std::string_view line) {
    return std::min(line.find_first_not_of(' '), line.size());
}

// Where the meaning of a term begins: after two blanks or more. The end of the line if there is
// none.
std::size_t meaning_at(std::string_view line) {
    const std::size_t gap = line.find("  ", indent_of(line));
    return gap == std::string_view::npos ? line.size() : line.find_first_not_of(' ', gap);
}

std::vector<std::string> help_lines(std::string_view text) {
    std::vector<std::string> lines;
    while (!text.empty()) {
        const std::size_t end = std::min(text.find('\n'), text.size());
        lines.emplace_back(text.substr(0, end));
        text.remove_prefix(std::min(end + 1, text.size()));
    }
    return lines;
}

// Like wrapped(), but never cuts a word: some are addresses that users copy.
std::string wrapped_whole(std::string_view text, std::size_t begin, std::size_t end) {
    for (std::string_view rest = text; !rest.empty();) {
        const std::size_t length = std::min(rest.find(' '), rest.size());
        end = std::max(end, begin + width(rest.substr(0, length)));
        rest.remove_prefix(std::min(length + 1, rest.size()));
    }
    return wrapped(text, begin, end);
}

// A paragraph, or a term and its meaning: takes all lines from `at` on that belong to it.
std::string fitted_block(const std::vector<std::string>& lines,
                         std::size_t& at,
                         std::size_t columns) {
    const std::string& first = lines[at++];
    const bool is_term = indent_of(first) > 0;
    std::size_t begin = is_term ? meaning_at(first) : 0;
    const std::string term = first.substr(0, begin);
    std::string text = first.substr(begin);
    if (is_term && text.empty() && at < lines.size() && indent_of(lines[at]) > indent_of(first)) {
        begin = indent_of(lines[at]);  // The meaning of a long term is below it.
    }
    const std::size_t expected = begin;
    while (at < lines.size() && !lines[at].empty() && indent_of(lines[at]) == expected) {
        text += (text.empty() ? "" : " ") + lines[at++].substr(expected);
    }
    if (text.empty() || !is_term) {
        return term + wrapped_whole(text, 0, columns) + '\n';
    }
    const bool has_room = begin + kReadable <= columns;
    begin = has_room ? begin : kBelowATerm;
    if (has_room && term.size() == begin) {
        return term + wrapped_whole(text, begin, columns) + '\n';
    }
    return term.substr(0, term.find_last_not_of(' ') + 1) + '\n' + std::string(begin, ' ') +
           wrapped_whole(text, begin, columns) + '\n';
}

std::string with_options(std::string_view text) {
    const std::size_t begin = text.find("\n{");
    if (begin == std::string_view::npos) {
        return std::string(text);
    }
    const std::size_t end = text.find("}\n", begin);
    return std::string(text.substr(0, begin + 1)) +
           options_of(text.substr(begin + 2, end - begin - 2)) + std::string(text.substr(end + 2));
}

}  // namespace

std::string first_steps() {
    return std::string(kFirstSteps);
}

std::string overview() {
    return std::string(kOverviewBegin) + "\n" + listed_commands() + with_options(kOverviewEnd);
}

std::string fitted(std::string_view text, std::size_t columns) {
    if (columns >= kWritten) {
        return std::string(text);
    }
    const std::vector<std::string> lines = help_lines(text);
    std::string result;
    bool is_copied = false;  // Commands stay as they can be typed.
    for (std::size_t at = 0; at < lines.size();) {
        const std::string& line = lines[at];
        is_copied =
            line == "Examples" || line.starts_with("Usage:") || (is_copied && !line.empty());
        result += is_copied || line.empty() ? lines[at++] + '\n' : fitted_block(lines, at, columns);
    }
    return result;
}

std::optional<std::string> help_of(std::string_view command) {
    Options unused;
    RawValues unused_raw;
    for (const CommandRow& row : command_table(unused, unused_raw)) {
        if (row.words == command) {
            return with_options(row.help.text);
        }
    }
    return std::nullopt;
}

}  // namespace memberd::ctl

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

// The line {} stands for the options that every command has.
constexpr std::string_view kOverview =
    R"(Usage: memberctl [OPTION]... [COMMAND]

Without a command, it says what is wrong in the cluster, the worst first, and what runs where, as
the memberd agent on this machine sees it. Then its exit code is 0 if all is well, 1 if an operator
should look at it today, 2 if a service is down, and 3 if this machine can't tell.

Look
  members                    who is in the cluster; members with problems come first
  info                       facts about this agent: addresses, cluster, health, versions
  events                     prints every change as it happens, or those of the last hours
  why NAME                   what happened to a member, what it cost and what to do next
  ping NAME                  measures the round trip to a member
  zones                      which zone each machine should have, by its round trips
Services
  services [SERVICE]         which services there are, and where
  checks [SERVICE]           the results of the health checks on this machine
  drain SERVICE              the instances on this machine get no new requests
  ready SERVICE              they get requests again
  maintenance on             takes this machine out of service, to upgrade or reboot it, or
                             cordons another one
  maintenance off            brings it back
  watch -- COMMAND...        runs a command whenever something changes
Work and data
  ring                       the consistent-hash ring: each member's share of the shard keys
  ring lookup KEY...         the owner and the replica set of a shard key
  ring plan                  what would move if members came or went; changes nothing
Act
  join HOST[:PORT]...        makes the agent join a cluster through these seeds
  leave                      makes the agent leave the cluster and exit
  forget NAME...             removes members that are dead or have left from all lists
  tags set K=V...            sets tags of this member
  tags unset K...            removes tags of this member
  tags reset                 undoes all changes made with `tags set` and `tags unset`
Encryption
  keys rotate                changes the encryption key on all machines
  keys generate DIR          makes an encryption key for the cluster
  keys list                  which members use and accept each encryption key
  keys use ID                makes this machine encrypt with this key
  keys retire ID             makes this machine refuse this key from now on
Run
  run --service NAME -- COMMAND...
                             runs a command and registers it as a service instance; with
                             --active N, on N machines at once, with failover to standbys
  lock NAME -- COMMAND...    runs a command under a distributed lock
  leader NAME                which member holds the lease of a service or a lock
  move SERVICE --to MEMBER   moves a service of `run --active` to a standby
  stop SERVICE               switches such a service off in the whole cluster
  start SERVICE              switches it on again
  store                      the machines and the health of the lease store
  store backup FILE          copies the data of the lease store
  store restore [FILE]       recreates the lease store from a backup, or after loss of quorum
Other
  setup                      puts this machine into a cluster, and starts its agent
  invite                     prints the command that lets one new machine in
  export                     prints a secret with which machines join without an operator
  version                    the versions of memberctl and of the agent
  help [COMMAND]             this text, or the options and examples of one command

Options
{}

Exit codes of commands: 0 done, 1 the answer is no (such as an unknown member), 2 wrong command
line, 3 the agent does not answer. Set the environment variable NO_COLOR to turn colours off.
)";

// The options of a command, one on each line. Long texts are wrapped.
std::string options_of(std::string_view command) {
    constexpr std::size_t kWidth = 100;
    constexpr std::size_t kLeftMax = 24;  // The effect of a longer option begins on the next line.
    Options unused;
    RawValues unused_raw;
    std::vector<std::pair<std::string, std::string_view>> rows;
    std::size_t column = command.empty() ? 29 : 0;  // The overview has the same column everywhere.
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
        const bool is_long = left.size() + 2 > column;
        result += left + (is_long ? "\n" + std::string(column, ' ')
                                  : std::string(column - left.size(), ' '));
        result += wrapped(effect, column, kWidth) + "\n";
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
    return with_options(kOverview);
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
            return with_options(row.help);
        }
    }
    return std::nullopt;
}

}  // namespace memberd::ctl

// The help, the man page and the shell completion have every command and option of memberctl.
#include <array>
#include <cstdio>
#include <fstream>
#include <iterator>
#include <map>
#include <regex>
#include <set>
#include <sstream>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "cli/terminal/command_table.hpp"
#include "cli/terminal/help.hpp"
#include "cli/terminal/option_table.hpp"
#include "tests/support/paths.hpp"

namespace memberd::ctl {
namespace {

std::string content(const std::string& path) {
    std::ifstream file(path);
    return {std::istreambuf_iterator<char>(file), {}};
}

// The manual page in roff, but with a simple minus instead of roff's.
std::string manual() {
    return std::regex_replace(content(tests::program_path("../cli/memberctl.1")),
                              std::regex("\\\\-"), "-");
}

// The words that the shell offers after `typed`, such as "ring lookup --".
std::set<std::string> completions(const std::string& typed) {
    const std::string script = "PATH=" + tests::program_path("") + ":$PATH; . " +
                               tests::source_path("cli/packaging/completion/memberctl") +
                               "; COMP_WORDS=(memberctl " + typed +
                               "); COMP_CWORD=$((${#COMP_WORDS[@]} - 1)); _memberctl; echo "
                               "${COMPREPLY[@]}";
    // NOLINTNEXTLINE(bugprone-command-processor): the completion runs in a shell
    std::FILE* const shell = ::popen(("bash -c '" + script + "'").c_str(), "r");
    std::string printed;
    std::array<char, 4096> part{};
    while (std::fgets(part.data(), part.size(), shell) != nullptr) {
        printed += part.data();
    }
    ::pclose(shell);
    std::istringstream words(printed);
    return {std::istream_iterator<std::string>(words), {}};
}

class CtlOptionTable : public testing::Test {
  protected:
    Options options_;
    RawValues raw_;
    const std::vector<OptionRow> table_ = option_table(options_, raw_);
};

TEST_F(CtlOptionTable, EveryOptionIsInTheHelp) {
    for (const OptionRow& row : table_) {
        const std::string help =
            row.command.empty() ? overview() : help_of(row.command).value_or("");

        EXPECT_NE(help.find("\n  " + std::string(row.name) + " "), std::string::npos)
            << row.command << " " << row.name;
    }
}

TEST_F(CtlOptionTable, EveryOptionIsInTheManualForEachOfItsCommands) {
    std::map<std::string, int> expected;
    for (const OptionRow& row : table_) {
        ++expected[std::string(row.name)];
    }

    std::map<std::string, int> found;
    std::istringstream page(manual());
    for (std::string line; std::getline(page, line);) {
        if (line.starts_with(".B --")) {
            ++found[line.substr(3, line.find(' ', 3) - 3)];
        }
    }
    EXPECT_EQ(found, expected);
}

// Takes 2 s.
TEST_F(CtlOptionTable, TheShellCompletesEveryOption) {
    std::map<std::string_view, std::set<std::string>> offered;
    for (const OptionRow& row : table_) {
        if (!offered.contains(row.command)) {
            offered[row.command] = completions(std::string(row.command) + " --");
        }

        EXPECT_TRUE(offered[row.command].contains(std::string(row.name)))
            << row.command << " " << row.name;
    }
}

TEST_F(CtlOptionTable, TheShellCompletesEveryStateAndTypeOfEvent) {
    for (const auto& [command, option] : {std::pair("members", "--state"), {"events", "--type"}}) {
        // "unknown state '?' (known are alive, suspect, dead and left)"
        std::string known = parse_command_line({command, option, "?"}).error;
        known = known.substr(known.find("known are ") + 10);
        known = known.substr(0, known.find(')'));
        std::istringstream words(std::regex_replace(known, std::regex(",| and "), " "));

        EXPECT_EQ(completions(std::string(command) + " " + option + " \"\""),
                  std::set<std::string>(std::istream_iterator<std::string>(words), {}));
    }
}

TEST_F(CtlOptionTable, TextsNameOnlyOptionsThatExist) {
    // Other programs in the texts have --keys and --port.
    std::set<std::string> known{"--help", "--keys", "--port"};
    for (const OptionRow& row : table_) {
        known.emplace(row.name);
    }
    const std::string texts =
        manual() + content(tests::source_path("cli/packaging/completion/memberctl"));

    const std::regex option("--[a-z][a-z-]*");
    for (std::sregex_iterator match(texts.begin(), texts.end(), option), end; match != end;
         ++match) {
        EXPECT_TRUE(known.contains(match->str())) << match->str();
    }
}

class CtlCommandTable : public testing::Test {
  protected:
    Options options_;
    RawValues raw_;
    const std::vector<CommandRow> table_ = command_table(options_, raw_);
};

TEST_F(CtlCommandTable, EveryListedCommandHasASummaryAndIsInTheOverviewAndTheManual) {
    const std::string help = overview();
    const std::string page = manual();
    for (const CommandRow& row : table_) {
        if (row.help.group == CommandGroup::Unlisted) {
            continue;
        }
        const std::string command(row.words);

        EXPECT_NE(row.help.summary, "") << command;
        EXPECT_NE(help.find("\n  " + command + " "), std::string::npos) << command;
        // A line of its usage. Elsewhere, no ".br" follows a command's name.
        EXPECT_TRUE(std::regex_search(page, std::regex("\n\\.B " + command + "( .*)?\n\\.br\n")))
            << command;
    }
}

TEST_F(CtlCommandTable, TheOverviewLeavesOutTheInternalCommandsAndNoOthers) {
    const std::string help = overview();
    for (const CommandRow& row : table_) {
        if (row.help.group != CommandGroup::Unlisted || row.run == nullptr) {
            continue;
        }

        EXPECT_EQ(help.find("\n  " + std::string(row.words) + " "), std::string::npos) << row.words;
        EXPECT_TRUE(std::regex_search(row.help.text.begin(), row.help.text.end(),
                                      std::regex("[Ii]nternal\\.")))
            << row.words;
    }
}

TEST_F(CtlCommandTable, TheShellCompletesTheListedCommandsAndNoOthers) {
    std::map<std::string, std::set<std::string>> next_words;  // by what was typed
    for (const CommandRow& row : table_) {
        if (row.help.group != CommandGroup::Unlisted) {
            std::istringstream words{std::string(row.words)};
            for (std::string typed, word; words >> word; typed += word + " ") {
                next_words[typed].insert(word);
            }
        }
    }

    for (const auto& [typed, expected] : next_words) {
        EXPECT_EQ(completions(typed + "\"\""), expected) << typed;
    }
}

}  // namespace
}  // namespace memberd::ctl

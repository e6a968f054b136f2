// How memberctl reads the arguments of each command: defaults, limits and errors. Also the layout
// of its help.
#include <algorithm>
#include <cctype>
#include <chrono>
#include <csignal>
#include <iterator>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "cli/terminal/command_table.hpp"
#include "cli/terminal/help.hpp"
#include "cli/terminal/options.hpp"
#include "cli/terminal/text.hpp"
#include "membership/config/version.hpp"

namespace memberd::ctl {
namespace {

using Words = std::vector<std::string>;

Options accepted(const Words& words) {
    const CommandLine line = parse_command_line(words);
    EXPECT_EQ(line.exit_code, kExitDone);
    EXPECT_EQ(line.error, "");
    EXPECT_TRUE(line.options);
    return line.options.value_or(Options{});
}

// The error message.
std::string refused(const Words& words) {
    const CommandLine line = parse_command_line(words);
    EXPECT_FALSE(line.options);
    EXPECT_EQ(line.exit_code, kExitUsage) << (words.empty() ? "" : words.back());
    EXPECT_TRUE(line.error.ends_with('.')) << line.error;
    EXPECT_EQ(line.error.find('\n'), std::string::npos) << line.error;
    EXPECT_EQ(line.text, "");
    return line.error;
}

TEST(CtlOptions, AcceptsTheCommonOptionsBeforeAndAfterTheCommand) {
    for (const Words& words :
         {Words{"--runtime-dir", "/d", "--format", "json", "--timeout", "2.5", "members"},
          Words{"members", "--runtime-dir", "/d", "--format", "json", "--timeout", "2.5"},
          Words{"--format=json", "members", "--timeout=2s500ms", "--runtime-dir=/d"},
          Words{"--format=json", "members", "--timeout=2.5", "--runtime-dir=/d"}}) {
        const Options options = accepted(words);
        EXPECT_EQ(options.command, "members");
        EXPECT_EQ(options.runtime_dir, "/d");
        EXPECT_EQ(options.format, Format::Json);
        EXPECT_EQ(options.timeout, std::chrono::milliseconds{2500});
    }
    const Options nested = accepted({"ring", "--timeout", "1", "lookup", "k", "--format", "json"});
    EXPECT_EQ(nested.command, "ring lookup");
    EXPECT_EQ(nested.timeout, std::chrono::seconds{1});
    EXPECT_EQ(nested.format, Format::Json);
}

TEST(CtlOptions, TheLastOfTwoEqualOptionsCounts) {
    const Options options = accepted(
        {"--runtime-dir", "/a", "--timeout", "9", "info", "--runtime-dir", "/b", "--timeout", "1"});
    EXPECT_EQ(options.runtime_dir, "/b");
    EXPECT_EQ(options.timeout, std::chrono::seconds{1});
}

TEST(CtlOptions, ByDefaultItPrintsTablesAndWaitsFiveSeconds) {
    const Options options = accepted({"info"});
    EXPECT_EQ(options.command, "info");
    EXPECT_EQ(options.format, Format::Table);
    EXPECT_EQ(options.timeout, std::chrono::seconds{5});
    EXPECT_EQ(options.runtime_dir, "");
}

TEST(CtlOptions, UnderstandsTheFiltersOfMembersAndEvents) {
    const Options members = accepted({"members", "--state", "dead", "--state", "left", "--tag",
                                      "a=b", "--tag", "c=d=e", "--zone", "", "--watch"});
    EXPECT_EQ(members.members.states, (Words{"dead", "left"}));
    EXPECT_EQ(members.members.tags, (std::vector<Tag>{{"a", "b"}, {"c", "d=e"}}));
    EXPECT_EQ(members.members.zone, "");
    EXPECT_TRUE(members.members.watch);
    EXPECT_FALSE(accepted({"members"}).members.zone);

    const Options events = accepted({"events", "--type", "ring", "--snapshot"});
    EXPECT_EQ(events.events.types, Words{"ring"});
    EXPECT_TRUE(events.events.snapshot);
}

TEST(CtlOptions, AcceptsAnyTextAsAKeyEvenTheNameOfACommand) {
    EXPECT_EQ(accepted({"ring", "lookup", "info", "lookup", "ring", "-"}).ring.keys,
              (Words{"info", "lookup", "ring", "-"}));
    EXPECT_EQ(accepted({"ring", "lookup", "--", "--format", "-x"}).ring.keys,
              (Words{"--format", "-x"}));
    EXPECT_EQ(accepted({"ring", "lookup", "k", "--replicas", "64"}).ring.replicas, 64U);
    EXPECT_EQ(accepted({"ring", "lookup", "k"}).ring.replicas, 3U);
    EXPECT_EQ(accepted({"why", "members"}).why.member, "members");
}

TEST(CtlOptions, TakesBracketsAsText) {
    EXPECT_EQ(accepted({"ring", "lookup", "[1,2]", "[]", "[[aa]]"}).ring.keys,
              (Words{"[1,2]", "[]", "[[aa]]"}));
    const Options members = accepted({"members", "--tag=[a=b,c]", "--zone", "[z]"});
    EXPECT_EQ(members.members.tags, (std::vector<Tag>{{"[a", "b,c]"}}));
    EXPECT_EQ(members.members.zone, "[z]");
    EXPECT_NE(refused({"info", "[x]"}).find("'[x]'"), std::string::npos);
}

TEST(CtlOptions, UnderstandsAPlan) {
    const Options options = accepted({"ring", "plan", "--add", "a", "--add", "b,weight=0.5,zone=z",
                                      "--remove", "c", "--remove", "d"});
    EXPECT_EQ(options.command, "ring plan");
    ASSERT_EQ(options.ring.add.size(), 2U);
    EXPECT_EQ(options.ring.add[0].name, "a");
    EXPECT_FALSE(options.ring.add[0].weight);
    EXPECT_EQ(options.ring.add[1].name, "b");
    EXPECT_EQ(options.ring.add[1].weight, 0.5);
    EXPECT_EQ(options.ring.add[1].zone, "z");
    EXPECT_EQ(options.ring.remove, (Words{"c", "d"}));
}

TEST(CtlOptions, UnderstandsTheCommandsThatChangeTheCluster) {
    EXPECT_EQ(accepted({"join", "10.0.0.1:7747", "seed.example:1"}).join.addresses,
              (Words{"10.0.0.1:7747", "seed.example:1"}));
    EXPECT_EQ(accepted({"leave"}).command, "leave");
    EXPECT_TRUE(accepted({"leave", "--for-good"}).leave.for_good);
    EXPECT_EQ(accepted({"forget", "ash", "elm"}).forget.members, (Words{"ash", "elm"}));
    EXPECT_EQ(accepted({"ping", "ash"}).command, "ping");
    EXPECT_EQ(accepted({"tags", "set", "a=b", "c="}).tags.new_tags,
              (std::vector<Tag>{{"a", "b"}, {"c", ""}}));
    EXPECT_EQ(accepted({"tags", "unset", "a", "c"}).tags.keys, (Words{"a", "c"}));
    EXPECT_EQ(accepted({"version"}).command, "version");
}

TEST(CtlOptions, RefusesEveryMistakeWithOneSentenceAndExitCodeTwo) {
    for (const Words& words : {Words{"member"},
                               Words{"--bogus"},
                               Words{"members", "--bogus"},
                               Words{"members", "extra"},
                               Words{"members", "info"},
                               Words{"members", "--state"},
                               Words{"members", "--state", "died"},
                               Words{"members", "--state", "alive", "dead"},
                               Words{"members", "--tag", "novalue"},
                               Words{"members", "--tag", "=v"},
                               Words{"--format", "xml", "members"},
                               Words{"--timeout", "0", "members"},
                               Words{"--timeout", "-1", "members"},
                               Words{"--timeout", "soon", "members"},
                               Words{"--timeout", "nan", "members"},
                               Words{"--timeout", "3601", "members"},
                               Words{"events", "--type", "died"},
                               Words{"why"},
                               Words{"why", "a", "b"},
                               Words{"why", "a", "--service", "b"},
                               Words{"ping"},
                               Words{"forget"},
                               Words{"join"},
                               Words{"join", "7747"},
                               Words{"join", ":7747"},
                               Words{"join", "host:0"},
                               Words{"join", "host:99999"},
                               Words{"ring", "look"},
                               Words{"ring", "lookup"},
                               Words{"ring", "lookup", "k", "--replicas", "0"},
                               Words{"ring", "lookup", "k", "--replicas", "65"},
                               Words{"ring", "lookup", "k", "--replicas", "1.5"},
                               Words{"ring", "plan"},
                               Words{"ring", "plan", "--add", "a,weight=x"},
                               Words{"ring", "plan", "--add", "a,weight=-1"},
                               Words{"ring", "plan", "--add", ",zone=z"},
                               Words{"ring", "plan", "--add", "a,size=2"},
                               Words{"ring", "plan", "--add", "a,"},
                               Words{"tags"},
                               Words{"tags", "get"},
                               Words{"tags", "set"},
                               Words{"tags", "set", "a"},
                               Words{"tags", "unset"},
                               Words{"leave", "now"},
                               Words{"drain"},
                               Words{"drain", "web", "--for", "10"},
                               Words{"watch"},
                               Words{"watch", "--limit", "0s", "--", "true"},
                               Words{"events", "--since", "yesterday"},
                               Words{"events", "--last", "0"},
                               Words{"help", "nothing"},
                               Words{"members", "--runtime-dir"}}) {
        EXPECT_NE(refused(words), "");
    }
}

TEST(CtlOptions, NamesWhatWasWrongAndWhereToReadOn) {
    EXPECT_EQ(
        refused({"members", "--bogus"}),
        "memberctl members: unknown option or argument '--bogus': see memberctl help members.");
    EXPECT_EQ(refused({"member"}),
              "memberctl: unknown option or argument 'member', perhaps 'members': see memberctl "
              "help.");
    EXPECT_EQ(refused({"ring", "lokup"}),
              "memberctl ring: unknown option or argument 'lokup', perhaps 'lookup': see memberctl "
              "help ring.");
    EXPECT_EQ(refused({"members", "--runtme-dir=x"}).find("perhaps '--runtime-dir'"),
              std::string::npos);
    EXPECT_EQ(
        refused({"members", "--state", "died"}),
        "memberctl members: unknown state 'died' (known are alive, suspect, dead and left): see "
        "memberctl help members.");
    EXPECT_EQ(refused({"ring", "lookup", "k", "--replicas", "0"}),
              "memberctl ring lookup: --replicas must be a whole number from 1 to 64, not '0': see "
              "memberctl help ring lookup.");
    EXPECT_EQ(refused({"members", "--tag"}),
              "memberctl members: --tag needs one value: see memberctl help members.");
}

TEST(CtlOptions, WithoutACommandTheFirstStepsFitOnTheScreen) {
    const std::string text = first_steps();
    EXPECT_LE(std::ranges::count(text, '\n'), 20);
    // What it names exists.
    std::istringstream lines(text);
    for (std::string line; std::getline(lines, line);) {
        if (line.starts_with("  ") && std::islower(line[2]) != 0 && !line.starts_with("  sudo")) {
            std::string command = line.substr(2, line.find("  ", 2) - 2);
            command = command.starts_with("memberctl ") ? command.substr(10) : command;
            command = command.substr(0, command.find_first_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ[-") - 1);
            command = command.substr(0, command.find(" user:"));
            EXPECT_TRUE(help_of(command)) << line;
        }
    }
}

TEST(CtlOptions, UnderstandsTheWordsOfOtherTools) {
    EXPECT_EQ(accepted({"status", "--wide"}).command, "members");
    for (const auto& [guess, command] :
         std::map<std::string, std::string>{{"list", "members"},
                                            {"nodes", "members"},
                                            {"owner", "ring lookup"},
                                            {"lookup", "ring lookup"},
                                            {"force-leave", "forget"}}) {
        EXPECT_EQ(
            refused({guess, "x"}),
            fmt::format("memberctl: there is no command '{}': use memberctl {}.", guess, command));
        EXPECT_EQ(parse_command_line({"help", guess}).text, help_of(command));
    }
    for (const char* command : {"ring", "keys"}) {
        EXPECT_EQ(refused({command, "user:4711"}),
                  std::string("memberctl: there is no command '") + command +
                      " user:4711': use memberctl ring lookup KEY.");
    }
}

TEST(CtlOptions, AKeyIsNamedByItsId) {
    EXPECT_EQ(refused({"keys", "use", "new"}),
              "memberctl keys use: the id of a key has 8 hex digits, unlike 'new': see memberctl "
              "help keys use.");
    EXPECT_EQ(
        refused({"keys"}),
        "memberctl keys: needs generate, rotate, list, use or retire: see memberctl help keys.");
    const auto line = parse_command_line({"keys", "retire", "0123abcd", "--force"});
    ASSERT_TRUE(line.options);
    EXPECT_EQ(line.options->keys.key_id, "0123abcd");
    EXPECT_TRUE(line.options->keys.force);
}

TEST(CtlOptions, ACommandToRunKeepsItsOwnOptions) {
    const Options watch = accepted({"watch", "--service", "web", "--limit", "5s", "--format",
                                    "json", "--", "members", "--service", "x", "--", "-h"});
    EXPECT_EQ(watch.command, "watch");
    EXPECT_EQ(watch.watch.service, "web");
    EXPECT_EQ(watch.watch.limit, std::chrono::seconds{5});
    EXPECT_EQ(watch.watch.program, (Words{"members", "--service", "x", "--", "-h"}));
}

TEST(CtlOptions, WhatRunsOnlyOnceIsTheProgramItself) {
    for (const char* program : {"systemctl", "/usr/sbin/service"}) {
        EXPECT_EQ(
            parse_command_line({"run", "--service", "db", "--active", "1", "--", program, "x"})
                .exit_code,
            kExitOwnFailure);
        EXPECT_EQ(accepted({"lock", "restart", "--", program, "x"}).run.command.front(), program);
    }
}

TEST(CtlOptions, ACommandIsToldToStopByTheSignalThatItWants) {
    const Words lock{"lock", "x", "--stop-signal"};
    for (const auto& [word, number] : std::map<std::string, int>{
             {"INT", SIGINT}, {"SIGQUIT", SIGQUIT}, {"15", SIGTERM}, {"37", 37}}) {
        Words words = lock;
        words.insert(words.end(), {word, "--stop-timeout", "2m", "--", "true"});
        EXPECT_EQ(accepted(words).run.stop_signal, number);
        EXPECT_EQ(accepted(words).run.stop_timeout, std::chrono::minutes{2});
    }
    EXPECT_EQ(accepted({"lock", "x", "--", "true"}).run.stop_signal, SIGTERM);
    for (const Words& wrong :
         {Words{"lock", "x", "--stop-signal", "KILLL", "--", "true"},
          Words{"lock", "x", "--stop-signal", "0", "--", "true"},
          Words{"lock", "x", "--stop-signal", "INT", "--report"},
          Words{"run", "--service", "x", "--stop-signal", "INT", "--", "true"}}) {
        EXPECT_EQ(parse_command_line(wrong).exit_code, kExitOwnFailure);
    }
}

TEST(CtlOptions, AnotherMachineTakesOverAfterTwoSecondsAtTheEarliest) {
    const auto with = [](const std::string& active, const std::string& time) {
        return parse_command_line(
            {"run", "--service", "x", active, "--takeover", time, "--", "true"});
    };
    const auto good = with("--active=1", "2s");
    ASSERT_TRUE(good.options) << good.error;
    EXPECT_EQ(good.options->run.policy.takeover, std::chrono::seconds(2));
    EXPECT_EQ(with("--active=1", "1s").exit_code, kExitOwnFailure);
    EXPECT_EQ(with("--weight=1", "2s").exit_code, kExitOwnFailure) << "nobody takes turns";
}

TEST(CtlOptions, ABrokenRuleOfFailoverIsSpelledInOptions) {
    for (const auto& [option, error] : std::vector<std::pair<std::string, std::string>>{
             {"--standby=hot", "--on-active, --on-standby and --standby hot need each other"},
             {"--stateless", "--standby-check and --stateless need --standby hot"},
             {"--vip=10.0.0.9/24@eth0", "one address: --vip needs --active 1"},
             {"--failover-after=5s", "--failover-after needs --active and --check"},
             {"--failback=5s", "--failback needs a number in --prefer"}}) {
        const auto line =
            parse_command_line({"run", "--service", "x", "--active=2", option, "--", "true"});
        EXPECT_NE(line.error.find(error), std::string::npos) << line.error;
    }
}

TEST(CtlOptions, AProcessForEachLineNeedsAPlaceForTheLineAndHasNoPort) {
    const Words start{"run", "--each", "x.txt", "--service"};
    const auto with = [&start](const Words& rest) {
        Words words = start;
        words.append_range(rest);
        return parse_command_line(words);
    };
    const auto line = with({"cam", "--", "./record", "--url={}"});
    ASSERT_TRUE(line.options) << line.error;
    EXPECT_EQ(line.options->run.each, "x.txt");
    for (const Words& wrong :
         {Words{"cam", "--", "./record"}, Words{"cam:80", "--", "./record", "{}"},
          Words{"cam", "--active", "1", "--", "./record", "{}"}}) {
        EXPECT_EQ(with(wrong).exit_code, kExitOwnFailure);
    }
}

TEST(CtlOptions, TagsOfAServiceThatAreTooLongAreRefusedWithTheirLimit) {
    const auto with_tags = [](const std::string& last) {
        std::vector<std::string> words{"run", "--service", "web", "--tag", last};
        for (char key = 'a'; key < 'a' + 7; ++key) {
            words.insert(words.end(), {"--tag", std::string{key, '='} + std::string(511, 'x')});
        }
        words.insert(words.end(), {"--", "true"});
        return parse_command_line(words);
    };
    EXPECT_TRUE(with_tags("z=" + std::string(511, 'x')).options);
    const auto line = with_tags("zz=" + std::string(511, 'x'));
    EXPECT_EQ(line.exit_code, kExitOwnFailure);
    EXPECT_NE(line.error.find("4096 bytes"), std::string::npos) << line.error;
}

TEST(CtlOptions, ALockHasACommandOrReports) {
    EXPECT_TRUE(accepted({"lock", "x", "--report"}).run.command.empty());
    EXPECT_EQ(accepted({"lock", "x", "--", "true"}).run.command, Words{"true"});
    for (const Words& words : {Words{"lock", "x"}, Words{"lock", "x", "--report", "--", "true"}}) {
        EXPECT_EQ(parse_command_line(words).exit_code, kExitOwnFailure);
    }
}

TEST(CtlHelp, ExistsForEveryCommandWithExamplesAndFitsAHundredColumns) {
    Options options;
    RawValues raw;
    std::string all = overview();
    for (const CommandRow& row : command_table(options, raw)) {
        const std::string command(row.words);
        const std::string text = parse_command_line({"help", command}).text;
        EXPECT_EQ(text, help_of(command));
        EXPECT_TRUE(text.starts_with("Usage: memberctl ")) << command;
        if (row.help.group != CommandGroup::Unlisted) {
            EXPECT_NE(text.find("\nExamples\n  memberctl "), std::string::npos) << command;
        }
        all += text;
    }
    for (std::size_t begin = 0; begin < all.size();) {
        const std::size_t end = all.find('\n', begin);
        EXPECT_LE(width(all.substr(begin, end - begin)), 100U) << all.substr(begin, end - begin);
        begin = end + 1;
    }
}

TEST(CtlHelp, FitsANarrowTerminalWithoutLosingAWord) {
    const auto words_of = [](const std::string& text) {
        std::istringstream words(text);
        return Words(std::istream_iterator<std::string>(words), {});
    };
    Words texts{first_steps(), overview()};
    for (const char* command : {"members", "events", "ring", "why", "keys", "run", "setup"}) {
        texts.push_back(*help_of(command));
    }
    for (const std::string& text : texts) {
        EXPECT_EQ(fitted(text, 100), text);
        for (const std::size_t columns : {80U, 60U, 40U}) {
            const std::string narrow = fitted(text, columns);
            EXPECT_EQ(words_of(narrow), words_of(text));
            bool is_example = false;
            std::istringstream lines(narrow);
            for (std::string line; std::getline(lines, line);) {
                is_example = line == "Examples" || line.starts_with("Usage:") ||
                             (is_example && !line.empty());
                const std::size_t longest_word = 45;
                EXPECT_TRUE(is_example || width(line) <= std::max(columns, longest_word))
                    << columns << ": " << line;
            }
        }
    }
    EXPECT_NE(fitted(*help_of("members"), 60)
                  .find("\n  --watch    keeps the table up to date until you press\n"
                        "             Ctrl-C. If"),
              std::string::npos);
}

TEST(CtlHelp, IsPrintedForTheOptionEvenIfArgumentsAreMissing) {
    EXPECT_EQ(parse_command_line({"--help"}).text, overview());
    EXPECT_EQ(parse_command_line({"help"}).text, overview());
    EXPECT_EQ(parse_command_line({"help", "--all"}).text, overview());
    EXPECT_EQ(parse_command_line({"why", "--help"}).text, *help_of("why"));
    EXPECT_EQ(parse_command_line({"ring", "lookup", "-h"}).text, *help_of("ring lookup"));
    EXPECT_EQ(parse_command_line({"help", "ring", "plan"}).text, *help_of("ring plan"));
    EXPECT_EQ(parse_command_line({"--version"}).text,
              std::string("memberctl ") + kProgramVersion + "\n");
}

}  // namespace
}  // namespace memberd::ctl

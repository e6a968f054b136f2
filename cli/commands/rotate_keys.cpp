#include "cli/commands/rotate_keys.hpp"

#include <algorithm>
#include <chrono>
#include <iostream>
#include <optional>
#include <set>
#include <sstream>
#include <thread>
#include <vector>

#include <fmt/format.h>

#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;

constexpr auto kAskKeysEvery = 200ms;
constexpr auto kRotationTimeout = 15s;  // A change takes about 3 s if nobody is slow.

// Who has the new key, and who doesn't.
struct KeyUsers {
    std::vector<std::string> users;
    std::vector<std::string> late;     // They are here, and will have it soon.
    std::vector<std::string> unable;   // They are here, but can't take it.
    std::vector<std::string> missing;  // They are away.
};

bool takes_part(const Document& member) {
    const std::string state = text_at(member, "state");
    return state == "alive" || state == "suspect";
}

KeyUsers users_of(const Document& answer, const std::string& id) {
    KeyUsers progress;
    std::set<std::string> missing;
    for (const std::string& name : texts_of(array_at(at(answer, "next"), "missing"))) {
        missing.insert(printable(name));
    }
    for (const Document& member : array_at(answer, "members")) {
        const std::string name = printable(text_at(member, "name"));
        if (text_at(member, "key") == id) {
            missing.erase(name);
            if (takes_part(member)) {
                progress.users.push_back(name);
            }
        } else if (takes_part(member)) {
            missing.erase(name);
            (true_at(member, "takes_keys") ? progress.late : progress.unable).push_back(name);
        } else {
            missing.insert(name);
        }
    }
    progress.missing.assign(missing.begin(), missing.end());
    std::sort(progress.late.begin(), progress.late.end());
    std::sort(progress.unable.begin(), progress.unable.end());
    return progress;
}

// True if all that use the new key accept no other one, as they say themselves.
bool is_old_key_gone(const Document& answer, const std::string& id) {
    const Document& members = array_at(answer, "members");
    return std::all_of(members.begin(), members.end(), [&id](const Document& member) {
        const std::vector<std::string> keys = texts_of(array_at(member, "accepts"));
        return !takes_part(member) || text_at(member, "key") != id ||
               std::all_of(keys.begin(), keys.end(), [&id](const auto& key) { return key == id; });
    });
}

// Nothing will change soon. After a leak, `trusted` are those that get the new key.
bool is_at_rest(const Document& answer,
                const std::string& id,
                const std::vector<std::string>& trusted) {
    const Document& members = array_at(answer, "members");
    const bool is_over = at(answer, "next").is_null() && is_old_key_gone(answer, id);
    if (trusted.empty()) {
        const KeyUsers now = users_of(answer, id);
        return is_over || (now.late.empty() && !(now.unable.empty() && now.missing.empty()));
    }
    return is_over && std::all_of(members.begin(), members.end(), [&](const Document& each) {
               const std::string name = text_at(each, "name");
               return text_at(each, "key") == id || !takes_part(each) ||
                      std::find(trusted.begin(), trusted.end(), name) == trusted.end();
           });
}

// The key that the cluster changes to, or has changed to.
std::string new_key(const Document& answer) {
    const Document& next = at(answer, "next");
    return next.is_null() ? text_at(answer, "in_use") : text_at(next, "id");
}

// Somebody else may have begun a change at the same time. Then all members follow one of the two.
Document wait_for_others(Session& session,
                         Document answer,
                         const std::vector<std::string>& trusted) {
    const auto end = std::chrono::steady_clock::now() + kRotationTimeout;
    while (!is_at_rest(answer, new_key(answer), trusted) &&
           std::chrono::steady_clock::now() < end) {
        const KeyUsers now = users_of(answer, new_key(answer));
        session.console().progress(fmt::format("{} of {} members use the new key ...",
                                               now.users.size(),
                                               now.users.size() + now.late.size()));
        std::this_thread::sleep_for(kAskKeysEvery);
        // While the agent closes its connections, an answer may take a moment.
        if (const auto next = session.ask_quietly("keys", Document::value_t::object)) {
            answer = *next;
        }
    }
    session.console().progress("");
    return answer;
}

// The members that the user trusts, or nothing if nothing shall change.
std::optional<std::vector<std::string>> ask_who_is_trusted(Session& session,
                                                           const Document& answer) {
    std::vector<std::string> here;
    std::vector<std::string> away;
    for (const Document& member : array_at(answer, "members")) {
        (takes_part(member) ? here : away).push_back(text_at(member, "name"));
    }
    std::sort(here.begin(), here.end());
    std::string text = "Only these members get the new encryption key:\n\n";
    for (const std::string& name : here) {
        text += "  " + printable(name) + '\n';
    }
    if (!away.empty()) {
        std::sort(away.begin(), away.end());
        text += fmt::format("\nAway, so locked out until you invite them again: {}\n",
                            printable(enumeration(away)));
    }
    session.console().print_advice(
        text + "\nAre these all yours? Type yes, or the names of those that are not: ");
    std::string line;
    std::getline(std::cin, line);
    std::replace(line.begin(), line.end(), ',', ' ');
    std::istringstream words(line);
    std::set<std::string> strangers;
    for (std::string word; words >> word;) {
        strangers.insert(word);
    }
    if (strangers == std::set<std::string>{"yes"}) {
        return here;
    }
    const bool are_known =
        std::all_of(strangers.begin(), strangers.end(), [&here](const auto& each) {
            return std::find(here.begin(), here.end(), each) != here.end();
        });
    if (strangers.empty() || !are_known) {
        return std::nullopt;
    }
    std::erase_if(here, [&strangers](const auto& each) { return strangers.contains(each); });
    return here.empty() ? std::nullopt : std::optional(here);
}

std::string leak_text(const Document& answer, const std::string& id) {
    std::vector<std::string> users;
    std::vector<std::string> others;
    for (const Document& member : array_at(answer, "members")) {
        const bool has_it = takes_part(member) && text_at(member, "key") == id;
        (has_it ? users : others).push_back(printable(text_at(member, "name")));
    }
    std::sort(others.begin(), others.end());
    std::string text = fmt::format("The new key is {}. The old one is no longer accepted.\n", id);
    if (!users.empty()) {
        std::sort(users.begin(), users.end());
        text += fmt::format("In the cluster: {}\n", enumeration(users));
    }
    if (!others.empty()) {
        text += fmt::format("Locked out, until you invite them again: {}\n", enumeration(others));
    }
    return text +
           "The files store-*.pem lay beside the old key. They give write access to the cluster's "
           "own lease store:\nSTORE.md says how to replace them.\n";
}

}  // namespace

std::string rotation_text(const Document& answer, const std::string& id) {
    const KeyUsers progress = users_of(answer, id);
    const Document& next = at(answer, "next");
    const std::size_t users = progress.users.size();
    if (next.is_null()) {
        const std::string who = users == 1   ? "The only member uses"
                                : users == 2 ? "Both members use"
                                             : fmt::format("All {} members use", users);
        return fmt::format("{} the new key {}. {}\n", who, id,
                           is_old_key_gone(answer, id)
                               ? "The old one is no longer accepted."
                               : "Some of them still accept the old one: memberctl keys list");
    }
    const std::size_t all =
        users + progress.late.size() + progress.unable.size() + progress.missing.size();
    std::string text = fmt::format("{} of {} members use the new key {}.", users, all, id);
    const auto add = [&text](const std::vector<std::string>& names, const char* one,
                             const char* many) {
        if (!names.empty()) {
            text += fmt::format(" {} {}.", enumeration(names), names.size() == 1 ? one : many);
        }
    };
    add(progress.late, "will have it soon", "will have it soon");
    add(progress.unable, "can't take it: upgrade it, or copy its file there",
        "can't take it: upgrade them, or copy its file there");
    add(progress.missing, "is off, and gets it when it comes back within 7 days",
        "are off, and get it when they come back within 7 days");
    text += "\nYou needn't wait: they go on by themselves. `memberctl keys list` shows it.\n";
    if (!progress.missing.empty()) {
        text += fmt::format("If it won't come back: memberctl forget {}\n",
                            shell_word(progress.missing.front()));
    }
    return text;
}

int run_keys_rotate(Session& session) {
    const bool has_leaked = session.options().has_leaked;
    const Result<Document> before = session.ask("keys", Document::value_t::object);
    if (!before) {
        return session.fail(before.error());
    }
    Document arguments = Document::object();
    std::vector<std::string> trusted;
    if (has_leaked) {
        const auto answered = ask_who_is_trusted(session, *before);
        if (!answered) {
            return session.refuse("nothing has changed");
        }
        trusted = *answered;
        arguments["trusted"] = trusted;
    }
    // Who follows is seen below.
    const Result<Document> begun = session.change("keys_rotate", arguments, Session::agent_itself);
    if (!begun) {
        return session.fail(begun.error());
    }
    const Document after = wait_for_others(session, *begun, trusted);
    const std::string id = new_key(after);
    if (has_leaked && !is_at_rest(after, id, trusted)) {
        return session.refuse(
            "not all of them have the new key yet, so the old one is still accepted. `memberctl "
            "keys list` shows when that is over");
    }
    return session.print(after, has_leaked ? leak_text(after, id) : rotation_text(after, id));
}

}  // namespace memberd::ctl

#include "cli/commands/keys_rotate.hpp"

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
#include "membership/addons/status/declarations.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;

constexpr auto kAskKeysEvery = 200ms;
constexpr auto kRotationTimeout = 15s;  // A rotation takes about 5 s if no member is slow.
constexpr std::size_t kNamesShownMax = 20;

// Where each member is in a rotation. Only the agent decides which members it waits for.
struct KeyUsers {
    std::vector<std::string> users;
    std::vector<std::string> late;     // live, and will have the new key soon
    std::vector<std::string> behind;   // live, but accept a retired key, so they get no new one
    std::vector<std::string> unable;   // live or away, and can't save the new key
    std::vector<std::string> missing;  // away
};

bool takes_part(const Document& member) {
    const std::string state = text_at(member, "state");
    return state == "alive" || state == "suspect";
}

// The member list, and the members that only the agent's roster still has.
std::vector<Document> key_holders(const Document& answer) {
    std::vector<Document> all;
    for (const char* const list : {"members", "unlisted"}) {
        const Document& members = array_at(answer, list);
        all.append_range(members);
    }
    std::ranges::sort(all, [](const Document& a, const Document& b) {
        return text_at(a, "name") < text_at(b, "name");
    });
    return all;
}

bool accepts_any(const Document& member, const std::vector<std::string>& ids) {
    std::vector<std::string> keys = texts_of(array_at(member, "accepts"));
    keys.push_back(text_at(member, "key"));
    return std::ranges::find_first_of(keys, ids) != keys.end();
}

bool accepts_only(const Document& member, const std::string& id) {
    return text_at(member, "key") == id && array_at(member, "accepts").size() <= 1;
}

std::string holders_text(const std::vector<std::string>& names) {
    return printable(few_of(names, kNamesShownMax));
}

KeyUsers users_of(const Document& answer, const std::string& id) {
    KeyUsers progress;
    const std::vector<std::string> named = texts_of(array_at(at(answer, "next"), "missing"));
    const std::vector<std::string> retired = texts_of(array_at(answer, "retired"));
    const std::vector<std::string> accepted = texts_of(array_at(answer, "accepted"));
    std::set<std::string> missing(named.begin(), named.end());
    for (const Document& member : key_holders(answer)) {
        const std::string name = text_at(member, "name");
        if (!takes_part(member)) {
            if (!true_at(member, "takes_keys") && missing.erase(name) > 0) {
                progress.unable.push_back(name);
            }
            continue;
        }
        missing.erase(name);
        if (text_at(member, "key") == id) {
            progress.users.push_back(name);
        } else if (!true_at(member, "takes_keys")) {
            progress.unable.push_back(name);
        } else if (accepts_any(member, accepted)) {
            // The rotation doesn't wait for a member that shares no key with us: it is locked out.
            (accepts_any(member, retired) ? progress.behind : progress.late).push_back(name);
        }
    }
    progress.missing.assign_range(missing);
    return progress;
}

// The members that have the new key, and haven't announced that they accept no other one.
std::vector<std::string> unconfirmed(const Document& answer, const std::string& id) {
    std::vector<std::string> names;
    for (const Document& member : key_holders(answer)) {
        if (accepts_any(member, {id}) && !accepts_only(member, id)) {
            names.push_back(text_at(member, "name"));
        }
    }
    return names;
}

// The trusted members that haven't announced that they accept only the new key.
std::vector<std::string> unconfirmed_among(const Document& answer,
                                           const std::string& id,
                                           const std::vector<std::string>& trusted) {
    std::set<std::string> names(trusted.begin(), trusted.end());
    for (const Document& member : key_holders(answer)) {
        if (accepts_only(member, id)) {
            names.erase(text_at(member, "name"));
        }
    }
    return {names.begin(), names.end()};
}

// Whether more waiting is useless: the rotation has ended, or only members that are away or can't
// save the key hold it up. After a leak, `trusted` are the members that get the new key.
bool is_at_rest(const Document& answer,
                const std::string& id,
                const std::vector<std::string>& trusted) {
    if (at(answer, "next").is_null()) {
        return (trusted.empty() ? unconfirmed(answer, id) : unconfirmed_among(answer, id, trusted))
            .empty();
    }
    const KeyUsers now = users_of(answer, id);
    return trusted.empty() && now.late.empty() && now.behind.empty() &&
           !(now.unable.empty() && now.missing.empty());
}

// The key that the cluster changes to, or has changed to.
std::string new_key(const Document& answer) {
    const Document& next = at(answer, "next");
    return next.is_null() ? text_at(answer, "in_use") : text_at(next, "id");
}

// Another member may have begun a rotation at the same time. Then all members follow one of the
// two.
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
        // Ignore a failed poll: the agent may answer late while a rotation closes its connections.
        if (const auto next = session.ask_quietly("keys", Document::value_t::object)) {
            answer = *next;
        }
    }
    session.console().progress("");
    return answer;
}

// Asks the user to confirm which members get the new key after a leak. Nothing: don't rotate.
std::optional<std::vector<std::string>> ask_who_is_trusted(Session& session,
                                                           const Document& answer) {
    std::vector<std::string> here;
    std::vector<std::string> away;
    for (const Document& member : key_holders(answer)) {
        (takes_part(member) ? here : away).push_back(text_at(member, "name"));
    }
    std::string text = "Only these members get the new encryption key:\n\n";
    for (const std::string& name : here) {
        text += "  " + printable(name) + '\n';
    }
    if (!away.empty()) {
        text += fmt::format("\nAway, so locked out until you invite them again: {}\n",
                            printable(enumeration(away)));
    }
    session.console().print_advice(
        text + "\nAre these all yours? Type yes, or the names of those that are not: ");
    std::string line;
    std::getline(std::cin, line);
    std::ranges::replace(line, ',', ' ');
    std::istringstream words(line);
    std::set<std::string> strangers;
    for (std::string word; words >> word;) {
        strangers.insert(word);
    }
    if (strangers == std::set<std::string>{"yes"}) {
        return here;
    }
    const bool are_known = std::ranges::all_of(
        strangers, [&here](const auto& each) { return std::ranges::contains(here, each); });
    if (strangers.empty() || !are_known) {
        return std::nullopt;
    }
    std::erase_if(here, [&strangers](const auto& each) { return strangers.contains(each); });
    return here.empty() ? std::nullopt : std::optional(here);
}

std::string leak_text(const Document& before,
                      const std::string& id,
                      const std::vector<std::string>& trusted) {
    std::vector<std::string> excluded;
    for (const Document& member : key_holders(before)) {
        const std::string name = text_at(member, "name");
        if (!std::ranges::contains(trusted, name)) {
            excluded.push_back(name);
        }
    }
    std::string text = fmt::format("The new key is {}. The old one is no longer accepted.\n", id);
    text += fmt::format("In the cluster: {}\n", printable(enumeration(trusted)));
    if (!excluded.empty()) {
        text += fmt::format("Locked out, until you invite them again: {}\n",
                            printable(enumeration(excluded)));
    }
    return text +
           "The files store-*.pem lay beside the old key. They give write access to the cluster's "
           "own lease store:\nSTORE.md says how to replace them.\n";
}

std::string ended_text(const Document& answer, const std::string& id) {
    const std::size_t users = users_of(answer, id).users.size();
    const std::string who = users == 1   ? "The only member uses"
                            : users == 2 ? "Both members use"
                                         : fmt::format("All {} members use", users);
    const std::vector<std::string> names = unconfirmed(answer, id);
    return fmt::format("{} the new key {}. {}\n", who, id,
                       names.empty() ? "The old one is no longer accepted."
                                     : holders_text(names) + " may still accept the old one.");
}

}  // namespace

std::string leak_failure(const Document& answer,
                         const std::string& id,
                         const std::vector<std::string>& trusted) {
    if (new_key(answer) != id) {
        return "another rotation has replaced this one, and may trust other members: run this "
               "command again";
    }
    if (!at(answer, "next").is_null()) {
        return "this machine still accepts the leaked key. `memberctl keys list` shows when that "
               "is over";
    }
    const std::vector<std::string> names = unconfirmed_among(answer, id, trusted);
    return names.empty()
               ? ""
               : fmt::format(
                     "this machine has retired the leaked key, but {} may still accept it. A "
                     "member that has received the new key {} retires the leaked one when it runs "
                     "again; any other needs an invitation. Replace the files store-*.pem too: see "
                     "STORE.md",
                     printable(enumeration(names)), id);
}

std::string retirement_text(const Document& answer) {
    const std::vector<std::string> retired = texts_of(array_at(answer, "retired"));
    std::vector<std::string> names;
    for (const Document& member : key_holders(answer)) {
        if (accepts_any(member, retired)) {
            names.push_back(text_at(member, "name"));
        }
    }
    return names.empty() ? "" : holders_text(names) + " may still accept a retired key.\n";
}

Document with_save_errors(Session& session, Document answer) {
    if (at(answer, "next").is_null()) {
        return answer;
    }
    if (const auto overview =
            session.overview({{"omit", Document::array({"members"})}, {"detail", 0}})) {
        for (const Document& fault : faults_with_code(at(*overview, "status"), finding::kDataDir)) {
            answer["save_errors"].push_back(fault);
        }
    }
    return answer;
}

std::string rotation_text(const Document& answer, const std::string& id) {
    const Document& next = at(answer, "next");
    if (next.is_null()) {
        return ended_text(answer, id);
    }
    if (true_at(next, "leaked")) {
        return fmt::format("The old key has leaked. Only trusted members get the new key {}.\n",
                           id);
    }
    const KeyUsers progress = users_of(answer, id);
    const std::size_t users = progress.users.size();
    const std::size_t all = users + progress.late.size() + progress.behind.size() +
                            progress.unable.size() + progress.missing.size();
    std::string text = fmt::format("{} of {} members use the new key {}.", users, all, id);
    const auto add = [&text](const std::vector<std::string>& names, const char* one,
                             const char* many) {
        if (!names.empty()) {
            text += fmt::format(" {} {}.", holders_text(names), names.size() == 1 ? one : many);
        }
    };
    std::string save_errors;
    for (const Document& fault : array_at(answer, "save_errors")) {
        save_errors += '\n' + printable(text_at(fault, "text"));
    }
    if (save_errors.empty()) {
        add(progress.late, "will have it soon", "will have it soon");
    }
    add(progress.behind, "must first retire an earlier key: run `memberctl keys retire` there",
        "must first retire an earlier key: run `memberctl keys retire` there");
    add(progress.unable, "can't take it: copy its file there",
        "can't take it: copy its file there");
    add(progress.missing, "is off, and gets it when it comes back within 7 days",
        "are off, and get it when they come back within 7 days");
    if (users == all) {
        add(texts_of(array_at(next, "unready")),
            "may know a member that lacks it: see `memberctl keys list` there",
            "may know members that lack it: see `memberctl keys list` there");
    }
    text +=
        save_errors +
        fmt::format(
            "\nThe rotation began at {}, and goes on by itself. `memberctl keys list` shows it.\n",
            printable(text_at(next, "since")));
    if (!progress.missing.empty()) {
        text += fmt::format("If it won't come back: memberctl forget {}\n",
                            shell_word(progress.missing.front()));
    }
    return text;
}

int run_keys_rotate(Session& session) {
    const bool has_leaked = session.options().keys.has_leaked;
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
    // wait_for_others() observes the effect on the other members.
    const Result<Document> begun = session.change("keys_rotate", arguments, Session::agent_itself);
    if (!begun) {
        return session.fail(begun.error());
    }
    const Document after = with_save_errors(session, wait_for_others(session, *begun, trusted));
    const std::string reminder =
        "If new machines join with the secret of `memberctl export`, export it again now.\n";
    if (!has_leaked) {
        return session.print(after, rotation_text(after, new_key(after)) + reminder);
    }
    const std::string id = new_key(*begun);
    const std::string failure = leak_failure(after, id, trusted);
    return failure.empty() ? session.print(after, leak_text(*before, id, trusted) + reminder)
                           : session.refuse(failure);
}

}  // namespace memberd::ctl

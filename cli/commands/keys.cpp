#include "cli/commands/keys.hpp"

#include <algorithm>
#include <functional>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/commands/keys_rotate.hpp"
#include "cli/commands/store_admin/certificates.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/keys/files/key_files.hpp"

namespace memberd::ctl {
namespace {

Result<Document> ask_keys(Session& session, std::string_view op) {
    return session.ask(op, Document::value_t::object);
}

// The folder of the agent's keys. Fails if the agent uses none.
Result<std::string> folder_of(const Document& answer) {
    std::string folder = text_at(answer, "directory");
    if (folder.empty()) {
        return Error{ErrorCode::NotFound,
                     "this agent uses no keys; start it with --keys DIR (see memberctl help keys)"};
    }
    return folder;
}

std::string goes_on_text(const Document& answer) {
    const std::string error = text_at(answer, "error");
    return "the agent goes on with the keys that it has" + (error.empty() ? "" : ": " + error);
}

// Makes the agent read its folder again after a change. If it refuses, `undo` takes the change
// back: else it would take effect at the next start.
int print_after_change(Session& session,
                       const std::string& sentence,
                       const Session::EffectCheck& check,
                       const std::function<Status()>& undo) {
    const Result<Document> answer = session.change("keys_reload", Document::object(), check);
    if (!answer) {
        // Without an answer, keep the changed key files: the agent may still carry out the reload.
        const bool is_undone = answer.error().code != ErrorCode::Unavailable && undo();
        return session.fail(
            is_undone ? Error{answer.error().code, answer.error().text + "; nothing has changed"}
                      : answer.error());
    }
    return session.print(*answer, sentence + '\n' + keys_text(*answer, session.console().look()));
}

std::string made_text(const std::string& folder, const std::string& id, bool is_first) {
    if (is_first) {
        const std::string use = folder == "/etc/memberd/keys"
                                    ? "run `memberctl setup`"
                                    : "start memberd there with\n--keys " + folder;
        return fmt::format(
            "Made key {} in {}.\n"
            "Copy that folder to all machines of the cluster, and {}. Any machine with this "
            "encryption key can join.\n",
            id, folder, use);
    }
    return fmt::format(
        "Made key {} in {}. It is accepted, but not used yet.\n"
        "`memberctl keys rotate` would have done all of this on all machines. In steps:\n"
        "  1. Copy {}/{}.key to all machines, and run there: systemctl reload memberd\n"
        "  2. Then run on each machine: memberctl keys use {}\n"
        "  3. When \"memberctl keys list\" shows that no member uses the old key, run on each\n"
        "     machine: memberctl keys retire OLD\n",
        id, folder, folder, id, id);
}

// Which of the living members accept the key: "all", "all but store-3" or "store-1".
std::string accepted_text(const Document& answer, const std::string& id) {
    std::vector<std::string> accepting;
    std::vector<std::string> others;
    for (const Document& member : array_at(answer, "members")) {
        const std::string state = text_at(member, "state");
        const std::vector<std::string> ids = texts_of(array_at(member, "accepts"));
        const bool uses = text_at(member, "key") == id;
        if (state == "left") {
            continue;
        }
        // Dead members are listed too, because they come back with their old keyring.
        const bool accepts = uses || std::ranges::contains(ids, id);
        (accepts ? accepting : others)
            .push_back(text_at(member, "name") + (accepts           ? ""
                                                  : state == "dead" ? " (dead)"
                                                  : ids.empty()     ? " (unknown)"
                                                                    : ""));
    }
    std::ranges::sort(accepting);
    std::ranges::sort(others);
    return others.empty()      ? "all"
           : accepting.empty() ? "nobody"
           : others.size() <= accepting.size()
               ? "all but " + fmt::format("{}", fmt::join(others, ", "))
               : fmt::format("{}", fmt::join(accepting, ", "));
}

}  // namespace

std::vector<std::string> users_of_key(const Document& answer, const std::string& id) {
    std::vector<std::string> users;
    for (const Document& member : array_at(answer, "members")) {
        if (text_at(member, "key") == id) {
            const std::string state = text_at(member, "state");
            const std::string name = text_at(member, "name");
            users.push_back(state == "alive" ? name : fmt::format("{} ({})", name, state));
        }
    }
    std::ranges::sort(users);
    return users;
}

std::string keys_text(const Document& answer, const Look& look) {
    const std::string in_use = text_at(answer, "in_use");
    const std::vector<std::string> accepted = texts_of(array_at(answer, "accepted"));
    std::set<std::string> ids(accepted.begin(), accepted.end());
    for (const Document& member : array_at(answer, "members")) {
        ids.insert(text_at(member, "key"));
    }
    Table table({{.title = "KEY", .width_min = 8},
                 {.title = "HERE", .width_min = 8},
                 {.title = "MEMBERS", .align = Align::Right, .width_min = 3},
                 {.title = "USED BY", .shrink_order = 1},
                 {.title = "ACCEPTED BY", .shrink_order = 2}});
    for (const std::string& id : ids) {
        const std::vector<std::string> users = users_of_key(answer, id);
        const bool is_accepted = std::ranges::contains(accepted, id);
        const bool is_foreign = !is_accepted && !in_use.empty();
        table.add({{id.empty() ? "none" : id},
                   {id == in_use ? "in use" : (is_accepted ? "accepted" : "unknown"),
                    is_foreign ? Style::Bad : Style::Plain},
                   {fmt::format("{}", users.size())},
                   {printable(fmt::format("{}", fmt::join(users, ", ")))},
                   {id.empty() ? "-" : printable(accepted_text(answer, id))}});
    }
    const std::string error = text_at(answer, "error");
    const Document& next = at(answer, "next");
    const std::string unconfirmed = retirement_text(answer);
    return table.render(look) + (unconfirmed.empty() ? "" : '\n' + unconfirmed) +
           (next.is_null() ? "" : '\n' + rotation_text(answer, text_at(next, "id"))) +
           (error.empty() ? ""
                          : '\n' +
                                wrapped("The agent can't use all files of keys, and goes on "
                                        "with the keys that it has: " +
                                            printable(error) + '.',
                                        0, look.columns) +
                                '\n');
}

int run_keys_generate(Session& session) {
    const std::string& folder = session.options().keys.directory;
    const Result<std::uint32_t> id = generate_key(folder);
    if (!id) {
        return session.refuse(id.error().text);
    }
    if (const Status made = store::make_authority(folder); !made) {
        return session.refuse(made.error().text);
    }
    const Result<UsableKeys> present = load_usable_keys(folder);
    if (!present) {
        return session.refuse(present.error().text);
    }
    const std::string text = key_id_text(*id);
    const bool is_first = present->keys.id_in_use() == *id;
    return session.print(Document{{"id", text}, {"directory", folder}, {"in_use", is_first}},
                         made_text(folder, text, is_first));
}

int run_keys_list(Session& session) {
    const Result<Document> answer = ask_keys(session, "keys");
    if (!answer) {
        return session.fail(answer.error());
    }
    const Document keys = with_save_errors(session, *answer);
    return session.print(keys, keys_text(keys, session.console().look()));
}

int run_keys_use(Session& session) {
    const Result<Document> answer = ask_keys(session, "keys");
    if (!answer) {
        return session.fail(answer.error());
    }
    const Result<std::string> folder = folder_of(*answer);
    if (!folder) {
        return session.refuse(folder.error().text);
    }
    const std::string& id = session.options().keys.key_id;
    if (const std::string next = text_at(at(*answer, "next"), "id"); !next.empty() && next != id) {
        return session.refuse(fmt::format(
            "the cluster changes to key {}, and each member follows: see `memberctl keys list`",
            next));
    }
    if (const Status used = use_key(*folder, parse_key_id(id).value_or(0)); !used) {
        return session.refuse(used.error().text);
    }
    const auto before = parse_key_id(text_at(*answer, "in_use"));
    return print_after_change(
        session, fmt::format("This machine uses key {} now.", id),
        [&id](const Document& now) {
            return text_at(now, "in_use") == id ? "" : goes_on_text(now);
        },
        [&] { return before ? use_key(*folder, *before) : Status(); });
}

int run_keys_retire(Session& session) {
    const Result<Document> answer = ask_keys(session, "keys");
    if (!answer) {
        return session.fail(answer.error());
    }
    const Result<std::string> folder = folder_of(*answer);
    if (!folder) {
        return session.refuse(folder.error().text);
    }
    const std::string& id = session.options().keys.key_id;
    std::vector<std::string> users = users_of_key(*answer, id);
    const Document& next = at(*answer, "next");
    if (users.empty() && text_at(next, "id") != id) {
        // Absent members may still use the key to be retired; only the agent's roster lists them.
        users = texts_of(array_at(next, "missing"));
    }
    if (!users.empty() && !session.options().keys.force) {
        return session.refuse(
            fmt::format("key {} is still used by {}; they could not come back (--force retires it "
                        "anyway)",
                        id, printable(enumeration(users))));
    }
    const Result<KeyFolder> files = read_key_folder(*folder);
    const auto before = files ? files->find(id + ".key") : KeyFolder::const_iterator();
    if (const Status retired = retire_key(*folder, parse_key_id(id).value_or(0)); !retired) {
        return session.refuse(retired.error().text);
    }
    return print_after_change(
        session, fmt::format("Key {} is not accepted here any more.", id),
        [&id](const Document& now) {
            const std::vector<std::string> accepted = texts_of(array_at(now, "accepted"));
            return !std::ranges::contains(accepted, id) ? "" : goes_on_text(now);
        },
        [&]() -> Status {
            return !files ? files.error()
                   : before == files->end()
                       ? Status()
                       : write_key_file(*folder + '/' + before->first, before->second);
        });
}

}  // namespace memberd::ctl

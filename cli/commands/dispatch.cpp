#include "cli/commands/dispatch.hpp"

#include <algorithm>

#include "cli/commands/info.hpp"
#include "cli/commands/status.hpp"
#include "cli/terminal/command_table.hpp"
#include "cli/terminal/help.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

// Corrects the letter case of member names in the options. For `why`, `ping` and `forget`, the
// agent does that.
Options with_known_spellings(Options options, Console& console) {
    std::vector<std::string*> names{&options.drain.member, &options.run.to};
    for (std::vector<std::string>* const list : {&options.run.lost, &options.ring.remove}) {
        for (std::string& name : *list) {
            names.push_back(&name);
        }
    }
    std::erase_if(names, [](const std::string* name) { return name->empty(); });
    if (names.empty()) {
        return options;
    }
    const auto members = Session(options, console).members_quietly();
    const auto known = members ? members->names() : std::vector<std::string>();
    for (std::string* const name : names) {
        *name = known_spelling(*name, known);
    }
    return options;
}

int run_command(Session& session) {
    if (session.options().command.empty()) {
        return run_status(session);
    }
    Options unused;
    RawValues unused_raw;
    const std::vector<CommandRow> table = command_table(unused, unused_raw);
    const auto row = std::ranges::find_if(table, [&session](const CommandRow& each) {
        return each.words == session.options().command;
    });
    if (row->basis != Basis::None && !session.is_json()) {
        const Result<Document> info = session.ask_quietly("info", Document::value_t::object);
        if (info) {
            warn_of_problem(session, *info);
        } else if (info.error().code == ErrorCode::Unavailable) {
            return session.fail(info.error());
        }
    }
    return row->run(session);
}

}  // namespace

int run(const std::vector<std::string>& arguments, Console& console) {
    const CommandLine line = parse_command_line(arguments);
    int exit_code = line.exit_code;
    if (!line.error.empty()) {
        console.print_error(line.error);
    } else if (!line.options) {
        const std::string text = fitted(line.text, console.look().columns);
        if (exit_code == kExitDone) {
            console.print(text);
        } else {
            console.print_advice(text);
        }
    } else {
        const Options options = with_known_spellings(*line.options, console);
        Session session(options, console);
        exit_code = run_command(session);
    }
    if (!console.write_error().empty()) {
        console.print_error("memberctl: stdout can't be written: " + console.write_error() + ".");
        return kExitNo;
    }
    return exit_code;
}

}  // namespace memberd::ctl

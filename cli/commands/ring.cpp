#include "cli/commands/ring.hpp"

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::ctl {
namespace {

// Keys are sent in several requests of about this size, well below the agent's limit for a message.
constexpr std::size_t kKeysBytesPerRequest = std::size_t{64} * 1024;

std::string share_or_dash(const Document& document, std::string_view key) {
    const auto share = number_at(document, key);
    return share ? share_text(*share) : "-";
}

std::string balance_text(const Document& document, std::string_view key) {
    const auto balance = number_at(document, key);
    return balance ? fmt::format("{:.3f}", std::clamp(*balance, 0.0, 1e6)) : "-";
}

// The largest first.
std::vector<const Document*> by_share(const Document& array) {
    std::multimap<double, const Document*, std::greater<>> sorted;
    for (const Document& element : array) {
        sorted.emplace(number_at(element, "share").value_or(0), &element);
    }
    std::vector<const Document*> result;
    result.reserve(sorted.size());
    for (const auto& [share, element] : sorted) {
        result.push_back(element);
    }
    return result;
}

std::string text_or(const std::string& text, std::string_view otherwise) {
    return text.empty() ? std::string(otherwise) : text;
}

// The keys of the command line. Replaces "-" by the keys from stdin.
Result<std::vector<std::string>> wanted_keys(const std::vector<std::string>& words) {
    std::vector<std::string> keys;
    for (const std::string& word : words) {
        if (word != "-") {
            keys.push_back(word);
            continue;
        }
        const Result<std::string> text = read_to_end(STDIN_FILENO, SIZE_MAX);
        if (!text) {
            return Error{ErrorCode::System, "stdin can't be read: " + text.error().text};
        }
        const std::vector<std::string> lines = keys_of_lines(*text);
        keys.append_range(lines);
    }
    return keys;
}

Result<Document> look_up(Session& session, const std::vector<std::string>& keys) {
    Document all = Document::array();
    std::size_t next = 0;
    while (next < keys.size()) {
        Document some = Document::array();
        std::size_t bytes = 0;
        do {
            bytes += keys[next].size();
            some.push_back(keys[next]);
            ++next;
        } while (next < keys.size() && bytes + keys[next].size() < kKeysBytesPerRequest &&
                 some.size() < 1000);
        Document arguments{{"keys", std::move(some)},
                           {"replicas", session.options().ring.replicas}};
        if (const std::string& service = session.options().ring.service; !service.empty()) {
            arguments["service"] = service;
        }
        Result<Document> answer = session.ask("ring_lookup", Document::value_t::array, arguments);
        if (!answer) {
            return answer;
        }
        for (Document& element : *answer) {
            all.push_back(std::move(element));
        }
    }
    return all;
}

}  // namespace

std::string ring_text(const Document& ring, const Look& look) {
    const auto agreement = number_at(ring, "agreement");
    const std::string digest = shortened(printable(text_at(ring, "digest")), 16);
    std::string text = fmt::format("digest {}, agreement ", text_or(digest, "-"));
    text += styled(share_or_dash(ring, "agreement"),
                   agreement && *agreement < 1 ? Style::Warning : Style::Good, look);
    text += fmt::format(", balance {}\n", balance_text(ring, "balance"));
    Table table({name_column(),
                 {"VNODES", Align::Right},
                 {"WEIGHT", Align::Right},
                 {"ZONE", Align::Left, 2, 6, ""},
                 {"SHARE", Align::Right}});
    for (const Document* const member : by_share(array_at(ring, "members"))) {
        const auto vnodes = count_at(*member, "vnodes");
        table.add({{text_at(*member, "name")},
                   {vnodes ? std::to_string(*vnodes) : "-"},
                   {weight_of(read_member(*member))},
                   {text_at(*member, "zone")},
                   {share_or_dash(*member, "share")}});
    }
    return text + (table.empty() ? "The ring is empty.\n" : table.render(look));
}

std::string lookup_text(const Document& lookup, const Look& look) {
    Table table({{"KEY", Align::Left, 1, 16},
                 {"HASH"},
                 {"OWNER", Align::Left, 2, 12},
                 {"PREFERENCE", Align::Left, 3, 20}});
    for (const Document& answer : lookup) {
        const std::string owner = text_at(answer, "owner");
        std::string preference;
        for (const std::string& name : texts_of(at(answer, "preference"))) {
            preference += (preference.empty() ? "" : ", ") + name;
        }
        table.add({{text_at(answer, "key")},
                   {text_at(answer, "hash")},
                   {text_or(owner, "nobody"), owner.empty() ? Style::Warning : Style::Plain},
                   {preference}});
    }
    return table.render(look);
}

std::string plan_text(const Document& plan, const Look& look) {
    std::string text =
        fmt::format("{} of the keys would move; balance {} before, {} after\n",
                    share_or_dash(plan, "moved_share"), balance_text(plan, "balance_before"),
                    balance_text(plan, "balance_after"));
    if (const double evened = number_at(plan, "evened_share").value_or(0.0); evened > 0) {
        text += fmt::format("{} of the keys would move within two minutes, to even out shares\n",
                            share_text(evened));
    }
    if (plan.contains("is_evened_share_left_out")) {
        text += "This ring is too large to predict what would move later, to even out shares\n";
    }
    Table table(
        {{"FROM", Align::Left, 1, 12}, {"TO", Align::Left, 1, 12}, {"SHARE", Align::Right}});
    for (const Document* const transfer : by_share(array_at(plan, "transfers"))) {
        table.add({{text_or(text_at(*transfer, "from"), "nobody")},
                   {text_or(text_at(*transfer, "to"), "nobody")},
                   {share_or_dash(*transfer, "share")}});
    }
    return text + (table.empty() ? std::string() : table.render(look));
}

std::vector<std::string> keys_of_lines(std::string_view text) {
    std::vector<std::string> keys;
    while (!text.empty()) {
        const std::size_t end = text.find_first_of("\r\n");
        const std::string_view line = text.substr(0, end);
        text.remove_prefix(end == std::string_view::npos ? text.size() : end + 1);
        if (!line.empty()) {
            keys.emplace_back(line);
        }
    }
    return keys;
}

int run_ring(Session& session) {
    const Result<Document> ring = session.ask("ring", Document::value_t::object);
    if (!ring) {
        return session.fail(ring.error());
    }
    session.print(*ring, ring_text(*ring, session.console().look()));
    return array_at(*ring, "members").empty() ? kExitNo : kExitDone;
}

int run_ring_lookup(Session& session) {
    const auto keys = wanted_keys(session.options().ring.keys);
    if (!keys) {
        return session.fail(keys.error());
    }
    const Result<Document> answers = look_up(session, *keys);
    if (!answers) {
        return session.fail(answers.error());
    }
    session.print(*answers, lookup_text(*answers, session.console().look()));
    const bool owned = std::ranges::all_of(
        *answers, [](const Document& answer) { return !text_at(answer, "owner").empty(); });
    return owned ? kExitDone : session.refuse("the ring is empty, so no key has an owner");
}

int run_ring_plan(Session& session) {
    Document add = Document::array();
    for (const PlannedMember& planned : session.options().ring.add) {
        Document member{{"name", planned.name}};
        if (planned.weight) {
            member["weight"] = *planned.weight;
        }
        if (planned.zone) {
            member["zone"] = *planned.zone;
        }
        add.push_back(std::move(member));
    }
    const Result<Document> plan =
        session.ask("ring_plan", Document::value_t::object,
                    {{"add", std::move(add)}, {"remove", session.options().ring.remove}});
    if (!plan) {
        return session.fail(plan.error());
    }
    return session.print(*plan, plan_text(*plan, session.console().look()));
}

}  // namespace memberd::ctl

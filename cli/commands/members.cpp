#include "cli/commands/members.hpp"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>
#include <vector>

#include "cli/commands/services.hpp"
#include "cli/commands/status.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "cli/terminal/format.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"

namespace memberd::ctl {
namespace {

// The position in the list: members that need attention have low numbers.
int rank_of(const MemberInfo& member) {
    if (member.state != MemberState::Alive) {
        return member.state == MemberState::Suspect ? 0 : member.state == MemberState::Dead ? 1 : 5;
    }
    return member.health == Health::Unhealthy || !member.cause.empty() ? 2
           : member.health == Health::Draining                         ? 3
                                                                       : 4;
}

Style style_of_health(Health health) {
    return health == Health::Unhealthy  ? Style::Bad
           : health == Health::Draining ? Style::Warning
                                        : Style::Plain;
}

std::string text_or_dash(const std::optional<double>& value, std::string (*text)(double)) {
    return value ? text(*value) : "-";
}

// What runs on a member: "web:8080 store:5432 (draining)", or "-".
Cell services_of(const MemberInfo& member) {
    std::vector<ListItem> items;
    items.reserve(member.services.size());
    for (const ServiceInstance& instance : member.services) {
        if (!member.is_on_ring() || instance.state == ServiceState::Ended ||
            instance.service == store::kSetupService) {
            continue;
        }
        const std::string_view state = to_string(instance.state);
        ListItem item{instance.service, badness_of_instance(state)};
        if (instance.port != 0) {
            item.text.append(":").append(std::to_string(instance.port));
        }
        if (instance.state != ServiceState::Ready) {
            item.text.append(" (").append(state).append(")");
        }
        items.push_back(std::move(item));
    }
    return items.empty() ? Cell{"-"} : list_cell(std::move(items));
}

constexpr std::size_t kAddressMax = 47;  // the longest IPv6 address, with its port

// What the cells of one member are made from.
struct MemberRow {
    const MemberInfo& member;
    const Versions& versions;
    WallTime now;
    bool is_own = false;  // the member of the agent that has answered
};

struct MemberColumn {
    Column layout;
    Cell (*cell_of)(const MemberRow&);
};

Cell time_in_state(const MemberRow& row) {
    const auto since = parse_time(row.member.since);
    return {since ? duration_text(row.now - *since) : "-"};
}

// For the agent's own member, `restarts` counts returns, which would look like crashes here.
Cell restart_count(const MemberRow& row) {
    return {std::to_string(row.is_own ? 0 : row.member.restarts)};
}

Cell version_or_unknown(const MemberRow& row) {
    const auto found = row.versions.find(row.member.name);
    const std::string_view version =
        found == row.versions.end() ? "" : local::text_in(found->second).value_or("");
    return {std::string(version.empty() ? "unknown" : version)};
}

// Without --wide, the table shows the address only if no member has services.
std::vector<MemberColumn> member_columns(const std::vector<const MemberInfo*>& shown,
                                         bool is_wide) {
    const bool has_services = std::ranges::any_of(
        shown, [](const MemberInfo* each) { return services_of(*each).text != "-"; });
    return {
        {name_column(), [](const MemberRow& row) { return Cell{row.member.name}; }},
        {{.title = "STATE", .whole_up_to = 7},
         [](const MemberRow& row) {
             const std::string state(to_string(row.member.state));
             return Cell{state, style_of(state)};
         }},
        {{"FOR", Align::Left, 0, 6}, time_in_state},
        {{"SERVICES", Align::Left, 2, 12, "-"},
         [](const MemberRow& row) { return services_of(row.member); }},
        {{.title = "ADDRESS", .is_hidden = has_services && !is_wide, .whole_up_to = kAddressMax},
         [](const MemberRow& row) { return Cell{row.member.address}; }},
        {{"ZONE", Align::Left, 2, 6, ""},
         [](const MemberRow& row) { return Cell{row.member.zone}; }},
        {{"EPHEMERAL", Align::Left, 0, 4, ""},
         [](const MemberRow& row) { return Cell{ephemeral_time_text(row.member)}; }},
        {{"HEALTH", Align::Left, 0, 4, "ready"},
         [](const MemberRow& row) {
             return Cell{std::string(to_string(row.member.health)),
                         style_of_health(row.member.health)};
         }},
        {{"RESTARTS", Align::Left, 0, 4, "0"}, restart_count},
        {{"CAUSE", Align::Left, 1, 10, ""},
         [](const MemberRow& row) { return Cell{row.member.cause}; }},
        {{"WEIGHT", Align::Right, 0, 4, std::nullopt, !is_wide},
         [](const MemberRow& row) { return Cell{weight_of(row.member)}; }},
        {{"PHI", Align::Right, 0, 4, std::nullopt, !is_wide},
         [](const MemberRow& row) { return Cell{text_or_dash(row.member.phi, phi_text)}; }},
        {{"RTT", Align::Right, 0, 4, std::nullopt, !is_wide},
         [](const MemberRow& row) {
             return Cell{text_or_dash(row.member.rtt_ms, round_trip_text)};
         }},
        {{"VERSION", Align::Left, 0, 4, std::nullopt, !is_wide}, version_or_unknown},
        {{"TAGS", Align::Left, 3, 6, std::nullopt, !is_wide},
         [](const MemberRow& row) { return Cell{tags_text(row.member.tags)}; }},
    };
}

Table empty_table(const std::vector<MemberColumn>& columns) {
    std::vector<Column> layouts(columns.size());
    std::ranges::transform(columns, layouts.begin(),
                           [](const MemberColumn& column) { return column.layout; });
    return Table(std::move(layouts));
}

std::vector<const MemberInfo*> sorted(const MemberList& members, const Options& options) {
    std::vector<std::pair<int, const MemberInfo*>> ranked;
    for (const MemberInfo* const member : asked_for(members, options)) {
        ranked.emplace_back(rank_of(*member), member);
    }
    std::ranges::stable_sort(ranked, [](const auto& a, const auto& b) {
        return a.first != b.first ? a.first < b.first : a.second->name < b.second->name;
    });
    std::vector<const MemberInfo*> shown(ranked.size());
    std::ranges::transform(ranked, shown.begin(), [](const auto& each) { return each.second; });
    return shown;
}

}  // namespace

Style style_of(const std::string& state) {
    return state == "dead"      ? Style::Bad
           : state == "suspect" ? Style::Warning
           : state == "alive"   ? Style::Good
           : state == "left"    ? Style::Faint
                                : Style::Plain;
}

std::string place_of(const MemberInfo& member) {
    return member.address + (member.zone.empty() ? "" : ", zone " + member.zone);
}

bool is_asked_for(const MemberInfo& member, const Options& options) {
    const auto& states = options.members.states;
    if (!states.empty() && !std::ranges::contains(states, to_string(member.state))) {
        return false;
    }
    if (options.members.zone && member.zone != *options.members.zone) {
        return false;
    }
    return std::ranges::all_of(options.members.tags, [&member](const Tag& tag) {
        return member.tags.contains(tag.first) && member.tags.at(tag.first) == tag.second;
    });
}

std::vector<const MemberInfo*> asked_for(const MemberList& members, const Options& options) {
    std::vector<const MemberInfo*> result;
    for (const MemberInfo& member : members) {
        if (is_asked_for(member, options)) {
            result.push_back(&member);
        }
    }
    return result;
}

std::string members_json(const MemberList& members,
                         const Options& options,
                         const Versions& versions) {
    JsonArray array(options.members.watch ? JsonArray::Layout::Line : JsonArray::Layout::Pretty);
    for (const MemberInfo* const member : asked_for(members, options)) {
        Document details = extensible_document(members.sent(*member));
        if (options.members.wide) {
            const auto version = versions.find(member->name);
            details["version"] = version == versions.end() ? Document() : version->second;
        }
        array.add(std::move(details));
    }
    return array.finish();
}

std::string members_text(const MemberList& members,
                         const Options& options,
                         WallTime now,
                         const Look& look,
                         const Document& status,
                         const Versions& versions) {
    const std::vector<const MemberInfo*> shown = sorted(members, options);
    const std::vector<MemberColumn> columns = member_columns(shown, options.members.wide);
    Table table = empty_table(columns);
    const std::string agent = text_at(at(members.rest(), "info"), "name");
    for (const MemberInfo* const member : shown) {
        const MemberRow row{*member, versions, now, member->name == agent};
        std::vector<Cell> cells(columns.size());
        std::ranges::transform(columns, cells.begin(), [&row](const MemberColumn& column) {
            return column.layout.is_hidden ? Cell() : column.cell_of(row);
        });
        table.add(std::move(cells));
    }
    const std::string headline = headline_text(status, look);
    return headline + (headline.empty() ? "" : "\n") +
           (table.empty() ? "No member is like that.\n"
                          : table.render({look.colour, options.members.wide ? kColumnsUnlimited
                                                                            : look.columns}));
}

Result<Versions> ask_for_versions(Session& session) {
    Versions versions;
    if (!session.options().members.wide) {
        return versions;
    }
    const Result<Document> known = session.ask_quietly("versions", Document::value_t::array);
    if (!known) {
        return known.error();
    }
    for (const Document& member : *known) {
        versions[text_at(member, "name")] = at(member, "version");
    }
    return versions;
}

Result<MemberList> ask_for_members(Session& session) {
    if (session.is_json()) {
        return session.listed_overview({{"omit", Document::array({"status"})}});
    }
    const Document unused{"id",
                          "generation",
                          "incarnation",
                          "link",
                          "services.number",
                          "services.name",
                          "services.address",
                          "services.host",
                          "services.weight",
                          "services.hold_s",
                          "services.reason",
                          "services.problem",
                          "services.tags",
                          "services.request_weight"};
    return session.listed_overview({{"omit", unused}, {"detail", 0}});
}

int run_members(Session& session) {
    const Result<MemberList> members = ask_for_members(session);
    if (!members) {
        return session.fail(members.error());
    }
    if (session.options().format == Format::Names) {
        std::string names;
        for (const MemberInfo* const member : asked_for(*members, session.options())) {
            names += printable(member->name) + '\n';
        }
        return session.print({}, names);
    }
    const Result<Versions> versions = ask_for_versions(session);
    if (!versions) {
        return session.fail(versions.error());
    }
    if (session.is_json()) {
        session.console().print(members_json(*members, session.options(), *versions));
        return kExitDone;
    }
    const Document status = at(members->rest(), "status");
    const int code = session.print({}, members_text(*members, session.options(), os_wall_time(),
                                                    session.console().look(), status, *versions));
    if (session.options().members.is_called_status && !read_status(status).faults.empty()) {
        session.console().print_error(
            "memberctl: `status` exits with 0 despite faults; a monitor should run `memberctl` "
            "alone.");
    }
    return code;
}

}  // namespace memberd::ctl

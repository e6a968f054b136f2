#include "cli/commands/services.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/checks.hpp"
#include "cli/commands/history_query.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/service_document.hpp"
#include "membership/view/service_share.hpp"

namespace memberd::ctl {
namespace {

constexpr int kHistorySeconds = 3600;

// What the table of all services says about one of them.
struct ServiceRow {
    std::map<std::string, std::size_t> by_state;
    std::set<std::string> gone;  // names of instances
    std::vector<ListItem> places;
};

std::string place_of_instance(const ShownInstance& shown) {
    const std::uint64_t port = shown.instance->port;
    return port == 0 ? shown.member->name : fmt::format("{}:{}", shown.member->name, port);
}

// Passes the JSON of each instance to `take`. See instances_of().
void for_each_document(const MemberList& members,
                       const std::vector<ShownInstance>& instances,
                       const auto& take) {
    std::map<const MemberInfo*, std::vector<local::PackedValue>> sent;
    for (const ShownInstance& shown : instances) {
        const MemberInfo& member = *shown.member;
        auto& of_member = sent[&member];
        if (of_member.empty()) {
            of_member = members.sent_instances(member);
        }
        const auto index = static_cast<std::size_t>(shown.instance - member.services.data());
        Document result = extensible_document(of_member.at(index));
        result["member"] = member.name;
        result["member_state"] = to_string(member.state);
        result["zone"] = member.zone;
        result["link"] = member.has_broken_link ? "broken" : "";
        if (shown.is_unreached) {
            result["state"] = to_string(shown.state());
            result["reason"] = shown.reason();
        }
        take(std::move(result));
    }
}

std::string instances_json(const MemberList& members, const std::vector<ShownInstance>& instances) {
    JsonArray array;
    for_each_document(members, instances, [&array](Document each) { array.add(std::move(each)); });
    return array.finish();
}

std::string state_word(const ShownInstance& shown) {
    return std::string(shown.is_unreached ? "unreached" : to_string(shown.instance->state));
}

// Finds the instances that have ended, one by one or with their member. The event of a death
// doesn't list what the member offered, so earlier events have to tell.
void add_gone(const ShownEvents& history, std::map<std::string, ServiceRow>& rows) {
    std::map<std::string, const MemberInfo*> latest;  // by name
    for (const ShownEvent& event : history) {
        const MemberInfo& member = event.subject();
        const MemberInfo* const known = std::exchange(latest[member.name], &member);
        if (event.instance && event.service_change == ServiceChange::Ended) {
            rows[event.instance->service].gone.insert(instance_name(member.name, *event.instance));
        } else if (known != nullptr &&
                   (event.type == EventType::Dead || event.type == EventType::Left)) {
            for (const ServiceInstance& instance : known->services) {
                rows[instance.service].gone.insert(instance_name(member.name, instance));
            }
        }
    }
}

Style style_of_instance(const std::string& state) {
    return state == "ready"       ? Style::Good
           : state == "draining"  ? Style::Warning
           : state == "unreached" ? Style::Warning
           : state == "unhealthy" ? Style::Bad
                                  : Style::Faint;
}

}  // namespace

Document instances_of(const MemberList& members, const std::string& service) {
    Document all = Document::array();
    for_each_document(members, shown_instances(members, service),
                      [&all](Document each) { all.push_back(std::move(each)); });
    return all;
}

std::string reason_of_instance(const std::string& reason, const std::string& problem) {
    return reason + (reason.empty() || problem.empty() ? "" : "; ") + problem;
}

std::string failed_start_of(const ServiceInstance& instance) {
    // An instance reports a failed start in `reason`, or in `problem` while maintenance drains it.
    for (const std::string& text : {instance.reason, instance.problem}) {
        if (reason_code(ReasonField::Instance, text) == ReasonCode::DoesNotRun) {
            return std::string(without_wording(ReasonCode::DoesNotRun, text));
        }
    }
    return "";
}

std::vector<std::string> failed_starts(const MemberList& members, const std::string& service) {
    std::vector<std::string> result;
    for (const ShownInstance& shown : shown_instances(members, service)) {
        if (const std::string why = failed_start_of(*shown.instance); !why.empty()) {
            result.push_back(fmt::format("{} doesn't run on {}: {}", shown.instance->service,
                                         shown.member->name, why));
        }
    }
    return result;
}

std::vector<std::string> ask_for_failed_starts(Session& session, const std::string& service) {
    const Result<MemberList> members = session.members_with(service);
    return members ? failed_starts(*members, service) : std::vector<std::string>();
}

int badness_of_instance(std::string_view state) {
    return state == "ready" ? 0 : state == "draining" ? 1 : 2;
}

std::string services_text(const std::vector<ShownInstance>& instances,
                          const std::optional<ShownEvents>& history,
                          const Look& look) {
    std::map<std::string, ServiceRow> rows;
    if (history) {
        add_gone(*history, rows);
    }
    for (const ShownInstance& shown : instances) {
        ServiceRow& row = rows[shown.instance->service];
        const std::string state = state_word(shown);
        row.gone.erase(shown.name);
        if (state == "ended") {
            row.gone.insert(shown.name);
            continue;
        }
        ++row.by_state[state];
        row.places.push_back({place_of_instance(shown), badness_of_instance(state)});
    }
    rows.erase(store::kSetupService);
    if (rows.empty()) {
        return "No service is registered.\n";
    }
    Table table({{"SERVICE", Align::Left, 1, 8},
                 {"READY"},
                 {"DRAINING"},
                 {"UNHEALTHY", Align::Left, 0, 4, "0"},
                 {"UNREACHED", Align::Left, 0, 4, "0"},
                 {"GONE (1 h)", Align::Left, 0, 4, std::nullopt, !history},
                 {"INSTANCES", Align::Left, 2, 12}});
    for (auto& [service, row] : rows) {
        table.add({{service},
                   {std::to_string(row.by_state["ready"]),
                    row.by_state["ready"] == 0 ? Style::Bad : Style::Plain},
                   {std::to_string(row.by_state["draining"])},
                   {std::to_string(row.by_state["unhealthy"])},
                   {std::to_string(row.by_state["unreached"])},
                   {std::to_string(row.gone.size())},
                   list_cell(std::move(row.places))});
    }
    return table.render(look);
}

std::string instances_text(const std::vector<ShownInstance>& instances,
                           const Look& look,
                           const std::vector<OwnWait>& waits) {
    Table table({name_column(),
                 {"STATE"},
                 {"ADDRESS", Align::Left, 1, 15},
                 {"ZONE", Align::Left, 2, 6, ""},
                 {"WEIGHT", Align::Left, 0, 4, "1"},
                 {"MEMBER", Align::Left, 0, 4, "alive"},
                 {"REASON", Align::Left, 3, 6, ""},
                 {"TAGS", Align::Left, 3, 6, ""}});
    for (const ShownInstance& shown : instances) {
        const MemberInfo& member = *shown.member;
        const ServiceInstance& instance = *shown.instance;
        table.add({{shown.name},
                   {state_word(shown), style_of_instance(state_word(shown))},
                   {service_address(member.address, instance)},
                   {member.zone},
                   {weight_of(instance)},
                   {std::string(to_string(member.state)),
                    member.state == MemberState::Alive ? Style::Plain : Style::Warning},
                   {reason_of_instance(shown.reason(), instance.problem)},
                   {tags_text({instance.tags.begin(), instance.tags.end()})}});
    }
    for (const OwnWait& wait : waits) {
        table.add({{wait.name},
                   {wait.state, Style::Faint},
                   {""},
                   {""},
                   {"1"},
                   {"alive"},
                   {wait.reason},
                   {""}});
    }
    return table.render(look);
}

namespace {

// For --share: keeps only the instances that the ring of `among` assigns to this machine.
Status keep_share(const MemberList& members,
                  const std::string& member,
                  const std::string& among,
                  std::vector<ShownInstance>& instances) {
    const ServiceShare share(View(0, 0, "", members.by_name()), among, member);
    if (!share.is_there()) {
        return Error{ErrorCode::NotFound, fmt::format("{} has no instance of {}", member, among)};
    }
    std::erase_if(instances,
                  [&share](const ShownInstance& shown) { return !share.has(shown.name); });
    return {};
}

std::vector<OwnWait> own_waits(const std::string& service, const std::string& member) {
    std::vector<OwnWait> waits;
    for (const units::WaitNote& note : units::wait_notes()) {
        if (note.service == service && !note.reason.empty()) {
            waits.push_back(
                {member + '/' + note.name, note.is_stopped() ? "stopped" : "waits", note.reason});
        }
    }
    return waits;
}

// Why the service has no instance, if the agents know: ": its unit has failed on ash", for example.
std::string cause_of_absence(const std::string& service, const Document& status) {
    for (const Fault& fault : read_status(status).faults) {
        const std::string& title = fault.title;
        const std::string& text = fault.text;
        if (fault.service == service && text.starts_with(title + ": ")) {
            return text.substr(title.size(), text.find_last_not_of('.') + 1 - title.size());
        }
    }
    return "";
}

Document parts_for_services(const Session& session) {
    const Options& options = session.options();
    if (!options.services.share.empty()) {
        return {{"detail", 0}};
    }
    if (!options.services.service.empty()) {
        return {{"detail", 0}, {"service", options.services.service}};
    }
    const Document not_in_table{"status",
                                "tags",
                                "id",
                                "address",
                                "since",
                                "services.name",
                                "services.address",
                                "services.host",
                                "services.weight",
                                "services.hold_s",
                                "services.reason",
                                "services.problem",
                                "services.tags",
                                "services.request_weight"};
    return {{"omit", session.is_json() ? Document::array({"status"}) : not_in_table}};
}

}  // namespace

int run_services(Session& session) {
    const std::string& service = session.options().services.service;
    std::optional<ShownEvents> history;
    if (service.empty() && !session.is_json()) {
        auto past = ask_for_history(session, {{"since_s", kHistorySeconds}});
        if (!past) {
            return session.fail(past.error());
        }
        history = std::move(past->events);
    }
    const Result<MemberList> members = session.listed_overview(parts_for_services(session));
    if (!members) {
        return session.fail(members.error());
    }
    const Document overview = members->rest();
    warn_of_problem(session, at(overview, "info"));
    const std::string self = text_at(at(overview, "info"), "name");
    std::vector<ShownInstance> listed = shown_instances(*members, service);
    const bool has_any_instance = !listed.empty();
    if (!session.options().services.share.empty()) {
        const Status is_kept = keep_share(*members, self, session.options().services.share, listed);
        if (!is_kept) {
            return session.fail(is_kept.error());
        }
    }
    const Look& look = session.console().look();
    const bool is_share_empty = has_any_instance && listed.empty();
    if (service.empty()) {
        session.console().print(session.is_json() ? instances_json(*members, listed)
                                : is_share_empty  ? "This machine's share has no instance.\n"
                                                  : services_text(listed, history, look));
        return kExitDone;
    }
    // JSON lists only running instances.
    const std::vector<OwnWait> waits = own_waits(service, self);
    if (listed.empty() && waits.empty() && !session.is_json()) {
        return session.refuse(is_share_empty
                                  ? "this machine's share has no instance of " + service
                                  : fmt::format("no member runs an instance of {}{}", service,
                                                cause_of_absence(service, at(overview, "status"))));
    }
    session.console().print(session.is_json()
                                ? instances_json(*members, listed)
                                : instances_text(listed, look, waits) +
                                      check_output_text(session, service, self, listed));
    const bool runs = std::ranges::any_of(listed, [](const ShownInstance& shown) {
        return failed_start_of(*shown.instance).empty();
    });
    return runs ? kExitDone : kExitNo;
}

}  // namespace memberd::ctl

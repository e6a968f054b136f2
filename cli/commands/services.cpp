#include "cli/commands/services.hpp"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/checks.hpp"
#include "cli/commands/history_query.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "cli/commands/typed_event.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/local_api/reason_codes.hpp"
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

// Why this machine sends the instance no requests, although other machines do. Empty: no reason.
std::string unreached_reason(const Document& instance) {
    return text_at(instance, "link") == "broken"
               ? text_at(instance, "member") + " answers others, but not this machine"
           : true_at(instance, "rests") ? "requests from this machine fail"
                                        : "";
}

// Shows instances that this machine can't reach as draining, so that programs that read the list
// send them no requests. The instances retain their keys.
Document with_member(const ShownInstance& shown) {
    Document result = shown.instance->whole.document();
    result["member"] = shown.member->name;
    result["member_state"] = shown.member->state;
    result["zone"] = shown.member->zone;
    result["link"] = shown.member->link;
    if (shown.is_unreached) {
        result["state"] = "draining";
        result["reason"] = unreached_reason(result);
    }
    return result;
}

Document instance_documents(const std::vector<ShownInstance>& instances) {
    Document result = Document::array();
    for (const ShownInstance& shown : instances) {
        result.push_back(with_member(shown));
    }
    return result;
}

std::string instances_json(const std::vector<ShownInstance>& instances) {
    JsonArray array;
    for (const ShownInstance& shown : instances) {
        array.add(with_member(shown));
    }
    return array.finish();
}

bool is_unreached(const Document& instance) {
    const std::string reason = unreached_reason(instance);
    return text_at(instance, "state") == "draining" && !reason.empty() &&
           text_at(instance, "reason") == reason;
}

// Finds the instances that have ended, one by one or with their member. The event of a death
// doesn't list what the member offered, so earlier events have to tell.
void add_gone(const TypedEvents& history, std::map<std::string, ServiceRow>& rows) {
    using Type = TypedEvent::Type;
    std::map<std::string, const Document*> offered;  // by member
    for (const TypedEvent& event : history) {
        const Document*& known = offered[event.member_name];
        if (event.type == Type::Service && event.change == ServiceChange::Ended) {
            rows[event.instance.service].gone.insert(event.instance.name);
        } else if (known != nullptr && (event.type == Type::Dead || event.type == Type::Left)) {
            for (const Document& instance : *known) {
                rows[text_at(instance, "service")].gone.insert(text_at(instance, "name"));
            }
        }
        known = &array_at(*event.member, "services");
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
    return instance_documents(shown_instances(members, service));
}

std::string reason_of_instance(const Document& instance) {
    const std::string problem = text_at(instance, "problem");
    const std::string reason = text_at(instance, "reason");
    return reason + (reason.empty() || problem.empty() ? "" : "; ") + problem;
}

std::string failed_start_of(const Document& instance) {
    // An instance reports a failed start in `reason`, or in `problem` while maintenance drains it.
    for (const char* const key : {"reason", "problem"}) {
        if (const std::string text = text_at(instance, key);
            reason_code(ReasonField::Instance, text) == ReasonCode::DoesNotRun) {
            return std::string(without_wording(ReasonCode::DoesNotRun, text));
        }
    }
    return "";
}

std::vector<std::string> failed_starts(const Document& members, const std::string& service) {
    std::vector<std::string> result;
    for (const Document& instance : instances_of(members, service)) {
        if (const std::string why = failed_start_of(instance); !why.empty()) {
            result.push_back(fmt::format("{} doesn't run on {}: {}", text_at(instance, "service"),
                                         text_at(instance, "member"), why));
        }
    }
    return result;
}

std::vector<std::string> ask_for_failed_starts(Session& session, const std::string& service) {
    const Result<Document> members = session.members_with(service);
    return members ? failed_starts(*members, service) : std::vector<std::string>();
}

int badness_of_instance(const std::string& state) {
    return state == "ready" ? 0 : state == "draining" ? 1 : 2;
}

std::string services_text(const std::vector<ShownInstance>& instances,
                          const Document& history,
                          const Look& look) {
    std::map<std::string, ServiceRow> rows;
    add_gone(read_events(history), rows);
    for (const ShownInstance& shown : instances) {
        ServiceRow& row = rows[shown.instance->service];
        const std::string state = shown.is_unreached ? "unreached" : shown.instance->state;
        row.gone.erase(shown.instance->name);
        if (state == "ended") {
            row.gone.insert(shown.instance->name);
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
                 {"GONE (1 h)", Align::Left, 0, 4, std::nullopt, !history.is_array()},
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

std::string instances_text(const Document& instances, const Look& look) {
    Table table({name_column(),
                 {"STATE"},
                 {"ADDRESS", Align::Left, 1, 15},
                 {"ZONE", Align::Left, 2, 6, ""},
                 {"WEIGHT", Align::Left, 0, 4, "1"},
                 {"MEMBER", Align::Left, 0, 4, "alive"},
                 {"REASON", Align::Left, 3, 6, ""},
                 {"TAGS", Align::Left, 3, 6, ""}});
    for (const Document& instance : instances) {
        const std::string state = is_unreached(instance) ? "unreached" : text_at(instance, "state");
        const std::string member_state = text_at(instance, "member_state");
        table.add({{text_at(instance, "name")},
                   {state, style_of_instance(state)},
                   {text_at(instance, "address")},
                   {text_at(instance, "zone")},
                   {weight_of(instance)},
                   {member_state, member_state == "alive" ? Style::Plain : Style::Warning},
                   {reason_of_instance(instance)},
                   {tags_text(at(instance, "tags"))}});
    }
    return table.render(look);
}

namespace {

// For --share: keeps only the instances that the ring of `among` assigns to this machine.
Status keep_share(const Document& overview,
                  const std::string& among,
                  std::vector<ShownInstance>& instances) {
    const Result<View> view = view_from_snapshot(overview);
    if (!view) {
        return view.error();
    }
    const std::string member = text_at(at(overview, "info"), "name");
    const ServiceShare share(*view, among, member);
    if (!share.is_there()) {
        return Error{ErrorCode::NotFound, fmt::format("{} has no instance of {}", member, among)};
    }
    std::erase_if(instances, [&share](const ShownInstance& shown) {
        return !share.has(shown.instance->name);
    });
    return {};
}

// Adds a table row that says why the service doesn't run here. JSON lists only running instances.
void add_own_wait(const std::string& service, const std::string& member, Document& instances) {
    for (const units::WaitNote& note : units::wait_notes()) {
        if (note.service == service && !note.reason.empty()) {
            instances.push_back({{"name", member + '/' + note.name},
                                 {"state", note.is_stopped() ? "stopped" : "waits"},
                                 {"member_state", "alive"},
                                 {"weight", 1},
                                 {"reason", note.reason}});
        }
    }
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
                                "services.number",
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
    Document history;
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
    std::vector<ShownInstance> listed = shown_instances(*members, service);
    const bool has_any_instance = !listed.empty();
    if (!session.options().services.share.empty()) {
        const Status is_kept =
            keep_share(members->document(), session.options().services.share, listed);
        if (!is_kept) {
            return session.fail(is_kept.error());
        }
    }
    const Look& look = session.console().look();
    const bool is_share_empty = has_any_instance && listed.empty();
    if (service.empty()) {
        session.console().print(session.is_json() ? instances_json(listed)
                                : is_share_empty  ? "This machine's share has no instance.\n"
                                                  : services_text(listed, history, look));
        return kExitDone;
    }
    const Document instances = instance_documents(listed);
    Document shown = instances;
    const std::string self = text_at(at(overview, "info"), "name");
    add_own_wait(service, self, shown);
    if (shown.empty() && !session.is_json()) {
        return session.refuse(is_share_empty
                                  ? "this machine's share has no instance of " + service
                                  : fmt::format("no member runs an instance of {}{}", service,
                                                cause_of_absence(service, at(overview, "status"))));
    }
    session.print(
        instances,
        instances_text(shown, look) +
            (session.is_json() ? "" : check_output_text(session, service, self, instances)));
    const bool runs = std::any_of(instances.begin(), instances.end(), [](const Document& instance) {
        return failed_start_of(instance).empty();
    });
    return runs ? kExitDone : kExitNo;
}

}  // namespace memberd::ctl

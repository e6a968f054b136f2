#include "membership/agent/api/requests.hpp"

#include <algorithm>
#include <cstdint>
#include <string>
#include <unistd.h>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/endpoint.hpp"
#include "membership/agent/state/documents.hpp"
#include "membership/config/words.hpp"
#include "membership/document.hpp"
#include "membership/local_protocol.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/member/core/forget_member.hpp"

namespace memberd {
namespace {

// How many requests may wait for the initial sync. All programs of a machine ask for a snapshot
// after a restart. Requests with arguments can be large, and any user can send them.
constexpr std::size_t kAfterSyncMax = 16'384;
constexpr std::size_t kAfterSyncWithArgumentsMax = 64;

using Serve = std::function<void(const Requester&, const local::Request&)>;

bool is_owner(const Requester& requester) {
    const std::uint32_t user = requester.user.value_or(geteuid());
    return user == 0 || user == geteuid();
}

template <typename Part>
Serve by(Part& part, void (Part::*serve)(const Requester&, const local::Request&)) {
    return [&part, serve](const Requester& requester, const local::Request& request) {
        (part.*serve)(requester, request);
    };
}

// Answers a request without arguments.
Serve with(AgentCore& core, std::function<Document()> document) {
    return [&core, document = std::move(document)](const Requester& requester,
                                                   const local::Request& request) {
        if (Arguments arguments(request.arguments); core.replies.accept(requester, arguments)) {
            core.replies.reply(requester, document());
        }
    };
}

// A check's command or URL may hold a password, and its output may repeat it. Every user may ask
// for `checks`, so the agent decides what each one sees of the reports.
enum class Audience : std::uint8_t {
    Owner,  // root and the agent's own user, who can read every service file
    Others
};

// True if a health check's name is only its kind and perhaps HOST:PORT, and so holds no secret.
bool has_harmless_name(const Document& check) {
    const std::string name = text_at(check, "name");
    const std::size_t space = name.find(' ');
    const std::string kind = name.substr(0, space);
    const std::string target = space == std::string::npos ? "" : name.substr(space + 1);
    const bool is_address =
        !target.contains(' ') && split_host_port(target.substr(0, target.find('/'))).has_value();
    return check.contains("reported") ||
           ((kind == "tcp" || kind == "grpc") && (target.empty() || is_address));
}

// The health check results that a user may see (LOCAL_API.md section 5). Root and the agent's user
// get each `private_reason` as `reason`. Other users don't, nor a `name` that is a command, a URL
// or a path, because these may hold passwords.
Document checks_for(Audience audience, Document reports) {
    for (Document& report : reports) {
        // Any local program can send a report of its health checks, so don't trust its structure.
        const auto checks = report.find("checks");
        if (checks == report.end() || !checks->is_array()) {
            continue;
        }
        for (Document& check : *checks) {
            if (!check.is_object()) {
                continue;
            }
            if (audience == Audience::Owner && check.contains("private_reason")) {
                check["reason"] = text_at(check, "private_reason");
            } else if (audience == Audience::Others && !has_harmless_name(check)) {
                check["name"] = "(shown to root)";
            }
            check.erase("private_reason");
        }
    }
    return reports;
}

// A supervisor must not trust the results that a stalled helper has reported before.
Document marked_if_stalled(Document reports, const CheckHelper& helper) {
    for (Document& report : reports) {
        if (text_at(report, "source").ends_with(".toml") && helper.is_stalled()) {
            report["stalled"] = true;
        }
    }
    return reports;
}

}  // namespace

Requests::Requests(AgentCore& core, std::shared_ptr<Inbox> inbox, const Parts& parts)
    : core_(core),
      member_(parts.member),
      initial_sync_(parts.initial_sync),
      long_requests_(core, std::move(inbox), parts.info, parts.losses),
      pings_(core),
      whys_(core, long_requests_),
      answers_(core),
      failover_(core, os_now),
      rotation_(parts.rotation),
      status_(parts.status),
      announce_(parts.announce),
      ops_{
          {"info", {Who::Reader, with(core, parts.info), When::AtOnce}},
          {"version", {Who::Reader, with(core, version_document), When::AtOnce}},
          {"overview", {Who::Reader, by(long_requests_, &LongRequests::serve)}},
          {"members", {Who::Reader, by(long_requests_, &LongRequests::serve)}},
          {"snapshot", {Who::Reader, by(long_requests_, &LongRequests::serve)}},
          {"ring", {Who::Reader, by(long_requests_, &LongRequests::serve)}},
          {"ring_lookup", {Who::Reader, by(long_requests_, &LongRequests::serve)}},
          {"ring_plan", {Who::Reader, by(long_requests_, &LongRequests::serve)}},
          {"why", {Who::Reader, by(whys_, &WhyRequests::serve)}},
          {"history", {Who::Reader, by(parts.feed, &EventFeed::serve_history), When::AtOnce}},
          {"checks",
           {Who::Reader,
            [&core, &services = parts.services](const auto& requester, const auto& request) {
                with(core, [&] {
                    return checks_for(is_owner(requester) ? Audience::Owner : Audience::Others,
                                      marked_if_stalled(services.reports(), *services.files()));
                })(requester, request);
            },
            When::AtOnce}},
          {"keys", {Who::Reader, by(parts.keys, &KeysInUse::serve)}},
          {"promises",
           {Who::Reader, by(failover_, &LeaseRequests::serve_extensions), When::AtOnce}},
          {"answers", {Who::Reader, by(answers_, &OutcomeReports::serve), When::AtOnce}},
          {"versions", {Who::Reader, with(core, [&core] { return member_versions(core.engine); })}},
          {"connect", {Who::User, by(parts.connections, &ConnectionCheck::serve)}},
          {"ping", {Who::User, by(pings_, &Pings::serve)}},
          {"failover_question", {Who::User, by(failover_, &LeaseRequests::serve), When::AtOnce}},
          {"service_set",
           {Who::User,
            [this, &services = parts.services](const auto& requester, const auto& request) {
                end_drain(request);
                services.serve_set(requester, request);
            },
            When::AtOnce}},
          {"reported",
           {Who::Owner, by(parts.services, &OfferedServices::serve_reported), When::AtOnce}},
          {"keys_reload", {Who::Owner, by(parts.keys, &KeysInUse::serve_reload), When::AtOnce}},
          {"keys_rotate", {Who::Owner, by(parts.rotation, &KeyRotation::serve)}},
          {"invite", {Who::Owner, by(parts.invitations, &Invitations::serve)}},
          {"invite_end", {Who::Owner, by(parts.invitations, &Invitations::serve_end)}},
          {"tags_set",
           {Who::Owner, by(parts.member.metadata, &OwnMetadata::serve_tags), When::AtOnce}},
          {"tags_unset",
           {Who::Owner, by(parts.member.metadata, &OwnMetadata::serve_tags), When::AtOnce}},
          {"tags_reset",
           {Who::Owner, by(parts.member.metadata, &OwnMetadata::serve_tags), When::AtOnce}},
          {"maintenance_on",
           {Who::Owner, by(parts.maintenance, &MaintenanceMode::serve_on), When::AtOnce}},
          {"maintenance_moved",
           {Who::Owner, by(parts.maintenance, &MaintenanceMode::serve_moved), When::AtOnce}},
          {"maintenance_off",
           {Who::Owner, by(parts.maintenance, &MaintenanceMode::serve_off), When::AtOnce}},
          {"order",
           {Who::Owner,
            [this](const auto& requester, const auto& request) {
                member_.cordons.serve(requester, request, known_names());
            }}},
          {"order_end", {Who::Owner, by(parts.member.cordons, &Cordons::serve_end)}},
          {"join", {Who::Owner, by(parts.member.bootstrap, &Bootstrap::serve_join), When::AtOnce}},
          {"join_forget",
           {Who::Owner, by(parts.member.bootstrap, &Bootstrap::serve_join_forget), When::AtOnce}},
          {"forget", {Who::Owner, by(*this, &Requests::serve_forget)}},
          {"leave", {Who::Owner, by(*this, &Requests::serve_leave), When::AtOnce}},
      } {}

void Requests::serve(const Requester& requester, const local::Request& request) {
    const auto found = ops_.find(request.op);
    if (found == ops_.end()) {
        core_.replies.refuse(requester, "unknown_op",
                             fmt::format("this agent has no op \"{}\"", shortened(request.op)));
        return;
    }
    const Op& op = found->second;
    if (op.who == Who::Owner && !is_owner(requester)) {
        // Refuse a request that needs root or the agent's user first: the refusal below tells the
        // user to join the agent's group, which wouldn't help.
        core_.replies.refuse(
            requester, "refused",
            fmt::format("{}only root and the user of the agent may do this",
                        requester.may_only_read ? "this user may only ask: " : ""));
    } else if (op.who != Who::Reader && requester.may_only_read) {
        core_.replies.refuse(requester, "refused",
                             "this user may only ask: commands need the agent's group");
    } else if (op.who != Who::Reader && core_.is_stopping && request.op != "leave") {
        core_.replies.refuse(requester, "unavailable", "this agent is leaving");
    } else if (must_wait(op)) {
        wait_for_sync(requester, request);
    } else if (request.op == "why" || request.op == "ping" || request.op == "forget") {
        op.serve(requester, with_known_names(request));
    } else {
        op.serve(requester, request);
    }
}

void Requests::wait_for_sync(const Requester& requester, const local::Request& request) {
    const bool has_arguments = !request.arguments.empty();
    if (after_sync_.size() >= kAfterSyncMax ||
        (has_arguments && with_arguments_count_ >= kAfterSyncWithArgumentsMax)) {
        core_.replies.refuse(requester, "limit",
                             "too many requests wait for this starting agent: ask again later");
        return;
    }
    with_arguments_count_ += has_arguments ? 1 : 0;
    after_sync_.emplace_back(requester, request);
}

// The listed members, and absent members that have a declaration.
std::vector<std::string> Requests::known_names() const {
    std::vector<std::string> names = status_.declaring_members();
    std::erase_if(names,
                  [this](const auto& name) { return core_.recorder.view().find(name) != nullptr; });
    for (const auto& [name, member] : core_.recorder.view().members()) {
        names.push_back(name);
    }
    return names;
}

// A member's name is found whatever its letter case.
local::Request Requests::with_known_names(local::Request request) const {
    for (const char* const key : {"name", "from"}) {
        const std::string name = text_at(request.arguments, key);
        if (!name.empty() && core_.recorder.view().find(name) == nullptr) {
            request.arguments[key] = known_spelling(name, known_names());
        }
    }
    return request;
}

void Requests::serve_leave(const Requester& requester, const local::Request& request) {
    const Document* const for_good = value_of(request.arguments, "for_good");
    if (for_good != nullptr && *for_good == 1) {
        status_.retire();
        announce_();
    }
    member_.departure.serve_leave(requester, request);
}

// `memberctl ready` on this machine also ends a cordon of the service that was set elsewhere.
void Requests::end_drain(const local::Request& request) {
    const Document& arguments = request.arguments;
    if (arguments.contains("state") && arguments["state"] == "ready" &&
        arguments.contains("service") && arguments["service"].is_string()) {
        member_.cordons.end(core_.config.name, arguments["service"].get<std::string>());
    }
}

void Requests::serve_forget(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string name = arguments.text("name");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    const MemberInfo* member = core_.recorder.view().find(name);
    const bool has_declared =
        (member == nullptr || !member->is_on_ring()) && status_.forget(name, core_.moment());
    const bool was_silent = member_.silence.forget(name);
    // This comes first, because the announcement would forget an ephemeral member by itself.
    const bool is_forgotten = member != nullptr && forget_member(core_, *member);
    if (has_declared) {
        announce_();
    }
    if (member == nullptr &&
        (member_.absent.forget(name) || has_declared || was_silent || rotation_.knows(name))) {
        rotation_.forget(name);
        core_.replies.reply(requester, Document{{"name", name}});
    } else if (member == nullptr) {
        core_.replies.refuse(requester, "unknown_member",
                             fmt::format("no member {} is listed here{}", shortened(name),
                                         suggestion_for(name, known_names())));
    } else if (name == core_.config.name) {
        core_.replies.refuse(requester, "refused",
                             "this agent belongs to the member itself; to remove it, let it leave");
    } else if (!is_forgotten) {
        core_.replies.refuse(
            requester, "refused",
            fmt::format("member {} is {}; only members that are dead or have left can be forgotten",
                        name, to_string(member->state)));
    } else {
        member_.cordons.forget(name);
        rotation_.forget(name);
        core_.replies.reply(requester, Document{{"name", name}});
    }
}

void Requests::advance() {
    if (!after_sync_.empty() && !initial_sync_.is_waiting()) {
        member_.settle();  // The answers must include all changes so far.
        for (const auto& [requester, request] : std::exchange(after_sync_, {})) {
            serve(requester, request);
        }
    }
    pings_.advance();
    whys_.advance();
    answers_.advance();
    failover_.advance();
}

Instant Requests::next_deadline() const {
    if (!after_sync_.empty() && !initial_sync_.is_waiting()) {
        return core_.now;
    }
    return std::min({pings_.next_deadline(), whys_.next_deadline(), answers_.next_deadline(),
                     failover_.next_deadline()});
}

}  // namespace memberd

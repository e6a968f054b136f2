#include "cli/commands/store_admin/report.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/plan.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/status/declarations.hpp"
#include "membership/addons/status/fault.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::store {
namespace {

std::string role_of(const EtcdMember& member, const Report& report) {
    for (const auto& [id, health] : report.health) {
        if (report.problem.empty() && health.leader == member.id) {
            return "leads";
        }
    }
    return member.is_learner ? "has a copy" : "votes";
}

// While the store has a quorum, a member without a leader is partitioned from it.
bool answers(const EtcdMember& member, const Report& report) {
    const auto health = report.health.find(member.id);
    return health != report.health.end() &&
           (!report.problem.empty() || !health->second.leader.empty());
}

// An etcd member that only this machine can't reach isn't counted as failed while the store works.
bool is_unreached(const EtcdMember& member, const Report& report) {
    return report.problem.empty() && !answers(member, report) &&
           report.facts.is_unreached(member.name);
}

std::string name_of(const EtcdMember& member) {
    return ctl::printable(member.name.empty() ? "(not started yet)" : member.name);
}

// The names of etcd's voting members that answer or, if `that_answer` is false, that don't.
std::vector<std::string> voters(const Report& report, bool that_answer) {
    std::vector<std::string> result;
    for (const EtcdMember& member : report.etcd_members) {
        const bool is_there = answers(member, report) || is_unreached(member, report);
        if (!member.is_learner && is_there == that_answer) {
            result.push_back(name_of(member));
        }
    }
    return result;
}

// How many more of etcd's voting members may fail before the store loses its quorum.
std::size_t may_fail(const Report& report) {
    const std::size_t here = voters(report, true).size();
    const std::size_t needed = quorum(report.etcd_members);
    return report.works() && here > needed ? here - needed : 0;
}

std::string size_text(std::uint64_t bytes) {
    return fmt::format("{:.1f} MB", static_cast<double>(bytes) / 1e6);
}

// Machines that the store needs, but that don't answer.
struct Missing {
    std::vector<std::string> off;     // Their agents don't answer either.
    std::vector<std::string> broken;  // Their agents are alive.

    [[nodiscard]] bool empty() const { return off.empty() && broken.empty(); }

    [[nodiscard]] std::string text() const {
        std::vector<std::string> all = off;
        all.append_range(broken);
        std::ranges::sort(all);
        return enumeration(all);
    }
};

Missing missing_voters(const Report& report) {
    Missing result;
    const auto add = [&](const std::string& etcd_name, const std::string& shown) {
        const std::string state = report.facts.state_of(etcd_name);
        const bool has_agent = state == "alive" || state == "suspect";
        // An isolated agent declares no member dead, so its "alive" proves nothing.
        (has_agent && !report.facts.may_be_wrong ? result.broken : result.off).push_back(shown);
    };
    for (const EtcdMember& member : report.etcd_members) {
        if (!member.is_learner && !answers(member, report) && !is_unreached(member, report)) {
            add(member.name, name_of(member));
        }
    }
    for (const DiscoveredStore::Host& host : report.facts.found.hosts) {
        if (report.etcd_members.empty() && !report.learners.contains(host.member)) {
            add(name_in_etcd(host.member), ctl::printable(host.member));
        }
    }
    return result;
}

// Advice for the operator while etcd has no quorum. A restore costs more than waiting, so it is
// suggested only if the machines that still run are too few for a quorum.
std::string advice_without_quorum(const Report& report) {
    const Missing missing = missing_voters(report);
    if (missing.empty()) {
        return "Start the other machines that had the store, and it goes on by itself.";
    }
    std::string text;
    if (!missing.off.empty()) {
        text = fmt::format("Start {} again, and the store goes on by itself. ",
                           enumeration(missing.off));
    }
    if (!missing.broken.empty()) {
        text += fmt::format("`systemctl status memberd-store` on {} says what is wrong there. ",
                            enumeration(missing.broken));
    }
    const std::size_t votes = voter_count(report.etcd_members);
    const bool may_be_lost = report.etcd_members.empty()
                                 ? missing.broken.empty()
                                 : votes - missing.off.size() < quorum(report.etcd_members);
    const std::vector<std::string> here = voters(report, true);
    if (may_be_lost) {
        text += fmt::format(
            "Only if too many are gone for good, run `memberctl store restore` on {}: it begins a "
            "new store with the data there.",
            !here.empty()              ? here.front()
            : !report.learners.empty() ? ctl::printable(*report.learners.begin())
                                       : "a machine that had the store");
    }
    return text.substr(0, text.find_last_not_of(' ') + 1);
}

}  // namespace

std::string alarm_text(const std::string& alarm) {
    return fmt::format(
        "etcd has the alarm {}, and refuses all writes. {}, and run `etcdctl alarm disarm`",
        ctl::printable(alarm),
        alarm == Admin::kFullAlarm ? "Compact and defragment it" : "Repair its data");
}

Result<WriteFaults> find_write_faults(ctl::Session& session) {
    const auto overview = session.overview({{"omit", Document::array({"members"})}, {"detail", 0}});
    if (!overview) {
        return overview.error();
    }
    const Document& status = at(*overview, "status");
    const std::string self = text_at(at(*overview, "info"), "name");
    WriteFaults found;
    for (const Document& fault : ctl::faults_with_code(status, obstacle_kind::kRefusedWrite)) {
        if (at(fault, "level") == static_cast<int>(FaultLevel::Unserved) ||
            std::ranges::contains(texts_of(at(fault, "members")), self)) {
            const std::string text = text_at(fault, "text");
            found.refusal =
                "it answers only reads. " + ctl::printable(text.substr(0, text.size() - 1));
        }
    }
    for (const Document& fault : ctl::faults_with_code(status, obstacle_kind::kSlowWrites)) {
        found.slowness = ctl::printable(text_at(fault, "text")) +
                         " Give etcd a faster disk, or one that no busy program shares.";
    }
    return found;
}

Result<Health> ask_health(const std::string& endpoint, const ClusterFacts& facts) {
    failover::StoreAddress address = facts.store();
    address.endpoints = {endpoint};
    if (endpoint.empty()) {
        return Error{ErrorCode::NotFound, "it has not started yet"};
    }
    return Admin(address).health();
}

Report inspect_store(const ClusterFacts& facts, const WriteFaults& writes) {
    Report result;
    result.facts = facts;
    result.warning = writes.slowness;
    const failover::StoreAddress address = facts.store();
    if (address.endpoints.empty()) {
        result.problem = "none of its machines can be reached";
        return result;
    }
    Admin admin(address);
    const auto limit = writes.slowness.empty() ? Admin::kLimit : Admin::kLimitWhileSlow;
    if (Status works = admin.check_quorum(limit); !works) {
        result.problem = works.error().text;
    }
    if (const auto etcd_members = admin.etcd_members()) {
        result.etcd_members = *etcd_members;
    }
    const Result<Admin::Alarms> alarms = admin.alarms(limit);
    if (!alarms && result.problem.empty()) {
        result.problem = alarms.error().text;
    }
    for (const auto& [alarm, ids] : alarms ? *alarms : Admin::Alarms()) {
        if (alarm == Admin::kFullAlarm) {
            result.full = ids;
        } else {
            result.problem = alarm_text(alarm);
        }
    }
    // etcd keeps the old name of a machine that was renamed.
    for (EtcdMember& member : result.etcd_members) {
        for (const DiscoveredStore::Host& host : facts.found.hosts) {
            if (!host.endpoint.empty() && member.client_endpoint() == host.endpoint) {
                member.name = name_in_etcd(host.member);
            }
        }
    }
    std::ranges::sort(result.etcd_members,
                      [](const EtcdMember& a, const EtcdMember& b) { return a.name < b.name; });
    for (const EtcdMember& member : result.etcd_members) {
        if (const auto health = ask_health(member.client_endpoint(), facts)) {
            result.health[member.id] = *health;
        }
    }
    for (const DiscoveredStore::Host& host : facts.found.hosts) {
        if (result.etcd_members.empty() && host.runs && !host.endpoint.empty()) {
            const auto health = ask_health(host.endpoint, facts);
            if (health && health->is_learner) {
                result.learners.insert(host.member);
            }
        }
    }
    return result;
}

std::string state_sentence(const Report& report) {
    const std::size_t votes = voter_count(report.etcd_members);
    const std::size_t needed = quorum(report.etcd_members);
    const std::vector<std::string> here = voters(report, true);
    const std::vector<std::string> away = voters(report, false);
    if (report.etcd_members.empty() && missing_voters(report).empty()) {
        return "The store doesn't work: only copies of it answer.";
    }
    if (report.etcd_members.empty()) {
        return fmt::format("The store doesn't work: no answer from {} ({}).",
                           missing_voters(report).text(), ctl::printable(report.problem));
    }
    if (here.size() < needed) {
        return fmt::format(
            "The store doesn't work: it needs {} of its {} machines, and only {} "
            "answer{}.",
            needed, votes, here.empty() ? "copies" : enumeration(here),
            here.size() == 1 ? "s" : "");
    }
    if (!report.problem.empty()) {
        return fmt::format("The store doesn't work: {}.", ctl::printable(report.problem));
    }
    if (!report.full.empty()) {
        return "The store is full, and refuses every change. What runs with --active has stopped.";
    }
    const std::size_t spare = may_fail(report);
    const std::string margin = votes == 1 ? "It has one machine, and stops with it."
                               : spare == 0
                                   ? "If one more machine fails, it stops."
                                   : fmt::format("{} of its {} machines may fail.", spare, votes);
    std::vector<std::string> unreached;
    for (const EtcdMember& member : report.etcd_members) {
        if (is_unreached(member, report)) {
            unreached.push_back(name_of(member));
        }
    }
    const std::string link =
        unreached.empty()
            ? ""
            : fmt::format(" This machine doesn't reach {}, but others do.", enumeration(unreached));
    return (away.empty() ? "The store works. "
                         : fmt::format("The store works, but without {}. ", enumeration(away))) +
           margin + link;
}

std::string next_sentence(const Report& report) {
    const std::vector<std::string> here = voters(report, true);
    const std::vector<std::string> away = voters(report, false);
    if (report.etcd_members.empty() || here.size() < quorum(report.etcd_members)) {
        return advice_without_quorum(report);
    }
    if (!report.full.empty()) {
        return "Wait 20 minutes: old values go by themselves. If it is still full then, another "
               "program fills it: delete its keys, or raise quota-backend-bytes in "
               "/etc/memberd/store/etcd.yml on all machines of the store, and run `systemctl "
               "restart memberd-store` there.";
    }
    if (const Missing missing = missing_voters(report); !missing.broken.empty()) {
        return fmt::format(
            "`systemctl status memberd-store` on {} says what is wrong there. If that can't be "
            "mended, run `memberctl setup --store` on another member, which takes its place.",
            missing.broken.front());
    }
    if (!away.empty()) {
        return fmt::format(
            "If {} won't come back, run `memberctl setup --store` on another "
            "member, which takes its place.",
            away.front());
    }
    const std::size_t learners = report.etcd_members.size() - voter_count(report.etcd_members);
    if (voter_count(report.etcd_members) == 1 && report.facts.found.has_tls) {
        return fmt::format("Run `memberctl setup --store` on {}. Then one machine may fail.",
                           learners == 0 ? "two more members" : "one more member");
    }
    if (voter_count(report.etcd_members) == 1) {
        return "Other machines can't use it, because the cluster has no keys: see `memberctl help "
               "keys`. Then run `memberctl setup --store` here again.";
    }
    if (learners > 0) {
        return "There is a spare. If a machine is lost for good, run `memberctl setup --store` on "
               "the one that has a copy.";
    }
    return "";
}

std::string report_text(const Report& report, const ctl::Look& look) {
    std::string text = ctl::wrapped(state_sentence(report), 0, look.columns) + '\n';
    if (!report.etcd_members.empty()) {
        ctl::Table table({{.title = "MACHINE", .width_min = 8},
                          {.title = "ROLE"},
                          {.title = "STATE"},
                          {.title = "SIZE", .align = ctl::Align::Right}});
        for (const EtcdMember& member : report.etcd_members) {
            const auto health = report.health.find(member.id);
            const bool is_here = answers(member, report);
            const std::string state = report.facts.state_of(member.name);
            table.add({{name_of(member)},
                       {role_of(member, report)},
                       {is_here                             ? "answers"
                        : is_unreached(member, report)      ? "not reached from here"
                        : state.empty() || state == "alive" ? "no answer"
                                                            : "no answer, " + state,
                        is_here ? ctl::Style::Good : ctl::Style::Bad},
                       {is_here ? size_text(health->second.bytes) : "-"}});
        }
        text += '\n' + table.render(look);
    }
    if (!report.warning.empty()) {
        text += '\n' + ctl::wrapped(report.warning, 0, look.columns) + '\n';
    }
    const std::string next = next_sentence(report);
    return next.empty() ? text
                        : text + '\n' + ctl::wrapped("Next: " + next, 0, look.columns) + '\n';
}

// Of the machines with a vote.
failover::StoreAddress voters_address(const Report& report) {
    failover::StoreAddress result = report.facts.store();
    std::vector<std::string> endpoints;
    for (const EtcdMember& member : report.etcd_members) {
        if (!member.is_learner && !member.client_url.empty()) {
            endpoints.push_back(member.client_endpoint());
        }
    }
    if (!endpoints.empty()) {
        result.endpoints = endpoints;
    }
    return result;
}

Document report_document(const Report& report) {
    Document machines = Document::array();
    for (const EtcdMember& member : report.etcd_members) {
        const auto health = report.health.find(member.id);
        const bool is_here = answers(member, report);
        machines.push_back({{"name", member.name},
                            {"role", role_of(member, report)},
                            {"answers", is_here},
                            {"url", member.client_url},
                            {"bytes", is_here ? health->second.bytes : 0},
                            {"version", is_here ? health->second.version : ""}});
    }
    return {{"works", report.works()},      {"state", state_sentence(report)},
            {"warning", report.warning},    {"next", next_sentence(report)},
            {"may_fail", may_fail(report)}, {"address", failover::to_text(voters_address(report))},
            {"quota_bytes", kQuotaBytes},   {"machines", machines}};
}

int run_store(ctl::Session& session) {
    const auto facts = ask_for_facts(session);
    if (!facts) {
        return session.fail(facts.error());
    }
    if (!facts->configured.empty()) {
        return run_named_store(session, facts->configured, "this machine's configuration");
    }
    if (const std::string address = environment_variable("MEMBERD_STORE"); !address.empty()) {
        return run_named_store(session, address, "the variable MEMBERD_STORE");
    }
    if (facts->found.hosts.empty()) {
        return session.refuse("there is no lease store; `memberctl setup --store` begins one");
    }
    if (Status usable = check_access(facts->found, facts->key_folder); !usable) {
        return session.refuse(usable.error().text);
    }
    const Result<WriteFaults> writes = find_write_faults(session);
    if (!writes) {
        return session.fail(writes.error());
    }
    session.console().progress("asking the machines of the store ...");
    Report report = inspect_store(*facts, *writes);
    if (report.works()) {
        report.problem = writes->refusal;
    }
    session.console().progress("");
    session.print(report_document(report), report_text(report, session.console().look()));
    return report.works() ? ctl::kExitDone : ctl::kExitNo;
}

}  // namespace memberd::store

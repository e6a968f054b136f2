#include "cli/commands/evacuation.hpp"

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "cli/commands/followed_primary.hpp"
#include "cli/commands/job_mover.hpp"
#include "cli/commands/witnessed_leases.hpp"
#include "cli/terminal/open_requests.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/failover/units/wait_notes.hpp"
#include "membership/config/own_services.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

constexpr std::chrono::milliseconds kLookAtRequestsEvery{50};
constexpr std::chrono::milliseconds kLookAroundEvery{250};
// A load balancer that polls the agent has noticed the drain within this time. With its defaults,
// HAProxy needs 6 s: three failed polls, 2 s apart.
constexpr Duration kPollsTake = std::chrono::seconds(9);
// A service is drained once its ports are idle for this long; a busy one has short gaps too.
constexpr Duration kQuietFor = std::chrono::seconds(1);
constexpr std::size_t kClientsShown = 6;

// What is known of the machine that enters maintenance, and of its peers.
struct Surroundings {
    std::set<std::string> running;    // services that run there
    std::set<std::string> services;   // the same, and those that may be about to start
    std::set<std::uint16_t> ports;    // of these
    std::set<std::string> followed;   // the services with `follow`
    std::vector<std::string> only;    // services that no other member serves now
    std::vector<std::string> others;  // members that could take a job
    std::vector<std::string> moving;  // services whose work items other members have yet to take
};

// Adds the services of this machine for which the agent lists no instance.
Status add_unlisted(Session& session, Surroundings& found) {
    // A unit may have no process, or still be stopping.
    for (const units::WaitNote& note : units::wait_notes()) {
        if (note.is_active()) {
            found.running.insert(note.service);
            found.services.insert(note.service);
        }
    }
    // A `memberctl run` that has just acquired its lease has no instance yet, and looks like a
    // waiting candidate. So each one on this machine counts as a service that may start.
    const Result<Document> reports = session.ask_quietly("checks", Document::value_t::array);
    if (!reports) {
        return reports.error().code == ErrorCode::Unavailable ? reports.error() : Status();
    }
    for (const Document& report : *reports) {
        if (text_at(report, "source") == "memberctl run") {
            found.services.insert(text_at(report, "service"));
        }
        if (true_at(at(report, "items"), "can_move")) {
            found.moving.push_back(text_at(report, "service"));
        }
    }
    return {};
}

Result<Surroundings> look_around(Session& session, const std::string& self, bool is_here) {
    const Result<MemberList> members = session.members_quietly();
    if (!members) {
        return members.error();
    }
    Surroundings found;
    found.followed = followed_services(*members);
    std::set<std::string> served;  // by others
    for (const MemberInfo& member : *members) {
        const std::string& name = member.name;
        if (member.state != MemberState::Alive) {
            continue;
        }
        if (name != self && member.health == Health::Ready) {
            found.others.push_back(name);
        }
        for (const ServiceInstance& instance : member.services) {
            if (name == self && instance.state != ServiceState::Ended) {
                const std::string& service = instance.service;
                found.running.insert(service);
                // The lease store's ports aren't waited for: its clients hold watches open, and
                // switch to another etcd member by themselves.
                if (service != kStoreService) {
                    found.ports.insert(instance.port);
                }
            } else if (name != self && instance.state == ServiceState::Ready) {
                served.insert(instance.service);
            }
        }
    }
    for (const std::string& service : found.running) {
        if (!served.contains(service)) {
            found.only.push_back(service);
        }
    }
    found.services = found.running;
    if (const Status added = is_here ? add_unlisted(session, found) : Status(); !added) {
        return added.error();
    }
    return found;
}

// The clients that have requests to these ports, the busiest first. Empty if no request is under
// way, and none has come for a while.
std::vector<std::string> busy_clients(const std::set<std::uint16_t>& ports) {
    std::map<std::string, int> sightings;
    const Instant begin = os_now();
    for (Instant busy_at = begin; busy_at < begin + kQuietFor;) {
        for (const std::string& client : waiting_clients(ports)) {
            ++sightings[client];
            busy_at = os_now();
        }
        if (os_now() >= busy_at + kQuietFor) {
            return {};
        }
        std::this_thread::sleep_for(kLookAtRequestsEvery);
    }
    std::vector<std::string> clients;
    for (const auto& [client, count] : sightings) {
        clients.push_back(client);
    }
    std::ranges::stable_sort(
        clients, [&](const auto& a, const auto& b) { return sightings.at(a) > sightings.at(b); });
    return clients;
}

class Evacuation {
  public:
    // `store` must outlive this object.
    Evacuation(Session& session, std::string self, const StoreChoice& store)
        : session_(session),
          self_(std::move(self)),
          store_(store.address),
          is_here_(session.options().drain.member.empty()),
          awaits_starts_(!session.options().drain.force) {
        if (store_) {
            jobs_.emplace(
                session, store, self_, is_here_ ? "here" : "on " + self_,
                JobMover::Observer{[this](const std::string& service) { note_move(service); },
                                   [this] { return ask_for_maintenance() && has_ended_; },
                                   awaits_starts_});
        }
    }

    Evacuation(const Evacuation&) = delete;
    Evacuation& operator=(const Evacuation&) = delete;

    Evacuated run() {
        const Instant begin = os_now();
        const Instant limit = begin + session_.options().drain.wait;
        while (true) {
            const Status known = ask_for_maintenance();
            const bool had_ended = has_ended_;
            Obstacle obstacle = known ? next_obstacle(begin, limit) : Obstacle{known.error().text};
            // The maintenance must still last after all that waiting.
            if (const Status still = known ? ask_for_maintenance() : known;
                !still && obstacle.text.empty()) {
                obstacle = {still.error().text};
            }
            if (has_ended_ && must_run_elsewhere()) {
                return {"it may take its services back", true, {}, ""};
            }
            if (obstacle.text.empty() || obstacle.kind == Obstacle::Kind::Final ||
                (has_ended_ ? had_ended : os_now() >= limit)) {
                return {obstacle.text, has_ended_, moved(), moved_text()};
            }
            if (obstacle.kind != Obstacle::Kind::Clients ||
                !std::exchange(has_named_clients_, true)) {
                say("Waiting: " + obstacle.text + '.');
            }
            std::this_thread::sleep_for(kLookAroundEvery);
        }
    }

  private:
    [[nodiscard]] std::string moved_text() const {
        std::string text;
        for (const auto& [service, member] : moved()) {
            text += fmt::format("{} runs on {} now.\n", printable(service), printable(member));
        }
        for (const auto& [service, why] : missing()) {
            text += printable(why) + ".\n";
        }
        for (const std::string& service : primaries()) {
            text += printable(fmt::format(
                        "The virtual IP of {} stays on {}, with its database's primary.", service,
                        self_)) +
                    '\n';
        }
        return text;
    }

    [[nodiscard]] std::map<std::string, std::string> moved() const {
        return jobs_ ? jobs_->moved() : std::map<std::string, std::string>();
    }

    struct Obstacle {
        enum class Kind : std::uint8_t {
            Passing,
            Clients,  // The text changes with each look, so it is printed only once.
            Final,    // Waiting doesn't help.
        };

        std::string text;  // empty: there is none
        Kind kind = Kind::Passing;
    };

    [[nodiscard]] std::map<std::string, std::string> missing() const {
        return jobs_ ? jobs_->missing() : std::map<std::string, std::string>();
    }

    [[nodiscard]] bool must_run_elsewhere() const { return awaits_starts_ && !all_moved_.empty(); }

    Status ask_for_maintenance() {
        if (!is_here_) {
            const Result<MemberList> members = session_.members_quietly();
            if (!members) {
                return members.error();
            }
            const MemberInfo* const member = members->find(self_);
            has_ended_ = has_ended_ || (member != nullptr && member->state == MemberState::Alive &&
                                        member->health == Health::Ready);
            return {};
        }
        const Result<Document> info = session_.ask_quietly("info", Document::value_t::object);
        if (!info) {
            return info.error();
        }
        has_ended_ = has_ended_ || at(*info, "maintenance").is_null();
        is_http_public_ = true_at(*info, "http_public");
        for (const std::string& service : texts_of(at(at(*info, "maintenance"), "moved"))) {
            all_moved_.insert(service);
        }
        return {};
    }

    // The agent remembers the move for a repeated call. A silent agent finds the request when it
    // resumes. A cordoned member isn't asked, so only this call knows of its moves.
    void note_move(const std::string& service) {
        all_moved_.insert(service);
        if (is_here_) {
            [[maybe_unused]] const auto answer =
                session_.change("maintenance_moved", {{"service", service}}, Session::agent_itself);
        }
    }

    // Names a service that still runs here although its lease has moved. Empty: there is none.
    std::string find_rest() {
        const Result<Surroundings> around = look_around(session_, self_, is_here_);
        for (const auto& gone : {moved(), missing()}) {
            for (const auto& [service, where] : gone) {
                if (around && around->running.contains(service)) {
                    return service + " has not ended here yet";
                }
            }
        }
        return around ? "" : around.error().text;
    }

    // A lease that a cordoned member has lost counts as moved, unless the member has released it,
    // as after a finished job. Returns why the store can't tell. Empty: it has.
    std::string note_expired_leases() {
        const std::set<std::string>& held = held_at_first_.value();
        const auto released = jobs_->find_recorded(held, failover::RecordState::Free);
        if (!released) {
            return released.error().text;
        }
        std::ranges::set_difference(held, *released, std::inserter(all_moved_, all_moved_.end()));
        return "";
    }

    [[nodiscard]] std::set<std::string> primaries() const {
        return jobs_ ? jobs_->primaries() : std::set<std::string>();
    }

    // After the end of the maintenance, only what is in use now counts, because no wait would help.
    Obstacle next_obstacle(Instant begin, Instant limit) {
        if (must_run_elsewhere() && (has_ended_ || !store_)) {
            return {store_ ? "" : store_.error().text, Obstacle::Kind::Final};
        }
        Result<Surroundings> around = look_around(session_, self_, is_here_);
        Obstacle obstacle = move_leases(around, limit);
        // `memberctl run --each` notices the maintenance by itself.
        if (obstacle.text.empty() && !has_ended_ && !around->moving.empty()) {
            obstacle = {
                fmt::format("the work items of {} have not moved yet", few_of(around->moving))};
        }
        if (obstacle.text.empty() && is_here_ && !around->services.empty()) {
            obstacle = await_traffic(*around, begin, limit);
        }
        // A database may have promoted this machine meanwhile.
        return obstacle.text.empty() ? move_leases(look_around(session_, self_, is_here_), limit)
                                     : obstacle;
    }

    Obstacle move_leases(const Result<Surroundings>& around, Instant limit) {
        if (!around || !jobs_) {
            return {around ? "" : around.error().text};
        }
        if (!is_here_ && !held_at_first_) {
            auto held = jobs_->find_recorded(around->services, failover::RecordState::Held);
            if (!held) {
                return {held.error().text};
            }
            std::erase_if(*held, [&](const auto& name) { return around->followed.contains(name); });
            held_at_first_ = *std::move(held);
        }
        if (std::string job =
                jobs_->work(around->services, around->followed, around->others, limit);
            !job.empty()) {
            return {job};
        }
        if (!jobs_->primaries().empty() && !session_.options().drain.force) {
            return {switchover_first_text(*jobs_->primaries().begin(), self_),
                    Obstacle::Kind::Final};
        }
        if (has_ended_) {
            return {};
        }
        // A cordoned member may be faulty, so nothing but its leases is waited for there.
        if (std::string rest = is_here_ ? find_rest() : note_expired_leases(); !rest.empty()) {
            return {rest};
        }
        if (std::string unserved = awaits_starts_ ? jobs_->find_unserved(all_moved_) : "";
            !unserved.empty()) {
            return {unserved};
        }
        if (!is_here_) {
            return {};
        }
        const Result<Document> extensions = ask_for_extensions(session_);
        return {extensions ? jobs_->find_need(*extensions) : extensions.error().text};
    }

    Obstacle await_traffic(const Surroundings& around, Instant begin, Instant limit) {
        if (has_ended_ && must_run_elsewhere()) {
            return {};
        }
        if (!has_ended_ && os_now() < begin + kNewsTake) {
            return {"its services still answer requests"};
        }
        warn_of_last_instances(around);
        const std::optional<Duration>& timeout = session_.options().drain.drain_timeout;
        const Instant end = !timeout ? kNever : has_ended_ ? begin : begin + *timeout;
        // The agent can't see what a load balancer does, so this wait never causes a failure.
        if (os_now() < std::min({begin + kPollsTake, limit - kQuietFor, end}) &&
            may_be_polled(around)) {
            return {"load balancers may not have noticed the drain yet"};
        }
        const std::string clients = few_of(busy_clients(around.ports), kClientsShown);
        if (clients.empty()) {
            return {};
        }
        if (os_now() >= end) {
            say(fmt::format("The drain timeout is over, and requests still come from {}.",
                            clients));
            return {};
        }
        return {
            fmt::format(
                "its services still answer requests from {}{}", clients,
                timeout ? ""
                        : ". If these are only heartbeats or replication, add --drain-timeout 10s"),
            Obstacle::Kind::Clients};
    }

    // True if a service has a port, and other machines can ask the agent whether it is ready.
    [[nodiscard]] bool may_be_polled(const Surroundings& around) const {
        return is_http_public_ && !has_ended_ && around.ports.upper_bound(0) != around.ports.end();
    }

    void warn_of_last_instances(const Surroundings& around) {
        std::vector<std::string> services = around.only;
        std::erase_if(services,
                      [moved = moved()](const auto& name) { return moved.contains(name); });
        if (!services.empty()) {
            say(fmt::format("No other machine serves {} now.", enumeration(services)));
        }
    }

    void say(const std::string& sentence) {
        if (!session_.is_json() && said_.insert(sentence).second) {
            session_.console().print(printable(sentence) + '\n');
        }
    }

    Session& session_;
    std::string self_;
    const Result<failover::StoreAddress>& store_;
    bool is_here_;
    bool awaits_starts_;
    bool has_ended_ = false;  // the maintenance
    bool is_http_public_ = false;
    std::set<std::string> all_moved_;  // by this call, or an earlier one of the same maintenance
    std::optional<std::set<std::string>> held_at_first_;  // by a cordoned member
    std::optional<JobMover> jobs_;
    std::set<std::string> said_;
    bool has_named_clients_ = false;
};

}  // namespace

Evacuated evacuate(Session& session, const std::string& member, const StoreChoice& store) {
    return Evacuation(session, member, store).run();
}

}  // namespace memberd::ctl

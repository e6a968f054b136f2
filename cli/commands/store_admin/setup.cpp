// `memberctl setup --store` and `memberctl store restore`
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <optional>
#include <set>
#include <thread>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/certificates.hpp"
#include "cli/commands/store_admin/clone.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/commands/store_admin/installation.hpp"
#include "cli/commands/store_admin/plan.hpp"
#include "cli/commands/store_admin/report.hpp"
#include "cli/terminal/find_agent.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/settings_file.hpp"
#include "cli/terminal/text.hpp"
#include "membership/cluster.hpp"
#include "membership/config/words.hpp"
#include "membership/local_api/ephemeral_tag.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::store {
namespace {

using SetupClock = std::chrono::steady_clock;

constexpr std::chrono::milliseconds kStepPause{200};
constexpr std::chrono::seconds kAnswerTimeout{15};  // for a store that is just starting
constexpr std::chrono::minutes kCopyTimeout{3};     // for a machine that gets all data
constexpr std::chrono::seconds kShownTimeout{20};
// systemd starts an etcd that has failed again within this time.
constexpr std::chrono::seconds kReturnTimeout{5};
constexpr std::chrono::milliseconds kGossipSpread{1500};
constexpr std::chrono::minutes kLockTimeout{10};

// The member that gets the setup lock before this one. An instance is ready while it waits for the
// lock, and draining while it holds it.
std::string member_before(const std::vector<Instance>& instances, const std::string& own) {
    for (const Instance& each : instances) {
        if (each.name() != own && (each.state() == ServiceState::Draining || each.name() < own)) {
            return each.member();
        }
    }
    return "";
}

class StoreSetup {
  public:
    explicit StoreSetup(ctl::Session& session) : session_(session) {}

    // `join_or_restore` is join_or_begin() or restore().
    int run(Status (StoreSetup::*join_or_restore)()) {
        Status done = prepare();
        for (const auto step : {&StoreSetup::acquire_lock, &StoreSetup::poll, &StoreSetup::certify,
                                join_or_restore, &StoreSetup::show}) {
            done = done ? (this->*step)() : done;
        }
        session_.console().progress("");
        return done ? say_result() : session_.fail(done.error());
    }

    // Another machine may have changed the store while this one waited for the setup lock.
    Status poll() {
        auto facts = ask_for_facts(session_);
        if (!facts) {
            return facts.error();
        }
        facts_ = *std::move(facts);
        return {};
    }

    // Makes this machine's certificate, and those of the cluster if they are missing.
    Status certify() {
        if (!facts_.self.has_tls) {
            return {};
        }
        std::error_code ignored;
        if (!std::filesystem::exists(CertificateFiles(facts_.key_folder).authority, ignored)) {
            if (facts_.found.has_tls) {
                return check_access(facts_.found, facts_.key_folder);
            }
            made_certificates_ = true;
            if (Status made = make_authority(facts_.key_folder); !made) {
                return made;
            }
        }
        const auto written =
            installation::write_certificate(host_without_brackets(), facts_.key_folder);
        has_changed_ = has_changed_ || (written && *written);
        return written ? Status() : written.error();
    }

    // Joins the store, or begins one.
    Status join_or_begin() {
        const std::string own = facts_.own.id;
        DiscoveredStore& found = facts_.found;
        if (!found.hosts.empty() && own != found.id) {
            if (Status usable = check_access(found, facts_.key_folder); !usable) {
                return usable;
            }
        }
        if (installation::has_data() && find_original(facts_.self.host)) {
            // The data are those of another machine's etcd member, which must keep its place.
            if (Status empty = installation::set_data_aside(); !empty) {
                return empty;
            }
        }
        has_changed_ = has_changed_ || !installation::is_running() || found.id != own;
        if (installation::has_data() && (found.id.empty() || found.id == own)) {
            if (Status started = installation::start(); !started) {
                return started;
            }
            // Reread whether etcd uses TLS: if the cluster has only just got encryption keys, etcd
            // may still run without, or have switched at this start.
            facts_.own.has_tls = installation::has_tls();
            facts_.own.hosts = {{facts_.member, fmt::format("127.0.0.1:{}", kClientPort)}};
            if (found.endpoints().empty() || !found.has_tls) {
                found.has_tls = facts_.own.has_tls;
                found.hosts = facts_.own.hosts;
            }
        }
        // A setup that was interrupted may have left data, but no id.
        id_ = !found.id.empty() ? found.id : !own.empty() ? own : new_store_id("");
        return found.hosts.empty() ? begin() : join();
    }

    // Begins a new store with the data of a backup, or with those of this machine.
    Status restore() {
        const std::vector<DiscoveredStore::Host> others = other_hosts();
        if (Status alone = check_none_runs(others); !alone) {
            return alone;
        }
        id_ = new_store_id(std::max(facts_.found.id, facts_.own.id));
        say("restoring the data ...");
        Status done = start_alone(session_.options().store.backup_file, others);
        for (const DiscoveredStore::Host& host : others) {
            if (done && is_listening(host.endpoint)) {
                returned_.insert(host.member);
            }
        }
        return done;
    }

    // Lets the cluster find the store here.
    Status show() {
        if (Status written = installation::write_service_file(id_, facts_.self.has_tls); !written) {
            return written;
        }
        say("showing the store to the cluster ...");
        const auto limit = SetupClock::now() + kShownTimeout;
        while (SetupClock::now() < limit) {
            if (Status known = poll(); !known) {
                return known;
            }
            for (const DiscoveredStore::Host& host : facts_.found.hosts) {
                if (host.member == facts_.member && host.runs && facts_.found.id == id_) {
                    return {};
                }
            }
            std::this_thread::sleep_for(kStepPause);
        }
        return Error{ErrorCode::Unavailable,
                     "the store runs here, but the agent doesn't show it to the cluster: look at "
                     "`memberctl checks`"};
    }

  private:
    Status prepare() {
        if (geteuid() != 0 || !std::filesystem::exists("/run/systemd/system")) {
            return Error{ErrorCode::System, "this needs root, and a machine with systemd"};
        }
        if (Status known = poll(); !known) {
            return known;  // before anything takes long
        }
        if (const MemberInfo* const self = facts_.members.find(facts_.member);
            self != nullptr && self->tags.contains(std::string(kEphemeralTag))) {
            return Error{ErrorCode::Conflict,
                         "a machine of the lease store can't be ephemeral: first remove that "
                         "setting from memberd.toml, and run `systemctl reload memberd`"};
        }
        say("installing etcd ...");
        return installation::install_etcd();
    }

    // Only one machine of the cluster sets up the store at a time. Otherwise the first two could
    // each create one. The lock ends with this object, or with the process.
    //
    // There is no store yet that could hold a lock, so this uses gossip: a machine registers an
    // instance, waits until all members must have seen it, and lets the holder and instances with
    // lower names go first.
    Status acquire_lock() {
        const auto folder = ctl::runtime_dir(session_.options().runtime_dir);
        if (!folder) {
            return folder.error();
        }
        say("waiting for the setup lock ...");
        try {
            const Service all = cluster_.emplace(connect(*folder)).service(kSetupService);
            setup_lock_.emplace(cluster_->serve(kSetupService, 0));
            std::this_thread::sleep_for(kGossipSpread);
            const auto limit = SetupClock::now() + kLockTimeout;
            while (true) {
                const std::string other = member_before(all.instances(), setup_lock_->name());
                if (other.empty()) {
                    setup_lock_->drain("sets up the store");
                    return {};
                }
                if (SetupClock::now() > limit) {
                    return Error{ErrorCode::Conflict,
                                 other + " sets up the store, and doesn't end"};
                }
                say(fmt::format("waiting for {}, which sets up the store too ...",
                                ctl::printable(other)));
                std::this_thread::sleep_for(kStepPause);
            }
        } catch (const ClusterError& error) {
            return Error{ErrorCode::Unavailable, error.what()};
        }
    }

    void say(const std::string& text) { session_.console().progress(text); }

    [[nodiscard]] std::string host_without_brackets() const {
        const std::string& host = facts_.self.host;
        return host.starts_with('[') ? host.substr(1, host.size() - 2) : host;
    }

    // The other machines that may run the store's etcd, according to gossip or etcd's member list.
    [[nodiscard]] std::vector<DiscoveredStore::Host> other_hosts() const {
        std::vector<DiscoveredStore::Host> result = facts_.found.hosts;
        for (const EtcdMember& member : inspect_store(facts_).etcd_members) {
            result.push_back({member.name, member.client_endpoint()});
        }
        std::erase_if(result, [this](const DiscoveredStore::Host& host) {
            return host.endpoint.empty() || host.member == facts_.member ||
                   host.member == facts_.self.name;
        });
        return result;
    }

    // Connects to each machine, because gossip reports lost and returned machines late.
    static Status check_none_runs(const std::vector<DiscoveredStore::Host>& hosts) {
        for (const DiscoveredStore::Host& host : hosts) {
            if (is_listening(host.endpoint)) {
                return Error{
                    ErrorCode::Conflict,
                    fmt::format("{} still has the store, and there must not be two: stop it there "
                                "first, with `systemctl disable --now memberd-store`",
                                ctl::printable(host.member))};
            }
        }
        return {};
    }

    static Status check_none_returns(const std::vector<DiscoveredStore::Host>& hosts) {
        const auto limit = SetupClock::now() + kReturnTimeout;
        Status alone;
        for (bool is_late = hosts.empty(); alone && !is_late;) {
            std::this_thread::sleep_for(kStepPause);
            is_late = SetupClock::now() > limit;
            alone = check_none_runs(hosts);
        }
        return alone;
    }

    [[nodiscard]] DiscoveredStore::Host own_host() const {
        return {facts_.member, fmt::format("{}:{}", facts_.self.host, kClientPort)};
    }

    Status begin() {
        if (!facts_.sees_majority()) {
            return Error{ErrorCode::Conflict,
                         "this machine doesn't see most members, and the others may have a store "
                         "already: look at `memberctl members`, and forget those that are gone for "
                         "good with `memberctl forget NAME`"};
        }
        id_ = new_store_id("");
        return start_alone(installation::kNoBackup, {});
    }

    static Error roll_back(const installation::Before& before, const Error& cause) {
        const Status undone = installation::roll_back(before);
        return {cause.code,
                fmt::format("{}. {}", cause.text,
                            undone ? "Nothing was changed"
                                   : "The store is not as it was: " + undone.error().text)};
    }

    // Starts a store of this one machine, unless one of `others` returns first. `backup` is as for
    // installation::restore_data().
    //
    // A store that has accepted a write is never rolled back: it may have issued a fencing token,
    // and those of the old store are lower.
    Status start_alone(const std::string& backup,
                       const std::vector<DiscoveredStore::Host>& others) {
        const installation::Before before = installation::before();
        const Duration behind = std::max(facts_.clock_behind, Duration::zero());
        const std::int64_t now_ms = unix_milliseconds(os_wall_time()) +
                                    std::chrono::ceil<std::chrono::milliseconds>(behind).count();
        const Result<FirstData> first = installation::restore_data(
            backup, facts_.self, id_, static_cast<std::uint64_t>(std::max<std::int64_t>(now_ms, 0)),
            [&others] { return check_none_returns(others); });
        if (!first) {
            return roll_back(before, first.error());
        }
        switched_off_ = first->services;
        Status started = start_first_data(*first);
        if (started) {
            return started;
        }
        if (installation::stop() && installation::own_revision() <= first->revision) {
            return roll_back(before, started.error());
        }
        Status kept = installation::write_service_file(id_, facts_.self.has_tls);
        kept = kept ? installation::start() : kept;
        return Error{started.error().code,
                     fmt::format("{}. The new store stays, because it may have issued fencing "
                                 "tokens: look at `memberctl store`{}",
                                 started.error().text, kept ? "" : ". " + kept.error().text)};
    }

    Status start_first_data(const FirstData& first) {
        if (Status started = start_with({}); !started) {
            return started;
        }
        say("starting the store ...");
        facts_.found = {id_, facts_.self.has_tls, {own_host()}};
        const Status works = wait_until_it_works();
        const Result<Health> health =
            works ? ask_health(own_host().endpoint, facts_) : works.error();
        if (health && health->revision < first.revision) {
            return Error{ErrorCode::Unsupported,
                         fmt::format("etcd {} ignores the revision in its data file, so the store "
                                     "would issue old fencing tokens",
                                     ctl::printable(health->version))};
        }
        return health ? Status() : health.error();
    }

    Status wait_until_it_works() {
        Admin admin(facts_.store());
        const auto limit = SetupClock::now() + kAnswerTimeout;
        while (true) {
            Status works = admin.check_quorum();
            if (works) {
                return {};
            }
            if (SetupClock::now() > limit) {
                const std::string reason = installation::latest_error();
                return Error{ErrorCode::Unavailable,
                             reason.empty() ? works.error().text : ctl::printable(reason)};
            }
            std::this_thread::sleep_for(kStepPause);
        }
    }

    Status join() {
        if (facts_.store().endpoints.empty() || !wait_until_it_works()) {
            const Report report = inspect_store(facts_);
            return Error{ErrorCode::Unavailable,
                         state_sentence(report) + ' ' + next_sentence(report)};
        }
        const auto limit = SetupClock::now() + kCopyTimeout;
        while (true) {
            Admin admin(facts_.store());
            const auto etcd_members = admin.etcd_members();
            Step step;
            if (etcd_members) {
                etcd_members_ = *etcd_members;
                step = next_step({etcd_members_, lost_members(), facts_.self,
                                  installation::has_data() && !has_lost_log_});
            }
            if (etcd_members && step.kind == Step::Kind::Done) {
                if (ask_health(step.member.client_endpoint(), facts_)) {
                    return {};
                }
                say("waiting for etcd on this machine ...");
                has_lost_log_ = installation::has_lost_log();
            }
            Status done = etcd_members ? take_step(admin, step) : Status(etcd_members.error());
            // Unavailable is retried: etcd promotes a learner only once it has caught up, and
            // refuses membership changes right after its start.
            if (!done && done.error().code != ErrorCode::Unavailable) {
                return done;
            }
            if (SetupClock::now() > limit) {
                return late(done);
            }
            std::this_thread::sleep_for(kStepPause);
        }
    }

    Status late(const Status& latest) {
        const std::string reason =
            latest ? installation::latest_error() : ctl::printable(latest.error().text);
        return Error{ErrorCode::Unavailable,
                     fmt::format("this takes long{}; the same command goes on where it ended",
                                 reason.empty() ? "" : " (" + reason + ")")};
    }

    Status take_step(Admin& admin, const Step& step) {
        has_changed_ = has_changed_ || step.kind != Step::Kind::Done;
        switch (step.kind) {
            case Step::Kind::Add: {
                Status empty = installation::set_data_aside();
                has_lost_log_ = has_lost_log_ && !empty;
                is_started_ = false;  // set_data_aside() stops etcd.
                return empty ? admin.add_learner(facts_.self.peer_url()) : empty;
            }
            case Step::Kind::Start:
                say("copying the data ...");
                return is_started_ ? Status() : start_with(others(step.member));
            case Step::Kind::Move: {
                Status moved = admin.change_url(step.member.id, facts_.self.peer_url());
                if (moved && etcd_members_.size() == 1) {
                    facts_.found = {id_, facts_.self.has_tls, {own_host()}};
                }
                return moved ? start_with(others(step.member)) : moved;
            }
            case Step::Kind::Remove: {
                Status removed = admin.remove(step.member.id);
                if (removed && !step.member.is_learner && step.member.name != facts_.self.name) {
                    replaced_ = step.member.name;
                }
                return removed;
            }
            case Step::Kind::Promote:
                say("waiting until the copy is complete ...");
                return admin.promote(step.member.id);
            case Step::Kind::Full:
                return Error{ErrorCode::Conflict,
                             fmt::format("the store has {} machines already, and more would only "
                                         "make it slower",
                                         voter_count(etcd_members_))};
            case Step::Kind::Done:
                break;
        }
        return {};
    }

    [[nodiscard]] std::vector<std::string> others(const EtcdMember& own) const {
        std::vector<std::string> result;
        for (const EtcdMember& member : etcd_members_) {
            if (member.id != own.id) {
                result.push_back(member.peer_url);
            }
        }
        return result;
    }

    Status start_with(const std::vector<std::string>& others) {
        has_changed_ = true;
        Status written = installation::write_settings(
            etcd_settings(facts_.self, others, id_, facts_.key_folder));
        Status started = written ? installation::restart() : written;
        is_started_ = started.has_value();
        return started;
    }

    // An etcd member is lost if neither its agent nor its etcd answers. If it has this machine's
    // name, only its etcd counts, because the live agent of that name is the local one.
    [[nodiscard]] std::set<std::string> lost_members() const {
        std::set<std::string> result;
        for (const EtcdMember& member : etcd_members_) {
            const std::string state = facts_.state_of(member.name);
            const bool has_agent =
                member.name != facts_.self.name && (state == "alive" || state == "suspect");
            if (!member.name.empty() && member.peer_url != facts_.self.peer_url() && !has_agent &&
                !ask_health(member.client_endpoint(), facts_)) {
                result.insert(member.id);
            }
        }
        return result;
    }

    int say_result() {
        const Report report = inspect_store(facts_);
        std::string text = fmt::format(
            "{}{} has a place in the store.{}\n", has_changed_ ? "" : ctl::kNothingChanged,
            ctl::printable(facts_.member),
            replaced_.empty() ? ""
                              : fmt::format(" It has replaced {}.", ctl::printable(replaced_)));
        if (made_certificates_) {
            text += fmt::format("Copy the files store-*.pem in {} to all other machines.\n",
                                facts_.key_folder);
        }
        if (!facts_.configured.empty()) {
            text +=
                "memberd.toml names another store, and that one counts: STORE.md says how to "
                "move.\n";
        }
        for (const std::string& member : returned_) {
            text +=
                fmt::format("{} runs the old store again: run `memberctl setup --store` there.\n",
                            ctl::printable(member));
        }
        if (!switched_off_.empty()) {
            text +=
                ctl::wrapped(
                    fmt::format(
                        "Switched off: {}. `memberctl start NAME` switches a service on. If its "
                        "hot standbys keep state, first choose the machine that has its data: "
                        "`memberctl move NAME --to MEMBER --force`.",
                        ctl::printable(enumeration(switched_off_))),
                    0, session_.console().look().columns) +
                '\n';
        }
        Document document = report_document(report);
        document["switched_off"] = switched_off_;
        document["replaced"] = replaced_;
        document["changed"] = has_changed_;
        return session_.print(document, text + report_text(report, session_.console().look()));
    }

    ctl::Session& session_;
    ClusterFacts facts_;
    std::optional<Cluster> cluster_;
    std::optional<Registration> setup_lock_;  // see acquire_lock()
    std::string id_;
    std::vector<EtcdMember> etcd_members_;
    std::string replaced_;
    std::vector<std::string> switched_off_;  // the services of a restored store
    std::set<std::string> returned_;         // machines of the old store, too late to end a restore
    bool has_changed_ = false;
    bool made_certificates_ = false;
    bool is_started_ = false;    // with its present settings
    bool has_lost_log_ = false;  // see installation.hpp
};

}  // namespace

int run_setup_store(ctl::Session& session) {
    return StoreSetup(session).run(&StoreSetup::join_or_begin);
}

int run_store_restore(ctl::Session& session) {
    return StoreSetup(session).run(&StoreSetup::restore);
}

}  // namespace memberd::store

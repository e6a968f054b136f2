#include "membership/agent/agent.hpp"

#include <algorithm>
#include <csignal>
#include <string_view>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/ranges.h>

#include "detector/timing.hpp"
#include "membership/agent/state/table_file.hpp"
#include "membership/config/log.hpp"
#include "membership/config/setting_table.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr int kRequestsPerIteration = 64;
// Time budgets of one iteration for requests of local programs, and for replies. The rest waits
// for the next iteration, so that no source starves the others.
constexpr Duration kServingMax = 20ms;
constexpr Duration kSendingMax = 20ms;
constexpr Duration kWaitMax = 1s;
// How long an exiting agent waits for the disk.
constexpr std::chrono::milliseconds kDiskTimeout{500};

}  // namespace

Result<std::unique_ptr<Agent>> Agent::create(const AgentConfig& config,
                                             const Entropy& entropy,
                                             ReloadFunction reload,
                                             std::shared_ptr<spdlog::logger> log,
                                             std::shared_ptr<LogOutput> output,
                                             std::shared_ptr<SavedFiles> files,
                                             std::unique_ptr<Servers> servers) {
    const Instant now = os_now();
    auto opened =
        open_agent_resources(config, entropy, now, log, std::move(output), std::move(files));
    if (!opened) {
        return opened.error();
    }
    std::unique_ptr<Agent> agent(new Agent(config, entropy, std::move(reload), std::move(log), now,
                                           std::move(servers), *std::move(opened)));
    agent->snapshots_.show(agent->info_document());  // No server may answer without a snapshot.
    agent->snapshots_.start();
    return agent;
}

Agent::Agent(const AgentConfig& config,
             const Entropy& entropy,
             ReloadFunction reload,
             std::shared_ptr<spdlog::logger> log,
             Instant now,
             std::unique_ptr<Servers> servers,
             AgentResources opened)
    : machine_(std::move(opened.machine)),
      core_({config,
             engine_config(config),
             std::move(opened.beginning.saved),
             opened.self,
             entropy,
             std::move(log),
             {now, os_wall_time()}},
            pool_),
      member_(core_, std::move(opened.beginning.attributes), machine_.systemd, machine_.inbox),
      saving_(core_,
              machine_.inbox,
              std::move(opened.beginning.state_file),
              std::move(opened.beginning.state_error)),
      keys_(core_,
            member_.metadata,
            member_.bootstrap,
            *machine_.transport,
            machine_.inbox,
            std::move(opened.beginning.keys)),
      rotation_(core_, keys_),
      invitations_(core_,
                   member_.metadata,
                   [this](std::vector<PublicKey> guests) {
                       machine_.transport->admit_guests(std::move(guests));
                   }),
      feed_(core_, std::move(opened.beginning.publisher), machine_.files),
      services_(core_,
                saving_.disk(),
                machine_.files,
                machine_.runtime_dir.path(),
                std::move(opened.beginning.services)),
      maintenance_(core_,
                   member_.metadata,
                   services_,
                   member_.cordons,
                   saving_.disk(),
                   machine_.runtime_dir.path()),
      status_(core_.config.name, core_.config.cluster, now),
      requests_(core_,
                machine_.inbox,
                {member_, initial_sync_, keys_, rotation_, invitations_, services_, maintenance_,
                 feed_, status_, connections_, [this] { return info_document(); },
                 [this] { return snapshots_.losses(); }, [this] { announcer_.tick(); }}),
      snapshots_(core_, status_, std::move(servers), services_.files()),
      announcer_(
          core_,
          {status_, member_.metadata, saving_, services_, requests_, snapshots_, connections_,
           member_.peer_faults, keys_, rotation_, feed_.history(), machine_.files},
          machine_.inbox,
          machine_.runtime_dir.path()),
      reload_(std::move(reload)) {
    member_.host = {machine_.transport.get(), os_now, {&network_, &rotation_, this}};
    machine_.transport->add_to(waiter_);
    machine_.control.add_to(waiter_);
    for (const int fd : {machine_.signals.fd(), machine_.lifeline.fd(), machine_.resolver->fd(),
                         machine_.inbox->fd(), services_.fd()}) {
        waiter_.add(fd);
    }
    member_.begin_view(now);
    const bool has_table = inherit_table_file(core_, machine_.runtime_dir.path());
    if (has_table) {
        initial_sync_.begin_with_table();
        member_.carry_out();  // Whether a starting instance gets requests depends on the peers'.
    }
    services_.restore(has_table);
    member_.carry_out();
    announcer_.restore(opened.beginning.declarations);
    announcer_.tick();  // Other members must never see this run without its declaration.
    member_.carry_out();
    member_.view.compute_first_ring();
    feed_.publish();
}

void Agent::announce_start() {
    const AgentConfig& config = core_.config;
    const std::string address = to_string(core_.address());
    const std::string& runtime_dir = machine_.runtime_dir.path();
    const std::string line =
        fmt::format("{} name={} address={} runtime-dir={}", wording_of(ReasonCode::Ready),
                    config.name, address, runtime_dir);
    if (!Worker::do_apart([line] { write_whole(STDOUT_FILENO, line + "\n"); })) {
        machine_.output->write(STDOUT_FILENO, line + "\n");
    }
    unsent_ready_ = "READY=1\nSTATUS=" + line;
    core_.log->info("{} of cluster {} listens on {}, generation {}, runtime directory {}",
                    config.name, config.cluster, address, core_.saved.generation, runtime_dir);
    if (!config.bind.is_loopback() && !config.keys && config.cluster == AgentConfig().cluster) {
        core_.log->warn(
            "this cluster has neither keys nor a name of its own, so it would merge with any "
            "other such cluster that it hears of; give it a name with --cluster");
    }
}

// An agent that exits early notifies too: systemd would otherwise hold back the units that are
// ordered after it, for as long as it delays the restart. It sends no status, which would replace
// the reason for its exit.
void Agent::notify_ready() {
    const bool exits = member_.departure.exit_code().has_value();
    if (!unsent_ready_.empty() && (exits || !initial_sync_.is_waiting())) {
        machine_.systemd.notify(exits ? "READY=1" : unsent_ready_);
        unsent_ready_.clear();
    }
}

ExitCode Agent::run() {
    member_.set_time(os_moment());
    core_.must_save = true;
    network_.contact_seeds();
    announce_start();
    services_.follow_files();
    member_.carry_out();
    serve_names();
    member_.end_iteration();
    publish();
    while (!member_.departure.exit_code()) {
        const Instant now = core_.now;
        const Instant planned = std::max(now, std::min(next_deadline(), now + kWaitMax));
        wait(planned - now);
        run_once(planned);
    }
    if (member_.departure.is_restart() && initial_sync_.state() != InitialSyncState::Pending) {
        save_table_file(core_, saving_.disk(), machine_.runtime_dir.path());
    }
    announcer_.save_at_exit();
    rotation_.save_at_exit();
    saving_.disk().finish(kDiskTimeout);
    return *member_.departure.exit_code();
}

Instant Agent::next_deadline() const {
    if (!core_.replies.is_empty()) {
        return core_.now;
    }
    return std::min({member_.next_deadline(), machine_.transport->next_deadline(),
                     saving_.next_deadline(), services_.next_deadline(), requests_.next_deadline(),
                     snapshots_.next_deadline(), initial_sync_.next_deadline(),
                     machine_.control.next_deadline(), programs_.next_deadline()});
}

void Agent::wait(Duration timeout) {
    // Round the timeout up, or the event loop would wake just before a timer is due, and spin.
    waiter_.wait(std::chrono::ceil<std::chrono::milliseconds>(timeout));
}

void Agent::run_once(Instant planned) {
    const Moment now = os_moment();
    watch_.begin(now.at, os_cpu_time());
    watch_.enter("connections", now.at);
    member_.run_once(now, now.at - planned);
    publish();
    if (const auto slow = watch_.end(os_now(), os_cpu_time())) {
        core_.log->warn(
            "the agent's loop was busy for {:.2f} s ({:.2f} s of CPU time), mostly with {}; "
            "{} slow iterations before were not logged",
            seconds(slow->took), seconds(slow->cpu), slow->busy_with, slow->unreported);
    }
}

void Agent::serve_input() {
    while (const auto guest = machine_.transport->guest_message()) {
        machine_.transport->reply(guest->reply_token, local::encode(invitations_.answer(*guest)));
        member_.carry_out();
    }
    watch_.enter("requests of local programs", os_now());
    services_.advance();
    member_.carry_out();
    serve_requests();
    watch_.enter("results of other threads", os_now());
    for (const Inbox::Message& message : machine_.inbox->pop_all()) {
        message();
    }
    watch_.enter("signals", os_now());
    serve_signals();
    serve_lifeline();
    watch_.enter("names and timers", os_now());
    serve_names();
}

void Agent::advance() {
    requests_.advance();
    connections_.advance();
    programs_.advance();
    announcer_.advance();
}

void Agent::before_output() {
    debug_.on_output(*machine_.transport);
    for (const HeardQuestion& question : core_.out.failover_questions) {
        requests_.on_question(question);  // This adds the answer to `sends`.
    }
}

void Agent::after_output() {
    Output& out = core_.out;
    for (const ProbeResult& result : out.probe_results) {
        requests_.on_probe_result(result);
        announcer_.on_probe_result(result);
    }
    for (EvidenceReply& reply : out.evidence_replies) {
        requests_.on_evidence(std::move(reply));
    }
    for (const HeardAnswer& answer : out.failover_answers) {
        requests_.on_answer(answer);
    }
    for (const HeardComplaint& complaint : out.complaints) {
        services_.on_complaint(complaint);
    }
}

void Agent::serve_requests() {
    const Instant end = os_now() + kServingMax;
    for (int i = 0; i < kRequestsPerIteration && os_now() < end; ++i) {
        const auto received = machine_.control.receive();
        if (!received) {
            return;
        }
        member_.settle();  // The answer must include all changes so far.
        requests_.serve(received->requester, received->request);
        // Sending encodes the pages, so it counts towards kServingMax, and no answers pile up.
        if (const auto history = feed_.take_reply()) {
            machine_.control.reply(core_.now, history->to, history->pages);
        }
        member_.carry_out();
    }
}

void Agent::serve_signals() {
    while (const auto signal = machine_.signals.next()) {
        if (*signal == SIGHUP) {
            reload_config();
        } else if (*signal == SIGTERM && core_.config.lifeline) {
            // systemd signals all processes of a unit at once. An agent that a program has started
            // must outlive that signal, because the program's handoff needs it.
            core_.log->info("ignoring SIGTERM: this agent leaves when its programs have ended");
        } else {
            member_.departure.on_signal(*signal);
        }
    }
}

void Agent::serve_lifeline() {
    if (machine_.lifeline.has_ended()) {
        waiter_.remove(machine_.lifeline.fd());
        member_.departure.leave_unless_stopping();
    }
}

// DNS lookups for seeds and for the listen addresses of the agent's servers run on another thread.
void Agent::serve_names() {
    std::vector<HostPort> names = member_.bootstrap.names_due();
    const std::vector<HostPort> servers = snapshots_.names_due();
    names.append_range(servers);
    for (const HostPort& name : names) {
        if (!machine_.resolver->request(name)) {
            core_.log->warn("too many names wait to be resolved: {} is tried later", name.host);
        }
    }
    while (const auto answer = machine_.resolver->answer()) {
        if (!snapshots_.on_resolved(*answer)) {
            member_.bootstrap.on_resolved(*answer);
        }
    }
}

void Agent::on_clock_set() {
    services_.clock_was_set();
    maintenance_.clock_was_set();
}

void Agent::tick() {
    const bool is_removed = machine_.runtime_dir.is_removed();
    const Status recreated = is_removed ? machine_.runtime_dir.recreate() : Status();
    announcer_.set_runtime_dir_error(recreated ? "" : recreated.error().text);
    if (is_removed && recreated) {
        core_.log->warn("the directory {} was removed, so this agent starts again",
                        machine_.runtime_dir.path());
        member_.departure.start_again();
    }
    if (has_lacked_memory()) {
        core_.log->warn("this machine has had no memory left for the agent");
    }
    heap_.tick();
    maintenance_.tick();
    invitations_.tick();
    connections_.tick();
    if (core_.first_list != FirstList::Arriving) {
        announcer_.tick();
    }
    feed_.tick();
    snapshots_.tick();
}

void Agent::publish() {
    snapshots_.set_initial_sync(initial_sync_.state());
    notify_ready();
    saving_.advance();
    snapshots_.on_events(feed_.publish());
    if (initial_sync_.state() == InitialSyncState::Done) {
        feed_.end_start();
    }
    if (core_.now >= snapshots_.next_deadline()) {
        snapshots_.show(snapshots_.has_servers() ? info_document() : Document::object());
    }
    send_replies();
}

void Agent::send_replies() {
    machine_.control.advance(core_.now);
    const Instant end = os_now() + kSendingMax;
    while (os_now() < end) {
        const auto next = core_.replies.next();
        if (!next) {
            return;
        }
        machine_.control.reply(core_.now, next->to, next->pages);
    }
}

void Agent::reload_config() {
    machine_.systemd.notify_reloading();
    const auto finish = [this](const Result<AgentConfig>& config) {
        if (config) {
            apply(*config);
        } else {
            core_.log->error("the configuration is not reloaded: {}", config.error().text);
            announcer_.set_config_problem("the latest reload has failed");
        }
        machine_.systemd.notify("READY=1");
    };
    if (!reload_worker_) {
        reload_worker_ = std::make_unique<Worker>(1);
    }
    const bool is_begun = reload_worker_->post([read = reload_, inbox = machine_.inbox, finish] {
        inbox->put([finish, config = read()] { finish(config); });
    });
    // A full queue is no error: the queued reload will read the latest configuration.
    if (!is_begun && !reload_worker_->has_thread()) {
        finish(Error{ErrorCode::Unavailable, "no thread can be started"});
    }
}

void Agent::apply(AgentConfig config) {
    AgentConfig& current = core_.config;
    const auto [taken_over, fixed] = keep_fixed_settings(current, config);
    if (!fixed.empty()) {
        core_.log->warn("can't change while the agent runs: {}; restart it to apply",
                        fmt::join(fixed, ", "));
    }
    announcer_.set_config_problem(
        fixed.empty() ? "" : fmt::format("a change of {} needs a restart", fmt::join(fixed, ", ")));
    if (!config.warning.empty()) {
        core_.log->warn("{}", config.warning);
    }
    const bool has_address = config.missing.empty();
    if (!has_address) {
        config.advertise = current.advertise;
        config.is_advertise_found = current.is_advertise_found;
    }
    current = std::move(config);
    if (has_address && !current.is_advertise_found &&
        member_.metadata.move_to(current.advertise.value_or(machine_.transport->bound()))) {
        machine_.transport->forget_all();
    }
    set_level(*core_.log, current.log_level);
    member_.bootstrap.renew();
    if (!member_.metadata.renew()) {
        core_.log->error(
            "tags, weight and zone are not reloaded: with the tags that were set by "
            "command, they are larger than a member may be");
        announcer_.set_config_problem(
            "its tags are too large, with those that were set by command");
    }
    services_.follow_files();
    if (current.keys) {
        if (const Status reloaded = keys_.reload(); !reloaded) {
            core_.log->error("the keys are not reloaded: {}", reloaded.error().text);
        }
    }
    core_.log->info("reloaded {} and service files", fmt::join(taken_over, ", "));
}

}  // namespace memberd

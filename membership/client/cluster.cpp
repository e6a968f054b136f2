#include "membership/cluster.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <map>
#include <thread>
#include <utility>

#include "membership/client.hpp"
#include "membership/client/sharding/handoff_driver.hpp"
#include "membership/client/sharding/shard_entries.hpp"
#include "membership/client/subscription/agent_source.hpp"
#include "membership/client/subscription/cluster_core.hpp"
#include "membership/ring/assignment.hpp"
#include "membership/shard.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr auto kServeTimeout = 10s;
constexpr auto kChangeTimeout = 5s;
// How long shard() waits out a port conflict: a server's new worker may overlap with its old one.
constexpr auto kPortOverlap = 5s;
constexpr auto kPortPollInterval = 100ms;
// A longer time would overflow the clock.
constexpr std::chrono::milliseconds kShardTimeMax = 100 * 365 * 24h;

ShardOptions<ShardEntries::Value> checked_shard_options(ShardOptions<ShardEntries::Value> options) {
    if (!options.load || !options.save) {
        throw ClusterError("shard() needs the functions load and save");
    }
    if (options.save_after < 0ms || options.idle < 0ms) {
        throw ClusterError("save_after and idle must not be negative");
    }
    if (options.max_entries == 0) {
        throw ClusterError("max_entries must be at least 1");
    }
    options.save_after = std::min(options.save_after, kShardTimeMax);
    options.idle = std::min(options.idle, kShardTimeMax);
    return options;
}

// In a graceful reload, the old worker has the port until its handoff has ended. Meanwhile its
// weight is 0.
bool is_port_rival_leaving(const std::vector<Instance>& instances, const Keeping& keeping) {
    const auto mine =
        std::ranges::find_if(instances, [&](const Instance& one) { return one == keeping; });
    return mine != instances.end() && std::ranges::none_of(instances, [&](const Instance& one) {
               return one != *mine && one.member() == mine->member() &&
                      one.address() == mine->address() && one.weight() > 0;
           });
}

void throw_if_failed(const Status& status) {
    if (!status) {
        throw ClusterError(status.error().text);
    }
}

void throw_if_not_driven(const ClusterCore& core) {
    if (!core.source->is_driven()) {
        throw ClusterError("this cluster has a thread of its own: see JoinOptions::driven");
    }
}

// The library checks the weight itself: the agent sees it only when the instance joins the ring.
std::uint32_t checked_weight_milli(double weight) {
    if (to_milli(weight) > kRingWeightMilliMax) {
        throw ClusterError("weight must be a number from 0 to 100");
    }
    return to_milli(weight);
}

KeepOptions checked_options(KeepOptions options) {
    checked_weight_milli(options.weight);
    if (options.copies == 0) {
        throw ClusterError("copies must be a whole number from 1");
    }
    if (options.limit < 0ms) {
        throw ClusterError("limit must not be negative");
    }
    if ((options.give || options.take) && !(options.take && options.copies > 1) &&
        !options.may_lose_writes) {
        throw ClusterError(
            "keep() with give or take loses acknowledged writes in a crash, unless it has take and "
            "copies above 1. Use shard(), or a new service with take and copies = 2, or accept the "
            "loss with may_lose_writes = true");
    }
    options.limit = std::min(options.limit, HandoffDriver::kWaitMax);
    return options;
}

// Waits until the view shows the instance's new state, so that the caller reads its own write.
void wait_until_shown(ClusterCore& core, const RegisteredInstance& registered, bool is_ready) {
    std::unique_lock lock(core.mutex);
    core.wait(lock, kUpdateTimeout, [&] {
        const ServiceInstance* const shown = core.shown(registered);
        return shown == nullptr || (shown->state == ServiceState::Ready) == is_ready;
    });
}

// Finds the instance's handoff driver; null for an instance of serve(). An instance of keep() must
// hand off its keys even if the program has copied its handle to a plain Registration.
std::shared_ptr<HandoffDriver> driver_of(ClusterCore& core, const RegisteredInstance& registered) {
    std::unique_lock lock(core.mutex);
    const auto tasks = core.tasks;
    lock.unlock();
    for (const auto& each : tasks) {
        if (const auto task = each.lock(); task != nullptr && task->drives(registered)) {
            return std::static_pointer_cast<HandoffDriver>(task);
        }
    }
    return nullptr;
}

}  // namespace

Registration::Registration(std::shared_ptr<ClusterCore> core,
                           std::shared_ptr<RegisteredInstance> registered)
    : core_(std::move(core)),
      registered_(std::move(registered)) {}

std::string Registration::name() const {
    return registered_->id.read([](const InstanceId& id) { return id.name; });
}

std::uint32_t Registration::number() const {
    return registered_->id.read([](const InstanceId& id) { return id.number; });
}

bool Registration::is(const Instance& instance) const {
    return registered_->id.read([&](const InstanceId& id) { return id.name == instance.name(); });
}

void Registration::drain(const std::string& reason, std::optional<std::chrono::seconds> limit) {
    throw_if_failed(core_->registrar->change(*registered_, ServiceState::Draining, limit, reason,
                                             kChangeTimeout));
    wait_until_shown(*core_, *registered_, false);
}

void Registration::ready() {
    const bool was_ready = core_->registrar->state_of(*registered_) == ServiceState::Ready;
    throw_if_failed(core_->registrar->change(*registered_, ServiceState::Ready, std::nullopt, "",
                                             kChangeTimeout));
    if (!was_ready) {
        wait_until_shown(*core_, *registered_, true);
    }
}

void Registration::unhealthy(const std::string& reason) {
    throw_if_failed(core_->registrar->change(*registered_, ServiceState::Unhealthy, std::nullopt,
                                             reason, kChangeTimeout));
    wait_until_shown(*core_, *registered_, false);
}

void Registration::set_tags(const std::map<std::string, std::string>& tags) {
    throw_if_failed(core_->registrar->set_tags(*registered_, tags, kChangeTimeout));
}

void Registration::set_weight(double weight) {
    const std::uint32_t milli = checked_weight_milli(weight);  // The agent may be away.
    if (const auto driver = driver_of(*core_, *registered_);
        driver != nullptr && driver->defer_weight(milli)) {
        return;
    }
    throw_if_failed(core_->registrar->change_offer(
        *registered_, [&](Offer& offer) { offer.weight_milli = milli; }, kChangeTimeout));
}

void Registration::stop(std::chrono::milliseconds hold) {
    // Only an instance without handoff retains its keys for the time `hold` after it has stopped.
    if (driver_of(*core_, *registered_) == nullptr) {
        const double seconds = static_cast<double>(hold.count()) / 1000.0;
        throw_if_failed(core_->registrar->change_offer(
            *registered_, [&](Offer& offer) { offer.hold_ms = to_milli(seconds); },
            kChangeTimeout));
    }
    stop();
}

void Registration::stop() {
    const auto driver = driver_of(*core_, *registered_);
    if (driver != nullptr) {
        if (driver->defer_stop()) {
            return;
        }
        driver->give_up_keys();
        if (core_->source->is_driven()) {
            return;
        }
    }
    core_->registrar->stop(*registered_, kChangeTimeout);
    core_->hand_over(*registered_);
    if (driver != nullptr) {
        driver->end();
    }
}

std::string Registration::problem() const {
    core_->begin();
    std::string problem = core_->registrar->problem_of(*registered_);
    if (!problem.empty()) {
        return problem;
    }
    const auto driver = driver_of(*core_, *registered_);
    problem = driver == nullptr ? "" : driver->warnings().problem();
    const bool wants_requests = core_->registrar->state_of(*registered_) == ServiceState::Ready;
    const std::lock_guard lock(core_->mutex);
    const Problem of_member = core_->source->problem();
    if (of_member.kind == ProblemKind::Removed) {
        return of_member.text;
    }
    const ServiceInstance* const shown = core_->shown(*registered_);
    // The instance of a parent that has exited, as in daemon(), may have lost its name to another.
    if (registered_->process != ::getpid() &&
        (shown == nullptr || (::kill(registered_->process, 0) != 0 && errno == ESRCH))) {
        return name() + " has ended: it belonged to process " +
               std::to_string(registered_->process) +
               ", and this is another one. Register after fork() or daemon()";
    }
    const bool is_news =
        shown != nullptr && shown->state == ServiceState::Unhealthy &&
        (wants_requests || (shown->weight_milli == 0 && registered_->options.weight > 0.0));
    return is_news ? shown->reason : problem;
}

Service::Service(std::shared_ptr<ClusterCore> core, std::shared_ptr<FollowedService> followed)
    : core_(std::move(core)),
      followed_(std::move(followed)) {}

FollowedService& Service::followed() const {
    if (core_ != nullptr) {
        core_->begin();
    }
    return *followed_;
}

std::vector<Instance> Service::instances() const {
    std::vector<Instance> running;
    followed().table.read([&](const ServiceTable& table) {
        for (const auto& entry : table.entries()) {
            if (entry->state != ServiceState::Ended) {
                running.emplace_back(entry);
            }
        }
    });
    return running;
}

Instance Service::owner(std::string_view key) const {
    return followed().table.read(
        [&](const ServiceTable& table) { return Instance(table.owner(ring_key_hash(key))); });
}

std::vector<Instance> Service::owners(std::string_view key, std::size_t count) const {
    std::vector<Instance> owners;
    followed().table.read([&](const ServiceTable& table) {
        for (auto& entry : table.owners(ring_key_hash(key), count)) {
            owners.emplace_back(std::move(entry));
        }
    });
    return owners;
}

std::map<std::string, Instance> Service::assign(const std::vector<std::string>& items) const {
    std::map<std::string, Instance> assigned;
    followed().table.read([&](const ServiceTable& table) {
        for (const auto& [item, index] : assign_items(table.ring(), items)) {
            assigned.emplace_hint(assigned.end(), item, Instance(table.entries()[index]));
        }
    });
    return assigned;
}

Picked Service::pick(By by) const {
    return pick(PickOptions{.by = by});
}

Picked Service::pick(std::string_view key) const {
    return pick(PickOptions{.key = key});
}

Picked Service::pick(const PickOptions& options) const {
    FollowedService& service = followed();
    return service.table.read([&](const ServiceTable& all) {
        const ServiceTable& table = options.near ? all.near() : all;
        if (options.key) {
            const std::uint64_t key = ring_key_hash(*options.key);
            return Picked(table.pick_by_key(key), key);
        }
        switch (options.by) {
            case By::Requests:
                return Picked(table.pick_less_busy(picker_random()));
            case By::RoundRobin:
                return Picked(
                    table.pick_in_turn(service.turns.fetch_add(1, std::memory_order_relaxed)));
            case By::Weight:
                return Picked(table.pick_by_weight(picker_random()));
        }
        return Picked();
    });
}

Service Service::fixed(const std::string& name, const View& view) {
    return {nullptr, std::make_shared<FollowedService>(name, ServiceTable().updated(view, name))};
}

Cluster::Cluster(const std::string& runtime_dir, std::chrono::milliseconds patience) {
    Result<Client> client = Client::open(runtime_dir);
    if (!client) {
        throw ClusterError(client.error().text);
    }
    client->await_starting_agent(0ms);
    if (const Status following = client->follow(); !following) {
        throw ClusterError(following.error().text);
    }
    core_ = std::make_shared<ClusterCore>(
        std::make_unique<AgentSource>(*std::move(client), runtime_dir), runtime_dir);
    const Status connected = core_->start(patience);
    if (patience > 0ms && !connected) {
        core_->stop();
        throw ClusterError(connected.error().text);
    }
}

Cluster::Cluster(std::shared_ptr<ClusterCore> core) : core_(std::move(core)) {}

Cluster::~Cluster() {  // NOLINT(bugprone-exception-escape)
    if (core_ != nullptr) {
        core_->stop();
    }
}

Held Keeping::hold(std::string_view key,
                   std::uint32_t token,
                   std::chrono::milliseconds wait) const {
    return driver_->hold(key, token, wait);
}

bool Keeping::has(std::string_view key) const {
    return driver_->has(key);
}

void Keeping::set_weight(double weight) {
    Registration::set_weight(weight);
}

bool Keeping::is_settled() const {
    return driver_->is_settled();
}

void Keeping::stop() {
    Registration::stop();
}

Registration Cluster::serve(const std::string& service,
                            std::uint16_t port,
                            const ServeOptions& options) {
    return register_instance(std::make_shared<RegisteredInstance>(service, port, options));
}

Keeping Cluster::keep(const std::string& service, std::uint16_t port, const KeepOptions& options) {
    core_->begin();
    KeepOptions checked = checked_options(options);
    if (!core_->source->is_driven()) {
        HandoffShutdown::hand_off_at_end_of_process();
    }
    const auto registered = std::make_shared<RegisteredInstance>(
        service, port,
        ServeOptions{
            options.weight, options.tags, {}, options.on_problem, options.check, options.listens});
    const auto driver = std::make_shared<HandoffDriver>(core_, this->service(service).followed_,
                                                        registered, std::move(checked));
    const Registration registration = register_instance(registered);
    throw_if_failed(driver->start());
    return {registration, driver->shutdown().new_handle()};
}

UntypedShard Cluster::untyped_shard(const std::string& service,
                                    std::uint16_t port,
                                    const ShardOptions<ShardEntries::Value>& options) {
    const auto entries = std::make_shared<ShardEntries>(
        checked_shard_options(options), [core = core_] { return core->source->now(); });
    KeepOptions keep_options{.forget = [entries](const Keys& keys) { entries->forget(keys); },
                             .limit = options.limit,
                             .weight = options.weight,
                             .tags = options.tags,
                             .on_problem = options.on_problem,
                             .check = options.check,
                             .listens = options.listens};
    if (entries->is_write_behind()) {
        keep_options.may_lose_writes = true;  // The program has chosen that with `save_after`.
        keep_options.give = [entries](const Keys& keys) { entries->give(keys); };
    }
    Keeping keeping = keep(service, port, keep_options);
    const bool is_driven = core_->source->is_driven();
    const auto deadline = std::chrono::steady_clock::now() + kPortOverlap;
    for (std::string conflict; !(conflict = keeping.driver_->warnings().port_conflict()).empty();) {
        const bool is_leaving = is_port_rival_leaving(this->service(service).instances(), keeping);
        const auto grace = is_leaving ? std::min(options.limit, kShardTimeMax) : 0ms;
        if (is_driven || std::chrono::steady_clock::now() >= deadline + grace) {
            keeping.stop();
            throw ClusterError(conflict);
        }
        std::this_thread::sleep_for(kPortPollInterval);
    }
    entries->set_warn([core = core_, registered = keeping.registered_](const std::string& text) {
        core->registrar->complain(*registered, text);
    });
    return {keeping, *core_, *keeping.driver_, this->service(service).followed_, entries};
}

Registration Cluster::register_instance(const std::shared_ptr<RegisteredInstance>& registered) {
    core_->begin();
    if (core_->runtime_dir.empty() && !registered->check.empty()) {
        throw ClusterError(
            "a health check needs an agent, and a member of join() has none: install memberd and "
            "use connect(), or set JoinOptions::driven, so that peers notice a hang");
    }
    if (const std::string refusal = core_->source->refusal();
        core_->runtime_dir.empty() && !refusal.empty()) {
        throw ClusterError(refusal);
    }
    const auto served = core_->registrar->serve(registered, kServeTimeout);
    if (!served) {
        throw ClusterError(served.error().text);
    }
    // Wait until the view shows the instance. Otherwise an application that asks for the owner of a
    // key right after registering would not find itself.
    std::unique_lock lock(core_->mutex);
    core_->wait(lock, kUpdateTimeout, [&] { return core_->shown(*registered) != nullptr; });
    return {core_, registered};
}

Service Cluster::service(const std::string& name) {
    core_->begin();
    const std::lock_guard lock(core_->mutex);
    return {core_, core_->service_named(name)};
}

Lease Cluster::lease(const std::string& name, const LeaseOptions& options) {
    return lease_with_freeze_timeout(name, std::nullopt, options);
}

Lease Cluster::lease_with_freeze_timeout(const std::string& name,
                                         std::optional<std::chrono::milliseconds> freeze_timeout,
                                         const LeaseOptions& options) {
    if (core_->runtime_dir.empty()) {
        throw ClusterError("a lease needs an agent: use connect()");
    }
    Result<Lease> taken =
        Lease::take_with_freeze_timeout(name, core_->runtime_dir, freeze_timeout, options);
    if (!taken) {
        throw ClusterError(taken.error().text);
    }
    return *std::move(taken);
}

void Cluster::forget(const std::string& name) {
    core_->begin();
    if (core_->runtime_dir.empty()) {
        const std::lock_guard lock(core_->mutex);
        return throw_if_failed(core_->source->forget(name));
    }
    Result<Client> client = Client::open(core_->runtime_dir);
    const Result<Answer> answer = client
                                      ? client->request("forget", {{"name", name}}, kServeTimeout)
                                      : Result<Answer>(client.error());
    if (!answer || !answer->ok) {
        throw ClusterError(answer ? answer->message : answer.error().text);
    }
}

View Cluster::view() const {
    core_->begin();
    const std::lock_guard lock(core_->mutex);
    return core_->source->view();
}

bool Cluster::is_current() const {
    core_->begin();
    const std::lock_guard lock(core_->mutex);
    return core_->source->is_current();
}

Problem Cluster::problem() const {
    core_->begin();
    const std::lock_guard lock(core_->mutex);
    return core_->source->problem();
}

int Cluster::fd() const {
    throw_if_not_driven(*core_);
    return core_->fd();
}

void Cluster::turn() {
    throw_if_not_driven(*core_);
    const auto core = core_;  // A callback may destroy this Cluster.
    core->run_once();
}

Cluster connect(const std::string& runtime_dir, std::chrono::milliseconds patience) {
    return {runtime_dir.empty() ? local::find_runtime_dir() : runtime_dir, patience};
}

}  // namespace memberd

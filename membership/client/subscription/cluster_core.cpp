#include "membership/client/subscription/cluster_core.hpp"

#include <algorithm>
#include <array>
#include <new>
#include <poll.h>
#include <pthread.h>
#include <unistd.h>
#include <utility>

#include "detector/base/random.hpp"
#include "membership/client/balancer/inflight_table.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// While the view is out of date, poll this often, so that a request for a snapshot is retried.
constexpr auto kWaitUntilCurrent = 20ms;
constexpr auto kIdleWait = 500ms;
constexpr auto kWork = 100ms;
constexpr auto kOutcomeInterval = 1s;
// The library tells its agent this often which services the program uses, so that a restarted agent
// learns of them. The agent probes its links to those services.
constexpr auto kUseInterval = 30s;
// The agent sends a heartbeat each second. After this long without one, this process may have been
// paused, and doesn't trust its ownership of keys.
constexpr auto kSilenceTrusted = 2s;
// Once the agent is heard again, the process distrusts its keys for this long, while it catches up.
constexpr auto kCatchUp = 500ms;
// An ending instance waits at most this long for the callbacks that move its keys.
constexpr auto kHandOverMax = 5s;

std::uint64_t random_seed() {
    return mix64(
        static_cast<std::uint64_t>(std::chrono::steady_clock::now().time_since_epoch().count()) +
        mix64(reader_slot()) + (static_cast<std::uint64_t>(::getpid()) << 40U));
}

std::string name_of(const RegisteredInstance& registered) {
    return registered.id.read([](const InstanceId& id) { return id.name; });
}

std::shared_ptr<MachineRequests> new_machine(const std::string& runtime_dir) {
    return runtime_dir.empty() ? nullptr : std::make_shared<MachineRequests>(runtime_dir);
}

std::uint64_t& random_state() {
    static thread_local std::uint64_t state = random_seed();
    return state;
}

// All ClusterCores of this process. A fork handler locks them, so none changes during fork().
struct LivingCores {
    LivingCores() {
        ::pthread_atfork([] { living().lock(); }, [] { living().unlock(); },
                         [] {
                             for (ClusterCore* core : living().cores) {
                                 core->leave_to_parent();
                             }
                             random_state() = random_seed();
                             living().unlock();
                         });
    }

    // Never destroyed: a process may fork while it ends.
    static LivingCores& living() {
        static auto* const living = new LivingCores;
        return *living;
    }

    void lock() {
        mutex.lock();
        for (ClusterCore* core : cores) {
            core->mutex.lock();
            core->registrar->lock();
            core->source->lock();
        }
    }

    void unlock() {
        for (ClusterCore* core : cores) {
            core->source->unlock();
            core->registrar->unlock();
            core->mutex.unlock();
        }
        mutex.unlock();
    }

    std::mutex mutex;
    std::set<ClusterCore*> cores;
};

// A thread that stops the core from a callback still returns into the core's code.
void keep_until_thread_ends(std::shared_ptr<ClusterCore> core) {
    static thread_local std::shared_ptr<ClusterCore> kept;
    kept = std::move(core);
}

}  // namespace

std::uint64_t picker_random() {
    return mix64(random_state() += 0x9e3779b97f4a7c15ULL);
}

void seed_pickers(std::uint64_t seed) {
    random_state() = seed;
}

ClusterCore::ClusterCore(std::unique_ptr<ClusterSource> opened, std::string directory)
    : runtime_dir(std::move(directory)),
      wakeup(std::make_shared<Bell>()),
      source(std::move(opened)),
      machine(new_machine(runtime_dir)),
      registrar(runtime_dir.empty()
                    ? std::make_unique<Registrar>(
                          [this] { return source->connect(); }, [this] { wakeup->ring(); }, work())
                    : std::make_unique<Registrar>(runtime_dir, [this] { wakeup->ring(); })) {
    source->watch(wakeup->fd());
    const std::lock_guard lock(LivingCores::living().mutex);
    LivingCores::living().cores.insert(this);
}

ClusterCore::~ClusterCore() {
    const std::lock_guard lock(LivingCores::living().mutex);
    LivingCores::living().cores.erase(this);
}

Status ClusterCore::start(std::chrono::milliseconds timeout) {
    std::unique_lock lock(mutex);
    if (!source->is_driven()) {
        Result<Thread> following = Thread::start([this] { follow(); });
        if (!following) {
            return following.error();
        }
        threads.push_back(*std::move(following));
    }
    const auto is_answered = [this] { return source->view().epoch() != 0; };
    const auto is_over = [&] { return is_answered() || !source->refusal().empty(); };
    for (auto left = timeout; !wait(lock, left, is_over) && timeout > 0ms && left > 0ms;) {
        left = timeout - std::chrono::ceil<std::chrono::milliseconds>(
                             std::chrono::steady_clock::now() - source->starting_until());
    }
    if (is_answered()) {
        return Status();
    }
    const std::string refusal = source->refusal();
    return Error{
        ErrorCode::Unavailable,
        refusal.empty() ? "no agent answers at " + local::control_path(runtime_dir) : refusal};
}

void ClusterCore::leave_to_parent() {
    // A forked child replaces the condition variable without running its destructor, because
    // threads of the parent may have been waiting on it.
    new (&changed) std::condition_variable;
    // A forked child can neither join nor detach its parent's threads, so it leaks their handles.
    new (&threads) std::vector<Thread>;
    callbacks.leave_to_parent();
    event_backlogs.clear();
    source->is_driven() ? wakeup->renew() : wakeup->discard();
    followed_members.leave_to_parent();
    for (const auto& [name, service] : services) {
        service->table.forget_readers();
        service->backlogs.clear();
    }
    if (machine != nullptr) {
        machine->leave_to_parent();
    }
    registrar->leave_to_parent();
    source->leave_to_parent();
    is_inherited = true;
}

void ClusterCore::begin_in_child() {
    std::unique_lock lock(mutex);
    if (threads.empty() && !is_stopping && source->refusal().empty()) {
        wakeup->renew();
        Result<Thread> following = Thread::start([this] { follow(); });
        if (!following) {
            return;  // The next call retries. Until then, the view stays as the parent had it.
        }
        threads.push_back(*std::move(following));
        machine = new_machine(runtime_dir);
        for (const auto& [name, service] : services) {
            // The parent's requests in flight are not those of this process.
            service->table.publish(std::make_unique<const ServiceTable>(
                ServiceTable(wakeup, machine).updated(source->view(), name)));
            service->turns = picker_random();
        }
    }
    wait(lock, kUpdateTimeout,
         [this] { return source->is_current() || is_stopping || !source->refusal().empty(); });
    is_inherited = false;
}

void ClusterCore::wait_for_updates() {
    const bool is_settled = source->is_current() || !source->refusal().empty();
    auto timeout = is_settled ? std::chrono::milliseconds(kIdleWait) : kWaitUntilCurrent;
    const auto due = registrar->next_turn();
    const auto now = Registrar::Clock::now();
    if (due < now + timeout) {
        timeout = std::max(0ms, std::chrono::ceil<std::chrono::milliseconds>(due - now));
    }
    std::array<pollfd, 3> watched{pollfd{wakeup->fd(), POLLIN, 0}, pollfd{source->fd(), POLLIN, 0},
                                  pollfd{registrar->fd(), POLLIN, 0}};
    ::poll(watched.data(), watched.size(), static_cast<int>(timeout.count()));
}

void ClusterCore::follow() {
    while (true) {
        run_once();
        wait_for_updates();
        const std::lock_guard lock(mutex);
        if (is_stopping) {
            return;
        }
    }
}

int ClusterCore::fd() const {
    return source->fd() >= 0 ? source->fd() : wakeup->fd();
}

void ClusterCore::run_once() {
    wakeup->silence();
    read_source(0ms);
    source->deliver_log();
    callbacks.call_all();
}

// If the application runs the event loop, a blocking call processes messages but runs no callbacks,
// whose locks the caller may hold. The wakeup descriptor makes the loop run them later, in turn().
std::function<bool()> ClusterCore::work() {
    if (!source->is_driven()) {
        return {};
    }
    return [this] {
        read_source(kWork);
        wakeup->ring();
        return source->refusal().empty();
    };
}

void ClusterCore::read_source(std::chrono::milliseconds timeout) {
    source->work(timeout);
    {
        const std::lock_guard lock(mutex);
        if (is_stopping) {
            return;  // The view is frozen from now on.
        }
        const Batch news = source->poll();
        followed_members.update(*source, news);
        update_services(news);
        for (const auto& backlog : event_backlogs) {
            backlog->add(news);
        }
        ++iteration_count;
        renew_trust();
        changed.notify_all();
        report_outcomes();
    }
    if (registrar->turn()) {
        const std::lock_guard lock(mutex);
        offer_rings();
        ++changes;
        changed.notify_all();
    }
    const std::lock_guard lock(mutex);
    renew_trust();
}

// Computes until when this process may rely on owning its keys. Peers take over a machine's keys
// about a second after its agent has died, but wait for an agent that has announced a restart.
void ClusterCore::renew_trust() {
    const auto now = std::chrono::steady_clock::now();
    const auto heard_at = source->heard_at();
    const auto heard_before = std::exchange(heard_at_, heard_at);
    const bool was_connected = std::exchange(is_connected_, registrar->fd() >= 0);
    if (was_connected && !is_connected_) {
        lost_agent_at_ = now;
    } else if (lost_agent_at_ && heard_at > *lost_agent_at_) {
        lost_agent_at_.reset();
    }
    const bool is_first = heard_before == std::chrono::steady_clock::time_point();
    if (!is_first && heard_at > heard_before + kSilenceTrusted) {
        trusted_from_ = heard_at + kCatchUp;
    }
    has_agent_died = !runtime_dir.empty() && lost_agent_at_ && !absences_.is_agent_restarting();
    const bool may_others_have_keys =
        has_agent_died || (!source->is_driven() && now < trusted_from_);
    trusted_until = may_others_have_keys || source->problem().kind == ProblemKind::Removed
                        ? std::chrono::steady_clock::time_point()
                        : heard_at + kSilenceTrusted;
}

void ClusterCore::report_outcomes() {
    const auto now = std::chrono::steady_clock::now();
    if (now < report_at_) {
        return;
    }
    report_at_ = now + kOutcomeInterval;
    release_unused(source->now(), services);
    if (machine != nullptr) {
        machine->tidy();
    }
    if (!source->is_current()) {
        return;
    }
    for (const auto& [name, service] : services) {
        const Document answers =
            service->table.read([](const ServiceTable& table) { return table.take_answers(); });
        if (!answers.empty() || now >= service->report_use_at) {
            service->report_use_at = now + kUseInterval;
            source->take_answers(name, answers);
        }
    }
}

std::shared_ptr<FollowedService> ClusterCore::service_named(const std::string& name) {
    if (!services.contains(name)) {
        if (++added_service_count_ % kEmptyServicesMax == 0) {
            release_unused(source->now(), services);
        }
        services[name] = std::make_shared<FollowedService>(
            name, ServiceTable(wakeup, machine).updated(source->view(), name));
    }
    const auto& service = services.at(name);
    service->asked_at = source->now();
    return service;
}

void ClusterCore::update_services(const Batch& news) {
    const View& view = source->view();
    for (const auto& [name, service] : services) {
        if (news.events.size() > 1 && !service->backlogs.empty()) {
            service->offer_each(ownership_of(*service), news.events);
        }
    }
    absences_.update(std::chrono::steady_clock::now(), view, news, source->restart_grace());
    epoch = view.epoch();
    returns = absences_.return_count();
    const auto members = changed_members(news);
    for (const auto& [name, service] : services) {
        changes += service->update(view, members) ? 1U : 0U;
    }
    offer_rings();
}

Ownership ClusterCore::ownership_of(const FollowedService& service) const {
    return {service.present(), registrar->names_of(service.name), returns, absences_.gap_count()};
}

void ClusterCore::offer_rings() {
    for (const auto& [name, service] : services) {
        for (const auto& backlog : service->backlogs) {
            backlog->offer(ownership_of(*service));
        }
    }
}

Status ClusterCore::add_task(const std::shared_ptr<ViewTask>& task) {
    begin();
    std::unique_lock lock(mutex);
    if (is_stopping) {
        return Status();
    }
    tasks.push_back(task);
    if (source->is_driven()) {
        lock.unlock();
        call_each_iteration([task] { task->run_once(); });
        return Status();
    }
    Result<Thread> running = Thread::start([this, task] {
        std::uint64_t seen = 0;
        for (auto pause = std::optional(0ms); pause; pause = task->run_once()) {
            std::unique_lock waiting(mutex);
            changed.wait_for(waiting, *pause,
                             [&] { return is_stopping || iteration_count != seen; });
            if (is_stopping) {
                return;
            }
            seen = iteration_count;
        }
    });
    if (!running) {
        return running.error();
    }
    threads.push_back(*std::move(running));
    return Status();
}

void ClusterCore::call_each_iteration(std::function<void()> function) {
    const auto callback = std::make_shared<ClusterCallback>();
    callback->next = [function = std::move(function)] { return function; };
    static_cast<void>(callbacks.start(callback));  // Only the start of a thread can fail.
}

bool ClusterCore::wait(std::unique_lock<std::mutex>& lock,
                       std::chrono::milliseconds timeout,
                       const std::function<bool()>& is_done) {
    return wait_for(changed, lock, timeout, is_done, work());
}

// Waits until the application has been told of the registrar's pending problems. read_source()
// raises `iteration_count` before it delivers them, so only the second rise proves the delivery.
void ClusterCore::wait_until_reported() {
    std::unique_lock lock(mutex);
    for (int i = 0; i < 2; ++i) {
        wakeup->ring();
        wait(lock, kUpdateTimeout,
             [this, seen = iteration_count] { return is_stopping || iteration_count != seen; });
    }
}

void ClusterCore::hand_over(const RegisteredInstance& registered) {
    std::unique_lock lock(mutex);
    if (source->is_driven()) {
        wait(lock, kHandOverMax, [&] { return shown(registered) == nullptr; });
        lock.unlock();
        run_once();
        return;
    }
    const auto deadline = std::chrono::steady_clock::now() + kHandOverMax;
    const bool has_ended = registered.process == ::getpid() &&
                           !registrar->names_of(registered.service).contains(name_of(registered));
    if (!has_ended || !callbacks.can_await_moves()) {
        // Nothing to wait for, or the caller is a callback, which would wait for itself.
        return;
    }
    changed.wait_until(lock, deadline, [&] { return is_stopping || shown(registered) == nullptr; });
    const std::uint64_t last = ++changes;
    changed.notify_all();
    changed.wait_until(lock, deadline, [&] { return is_stopping || callbacks.have_handled(last); });
}

const ServiceInstance* ClusterCore::shown(const RegisteredInstance& registered) const {
    return registered.id.read([&](const InstanceId& id) -> const ServiceInstance* {
        const MemberInfo* const member = source->view().find(id.member);
        if (member == nullptr) {
            return nullptr;
        }
        const auto found =
            std::ranges::find_if(member->services, [&](const ServiceInstance& instance) {
                return instance.service == registered.service && instance.number == id.number &&
                       instance.state != ServiceState::Ended;
            });
        return found == member->services.end() ? nullptr : &*found;
    });
}

void ClusterCore::stop() {
    std::vector<std::weak_ptr<ViewTask>> running;
    {
        const std::lock_guard lock(mutex);
        running = tasks;
    }
    for (const auto& each : running) {
        if (const auto task = each.lock()) {
            task->on_cluster_destroyed();
        }
    }
    std::vector<Thread> ending;
    {
        const std::lock_guard lock(mutex);
        is_stopping = true;
        ending.swap(threads);
        changed.notify_all();
    }
    wakeup->ring();
    callbacks.stop(shared_from_this());
    for (Thread& thread : ending) {
        if (thread.id() == std::this_thread::get_id()) {
            thread.detach();
            keep_until_thread_ends(shared_from_this());
        } else {
            thread.join();
        }
    }
    registrar->end();
    source->end();
}

}  // namespace memberd

#include "membership/embedded/joined_source.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <netinet/in.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include <fmt/format.h>
#include <spdlog/sinks/base_sink.h>

#include "detector/timing.hpp"
#include "gossip/joining/restart.hpp"
#include "gossip/zmq/accept_limit.hpp"
#include "gossip/zmq/transport.hpp"
#include "membership/addons/keys/rotation/key_rotation.hpp"
#include "membership/embedded/embedded_member.hpp"
#include "membership/member/bootstrap/initial_sync.hpp"
#include "membership/member/machine_network.hpp"
#include "membership/os/resolver.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Duration kWaitMax = 1s;
constexpr Duration kForgetTimeout = 10s;
// At most this many log lines wait for the application's log callback; further ones are dropped.
constexpr std::size_t kLinesMax = 1000;
// An embedded member needs two threads for libzmq, one for the resolver, and one for its loop.
constexpr std::size_t kThreadsNeeded = 4;

// A member that ends and rejoins within the same second still needs a higher generation.
std::uint64_t new_generation() {
    static std::atomic<std::uint64_t> last = 0;
    const std::int64_t now = unix_seconds(os_wall_time());
    std::uint64_t before = last;
    std::uint64_t next = 0;
    do {
        next = next_generation(before, now);
    } while (!last.compare_exchange_weak(before, next));
    return next;
}

std::uint16_t port_of(int fd) {
    sockaddr_storage address{};
    socklen_t size = sizeof address;
    ::getsockname(fd, reinterpret_cast<sockaddr*>(&address), &size);
    return address.ss_family == AF_INET
               ? ntohs(reinterpret_cast<const sockaddr_in*>(&address)->sin_port)
           : address.ss_family == AF_INET6
               ? ntohs(reinterpret_cast<const sockaddr_in6*>(&address)->sin6_port)
               : std::uint16_t{0};
}

// For a child after fork(): its copies of the member's sockets would keep them open, and the peers
// wouldn't notice at once that the parent has died.
void close_connections_to(std::uint16_t port) {
    std::vector<int> copies;
    std::error_code error;
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd", error)) {
        const int fd = std::stoi(entry.path().filename());
        if (port_of(fd) == port) {
            copies.push_back(fd);
        }
    }
    std::ranges::for_each(copies, ::close);
}

}  // namespace

// The member's threads and sockets. A child after fork() must not touch or even destroy them.
struct JoinedSource::Running final : LoopHooks {
    explicit Running(ZmqContext opened) : context(std::move(opened)) {}

    void serve_input() override {
        for (const Inbox::Message& message : inbox->pop_all()) {
            message();
        }
        for (const HostPort& name : member->member.bootstrap.names_due()) {
            // If the resolver is busy, the name is due again later.
            static_cast<void>(resolver->request(name));
        }
        while (const auto answer = resolver->answer()) {
            member->member.bootstrap.on_resolved(*answer);
        }
    }

    ZmqContext context;
    std::unique_ptr<ZmqTransport> transport;
    std::unique_ptr<Resolver> resolver;
    std::shared_ptr<Inbox> inbox;
    std::unique_ptr<EmbeddedMember> member;
    std::unique_ptr<InitialSync> initial_sync;
    std::unique_ptr<MachineNetwork> network;
    std::unique_ptr<KeysInUse> keys;
    std::unique_ptr<KeyRotation> rotation;
    Waiter waiter;
    Instant due = os_now();  // the next pass, even if nothing arrives
    Thread thread;
};

// Queues log lines for another thread, so that a slow log callback can't delay answers to probes.
class JoinedSource::Lines final : public spdlog::sinks::base_sink<std::mutex> {
  public:
    explicit Lines(JoinedSource& source) : source_(source) {}

  private:
    void sink_it_(const spdlog::details::log_msg& message) override {
        const std::lock_guard lock(source_.mutex_);
        if (source_.lines_.size() < kLinesMax) {
            source_.lines_.push_back(line_for_programs(message));
            source_.bell_.ring();
        }
    }

    void flush_() override {}

    JoinedSource& source_;
};

JoinedSource::JoinedSource(OnLog on_log) : on_log_(std::move(on_log)) {}

JoinedSource::~JoinedSource() {  // NOLINT(bugprone-exception-escape)
    end();
}

Result<std::unique_ptr<JoinedSource>> JoinedSource::create(AgentConfig config,
                                                           UsableKeys keys,
                                                           std::vector<std::uint16_t> other_ports,
                                                           OnLog on_log,
                                                           bool is_driven) {
    if (const Status free = check_free_threads(kThreadsNeeded); !free) {
        return free.error();  // libzmq would abort the process if it couldn't start a thread.
    }
    // Accepted connections get only a share of the descriptors, because the application needs some.
    rlimit limit{};
    ::getrlimit(RLIMIT_NOFILE, &limit);
    set_accept_limits(share_descriptors(limit.rlim_cur));
    const Moment now = os_moment();
    Result<ZmqContext> context = ZmqContext::create();
    if (!context) {
        return context.error();
    }
    auto transport =
        ZmqTransport::create(now.at, *context,
                             {.bind = config.bind,
                              .connections_max = connections_max(timing_of(config.profile)),
                              .keys = keys.keys,
                              .other_ports = std::move(other_ports)});
    auto resolver = Resolver::create();
    auto inbox = Inbox::create();
    std::array<int, 2> ends{-1, -1};
    if (!transport || !resolver || !inbox) {
        return !transport ? transport.error() : !resolver ? resolver.error() : inbox.error();
    }
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        return Error{ErrorCode::System, "no descriptor is free"};
    }
    const Endpoint bound = (*transport)->bound();
    config.bind.port = bound.port;
    if (config.is_advertise_found) {
        config.advertise->port = bound.port;
    }
    if (config.name.empty()) {
        config.name = fmt::format("{}-{}", system_defaults().host_name, bound.port);
    }
    describe_keys(config.attributes, keys);

    std::unique_ptr<JoinedSource> source(new JoinedSource(std::move(on_log)));
    if (is_driven) {
        auto loop = LoopFd::create();
        if (!loop) {
            return loop.error();
        }
        source->loop_ = *std::move(loop);
    }
    source->program_end_.reset(ends[0]);
    source->name_ = config.name;
    Result<LocalServices> services = LocalServices::create(ends[1], config.name);
    if (!services) {
        return services.error();
    }
    source->running_ = std::make_unique<Running>(*std::move(context));
    source->running_->transport = *std::move(transport);
    source->running_->resolver = *std::move(resolver);
    source->running_->inbox = *std::move(inbox);
    const Status started =
        source->start(std::move(config), std::move(keys), now, *std::move(services));
    return started ? Result(std::move(source)) : started.error();
}

Status JoinedSource::start(AgentConfig config,
                           UsableKeys keys,
                           const Moment& now,
                           LocalServices services) {
    auto log = std::make_shared<spdlog::logger>("memberd");
    log->set_level(spdlog::level::info);
    if (on_log_) {
        log->sinks().push_back(std::make_shared<Lines>(*this));
    }
    Running& running = *running_;
    running.member = std::make_unique<EmbeddedMember>(
        EmbeddedMember::Beginning{std::move(config), running.transport->bound(), new_generation(),
                                  draw_entropy(), std::move(log), now},
        *running.transport, std::move(services), running.inbox);
    EmbeddedMember& member = *running.member;
    running.initial_sync = std::make_unique<InitialSync>(member.core, member.member.bootstrap);
    service_uses_ = member.core.service_uses;
    running.keys =
        std::make_unique<KeysInUse>(member.core, member.member.metadata, member.member.bootstrap,
                                    *running.transport, running.inbox, std::move(keys));
    running.rotation = std::make_unique<KeyRotation>(member.core, *running.keys);
    running.network =
        std::make_unique<MachineNetwork>(member.member, *running.transport, *running.initial_sync);
    ClusterMember::Host& host = member.member.host;
    host.clock = os_now;
    host.hooks.insert(host.hooks.end(), {running.network.get(), running.rotation.get(), &running});
    running.transport->add_to(running.waiter);
    for (const int fd :
         {running.resolver->fd(), running.inbox->fd(), running.member->offers.programs.fd()}) {
        running.waiter.add(fd);
    }
    static_cast<void>(running.member->take_events());  // The first view includes these events.
    view_ = running.member->core.recorder.view().copy();
    is_in_ = !running.member->member.bootstrap.waits_for_seed();
    running.network->contact_seeds();
    if (is_driven()) {
        for (const int fd : running.waiter.fds()) {
            loop_->add(fd);
        }
        loop_->wake_at(running.due);
        return Status();
    }
    Result<Thread> thread = Thread::start([this] { run(); });
    if (!thread) {
        running_.reset();
        return thread.error();
    }
    running.thread = *std::move(thread);
    return Status();
}

void JoinedSource::run() {
    while (!running_->member->has_ended()) {
        pass(kWaitMax);
    }
}

void JoinedSource::pass(Duration timeout) {
    Running& running = *running_;
    EmbeddedMember& member = *running.member;
    const Duration wait = std::clamp(running.due - os_now(), Duration::zero(), timeout);
    running.waiter.wait(std::chrono::ceil<std::chrono::milliseconds>(wait));
    const Moment now = os_moment();
    member.member.run_once(now, now.at - running.due);
    if (member.has_ended()) {
        running.rotation->save_at_exit();
    }
    report();
    const Instant after = os_now();
    running.due = std::clamp(std::min({member.next_deadline(), running.transport->next_deadline(),
                                       running.initial_sync->next_deadline()}),
                             after, after + kWaitMax);
}

// Passes the member's events and failure to the application's side.
void JoinedSource::report() {
    EmbeddedMember& member = *running_->member;
    const bool was_in =
        is_in_.exchange(!member.member.bootstrap.waits_for_seed() &&
                        running_->initial_sync->state() != InitialSyncState::Pending);
    std::vector<Event> events = member.take_events();
    has_joined_ = has_joined_ || is_in_;
    const std::string& failure = member.core.failure;
    if (events.empty() && failure.empty() && was_in == is_in_) {
        return;
    }
    const std::lock_guard lock(mutex_);
    std::ranges::move(events, std::back_inserter(events_));
    refusal_ = failure.empty()
                   ? ""
                   : fmt::format("{} {}: {}", name_,
                                 has_joined_ ? "is no member any more" : "can't join", failure);
    bell_.ring();
}

Batch JoinedSource::poll() {
    bell_.silence();
    Batch batch;
    {
        const std::lock_guard lock(mutex_);
        batch.events.swap(events_);
    }
    batch.resynced = std::exchange(is_first_, false);
    for (const Event& event : batch.events) {
        view_.apply(event);
    }
    return batch;
}

std::string JoinedSource::refusal() const {
    const std::lock_guard lock(mutex_);
    return refusal_;
}

Problem JoinedSource::problem() const {
    const std::string refused = refusal();
    return refused.empty() ? view_.problem() : Problem{ProblemKind::Removed, refused};
}

void JoinedSource::work(std::chrono::milliseconds timeout) {
    if (!is_driven() || running_ == nullptr) {
        return;
    }
    pass(timeout);
    if (running_->member->has_ended()) {
        running_.reset();  // closes all that the loop waits for
        loop_->wake_at(kNever);
    } else {
        loop_->wake_at(running_->waiter.wait(0ms) ? os_now() : running_->due);
    }
}

Status JoinedSource::forget(const std::string& name) {
    if (const std::string refused = refusal(); !refused.empty() || running_ == nullptr) {
        return Error{ErrorCode::Unavailable, refused};
    }
    // Shared, because the member's thread may run it after this call has given up.
    const auto task = std::make_shared<std::packaged_task<Status()>>([this, name] {
        Status status = running_->member->forget(name);
        if (status) {
            running_->rotation->forget(name);
        }
        return status;
    });
    std::future<Status> result = task->get_future();
    running_->inbox->put([task] { (*task)(); });
    work(0ms);
    if (result.wait_for(is_driven() ? Duration::zero() : kForgetTimeout) !=
        std::future_status::ready) {
        return Error{ErrorCode::Unavailable, name_ + " doesn't answer"};
    }
    return result.get();
}

void JoinedSource::watch(int fd) {
    if (is_driven()) {
        loop_->add(fd);
    }
}

void JoinedSource::deliver_log() {
    std::deque<LogLine> lines;
    {
        const std::lock_guard lock(mutex_);
        lines.swap(lines_);
    }
    for (const auto& [level, line] : lines) {
        call_application([&, level = level, &line = line] { on_log_(level, line); });
    }
}

void JoinedSource::end() {
    if (running_ == nullptr) {
        deliver_log();
        return;
    }
    running_->inbox->put([this] { running_->member->leave(); });
    if (is_driven()) {
        run();
        loop_->wake_at(kNever);
    } else {
        running_->thread.join();
    }
    running_.reset();
    deliver_log();
    const std::lock_guard lock(mutex_);
    refusal_ = refusal_.empty() ? name_ + " has left the cluster" : refusal_;
}

void JoinedSource::leave_to_parent() {
    if (running_ == nullptr) {
        return;
    }
    const Running* const of_parent = running_.release();
    close_connections_to(of_parent->transport->bound().port);
    if (is_driven()) {
        loop_->leave_to_parent();
    }
    bell_.discard();
    lines_.clear();
    refusal_ = fmt::format(
        "this process is a child of the member {}, so its answers stay as they were at fork()",
        name_);
}

}  // namespace memberd

#include "membership/lease.hpp"

#include <array>
#include <atomic>
#include <cerrno>
#include <condition_variable>
#include <csignal>
#include <ctime>
#include <exception>
#include <mutex>
#include <new>
#include <poll.h>
#include <pthread.h>
#include <set>
#include <sstream>
#include <string_view>
#include <sys/socket.h>
#include <sys/wait.h>
#include <system_error>
#include <thread>
#include <unistd.h>
#include <utility>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "membership/base/classic_stream.hpp"
#include "membership/base/process.hpp"
#include "membership/base/thread.hpp"

namespace memberd {
namespace {

constexpr int kLeasePollMs = 500;
// The helper process releases the lease within 3 s.
constexpr std::int64_t kEndTimeoutNs = 5'000'000'000;

// This clock also counts the time that a machine is suspended.
std::int64_t boot_now_ns() {
    timespec now{};
    ::clock_gettime(CLOCK_BOOTTIME, &now);
    return static_cast<std::int64_t>(now.tv_sec) * 1'000'000'000 + now.tv_nsec;
}

}  // namespace

// All leases of this process. The helper process releases a lease when its socket is closed. So a
// forked child closes its copy: otherwise the lease would outlive a killed parent.
class LivingLeases {
  public:
    // Never destroyed: a process may fork while it ends.
    static LivingLeases& living() {
        static auto* const living = new LivingLeases;
        return *living;
    }

    void add(LeaseState* lease) {
        const std::lock_guard lock(mutex_);
        leases_.insert(lease);
    }

    void remove(LeaseState* lease) {
        const std::lock_guard lock(mutex_);
        leases_.erase(lease);
    }

  private:
    LivingLeases() {
        ::pthread_atfork([] { living().mutex_.lock(); }, [] { living().mutex_.unlock(); },
                         [] {
                             living().leave_to_parent();
                             living().mutex_.unlock();
                         });
    }

    void leave_to_parent();

    std::mutex mutex_;
    std::set<LeaseState*> leases_;
};

struct LeaseState {
    LeaseState(std::function<void(const std::string&)> function, int connected)
        : on_end(std::move(function)),
          socket(connected) {
        LivingLeases::living().add(this);
    }

    LeaseState(const LeaseState&) = delete;
    LeaseState& operator=(const LeaseState&) = delete;

    ~LeaseState() {
        release(implied_end());
        if (::getpid() != owner) {
            // A forked child can't join or detach its parent's thread, so it leaks the handle.
            new (&thread) Thread;
            new (&stand_in) Thread;
        } else if (thread.is_joinable()) {
            thread.detach();  // The destructor runs on that very thread.
            stop_stand_in();
        }
        LivingLeases::living().remove(this);
        socket.reset();  // At once: a child that is forked from now on would keep its copy.
    }

    void follow();
    void call_on_end(const std::string& reason);
    void stop_stand_in();
    void update();
    void on_line(const std::string& line);
    void end(const std::string& reason);
    [[nodiscard]] JobEnd implied_end() const;
    void release(JobEnd job_end);

    const std::function<void(const std::string&)> on_end;
    bool is_job = false;
    const int earlier_exceptions = std::uncaught_exceptions();
    const pid_t owner = ::getpid();
    OwnedFd socket;  // to the helper
    pid_t helper = -1;
    std::atomic<std::int64_t> deadline_ns{0};
    std::atomic<std::uint64_t> token{0};

    std::mutex mutex;
    std::condition_variable changed;
    // Protected by the mutex.
    std::string received;
    std::string problem;  // why it has ended, or should end
    std::string job_failure;
    bool has_ended = false;
    bool is_done = false;    // Another process has done the job.
    bool is_closed = false;  // The helper has ended.
    std::int64_t released_ns = 0;

    Thread thread;
    Thread stand_in;  // reads the renewals while `thread` runs on_end
    std::atomic<bool> is_in_on_end{false};
    std::atomic<bool> has_called_on_end{false};
};

void LivingLeases::leave_to_parent() {
    for (LeaseState* const lease : leases_) {
        lease->socket.reset();
    }
    leases_.clear();
}

// The thread. It ends when the helper has ended.
void LeaseState::follow() {
    bool is_told = false;
    bool is_killed = false;
    while (true) {
        pollfd ready{socket.get(), POLLIN, 0};
        ::poll(&ready, 1, kLeasePollMs);
        update();
        std::unique_lock lock(mutex);
        if (!problem.empty() && token != 0 && released_ns == 0 && !std::exchange(is_told, true)) {
            const std::string reason = problem;
            lock.unlock();
            if (on_end) {
                call_on_end(reason);
            }
            lock.lock();
        }
        if (is_closed) {
            break;
        }
        if (released_ns != 0 && boot_now_ns() > released_ns + kEndTimeoutNs && !is_killed) {
            is_killed = true;
            ::kill(helper, SIGKILL);
        }
    }
    while (::waitpid(helper, nullptr, 0) < 0 && errno == EINTR) {
    }
}

// A holder that is asked to release its lease may take long in on_end. The helper would take it for
// frozen if no thread read the renewals meanwhile.
void LeaseState::call_on_end(const std::string& reason) {
    has_called_on_end = true;
    is_in_on_end = true;
    Result<Thread> reading = Thread::start([this] {
        while (is_in_on_end && deadline_ns != 0) {
            pollfd ready{socket.get(), POLLIN, 0};
            ::poll(&ready, 1, kLeasePollMs);
            update();
        }
    });
    if (reading) {
        stand_in = *std::move(reading);
    }
    call_application([&] { on_end(reason); });
    stop_stand_in();
}

void LeaseState::stop_stand_in() {
    is_in_on_end = false;
    if (stand_in.is_joinable()) {
        stand_in.join();
    }
}

// Reads what the helper has said.
void LeaseState::update() {
    const std::lock_guard lock(mutex);
    std::array<char, 4096> bytes{};
    while (!is_closed) {
        const ssize_t size = ::recv(socket.get(), bytes.data(), bytes.size(), MSG_DONTWAIT);
        if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
            break;
        }
        is_closed = size <= 0;
        received.append(bytes.data(), size > 0 ? static_cast<std::size_t>(size) : 0);
        std::size_t line_end = 0;
        while ((line_end = received.find('\n')) != std::string::npos) {
            on_line(received.substr(0, line_end));
            received.erase(0, line_end + 1);
        }
    }
    if (is_closed) {
        end("its helper process has ended");
    } else if (token != 0 && boot_now_ns() >= deadline_ns) {
        end("it was not renewed in time");
    }
    changed.notify_all();
}

void LeaseState::on_line(const std::string& line) {
    const std::size_t space = line.find(' ');
    const std::string what = line.substr(0, space);
    const std::string text = space == std::string::npos ? "" : line.substr(space + 1);
    if (what == "held" && !has_ended) {
        std::uint64_t number = 0;
        std::int64_t deadline = 0;
        Classic<std::istringstream>(text) >> number >> deadline;
        deadline_ns = deadline;
        token = number;
    } else if (what == "asked" && problem.empty()) {
        problem = text;
    } else if (what == "lost") {
        end(text);
    } else if (what == "failed") {  // `done` follows.
        job_failure = "failed " + text;
    } else if (what == "done") {
        is_done = true;
        end("it is done");
    }
}

void LeaseState::end(const std::string& reason) {
    if (!has_ended) {
        has_ended = true;
        deadline_ns = 0;
        problem = reason;
    }
}

JobEnd LeaseState::implied_end() const {
    if (has_called_on_end) {  // The program may have left its work undone for that reason.
        return JobEnd::Interrupted;
    }
    return std::uncaught_exceptions() > earlier_exceptions ? JobEnd::Failed : JobEnd::Done;
}

void LeaseState::release(JobEnd job_end) {
    if (::getpid() != owner) {
        return;  // After fork(), the lease still belongs to the parent.
    }
    {
        const std::lock_guard lock(mutex);
        if (is_job && !has_ended && job_end != JobEnd::Interrupted) {
            const std::string_view line =
                job_end == JobEnd::Done ? "done\n" : "failed its program has reported a failure\n";
            [[maybe_unused]] const ssize_t size =
                ::send(socket.get(), line.data(), line.size(), MSG_NOSIGNAL);
        }
        released_ns = boot_now_ns();
        has_ended = true;
        deadline_ns = 0;
    }
    ::shutdown(socket.get(), SHUT_WR);
    if (thread.is_joinable() && thread.id() != std::this_thread::get_id()) {
        thread.join();
    }
}

Result<Lease> Lease::take(const std::string& name,
                          const std::string& runtime_dir,
                          const LeaseOptions& options) {
    return take_with_freeze_timeout(name, runtime_dir, std::nullopt, options);
}

Result<Lease> Lease::take_with_freeze_timeout(
    const std::string& name,
    const std::string& runtime_dir,
    std::optional<std::chrono::milliseconds> freeze_timeout,
    const LeaseOptions& options) {
    if (freeze_timeout && *freeze_timeout < std::chrono::seconds(1)) {
        return Error{ErrorCode::BadInput, "the freeze timeout must be at least 1 s"};
    }
    std::array<int, 2> sockets{};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets.data()) != 0) {
        return Error{ErrorCode::System,
                     "no socket for a lease: " + std::generic_category().message(errno)};
    }
    OwnedFd helper_end(sockets[1]);
    auto state = std::make_unique<LeaseState>(options.on_end, sockets[0]);
    std::vector<std::string> words{"memberctl", "--runtime-dir", runtime_dir, "lock",
                                   name,        "--report"};
    if (options.wait) {
        words.insert(words.end(), {"--wait", std::to_string(options.wait->count()) + "ms"});
    }
    if (freeze_timeout) {
        words.insert(words.end(),
                     {"--freeze-timeout", std::to_string(freeze_timeout->count()) + "ms"});
    }
    if (options.once) {
        words.insert(words.end(), {"--once", std::to_string(options.once->count()) + "ms"});
        state->is_job = true;
    }
    const int error =
        start_program(words, {sockets[1], sockets[1]}, ProgramSignals::Inherited, state->helper);
    helper_end.reset();
    if (error != 0) {
        return Error{ErrorCode::System,
                     "memberctl can't be run: " + std::generic_category().message(error)};
    }
    Result<Thread> following = Thread::start([shared = state.get()] { shared->follow(); });
    if (!following) {
        ::kill(state->helper, SIGKILL);
        ::waitpid(state->helper, nullptr, 0);
        return following.error();
    }
    state->thread = *std::move(following);
    std::unique_lock lock(state->mutex);
    state->changed.wait(lock, [&] { return state->token != 0 || state->has_ended; });
    const std::string problem = state->problem;
    const bool is_done = state->is_done;
    lock.unlock();
    if (state->token == 0 && !is_done) {
        return Error{ErrorCode::Unavailable, "no lease of " + name + ": " + problem};
    }
    return Lease(std::move(state));
}

Lease::Lease(std::unique_ptr<LeaseState> state) : state_(std::move(state)) {}

Lease::Lease(Lease&&) noexcept = default;
Lease::~Lease() = default;

std::uint64_t Lease::token() const {
    return state_->token;
}

bool Lease::is_held() const {
    if (boot_now_ns() >= state_->deadline_ns && ::getpid() == state_->owner) {
        state_->update();  // The lease may have been renewed while the thread was delayed.
    }
    return boot_now_ns() < state_->deadline_ns;
}

std::string Lease::job_failure() const {
    return state_->job_failure;  // It is written only before take() returns.
}

void Lease::release() {
    state_->release(state_->implied_end());
}

void Lease::release(JobEnd end) {
    state_->release(end);
}

}  // namespace memberd

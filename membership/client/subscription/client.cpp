#include "membership/client.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdint>
#include <optional>
#include <poll.h>
#include <sys/epoll.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "detector/base/owned_fd.hpp"
#include "detector/base/random.hpp"
#include "membership/client/subscription/client_internals.hpp"
#include "membership/client/subscription/snapshot_reader.hpp"
#include "membership/client/subscription/takeover.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/local_stream.hpp"
#include "membership/local_api/page_joiner.hpp"

namespace memberd {
namespace {

using Clock = std::chrono::steady_clock;

// How long a client waits for the next page of a snapshot. The time doubles after each request that
// has timed out. Otherwise a client would discard every snapshot of a busy agent as late.
constexpr std::chrono::milliseconds kSnapshotTimeoutFirst{3000};
constexpr std::chrono::milliseconds kSnapshotTimeoutMax{48'000};
// Pause between attempts to send while the agent is not connected.
constexpr std::chrono::milliseconds kSendRetryInterval{20};
constexpr auto kSilenceMax = std::chrono::seconds(5);
// After a restart of the agent, all its clients need a snapshot. Each waits for a random time, at
// most this, so that they don't ask at the same instant.
constexpr std::uint64_t kResyncSpreadMs = 400;
// At most this many publications are handled before poll() returns.
constexpr std::size_t kBatchMax = 10'000;
// While a client waits for an answer, it asks this often whether the agent is still fetching its
// first member list. If so, the client assumes for kStartingFor that this goes on, and keeps
// waiting.
constexpr std::chrono::milliseconds kStartQuestionInterval{250};
constexpr std::chrono::seconds kStartingFor{2};
constexpr std::uint32_t kUsualRestartGraceMs = 30'000;
constexpr double kRestartGraceMsMax = 1e9;

long milliseconds_until(Clock::time_point deadline) {
    const auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - Clock::now());
    return std::max<long>(0, static_cast<long>(left.count()));
}

}  // namespace

struct Client::Impl {
    explicit Impl(std::string directory)
        : runtime_dir(std::move(directory)),
          control(local::control_path(runtime_dir), ZmqStream::Kind::Dealer) {}

    Impl(const Impl&) = delete;
    Impl& operator=(const Impl&) = delete;

    ~Impl();

    const std::string runtime_dir;
    pid_t process = ::getpid();
    ZmqStream control;
    std::optional<ZmqStream> events;
    OwnedFd epoll_fd;
    std::uint64_t next_request_id = 1;

    Follow follow;
    Batch batch;
    bool is_current = false;
    Clock::time_point heard_at{};

    // When to ask for a snapshot again; empty if none is needed.
    std::optional<Clock::time_point> resync_at;
    // The snapshot request that is under way; id 0 if there is none.
    std::uint64_t snapshot_id = 0;
    // The number of the connection on which the request was sent.
    std::uint64_t snapshot_connection = 0;
    Clock::time_point snapshot_deadline{};
    std::chrono::milliseconds snapshot_timeout = kSnapshotTimeoutFirst;
    SnapshotReader snapshot_reader;

    // The request that request() waits for; id 0 if there is none.
    std::uint64_t awaited_id = 0;
    local::PageJoiner pages;
    std::optional<EncodedAnswer> answer;

    // The state of the `info` requests with which a waiting client asks whether its agent is still
    // starting; see await_starting_agent().
    std::optional<Milliseconds> info_delay;
    Clock::time_point ask_info_at = Clock::time_point::max();
    std::uint64_t info_id = 0;
    Clock::time_point starting_until{};

    Milliseconds restart_grace{kUsualRestartGraceMs};
    TakeoverTimes takeover_times;

    void begin_wait();
    void ask_whether_starting();
    void leave_to_parent();
    void close_inherited();
    bool send(std::uint64_t id, std::string_view op, const Document& arguments);
    void receive_replies();
    bool take_awaited_page(local::MessageView message);
    void take_reply(const local::Reply& reply);
    bool take_snapshot_page(local::MessageView message);
    void receive_publications();
    void ask_for_snapshot();
    [[nodiscard]] Clock::time_point resync_time(Clock::time_point now) const;
    void handle_messages();
    void wait(long timeout_ms);
    [[nodiscard]] long poll_interval_ms() const;
};

Client::Impl::~Impl() {
    if (process != ::getpid()) {
        leave_to_parent();
    }
    control.stream.disconnect();
    events.reset();
}

// A child after fork() has copies of its parent's connections. It closes them, and connects itself.
void Client::Impl::leave_to_parent() {
    process = ::getpid();
    close_inherited();
    is_current = false;
    snapshot_id = 0;
    if (events) {
        follow.require_snapshot();
        heard_at = Clock::now();
        resync_at = heard_at;
    }
}

void Client::Impl::close_inherited() {
    control.stream.leave_to_parent();
    if (events) {
        events->stream.leave_to_parent();
        epoll_fd.reset();
    }
}

void ClientInternals::close_inherited(Client& client) {
    client.impl_->close_inherited();
}

const TakeoverTimes& ClientInternals::takeover_times(const Client& client) {
    return client.impl_->takeover_times;
}

bool Client::Impl::send(std::uint64_t id, std::string_view op, const Document& arguments) {
    return control.send(local::encode(local::Request{id, std::string(op), arguments}));
}

void Client::Impl::receive_replies() {
    while (auto bytes = control.receive()) {
        if (take_awaited_page(*bytes) || take_snapshot_page(*bytes)) {
            continue;
        }
        if (const Result<local::Reply> reply = local::decode_reply(*bytes)) {
            take_reply(*reply);
        } else {
            snapshot_reader.fail();  // The message may have been a page of the snapshot.
        }
    }
}

void Client::Impl::begin_wait() {
    if (info_delay) {
        ask_info_at = Clock::now() + *info_delay;
    }
}

void Client::Impl::ask_whether_starting() {
    if (Clock::now() < ask_info_at) {
        return;
    }
    ask_info_at = Clock::time_point::max();
    if ((awaited_id != 0 && !answer) || (snapshot_id != 0 && follow.view().epoch() == 0)) {
        info_id = next_request_id++;
        send(info_id, "info", Document::object());
    }
}

void Client::Impl::take_reply(const local::Reply& reply) {
    if (reply.id == info_id && text_at(reply.payload, "initial_sync") == "pending") {
        const auto now = Clock::now();
        starting_until = now + kStartingFor;
        ask_info_at = now + kStartQuestionInterval;
        snapshot_deadline = now + snapshot_timeout;
    }
}

// Returns false if the message is no reply to the request that request() waits for.
bool Client::Impl::take_awaited_page(local::MessageView message) {
    const auto status = awaited_id == 0 ? std::nullopt : pages.add(awaited_id, message);
    if (status == local::ReplyStatus::Ok) {
        answer = {true, pages.finish(), "", ""};
    } else if (status == local::ReplyStatus::Error) {
        const Document error = local::tree_of_acceptable(pages.finish());
        answer = {false, Document::to_msgpack(Document()), text_at(error, "code"),
                  text_at(error, "message")};
    }
    return status.has_value();
}

// Returns false if the message is no page of the awaited snapshot. The view changes only at the
// last page, and only if all pages were valid.
bool Client::Impl::take_snapshot_page(local::MessageView message) {
    const auto status = snapshot_id == 0 ? std::nullopt : snapshot_reader.add(snapshot_id, message);
    if (!status) {
        return false;
    }
    if (status == local::ReplyStatus::More) {
        snapshot_deadline = Clock::now() + snapshot_timeout;
        return true;
    }
    snapshot_id = 0;
    SnapshotReader reader = std::exchange(snapshot_reader, {});
    if (std::optional<View> snapshot = reader.take_view()) {
        const auto grace_ms = milli_at(reader.fields(), "restart_grace_s", kRestartGraceMsMax);
        restart_grace = Milliseconds(grace_ms.value_or(kUsualRestartGraceMs));
        takeover_times = TakeoverTimes::from_snapshot(reader.fields());
        heard_at = Clock::now();
        follow.snapshot(*std::move(snapshot), batch);
    }
    return true;
}

void Client::Impl::receive_publications() {
    for (std::size_t i = 0; i < kBatchMax; ++i) {
        const auto bytes = events->receive();
        if (!bytes) {
            return;
        }
        if (Result<local::Publication> publication = local::decode_publication(*bytes)) {
            // A message proves the view fresh only if it comes from the agent process that supplied
            // the view, not from a restarted agent.
            if (publication->epoch == follow.view().epoch()) {
                heard_at = Clock::now();
            }
            follow.publication(*std::move(publication), batch);
        }
    }
}

// When to request a snapshot: the first one at once, and a later one after a random delay.
Clock::time_point Client::Impl::resync_time(Clock::time_point now) const {
    if (follow.view().epoch() == 0) {
        return now;
    }
    const auto chance = mix64(static_cast<std::uint64_t>(now.time_since_epoch().count()) ^
                              (static_cast<std::uint64_t>(getpid()) << 40U));
    return now + std::chrono::milliseconds(chance % kResyncSpreadMs);
}

void Client::Impl::ask_for_snapshot() {
    const auto now = Clock::now();
    if (now - heard_at > kSilenceMax) {
        follow.require_snapshot();
    }
    if (!follow.needs_snapshot()) {
        resync_at.reset();
        return;
    }
    if (snapshot_id != 0 && snapshot_connection != control.stream.connections()) {
        snapshot_id = 0;  // The connection was lost, so no answer will come.
        resync_at.reset();
    }
    resync_at = resync_at.value_or(resync_time(now));
    if (now < *resync_at || (snapshot_id != 0 && now < snapshot_deadline)) {
        return;
    }
    if (!events->is_ready() || !send(next_request_id, "snapshot", Document::object())) {
        resync_at = now + kSendRetryInterval;
        return;
    }
    snapshot_reader = {};
    snapshot_timeout = snapshot_id == 0 ? kSnapshotTimeoutFirst
                                        : std::min(2 * snapshot_timeout, kSnapshotTimeoutMax);
    snapshot_id = next_request_id++;
    snapshot_connection = control.stream.connections();
    snapshot_deadline = now + snapshot_timeout;
    begin_wait();
}

// Handles the agent's published events first, and then its replies. A reply may be a snapshot, and
// the view is current only if the events that followed the snapshot have been read too.
void Client::Impl::handle_messages() {
    if (process != ::getpid()) {
        leave_to_parent();
    }
    if (events) {
        if (!epoll_fd) {
            epoll_fd.reset(::epoll_create1(EPOLL_CLOEXEC));
            control.stream.watch_with(epoll_fd.get());
            events->stream.watch_with(epoll_fd.get());
        }
        receive_publications();
    }
    receive_replies();
    if (events) {
        ask_for_snapshot();
        is_current = !follow.needs_snapshot() && Clock::now() - heard_at <= kSilenceMax;
    }
    ask_whether_starting();
}

void Client::Impl::wait(long timeout_ms) {
    timeout_ms = std::min(timeout_ms, milliseconds_until(ask_info_at));
    std::array<pollfd, 2> sockets{pollfd{-1, POLLIN, 0}, pollfd{-1, POLLIN, 0}};
    for (std::size_t i = 0; i < (events ? 2U : 1U); ++i) {
        const LocalStream& stream = i == 0 ? control.stream : events->stream;
        sockets.at(i).fd = stream.fd();
        sockets.at(i).events = stream.has_unsent() ? POLLIN | POLLOUT : POLLIN;
        if (stream.fd() < 0) {
            timeout_ms = std::min(timeout_ms, milliseconds_until(stream.retry_at()) + 1);
        }
    }
    ::poll(sockets.data(), sockets.size(), static_cast<int>(timeout_ms));
}

long Client::Impl::poll_interval_ms() const {
    long interval_ms = 500;
    if (snapshot_id != 0) {
        interval_ms = std::min(interval_ms, milliseconds_until(snapshot_deadline) + 1);
    } else if (resync_at) {
        interval_ms = std::min(interval_ms, milliseconds_until(*resync_at) + 1);
    }
    return interval_ms;
}

Client::Client(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Client::Client(Client&&) noexcept = default;
Client& Client::operator=(Client&&) noexcept = default;
Client::~Client() = default;

Result<Client> Client::open(const std::string& runtime_dir) {
    if (const Status fits = local::check_runtime_dir_length(runtime_dir); !fits) {
        return fits.error();
    }
    return Client(std::make_unique<Impl>(runtime_dir));
}

Result<ClientInternals::EncodedAnswer> ClientInternals::request(Client& client,
                                                                std::string_view op,
                                                                const Document& arguments,
                                                                Client::Milliseconds timeout) {
    Client::Impl& impl = *client.impl_;
    auto deadline = Clock::now() + timeout;
    impl.awaited_id = impl.next_request_id++;
    impl.pages = {};
    impl.answer.reset();
    bool sent = false;
    while (!impl.answer && Clock::now() < deadline) {
        if (!sent && impl.send(impl.awaited_id, op, arguments)) {
            sent = true;
            impl.begin_wait();
        }
        impl.wait(milliseconds_until(sent ? deadline : Clock::now() + kSendRetryInterval));
        impl.handle_messages();
        deadline = std::max(deadline, impl.starting_until + timeout);
    }
    impl.awaited_id = 0;
    if (!impl.answer) {
        return Error{ErrorCode::Unavailable,
                     "no answer from an agent at " + local::control_path(impl.runtime_dir)};
    }
    return *std::exchange(impl.answer, std::nullopt);
}

Result<Client::EncodedAnswer> Client::request_encoded(std::string_view op,
                                                      const Encoded& arguments,
                                                      Milliseconds timeout) {
    return ClientInternals::request(*this, op, Document::from_msgpack(arguments), timeout);
}

bool Client::tell_encoded(std::string_view op, const Encoded& arguments) {
    return impl_->send(impl_->next_request_id++, op, Document::from_msgpack(arguments));
}

Status Client::follow() {
    if (impl_->events) {
        return Status();
    }
    impl_->events.emplace(local::events_path(impl_->runtime_dir), ZmqStream::Kind::Subscriber);
    impl_->heard_at = Clock::now();
    impl_->handle_messages();
    if (!impl_->epoll_fd) {
        impl_->events.reset();
        return Error{ErrorCode::System,
                     "watching the agent's sockets: " + std::generic_category().message(errno)};
    }
    return Status();
}

Batch Client::poll(Milliseconds timeout) {
    MEMBERD_CHECK(impl_->events.has_value(), "follow() comes before poll()");
    const auto deadline = Clock::now() + timeout;
    impl_->handle_messages();
    while (impl_->batch.empty() && Clock::now() < deadline) {
        impl_->wait(std::min(milliseconds_until(deadline), impl_->poll_interval_ms()));
        impl_->handle_messages();
    }
    return std::exchange(impl_->batch, Batch{});
}

const View& Client::view() const {
    return impl_->follow.view();
}

bool Client::is_current() const {
    return impl_->is_current && impl_->process == ::getpid();
}

Clock::time_point Client::heard_at() const {
    return impl_->heard_at;
}

void Client::await_starting_agent(Milliseconds delay) {
    impl_->info_delay = delay;
}

Clock::time_point Client::starting_until() const {
    return impl_->starting_until;
}

Client::Milliseconds Client::restart_grace() const {
    return impl_->restart_grace;
}

std::string Client::refusal() const {
    return impl_->control.stream.refusal();
}

int Client::fd() const {
    return impl_->epoll_fd.get();
}

}  // namespace memberd

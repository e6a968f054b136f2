#include "membership/client/sharding/handoff_driver.hpp"

#include <algorithm>
#include <exception>
#include <string>
#include <unistd.h>
#include <utility>
#include <vector>

#include "membership/client/sharding/handoff_view.hpp"
#include "membership/client/subscription/port_checks.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr auto kLongWait = 500ms;
constexpr auto kShortWait = 50ms;
// A process that wakes up this late has stalled, and reads its agent's news before it hands off.
constexpr auto kStalledAfter = handoff::kStallMin - kLongWait;
constexpr auto kReadAfterStall = 200ms;
constexpr auto kAlone = 1s;  // An agent that has just started may not know the other members.
constexpr auto kPause = 1s;  // before a function that has failed is called again
// An instance is unhealthy once more callbacks than this have failed in a row.
constexpr std::size_t kFailuresTolerated = 1;
constexpr std::chrono::milliseconds kMovedHoldTimeout = 1s;
constexpr auto kReportStopEvery = 10s;
constexpr auto kCheckPortEvery = 1s;

// Returns the error if the callback throws.
std::optional<std::string> try_to_call(const std::function<void(const Keys&)>& function,
                                       const Keys& keys) {
    try {
        if (function) {
            function(keys);
        }
    } catch (const std::exception& error) {
        return *error.what() != '\0' ? error.what() : "it threw an exception without a message";
    } catch (...) {
        return "it threw something";
    }
    return std::nullopt;
}

handoff::Config config_of(const KeepOptions& options) {
    return {options.copies, options.limit, options.give != nullptr, options.take != nullptr,
            options.take != nullptr && options.copies > 1 && !options.may_lose_writes};
}

}  // namespace

Held& Held::operator=(Held&& other) noexcept {
    std::swap(driver_, other.driver_);
    std::swap(key_hash_, other.key_hash_);
    std::swap(copies_, other.copies_);
    std::swap(token_, other.token_);
    std::swap(needs_number_, other.needs_number_);
    std::swap(is_owner_, other.is_owner_);
    return *this;
}

Held::~Held() {
    if (driver_ != nullptr) {
        driver_->release(key_hash_, is_owner_);
    }
}

std::uint32_t Held::token() const {
    return driver_ == nullptr ? token_ : driver_->token_of(*this);
}

HandoffDriver::HandoffDriver(std::shared_ptr<ClusterCore> core,
                             std::shared_ptr<FollowedService> service,
                             std::shared_ptr<RegisteredInstance> registered,
                             KeepOptions options)
    : core_(std::move(core)),
      service_(std::move(service)),
      registered_(std::move(registered)),
      options_(std::move(options)),
      begun_at_(core_->source->now()),
      handoff_(config_of(options_), static_cast<std::uint32_t>(picker_random())),
      weight_milli_(std::exchange(registered_->weight_milli, 0)),
      next_iteration_(begun_at_) {
    handoff_.set_phase(ReplicaPhase::Starting);
    registered_->keys = handoff_.wire_state().report;
    registered_->library_tags = tags_of(handoff_.wire_state());
    registered_->has_only_copy = handoff_.has_only_copy();
}

bool HandoffDriver::is_replica() const {
    return config_of(options_).is_guarded;
}

Status HandoffDriver::start() {
    shutdown_.add_to_living();
    Status started = core_->add_task(shared_from_this());
    if (started && !core_->source->is_driven()) {
        std::unique_lock lock(core_->mutex);
        core_->wait(lock, 2 * kAlone, [this] {
            return service_->table.read(
                [](const ServiceTable& table) { return table.ring().owner(0) != nullptr; });
        });
    }
    return started;
}

std::optional<HandoffDriver::Milliseconds> HandoffDriver::run_once() {
    if (has_ended_) {
        return std::nullopt;
    }
    warnings_.report_shared_port();
    const auto now = core_->source->now();
    if (now > next_iteration_ + kStalledAfter) {
        catch_up_until_ = now + kReadAfterStall;
    }
    Milliseconds pause = kReadAfterStall;
    if (now >= catch_up_until_) {
        pause = advance(now);
    }
    next_iteration_ = core_->source->now() + pause;
    return pause;
}

HandoffDriver::Milliseconds HandoffDriver::advance(Clock::time_point now) {
    const auto [view, is_alone] = poll();
    std::unique_lock lock(mutex_);
    const std::optional<handoff::Work> work = handoff_.advance(now, view, held_hashes());
    if (!work) {
        failure_count_ = 0;
    }
    if (const auto mine = view.ring->table().find(view.name); !is_proxied_ && is_replica() &&
                                                              !is_stopping_ && mine != nullptr &&
                                                              mine->state == ServiceState::Ready) {
        is_proxied_ = warnings_.is_port_closed(options_);
    }
    if (handoff_.phase() == ReplicaPhase::Starting && has_all_keys()) {
        handoff_.set_phase(ReplicaPhase::Serving);
    }
    publish();
    const bool is_busy =
        waits_for_keys_ || handoff_.has_moving_keys() || !handoff_.is_current(now, view.link);
    lock.unlock();
    const Milliseconds pause = work && now >= retry_at_ ? run(*work)
                               : is_busy                ? Milliseconds(kShortWait)
                                                        : Milliseconds(kLongWait);
    changed_.notify_all();
    arrived_.notify_all();
    ask_for_keys(*view.ring, is_alone, now);
    if (core_->source->is_driven() || is_stop_deferred_) {
        end_if_done();
    }
    return pause;
}

// With the mutex locked.
std::vector<std::uint64_t> HandoffDriver::held_hashes() const {
    std::vector<std::uint64_t> hashes;
    for (const auto& [hash, thread] : holds_) {
        hashes.push_back(hash);
    }
    return hashes;
}

std::pair<handoff::ServiceView, bool> HandoffDriver::poll() {
    const std::lock_guard lock(core_->mutex);
    handoff::ServiceView view;
    view.name = name();
    Sessions sessions;
    for (const auto& [member_name, member] : core_->source->view().members()) {
        for (const ServiceInstance& instance : member.services) {
            if (instance.service == service_->name && instance.state != ServiceState::Ended) {
                const std::string known_as = instance_name(member_name, instance);
                view.states.emplace(known_as, wire_state_of(instance));
                sessions.emplace(known_as, instance.keys.run);
                if (known_as == view.name) {
                    view.has_room_for_pins = handoff::has_room_for_pins(instance);
                }
            }
        }
    }
    view.ring = service_->table.read([&](const ServiceTable& table) {
        return std::make_shared<const RingEpoch>(table, std::move(sessions), options_.copies);
    });
    view.link = agent_link();
    if (is_replica()) {
        add_silence(core_->source->view(), service_->name, view);
    }
    const ProblemKind problem = core_->source->problem().kind;
    view.is_cut_off = problem != ProblemKind::None;
    return {std::move(view), problem == ProblemKind::Alone};
}

handoff::AgentLink HandoffDriver::agent_link() const {
    const bool is_trusted = core_->source->now() < core_->trusted_until.load();
    return {core_->has_agent_died ? handoff::Contact::AgentDied
            : is_trusted          ? handoff::Contact::Current
                                  : handoff::Contact::Silent,
            core_->returns, core_->epoch};
}

HandoffDriver::Milliseconds HandoffDriver::run(const handoff::Work& work) {
    using Kind = handoff::Work::Kind;
    std::unique_lock lock(mutex_);
    if (has_ended_ || Clock::now() < suspended_until_) {
        return kShortWait;  // Run no callback: the program may have destroyed what it uses.
    }
    caller_ = std::this_thread::get_id();
    std::optional<Thread> watchdog;  // This thread can't notice that its own callback hangs.
    if (!core_->source->is_driven()) {
        if (Result<Thread> started = Thread::start([this] { watch_callback(); })) {
            watchdog.emplace(*std::move(started));
        }
    }
    lock.unlock();
    std::optional<std::string> error;
    if (work.kind == Kind::Give) {
        error = call("give", options_.give, work.keys);
    } else if (work.kind != Kind::Retake) {
        error = call("forget", options_.forget, work.keys);
    }
    if (!error && (work.kind == Kind::Take || work.kind == Kind::Retake)) {
        error = call("take", options_.take, work.keys);
    }
    lock.lock();
    caller_ = {};
    if (!error) {
        handoff_.on_work_done();
    }
    failure_count_ = error ? failure_count_ + 1 : 0;
    // A callback beyond its time limit has taken this instance off the ring. Pause until the
    // instance is back on the ring, or it would hand off all its keys.
    if (handoff_.is_stuck()) {
        retry_at_ = core_->source->now() + kReadAfterStall;
    }
    lock.unlock();
    changed_.notify_all();
    if (watchdog) {
        watchdog->join();
    }
    if (error) {
        core_->registrar->complain(*registered_, "has to call its function again: " + *error);
        retry_at_ = core_->source->now() + kPause;
    }
    return 0ms;
}

void HandoffDriver::watch_callback() {
    const auto is_over = [this] { return caller_ == std::thread::id() || has_ended_; };
    std::unique_lock lock(mutex_);
    for (Milliseconds wait = handoff_.own_limit(); !changed_.wait_for(lock, wait, is_over);
         wait = kShortWait) {
        lock.unlock();
        const handoff::ServiceView view = poll().first;
        lock.lock();
        if (!is_over()) {
            handoff_.on_work_overdue(core_->source->now(), view, held_hashes());
            publish();
        }
    }
}

std::optional<std::string> HandoffDriver::call(const char* name,
                                               const std::function<void(const Keys&)>& callback,
                                               const Keys& keys) {
    std::unique_lock lock(mutex_);
    callback_name_ = name;
    lock.unlock();
    std::optional<std::string> error;
    call_application([&] { error = try_to_call(callback, keys); });
    return error;
}

// Publishes the handoff's state and problems; the caller holds the mutex. The status screen inserts
// the machine's name before the colon of a problem's text.
void HandoffDriver::publish() {
    for (const handoff::Notice& notice : handoff_.take_notices()) {
        report(notice);
    }
    std::string obstacle;
    if (handoff_.is_stuck()) {
        obstacle = "its handoff is stuck: " + std::string(callback_name_) + "() of " + name() +
                   " has not returned within its limit";
    } else if (!handoff_.refused_by().empty()) {
        obstacle = "its copies differ: " + name() + " has " + std::to_string(options_.copies) +
                   ", unlike " + handoff_.refused_by();
    } else if (failure_count_ > kFailuresTolerated) {
        obstacle = "its handoff is stuck: " + std::string(callback_name_) + "() of " + name() +
                   " keeps failing";
    } else {
        obstacle = text_of(handoff_.wait(), kCauseBytesMax);
    }
    // The registrar logs an instance that leaves the ring.
    if (const handoff::Wait& wait = handoff_.wait();
        std::exchange(logged_wait_, wait) != wait && !handoff_.is_off_ring() &&
        wait.kind != handoff::Wait::Kind::None && wait.kind != handoff::Wait::Kind::SeeksCluster) {
        core_->registrar->complain(*registered_,
                                   "refuses keys, because " + text_of(wait, SIZE_MAX));
    }
    const handoff::WireState wire = handoff_.wire_state();
    core_->registrar->offer_handoff_state(*registered_, wire.report, tags_of(wire),
                                          {std::move(obstacle), handoff_.is_off_ring()});
}

std::string HandoffDriver::text_of(const handoff::Wait& wait, std::size_t bytes_max) const {
    const Remedy remedy = core_->runtime_dir.empty() ? Remedy::Library : Remedy::Memberctl;
    const std::string cause = cause_of(wait, remedy, bytes_max);
    const bool is_yielding = wait.kind == handoff::Wait::Kind::OtherHistory;
    return cause.empty() ? ""
                         : (is_yielding ? "it was founded twice: " : "its handoff waits: ") + cause;
}

void HandoffDriver::report(const handoff::Notice& notice) {
    const auto say = [this](const std::string& text) {
        core_->registrar->complain(*registered_, text);
    };
    switch (notice.kind) {
        case handoff::Notice::Kind::DiscardedAll:
            return waits_for_keys_ ? void() : say("takes its keys anew: others may have had them");
        case handoff::Notice::Kind::DroppedOutgoing:
            return say("was late: of the keys that left, what it hadn't written is lost");
        case handoff::Notice::Kind::AbandonedHeldKey:
            return say(
                "has held a moving key beyond its limit: that key's unsaved changes are lost");
        case handoff::Notice::Kind::PeerTimedOut:
            return say("no longer waits for " + notice.peer + ": its latest changes may be lost");
        case handoff::Notice::Kind::StartedEmpty:
            return say("starts some keys empty: all instances that had them have ended or expired");
        case handoff::Notice::Kind::SkippedFlush:
            return say(
                "hands off its keys without give(), because a callback is stuck: what the new "
                "owners can't fetch is lost");
    }
}

// Announces the instance's weight once the program listens and no other keys are moving, or at once
// if the service has no owner.
void HandoffDriver::ask_for_keys(const RingEpoch& ring, bool is_alone, Clock::time_point now) {
    const std::lock_guard lock(mutex_);
    const auto mine = ring.table().find(name());
    if (!waits_for_keys_ || mine == nullptr || Clock::now() < suspended_until_) {
        return;
    }
    const auto age = now - begun_at_;
    const bool listens =
        !(mine->state == ServiceState::Unhealthy &&
          reason_code(ReasonField::Instance, mine->reason) == ReasonCode::Starting);
    const bool is_late = age > options_.limit;
    const bool is_due = ring.has_owners() ? handoff_.is_settled() && (listens || is_late)
                                          : (age > kAlone && !is_alone) || is_late;
    // A new instance joins the ring despite an unfinished handoff only once it has timed out the
    // hanging peer. If it joined earlier, the other peers would have to wait for both of them.
    if (is_due || age - 2 * handoff::kLimitMargin > options_.limit) {
        core_->registrar->offer_keys(*registered_, std::nullopt, weight_milli_);
        waits_for_keys_ = false;
    }
}

std::optional<ReplicaSet> HandoffDriver::admit(std::uint64_t key_hash, std::uint32_t token) {
    if (has_ended_) {
        return ReplicaSet();
    }
    const auto now = core_->source->now();
    auto replicas = service_->table.read([&](const ServiceTable& table) {
        return handoff_.admit(now, table.ring(), agent_link(), key_hash, token);
    });
    if (token == 0 || !replicas || replicas->empty()) {
        return replicas;
    }
    switch (write_order_.begin_write(now, key_hash, fingerprint_of(*replicas), token)) {
        case handoff::WriteOrder::Verdict::Apply:
            return replicas;
        case handoff::WriteOrder::Verdict::Wait:
            return std::nullopt;
        case handoff::WriteOrder::Verdict::Overtaken:
            break;
    }
    return ReplicaSet();
}

// A request draws its key's next sequence number only when it writes to replicas. The numbers are
// rate-limited: if reads used them up, writes would have to share one sooner.
std::uint32_t HandoffDriver::token_of(const Held& held) {
    if (registered_->process != ::getpid()) {
        return held.token_;
    }
    const std::lock_guard lock(mutex_);
    if (std::exchange(held.needs_number_, false)) {
        held.token_ = write_order_.next_token(core_->source->now(), held.key_hash_, held.token_);
    }
    return held.token_;
}

Held HandoffDriver::hold(std::string_view key,
                         std::uint32_t token,
                         Milliseconds wait,
                         const std::function<bool()>& try_to_read) {
    Held held;
    if (registered_->process != ::getpid()) {
        warnings_.report_hold_in_child();
        return held;
    }
    const std::uint64_t hash = ring_key_hash(key);
    const auto deadline =
        Clock::now() + (core_->source->is_driven() ? 0ms : std::clamp(wait, 0ms, kWaitMax));
    std::unique_lock lock(mutex_);
    shutdown_.on_hold();
    was_asked_ = true;
    auto found = admit(hash, token);
    if (try_to_read && found && !found->empty() && try_to_read()) {
        return held;
    }
    if (token == 0 && !locks_.try_lock(hash)) {
        std::function<bool()> read_if_served;
        if (try_to_read) {
            read_if_served = [&] {
                return !admit(hash, 0).value_or(ReplicaSet()).empty() && try_to_read();
            };
        }
        if ((found && found->empty()) || !locks_.lock(hash, lock, deadline, read_if_served)) {
            return held;
        }
        found = admit(hash, token);
    }
    while (!found && Clock::now() < deadline) {
        // Poll, because time alone can change whether a key is served: see Handoff::is_current().
        arrived_.wait_until(lock, std::min(deadline, Clock::now() + kShortWait));
        found = admit(hash, token);
    }
    if (!found || found->empty()) {
        if (token == 0) {
            locks_.unlock(hash);
        }
        return held;
    }
    holds_.emplace(hash, std::this_thread::get_id());
    held.is_owner_ = token == 0;
    held.driver_ = shared_from_this();
    held.key_hash_ = hash;
    const std::uint32_t fingerprint = fingerprint_of(*found);
    held.token_ = token != 0 && handoff::sequence_in(token, fingerprint) ? token : fingerprint;
    held.needs_number_ = token == 0 && handoff_.can_order_writes(*found);
    const std::string self = found->size() > 1 ? name() : found->front().first;
    for (const auto& [name, run] : *found) {
        if (name != self) {
            held.copies_.emplace_back(handoff_.ring().table().find(name));
        }
    }
    return held;
}

void HandoffDriver::release(std::uint64_t key_hash, bool is_owner) {
    if (registered_->process != ::getpid()) {
        return;
    }
    const std::lock_guard lock(mutex_);
    if (is_owner) {
        locks_.unlock(key_hash);
    } else {
        write_order_.end_write(key_hash);
        arrived_.notify_all();
    }
    remove_hold(key_hash);
}

void HandoffDriver::wake_readers(std::string_view key) {
    const std::lock_guard lock(mutex_);
    locks_.wake_readers(ring_key_hash(key));
}

std::shared_ptr<void> HandoffDriver::pin(std::string_view key) {
    const std::uint64_t hash = ring_key_hash(key);
    std::unique_lock lock(mutex_);
    holds_.emplace(hash, std::this_thread::get_id());
    lock.unlock();
    return {this, [hash](HandoffDriver* driver) {
                const std::lock_guard guard(driver->mutex_);
                driver->remove_hold(hash);
            }};
}

// Needs the mutex locked.
void HandoffDriver::remove_hold(std::uint64_t key_hash) {
    const auto [first, last] = holds_.equal_range(key_hash);
    const auto own = std::find_if(
        first, last, [](const auto& each) { return each.second == std::this_thread::get_id(); });
    if (first != last) {
        holds_.erase(own != last ? own : first);  // The Held may have moved to this thread.
    }
    changed_.notify_all();
}

bool HandoffDriver::has(std::string_view key) const {
    if (registered_->process != ::getpid()) {
        return false;
    }
    const std::lock_guard lock(mutex_);
    was_asked_ = true;
    return handoff_.has(ring_key_hash(key));
}

bool HandoffDriver::is_settled() const {
    if (registered_->process != ::getpid()) {
        return false;
    }
    const std::lock_guard lock(mutex_);
    return has_all_keys();
}

// With the mutex locked.
bool HandoffDriver::has_all_keys() const {
    const RingMember* const mine = handoff_.ring().table().ring().find(name());
    return mine != nullptr && (mine->weight_milli > 0) == (weight_milli_ > 0) && !waits_for_keys_ &&
           handoff_.is_settled() && handoff_.is_current(core_->source->now(), agent_link());
}

bool HandoffDriver::defer_weight(std::uint32_t weight_milli) {
    if (registered_->process != ::getpid()) {
        return false;
    }
    const std::lock_guard lock(mutex_);
    weight_milli_ = weight_milli;
    return waits_for_keys_;
}

void HandoffDriver::begin_stop() {
    if (!waits_for_keys_ && !is_stopping_) {
        warnings_.report_closed_port(options_, handoff_.ring().table().ring());
    }
    waits_for_keys_ = false;
    is_stopping_ = true;
    needed_at_ = core_->source->now();
    report_stop_at_ = needed_at_.load() + kReportStopEvery;
    handoff_.set_phase(ReplicaPhase::Stopping);
    weight_milli_ = 0;
    core_->registrar->offer_keys(*registered_, std::nullopt, 0);
}

// Returns true while the stop must go on; the caller holds the mutex. No timer ends a replica from
// which a peer could still fetch. None can fetch from a server that has closed its port, or no
// longer accepts connections. Two such replicas would wait for each other for ever.
bool HandoffDriver::review_stop() {
    if (handoff_.has_handed_off()) {
        return false;
    }
    const auto now = core_->source->now();
    const handoff::Wait wait = handoff_.stop_wait();
    if (wait.kind != handoff::Wait::Kind::None && now >= check_port_at_) {
        check_port_at_ = now + kCheckPortEvery;
        has_server_ended_ = (warnings_.is_port_closed(options_) && !is_proxied_.value_or(false)) ||
                            (!std::exchange(was_asked_, false) && !core_->source->is_driven() &&
                             has_backlog(registered_->port));
    }
    if (wait.kind == handoff::Wait::Kind::None || has_server_ended_) {
        return now <= needed_at_.load() + options_.limit;
    }
    needed_at_ = now;
    if (now >= report_stop_at_) {
        report_stop_at_ = now + kReportStopEvery;
        core_->registrar->complain(*registered_,
                                   "doesn't stop, because its peers may still need its keys, and " +
                                       text_of(wait, SIZE_MAX));
    }
    return true;
}

// Whether the thread is inside a hold. A Held can move to another thread unnoticed, so this first
// waits a moment: a hold that ends meanwhile wasn't this thread's.
bool HandoffDriver::detect_hold(std::thread::id thread, std::unique_lock<std::mutex>& lock) {
    return !changed_.wait_for(lock, std::min(kMovedHoldTimeout, options_.limit / 2), [&] {
        return has_ended_ || std::ranges::none_of(
                                 holds_, [&](const auto& each) { return each.second == thread; });
    });
}

bool HandoffDriver::defer_stop() {
    if (!shutdown_.can_wait_for_handoff()) {
        return false;
    }
    std::unique_lock lock(mutex_);
    const auto thread = std::this_thread::get_id();
    if (has_ended_ || (caller_ != thread && !detect_hold(thread, lock))) {
        return false;
    }
    if (!is_stop_deferred_) {
        begin_stop();
        is_stop_deferred_ = true;
    }
    return true;
}

void HandoffDriver::give_up_keys() {
    if (registered_->process != ::getpid()) {
        return;
    }
    std::unique_lock lock(mutex_);
    if (has_ended_) {
        return;
    }
    begin_stop();
    if (core_->source->is_driven()) {
        return;
    }
    if (caller_ == std::this_thread::get_id()) {  // A callback destroys the last handle.
        shutdown_.report_missed_handoff();
        return;
    }
    while (!has_ended_ && review_stop()) {
        changed_.wait_for(lock, kShortWait);
    }
    const bool is_late = !handoff_.has_handed_off() && !has_ended_;
    lock.unlock();
    if (is_late) {
        report_late_handoff();
        core_->wait_until_reported();  // Otherwise the process may exit before the warning is out.
    }
}

void HandoffDriver::report_late_handoff() {
    core_->registrar->complain(*registered_,
                               "ends before others have its keys: its latest changes may be lost");
}

// Ends the instance once its handoff is over or has timed out, if stop() couldn't wait for that:
// because the stop was deferred, or because the application runs the event loop.
void HandoffDriver::end_if_done() {
    std::unique_lock lock(mutex_);
    if (!is_stopping_ || review_stop()) {
        return;
    }
    const bool is_late = !handoff_.has_handed_off();
    core_->registrar->stop(*registered_, 0ms);
    has_ended_ = true;
    lock.unlock();
    if (is_late) {
        report_late_handoff();
    }
}

void HandoffDriver::end() {
    if (registered_->process != ::getpid()) {
        return;
    }
    const std::lock_guard lock(mutex_);
    has_ended_ = true;
    changed_.notify_all();
}

}  // namespace memberd

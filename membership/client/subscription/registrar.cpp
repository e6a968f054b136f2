#include "membership/registrar.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cstdint>
#include <cstdio>
#include <exception>
#include <poll.h>
#include <sys/socket.h>
#include <utility>

#include "detector/base/number.hpp"
#include "membership/base/thread.hpp"
#include "membership/client/subscription/port_checks.hpp"
#include "membership/local_api/local_requests.hpp"
#include "membership/local_protocol.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// If the agent refuses to register an instance again, the library retries after this pause.
constexpr auto kRefusedPause = 1s;
// After this time without an agent, the application hears of it.
constexpr auto kAbsenceMax = 10s;
// Reasons are cut to this size, because the agent refuses a line that is too long.
constexpr std::size_t kSentReasonBytesMax = 1000;
constexpr int kEndTimeoutMs = 200;

InstanceId id_of(const RegisteredInstance& place) {
    return place.id.read([](const InstanceId& id) { return id; });
}

// "10.0.0.9:7000" or "[2001:db8::9]:7000". The agent ignores what is no address.
bool is_address(const std::string& text) {
    const std::size_t colon = text.rfind(':');
    if (colon == std::string::npos) {
        return false;
    }
    const auto port = parse_number<std::uint16_t>(text.substr(colon + 1));
    const bool is_ipv6 = text.front() == '[' && text[colon - 1] == ']';
    const std::string host = is_ipv6 ? text.substr(1, colon - 2) : text.substr(0, colon);
    in6_addr ip{};
    return port.value_or(0) != 0 &&
           ::inet_pton(is_ipv6 ? AF_INET6 : AF_INET, host.c_str(), &ip) == 1;
}

Status check_listens(const std::vector<std::string>& listens) {
    const auto wrong = std::ranges::find_if_not(listens, is_address);
    return wrong == listens.end()
               ? Status()
               : Error{ErrorCode::Conflict,
                       "listens must be addresses such as 10.0.0.9:7000 or [2001:db8::9]:7000, "
                       "not \"" +
                           *wrong + '"'};
}

// The request's JSON replaces bytes that aren't UTF-8, so the agent accepts such tags. Returns the
// warning for the application; empty if all is UTF-8.
std::string warning_about(const decltype(Offer::tags)& tags) {
    const auto is_text = [](const std::string& text) {
        return local::is_utf8({reinterpret_cast<const std::uint8_t*>(text.data()), text.size()});
    };
    for (const auto& [name, value] : tags) {
        if (!is_text(name) || !is_text(value)) {
            return "has U+FFFD in place of some bytes: tags must be plain text, but " +
                   (is_text(name) ? "the tag \"" + name + '"' : "a tag's name") + " isn't UTF-8";
        }
    }
    return "";
}

// Refuses what each agent refuses, so that the caller learns of it also while the agent is away.
Status check_tag_limits(const decltype(Offer::tags)& tags) {
    const auto fits = [](const std::string& text, std::size_t bytes_max) {
        return text.size() <= bytes_max && std::ranges::none_of(text, [](unsigned char byte) {
                   return byte < 0x20 || byte == 0x7f;
               });
    };
    bool do_all_fit = tags.size() <= kTagCountMax;
    std::size_t bytes = 0;
    for (const auto& [name, value] : tags) {
        do_all_fit = do_all_fit && !name.empty() && fits(name, kTagKeyBytesMax) &&
                     fits(value, kTagValueBytesMax);
        bytes += name.size() + value.size();
    }
    if (do_all_fit && bytes <= kServiceTagBytesMax) {
        return {};
    }
    return Error{ErrorCode::Conflict,
                 "tags must be plain text, up to " + std::to_string(kTagValueBytesMax) +
                     " bytes each and " + std::to_string(kServiceTagBytesMax) +
                     " bytes together; at most " + std::to_string(kTagCountMax) +
                     ", with names of 1 to " + std::to_string(kTagKeyBytesMax) + " bytes"};
}

Status check_owner(const RegisteredInstance& place) {
    return place.process == ::getpid()
               ? Status()
               : Error{ErrorCode::Conflict, id_of(place).name + " belongs to process " +
                                                std::to_string(place.process) +
                                                ", and this is another one"};
}

// An instance that is withdrawn while an exception unwinds the stack counts as a possible crash.
void withdraw(RegisteredInstance& place) {
    if (std::exchange(place.is_wanted, false)) {
        place.may_have_crashed = std::uncaught_exceptions() > 0;
    }
}

}  // namespace

RegisteredInstance::RegisteredInstance(std::string service_name,
                                       std::uint16_t service_port,
                                       ServeOptions serve_options)
    : id(std::make_unique<InstanceId>()),
      options(std::move(serve_options)) {
    service = std::move(service_name);
    port = service_port;
    weight_milli = to_milli(options.weight);
    tags = {options.tags.begin(), options.tags.end()};
    hold_ms = to_milli(static_cast<double>(options.hold.count()) / 1000.0);
    check = options.check;
    listens = options.listens;
    if (port != 0) {
        addresses = interface_addresses();
    }
}

Registrar::Registrar(const std::string& runtime_dir, std::function<void()> wake)
    : wake_(std::move(wake)),
      requests_(std::make_unique<LocalRequests>(runtime_dir + "/services.sock")),
      stream_(requests_->stream),
      connected_at_(Clock::now()) {}

Registrar::Registrar(std::function<int()> open,
                     std::function<void()> wake,
                     std::function<bool()> work)
    : wake_(std::move(wake)),
      work_(std::move(work)),
      requests_(std::make_unique<LocalRequests>(std::move(open))),
      stream_(requests_->stream),
      connected_at_(Clock::now()) {}

Registrar::~Registrar() {  // NOLINT(bugprone-exception-escape)
    end();
}

void Registrar::end() {
    std::unique_lock lock(mutex_);
    has_ended_ = true;
    if (stream_.fd() < 0 && !places_.empty() && !stream_.path().empty()) {
        stream_.connect();  // An agent that has just restarted would take the exit for a crash.
    }
    for (const auto& place : places_) {
        withdraw(*place);
        if (const auto line = place->next_line(Clock::now())) {
            stream_.send(*line);
        }
        place->has_ended = true;
        place->problem = "the connection to the agent has been closed";
    }
    places_.clear();
    if (stream_.fd() >= 0) {
        // The agent closes the connection when it has read everything. Closing it earlier would
        // make the agent drop the rest.
        ::shutdown(stream_.fd(), SHUT_WR);
        pollfd readable{stream_.fd(), POLLIN, 0};
        const auto has_more = [&] {
            if (work_) {
                lock.unlock();
                work_();
                lock.lock();
            }
            return ::poll(&readable, 1, kEndTimeoutMs) > 0;
        };
        while (stream_.fd() >= 0 && has_more()) {
            stream_.run_once();
            stream_.pop(stream_.received().size());
        }
        stream_.disconnect();
    }
    answered_.notify_all();
}

void Registrar::leave_to_parent() {
    // A forked child replaces the condition variable without running its destructor, because
    // threads of the parent may have been waiting on it.
    new (&answered_) std::condition_variable;
    stream_.leave_to_parent();
    sent_ = nullptr;
    places_.clear();
}

int Registrar::fd() const {
    return stream_.fd();
}

Result<std::shared_ptr<RegisteredInstance>> Registrar::serve(
    const std::shared_ptr<RegisteredInstance>& place, Milliseconds patience) {
    if (const Status listens = check_listens(place->listens); !listens) {
        return listens.error();
    }
    std::unique_lock lock(mutex_);
    if (has_ended_) {
        return Error{ErrorCode::Unavailable, "the connection to the agent has been closed"};
    }
    places_.push_back(place);
    wake_();
    const auto is_answered = [&] {
        return place->has_ended || id_of(*place).number != 0 || !stream_.refusal().empty();
    };
    wait_for(answered_, lock, patience, is_answered, work_);
    if (!place->has_ended && id_of(*place).number != 0) {
        if (const std::string warning = warning_about(place->tags); !warning.empty()) {
            report(*place, warning);
            wake_();
        }
        return place;
    }
    const bool is_refused = place->has_ended;
    place->is_wanted = false;  // An agent that appears later must not get this registration.
    if (is_refused) {
        return Error{ErrorCode::Conflict, place->problem};
    }
    const std::string refusal = stream_.refusal();
    return Error{ErrorCode::Unavailable,
                 refusal.empty() ? "no agent answers at " + stream_.path() : refusal};
}

// Waits until the agent has the registration as it is now.
Status Registrar::tell(RegisteredInstance& place,
                       std::unique_lock<std::mutex>& lock,
                       Milliseconds patience,
                       Absence absence) {
    // A new agent may accept the connection long before it replies.
    const bool awaits_agent = !place.is_told() && place.problem.empty();
    place.problem.clear();
    wake_();
    const auto is_over = [&] {
        return place.is_settled() || !place.problem.empty() || place.has_ended ||
               (absence == Absence::EndsWait && (awaits_agent || stream_.fd() < 0));
    };
    wait_for(answered_, lock, patience, is_over, work_);
    return place.problem.empty() ? Status() : Error{ErrorCode::Conflict, place.problem};
}

// As tell(). After a refusal, it restores the offer `before`, or the agent would also refuse each
// later registration.
Status Registrar::tell_or_roll_back(RegisteredInstance& place,
                                    const Offer& before,
                                    std::unique_lock<std::mutex>& lock,
                                    Milliseconds patience,
                                    Absence absence) {
    Status told = tell(place, lock, patience, absence);
    if (!told) {
        place.tags = before.tags;
        place.weight_milli = before.weight_milli;
        place.hold_ms = before.hold_ms;
        place.retry_at = {};
        // Until the agent has confirmed the rollback, a further refusal would look as if the agent
        // had lost the instance.
        static_cast<void>(tell(place, lock, patience, absence));
    }
    return told;
}

Status Registrar::change(RegisteredInstance& place,
                         ServiceState state,
                         std::optional<std::chrono::seconds> limit,
                         const std::string& reason,
                         Milliseconds patience) {
    if (Status own = check_owner(place); !own) {
        return own;
    }
    std::unique_lock lock(mutex_);
    if (place.has_ended) {
        return Status();  // problem() still says why it has ended.
    }
    place.state = state;
    place.reason = reason.substr(0, kSentReasonBytesMax);
    place.until.reset();
    if (limit) {
        place.until = Clock::now() + *limit;
    }
    return tell(place, lock, patience, Absence::IsWaitedOut);
}

Status Registrar::set_tags(RegisteredInstance& place,
                           const std::map<std::string, std::string>& tags,
                           Milliseconds patience) {
    if (Status own = check_owner(place); !own) {
        return own;
    }
    std::unique_lock lock(mutex_);
    if (place.has_ended) {
        return Status();
    }
    decltype(Offer::tags) list(tags.begin(), tags.end());
    if (Status limits = check_tag_limits(list); !limits) {
        return limits;
    }
    const std::string warning = warning_about(list);
    const Offer before = static_cast<const Offer&>(place);
    place.tags = std::move(list);
    Status told = tell_or_roll_back(place, before, lock, patience, Absence::EndsWait);
    // A program may set its tags many times a second, so the same warning isn't repeated.
    if (told && !warning.empty() && warning != warning_about(before.tags)) {
        report(place, warning);
        wake_();
    }
    return told;
}

Status Registrar::change_offer(RegisteredInstance& place,
                               const std::function<void(Offer&)>& change,
                               Milliseconds patience) {
    if (Status own = check_owner(place); !own) {
        return own;
    }
    std::unique_lock lock(mutex_);
    if (place.has_ended) {
        return Status();
    }
    const Offer before = static_cast<const Offer&>(place);
    change(place);
    return tell_or_roll_back(place, before, lock, patience, Absence::IsWaitedOut);
}

void Registrar::offer_keys(RegisteredInstance& place,
                           const std::optional<KeyReport>& keys,
                           std::optional<std::uint32_t> weight_milli) {
    {
        const std::lock_guard lock(mutex_);
        const Offer before = static_cast<const Offer&>(place);
        place.keys = keys.value_or(place.keys);
        place.weight_milli = weight_milli.value_or(place.weight_milli);
        if (before == static_cast<const Offer&>(place)) {
            return;
        }
        place.retry_at = {};
    }
    wake_();
}

void Registrar::offer_handoff_state(RegisteredInstance& place,
                                    const KeyReport& keys,
                                    std::map<std::string, std::string> tags,
                                    const OfferedInstance::Obstacle& obstacle) {
    {
        const std::lock_guard lock(mutex_);
        if (place.keys == keys && place.library_tags == tags && place.obstacle == obstacle) {
            return;
        }
        if (obstacle.is_off_ring && obstacle != place.obstacle) {
            report(place, "is off the ring, because " + obstacle.reason);
        }
        place.keys = keys;
        place.library_tags = std::move(tags);
        place.obstacle = obstacle;
        place.retry_at = {};
    }
    wake_();
}

void Registrar::complain(const RegisteredInstance& place, const std::string& problem) {
    {
        const std::lock_guard lock(mutex_);
        report(place, problem);
    }
    wake_();
}

void Registrar::stop(RegisteredInstance& place, Milliseconds patience) {
    if (place.process != ::getpid()) {
        return;  // A child that cleans up before it ends must not end the instance of its parent.
    }
    std::unique_lock lock(mutex_);
    withdraw(place);
    wake_();
    wait_for(answered_, lock, patience, [&] { return place.has_ended; }, work_);
}

std::string Registrar::problem_of(const RegisteredInstance& place) const {
    const std::lock_guard lock(mutex_);
    return place.problem;
}

ServiceState Registrar::state_of(const RegisteredInstance& place) const {
    const std::lock_guard lock(mutex_);
    return place.state;
}

std::set<std::string> Registrar::names_of(const std::string& service) const {
    const std::lock_guard lock(mutex_);
    std::set<std::string> names;
    for (const auto& place : places_) {
        if (place->service == service && !place->has_ended && id_of(*place).number != 0) {
            names.insert(id_of(*place).name);
        }
    }
    return names;
}

bool Registrar::turn() {
    std::vector<std::function<void()>> reports;
    {
        const std::lock_guard lock(mutex_);
        if (stream_.fd() >= 0 || !places_.empty()) {
            const bool was_connected = stream_.fd() >= 0;
            const bool is_new = requests_->run_once();
            while (const auto reply = requests_->next_reply()) {
                take_reply(*reply);
            }
            if (is_new) {
                forget_told();
            }
            if (was_connected && stream_.fd() < 0) {
                connected_at_ = Clock::now();
            }
        }
        if (requests_->is_ready()) {
            send_next();
        }
        if (stream_.fd() < 0 || !stream_.refusal().empty()) {
            answered_.notify_all();
        }
        if (stream_.fd() < 0 && !is_absence_reported_ &&
            Clock::now() - connected_at_ > kAbsenceMax) {
            is_absence_reported_ = true;
            for (const auto& place : places_) {
                report(*place, "is not registered: no agent answers at " + stream_.path());
            }
        }
        std::erase_if(places_, [](const auto& place) {
            return place->has_ended || (!place->is_wanted && place->is_settled());
        });
        reports.swap(reports_);  // complain() adds to them from other threads.
    }
    for (const auto& call : reports) {
        call_application(call);
    }
    return std::exchange(has_new_names_, false);
}

Registrar::Clock::time_point Registrar::next_turn() const {
    const std::lock_guard lock(mutex_);
    auto next = Clock::time_point::max();
    if (stream_.fd() < 0) {
        return places_.empty() ? next : stream_.retry_at();
    }
    for (const auto& place : places_) {
        if (!place->is_settled() && requests_->is_ready()) {
            next = std::min(next, place->retry_at);
        }
    }
    return next;
}

// Forgets what the agent was sent, because it may have restarted.
void Registrar::forget_told() {
    sent_ = nullptr;
    for (const auto& place : places_) {
        // A failed serve() without a reply has no number, and its stop might end another instance.
        place->has_ended = place->has_ended || (!place->is_wanted && id_of(*place).number == 0);
        place->forget_told();
        place->retry_at = {};
    }
}

void Registrar::take_reply(const std::string& line) {
    const std::shared_ptr<RegisteredInstance> place = std::exchange(sent_, nullptr);
    if (place == nullptr) {
        return;
    }
    connected_at_ = Clock::now();
    is_absence_reported_ = false;
    const bool was_told = place->is_told();
    const Result<Document> reply = place->take(line);
    if (!reply) {
        const bool is_news = place->problem != reply.error().text;
        place->problem = reply.error().text;
        if (id_of(*place).number == 0) {
            place->has_ended = true;  // serve() returns the error
        } else if (!was_told) {
            place->retry_at = Clock::now() + kRefusedPause;
            if (is_news) {
                report(*place, "is not registered: " + place->problem);
            }
            // set_tags() may have returned while no agent was there to refuse its tags.
            if (place->tags == place->sent_tags && place->tags != place->accepted_tags) {
                place->tags = place->accepted_tags;
                report(*place, "keeps its former tags: " + place->problem);
            }
        } else if (place->sent_tags != place->accepted_tags) {
            // The instance is still registered. Give set_tags() the time to roll its tags back.
            place->retry_at = Clock::now() + kRefusedPause;
        }
    } else if (!place->is_wanted && place->is_settled()) {
        place->has_ended = true;
        has_new_names_ = true;
    } else {
        place->problem.clear();
        place->accepted_tags = place->sent_tags;
        take_names(*place, *reply);
    }
    answered_.notify_all();
}

// Reads the names of the instance and its member, which only the reply to `serve` has.
void Registrar::take_names(RegisteredInstance& place, const Document& reply) {
    const Document* const name = value_of(reply, "name");
    const Document* const member = value_of(reply, "member");
    if (name != nullptr && name->is_string() && member != nullptr && member->is_string()) {
        const InstanceId id{name->get<std::string>(), member->get<std::string>(), place.number};
        has_new_names_ = has_new_names_ || id.name != id_of(place).name;
        place.id.publish(std::make_unique<const InstanceId>(id));
    }
}

void Registrar::send_next() {
    for (const auto& place : places_) {
        if (place->has_ended || (place->is_wanted && Clock::now() < place->retry_at)) {
            continue;
        }
        if (const auto line = place->next_line(Clock::now())) {
            requests_->send(*line);
            sent_ = place;
            place->sent_tags = place->tags;
            return;
        }
    }
}

// The application's function runs after the mutex is free, so that it may call this object.
void Registrar::report(const RegisteredInstance& place, const std::string& problem) {
    const InstanceId id = id_of(place);
    if (id.number == 0) {
        return;
    }
    const std::string text = id.name + ' ' + problem;
    if (place.options.on_problem) {
        reports_.emplace_back([call = place.options.on_problem, text] { call(text); });
    } else {
        reports_.emplace_back([text] { std::fprintf(stderr, "memberd: %s\n", text.c_str()); });
    }
}

}  // namespace memberd

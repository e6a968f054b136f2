#include "membership/addons/services/systemd/systemd.hpp"

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <poll.h>
#include <system_error>
#include <utility>

#include "membership/addons/services/systemd/lease_wait.hpp"
#include "membership/addons/services/systemd/systemd_bus.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::units {
namespace {

constexpr const char* kChanges =
    "type='signal',sender='org.freedesktop.systemd1',member='PropertiesChanged',"
    "path_namespace='/org/freedesktop/systemd1/unit'";
// Modes of a job.
constexpr const char* kOrdered = "replace";
constexpr const char* kUnordered = "ignore-dependencies";
constexpr Duration kBypassBusAfter = std::chrono::seconds(1);
constexpr Duration kLookAtProcesses = std::chrono::milliseconds(500);

// Copies and frees a string that sd-bus has allocated.
std::string taken(char* text) {
    std::string result = text == nullptr ? "" : text;
    std::free(text);  // NOLINT(cppcoreguidelines-no-malloc)
    return result;
}

std::string words_of(sd_bus_message* reply) {
    const sd_bus_error* const error = sd_bus_message_get_error(reply);
    return error == nullptr || error->message == nullptr ? "" : error->message;
}

}  // namespace

struct Systemd::Question {
    Systemd* owner;
    std::string name;
    sd_bus_slot* slot = nullptr;    // null: not on its way
    std::uint64_t asked_at = 0;     // Systemd::request_count_
    std::uint64_t answered_at = 0;  // the same, of the question that was answered
    bool has_changed = false;       // since it was asked
    bool is_outdated = false;       // it has changed since the stored answer
    bool has_parts = true;          // false: others only need it, so its parts don't matter
    std::uint32_t ended_pid = 0;    // its main process that was seen to have ended

    Question(Systemd* systemd, std::string unit) : owner(systemd), name(std::move(unit)) {}

    Question(const Question&) = delete;
    Question& operator=(const Question&) = delete;

    ~Question() { forget(); }

    void forget() {
        slot = sd_bus_slot_unref(slot);
        asked_at = answered_at = 0;
    }

    static int on_reply(sd_bus_message* reply, void* self, sd_bus_error* /*error*/) {
        auto& question = *static_cast<Question*>(self);
        question.slot = sd_bus_slot_unref(question.slot);
        if (sd_bus_message_get_errno(reply) == EINVAL) {  // No unit can have this name.
            Unit none;
            none.id = question.name;
            none.load = "not-found";
            none.active = "inactive";
            question.on_unit(std::move(none));
            return 0;
        }
        if (sd_bus_message_is_method_error(reply, nullptr) > 0) {
            question.owner->unit_state_.problem = words_of(reply);
            question.asked_at = 0;  // work() asks again.
            return 0;
        }
        question.on_unit(read_unit(reply));
        return 0;
    }

    void on_unit(Unit unit) {
        UnitState& unit_state = owner->unit_state_;
        unit_state.problem.clear();
        owner->unanswered_since_ = kNever;
        if (unit.control_group.empty()) {
            unit.control_group = unit_state.units[name].control_group;
        }
        unit.is_stop_queued = owner->is_own_stop(unit.job);
        if (has_parts) {
            for (const std::string& part : unit.parts) {
                owner->follow(part, true);
            }
            for (const std::string& needed : unit.needs) {
                owner->follow(needed, false);
            }
        }
        unit_state.units[name] = std::move(unit);
        answered_at = asked_at;
        is_outdated = has_changed;
    }
};

struct Systemd::Command {
    std::string method;
    std::string mode;
    sd_bus_slot* slot = nullptr;  // null: not on its way
    bool is_sent = false;
    std::string refusal;
    std::string job;  // the path of the job that systemd has made of it

    Command() = default;
    Command(const Command&) = delete;
    Command& operator=(const Command&) = delete;

    ~Command() { sd_bus_slot_unref(slot); }

    static int on_reply(sd_bus_message* reply, void* self, sd_bus_error* /*error*/) {
        auto& command = *static_cast<Command*>(self);
        command.slot = sd_bus_slot_unref(command.slot);
        if (sd_bus_message_is_method_error(reply, nullptr) > 0) {
            // A timeout comes from sd-bus and is no refusal, so the order is sent again.
            const bool is_lost = sd_bus_message_get_errno(reply) == ETIMEDOUT;
            command.is_sent = !is_lost;
            command.refusal = is_lost ? "" : words_of(reply);
        } else if (const char* path = nullptr; sd_bus_message_read(reply, "o", &path) > 0) {
            command.job = path;
        }
        return 0;
    }
};

Systemd::Systemd(std::vector<std::string> names, Duration look_every) : look_every_(look_every) {
    unit_state_.named = std::move(names);
    for (const std::string& name : unit_state_.named) {
        questions_[name] = std::make_unique<Question>(this, name);
    }
}

Systemd::~Systemd() {
    commands_.clear();  // Pending calls refer to the bus, so they must go first.
    questions_.clear();
    stop_jobs_.reset();
    dependencies_.reset();
    sd_bus_close_unref(bus_);
}

void Systemd::observe(const std::string& unit) {
    if (!unit.empty()) {
        questions_[unit] = std::make_unique<Question>(this, unit);
        questions_[unit]->has_parts = false;
    }
}

bool Systemd::is_fresh() const {
    return is_recent() && std::ranges::none_of(
                              questions_, [](const auto& one) { return one.second->is_outdated; });
}

bool Systemd::is_recent() const {
    const auto is_answered = [this](const auto& one) {
        return one.second->answered_at == request_count_;
    };
    const auto is_sent = [](const auto& one) { return one.second->is_sent; };
    return bus_ != nullptr && std::ranges::all_of(questions_, is_answered) &&
           std::ranges::all_of(commands_, is_sent);
}

// A refusal comes before the answers to later questions.
std::string Systemd::refusal(const std::string& unit) const {
    const auto command = commands_.find(unit);
    return command == commands_.end() ? "" : command->second->refusal;
}

bool Systemd::is_own_stop(std::uint32_t job) const {
    const std::string path = std::string(kManagerPath) + "/job/" + std::to_string(job);
    return std::ranges::any_of(commands_, [&path](const auto& one) {
        return one.second->method == "StopUnit" && one.second->job == path;
    });
}

void Systemd::give(const std::string& unit, const char* method, const char* mode) {
    auto& command = commands_[unit];
    const bool is_open = command && (command->slot != nullptr || !command->is_sent);
    if (is_open && command->method == method &&
        (command->mode == mode || command->mode == kUnordered)) {
        return;  // The same order is pending; don't pile them up while systemd hangs.
    }
    ++request_count_;
    command = std::make_unique<Command>();  // Ignores the reply to the unit's earlier request.
    command->method = method;
    command->mode = mode;
    if (bus_ != nullptr) {
        send(unit, *command);
    }
}

void Systemd::start(const std::string& unit) {
    // Failures of an earlier term are reset, so that systemd's start limit doesn't refuse this
    // start.
    for (const Unit* const one : unit_state_.with_own_parts(unit)) {
        if (one->has_failed()) {
            forget_failure(one->id);
        }
    }
    give(unit, "StartUnit", kOrdered);
}

void Systemd::stop(const std::string& unit) {
    give(unit, "StopUnit", kOrdered);
}

void Systemd::stop_at_once(const std::string& unit) {
    give(unit, "StopUnit", kUnordered);
}

void Systemd::forget_failure(const std::string& unit) {
    if (bus_ != nullptr) {
        ++request_count_;
        sd_bus_call_method_async(bus_, nullptr, kSystemd, kManagerPath, kManager, "ResetFailedUnit",
                                 nullptr, nullptr, "s", unit.c_str());
    }
}

void Systemd::send(const std::string& unit, Command& command) {
    command.is_sent = true;
    command.slot = sd_bus_slot_unref(command.slot);
    sd_bus_call_method_async(bus_, &command.slot, kSystemd, kManagerPath, kManager,
                             command.method.c_str(), Command::on_reply, &command, "ss",
                             name_for(unit).c_str(), command.mode.c_str());
}

// The units whose stop this process has queued, with their parts.
std::set<std::string> Systemd::own_stops() const {
    std::set<std::string> result;
    for (const auto& [name, unit] : unit_state_.units) {
        if (unit.is_stop_queued && is_own_stop(unit.job)) {  // No later start has replaced it.
            for (const Unit* const part : unit_state_.with_parts(name)) {
                result.insert(part->id);
            }
        }
    }
    return result;
}

// Applies the rule of stop_order.hpp. systemd merges the second stop into the job that waits.
void Systemd::unblock_stops(Instant now) {
    const auto waits = [](const auto& one) {
        return one.second.is_stop_queued && one.second.active != "deactivating";
    };
    if (std::ranges::none_of(unit_state_.units, waits)) {
        stop_jobs_.reset();
        return;
    }
    if (!stop_jobs_) {
        stop_jobs_.emplace(bus_);
    }
    if (const std::optional<StopJobs> jobs = stop_jobs_->work(now)) {
        const std::set<std::string> waiters =
            urgency_ == Urgency::Orderly ? find_lease_waiters(service_) : std::set<std::string>();
        for (const std::string& unit : find_blocked_stops(*jobs, own_stops(), urgency_, waiters)) {
            give(unit, "StopUnit", kUnordered);
        }
    }
}

void Systemd::follow(const std::string& unit, bool has_parts) {
    auto& question = questions_[unit];
    if (!question || (has_parts && !question->has_parts)) {
        question = question ? std::move(question) : std::make_unique<Question>(this, unit);
        question->has_parts = has_parts;
        question->is_outdated = true;
        ask(*question);
    }
}

// Addresses a running unit by its real name, because `systemctl disable` removes its aliases.
std::string Systemd::name_for(const std::string& unit) const {
    const auto known = unit_state_.units.find(unit);
    return known != unit_state_.units.end() && !known->second.has_ended() ? known->second.id : unit;
}

// systemd sends no signal if a unit gets another main process, as nginx does in an upgrade.
void Systemd::look_at_processes(Instant now) {
    look_at_processes_ = kNever;
    for (const auto& [name, unit] : unit_state_.units) {
        Question& question = *questions_.at(name);
        if (unit.main_pid == 0 || unit.type != "forking" || question.ended_pid == unit.main_pid) {
            continue;
        }
        look_at_processes_ = now + kLookAtProcesses;
        if (::kill(static_cast<pid_t>(unit.main_pid), 0) != 0 && errno == ESRCH) {
            question.ended_pid = unit.main_pid;
            question.has_changed = question.is_outdated = true;
        }
    }
}

// systemd answers in order, so the reply reflects all orders that were sent before.
void Systemd::ask(Question& question) {
    question.slot = sd_bus_slot_unref(question.slot);
    question.asked_at = request_count_;
    question.has_changed = false;
    const std::string path = path_of_unit(name_for(question.name));
    sd_bus_call_method_async(bus_, &question.slot, kSystemd, path.c_str(), kProperties, "GetAll",
                             Question::on_reply, &question, "s", "");
}

void Systemd::connect(Instant now) {
    next_try_ = now + look_every_ / 10;
    const Result<sd_bus*> opened = is_bus_bypassed_ ? open_private_socket() : open_bus();
    if (!opened) {
        lose(opened.error().text);
        return;
    }
    bus_ = *opened;
    if (follows_dependencies_) {
        dependencies_.emplace(bus_, unit_state_);
    }
    ++request_count_;  // Answers of the old connection are outdated.
    // systemd sends signals only to those who ask for them.
    const auto on_signal = [](sd_bus_message* signal, void* self, sd_bus_error* /*error*/) {
        static_cast<Systemd*>(self)->take_signal(signal);
        return 0;
    };
    sd_bus_add_match_async(bus_, nullptr, kChanges, on_signal, nullptr, this);
    sd_bus_call_method_async(bus_, nullptr, kSystemd, kManagerPath, kManager, "Subscribe", nullptr,
                             nullptr, "");
}

// A signal names a unit by its real name, not by the alias that was asked for.
void Systemd::take_signal(sd_bus_message* signal) {
    char* name = nullptr;
    sd_bus_path_decode(sd_bus_message_get_path(signal), kUnits, &name);
    const std::string id = taken(name);
    for (const auto& [asked, question] : questions_) {
        const auto unit = unit_state_.units.find(asked);
        if (unit != unit_state_.units.end() && unit->second.id == id) {
            question->has_changed = question->is_outdated = true;
        }
    }
}

void Systemd::lose(const std::string& problem) {
    for (const auto& [name, question] : questions_) {
        question->forget();
    }
    for (const auto& [name, command] : commands_) {
        const bool is_open = command->slot != nullptr;
        command->slot = sd_bus_slot_unref(command->slot);
        command->is_sent = command->is_sent && !is_open;
    }
    stop_jobs_.reset();
    dependencies_.reset();
    bus_ = sd_bus_close_unref(bus_);
    unit_state_.problem = problem;
}

void Systemd::work(Instant now) {
    if (may_bypass_bus_ && !is_bus_bypassed_ && now - kBypassBusAfter >= unanswered_since_) {
        is_bus_bypassed_ = true;
        lose("");
    }
    if (bus_ == nullptr && now >= next_try_) {
        connect(now);
    }
    int done = 1;
    while (bus_ != nullptr && done > 0) {
        done = sd_bus_process(bus_, nullptr);
    }
    if (done < 0) {
        lose(std::generic_category().message(-done));
    }
    if (bus_ != nullptr) {
        for (const auto& [unit, command] : commands_) {
            if (!command->is_sent) {
                send(unit, *command);
            }
        }
        unblock_stops(now);
        ask_due_questions(now);
    }
    if (dependencies_) {
        dependencies_->work(now);
    }
    // A timeout, an error of D-Bus and a lost connection are no answers.
    const auto is_open = [](const auto& one) {
        return one.second->slot != nullptr || one.second->asked_at == 0;
    };
    if (std::ranges::any_of(questions_, is_open)) {
        unanswered_since_ = std::min(unanswered_since_, now);
    }
}

void Systemd::ask_due_questions(Instant now) {
    if (look_at_processes_ == kNever || now >= look_at_processes_) {
        look_at_processes(now);
    }
    const bool must_look = now >= next_look_;
    next_look_ = must_look ? now + look_every_ : next_look_;
    const bool may_repeat = now >= next_try_;
    for (const auto& [name, question] : questions_) {
        const bool is_old = question->asked_at != request_count_ || question->has_changed;
        const bool has_failed = question->asked_at == 0 && question->slot == nullptr;
        if ((is_old && (!has_failed || may_repeat)) || (must_look && question->slot == nullptr)) {
            next_try_ = has_failed ? now + look_every_ / 10 : next_try_;
            ask(*question);
        }
    }
}

Instant Systemd::wake_at() const {
    const bool must_repeat = std::ranges::any_of(questions_, [](const auto& question) {
        return question.second->asked_at == 0 && question.second->slot == nullptr;
    });
    return bus_ == nullptr
               ? next_try_
               : std::min({must_repeat ? next_try_ : kNever, next_look_, look_at_processes_});
}

int Systemd::descriptor() const {
    return bus_ == nullptr ? -1 : sd_bus_get_fd(bus_);
}

void Systemd::close() {
    if (bus_ != nullptr) {
        sd_bus_flush(bus_);
    }
    commands_.clear();  // Otherwise work() would repeat the start and stop requests.
    urgency_ = Urgency::Orderly;
    may_bypass_bus_ = is_bus_bypassed_ = false;
    unanswered_since_ = kNever;
    lose("");
}

void Systemd::poll(Duration limit) {
    const Instant end = os_now() + limit;
    while (!questions_.empty() && os_now() < end) {
        work(os_now());
        if (is_fresh() && (!follows_dependencies_ || are_dependencies_known(unit_state_))) {
            return;
        }
        pollfd ready{descriptor(), POLLIN, 0};
        ::poll(&ready, 1, 10);
    }
}

std::optional<UnitState> look_at(const std::vector<std::string>& units, Duration limit) {
    Systemd systemd(units);
    systemd.bypass_silent_bus();
    systemd.poll(limit);
    return units.empty() || systemd.is_recent() ? std::optional(systemd.unit_state())
                                                : std::nullopt;
}

}  // namespace memberd::units

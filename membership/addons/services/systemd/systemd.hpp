// Follows, starts and stops systemd's units over D-Bus. Reconnects if D-Bus or systemd restarts.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/services/systemd/dependencies.hpp"
#include "membership/addons/services/systemd/stop_job_query.hpp"
#include "membership/addons/services/systemd/unit_control.hpp"
#include "membership/addons/services/systemd/unit_state.hpp"

struct sd_bus;
struct sd_bus_message;

namespace memberd::units {

// systemd counts as silent once a question has had no answer for this long. Most reloads take less.
inline constexpr Duration kSilenceMax = std::chrono::seconds(10);

class Systemd final : public UnitControl {
  public:
    // Follows these units and their parts by D-Bus signals. Also polls, as a signal can be lost.
    explicit Systemd(std::vector<std::string> names, Duration look_every = std::chrono::seconds(2));
    ~Systemd() override;

    // Also follows a unit that is neither named nor a part. An empty name adds none.
    void observe(const std::string& unit);

    // Also fills UnitState::dependencies. Call this before work() and poll().
    void follow_dependencies() { follows_dependencies_ = true; }

    // The service under whose lease the units run: see find_lease_waiters().
    void set_service(std::string service) { service_ = std::move(service); }

    void bypass_silent_bus() override { may_bypass_bus_ = true; }

    // Waits for a fresh state, but not longer than `limit`. No other call blocks.
    void poll(Duration limit);

    [[nodiscard]] const UnitState& unit_state() const override { return unit_state_; }

    [[nodiscard]] bool is_fresh() const override;
    // Weaker than is_fresh(): systemd has answered since the latest start or stop request, but a
    // unit may have changed again. Use this to detect lasting faults: during a crash loop, a caller
    // that rarely calls work() never has a fresh state.
    [[nodiscard]] bool is_recent() const;

    // A question has had no answer for kSilenceMax, and no other has had one since.
    [[nodiscard]] bool is_silent(Instant now) const {
        return now - kSilenceMax >= unanswered_since_;
    }

    void start(const std::string& unit) override;
    void stop(const std::string& unit) override;
    void stop_at_once(const std::string& unit) override;

    void hurry_stops() override { urgency_ = Urgency::Kill; }

    void forget_failure(const std::string& unit) override;
    [[nodiscard]] std::string refusal(const std::string& unit) const override;
    void work(Instant now) override;
    [[nodiscard]] int descriptor() const override;
    void close() override;
    // When to call work() at the latest.
    [[nodiscard]] Instant wake_at() const;

  private:
    struct Question;
    struct Command;

    [[nodiscard]] bool is_own_stop(std::uint32_t job) const;
    void give(const std::string& unit, const char* method, const char* mode);
    void send(const std::string& unit, Command& command);
    [[nodiscard]] std::set<std::string> own_stops() const;
    void unblock_stops(Instant now);
    void follow(const std::string& unit, bool has_parts);
    [[nodiscard]] std::string name_for(const std::string& unit) const;
    void look_at_processes(Instant now);
    void ask(Question& question);
    void ask_due_questions(Instant now);
    void connect(Instant now);
    void take_signal(sd_bus_message* signal);
    void lose(const std::string& problem);

    Duration look_every_;
    std::string service_;
    UnitState unit_state_;
    sd_bus* bus_ = nullptr;                                       // null: not connected
    std::map<std::string, std::unique_ptr<Question>> questions_;  // by unit
    std::map<std::string, std::unique_ptr<Command>> commands_;    // the latest, by unit
    std::uint64_t request_count_ = 1;                             // starts and stops
    std::optional<StopJobQuery> stop_jobs_;  // while a stop of this process waits for its turn
    std::optional<DependencyQuery> dependencies_;  // while connected, if they are followed
    bool follows_dependencies_ = false;
    Urgency urgency_ = Urgency::Orderly;
    bool may_bypass_bus_ = false;
    bool is_bus_bypassed_ = false;
    Instant unanswered_since_ = kNever;
    Instant next_try_;
    Instant next_look_;
    Instant look_at_processes_ = kNever;
};

// The state after poll(). Nothing: systemd hasn't told about all units within `limit`. Root gets an
// answer also while D-Bus hangs, as systemctl does.
[[nodiscard]] std::optional<UnitState> look_at(const std::vector<std::string>& units,
                                               Duration limit);

}  // namespace memberd::units

#include "membership/embedded/embedded_member.hpp"

#include <algorithm>
#include <csignal>
#include <iterator>
#include <utility>

#include "membership/member/core/pause_backlog.hpp"

namespace memberd {
namespace {

constexpr int kMessagesPerIteration = 1000;
constexpr Duration kTick = std::chrono::seconds(1);

const ServiceNotifier& nobody() {
    static const ServiceNotifier silent = ServiceNotifier::silent();
    return silent;
}

AgentCore::Beginning core_beginning(EmbeddedMember::Beginning beginning) {
    AgentCore::Beginning core;
    core.self = first_profile(beginning.config, beginning.config.attributes,
                              beginning.entropy.instance, beginning.bound);
    // `is_program` lets peers conclude from a refused connection that this program has ended. That
    // is unsafe with a configured `advertise`: a proxy may listen there, and restart on its own.
    core.self.is_program = !beginning.config.advertise || beginning.config.is_advertise_found;
    core.config = std::move(beginning.config);
    core.config.wording = kProgramWording;
    core.engine = engine_config(core.config);
    core.engine.is_in_program = true;
    core.saved.generation = beginning.generation;
    core.entropy = beginning.entropy;
    core.log = std::move(beginning.log);
    core.at = beginning.at;
    return core;
}

}  // namespace

EmbeddedMember::EmbeddedMember(Beginning beginning,
                               Transport& transport,
                               LocalServices services,
                               std::shared_ptr<Inbox> inbox)
    : core(core_beginning(std::move(beginning)), pool),
      member(core, core.config.attributes, nobody(), std::move(inbox)),
      offers(core, std::move(services)),
      transport_(transport),
      next_tick_(core.now) {
    core.is_in_program = true;
    member.view.begin();
    member.view.renew_ring();
}

std::vector<Event> EmbeddedMember::take_events() {
    return std::exchange(core.events, {});
}

void EmbeddedMember::set_time(const Moment& now) {
    core.now = now.at;
    core.wall = now.wall;
    core.engine.set_clock(Duration(now.wall.nanoseconds) - now.at.time_since_epoch());
}

void EmbeddedMember::run_once(const Moment& now) {
    set_time(now);
    carry_out();  // the output of calls since the last iteration
    bool has_read_all = false;
    for (int i = 0; i < kMessagesPerIteration && !has_read_all; ++i) {
        const auto received = transport_.receive();
        has_read_all = !received;
        if (received) {
            receive(*received);
        }
    }
    while (const auto event = transport_.link_event()) {
        member.learn(*event);
        carry_out();
    }
    if (has_read_all || core.engine.next_deadline() <= core.now - backlog_wait(core.timing)) {
        core.engine.advance(core.now, core.out);
    }
    carry_out();
    offers.advance();
    member.advance();
    if (core.now >= next_tick_) {
        next_tick_ = core.now + kTick;
        member.tick(requests_received_);
    }
    carry_out();
    member.end_iteration();
}

void EmbeddedMember::recover_from_pause(const Moment& now,
                                        Duration gap,
                                        const std::function<void()>& forget_all) {
    PauseBacklog kept(transport_);
    forget_all();
    set_time(now);
    core.log->warn("this program did not run for {:.1f} s: suspended, or short of CPU time",
                   seconds(gap));
    core.engine.resumed(core.now, gap, core.out);
    carry_out();
    kept.hand_over([this](const Received& message) { receive(message); });
}

void EmbeddedMember::receive(const Received& message) {
    requests_received_ += message.reply_token != 0 ? 1 : 0;
    member.receive(message);
    carry_out();
}

Instant EmbeddedMember::next_deadline() const {
    return std::min({member.next_deadline(), offers.programs.next_deadline(), next_tick_});
}

void EmbeddedMember::leave() {
    if (!core.is_stopping) {
        member.departure.on_signal(SIGINT);  // This signal makes an agent leave.
    }
}

// Sends the gossip engine's messages and applies its changes. Unlike an agent, an embedded member
// asks for no evidence about failures, and is no witness for leases.
void EmbeddedMember::carry_out() {
    Output& out = core.out;
    for (const Send& send : out.sends) {
        if (send.reply_to != 0) {
            transport_.reply(send.reply_to, out.bytes_of(send));
        } else {
            transport_.request(send.to, out.bytes_of(send), send.fresh);
        }
    }
    for (const Change& change : out.changes) {
        member.on_change(change);
    }
    for (const Notice& notice : out.notices) {
        member.on_notice(notice);
    }
    for (const HeardComplaint& complaint : out.complaints) {
        offers.on_complaint(complaint);
    }
    if (core.config.keys) {  // Without encryption, take_keys() is never called.
        std::move(out.keys.begin(), out.keys.end(), std::back_inserter(keys_));
    }
    out.clear();
}

LogLine line_for_programs(const spdlog::details::log_msg& message) {
    const LogLevel level = message.level >= spdlog::level::err    ? LogLevel::Error
                           : message.level == spdlog::level::warn ? LogLevel::Warning
                           : message.level == spdlog::level::info ? LogLevel::Info
                                                                  : LogLevel::Debug;
    return {level, std::string(message.payload.data(), message.payload.size())};
}

}  // namespace memberd

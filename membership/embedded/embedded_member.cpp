#include "membership/embedded/embedded_member.hpp"

#include <algorithm>
#include <csignal>
#include <utility>

#include "membership/member/core/forget_member.hpp"

namespace memberd {
namespace {

const ServiceNotifier& nobody() {
    static const ServiceNotifier silent = ServiceNotifier::silent();
    return silent;
}

AgentCore::Beginning core_beginning(EmbeddedMember::Beginning beginning) {
    AgentCore::Beginning core;
    core.self = first_metadata(beginning.config, beginning.config.attributes,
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
      offers(core, std::move(services)) {
    member.host = {&transport, nullptr, {this}};
    core.is_in_program = true;
    member.begin_view(core.now);
    member.view.renew_ring();
}

std::vector<Event> EmbeddedMember::take_events() {
    return std::exchange(core.events, {});
}

Instant EmbeddedMember::next_deadline() const {
    return std::min(member.next_deadline(), offers.programs.next_deadline());
}

void EmbeddedMember::leave() {
    if (!core.is_stopping) {
        member.departure.on_signal(SIGINT);  // This signal makes an agent leave.
    }
}

Status EmbeddedMember::forget(const std::string& name) {
    const bool was_silent = member.silence.forget(name);
    const MemberInfo* const listed = core.recorder.view().find(name);
    const bool was_known =
        listed == nullptr ? member.absent.forget(name) : forget_member(core, *listed);
    if (!was_silent && !was_known) {
        return Error{ErrorCode::NotFound, name + " is neither a silent member nor a silent seed"};
    }
    member.cordons.forget(name);
    return Status();
}

// Unlike an agent, an embedded member asks for no evidence, and is no witness for leases.
void EmbeddedMember::after_output() {
    for (const HeardComplaint& complaint : core.out.complaints) {
        offers.on_complaint(complaint);
    }
}

LogLine line_for_programs(const spdlog::details::log_msg& message) {
    const LogLevel level = message.level >= spdlog::level::err    ? LogLevel::Error
                           : message.level == spdlog::level::warn ? LogLevel::Warning
                           : message.level == spdlog::level::info ? LogLevel::Info
                                                                  : LogLevel::Debug;
    return {level, std::string(message.payload.data(), message.payload.size())};
}

}  // namespace memberd

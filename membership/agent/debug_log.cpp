#include "membership/agent/debug_log.hpp"

#include <array>
#include <utility>
#include <variant>

#include "gossip/wire/codec.hpp"
#include "membership/agent/api/evidence_document.hpp"

namespace memberd {

void DebugLog::on_link(const LinkEvent& event) const {
    if (is_on()) {
        // One text for each LinkState, in the same order.
        constexpr std::array kTexts{"is up", "was closed", "was refused", "was accepted",
                                    "was closed before any answer"};
        core_.log->debug("the connection to {} {}", to_string(event.peer),
                         kTexts.at(static_cast<std::size_t>(event.state)));
    }
}

void DebugLog::on_message(const Received& received) const {
    if (!is_on()) {
        return;
    }
    Message message;
    if (decode(received.bytes, message) != DecodeStatus::Ok) {
        return;
    }
    if (const auto* const request = std::get_if<PingReq>(&message.body)) {
        core_.log->debug("{} asks us to ping {}", message.envelope.name, request->subject);
    } else if (std::holds_alternative<Sync>(message.body) ||
               std::holds_alternative<Join>(message.body) ||
               std::holds_alternative<Welcome>(message.body)) {
        core_.log->debug("sync from {}: {} bytes", message.envelope.name, received.bytes.size());
    }
}

void DebugLog::on_output(ZmqTransport& transport) {
    const FlightRecorder& recorder = core_.engine.flight_recorder();
    const std::uint64_t seen = std::exchange(seen_count_, recorder.recorded_count());
    if (!is_on()) {
        return;
    }
    for (const EvidenceEntry& entry : recorder.after(seen)) {
        core_.log->debug("{}", evidence_text({core_.config.name, entry}, core_.config.name));
    }
    for (const Send& send : core_.out.sends) {
        if (send.reply_to != 0) {
            continue;
        }
        if (send.fresh || !transport.is_connected(send.to)) {
            core_.log->debug("connecting to {}", to_string(send.to));
        }
        if (Message message; decode(core_.out.bytes_of(send), message) == DecodeStatus::Ok &&
                             std::holds_alternative<Sync>(message.body)) {
            core_.log->debug("sync to {}: {} bytes", to_string(send.to), send.size);
        }
    }
}

}  // namespace memberd

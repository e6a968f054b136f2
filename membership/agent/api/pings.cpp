#include "membership/agent/api/pings.hpp"

#include <fmt/format.h>

#include "membership/member/core/arguments.hpp"
#include "membership/member/core/unknown_member.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Duration kPingTimeout = 3s;
constexpr std::size_t kPingsMax = 256;

}  // namespace

Pings::Pings(AgentCore& core) : core_(core), pings_(kPingsMax) {}

void Pings::serve(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string& own_name = core_.config.name;
    const std::string name = arguments.text("name");
    const std::string from = request.arguments.contains("from") ? arguments.text("from") : own_name;
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    for (const std::string& wanted : {name, from}) {
        if (core_.recorder.view().find(wanted) == nullptr) {
            core_.replies.refuse(requester, "unknown_member",
                                 unknown_member_text(wanted, core_.recorder.view()));
            return;
        }
    }
    const Ping ping{requester, name, core_.recorder.view().find(name)->address};
    if (name == from) {
        answer(ping, 0.0);
        return;
    }
    if (pings_.is_full()) {
        core_.replies.refuse(requester, "limit", "too many pings are under way");
        return;
    }
    const std::uint64_t number = pings_.add(ping, core_.now + kPingTimeout);
    // A round trip takes the same time in both directions.
    const bool is_sent =
        from == own_name || name == own_name
            ? core_.engine.probe(core_.now, from == own_name ? name : from, number, core_.out)
            : core_.engine.probe_from(core_.now, from, name, number, core_.out);
    if (!is_sent) {
        pings_.pop(number);
        core_.replies.refuse(requester, "refused", fmt::format("member {} can't be pinged", name));
    }
}

void Pings::on_probe_result(const ProbeResult& result) {
    if (const auto ping = pings_.pop(result.cookie)) {
        answer(*ping, result.answered ? Document(milliseconds(result.round_trip)) : Document(),
               milliseconds(result.helper_round_trip));
    }
}

void Pings::advance() {
    for (const Ping& ping : pings_.take_late(core_.now)) {
        answer(ping, Document());
    }
}

// `round_trip_ms` is nil if the member hasn't answered.
void Pings::answer(const Ping& ping, const Document& round_trip_ms, double way_ms) {
    Document document{{"name", ping.name},
                      {"address", ping.address},
                      {"answered", !round_trip_ms.is_null()},
                      {"rtt_ms", round_trip_ms}};
    if (way_ms > 0) {
        document["from_rtt_ms"] = way_ms;
    }
    core_.replies.reply(ping.requester, document);
}

}  // namespace memberd

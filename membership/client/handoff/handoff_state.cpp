#include "membership/client/handoff/handoff_state.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <set>
#include <sstream>

#include "detector/base/number.hpp"
#include "membership/base/classic_stream.hpp"

namespace memberd::handoff {
namespace {

// By Step. Confirmed is Fetched on the wire, with kConfirmedDigit.
constexpr std::array<std::uint32_t, 5> kWireStepOf{0, 1, 2, 2, 3};
constexpr std::array kStepOfWire{Step::Draining, Step::Flushed, Step::Fetched, Step::Evicted};

// A report has two marks: the lowest byte of its session id, and the last decimal digit of its time
// limit. They show that the instance follows the extended protocol. To this library and to that of
// 0.14.0, a report without them has `copies` 0, which conflicts with any configuration.
constexpr std::uint32_t kSessionMark = 0xa4;
constexpr std::uint32_t kPlainDigit = 3;
constexpr std::uint32_t kConfirmedDigit = 7;
constexpr std::size_t kCopiesDigitMax = 9;

constexpr std::size_t kPinDigitsMax = 8;
constexpr std::size_t kPinsBytesMax = 400;
// What the agent accepts for the value of one tag, and how many tags.
constexpr std::size_t kPinsTagBytesMax = 512;
constexpr std::size_t kInstanceTagsMax = 62;

// A tag that is malformed, or belongs to another round, leaves the instance at Step::Draining.
void read_pins_tag(const std::string& tag, State& state) {
    Classic<std::istringstream> words(tag);
    std::string version;
    std::string step;
    words >> version >> step;
    Pins pins;
    for (std::string pin; words >> pin;) {
        if (pin.size() > kPinDigitsMax || pin.find_first_not_of(kHexDigits) != std::string::npos) {
            return;
        }
        pins.push_back(pin);
    }
    if (version == std::to_string(state.version) && !pins.empty() && step.size() == 1 &&
        step[0] >= '1' && step[0] <= '3') {
        state.step = kStepOfWire.at(static_cast<std::size_t>(step[0] - '0'));
        state.pins = std::move(pins);
    }
}

}  // namespace

// While requests hold (pin) outgoing keys, an instance publishes handoff step 0, and its real step
// in a tag. So an agent, which ignores the tag, waits for those keys too before it leaves.
WireState encode(const State& state) {
    const auto limit = static_cast<std::uint32_t>(std::min(state.limit, kLimitMax).count());
    const std::uint32_t step = kWireStepOf.at(static_cast<std::size_t>(state.step));
    WireState wire{{state.session, state.version, state.round * kWireSteps, state.agreed,
                    state.support,
                    (limit + kLimitUnitMs - 1) / kLimitUnitMs * kLimitUnitMs +
                        10 * static_cast<std::uint32_t>(state.copies) +
                        (state.step == Step::Confirmed ? kConfirmedDigit : kPlainDigit)}};
    if (state.is_guarded) {
        wire.history_tag = history_tag_text({state.founded_ms, state.knows_ring, state.phase});
    }
    if (state.pins.empty() || state.step == Step::Draining) {
        wire.report.step += step;
        return wire;
    }
    wire.pins_tag = std::to_string(state.version) + ' ' + std::to_string(step);
    for (const std::string& pin : state.pins) {
        wire.pins_tag += ' ' + pin;
    }
    return wire;
}

State decode(const WireState& wire) {
    static const Milliseconds default_limit = KeepOptions().limit;
    const KeyReport& report = wire.report;
    State state{report.run,
                report.ring,
                report.step / kWireSteps,
                kStepOfWire.at(report.step % kWireSteps),
                report.agreed,
                report.support,
                report.limit_ms == 0 ? default_limit : Milliseconds(report.limit_ms)};
    const std::uint32_t digit = report.limit_ms % 10;
    if ((report.run & 0xffU) != kSessionMark ||
        (digit != kPlainDigit && digit != kConfirmedDigit)) {
        return state;
    }
    if (const auto history = parse_history_tag(wire.history_tag)) {
        state.is_guarded = true;
        state.knows_ring = history->knows_ring;
        state.founded_ms = history->founded_ms;
        state.phase = history->phase;
    }
    state.copies = copies_in(report);
    state.limit = Milliseconds(report.limit_ms - report.limit_ms % kLimitUnitMs);
    if (state.step == Step::Draining && !wire.pins_tag.empty()) {
        read_pins_tag(wire.pins_tag, state);
    }
    if (state.step == Step::Fetched && digit == kConfirmedDigit) {
        state.step = Step::Confirmed;
    }
    return state;
}

std::uint32_t session_id(std::uint32_t random) {
    return (random & ~0xffU) | kSessionMark;
}

std::size_t published_copies(std::size_t copies) {
    return std::min(copies, kCopiesDigitMax);
}

Pins pins_for(const std::vector<std::uint64_t>& hashes) {
    for (std::size_t digits = kPinDigitsMax;; --digits) {
        std::set<std::string> pins;
        for (const std::uint64_t hash : hashes) {
            pins.insert(hex_text(hash >> (64 - 4 * digits), digits));
        }
        if (pins.size() * (digits + 1) <= kPinsBytesMax) {  // One digit always fits.
            return {pins.begin(), pins.end()};
        }
    }
}

Keys::Range range_of_pin(const std::string& pin) {
    const std::size_t bits = 4 * pin.size();
    const std::uint64_t first = std::stoull(pin, nullptr, 16) << (64 - bits);
    return {first, first | (std::numeric_limits<std::uint64_t>::max() >> bits)};
}

bool has_room_for_pins(const ServiceInstance& instance) {
    std::size_t count = 1;
    std::size_t bytes = kPinsTagBytesMax;
    for (const auto& [key, value] : instance.tags) {
        if (key != kPinsTag) {
            ++count;
            bytes += key.size() + value.size();
        }
    }
    return count <= kInstanceTagsMax && bytes <= kServiceTagBytesMax;
}

}  // namespace memberd::handoff

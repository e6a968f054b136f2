#include "gossip/core/open_pings.hpp"

#include <algorithm>

namespace memberd {
namespace {

constexpr std::size_t kOpenPingsMax = 4096;

bool is_answered(const OpenPing& open_ping,
                 Instant now,
                 std::uint32_t sequence,
                 std::uint64_t instance) {
    return open_ping.sequence == sequence && now <= open_ping.until &&
           (open_ping.instance == instance || open_ping.instance == 0);
}

}  // namespace

template <typename Matches>
std::optional<OpenPing> OpenPings::pop(const Matches& matches) {
    const auto found = std::ranges::find_if(open_pings_, matches);
    if (found == open_pings_.end()) {
        return std::nullopt;
    }
    const OpenPing taken = *found;
    open_pings_.erase(found);
    return taken;
}

std::uint32_t OpenPings::next_sequence() {
    do {
        ++last_sequence_;
    } while (last_sequence_ == 0);
    return last_sequence_;
}

std::uint32_t OpenPings::open(Instant now, OpenPing open_ping) {
    open_ping.sequence = next_sequence();
    open_ping.sent = now;
    add(now, open_ping);
    return open_ping.sequence;
}

void OpenPings::add(Instant now, const OpenPing& open_ping) {
    std::erase_if(open_pings_, [now](const OpenPing& old) { return old.until < now; });
    // A full table drops the detector's oldest request: without the newest, a peer that answers
    // would seem silent. Each other part of the engine bounds its own pings.
    if (open_pings_.size() >= kOpenPingsMax) {
        pop([](const OpenPing& old) { return old.purpose == PingPurpose::Detector; });
    }
    open_pings_.push_back(open_ping);
}

std::optional<OpenPing> OpenPings::take_ping(Instant now,
                                             std::uint32_t sequence,
                                             std::uint64_t instance) {
    return pop([&](const OpenPing& open_ping) {
        return open_ping.about == kNoRow && is_answered(open_ping, now, sequence, instance);
    });
}

std::optional<OpenPing> OpenPings::take_ping_req(Instant now,
                                                 std::uint32_t sequence,
                                                 std::uint64_t instance) {
    return pop([&](const OpenPing& open_ping) {
        return open_ping.about != kNoRow && is_answered(open_ping, now, sequence, instance);
    });
}

std::optional<OpenPing> OpenPings::give_up(std::uint32_t sequence) {
    return pop([sequence](const OpenPing& open_ping) { return open_ping.sequence == sequence; });
}

void OpenPings::forget(Row member) {
    std::erase_if(open_pings_, [member](const OpenPing& open_ping) {
        return open_ping.to == member || open_ping.about == member;
    });
}

void OpenPings::on_resume() {
    std::erase_if(open_pings_, [](const OpenPing& open_ping) {
        return open_ping.purpose != PingPurpose::Caller;
    });
}

std::size_t OpenPings::count(PingPurpose purpose) const {
    return static_cast<std::size_t>(std::ranges::count_if(
        open_pings_,
        [purpose](const OpenPing& open_ping) { return open_ping.purpose == purpose; }));
}

}  // namespace memberd

#include "chaos/model/rotation/machine.hpp"

#include <algorithm>
#include <chrono>
#include <concepts>
#include <utility>

namespace memberd::rotation_model {
namespace {

constexpr std::int64_t kDayMs = std::int64_t{24} * 3600 * 1000;
constexpr int kFirstDay = 100;

Endpoint address_of(std::size_t index) {
    return {{}, static_cast<std::uint16_t>(index + 1)};
}

// Appends values to a fingerprint.
struct Print {
    std::string bytes;

    template <typename... Values>
    void all(const Values&... values) {
        (add(values), ...);
    }

    template <std::integral Number>
    void add(Number number) {
        auto rest = static_cast<std::uint64_t>(number);
        for (; rest >= 0x80U; rest >>= 7U) {
            bytes += static_cast<char>(rest | 0x80U);
        }
        bytes += static_cast<char>(rest);
    }

    template <typename Value>
    void add(const std::optional<Value>& value) {
        add(value.has_value());
        if (value) {
            add(*value);
        }
    }

    template <typename Value>
    void add(const std::vector<Value>& values) {
        add(values.size());
        for (const Value& value : values) {
            add(value);
        }
    }

    void add(const std::string& name) { bytes += name.front(); }

    void add(const Endpoint& address) { add(address.port); }

    void add(const NextKey& next) {
        all(next.id, next.began_ms, next.missing, next.trusted, next.waited.count());
    }

    void add(const KeyringReport& r) {
        all(r.next, r.began_ms, r.is_ready, r.ended, r.retired, r.forgotten);
    }

    void add(const KeyHolder& member) {
        all(member.name, static_cast<int>(member.state), member.key, member.accepted,
            member.report);
    }
};

}  // namespace

std::vector<KeyHolder> Machine::others() const {
    std::vector<KeyHolder> listed;
    for (const Listing& listing : list) {
        if (listing) {
            listed.push_back(*listing);
        }
    }
    return listed;
}

void Machine::observe() {
    rules.observe(keyring, others(), has_joined);
}

void Machine::save(Keyring changed) {
    for (const std::uint32_t id : keyring.accepted) {
        retired_keys |= changed.accepts(id) ? 0 : 1U << id;
    }
    keyring = std::move(changed);
    has_ended_leak = has_ended_leak || keyring.accepted.front() >= kFirstLeakKey;
    rules.pass_time(keyring, {});
}

KeyHolder Machine::metadata() const {
    return {kNames[index],        MemberState::Alive, address_of(index),
            keyring.in_use,       keyring.accepted,   true,
            rules.report(keyring)};
}

std::optional<Offer> Machine::offer_for(std::size_t other) const {
    const Listing& listing = list[other];
    if (!keyring.next || !keyring.accepts(keyring.next->id) || !listing) {
        return std::nullopt;
    }
    Offer offer{index, *keyring.next};
    offer.next.waited = {};
    RotationRules now = rules;
    now.observe(keyring, others(), has_joined);
    offer.next.missing = now.missing(keyring);
    const std::vector<std::string> names = now.recipients(keyring);
    return std::ranges::contains(names, kNames[other]) ? std::optional(offer) : std::nullopt;
}

void Machine::tick() {
    observe();
    save(rules.step(keyring));
}

void Machine::receive(const Offer& offer) {
    const Listing& sender = list[offer.from];
    if (sender && sender->is_live()) {  // Else the engine drops the message.
        observe();
        save(rules.on_key(keyring, sender->name, offer.next));
    }
}

void Machine::rotate(std::uint32_t key, unsigned trusted) {
    NextKey next{key, static_cast<std::uint64_t>((kFirstDay + clock_days) * kDayMs), {}, {}};
    std::optional<std::vector<std::string>> names;
    for (std::size_t i = 0; i < kMachines; ++i) {
        if ((trusted >> i & 1U) != 0) {
            next.trusted.push_back(address_of(i));
            (names ? *names : names.emplace()).emplace_back(kNames[i]);
        }
    }
    RotationRules judge = rules;
    judge.observe(keyring, others(), has_joined);
    if ((keyring.next && trusted == 0) || !judge.refusal(names).empty()) {
        return;
    }
    observe();
    save(rules.begin(keyring, next));
}

void Machine::forget(std::size_t other, bool was_listed) {
    if (was_listed || rules.roster().contains(kNames[other])) {
        rules.forget(kNames[other]);
        observe();
    }
}

void Machine::pass_time(Duration elapsed) {
    rules.pass_time(keyring, {});
    rules.pass_time(keyring, elapsed);
}

void Machine::power_off() {
    power = Power::Off;
    list = {};
    has_joined = false;
    rules = RotationRules(kNames[index], rules.is_informed()
                                             ? std::optional(rules.roster_to_save(keyring))
                                             : std::nullopt);
}

std::string fingerprint(const Machine& m) {
    Print print;
    print.all(m.index, static_cast<int>(m.power), m.clock_days + 64, m.keyring.in_use,
              m.keyring.accepted, m.keyring.next, m.keyring.retired.ended, m.keyring.retired.keys,
              m.list[0], m.list[1], m.list[2], m.retired_keys, m.has_ended_leak);
    const RotationRules::Timers& timers = m.rules.timers();
    print.all(m.has_joined || m.rules.is_informed(), m.rules.is_informed(),
              m.rules.report(m.keyring).forgotten, timers.key, timers.in_this_run.count(),
              timers.in_all_runs.count());
    for (const auto& [name, entry] : m.rules.roster()) {
        print.all(name, entry.key, entry.accepted, entry.is_ready);
    }
    return print.bytes;
}

std::string fingerprint(const Listing& listing) {
    Print print;
    print.add(listing);
    return print.bytes;
}

std::string fingerprint(const Offer& offer) {
    Print print;
    print.all(offer.from, offer.next);
    return print.bytes;
}

std::string describe(const Machine& machine) {
    const Keyring& keyring = machine.keyring;
    std::string text = std::string(kNames[machine.index]) +
                       (machine.power == Power::Running ? "" : " (down)") + " uses " +
                       std::to_string(keyring.in_use) + ", accepts";
    for (const std::uint32_t id : keyring.accepted) {
        text += ' ' + std::to_string(id);
    }
    return keyring.next ? text + ", rotates to " + std::to_string(keyring.next->id) : text;
}

}  // namespace memberd::rotation_model

// Lets a test invent calls into an engine, with any input and output, to check that the checkers
// report every violation.
//
// Members m0, m1, ... are real engines that know each other. The invented calls are those of m0,
// whose engine doesn't see them.
#pragma once

#include <algorithm>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "chaos/sim/checker.hpp"

namespace memberd::sim {

class CheckerRig {
  public:
    static constexpr std::size_t kCount = 6;

    CheckerRig() : network_(1, TransportKind::Datagram, 32, events_, packets_) {
        for (std::size_t i = 0; i < kCount; ++i) {
            Metadata metadata;
            metadata.name = "m" + std::to_string(i);
            metadata.instance = 100 + i;
            metadata.endpoint = endpoint_of(static_cast<AddressId>(i));
            engines.push_back(std::make_unique<Engine>(config, metadata, 1, pool, i + 1, now));
            ghosts.began(static_cast<ProcessId>(i), *engines.back(), config.cluster);
        }
        for (const auto& engine : engines) {
            std::vector<MemberView> others;
            for (const auto& other : engines) {
                if (other != engine) {
                    others.push_back(other->self());
                }
            }
            engine->restore(now, others, out);
        }
        out.clear();
    }

    [[nodiscard]] Claim claim(std::size_t member, MemberState state = MemberState::Alive) const {
        Claim claim = engines[member]->self().claim;
        claim.state = state;
        return claim;
    }

    [[nodiscard]] std::string name(std::size_t member) const {
        return "m" + std::to_string(member);
    }

    [[nodiscard]] Envelope envelope(std::size_t member) const {
        const Claim own = claim(member);
        Envelope envelope;
        envelope.name = pool[engines[member]->self().metadata].name();
        envelope.instance = own.instance;
        envelope.generation = own.generation;
        envelope.incarnation = own.incarnation;
        return envelope;
    }

    [[nodiscard]] Update update(std::size_t member,
                                const Claim& about,
                                std::initializer_list<std::size_t> accusers = {}) const {
        Update update;
        update.name = pool[engines[member]->self().metadata].name();
        update.claim = about;
        for (const std::size_t accuser : accusers) {
            update.accusers[update.accuser_count++] =
                pool[engines[accuser]->self().metadata].name();
        }
        return update;
    }

    // Raises the member's incarnation by one, through a change of its tags.
    void raise(std::size_t member) {
        Attributes attributes;
        attributes.tags = {{"count", std::to_string(++raised_)}};
        Output ignored;
        engines[member]->set_attributes(now, attributes, ignored);
    }

    // m0 announces this change of a member.
    void show(std::size_t member, const Claim& shown, ChangeKind kind = ChangeKind::State) {
        Change change;
        change.kind = kind;
        change.claim = shown;
        change.since = now;
        change.previous = shown.state == MemberState::Dead ? MemberState::Alive : change.previous;
        change.metadata = engines[member]->self().metadata;
        out.changes.push_back(change);
    }

    // m0 sends what `write` encodes.
    void say(std::size_t to, const std::function<void(Encoder&)>& write) {
        Send send;
        send.to = endpoint_of(static_cast<AddressId>(to));
        send.offset = static_cast<std::uint32_t>(out.bytes.size());
        Encoder encoder(out.bytes);
        write(encoder);
        send.size = static_cast<std::uint32_t>(out.bytes.size()) - send.offset;
        out.sends.push_back(send);
    }

    // m0 receives what `write` encodes.
    void hear(const std::function<void(Encoder&)>& write) {
        heard_bytes_.clear();
        Encoder encoder(heard_bytes_);
        write(encoder);
        has_heard_ = decode(heard_bytes_, heard_) == DecodeStatus::Ok;
    }

    // Passes the invented call to the checker and starts a new one.
    template <typename SomeChecker>
    void judge(SomeChecker& checker, std::uint64_t deaths_declared = 0) {
        const auto sent = read_sent(ghosts.running(0), now, out, violations);
        const auto probes =
            static_cast<std::uint64_t>(std::ranges::count_if(sent, [](const SentMessage& message) {
                return std::holds_alternative<Ping>(message.message.body);
            }));
        checker.judge(EngineCall{now, now, ghosts.running(0), ghosts, *engines[0], out,
                                 has_heard_ ? &heard_ : nullptr, sent, pool, network_,
                                 deaths_declared, probes, nullptr, std::exchange(lateness, {})},
                      violations);
        out.clear();
        has_heard_ = false;
    }

    [[nodiscard]] std::string reported() const {
        std::string text;
        for (const Violation& violation : violations.list()) {
            text += violation.invariant + ": " + violation.text + "\n";
        }
        return text;
    }

    [[nodiscard]] bool has_reported(std::string_view invariant) const {
        return std::ranges::any_of(violations.list(), [&](const Violation& violation) {
            return violation.invariant == invariant;
        });
    }

    [[nodiscard]] const Network& network() const { return network_; }

    Instant now{std::chrono::seconds(1000)};
    Duration lateness{};  // of a timer, in the next call
    EngineConfig config;
    MetadataPool pool;
    std::vector<std::unique_ptr<Engine>> engines;
    Ghosts ghosts;
    Output out;
    Violations violations;

  private:
    EventQueue events_;
    PacketPool packets_;
    Network network_;
    std::vector<std::uint8_t> heard_bytes_;
    Message heard_;
    bool has_heard_ = false;
    int raised_ = 0;
};

}  // namespace memberd::sim

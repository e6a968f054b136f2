#include "tests/support/unit/wire_samples.hpp"

#include <numeric>

#include "gossip/wire/codec.hpp"
#include "gossip/wire/service.hpp"

namespace memberd::tests {
namespace {

using Buffer = std::vector<std::uint8_t>;

constexpr std::uint64_t kInstance = 0x1122334455667788;
constexpr std::uint64_t kSubjectInstance = 0x8877665544332211;
constexpr std::uint64_t kGeneration = 1'700'000'000;

// Sync items of every kind.
Buffer items() {
    Buffer buffer;
    Encoder encoder(buffer);
    encoder.sync_summary(0, UINT64_MAX, 1000, 0xfedcba9876543210);
    encoder.sync_listing(0x1000, 0x1fff, 2);
    encoder.listing_entry({0x1001, 0xa1a2a3a4a5a6a7a8});
    encoder.listing_entry({0x1ffe, 0xb1b2b3b4b5b6b7b8});
    encoder.sync_wanted(2);
    encoder.wanted_key(0x1001);
    encoder.wanted_key(0xffffffffffffffff);
    return buffer;
}

Update death() {
    Update update;
    update.name = "node-00009";
    update.claim = {kSubjectInstance, kGeneration, 3, MemberState::Dead};
    update.age_s = 12;
    update.accuser_count = 2;
    update.accusers[0] = "node-00001";
    update.accusers[1] = "node-00002";
    return update;
}

Update life(const Buffer& metadata) {
    Update update;
    update.claim = {0, kGeneration, 0, MemberState::Alive};
    update.metadata = metadata;
    return update;
}

// Two services: one works, one has ended and is held.
ServiceList services() {
    ServiceList list;
    const std::uint64_t first = first_service_version(kGeneration);
    list.begin_run(first);
    list.apply({first + 1, {"web", 1, 8080, 1000, ServiceState::Ready, 0, "", {{"v", "2"}}}});
    list.apply({first + 2, {"store", 2, 5432, 1500, ServiceState::Ended, 10'000, "", {}}});
    return list;
}

// A database with an address of its own, which is drained and unhealthy; and one that needs no
// details.
ServiceList detailed_services() {
    ServiceList list;
    const std::uint64_t first = first_service_version(kGeneration);
    list.begin_run(first);
    list.apply(numbered(first + 1, {"db",
                                    1,
                                    5432,
                                    1000,
                                    ServiceState::Draining,
                                    0,
                                    "new disk",
                                    {{"v", "2"}},
                                    "192.0.2.99",
                                    "its check fails"}));
    list.apply({first + 2, {"web", 1, 8080, 1000, ServiceState::Ready, 0, "", {{"v", "2"}}}});
    return list;
}

template <typename Write>
Sample sample(std::string name, Write write) {
    Sample made{std::move(name), {}};
    Encoder encoder(made.bytes);
    write(encoder);
    return made;
}

void add_probes(std::vector<Sample>& samples) {
    const Envelope from = sample_envelope();
    samples.push_back(sample("ping", [&](Encoder& e) { e.message(from, Ping{4711}, 0); }));
    samples.push_back(sample("ping-with-update", [&](Encoder& e) {
        e.message(from, Ping{4712}, 1);
        e.update(death());
    }));
    samples.push_back(sample("ack", [&](Encoder& e) { e.message(from, Ack{4711, 850}, 0); }));
    samples.push_back(sample("ping-req", [&](Encoder& e) {
        e.message(from, PingReq{4713, "node-00009", kSubjectInstance, 640}, 0);
    }));
    samples.push_back(sample("nack", [&](Encoder& e) { e.message(from, Nack{4713}, 0); }));
    samples.push_back(sample("alive", [&](Encoder& e) {
        e.message(from, Alive{"node-00009", kSubjectInstance, 4713, 120, true}, 0);
    }));
    samples.push_back(sample("suspicion", [&](Encoder& e) {
        std::vector<std::uint8_t> entries;
        Encoder(entries).entry(SuspicionEntry{"node-00009", kSubjectInstance, 1900});
        e.message(from, Suspicion{{entries, 1}}, 0);
    }));
}

// NOLINTNEXTLINE(readability-function-size): one sample for each type
void add_others(std::vector<Sample>& samples) {
    const Envelope from = sample_envelope();
    const Buffer encoded_items = items();
    Buffer metadata;
    encode_metadata(sample_metadata("node-00009"), metadata);
    samples.push_back(sample("gossip", [&](Encoder& e) {
        e.message(from, Gossip{}, 2);
        e.update(death());
        e.update(life(metadata));
    }));
    samples.push_back(sample("join", [&](Encoder& e) {
        e.message(from, Join{"blue", {encoded_items, 3}}, 1);
        e.update(life(metadata));
    }));
    samples.push_back(sample("join-with-callback", [&](Encoder& e) {
        e.message(from, Join{"blue", {encoded_items, 3}, kEdition, 1}, 1);
        e.update(life(metadata));
    }));
    samples.push_back(sample("welcome", [&](Encoder& e) {
        e.message(from, Welcome{{encoded_items, 3}}, 1);
        e.update(life(metadata));
    }));
    samples.push_back(sample("refuse", [](Encoder& e) {
        e.refuse({kProtocolVersion, RefuseCode::GenerationTooLow, kGeneration, "blue",
                  "node-00007 has run with a higher generation"});
    }));
    samples.push_back(sample("refuse-of-version-2", [](Encoder& e) {
        e.refuse({2, RefuseCode::OtherVersion, 2, "blue", "this cluster speaks version 2"});
    }));
    samples.push_back(
        sample("sync", [&](Encoder& e) { e.message(from, Sync{{encoded_items, 3}}, 0); }));
    samples.push_back(sample("sync-with-services", [&](Encoder& e) {
        e.message(from, Sync{}, 1);
        e.update(life(metadata), services());
    }));
    Buffer news;
    Encoder(news).service_entry("node-00009", kSubjectInstance, services().entries().front());
    samples.push_back(
        sample("service-news", [&](Encoder& e) { e.message(from, ServiceNews{{news, 1}}, 0); }));
    news.clear();
    Encoder(news).service_entry("node-00009", kSubjectInstance,
                                detailed_services().entries().front());
    samples.push_back(sample("service-news-with-details",
                             [&](Encoder& e) { e.message(from, ServiceNews{{news, 1}}, 0); }));
    samples.push_back(sample("sync-with-service-details", [&](Encoder& e) {
        e.message(from, Sync{}, 1);
        e.update(life(metadata), detailed_services());
    }));
    samples.push_back(sample("sync-with-holds", [&](Encoder& e) {
        const ServiceInstance held{"db", 1, 5432, 1000, ServiceState::Ended, 90'000, "", {}};
        const Buffer holds = encode_holds({detailed_services().version(), {{12'500, held}}});
        Update update = life(metadata);
        update.claim.state = MemberState::Left;
        update.age_s = 12;
        update.holds = holds;
        e.message(from, Sync{}, 1);
        e.update(update);
    }));
    samples.push_back(sample("leave", [&](Encoder& e) { e.message(from, Leave{4714}, 0); }));
    samples.push_back(sample("leave-ack", [&](Encoder& e) { e.message(from, LeaveAck{4714}, 0); }));
    samples.push_back(sample("evidence-request", [&](Encoder& e) {
        e.message(from, EvidenceRequest{4715, "node-00009"}, 0);
    }));
    samples.push_back(sample("evidence", [&](Encoder& e) {
        Buffer found;
        Encoder(found).entry(EvidenceItem{0, "", 4200, 310, 0});
        Encoder(found).entry(EvidenceItem{5, "node-00001", 2700, 1805, 0});
        Encoder(found).entry(EvidenceItem{4, "", 2690, 1810, 5120});
        e.message(from, Evidence{4715, {found, 3}}, 0);
    }));
    samples.push_back(sample("evidence-with-silence", [&](Encoder& e) {
        e.message(from, Evidence{4715, {}, 6000, 3200, 4000}, 0);
    }));
    samples.push_back(sample("failover-question", [&](Encoder& e) {
        e.message(from, FailoverQuestion{4716, 1, "db", "slot/000", 1766423041}, 0);
    }));
    samples.push_back(sample("failover-answer", [&](Encoder& e) {
        FailoverAnswer answer{4716, true, 0x9f3c21ab5d0e7788, false, 2, {}};
        answer.waiting[0] = "node-00001";
        answer.waiting[1] = "node-00002";
        answer.newest_write = 1766423041;
        e.message(from, answer, 0);
    }));
    samples.push_back(sample("failover-answer-with-clock", [&](Encoder& e) {
        FailoverAnswer answer{4716, true, 0x9f3c21ab5d0e7788, false, 0, {}};
        answer.clock_ms = 0x7a3be9d1c04f5526;
        e.message(from, answer, 0);
    }));
    samples.push_back(sample("ack-with-clock", [&](Encoder& e) {
        e.message(from, Ack{4711, 850, 1'700'000'000'000}, 0);
    }));
    samples.push_back(
        sample("ack-with-gap", [&](Encoder& e) { e.message(from, Ack{4711, 850, 0, 1}, 0); }));
    samples.push_back(sample(
        "ack-with-listing", [&](Encoder& e) { e.message(from, Ack{4711, 850, 0, 0, 60'000}, 0); }));
    samples.push_back(
        sample("complaint", [&](Encoder& e) { e.message(from, Complaint{"web", 2, 15'000}, 0); }));
    Buffer secret(kSecretBytes);
    std::ranges::iota(secret, std::uint8_t{1});
    Buffer missing;
    wire::Writer(missing).text("node-00001");
    Buffer trusted;
    wire::Writer(trusted).binary(to_bytes(sample_metadata().endpoint));
    samples.push_back(sample("new-key", [&](Encoder& e) {
        e.message(from, NewKey{secret, 1'700'000'000'000, {missing, 1}, {trusted, 1}}, 0);
    }));
}

}  // namespace

Envelope sample_envelope() {
    Envelope envelope;
    envelope.cluster = static_cast<std::uint32_t>(name_key("blue"));
    envelope.name = "node-00007";
    envelope.instance = kInstance;
    envelope.generation = kGeneration;
    envelope.incarnation = 5;
    envelope.view_digest = 0x0123456789abcdef;
    envelope.ring_digest = 0x89abcdef01234567;
    return envelope;
}

Metadata sample_metadata(std::string_view name) {
    Metadata metadata;
    metadata.name = name;
    metadata.instance = kSubjectInstance;
    metadata.endpoint = parse_endpoint("192.0.2.9:7747").value();
    metadata.zone = "east";
    metadata.weight_milli = 1500;
    metadata.tags = {{"role", "cache"}, {"version", "1.4.2"}};
    return metadata;
}

std::vector<Sample> message_samples() {
    std::vector<Sample> samples;
    add_probes(samples);
    add_others(samples);
    return samples;
}

std::vector<Sample> metadata_samples() {
    Metadata plain;
    plain.name = "a";
    plain.instance = 1;
    plain.endpoint = parse_endpoint("127.0.0.1:7747").value();
    Metadata rich = sample_metadata();
    rich.name = "zürich-1";
    rich.endpoint = parse_endpoint("[2001:db8::1]:17747").value();
    rich.weight_milli = 0;
    rich.health = Health::Draining;
    rich.restarting = true;
    std::vector<Sample> samples{
        {"profile-plain", {}}, {"profile-rich", {}}, {"profile-with-boot", {}}};
    encode_metadata(plain, samples[0].bytes);
    encode_metadata(rich, samples[1].bytes);
    plain.machine_boot = 0x8123456789abcdef;
    encode_metadata(plain, samples[2].bytes);
    return samples;
}

std::string to_hex(const std::vector<std::uint8_t>& bytes) {
    constexpr std::string_view kDigits = "0123456789abcdef";
    std::string hex;
    for (const std::uint8_t byte : bytes) {
        hex += kDigits[byte >> 4U];
        hex += kDigits[byte & 0x0fU];
    }
    return hex;
}

}  // namespace memberd::tests

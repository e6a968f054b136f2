// The member "ash" for one input of a fuzzer. Its time is virtual, and it has no network: its
// messages and events are checked, and then dropped.
#pragma once

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <system_error>
#include <unistd.h>
#include <vector>

#include <spdlog/logger.h>

#include "gossip/wire/codec.hpp"
#include "membership/agent/events/event_bytes.hpp"
#include "membership/member/cluster_member.hpp"
#include "membership/publication.hpp"
#include "tests/support/fuzz/expect.hpp"

namespace memberd::tests {

// A temporary folder, in memory if possible, because most inputs write a file.
struct ScratchFolder {
    ScratchFolder() { expect(mkdtemp(path.data()) != nullptr, "a folder can be made"); }

    ScratchFolder(const ScratchFolder&) = delete;
    ScratchFolder& operator=(const ScratchFolder&) = delete;

    ~ScratchFolder() {
        std::error_code ignored;
        std::filesystem::remove_all(path, ignored);
    }

    std::string path =
        access("/dev/shm", W_OK) == 0 ? "/dev/shm/memberd-fuzz-XXXXXX" : "/tmp/memberd-fuzz-XXXXXX";
};

inline void expect_readable(const std::vector<Event>& events) {
    for (const Event& event : events) {
        const auto publication = local::decode_publication(event_bytes(1, event));
        expect(publication && publication->event, "a subscriber can read each event");
    }
}

struct FuzzedMember : private LoopHooks {
    // A ring with few points is quick to build.
    static constexpr std::uint32_t kWeightMilli = 10;

    static AgentCore::Beginning beginning() {
        AgentCore::Beginning first;
        first.config.name = "ash";
        first.config.cluster = "prod";
        first.config.bind = *parse_endpoint("192.0.2.1:7747");
        first.config.attributes.weight_milli = kWeightMilli;
        first.config.restart_grace = std::chrono::seconds(30);
        first.config.has_service_files = true;
        first.engine = engine_config(first.config);
        first.saved.generation = 1;
        first.entropy = {1, 1, 1};
        first.self = first_metadata(first.config, first.config.attributes, 1, first.config.bind);
        first.log = std::make_shared<spdlog::logger>("without sinks");
        first.at = {Instant(std::chrono::seconds(1000)),
                    WallTime{std::chrono::seconds(1'700'000'000)}};
        return first;
    }

    FuzzedMember() {
        member.host.hooks = {this};
        member.begin_view(core.now);
    }

    void carry_out() { member.carry_out(); }

    void before_output() override {
        for (const Send& send : core.out.sends) {
            Message message;
            expect(decode(core.out.bytes_of(send), message) == DecodeStatus::Ok,
                   "a peer can decode each message");
        }
    }

    // Leaves the output to the caller.
    void pass(Duration time) {
        core.now += time;
        core.wall = time_after(core.wall, time);
        core.engine.advance(core.now, core.out);
    }

    const ServiceNotifier systemd = ServiceNotifier::silent();
    MetadataPool pool;
    AgentCore core{beginning(), pool};
    ClusterMember member{core, core.config.attributes, systemd, nullptr};
};

}  // namespace memberd::tests

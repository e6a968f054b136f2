// What a member does only on a real network: it maintains its connections, follows the addresses
// of its machine, and waits for its first member list.
#pragma once

#include "gossip/zmq/transport.hpp"
#include "membership/member/bootstrap/initial_sync.hpp"
#include "membership/member/cluster_member.hpp"
#include "membership/member/diagnosis/malformed_report.hpp"
#include "membership/member/diagnosis/silent_seeds.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd {

class MachineNetwork final : public LoopHooks {
  public:
    // All three must outlive this object.
    MachineNetwork(ClusterMember& member, ZmqTransport& transport, InitialSync& initial_sync)
        : member_(member),
          transport_(transport),
          initial_sync_(initial_sync) {}

    void contact_seeds() {
        member_.address.follow_machine(own_addresses());
        member_.bootstrap.contact();
        initial_sync_.begin_wait();
    }

    void begin_iteration() override {
        transport_.advance(member_.core.now, member_.core.engine.timeouts().handshake_allowance);
    }

    void on_message(const Received& message) override { malformed_.on_message(message); }

    void before_output() override { malformed_.write_if_discarded(member_.core); }

    void tick() override {
        if (member_.address.follow_machine(own_addresses())) {
            transport_.forget_all();
        }
        silent_seeds_.tick(member_.core, member_.bootstrap);
    }

    void end_iteration() override {
        const bool was_starting = initial_sync_.state() != InitialSyncState::Done;
        initial_sync_.advance();
        if (was_starting && initial_sync_.state() == InitialSyncState::Done &&
            member_.core.engine.list_progress().is_whole) {
            release_seeds();
        }
    }

  private:
    // Each connection costs a seed memory, and a whole cluster may join through one seed.
    void release_seeds() {
        for (const Endpoint& seed : member_.bootstrap.spent_seeds()) {
            transport_.forget(seed);
        }
    }

    ClusterMember& member_;
    ZmqTransport& transport_;
    InitialSync& initial_sync_;
    SilentSeeds silent_seeds_;
    MalformedReport malformed_;
};

}  // namespace memberd

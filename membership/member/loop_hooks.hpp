// How a host and its add-ons take part in the loop of a ClusterMember.
#pragma once

#include "gossip/wire/transport.hpp"

namespace memberd {

// In the order of an iteration.
class LoopHooks {
  public:
    virtual ~LoopHooks() = default;

    virtual void begin_iteration() {}

    // The process was paused. The engine doesn't know that yet.
    virtual void on_pause() {}

    virtual void on_message(const Received& /*message*/) {}

    virtual void on_link(const LinkEvent& /*event*/) {}

    // Handles the input that doesn't come from peers, such as requests of programs.
    virtual void serve_input() {}

    virtual void advance() {}

    // The wall clock has made a step.
    virtual void on_clock_set() {}

    // Once a second.
    virtual void tick() {}

    // The view has all changes of this iteration.
    virtual void end_iteration() {}

    // After any step: AgentCore::out is about to be sent and applied, and the hook may add to it.
    virtual void before_output() {}

    // AgentCore::out has been sent and applied, and is about to be cleared.
    virtual void after_output() {}
};

}  // namespace memberd

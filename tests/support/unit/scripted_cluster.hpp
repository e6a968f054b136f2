// A driven Cluster without an agent or a network, whose members the caller makes up.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "membership/client/subscription/cluster_core.hpp"
#include "membership/cluster.hpp"

namespace memberd::tests {

// The local member is "m0". The Cluster gets the changes at its next turn().
class ScriptedSource final : public ClusterSource {
  public:
    ScriptedSource() { view_.set_agent("m0"); }

    // The member "m" + number.
    static MemberInfo member(std::size_t number, MemberState state = MemberState::Alive) {
        MemberInfo made;
        made.name = 'm' + std::to_string(number);
        made.address = "192.0.2.1:7747";
        made.state = state;
        return made;
    }

    void announce(const MemberInfo& changed, EventType type = EventType::Updated) {
        Event& event = news_.events.emplace_back();
        event.seq = view_.seq() + 1;
        event.type = type;
        event.member = changed;
        view_.apply(event);
    }

    // Replaces the events since the last poll() by a snapshot.
    void lose_events() { news_ = {.resynced = true, .events = {}}; }

    Batch poll() override { return std::exchange(news_, {}); }

    [[nodiscard]] int fd() const override { return -1; }

    [[nodiscard]] const View& view() const override { return view_; }

    [[nodiscard]] bool is_current() const override { return true; }

    [[nodiscard]] Problem problem() const override { return {}; }

    [[nodiscard]] std::string refusal() const override { return ""; }

    [[nodiscard]] bool is_driven() const override { return true; }

  private:
    View view_;
    Batch news_;
};

struct ScriptedCluster {
    explicit ScriptedCluster(std::size_t member_count) {
        for (std::size_t i = 0; i < member_count; ++i) {
            source.announce(ScriptedSource::member(i));
        }
        cluster.turn();
    }

    const std::shared_ptr<ClusterCore> core =
        std::make_shared<ClusterCore>(std::make_unique<ScriptedSource>(), "");
    ScriptedSource& source = static_cast<ScriptedSource&>(*core->source);
    Cluster cluster{core};
};

}  // namespace memberd::tests

// The source of a Cluster that connect() has made: the agent of this machine.
//
// After a crash, an agent lists only itself until a peer has told it of the others. If the view
// took that literally, all keys would move to this machine and back. So the members that a new
// agent lacks stay as they were for a while. All libraries have this rule.
#pragma once

#include <chrono>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "membership/client.hpp"
#include "membership/client/subscription/source.hpp"
#include "membership/client/subscription/takeover.hpp"

namespace memberd {

class AgentSource final : public ClusterSource {
  public:
    using Time = std::chrono::steady_clock::time_point;

    AgentSource(Client client, std::string runtime_dir)
        : client_(std::move(client)),
          runtime_dir_(std::move(runtime_dir)) {}

    Batch poll() override;

    [[nodiscard]] int fd() const override { return client_.fd(); }

    [[nodiscard]] const View& view() const override {
        return taken_over_ ? *taken_over_ : known_view();
    }

    [[nodiscard]] bool is_current() const override { return client_.is_current(); }

    [[nodiscard]] MemberState state_of_unlisted() const override { return state_of_unlisted_; }

    [[nodiscard]] Time heard_at() const override { return client_.heard_at(); }

    [[nodiscard]] Time starting_until() const override { return client_.starting_until(); }

    [[nodiscard]] std::chrono::milliseconds restart_grace() const override {
        return client_.restart_grace();
    }

    [[nodiscard]] Problem problem() const override;

    [[nodiscard]] std::string refusal() const override { return client_.refusal(); }

    void take_answers(const std::string& service, const Document& answers) override;

    void leave_to_parent() override;

  private:
    struct Missing {
        View view;  // the agent's, and the missing members
        std::set<std::string> names;
        Time until;
        bool has_peer = false;
    };

    [[nodiscard]] const View& known_view() const {
        return missing_ ? missing_->view : client_.view();
    }

    void follow_takeover(Batch& news);
    void keep_missing(const View& before);
    void note_listed(const MemberInfo& member);

    Client client_;
    const std::string runtime_dir_;
    std::optional<Missing> missing_;
    MemberState state_of_unlisted_ = MemberState::Left;
    // A copy of the client's view while a snapshot may replace that.
    std::optional<View> former_;
    Takeover takeover_;
    std::optional<View> taken_over_;  // the view without the keys that the peers have taken over
};

}  // namespace memberd

#include "membership/client/subscription/agent_source.hpp"

#include "membership/client/subscription/client_internals.hpp"

namespace memberd {
namespace {

constexpr std::chrono::seconds kMissingWhileAlone{10};
constexpr std::chrono::seconds kMissingWithPeer{2};

}  // namespace

Batch AgentSource::poll() {
    // The client asks for a snapshot in one poll, and is out of date until a later one has got it.
    if (client_.is_current()) {
        former_.reset();
    } else if (!former_) {
        former_ = client_.view();
    }
    Batch news = client_.poll(std::chrono::milliseconds(0));
    if (news.resynced && (missing_ || former_)) {
        const View before = std::move(missing_ ? missing_->view : *former_);
        former_.reset();
        keep_missing(before);
    } else {
        for (const Event& event : news.events) {
            if (former_) {
                former_->apply(event);
            }
            if (missing_) {
                missing_->view.apply(event);
            }
            if (missing_ && event.member) {
                note_listed(*event.member);
            }
        }
    }
    // Peers tell a new agent of dead members, but not of those that have left. To an agent without
    // peers, all other members are dead.
    state_of_unlisted_ = missing_ && !missing_->has_peer ? MemberState::Dead : MemberState::Left;
    if (missing_ && (missing_->names.empty() || (is_current() && now() >= missing_->until))) {
        news.resynced = news.resynced || !missing_->names.empty();  // No event says that they go.
        missing_.reset();
    }
    follow_takeover(news);
    return news;
}

void AgentSource::follow_takeover(Batch& news) {
    if (takeover_.update(now(), known_view(), client_)) {
        news.resynced = true;  // No event says that the keys move.
    }
    if (!takeover_.has_any()) {
        taken_over_.reset();
    } else if (!news.empty()) {
        taken_over_ = takeover_.without_lost_keys(known_view());
    }
}

void AgentSource::keep_missing(const View& before) {
    const View& listed = client_.view();
    if (listed.epoch() != before.epoch()) {
        missing_ = Missing{{}, {}, now() + kMissingWhileAlone, false};
        for (const auto& [name, member] : before.members()) {
            missing_->names.insert(name);
        }
    }
    if (!missing_) {
        return;
    }
    for (const auto& [name, member] : listed.members()) {
        note_listed(member);
    }
    if (!missing_->names.empty()) {
        missing_->view = listed;
    }
    for (const std::string& name : missing_->names) {
        missing_->view.mutable_members().emplace(name, before.members().at(name));
    }
}

void AgentSource::note_listed(const MemberInfo& member) {
    missing_->names.erase(member.name);
    if (!missing_->has_peer && member.is_on_ring() && member.name != client_.view().agent()) {
        missing_->has_peer = true;
        missing_->until = now() + kMissingWithPeer;
    }
}

Problem AgentSource::problem() const {
    return client_.is_current()
               ? client_.view().problem()
               : Problem{ProblemKind::Silent, "The agent at " + runtime_dir_ + " doesn't answer."};
}

void AgentSource::leave_to_parent() {
    ClientInternals::close_inherited(client_);
    takeover_.leave_to_parent();
}

void AgentSource::take_answers(const std::string& service, const Document& answers) {
    client_.tell("answers", {{"service", service}, {"answers", answers}});
}

}  // namespace memberd

#include "membership/addons/status/connection_check.hpp"

#include <algorithm>
#include <cerrno>
#include <string_view>

#include "gossip/core/observers.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/member/core/unknown_member.hpp"

namespace memberd {
namespace {

// An attempt costs about 400 bytes. A warning takes at most two rounds and the retries.
constexpr Duration kConnectRound = std::chrono::seconds(25);
// At 10 % packet loss, one attempt in 28 fails, and six in a row about once in 500 million.
constexpr int kConnectRetriesMin = 5;
constexpr Duration kConnectRetry = ConnectProbe::kTimeout + std::chrono::milliseconds(500);
constexpr Duration kConnectRecheck = std::chrono::seconds(10);  // while the warning lasts
constexpr Duration kConnectLogPause = std::chrono::seconds(5);
constexpr std::size_t kConnectRequestsMax = 256;
// These limits keep a firewall on all machines from flooding the gossip.
constexpr std::size_t kConnectFindingsMax = 3;
constexpr std::ptrdiff_t kConnectReportersMax = 8;

bool has_enough_reporters(const SharedMembers& members) {
    return kConnectReportersMax <= std::ranges::count_if(members, [](const auto& entry) {
               return entry.second.is_on_ring() &&
                      std::ranges::any_of(findings_in_tags(entry.second.tags),
                                          [](const MemberFinding& found) {
                                              return found.kind == finding::kNoConnection;
                                          });
           });
}

}  // namespace

ConnectionCheck::ConnectionCheck(AgentCore& core, ConnectProbe& probe)
    : core_(core),
      probe_(probe),
      requests_(kConnectRequestsMax),
      next_round_(core.now + kConnectRound) {}

void ConnectionCheck::serve(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string name = arguments.text("name");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    const std::optional<MemberView> member = core_.engine.find(name);
    if (!member) {
        core_.replies.refuse(requester, "unknown_member",
                             unknown_member_text(name, core_.recorder.view()));
    } else if (name == core_.config.name) {
        // Behind NAT, a machine may be unable to reach its own advertised address.
        core_.replies.refuse(requester, "refused", "an agent doesn't connect to itself");
    } else if (requests_.is_full()) {
        core_.replies.refuse(requester, "limit", "too many connections are being tested");
    } else {
        const Endpoint peer = core_.pool[member->metadata].endpoint;
        requests_.add({requester, peer}, core_.now + kConnectRetry);
        probe_.diagnose(core_.now, peer);
    }
}

void ConnectionCheck::advance() {
    for (const ConnectProbe::Outcome& outcome : probe_.take_outcomes()) {
        core_.connect_errors.note(core_.now, outcome.peer, outcome.error);
        if (!outcome.is_of_diagnosis) {
            continue;
        }
        on_diagnosis(outcome.peer, outcome.error);
        const auto is_answered = [&outcome](const Request& request, bool /*is_late*/) {
            return request.peer == outcome.peer;
        };
        for (const Request& request : requests_.take_if(core_.now, is_answered)) {
            core_.replies.reply(
                request.requester,
                Document{
                    {"address", to_string(outcome.peer)},
                    {"error", outcome.error == 0 ? Document()
                                                 : Document(connect_error_text(outcome.error))}});
        }
    }
    for (const Request& request : requests_.take_late(core_.now)) {
        core_.replies.refuse(request.requester, "limit", "too many connections are being tested");
    }
}

void ConnectionCheck::tick() {
    std::erase_if(streaks_, [this](const auto& entry) {
        const MemberInfo* const member = healthy_subject_at(entry.first);
        return member == nullptr || member->id != entry.second.id;
    });
    for (auto& [peer, streak] : streaks_) {
        if (core_.now >= streak.retry_at) {
            streak.retry_at = core_.now + (streak.is_confirmed ? kConnectRecheck : kConnectRetry);
            streak.has_answered = answers_of(streak.name) > streak.answers_before;
            ++streak.retries;
            probe_.diagnose(core_.now, peer);
        }
    }
    if (core_.now >= next_round_ && !core_.is_stopping) {
        next_round_ = core_.now + kConnectRound;
        try_next_subject();
    }
    choose_findings();
    if (core_.now >= next_log_) {
        if (const std::string news = core_.connect_errors.take_news(core_.now); !news.empty()) {
            next_log_ = core_.now + kConnectLogPause;
            core_.log->warn("{}", news);
        }
    }
}

// Every second round tries the subject on the first observer ring, so each member is tried by one
// observer within two rounds. The other rounds take the remaining subjects in turn, because a
// firewall may admit only that observer.
void ConnectionCheck::try_next_subject() {
    std::vector<std::string_view> subjects = core_.engine.subjects();
    if (subjects.empty()) {
        return;
    }
    const std::uint64_t own = ring_position(name_key(core_.config.name), 0);
    std::ranges::sort(subjects, {}, [own](std::string_view name) {
        return ring_distance(own, ring_position(name_key(name), 0), RingDirection::Clockwise);
    });
    const std::size_t others = subjects.size() - 1;
    const std::size_t index = round_ % 2 == 0 || others == 0 ? 0 : 1 + round_ / 2 % others;
    ++round_;
    if (const std::optional<MemberView> member = core_.engine.find(subjects[index])) {
        probe_.diagnose(core_.now, core_.pool[member->metadata].endpoint);
    }
}

void ConnectionCheck::on_diagnosis(const Endpoint& peer, int error) {
    const MemberInfo* const member = healthy_subject_at(peer);
    if (error == 0 || member == nullptr) {
        const auto ended = streaks_.extract(peer);
        if (error == 0 && !ended.empty() && ended.mapped().is_confirmed) {
            core_.log->info("new connections to {} work again", ended.mapped().name);
        }
        return;
    }
    Streak& streak =
        streaks_
            .try_emplace(peer, Streak{member->name, member->id, answers_of(member->name), error})
            .first->second;
    streak.error = error == ETIMEDOUT ? streak.error : error;  // ICMP errors have a limited rate.
    // Without an answer meanwhile, the member or its link is down, which the detector reports.
    if (!streak.is_confirmed && streak.retries >= kConnectRetriesMin && streak.has_answered) {
        streak.is_confirmed = true;
        core_.log->warn(
            "{} answers on its established connection, but new connections to {} fail: {}",
            streak.name, to_string(peer), connect_error_text(streak.error));
    }
}

void ConnectionCheck::choose_findings() {
    const bool is_reporter = !findings_.empty();
    findings_.clear();
    for (const auto& [peer, streak] : streaks_) {
        if (streak.is_confirmed && findings_.size() < kConnectFindingsMax) {
            findings_.push_back(
                {finding::kNoConnection, streak.name, connect_error_text(streak.error)});
        }
    }
    if (!is_reporter && !findings_.empty() &&
        has_enough_reporters(core_.recorder.view().members())) {
        findings_.clear();
    }
}

// Null if no subject has this address, or if its restart or its broken link explains a failure.
const MemberInfo* ConnectionCheck::healthy_subject_at(const Endpoint& peer) const {
    const std::string address = to_string(peer);
    for (const std::string_view name : core_.engine.subjects()) {
        const MemberInfo* const member = core_.recorder.view().find(name);
        if (member != nullptr && member->address == address &&
            member->state == MemberState::Alive && member->cause != kCauseRestarting &&
            !member->has_broken_link) {
            return member;
        }
    }
    return nullptr;
}

std::uint64_t ConnectionCheck::answers_of(const std::string& name) const {
    return core_.engine.observation(core_.now, name).value_or(Observation()).answers;
}

}  // namespace memberd

#include "membership/agent/api/why_requests.hpp"

#include <algorithm>
#include <utility>

#include "membership/member/core/arguments.hpp"
#include "membership/member/core/unknown_member.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Duration kEvidenceTimeout = 1s;
// `memberctl why NAME` asks NAME for evidence too, although NAME may be dead. Once all other
// members have answered, the agent waits only this long for NAME.
constexpr Duration kSubjectTimeout = 250ms;
// At most this many `memberctl why` requests may wait for other members' evidence at once.
constexpr std::size_t kWhysMax = 16;

}  // namespace

WhyRequests::WhyRequests(AgentCore& core, LongRequests& long_requests)
    : core_(core),
      long_requests_(long_requests),
      questions_(kWhysMax) {}

void WhyRequests::serve(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string name = arguments.text("name");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (questions_.is_full()) {
        core_.replies.refuse(requester, "limit", "too many questions for evidence are under way");
        return;
    }
    const std::uint64_t number =
        questions_.add({requester, name, {}, {}, {}}, core_.now + kEvidenceTimeout);
    std::vector<std::string> asked;
    if (!core_.is_stopping) {
        asked = core_.engine.ask_evidence(core_.now, name, number, core_.out);
    }
    if (asked.empty()) {
        questions_.shorten(number, core_.now);
    }
    questions_.find(number)->asked = std::move(asked);
}

void WhyRequests::on_evidence(EvidenceReply reply) {
    Question* const question = questions_.find(reply.cookie);
    if (question == nullptr || !std::ranges::contains(question->asked, reply.source) ||
        std::ranges::contains(question->answered, reply.source)) {
        return;  // The answer is too late, or was never asked for.
    }
    for (EvidenceEntry& entry : reply.entries) {
        entry.subject = question->name;
        question->evidence.push_back({reply.source, std::move(entry)});
    }
    question->answered.push_back(reply.source);
    question->required[reply.source] = reply.required;
    const auto left = question->asked.size() - question->answered.size();
    const bool is_subject_left = std::ranges::contains(question->asked, question->name) &&
                                 !std::ranges::contains(question->answered, question->name);
    if (left == 0) {
        questions_.shorten(reply.cookie, core_.now);
    } else if (left == 1 && is_subject_left) {
        questions_.shorten(reply.cookie, core_.now + kSubjectTimeout);
    }
}

void WhyRequests::advance() {
    for (const Question& question : questions_.take_late(core_.now)) {
        answer(question);
    }
}

void WhyRequests::answer(const Question& question) {
    const MemberInfo* member = core_.recorder.view().find(question.name);
    WhyAnswer answer;
    answer.name = question.name;
    answer.agent = core_.config.name;
    if (member != nullptr) {
        answer.state = member->state;
        answer.cause = member->cause;
    }
    answer.evidence = question.evidence;
    answer.asked = question.asked;
    answer.answered = question.answered;
    answer.required = question.required;
    if (const auto seen = core_.engine.observation(core_.now, question.name)) {
        answer.required[core_.config.name] = seen->required;
    }
    const std::vector<std::string_view> observers = core_.engine.observers_of(question.name);
    std::erase_if(answer.required, [&observers](const auto& each) {
        return !std::ranges::contains(observers, each.first);
    });
    for (EvidenceEntry& entry : core_.engine.flight_recorder().about(question.name)) {
        answer.evidence.push_back({core_.config.name, std::move(entry)});
    }
    if (answer.evidence.empty() && !answer.state) {
        core_.replies.refuse(question.requester, "unknown_member",
                             unknown_member_text(question.name, core_.recorder.view()));
        return;
    }
    long_requests_.answer(question.requester,
                          [answer = std::move(answer), now = core_.now, wall = core_.wall] {
                              return LongAnswer{to_document(answer, now, wall), "evidence", {}, {}};
                          });
}

}  // namespace memberd

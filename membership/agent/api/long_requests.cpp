#include "membership/agent/api/long_requests.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "detector/timing.hpp"
#include "membership/addons/status/snapshot.hpp"
#include "membership/addons/status/status.hpp"
#include "membership/agent/state/documents.hpp"
#include "membership/member/core/arguments.hpp"

namespace memberd {
namespace {

constexpr std::uint64_t kReplicasMax = 64;
constexpr std::uint64_t kReplicasDefault = 3;
// At most this many expensive requests may wait for each worker thread.
constexpr std::size_t kQuestionsMax = 64;
// Partial overviews leave room in their queue for the answers that many programs share.
constexpr std::size_t kPartialOverviewsMax = 8;
// At most this many requests for the same document wait at once.
constexpr std::size_t kAudienceMax = 16'384;

// After how long a silence of this agent its peers must have taken over its keys. The libraries and
// `memberctl run --each` then give them up. A shorter time leaves keys without an owner, and a
// longer one with two.
Document takeover_document(const Timing& timing) {
    // Refused connections prove a death sooner, but a client notices a silence only after 5 s.
    constexpr Duration kEnded = std::chrono::seconds(6);
    // A client's last heartbeat may be this much older than the silence.
    constexpr Duration kHeartbeatAge = std::chrono::seconds(1);
    const Duration longest = at_threshold(timing, timing.silence_max) + kHeartbeatAge;
    // A hung agent's machine accepts connections, so the peers wait for the longest silence. They
    // count it from their first unanswered ping, which comes within a probe period.
    const Duration hung = std::max(kEnded, longest + timing.period);
    const Duration alone =
        timing.local_health.silence + survivor_wait(timing.local_health, 1) + kHeartbeatAge;
    // The sole peer of a member with the profile `pair` ignores accepted connections.
    const Duration in_pair =
        timing.pair_skips_wait ? std::max(kEnded, longest) : std::max(hung, alone);
    return {{"ended_s", seconds(kEnded)},
            {"hung_s", seconds(hung)},
            {"hung_in_pair_s", seconds(in_pair)}};
}

}  // namespace

LongRequests::LongRequests(AgentCore& core,
                           std::shared_ptr<Inbox> inbox,
                           std::function<Document()> info,
                           std::function<ServiceLosses()> losses)
    : core_(core),
      inbox_(std::move(inbox)),
      info_(std::move(info)),
      losses_(std::move(losses)),
      overviews_(kQuestionsMax),
      questions_(kQuestionsMax) {}

void LongRequests::serve(const Requester& requester, const local::Request& request) {
    if (request.op == "members" && request.arguments.contains("service")) {
        serve_members_of_service(requester, request);
        return;
    }
    if (request.op == "overview" && !request.arguments.empty()) {
        serve_overview_parts(requester, request);
        return;
    }
    const bool is_overview = request.op == "overview" || request.op == "members" ||
                             request.op == "snapshot" ||
                             (request.op == "ring" && !request.arguments.contains("service"));
    if (!is_overview) {
        serve_ring(requester, request);
        return;
    }
    if (Arguments arguments(request.arguments); !core_.replies.accept(requester, arguments)) {
        return;
    }
    Audience& audience = audiences_[request.op];
    if (audience.waiting.size() >= kAudienceMax) {
        core_.replies.refuse(requester, "limit", "too many programs ask this: ask again later");
        return;
    }
    audience.waiting.push_back(requester);
    begin_answer_to_all(request.op);
}

void LongRequests::serve_members_of_service(const Requester& requester,
                                            const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string service = arguments.text("service");
    if (core_.replies.accept(requester, arguments)) {
        answer(requester, [view = core_.recorder.shared_view(), service,
                           observations = observations_of(core_.engine, core_.now)] {
            return answer_members(
                std::make_shared<const SharedView>(view->copy_of_service(service)), observations);
        });
    }
}

void LongRequests::serve_overview_parts(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    OverviewParts parts;
    if (request.arguments.contains("service")) {
        parts.service = arguments.text("service");
    }
    parts.detail = arguments.number("detail", 0, UINT32_MAX, UINT32_MAX);
    const std::vector<std::string> omitted = arguments.texts("omit", Arguments::Need::Optional);
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    for (const std::string& key : omitted) {
        if (key == "members" || key == "status") {
            (key == "members" ? parts.has_members : parts.has_status) = false;
        } else if (!parts.writer.omit(key)) {
            core_.replies.refuse(requester, "bad_request",
                                 fmt::format("an overview has no \"{}\" to omit", shortened(key)));
            return;
        }
    }
    if (partial_count_ < kPartialOverviewsMax &&
        compute(
            overviews_, {requester}, overview_question(std::move(parts)),
            [this] { --partial_count_; })) {
        ++partial_count_;
    } else {
        core_.replies.refuse(requester, "limit", "too many long questions wait: ask again later");
    }
}

// Questions about one ring, which have an answer of their own.
void LongRequests::serve_ring(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    std::function<Ring()> ring = [ring = core_.recorder.ring()] { return ring; };
    if (request.arguments.contains("service")) {
        ring = [rings = core_.rings, view = core_.recorder.shared_view(),
                service = arguments.text("service")] { return rings->of_service(view, service); };
    }
    Question question;
    if (request.op == "ring") {
        question = [ring, agreement = agreement_of(core_.engine.status(core_.now))] {
            return answer_ring(ring(), agreement);
        };
    } else if (request.op == "ring_lookup") {
        auto keys = arguments.texts("keys");
        const auto replicas = arguments.number("replicas", 1, kReplicasMax, kReplicasDefault);
        question = [ring, keys = std::move(keys), replicas] {
            return answer_lookup(ring(), keys, replicas);
        };
    } else {
        auto added = arguments.ring_members("add");
        auto removed = arguments.texts("remove", Arguments::Need::Optional);
        question = [ring, added = std::move(added), removed = std::move(removed),
                    evens_shares = core_.config.has_even_shares] {
            return answer_plan(ring(), added, removed, evens_shares);
        };
    }
    if (core_.replies.accept(requester, arguments)) {
        answer(requester, std::move(question));
    }
}

void LongRequests::answer(const Requester& requester, Question question) {
    if (!compute(questions_, {requester}, std::move(question), [] {})) {
        core_.replies.refuse(requester, "limit", "too many long questions wait: ask again later");
    }
}

// Starts to compute one answer for all waiting requesters. A request that arrives meanwhile waits
// for the next answer, so that each answer includes every change made before its request.
void LongRequests::begin_answer_to_all(const std::string& op) {
    Audience& audience = audiences_[op];
    if (!audience.served.empty() || audience.waiting.empty()) {
        return;
    }
    audience.served = std::exchange(audience.waiting, {});
    const bool begun = compute(overviews_, audience.served, question_of(op), [this, op] {
        audiences_[op].served.clear();
        begin_answer_to_all(op);
    });
    if (!begun) {
        core_.replies.reply(
            std::exchange(audience.served, {}),
            std::make_shared<const Pages>(encode_refusal("limit", "too many long questions wait")));
    }
}

LongRequests::Question LongRequests::question_of(const std::string& op) {
    if (op == "ring") {
        return [ring = core_.recorder.ring(),
                agreement = agreement_of(core_.engine.status(core_.now))] {
            return answer_ring(ring, agreement);
        };
    }
    if (op == "snapshot") {
        return [view = core_.recorder.shared_view(), grace = core_.config.restart_grace,
                takeover = takeover_document(core_.timing)] {
            LongAnswer answer = answer_snapshot(view);
            answer.document["restart_grace_s"] = seconds(grace);
            answer.document["takeover"] = takeover;
            return answer;
        };
    }
    if (op == "members") {
        return [view = core_.recorder.shared_view(),
                observations = observations_of(core_.engine, core_.now)] {
            return answer_members(view, observations);
        };
    }
    return overview_question({});
}

LongRequests::Question LongRequests::overview_question(OverviewParts parts) {
    return [view = core_.recorder.shared_view(),
            observations = observations_of(core_.engine, core_.now), info = info_(),
            losses = losses_(), now = core_.moment(), parts = std::move(parts)] {
        const StatusSources sources{
            view->members(),       *losses.lost, *losses.unserved, info, now,
            losses.expected.get(), nullptr,      &view->silence()};
        return answer_overview(
            view, observations, info,
            parts.has_status ? status_document(sources, parts.detail) : Document(), parts);
    };
}

// Computes the answer to an expensive request on the worker's thread. The event loop then sends the
// answer and calls `done`. Returns false if the worker's queue is full.
bool LongRequests::compute(Worker& worker,
                           std::vector<Requester> requesters,
                           Question question,
                           std::function<void()> done) {
    return worker.post([this, inbox = inbox_, requesters = std::move(requesters),
                        question = std::move(question), done = std::move(done)]() mutable {
        auto pages = std::make_shared<const Pages>(pages_of(question()));
        // `this` is only used in the loop.
        inbox->put([this, requesters = std::move(requesters), pages = std::move(pages),
                    done = std::move(done)] {
            core_.replies.reply(requesters, pages);
            done();
        });
    });
}

}  // namespace memberd

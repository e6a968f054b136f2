#include "membership/addons/failover/lease_client/links.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <poll.h>
#include <set>
#include <thread>
#include <utility>

#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/local_stream.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/worker.hpp"

namespace memberd::failover {
namespace {

constexpr int kUnansweredMax = 3;  // One endpoint may be down.
constexpr std::chrono::milliseconds kWatchAgain{100};
constexpr std::chrono::milliseconds kWatchAgainMax{3200};
constexpr std::chrono::milliseconds kWatchMin{1000};  // A shorter one was refused.

// Requests in a row that had no answer.
struct Failures {
    int count = 0;
    std::set<std::string> reasons;  // those already reported

    Instant since = kNever;

    // Counts a failure. True if it is time to report its problem.
    bool detect_new_problem(Instant now, const std::string& problem, Duration quiet_for) {
        since = std::min(since, now);
        // Before the reason comes the endpoint.
        const std::string reason = problem.substr(std::min(problem.find(": "), problem.size()));
        return ++count >= kUnansweredMax && now >= since + quiet_for && !problem.empty() &&
               reasons.insert(reason).second;
    }
};

constexpr Duration kConnectAgain = std::chrono::milliseconds(200);
// Requests to witnesses beyond this many pending ones are dropped. A holder sends a few a second.
constexpr std::size_t kOpenMax = 256;

local::MessageBytes request_for(std::uint64_t id,
                                const Question& question,
                                const std::string& service) {
    if (const auto& use = question.use) {
        Document claim{{"question", "claim"},
                       {"service", service},
                       {"run", use->run},
                       {"store", use->store},
                       {"address", use->address},
                       {"explicit", use->is_explicit ? 1U : 0U},
                       {"claim", kClaimWords.at(static_cast<std::size_t>(use->claim))}};
        return local::encode(local::Request{id, "failover_question", std::move(claim)});
    }
    const char* const word = question.kind == Question::Kind::Extend     ? "promise"
                             : question.kind == Question::Kind::Takeover ? "take"
                                                                         : "tell";
    Document arguments{{"question", word}, {"service", service}, {"slot", question.lease}};
    if (question.member.empty()) {
        const auto silent =
            std::chrono::duration_cast<std::chrono::seconds>(question.store_silence);
        arguments["store_silent_s"] = static_cast<std::uint64_t>(silent.count());
        if (!question.role.empty()) {
            arguments["role"] = question.role;
        }
        if (!question.holder.empty()) {
            arguments["holder"] = question.holder;
        }
    }
    if (question.newest_write != 0) {
        arguments["newest_write"] = question.newest_write;
    }
    if (!question.member.empty()) {
        arguments["member"] = question.member;
    }
    return local::encode(local::Request{id, "failover_question", std::move(arguments)});
}

// Parses a witness's answer. Nothing if it was silent, or the local agent refused the request.
std::optional<Answer> answer_in(const local::Reply& reply, std::uint64_t number) {
    if (reply.status != local::ReplyStatus::Ok) {
        return std::nullopt;
    }
    try {
        const Document& document = reply.payload;
        if (!document.at("answered").get<bool>()) {
            return std::nullopt;
        }
        return Answer{number,
                      document.at("member").get<std::string>(),
                      document.at("id").get<std::string>(),
                      document.at("yes").get<bool>(),
                      document.at("maintenance").get<bool>(),
                      document.at("waiting").get<std::vector<std::string>>(),
                      document.value("newest_write", std::uint64_t{0}),
                      document.value("clock_ms", std::uint64_t{0})};
    } catch (const Document::exception&) {
        return std::nullopt;  // The document has an unexpected shape.
    }
}

// An agent of 0.14.0 refuses the question as a bad request. It knows no claims, so none blocks.
std::optional<Answer> verdict_in(const local::Reply& reply, std::uint64_t number) {
    Answer answer;
    answer.number = number;
    if (reply.status != local::ReplyStatus::Ok) {
        return text_at(reply.payload, "code") == "bad_request" ? std::optional(answer)
                                                               : std::nullopt;
    }
    const auto* const word = std::ranges::find(kVerdictWords, text_at(reply.payload, "verdict"));
    if (word == kVerdictWords.end()) {
        return std::nullopt;
    }
    answer.verdict = static_cast<StoreVerdict>(word - kVerdictWords.begin());
    answer.rival = text_at(reply.payload, "rival");
    return answer;
}

// The pending requests to witnesses, and the connection to the local agent that relays them.
class OpenQuestions {
  public:
    OpenQuestions(const WitnessLink::FindSocket& find_socket, const std::string& service)
        : find_socket_(find_socket),
          service_(service) {}

    void add(Instant now, Question question) {
        if (open_.size() < kOpenMax) {
            open_.emplace(++last_id_, Open{std::move(question), now + WitnessLink::kAnswerLimit});
        }
    }

    // Connects, sends what has not been sent, and returns the answers that have arrived.
    std::vector<Answer> work(Instant now) {
        std::erase_if(open_, [now](const auto& entry) { return now >= entry.second.until; });
        connect(now);
        std::vector<Answer> answers;
        while (agent_) {
            const auto message = agent_->receive();
            if (!message) {
                break;
            }
            const auto reply = local::decode_reply(*message);
            const auto question = reply ? open_.find(reply->id) : open_.end();
            if (question == open_.end()) {
                continue;
            }
            const Question& asked = question->second.question;
            if (auto answer = (asked.use ? verdict_in : answer_in)(*reply, asked.number)) {
                answers.push_back(*std::move(answer));
            }
            open_.erase(question);
        }
        send();
        return answers;
    }

    // Waits until work() has something to do, or until `wake` is readable.
    void wait(int wake) const {
        Instant until = agent_ || open_.empty() ? kNever : connect_at_;
        for (const auto& [id, open] : open_) {
            until = std::min(until, open.until);
        }
        std::array<pollfd, 2> ready{
            {{wake, POLLIN, 0}, {agent_ ? agent_->stream.fd() : -1, POLLIN, 0}}};
        ::poll(ready.data(), ready.size(), poll_timeout(os_now(), until));
    }

  private:
    struct Open {
        Question question;
        Instant until;
        bool is_sent = false;
    };

    void connect(Instant now) {
        if (agent_ || open_.empty() || now < connect_at_) {
            return;
        }
        connect_at_ = now + kConnectAgain;
        if (const Result<std::string> path = find_socket_()) {
            agent_ = std::make_unique<ZmqStream>(*path, ZmqStream::Kind::Dealer);
        }
    }

    // A frozen agent's socket fills up. Questions then stay unsent until they time out.
    void send() {
        for (auto& [id, open] : open_) {
            if (agent_ && !open.is_sent && !agent_->stream.has_unsent()) {
                open.is_sent = agent_->send(request_for(id, open.question, service_));
            }
        }
        if (agent_ && agent_->stream.fd() < 0) {
            agent_.reset();
        }
    }

    const WitnessLink::FindSocket& find_socket_;
    const std::string& service_;
    std::unique_ptr<ZmqStream> agent_;  // empty: not connected
    Instant connect_at_;
    std::map<std::uint64_t, Open> open_;  // by the id of the request
    std::uint64_t last_id_ = 0;
};

}  // namespace

StoreLink::StoreLink(std::unique_ptr<StoreClient> store, Duration quiet_for)
    : store_(std::move(store)),
      quiet_for_(quiet_for),
      answering_(start_or_exit([this] { answer(); })),
      watching_(start_or_exit([this] { watch(); })) {}

StoreLink::~StoreLink() {
    {
        const std::lock_guard lock(mutex_);
        is_stopped_ = true;
    }
    changed_.notify_all();
    // Repeated, because a thread may be just about to connect.
    while (threads_ > 0) {
        store_->stop();
        std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    answering_.join();
    watching_.join();
}

void StoreLink::send(Transaction transaction) {
    {
        const std::lock_guard lock(mutex_);
        transaction_ = std::move(transaction);
    }
    changed_.notify_all();
}

void StoreLink::answer() {
    // Counted apart, because a full store still answers reads.
    Failures of_reads;
    Failures of_writes;
    while (true) {
        std::unique_lock lock(mutex_);
        changed_.wait(lock, [this] { return is_stopped_ || transaction_; });
        if (is_stopped_) {
            --threads_;
            return;
        }
        const Transaction transaction = *std::exchange(transaction_, std::nullopt);
        lock.unlock();
        StoreNews news{true, store_->run(transaction), "", {}, ""};
        Failures& failures = transaction.writes.empty() ? of_reads : of_writes;
        if (news.reply.is_answered) {
            failures = {};
        } else if (failures.detect_new_problem(os_now(), news.reply.problem, quiet_for_)) {
            news.complaint =
                "the lease store can't be reached (" + news.reply.problem + "); trying again";
        }
        news_.put(std::move(news));
    }
}

void StoreLink::watch() {
    std::chrono::milliseconds pause = kWatchAgain;
    while (true) {
        const auto begin = std::chrono::steady_clock::now();
        store_->watch([this](const std::string& key, const Entry& entry) {
            news_.put({false, {}, key, entry, ""});
        });
        // Back off if the store ends the watch at once, or this loop would spin.
        const bool was_refused = std::chrono::steady_clock::now() < begin + kWatchMin;
        pause = was_refused ? std::min(2 * pause, kWatchAgainMax) : kWatchAgain;
        std::unique_lock lock(mutex_);
        if (changed_.wait_for(lock, pause, [this] { return is_stopped_; })) {
            --threads_;
            return;
        }
    }
}

WitnessLink::WitnessLink(FindSocket find_socket, std::string service)
    : find_socket_(std::move(find_socket)),
      service_(std::move(service)),
      thread_(start_or_exit([this] { work(); })) {}

WitnessLink::~WitnessLink() {
    questions_.put(std::nullopt);
    thread_.join();
}

void WitnessLink::work() {
    OpenQuestions open(find_socket_, service_);
    while (true) {
        while (auto question = questions_.take()) {
            if (!question->has_value()) {
                return;
            }
            open.add(os_now(), std::move(**question));
        }
        for (Answer& answer : open.work(os_now())) {
            answers_.put(std::move(answer));
        }
        open.wait(questions_.descriptor());
    }
}

}  // namespace memberd::failover

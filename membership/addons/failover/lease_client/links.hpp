// The connections that a lease needs: to the store and to the witnesses. No call blocks.
#pragma once

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "detector/base/result.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/leases/rules/store.hpp"
#include "membership/addons/leases/rules/witness_messages.hpp"
#include "membership/base/thread.hpp"

namespace memberd::failover {

// Hands values from one thread to another, which waits in poll().
template <typename Value>
class Mailbox {
  public:
    void put(Value value) {
        const std::lock_guard lock(mutex_);
        values_.push_back(std::move(value));
        bell_.ring();
    }

    std::optional<Value> take() {
        const std::lock_guard lock(mutex_);
        if (values_.empty()) {
            bell_.silence();
            return std::nullopt;
        }
        std::optional<Value> result(std::move(values_.front()));
        values_.pop_front();
        return result;
    }

    // Readable from put() until take() returns nothing.
    [[nodiscard]] int descriptor() const { return bell_.fd(); }

  private:
    std::mutex mutex_;
    std::deque<Value> values_;
    Bell bell_;
};

// Connects an event loop to the lease store. One thread sends requests and another one watches, so
// the loop never blocks.
class StoreLink {
  public:
    // There is no StoreNews::complaint before requests have failed for `quiet_for`.
    explicit StoreLink(std::unique_ptr<StoreClient> store, Duration quiet_for = Duration::zero());
    ~StoreLink();
    StoreLink(const StoreLink&) = delete;
    StoreLink& operator=(const StoreLink&) = delete;

    // The caller must wait for the reply to one transaction before it sends the next.
    void send(Transaction transaction);

    std::optional<StoreNews> next() { return news_.take(); }

    // Readable when there is news.
    [[nodiscard]] int descriptor() const { return news_.descriptor(); }

  private:
    void answer();
    void watch();

    const std::unique_ptr<StoreClient> store_;
    const Duration quiet_for_;
    Mailbox<StoreNews> news_;
    std::mutex mutex_;
    std::condition_variable changed_;
    std::optional<Transaction> transaction_;
    bool is_stopped_ = false;
    std::atomic<int> threads_{2};
    Thread answering_;
    Thread watching_;
};

// Connects an event loop to the witnesses. A thread sends each question to the local agent, which
// forwards it to the witness.
//
// A question gets no answer if the witness is unreachable, or if this user may not connect to the
// local agent. The link drops an answer that takes longer than kAnswerLimit.
class WitnessLink {
  public:
    // Longer than the agent of this machine waits for a witness.
    static constexpr Duration kAnswerLimit = kWitnessTimeout + std::chrono::milliseconds(500);

    // Finds the path of the agent's control.sock. It may change: an agent that starts later may
    // have its socket elsewhere. Another thread calls this.
    using FindSocket = std::function<Result<std::string>()>;

    // All questions are about leases of this service.
    WitnessLink(FindSocket find_socket, std::string service);
    ~WitnessLink();
    WitnessLink(const WitnessLink&) = delete;
    WitnessLink& operator=(const WitnessLink&) = delete;

    // Questions run concurrently, so a silent witness doesn't delay the other witnesses' answers.
    void ask(Question question) { questions_.put(std::move(question)); }

    std::optional<Answer> next() { return answers_.take(); }

    // Readable when there is an answer.
    [[nodiscard]] int descriptor() const { return answers_.descriptor(); }

  private:
    void work();

    const FindSocket find_socket_;
    const std::string service_;
    Mailbox<std::optional<Question>> questions_;  // An empty one ends the thread.
    Mailbox<Answer> answers_;
    Thread thread_;
};

struct Links {
    StoreLink store;
    WitnessLink agents;

    void send_requests(Instant now, LeaseMachine& lease) {
        if (auto transaction = lease.next_transaction(now)) {
            store.send(*std::move(transaction));
        }
        for (Question& question : lease.questions(now)) {
            agents.ask(std::move(question));
        }
    }
};

}  // namespace memberd::failover

#include "cli/failover/lease_client/store_link.hpp"

#include <algorithm>
#include <chrono>
#include <set>
#include <sys/eventfd.h>
#include <thread>
#include <unistd.h>
#include <utility>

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
    std::set<std::string> reasons;  // what the user knows

    Instant since = kNever;

    bool is_worth_saying(Instant now, const std::string& problem, Duration quiet_for) {
        since = std::min(since, now);
        // Before the reason comes the endpoint.
        const std::string reason = problem.substr(std::min(problem.find(": "), problem.size()));
        return ++count >= kUnansweredMax && now >= since + quiet_for && !problem.empty() &&
               reasons.insert(reason).second;
    }
};

}  // namespace

StoreLink::StoreLink(std::unique_ptr<StoreClient> store, Duration quiet_for)
    : store_(std::move(store)),
      quiet_for_(quiet_for),
      wake_(::eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)),
      answering_(start_or_exit([this] { answer(); })),
      watching_(start_or_exit([this] { watch(); })) {}

StoreLink::~StoreLink() {
    {
        const std::lock_guard lock(mutex_);
        is_stopped_ = true;
    }
    changed_.notify_all();
    // Again and again, because it may be just about to connect.
    while (threads_ > 0) {
        store_->stop();
        std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    answering_.join();
    watching_.join();
    ::close(wake_);
}

void StoreLink::send(Transaction transaction) {
    {
        const std::lock_guard lock(mutex_);
        transaction_ = std::move(transaction);
    }
    changed_.notify_all();
}

std::optional<StoreNews> StoreLink::next() {
    const std::lock_guard lock(mutex_);
    if (news_.empty()) {
        std::uint64_t count = 0;
        [[maybe_unused]] const ssize_t size = ::read(wake_, &count, sizeof count);
        return std::nullopt;
    }
    StoreNews result = std::move(news_.front());
    news_.pop_front();
    return result;
}

void StoreLink::publish(StoreNews news) {
    const std::lock_guard lock(mutex_);
    news_.push_back(std::move(news));
    const std::uint64_t one = 1;
    [[maybe_unused]] const ssize_t size = ::write(wake_, &one, sizeof one);
}

void StoreLink::answer() {
    // A full store still answers who only reads.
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
        } else if (failures.is_worth_saying(os_now(), news.reply.problem, quiet_for_)) {
            news.complaint =
                "the lease store can't be reached (" + news.reply.problem + "); trying again";
        }
        publish(std::move(news));
    }
}

void StoreLink::watch() {
    std::chrono::milliseconds pause = kWatchAgain;
    while (true) {
        const auto begin = std::chrono::steady_clock::now();
        store_->watch([this](const std::string& key, const Entry& entry) {
            publish({false, {}, key, entry, ""});
        });
        // The store may refuse at once, so don't try again at once.
        const bool was_refused = std::chrono::steady_clock::now() < begin + kWatchMin;
        pause = was_refused ? std::min(2 * pause, kWatchAgainMax) : kWatchAgain;
        std::unique_lock lock(mutex_);
        if (changed_.wait_for(lock, pause, [this] { return is_stopped_; })) {
            --threads_;
            return;
        }
    }
}

}  // namespace memberd::failover

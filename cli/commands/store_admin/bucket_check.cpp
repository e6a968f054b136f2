// check_conditional_writes() of commands.hpp
#include <algorithm>
#include <array>
#include <atomic>
#include <barrier>
#include <chrono>
#include <memory>
#include <random>
#include <thread>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "cli/commands/store_admin/commands.hpp"
#include "membership/addons/failover/store/s3_client.hpp"
#include "membership/base/thread.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::store {
namespace {

using failover::ObjectReply;
using failover::S3Client;
using Json = nlohmann::json;

constexpr std::size_t kWriters = 12;
constexpr int kRaces = 200;   // for creating, and again for replacing
constexpr int kRacesMin = 5;  // fewer prove nothing
constexpr std::chrono::seconds kLimit{10};
constexpr std::chrono::milliseconds kFirstPause{100};
constexpr std::chrono::milliseconds kLongestPause{1000};
constexpr int kNotImplemented = 501;
constexpr std::chrono::seconds kOldReads{2};  // so long a read may return what was there before

Error refused(const std::string& what) {
    return {ErrorCode::Conflict, "this storage can't decide who may run, because " + what +
                                     ". STORE.md names storages that can"};
}

class CasTest {
  public:
    CasTest(const failover::S3Address& address, std::chrono::milliseconds time_each)
        : time_each_(time_each),
          id_(std::to_string(std::random_device()())),
          folder_(address.prefix()) {
        for (std::size_t writer = 0; writer < kWriters; ++writer) {
            writers_[writer] = std::make_unique<S3Client>(address, writer);
        }
    }

    Status run(const std::function<void(int percent)>& progress) {
        Status result = try_one_by_one();
        const Status removed = remove();
        result = result ? repeat(&CasTest::create_at_once, 0, progress) : result;
        name_ = folder_ + "memberd-test.json";
        result = result ? repeat(&CasTest::replace_at_once, 50, progress) : result;
        const Status left = leave();
        return !result ? result : !removed ? removed : left;
    }

  private:
    Status repeat(Status (CasTest::*run_race)(int race),
                  int percent_before,
                  const std::function<void(int percent)>& progress) {
        const Instant begin = os_now();
        end_ = begin + time_each_;
        for (int race = 0; race < kRaces && (race < kRacesMin || os_now() < end_); ++race) {
            const auto time_used = static_cast<int>(100 * (os_now() - begin) / time_each_);
            progress(percent_before + std::min(99, std::max(100 * race / kRaces, time_used)) / 2);
            if (Status won = (this->*run_race)(race); !won) {
                return won;
            }
        }
        return {};
    }

    Status remove() {
        const ObjectReply reply = writers_[0]->ask({"DELETE", name_}, kLimit);
        return reply.is_done() || reply.is_missing() ? Status() : unavailable(reply);
    }

    static Error unavailable(const ObjectReply& reply) {
        return {ErrorCode::Unavailable, "the bucket can't be used: " + reply.problem};
    }

    // Each write differs, and so does its ETag.
    std::string next_number() { return id_ + '/' + std::to_string(++number_); }

    std::string next_text(const std::string& etag) {
        const std::string number = next_number();
        Json document = etag.empty() ? Json{{"first", number}} : known_;
        document["latest"] = number;
        document["won"][id_] = count_ + 1;
        return document.dump();
    }

    ObjectReply write(const std::string& etag) { return write(next_text(etag), etag); }

    ObjectReply write(const std::string& text, const std::string& etag) {
        return writers_[0]->ask(failover::put_if(name_, text, etag), kLimit);
    }

    // Tries conditional writes singly before paying for races: many storages ignore all conditions.
    Status try_one_by_one() {
        if (const ObjectReply first = writers_[0]->ask({"GET", name_}, kLimit);
            !first.is_missing()) {
            return unavailable(first);
        }
        const ObjectReply created = write("");
        if (created.status == kNotImplemented) {
            return refused("it can't write only if an object is missing (If-None-Match)");
        }
        if (!created.is_done()) {
            return unavailable(created);
        }
        if (created.etag.empty()) {
            return refused("it gives no ETag");
        }
        if (write("").is_done()) {
            return refused("it creates an object that is there already (If-None-Match)");
        }
        const ObjectReply replaced = write(created.etag);
        if (!replaced.is_done()) {
            return refused("it doesn't replace an object by its ETag (If-Match): " +
                           (replaced.problem.empty() ? "it refuses" : replaced.problem));
        }
        if (write(created.etag).is_done()) {
            return refused("it replaces an object that has changed (If-Match)");
        }
        return {};
    }

    Status create_at_once(int number) {
        // Each race of writers uses a new object: some storages allow one write a second to each.
        name_ = fmt::format("{}memberd-test-{}-{}.json", folder_, id_, number);
        const auto winners = write_at_once("");
        const Status removed = remove();
        return winners ? removed : winners.error();
    }

    // All machines that run this test at once replace the same object, perhaps through different
    // servers of the storage. The object counts each machine's wins. A missing win means that the
    // storage accepted two writes for one ETag.
    Status replace_at_once(int /*number*/) {
        if (etag_.empty()) {
            write("");
            Status known = read();
            count_ = wins();
            return known;
        }
        const std::string first = known_.value("first", "");
        const auto winners = write_at_once(etag_);
        if (!winners) {
            return winners.error();
        }
        count_ += *winners;
        const Instant begin = os_now();
        bool is_missing = true;
        while (is_missing && os_now() < begin + kOldReads) {
            if (Status status = read(); !status) {
                return status;
            }
            is_missing = known_.value("first", "") == first && count_ > wins();
        }
        if (is_missing) {
            return refused("it let two machines in at the same moment");
        }
        count_ = wins();  // A write without an answer may have happened, too.
        return {};
    }

    // The last machine removes the object. An earlier removal would look like a lost write.
    Status leave() {
        for (std::size_t tries = 0; tries < kWriters; ++tries) {
            if (Status known = read(); !known || etag_.empty()) {
                return known;
            }
            known_["won"].erase(id_);
            if (known_["won"].empty()) {
                return remove();
            }
            known_["latest"] = next_number();
            if (write(known_.dump(), etag_).is_done()) {
                break;
            }
        }
        return {};
    }

    Status read() {
        const ObjectReply now = writers_[0]->ask({"GET", name_}, kLimit);
        if (!now.is_done() && !now.is_missing()) {
            return unavailable(now);
        }
        etag_ = now.is_done() ? now.etag : "";
        known_ = now.is_done() ? Json::parse(now.text, nullptr, false) : nothing();
        const bool is_ours = known_.is_object() && known_["won"].is_object();
        return is_ours ? Status() : refused("it returns data that was never written");
    }

    // How often this machine has won, as the object says.
    int wins() { return known_["won"].value(id_, 0); }

    static Json nothing() { return {{"won", Json::object()}}; }

    // Returns how many writers have won: one, or none if another machine was faster.
    Result<int> write_at_once(const std::string& etag) {
        std::chrono::milliseconds pause = kFirstPause;
        do {
            const auto replies = race(etag);
            if (!replies) {
                return replies.error();
            }
            const auto winners = static_cast<int>(std::ranges::count_if(
                *replies, [](const ObjectReply& reply) { return reply.is_done(); }));
            if (winners > 1) {
                return refused("it let " + std::to_string(winners) +
                               " writers in at the same moment");
            }
            const bool is_busy = std::ranges::any_of(
                *replies, [](const ObjectReply& reply) { return reply.may_ask_again; });
            if (winners == 1 || !is_busy) {
                return winners;
            }
            // Some storages allow one write a second.
            std::this_thread::sleep_for(pause);
            pause = std::min(2 * pause, kLongestPause);
        } while (os_now() < end_ + kLimit);
        return Error{ErrorCode::Unavailable, "the storage is too busy to be checked"};
    }

    Result<std::array<ObjectReply, kWriters>> race(const std::string& etag) {
        std::array<ObjectReply, kWriters> replies;
        std::barrier begin(static_cast<std::ptrdiff_t>(kWriters));
        std::vector<Thread> threads;
        Status started;
        for (std::size_t writer = 0; writer < kWriters; ++writer) {
            auto thread = Thread::start([&, writer] {
                const std::string text = next_text(etag);
                begin.arrive_and_wait();
                replies[writer] =
                    writers_[writer]->ask_once(failover::put_if(name_, text, etag), kLimit);
            });
            if (thread) {
                threads.push_back(*std::move(thread));
            } else {
                begin.arrive_and_drop();
                started = thread.error();
            }
        }
        for (Thread& thread : threads) {
            thread.join();
        }
        return started ? Result<std::array<ObjectReply, kWriters>>(std::move(replies))
                       : started.error();
    }

    const Duration time_each_;
    const std::string id_;
    const std::string folder_;
    std::string name_ = folder_ + "memberd-test-" + id_ + ".json";
    std::array<std::unique_ptr<S3Client>, kWriters> writers_;
    std::atomic<int> number_{0};
    std::string etag_;              // empty: there is no object
    Json known_ = nothing();        // what it contains
    int count_ = 0;                 // how often this machine has won
    Instant end_ = Instant::min();  // of these races
};

}  // namespace

Status check_conditional_writes(const failover::S3Address& address,
                                const std::function<void(int percent)>& progress,
                                std::chrono::milliseconds time_each) {
    return CasTest(address, time_each).run(progress);
}

}  // namespace memberd::store

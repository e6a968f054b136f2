// A bucket as the store of one service: S3, MinIO, or any storage that writes an object only if it
// has not changed.
//
// Each service has one JSON object in the bucket. It holds the keys that etcd would hold, and a
// revision number that grows with each write:
//
//     {"number": 1766423041123,
//      "keys": {"slot/000": {"value": "held ash ...", "revision": 1766423041123}}}
//
// Each write is a compare-and-swap on the ETag of the last read, so it overwrites no other write.
#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include <nlohmann/json.hpp>

#include "detector/base/result.hpp"
#include "membership/addons/failover/store/s3_client.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::failover {
namespace {

using Json = nlohmann::json;
using std::chrono::milliseconds;

constexpr milliseconds kBucketLimit{1200};
constexpr int kBucketDoublings = 3;
// The timeout shrinks again only after an answer that was quicker than this.
constexpr milliseconds kBucketQuick{500};
constexpr int kBucketTriesMax = 4;  // Other machines may write at the same time.
constexpr milliseconds kBucketPause{20};

Error unusable(std::string why) {
    return {ErrorCode::Unavailable, std::move(why)};
}

std::uint64_t utc_milliseconds() {
    return static_cast<std::uint64_t>(unix_milliseconds(os_wall_time()));
}

class S3Store final : public StoreClient {
  public:
    S3Store(const S3Address& address, const std::string& service)
        : storage_(address),
          name_(address.prefix() + service + ".json"),
          identity_(identity_in(address)) {}

    StoreReply run(const Transaction& transaction) override {
        const bool is_write = !transaction.writes.empty() || !transaction.removed.empty() ||
                              !transaction.removed_from.empty();
        const Instant begin = os_now();
        Status done;
        is_refused_ = false;
        for (int tries = 0; tries < kBucketTriesMax && done; ++tries) {
            // The cached object may be stale. A write based on it is safe, because its ETag is the
            // condition.
            if (!is_write || !known_ || !may_happen(transaction)) {
                done = read();
            }
            if (done && is_write && known_ && may_happen(transaction)) {
                done = write(transaction);
            }
            if (known_) {
                silent_count_ = os_now() < begin + kBucketQuick ? 0 : silent_count_;
                StoreReply reply{true, known_->entries, "", known_->number};
                reply.identity = transaction.asks_for_identity ? identity_ : "";
                return reply;
            }
            std::this_thread::sleep_for(kBucketPause);  // Another write was faster.
        }
        ++silent_count_;
        return {false, {}, done ? "others write all the time" : done.error().text, 0, is_refused_};
    }

    // Returns when stop() is called. A bucket can't tell what has changed.
    void watch(const Changed& /*changed*/) override { is_stopped_.wait(false); }

    void stop() override {
        storage_.stop();
        is_stopped_ = true;
        is_stopped_.notify_all();
    }

  private:
    struct Content {
        std::string etag;  // empty: there is no object
        std::uint64_t number = 0;
        Entries entries;
    };

    Status read() {
        known_.reset();
        const ObjectReply reply = storage_.ask({"GET", name_}, limit());
        is_refused_ = reply.is_refused();
        // A lagging replica of the storage can report an existing object as missing. memberd never
        // removes the object, so it believes that only on the second report.
        if (reply.is_missing() && std::exchange(was_there_, false)) {
            return unusable("the storage says that its object " + name_ + " is gone");
        }
        if (reply.is_missing()) {
            known_ = Content();
            return {};
        }
        if (!reply.is_done()) {
            return reply.problem.empty() ? Status() : unusable(reply.problem);  // Empty: try again.
        }
        const Json document = Json::parse(reply.text, nullptr, false);
        try {
            Content content{reply.etag, document.at("number").get<std::uint64_t>(), {}};
            for (const auto& [key, entry] : document.at("keys").items()) {
                content.entries[key] = {entry.at("value").get<std::string>(),
                                        entry.at("revision").get<std::uint64_t>()};
            }
            if (content.etag.empty()) {
                return unusable("the storage gives no ETag");
            }
            known_ = std::move(content);
            was_there_ = true;
            return {};
        } catch (const Json::exception&) {
            return unusable("the object " + name_ + " in the bucket isn't memberd's");
        }
    }

    // Drops the cached object first: if another writer wins the race, it must be read again.
    Status write(const Transaction& transaction) {
        Content next = *std::exchange(known_, std::nullopt);
        const std::string etag = next.etag;
        // Revisions are at least the UTC time, so fencing tokens grow even if the object is
        // deleted.
        next.number = std::max(next.number + 1, utc_milliseconds());
        for (const std::string& key : transaction.removed) {
            next.entries.erase(key);
        }
        if (!transaction.removed_from.empty()) {
            next.entries.erase(next.entries.lower_bound(transaction.removed_from),
                               next.entries.end());
        }
        for (const auto& [key, value] : transaction.writes) {
            next.entries[key] = {value, next.number};
        }
        Json keys = Json::object();
        for (const auto& [key, entry] : next.entries) {
            keys[key] = {{"value", entry.value}, {"revision", entry.revision}};
        }
        const Json document = {{"number", next.number}, {"keys", keys}};
        const ObjectReply reply =
            storage_.ask(put_if(name_, compact_json(document), etag), limit());
        is_refused_ = reply.is_refused();
        if (reply.is_outdated()) {
            return {};
        }
        if (!reply.is_done()) {
            return unusable(reply.problem);
        }
        if (reply.etag.empty()) {
            return unusable("the storage gives no ETag");
        }
        next.etag = reply.etag;
        known_ = std::move(next);
        was_there_ = true;
        return {};
    }

    [[nodiscard]] bool may_happen(const Transaction& transaction) const {
        return std::ranges::all_of(transaction.conditions, [this](const auto& condition) {
            const auto entry = known_->entries.find(condition.key);
            return condition.revision ==
                   (entry == known_->entries.end() ? 0 : entry->second.revision);
        });
    }

    [[nodiscard]] std::chrono::milliseconds limit() const {
        return kBucketLimit * (1 << std::min(silent_count_, kBucketDoublings));
    }

    S3Client storage_;
    const std::string name_;
    const std::string identity_;
    std::optional<Content> known_;
    bool is_refused_ = false;  // the latest request
    bool was_there_ = false;   // the object, when the storage last spoke of it
    int silent_count_ = 0;     // requests in a row without an answer
    std::atomic<bool> is_stopped_{false};
};

}  // namespace

std::unique_ptr<StoreClient> open_s3_store(const S3Address& address, const std::string& service) {
    return std::make_unique<S3Store>(address, service);
}

}  // namespace memberd::failover

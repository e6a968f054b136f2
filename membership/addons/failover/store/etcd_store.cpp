// Talks to etcd 3.4 or later. Calls wait for the network: give run() and watch() a thread each.
#include <algorithm>
#include <atomic>
#include <chrono>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/failover/store/base64.hpp"
#include "membership/addons/failover/store/etcd_age.hpp"
#include "membership/addons/failover/store/etcd_client.hpp"
#include "membership/addons/failover/store/etcd_gateway.hpp"
#include "membership/addons/failover/store/etcd_identity.hpp"
#include "membership/addons/failover/store/http_client.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"

namespace memberd::failover {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr milliseconds kWatchSilence{3000};
// After a failure, only holders ask again at once.
constexpr milliseconds kSpread{200};
constexpr int kDoublings = 4;

// From `first` to the last key that starts with `prefix`.
Document key_range(const std::string& first, std::string prefix) {
    ++prefix.back();
    return {{"key", to_base64(first)}, {"range_end", to_base64(prefix)}};
}

// Reads a key and its value. False if it has no revision: 0 would match a missing key. The gateway
// leaves out fields that are empty, zero or false.
bool read_entry(const Document& kv, std::size_t prefix_size, std::string& key, Entry& entry) {
    key = from_base64(text_at(kv, "key"));
    if (key.size() < prefix_size) {
        return false;
    }
    key.erase(0, prefix_size);
    entry.revision = leading_number<std::uint64_t>(text_at(kv, "mod_revision")).value_or(0);
    entry.value = from_base64(text_at(kv, "value"));
    return entry.revision != 0;
}

// Misspelt fields are ignored by the gateway, and a misspelt condition always holds. The tests with
// a real store check each of them.
Document comparison_of(const Transaction::Condition& condition, const std::string& prefix) {
    Document result = {{"key", to_base64(prefix + condition.key)}, {"result", "EQUAL"}};
    const bool is_missing = condition.revision == 0;
    result["target"] = is_missing ? "CREATE" : "MOD";
    result[is_missing ? "create_revision" : "mod_revision"] = std::to_string(condition.revision);
    return result;
}

Document request_of(const Transaction& transaction, const std::string& prefix) {
    const Document read = {{"request_range", key_range(prefix, prefix)}};
    Document compare = Document::array();
    for (const auto& condition : transaction.conditions) {
        compare.push_back(comparison_of(condition, prefix));
    }
    Document success = Document::array();
    for (const auto& [key, value] : transaction.writes) {
        success.push_back(
            {{"request_put", {{"key", to_base64(prefix + key)}, {"value", to_base64(value)}}}});
    }
    for (const std::string& key : transaction.removed) {
        success.push_back({{"request_delete_range", {{"key", to_base64(prefix + key)}}}});
    }
    if (!transaction.removed_from.empty()) {
        success.push_back(
            {{"request_delete_range", key_range(prefix + transaction.removed_from, prefix)}});
    }
    success.push_back(read);
    return {{"compare", compare}, {"success", success}, {"failure", Document::array({read})}};
}

std::vector<std::string> hosts_of(const StoreAddress& address) {
    std::vector<std::string> result;
    for (const std::string& endpoint : address.endpoints) {
        result.push_back(endpoint.substr(0, endpoint.rfind(':')));
    }
    return result;
}

class EtcdStore final : public StoreClient {
  public:
    // All keys start with `prefix`.
    EtcdStore(StoreAddress address, std::string prefix, milliseconds answer_limit)
        : address_(std::move(address)),
          prefix_(std::move(prefix)),
          answer_limit_(answer_limit),
          names_(hosts_of(address_)),
          asked_(address_, names_),
          watched_(address_, names_) {}

    // Asks one endpoint, usually for at most answer_limit_. A login may take longer. After a
    // failure, the next call asks another endpoint, and candidates back off without asking, so that
    // a busy store has time for the holders' renewals.
    StoreReply run(const Transaction& transaction) override {
        StoreReply result;
        // Only a holder must write in time.
        const bool is_urgent = !transaction.writes.empty() && transaction.is_urgent;
        if (!is_urgent && Clock::now() < std::max(ask_after_, asked_.login_after())) {
            result.problem = problem_;
            result.is_refused = is_refused_;
            return result;
        }
        const Result<std::string> text = ask(request_of(transaction, prefix_).dump(), is_urgent);
        is_working_ = text.has_value();
        problem_ = text ? "" : text.error().text;
        failures_ = text ? 0 : std::min(failures_ + 1, kDoublings);
        if (!text) {
            was_away_ = true;
            ask_after_ = Clock::now() + random_up_to(kSpread * (1 << failures_));
            result.problem = problem_;
            result.is_refused = is_refused_;
            return result;
        }
        const Document answer = parse_json(*text);
        const Document& responses = array_at(answer, "responses");
        if (responses.empty() || !responses.back().contains("response_range")) {
            result.problem = "the lease store's answer has an unknown form";
            asked_.gateway().use_next_endpoint();
            return result;
        }
        for (const Document& kv : array_at(responses.back()["response_range"], "kvs")) {
            std::string key;
            Entry entry;
            if (!read_entry(kv, prefix_.size(), key, entry)) {
                result.problem = "the lease store's answer lacks a revision";
                return result;
            }
            result.entries[key] = entry;
        }
        result.is_answered = true;
        if (transaction.asks_for_identity) {
            // A restore can keep the cluster id and `count`, and still lose the key with the
            // number.
            if (!is_urgent && std::exchange(was_away_, false)) {
                identified_for_.reset();
            }
            result.identity = identify(text_at(at(answer, "header"), "cluster_id"), result.entries);
        }
        if (transaction.asks_for_age &&
            value_in(result.entries, lease_key(0)) == kUnreservedRecord) {
            result.age = find_age({lease_key(0), result.entries.at(lease_key(0)).revision});
        }
        return result;
    }

    // Returns when the connection ends or is silent for 3 s. Uses the login of run(), and returns
    // at once while run() fails.
    void watch(const Changed& changed) override {
        if (!is_working_) {
            return;
        }
        const auto read = [&](const Document& message) {
            const Document& result = at(message, "result");
            if (!result.is_object() || result.empty() || result.contains("canceled")) {
                return false;
            }
            if (result.contains("created")) {
                changed("", {});
            }
            for (const Document& event : array_at(result, "events")) {
                std::string key;
                Entry entry;
                const bool is_written = text_at(event, "type") != "DELETE" &&
                                        read_entry(at(event, "kv"), prefix_.size(), key, entry);
                if (!is_written) {
                    changed("", {});
                } else if (!key.empty()) {  // The key without a name says nothing new.
                    changed(key, entry);
                }
            }
            return true;
        };
        const Document request = {{"create_request", key_range(prefix_, prefix_)}};
        watched_.post({"/v3/watch", request.dump(), asked_.token(), kWatchSilence, read});
    }

    void stop() override {
        asked_.gateway().stop();
        watched_.stop();
    }

  private:
    // Asks again only if the store may be another, or may have lost its keys: the `count` that it
    // had is then missing or rewritten.
    const std::string& identify(const std::string& cluster_id, const Entries& entries) {
        const auto count = entries.find(keys::kCount);
        const std::pair<std::string, std::uint64_t> basis(
            cluster_id, count == entries.end() ? 0 : count->second.revision);
        const auto known = std::exchange(identified_for_, basis);
        if (!known || known->first != cluster_id || (known->second != 0 && *known != basis)) {
            const std::string found = find_etcd_identity(quiet_asker(), address_, cluster_id);
            if (!identity_.starts_with(found)) {
                identity_ = found;
            } else if (identity_ != found) {
                was_away_ = true;  // The number couldn't be read, so ask again.
            }
        }
        return identity_;
    }

    // Without an age, the candidate only waits longer.
    std::optional<Duration> find_age(const Transaction::Condition& unchanged) {
        return find_etcd_age(quiet_asker(), address_.prefix, comparison_of(unchanged, prefix_));
    }

    // For requests whose failure isn't reported.
    AskEtcd quiet_asker() {
        return [this](const char* path, const Document& request) {
            return parse_json(asked_
                                  .post({path, request.dump(), "", answer_limit_},
                                        EtcdClient::Relogin::AfterJitter)
                                  .text);
        };
    }

    // Returns the answer's text.
    Result<std::string> ask(const std::string& body, bool is_urgent) {
        const EtcdGateway::Answer answer =
            asked_.post({"/v3/kv/txn", body, "", answer_limit_},
                        is_urgent ? EtcdClient::Relogin::AtOnce : EtcdClient::Relogin::AfterJitter);
        is_refused_ = answer.meaning == EtcdMeaning::Refused;
        if (answer.text.empty()) {
            return Error{ErrorCode::Unavailable, answer.problem};
        }
        // Each endpoint is asked once, because only its answer shows that it belongs to another
        // etcd cluster. The cluster's own store needs no such check: it is discovered by its id.
        if (!address_.has_no_users) {
            asked_.gateway().use_unasked_endpoint();
        }
        return answer.text;
    }

    const StoreAddress address_;
    const std::string prefix_;
    const milliseconds answer_limit_;
    NameCache names_;
    EtcdClient asked_;
    EtcdGateway watched_;
    std::chrono::steady_clock::time_point ask_after_;
    int failures_ = 0;                     // in a row, of any kind
    std::atomic<bool> is_working_{false};  // run()
    std::string problem_;                  // the latest
    bool is_refused_ = false;              // the latest request
    bool was_away_ = false;                // since `identity_` was found
    std::string identity_;
    // The etcd cluster's id and the revision of `count`, when `identity_` was found.
    std::optional<std::pair<std::string, std::uint64_t>> identified_for_;
};

}  // namespace

std::unique_ptr<StoreClient> open_etcd_store(const StoreAddress& address,
                                             const std::string& service,
                                             milliseconds answer_limit) {
    return std::make_unique<EtcdStore>(address, address.prefix + service + '/', answer_limit);
}

}  // namespace memberd::failover

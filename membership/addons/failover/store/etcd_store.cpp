// Talks to etcd 3.4 or later. Calls wait for the network: give run() and watch() a thread each.
#include <algorithm>
#include <atomic>
#include <chrono>
#include <mutex>
#include <random>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/failover/store/base64.hpp"
#include "membership/addons/failover/store/etcd_gateway.hpp"
#include "membership/addons/failover/store/http_client.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {
namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

constexpr milliseconds kWatchSilence{3000};
// A login costs etcd much CPU time, and after its restart all clients need one at once. So the
// timeout is long, holders log in first, and candidates wait for a random time of up to
// kLoginSpread.
constexpr milliseconds kLoginLimit{10'000};
constexpr milliseconds kLoginSpread{2000};
constexpr int kLoginDoublings = 5;  // of both times, while logins fail
// After any other failure too, only holders ask again at once.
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
Document request_of(const Transaction& transaction, const std::string& prefix) {
    const Document read = {{"request_range", key_range(prefix, prefix)}};
    Document compare = Document::array();
    for (const auto& condition : transaction.conditions) {
        Document one = {{"key", to_base64(prefix + condition.key)}, {"result", "EQUAL"}};
        const bool is_missing = condition.revision == 0;
        one["target"] = is_missing ? "CREATE" : "MOD";
        one[is_missing ? "create_revision" : "mod_revision"] = std::to_string(condition.revision);
        compare.push_back(one);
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

milliseconds random_up_to(milliseconds limit) {
    return milliseconds(std::random_device()() % limit.count());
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
        if (!is_urgent && Clock::now() < std::max(ask_after_, login_after_)) {
            result.problem = problem_;
            result.is_refused = is_refused_;
            return result;
        }
        const Result<std::string> text = ask(request_of(transaction, prefix_).dump(), is_urgent);
        is_working_ = text.has_value();
        problem_ = text ? "" : text.error().text;
        failures_ = text ? 0 : std::min(failures_ + 1, kDoublings);
        if (!text) {
            ask_after_ = Clock::now() + random_up_to(kSpread * (1 << failures_));
            result.problem = problem_;
            result.is_refused = is_refused_;
            return result;
        }
        const Document answer = parse_json(*text);
        const Document& responses = array_at(answer, "responses");
        if (responses.empty() || !responses.back().contains("response_range")) {
            result.problem = "the lease store's answer has an unknown form";
            asked_.use_next_endpoint();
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
        watched_.post({"/v3/watch", request.dump(), token(), kWatchSilence, read});
    }

    void stop() override {
        asked_.stop();
        watched_.stop();
    }

  private:
    // Returns the answer's text.
    Result<std::string> ask(const std::string& body, bool is_urgent) {
        const auto ask_once = [&] {
            return asked_.post({"/v3/kv/txn", body, token(), answer_limit_});
        };
        EtcdGateway::Answer answer = ask_once();
        bool is_new = false;  // the login
        while (answer.meaning == EtcdMeaning::Login && !address_.user.empty() && !is_new) {
            // A restarted etcd has forgotten our auth token, but other endpoints may still know it.
            if (!token().empty() && ++forgotten_count_ < address_.endpoints.size()) {
                asked_.use_next_endpoint();
            } else if (log_in(is_urgent)) {
                is_new = true;
            } else {
                answer.problem = login_problem_;
                break;
            }
            answer = ask_once();
        }
        is_refused_ = answer.meaning == EtcdMeaning::Refused;
        if (answer.text.empty()) {
            return Error{ErrorCode::Unavailable, answer.problem};
        }
        forgotten_count_ = 0;
        // Each endpoint is asked once, because only its answer shows that it belongs to another
        // etcd cluster. The cluster's own store needs no such check: it is discovered by its id.
        if (!address_.has_no_users) {
            asked_.use_unasked_endpoint();
        }
        return answer.text;
    }

    // Logs in to etcd. On false, login_problem_ says why, or is empty during the random delay.
    bool log_in(bool is_urgent) {
        if (!token().empty() && !is_urgent) {
            login_after_ = Clock::now() + random_up_to(kLoginSpread);
            login_problem_.clear();
        }
        set_token("");
        if (Clock::now() < login_after_) {
            return false;
        }
        // Read each time, so that the password can be changed.
        const std::vector<TextLine> lines = text_lines_of_file(address_.password_file);
        if (lines.empty()) {
            login_problem_ = "the password can't be read from '" + address_.password_file + "'";
            return false;
        }
        const Document request = {{"name", address_.user}, {"password", lines.front().untrimmed}};
        const EtcdGateway::Answer answer =
            asked_.post({"/v3/auth/authenticate",
                         request.dump(-1, ' ', false, Document::error_handler_t::replace), "",
                         kLoginLimit * (1 << login_failures_)});
        set_token(text_at(parse_json(answer.text), "token"));
        login_problem_ = answer.problem;
        if (!token().empty()) {
            login_failures_ = 0;
            return true;
        }
        login_failures_ = std::min(login_failures_ + 1, kLoginDoublings);
        if (answer.is_refused) {
            login_after_ = Clock::now() + random_up_to(kLoginSpread * (1 << login_failures_));
        }
        return false;
    }

    std::string token() {
        const std::lock_guard lock(mutex_);
        return token_;
    }

    void set_token(const std::string& token) {
        const std::lock_guard lock(mutex_);
        token_ = token;
    }

    const StoreAddress address_;
    const std::string prefix_;
    const milliseconds answer_limit_;
    NameCache names_;
    EtcdGateway asked_;
    EtcdGateway watched_;
    std::mutex mutex_;  // for the token
    std::string token_;
    std::size_t forgotten_count_ = 0;  // how many endpoints in a row don't know the token
    std::chrono::steady_clock::time_point login_after_;
    int login_failures_ = 0;  // in a row
    std::string login_problem_;
    std::chrono::steady_clock::time_point ask_after_;
    int failures_ = 0;                     // in a row, of any kind
    std::atomic<bool> is_working_{false};  // run()
    std::string problem_;                  // the latest
    bool is_refused_ = false;              // the latest request
};

}  // namespace

std::unique_ptr<StoreClient> open_etcd_store(const StoreAddress& address,
                                             const std::string& service,
                                             milliseconds answer_limit) {
    return std::make_unique<EtcdStore>(address, "memberd/failover/" + service + '/', answer_limit);
}

}  // namespace memberd::failover

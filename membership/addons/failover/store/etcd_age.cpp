#include "membership/addons/failover/store/etcd_age.hpp"

#include <chrono>
#include <cstdint>

#include <nlohmann/json.hpp>

#include "detector/base/number.hpp"
#include "membership/addons/failover/store/base64.hpp"
#include "membership/addons/leases/rules/store_age.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd::failover {
namespace {

// It lies under the prefix, which the user's role allows. No service or lock has an empty name.
constexpr const char* kAgeKey = "/age";
constexpr std::chrono::seconds kCountdown = std::chrono::hours(100 * 365 * 24);

std::optional<Duration> read_countdown(const AskEtcd& ask, const std::string& id) {
    const Document answer = ask("/v3/lease/timetolive", {{"ID", id}});
    const std::chrono::seconds remaining(
        parse_number<std::int64_t>(text_at(answer, "TTL")).value_or(0));
    const bool is_running = text_at(answer, "grantedTTL") == std::to_string(kCountdown.count()) &&
                            remaining.count() > 0;
    return is_running ? std::optional(age_of_countdown(kCountdown, remaining)) : std::nullopt;
}

void begin_countdown(const AskEtcd& ask, Document put, const Document& conditions) {
    const std::string id =
        text_at(ask("/v3/lease/grant", {{"TTL", std::to_string(kCountdown.count())}}), "ID");
    if (id.empty()) {
        return;
    }
    put["lease"] = id;
    const Document success = Document::array({Document{{"request_put", put}}});
    if (!true_at(ask("/v3/kv/txn", {{"compare", conditions}, {"success", success}}), "succeeded")) {
        ask("/v3/lease/revoke", {{"ID", id}});
    }
}

}  // namespace

std::optional<Duration> find_etcd_age(const AskEtcd& ask,
                                      const std::string& prefix,
                                      const Document& unchanged) {
    const std::string key = to_base64(prefix + kAgeKey);
    const Document answer = ask("/v3/kv/range", {{"key", key}});
    const std::string cluster_id = text_at(at(answer, "header"), "cluster_id");
    if (cluster_id.empty()) {
        return std::nullopt;
    }
    const Document& found = array_at(answer, "kvs");
    const Document entry = found.empty() ? Document{{"mod_revision", "0"}} : found.front();
    if (from_base64(text_at(entry, "value")) == cluster_id && !text_at(entry, "lease").empty()) {
        return read_countdown(ask, text_at(entry, "lease"));
    }
    const Document same_key{{"key", key},
                            {"result", "EQUAL"},
                            {"target", "MOD"},
                            {"mod_revision", text_at(entry, "mod_revision")}};
    begin_countdown(ask, {{"key", key}, {"value", to_base64(cluster_id)}},
                    Document::array({unchanged, same_key}));
    return std::nullopt;
}

}  // namespace memberd::failover

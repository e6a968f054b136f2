#include "membership/addons/failover/store/etcd_identity.hpp"

#include <random>

#include <nlohmann/json.hpp>

#include "membership/addons/failover/store/base64.hpp"
#include "membership/addons/leases/rules/store_claims.hpp"
#include "membership/local_api/json_fields.hpp"

namespace memberd::failover {
namespace {

constexpr const char* kIdKey = "/id";  // No service or lock has an empty name.

// The value that the last operation of a transaction has read. Empty: none.
std::string value_read(const Document& answer) {
    const Document& responses = array_at(answer, "responses");
    if (responses.empty()) {
        return "";
    }
    const Document& found = array_at(at(responses.back(), "response_range"), "kvs");
    return found.empty() ? "" : text_at(found.front(), "value");
}

}  // namespace

std::string find_etcd_identity(const AskEtcd& ask,
                               const StoreAddress& address,
                               const std::string& cluster_id) {
    if (cluster_id.empty()) {
        return identity_in(address);
    }
    const std::string key = to_base64(address.prefix + kIdKey);
    const Document read = {{"request_range", {{"key", key}}}};
    // A transaction that may write waits for etcd's disk, so the usual case only reads.
    const Document answer = ask("/v3/kv/txn", {{"success", Document::array({read})}});
    std::string number = value_read(answer);
    if (number.empty() && !array_at(answer, "responses").empty()) {
        const Document is_missing = {
            {"key", key}, {"result", "EQUAL"}, {"target", "CREATE"}, {"create_revision", "0"}};
        const std::string fresh = to_base64(std::to_string(std::random_device()()));
        const Document put = {{"request_put", {{"key", key}, {"value", fresh}}}};
        number = value_read(ask("/v3/kv/txn", {{"compare", Document::array({is_missing})},
                                               {"success", Document::array({put, read})},
                                               {"failure", Document::array({read})}}));
    }
    return identity_in(address) + short_digest(cluster_id) +
           (number.empty() ? "" : short_digest(number));
}

}  // namespace memberd::failover

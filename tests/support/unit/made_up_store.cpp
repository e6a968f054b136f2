#include "tests/support/unit/made_up_store.hpp"

#include <algorithm>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/failover/store/base64.hpp"
#include "membership/addons/failover/store/etcd_gateway.hpp"

namespace memberd::store {
namespace {

constexpr const char* kNames[] = {"ash", "birch", "cedar", "elm"};

std::string endpoint_of(std::size_t index) {
    return "10.0.0." + std::to_string(index + 1) + ":7749";
}

failover::Reply good(const Document& document) {
    return {200, document.dump(), ""};
}

// See rpctypes/error.go of etcd. Its gateway turns the codes of gRPC into these numbers.
constexpr EtcdError kDocumented[] = {
    {503, 400, "etcdserver: rpc not supported for learner"},
    {400, 400, "etcdserver: user name is empty"},
    {401, 401, "etcdserver: invalid auth token"},
    {400, 400, "etcdserver: revision of auth store is old"},
    {500, 400, "auth: revision in header is old"},
    {400, 400, "etcdserver: authentication failed, invalid user ID or password"},
    {400, 400, "etcdserver: authentication is not enabled"},
    {403, 403, "etcdserver: permission denied"},
    {429, 429, "etcdserver: too many requests"},
    {503, 503, "etcdserver: request timed out"},
    {503, 503, "etcdserver: request timed out, possibly due to previous leader failure"},
    {503, 503, "etcdserver: request timed out, possibly due to connection lost"},
    {503, 503, "etcdserver: request timed out, waiting for the applied index took too long"},
    {503, 503, "etcdserver: no leader"},
    {400, 400, "etcdserver: not leader"},
    {503, 503, "etcdserver: leader changed"},
    {503, 503, "etcdserver: server stopped"},
    {503, 400, "etcdserver: not capable"},
    {499, 499, "etcdserver: request canceled"},
    {504, 504, "context deadline exceeded"},
    {503, 503, "etcdserver: unhealthy cluster"},
    {429, 429, "etcdserver: mvcc: database space exceeded"},
    {500, 500, "etcdserver: corrupt cluster"},
    {400, 400, "etcdserver: mvcc: required revision has been compacted"},
    {400, 400, "etcdserver: mvcc: required revision is a future revision"},
    {400, 400, "etcdserver: request is too large"},
    {400, 400, "etcdserver: too many operations in txn request"},
    {400, 400, "etcdserver: duplicate key given in txn request"},
    {400, 400, "etcdserver: member ID already exist"},
    {400, 400, "etcdserver: Peer URLs already exists"},
    {404, 404, "etcdserver: member not found"},
    {400, 400, "etcdserver: too many learner members in cluster"},
    {400, 400, "etcdserver: can only promote a learner member"},
    {400, 400, "etcdserver: can only promote a learner member which is in sync with leader"},
    {400, 400, "etcdserver: re-configuration failed due to not enough started members"},
    {400, 400, "etcdserver: given member URLs are invalid"},
    {400, 400, "etcdserver: cluster ID mismatch"},
    // Its gateway, and whoever is in front of it.
    {503, 503, "connection closed"},
    {404, 404, "404 page not found\n", true},
    {421, 421, "Host header was unrecognized", true},
    {400, 400, "Client sent an HTTP request to an HTTPS server.\n", true},
    {200, 200, "<html><body>Welcome to nginx!</body></html>", true},
    {200, 200, "OK", true},
    {404, 404, "default backend - 404", true},
    {502, 502, "<html><h1>502 Bad Gateway</h1></html>", true},
    {503, 503, "no healthy upstream", true},
    {504, 504, "<html><h1>504 Gateway Time-out</h1></html>", true},
};

}  // namespace

failover::Reply EtcdError::reply(const std::string& version) const {
    const bool is_old = version < "3.6";
    const int status = is_old ? status_3_4 : status_3_6;
    if (is_page) {
        return {status, text, ""};
    }
    return {status,
            (is_old ? Document{{"error", text}, {"message", text}, {"code", 2}}
                    : Document{{"code", 2}, {"message", text}, {"details", Document::array()}})
                .dump(),
            ""};
}

std::span<const EtcdError> documented_errors() {
    return kDocumented;
}

failover::StoreAddress MadeUpStore::address() const {
    failover::StoreAddress result;
    for (std::size_t i = 0; i < machines.size(); ++i) {
        result.endpoints.push_back(endpoint_of(i));
    }
    result.ask = [*this](const std::string& endpoint, const std::string& path,
                         const std::string& body) { return answer(endpoint, path, body); };
    return result;
}

ClusterFacts MadeUpStore::facts() const {
    ClusterFacts result;
    result.member = kNames[0];
    result.own = {"7", true, {{kNames[0], endpoint_of(0)}}};
    result.found = {"7", true, {}};
    Document members = Document::array();
    for (std::size_t i = 0; i < machines.size(); ++i) {
        const bool runs = machines[i] != Condition::Off;
        members.push_back({{"name", kNames[i]}, {"state", runs ? "alive" : "dead"}});
        if (machines[i] != Condition::New) {
            result.found.hosts.push_back({kNames[i], endpoint_of(i), runs});
        }
    }
    result.members = members;
    result.ask = address().ask;
    return result;
}

bool MadeUpStore::works() const {
    const auto count = [this](Condition wanted) { return std::ranges::count(machines, wanted); };
    const auto size = static_cast<std::ptrdiff_t>(machines.size());
    return 2 * count(Condition::Well) > size - count(Condition::Learner) - count(Condition::New);
}

failover::Reply MadeUpStore::error(const std::string& text) const {
    for (const EtcdError& each : kDocumented) {
        if (std::string(each.text).find(text) != std::string::npos) {
            return each.reply(version);
        }
    }
    ADD_FAILURE() << "etcd never says this: " << text;
    return {};
}

Document MadeUpStore::etcd_members() const {
    Document result = Document::array();
    for (std::size_t i = 0; i < machines.size(); ++i) {
        Document etcd_member{{"ID", std::to_string(i + 1)},
                             {"peerURLs", Document::array({"http://x"})}};
        if (machines[i] == Condition::Learner || machines[i] == Condition::New) {
            etcd_member["isLearner"] = true;
        }
        if (machines[i] != Condition::New) {
            etcd_member["name"] = kNames[i];
            etcd_member["clientURLs"] = Document::array({"http://" + endpoint_of(i)});
        }
        result.push_back(etcd_member);
    }
    return result;
}

failover::Reply MadeUpStore::answer(const std::string& endpoint,
                                    const std::string& path,
                                    const std::string& body) const {
    const auto index = static_cast<std::size_t>(endpoint[7] - '1');
    const Condition condition = machines.at(index);
    if (condition == Condition::Off || condition == Condition::New) {
        return {0, "", "it accepts no connection"};
    }
    if (condition == Condition::Speaking) {
        return said;
    }
    const bool follows =
        works() && condition != Condition::CutOff && condition != Condition::Returning;
    if (path == "/v3/maintenance/status") {
        Document status{{"header", {{"member_id", std::to_string(index + 1)}}},
                        {"version", version},
                        {"dbSize", "1200000"},
                        {"dbSizeInUse", "1000000"}};
        if (follows) {
            status["leader"] = "1";
        }
        if (condition == Condition::Learner) {
            status["isLearner"] = true;
        }
        return good(status);
    }
    if (path == "/v3/maintenance/snapshot") {
        const std::string data = follows && condition != Condition::Learner ? "new" : "old";
        return {200, Document{{"result", {{"blob", failover::to_base64(data)}}}}.dump() + '\n', ""};
    }
    if (condition == Condition::Learner) {
        return error("not supported for learner");
    }
    if (path == "/v3/cluster/member/list") {
        return good({{"members", etcd_members()}});
    }
    if (!follows) {
        return condition == Condition::Returning ? error("leader changed")
                                                 : failover::Reply{0, "", "it doesn't answer"};
    }
    if (path == "/v3/maintenance/alarm") {
        return good(is_full ? Document{{"alarms", {{{"memberID", "1"}, {"alarm", "NOSPACE"}}}}}
                            : Document::object());
    }
    if (is_full && body.contains("request_put")) {
        return error("database space exceeded");
    }
    return good({{"header", {{"cluster_id", "7"}}},
                 {"responses", {{{"response_range", Document::object()}}}}});
}

}  // namespace memberd::store

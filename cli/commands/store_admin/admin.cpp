#include "cli/commands/store_admin/admin.hpp"

#include <utility>

#include <nlohmann/json.hpp>

#include "cli/terminal/document.hpp"
#include "detector/base/number.hpp"
#include "membership/addons/failover/store/base64.hpp"
#include "membership/addons/failover/store/http_client.hpp"
#include "membership/local_api/parse_json.hpp"

namespace memberd::store {
namespace {

constexpr std::chrono::seconds kLongWork{60};
constexpr auto kLogInAtOnce = failover::EtcdClient::Relogin::AtOnce;

// The gateway writes 64-bit numbers as text, and leaves out zeros.
std::uint64_t number_in(const Document& document, std::string_view key) {
    return leading_number<std::uint64_t>(ctl::text_at(document, key)).value_or(0);
}

std::string first_of(const Document& texts) {
    const std::vector<std::string> all = ctl::texts_of(texts);
    return all.empty() ? "" : all.front();
}

Status status_of(const Result<Document>& answer) {
    return answer ? Status() : Status(answer.error());
}

}  // namespace

bool is_listening(const std::string& endpoint) {
    failover::HttpClient client;
    failover::HttpExchange probe("http://" + endpoint);
    probe.set(CURLOPT_CONNECT_ONLY, 1);
    probe.set(CURLOPT_CONNECTTIMEOUT_MS, 1000);
    return client.carry_out(probe).has_value();
}

std::string EtcdMember::client_endpoint() const {
    const std::size_t host = client_url.find("://");
    return host == std::string::npos ? "" : client_url.substr(host + 3);
}

Admin::Admin(failover::StoreAddress address)
    : address_(std::move(address)),
      names_({}),
      client_(address_, names_) {}

Result<Document> Admin::ask(const std::string& path,
                            const Document& request,
                            std::chrono::milliseconds limit) {
    failover::EtcdGateway::Answer answer;
    for (std::size_t i = 0; i < address_.endpoints.size(); ++i) {
        answer = client_.post({"/v3/" + path, request.dump(), "", limit}, kLogInAtOnce);
        if (!answer.text.empty()) {
            return parse_json(answer.text);
        }
    }
    const bool is_refused = answer.meaning == failover::EtcdMeaning::Refused;
    return Error{is_refused ? ErrorCode::Conflict : ErrorCode::Unavailable, answer.problem};
}

Status Admin::check_quorum(std::chrono::milliseconds limit) {
    return status_of(ask("kv/range", {{"key", failover::to_base64("memberd/")}}, limit));
}

Result<std::vector<EtcdMember>> Admin::etcd_members() {
    const Result<Document> answer = ask("cluster/member/list", Document::object());
    if (!answer) {
        return answer.error();
    }
    std::vector<EtcdMember> result;
    for (const Document& member : ctl::array_at(*answer, "members")) {
        result.push_back({ctl::text_at(member, "ID"), ctl::text_at(member, "name"),
                          first_of(ctl::array_at(member, "peerURLs")),
                          first_of(ctl::array_at(member, "clientURLs")),
                          ctl::true_at(member, "isLearner")});
    }
    return result;
}

Status Admin::add_learner(const std::string& peer_url) {
    return status_of(ask("cluster/member/add",
                         {{"peerURLs", Document::array({peer_url})}, {"isLearner", true}}));
}

Status Admin::promote(const std::string& id) {
    return status_of(ask("cluster/member/promote", {{"ID", id}}));
}

Status Admin::remove(const std::string& id) {
    return status_of(ask("cluster/member/remove", {{"ID", id}}));
}

Status Admin::change_url(const std::string& id, const std::string& peer_url) {
    return status_of(
        ask("cluster/member/update", {{"ID", id}, {"peerURLs", Document::array({peer_url})}}));
}

Result<Health> Admin::health() {
    const Result<Document> answer = ask("maintenance/status", Document::object());
    if (!answer) {
        return answer.error();
    }
    return Health{ctl::text_at(ctl::at(*answer, "header"), "member_id"),
                  ctl::text_at(ctl::at(*answer, "header"), "cluster_id"),
                  ctl::text_at(*answer, "leader"),
                  ctl::text_at(*answer, "version"),
                  number_in(*answer, "dbSize"),
                  number_in(*answer, "dbSizeInUse"),
                  ctl::true_at(*answer, "isLearner"),
                  number_in(ctl::at(*answer, "header"), "revision")};
}

Status Admin::defragment() {
    return status_of(ask("maintenance/defragment", Document::object(), kLongWork));
}

Result<Admin::Alarms> Admin::alarms(std::chrono::milliseconds limit) {
    const Result<Document> answer = ask("maintenance/alarm", {{"action", "GET"}}, limit);
    if (!answer) {
        return Error{answer.error().code, "etcd doesn't tell its alarms: " + answer.error().text};
    }
    Alarms result;
    for (const Document& alarm : ctl::array_at(*answer, "alarms")) {
        result[ctl::text_at(alarm, "alarm")].push_back(ctl::text_at(alarm, "memberID"));
    }
    return result;
}

Status Admin::clear_full_alarm(const std::string& id) {
    return status_of(ask("maintenance/alarm",
                         {{"action", "DEACTIVATE"}, {"memberID", id}, {"alarm", kFullAlarm}}));
}

Status Admin::read_snapshot(const std::function<bool(std::string_view)>& write) {
    std::string problem;
    bool has_begun = false;
    const auto read = [&](const Document& message) {
        if (!ctl::at(message, "result").is_object()) {
            problem = ctl::text_at(ctl::at(message, "error"), "message");
            return false;
        }
        has_begun = true;
        return write(failover::from_base64(ctl::text_at(ctl::at(message, "result"), "blob")));
    };
    // Learners and partitioned members also serve snapshots, which may be stale. A quorum read
    // first finds a current member, and the gateway stays with that endpoint.
    [[maybe_unused]] const Status found = check_quorum();
    failover::EtcdGateway::Answer answer;
    for (std::size_t i = 0; i < address_.endpoints.size() && !has_begun; ++i) {
        answer =
            client_.post({"/v3/maintenance/snapshot", "{}", "", kLongWork, read}, kLogInAtOnce);
    }
    if (!answer.problem.empty() || !problem.empty()) {
        return Error{ErrorCode::Unavailable, problem.empty() ? answer.problem : problem};
    }
    return {};
}

}  // namespace memberd::store

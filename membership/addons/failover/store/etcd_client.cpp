#include "membership/addons/failover/store/etcd_client.hpp"

#include <algorithm>
#include <random>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/addons/failover/store/store_file.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {
namespace {

// The timeout is long, because etcd may be busy with the logins of all other clients.
constexpr std::chrono::milliseconds kLoginLimit{10'000};
constexpr std::chrono::milliseconds kLoginSpread{2000};
constexpr int kLoginDoublings = 5;  // of both times, while logins fail

}  // namespace

std::chrono::milliseconds random_up_to(std::chrono::milliseconds limit) {
    return std::chrono::milliseconds(std::random_device()() % limit.count());
}

EtcdGateway::Answer EtcdClient::post(EtcdGateway::Request request, Relogin relogin) {
    const auto ask_once = [&] {
        request.token = token();
        return gateway_.post(request);
    };
    EtcdGateway::Answer answer = ask_once();
    bool is_new = false;  // the login
    while (answer.meaning == EtcdMeaning::Login && !address_.user.empty() && !is_new) {
        // A restarted etcd has forgotten our auth token, but other endpoints may still know it.
        if (!token().empty() && ++forgotten_count_ < address_.endpoints.size()) {
            gateway_.use_next_endpoint();
        } else if (log_in(relogin)) {
            is_new = true;
        } else {
            answer.problem = login_problem_;
            break;
        }
        answer = ask_once();
    }
    forgotten_count_ = answer.meaning == EtcdMeaning::Done ? 0 : forgotten_count_;
    return answer;
}

// On false, login_problem_ says why, or is empty during the jitter.
bool EtcdClient::log_in(Relogin relogin) {
    using std::chrono::steady_clock;
    if (!token().empty() && relogin == Relogin::AfterJitter) {
        login_after_ = steady_clock::now() + random_up_to(kLoginSpread);
        login_problem_.clear();
    }
    set_token("");
    if (steady_clock::now() < login_after_) {
        return false;
    }
    // Read each time, so that the password can be changed.
    const Result<std::string> password = read_store_file(address_.password_file, "the password");
    const std::vector<TextLine> lines = text_lines(password ? *password : "");
    if (lines.empty()) {
        login_problem_ =
            password ? "'" + address_.password_file + "' has no password" : password.error().text;
        return false;
    }
    const Document request = {{"name", address_.user}, {"password", lines.front().untrimmed}};
    const EtcdGateway::Answer answer = gateway_.post(
        {"/v3/auth/authenticate", compact_json(request), "", kLoginLimit * (1 << login_failures_)});
    set_token(text_at(parse_json(answer.text), "token"));
    login_problem_ = answer.problem;
    if (!token().empty()) {
        login_failures_ = 0;
        return true;
    }
    login_failures_ = std::min(login_failures_ + 1, kLoginDoublings);
    if (answer.is_refused) {
        login_after_ = steady_clock::now() + random_up_to(kLoginSpread * (1 << login_failures_));
    }
    return false;
}

std::string EtcdClient::token() const {
    const std::lock_guard lock(mutex_);
    return token_;
}

void EtcdClient::set_token(const std::string& token) {
    const std::lock_guard lock(mutex_);
    token_ = token;
}

}  // namespace memberd::failover

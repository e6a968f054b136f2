// memberd-driver-redis: what `driver = "redis"` runs. docs/DRIVERS.md has the contract.
#include <algorithm>
#include <array>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <string_view>
#include <utility>

#include "membership/addons/failover/drivers/redis/verbs.hpp"
#include "membership/local_api/reason_codes.hpp"

namespace memberd::redis {
namespace {

constexpr std::array<std::pair<std::string_view, Status (*)(const Setting&)>, 6> kVerbs{{
    {"check", check},
    {"standby-check", standby_check},
    {"prefer", prefer},
    {"promote", promote},
    {"demote", demote},
    {"prepare-move", prepare_move},
}};

// With this exit code and the words of CannotTell, a check says that Redis may still serve.
constexpr int kCannotTell = 117;

std::string variable(const char* name) {
    const char* const value = std::getenv(name);  // NOLINT(concurrency-mt-unsafe)
    return value == nullptr ? "" : value;
}

Result<Setting> read_setting() {
    Setting setting;
    const std::int64_t port = number_in(variable("MEMBERD_PORT"));
    setting.primary = {variable("MEMBERD_VIP"), static_cast<std::uint16_t>(port)};
    setting.state_file = variable("MEMBERD_STATE_FILE");
    if (port < 1 || port > 65535 || setting.primary.host.empty() || setting.state_file.empty()) {
        return Error{ErrorCode::BadInput,
                     "MEMBERD_PORT, MEMBERD_VIP and MEMBERD_STATE_FILE must be set"};
    }
    setting.member = variable("MEMBERD_MEMBER");
    setting.successor = variable("MEMBERD_SUCCESSOR");
    setting.token = number_in(variable("MEMBERD_TOKEN"));
    setting.is_forced = variable("MEMBERD_FORCED") == "1";
    setting.is_takeover = variable("MEMBERD_TAKEOVER") == "1";
    setting.has_ended = variable("MEMBERD_ENDED") == "1";
    const std::string file = variable("MEMBERD_PASSWORD_FILE");
    Result<Login> login = read_login(
        file.empty() ? "/etc/memberd/" + variable("MEMBERD_SERVICE") + ".password" : file);
    if (!login) {
        return login.error();
    }
    setting.login = *std::move(login);
    return setting;
}

int run(std::string_view word) {
    const auto* const verb =
        std::ranges::find_if(kVerbs, [word](const auto& one) { return one.first == word; });
    if (verb == kVerbs.end()) {
        std::fputs(
            "usage: memberd-driver-redis check|standby-check|prefer|promote|demote|prepare-move\n"
            "memberd runs this program for `driver = \"redis\"`; see memberd.services(5).\n",
            stderr);
        return 2;
    }
    const Result<Setting> setting = read_setting();
    const Status done = setting ? verb->second(*setting) : setting.error();
    if (done) {
        return 0;
    }
    const bool is_in_doubt = word.ends_with("check") && done.error().code == ErrorCode::BadInput;
    const std::string prefix = is_in_doubt ? wording_of(ReasonCode::CannotTell) : "";
    std::fputs((prefix + done.error().text + '\n').c_str(), stderr);
    return is_in_doubt ? kCannotTell : 1;
}

}  // namespace
}  // namespace memberd::redis

int main(int count, char** arguments) {
    std::signal(SIGPIPE, SIG_IGN);
    return memberd::redis::run(count == 2 ? arguments[1] : "");
}

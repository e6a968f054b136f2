#include "membership/addons/services/files/driver.hpp"

#include <chrono>
#include <unistd.h>

#include <fmt/format.h>

#include "membership/config/toml_file.hpp"
#include "membership/config/words.hpp"
#include "membership/os/child.hpp"

namespace memberd::services {
namespace {

// With a driver, a failing check causes a failover this soon: it fails only if clients can't write.
constexpr Duration kDriverFailsFor = std::chrono::seconds(10);

// Ignores PATH, so that the agent, the supervisor and an operator's shell find the same driver.
Result<std::string> find_driver(const std::string& driver) {
    const bool is_path = driver.starts_with('/');
    if (!is_path && driver.contains('/')) {
        return Error{ErrorCode::BadInput,
                     "a driver is a name such as redis, or a whole path, which begins with /"};
    }
    const std::string name = is_path ? driver : "memberd-driver-" + driver;
    const std::string beside = is_path ? name : program_beside(name);
    const std::string path = beside.starts_with('/') ? beside : "/usr/local/bin/" + name;
    if (::access(path.c_str(), X_OK) != 0) {
        return Error{ErrorCode::NotFound,
                     fmt::format("there is no driver {}: no program {}{}", driver, name,
                                 is_path ? "" : " is beside memberctl or in /usr/local/bin")};
    }
    return path;
}

}  // namespace

bool is_bundled_driver(std::string_view driver) {
    return driver == "redis" || driver.ends_with("/memberd-driver-redis");
}

Status add_driver(const ServiceInstance& offer,
                  const std::string& state_folder,
                  FailoverPolicy& policy,
                  std::vector<checks::Check>& checks) {
    if (policy.driver.empty()) {
        return {};
    }
    if (offer.port == 0) {
        return Error{ErrorCode::BadInput, "a driver needs the port of the service"};
    }
    const Result<std::string> program = find_driver(policy.driver);
    if (!program) {
        return program.error();
    }
    const std::string& vip = policy.vips.at(0);
    const std::string command = fmt::format(
        "export MEMBERD_SERVICE={} MEMBERD_PORT={} MEMBERD_VIP={} MEMBERD_STATE_FILE={}; exec {} ",
        shell_word(offer.service), offer.port, shell_word(vip.substr(0, vip.find_first_of("/@%"))),
        shell_word(fmt::format("{}/{}.driver", state_folder, offer.service)), shell_word(*program));
    const auto check_of = [&](const std::string& verb) {
        checks::Check check;
        check.target = command + verb;
        check.name = *program + ' ' + verb;
        check.every = std::chrono::seconds(1);
        check.timeout = std::chrono::seconds(2);
        check.unhealthy_after = 2;
        check.is_of_driver = true;
        check.has_public_output = is_bundled_driver(policy.driver);
        return check;
    };
    checks.push_back(check_of("check"));
    policy.standby_checks.push_back(check_of("standby-check"));
    if (!policy.preference && policy.prefer_command.empty()) {
        policy.prefer_command = command + "prefer";
    }
    policy.on_active = command + "promote";
    policy.on_standby = command + "demote";
    policy.prepare_move = command + "prepare-move";
    policy.failover_after = policy.failover_after.value_or(kDriverFailsFor);
    return {};
}

Status check_driver_removal(std::string_view text, std::string_view last_valid_text) {
    const auto before = parse_toml(last_valid_text, "");
    if (!before || !before->contains("driver")) {
        return {};
    }
    const auto table = parse_toml(text, "");
    if (!table || table->contains("driver") || table->contains("standby")) {
        return {};
    }
    return Error{ErrorCode::BadInput,
                 "without driver, the standbys would stop. Write standby = \"hot\" with hooks, or "
                 "standby = \"cold\""};
}

}  // namespace memberd::services

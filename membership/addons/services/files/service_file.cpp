#include "membership/addons/services/files/service_file.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <limits>
#include <optional>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/service.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/addons/services/check_helper.hpp"
#include "membership/addons/services/files/driver.hpp"
#include "membership/addons/services/files/failover_mistakes.hpp"
#include "membership/addons/services/files/offer.hpp"
#include "membership/config/duration.hpp"
#include "membership/config/toml_file.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::services {
namespace {

namespace fs = std::filesystem;
using checks::Check;

constexpr std::size_t kChecksMax = CheckHelper::kChecksMax;
constexpr std::size_t kFileBytesMax = std::size_t{64} << 10U;
constexpr std::size_t kGrpcServiceMax = 120;
// The only lasting folder that the sandbox of the checks can write to.
constexpr const char* kDriverStateFolder = "/var/lib/memberd";
// The packaged agent's service files, and its copies of their last valid versions.
constexpr const char* kPackagedFolder = "/etc/memberd/services";
constexpr const char* kPackagedCopies = "/var/lib/memberd/right-service-files/";

constexpr std::array<std::string_view, 4> kKinds{"tcp", "http", "grpc", "command"};
// A tag with one of these names is probably a setting that slipped below [tags]. `port` and
// `weight` are plausible tags.
constexpr std::array<std::string_view, 6> kNoTags{"check", "checks",    "pid_file",
                                                  "fence", "on_active", "on_standby"};

// As systemctl reads it: "nginx" is nginx.service, and "php8.2-fpm" is php8.2-fpm.service.
std::string full_unit_name(const std::string& name) {
    constexpr std::array<std::string_view, 11> kTypes{".service",   ".socket", ".device", ".mount",
                                                      ".automount", ".swap",   ".target", ".path",
                                                      ".timer",     ".slice",  ".scope"};
    const bool has_type =
        std::ranges::any_of(kTypes, [&name](const auto type) { return name.ends_with(type); });
    return has_type ? name : name + ".service";
}

class ServiceFileReader {
  public:
    // `text` is that of the file, if there is one.
    explicit ServiceFileReader(const std::string& file, std::string_view text = "")
        : toml_(file),
          is_registration_(text.starts_with(CheckHelper::kRegistered)) {}

    Result<ServiceFile> read(const toml::table& table) {
        for (const auto& [key, value] : table) {
            if (!setting(setting_name(key), key, value)) {
                toml_.fail(key.source(), fmt::format("unknown setting \"{}\"", key.str()));
            }
            check_offer(value);
        }
        if (!toml_.error()) {
            check_whole(table);
        }
        if (toml_.error()) {
            return *toml_.error();
        }
        return std::move(file_);
    }

    // A table, or a string that stands for a command.
    Check check(const toml::key& key, const toml::node& value, Duration every) {
        Check result;
        result.every = every;
        if (value.is_string()) {
            result.target = toml_.text(key, value);
            return result;
        }
        const toml::table* const table = value.as_table();
        if (table == nullptr) {
            toml_.fail(value.source(),
                       "a check must be a table such as {tcp = 5432}, or a command");
            return result;
        }
        int kinds = 0;
        for (const auto& [name, setting] : *table) {
            kinds += check_setting(setting_name(name), name, setting, result) ? 1 : 0;
        }
        if (kinds != 1) {
            toml_.fail(value.source(), "a check needs one of tcp, http, grpc and command");
        }
        const bool is_about_http = result.status != 0 || !result.text.empty() ||
                                   result.warning != 0 || !result.follows_redirects ||
                                   result.accepts_any_certificate;
        if (is_about_http && result.kind != Check::Kind::Http) {
            toml_.fail(value.source(),
                       "status, text, warning, redirects and any_certificate belong to a check of "
                       "http");
        }
        return result;
    }

    [[nodiscard]] const std::optional<Error>& error() const { return toml_.error(); }

  private:
    // Returns false if there is no such setting.
    bool setting(const std::string& name, const toml::key& key, const toml::node& value) {
        ServiceInstance& offer = file_.offer;
        if (name == "service") {
            offer.service = toml_.text(key, value);
        } else if (name == "port") {
            offer.port = port(key, value);
        } else if (name == "address") {
            file_.address = parse_ip(toml_.text(key, value), 1);
            if (!file_.address || file_.address->is_wildcard()) {
                toml_.fail(value.source(),
                           "address must be an IP address without a port, such as \"192.0.2.7\"");
            }
        } else if (name == "unit") {
            units(key, value);
        } else if (name == "pid_file") {
            file_.pid_file = toml_.text(key, value);
            if (!file_.pid_file.starts_with('/')) {
                toml_.fail(value.source(), "pid_file must be a whole path, which begins with /");
            }
        } else if (name == "weight") {
            offer.weight_milli = to_milli(toml_.number(key, value));
        } else if (name == "hold") {
            offer.hold_ms = to_milli(seconds(duration(key, value, Duration::zero())));
        } else if (name == "tags") {
            tags(key, value);
        } else if (name == "check" || name == "checks") {
            all_checks(key, value, file_.checks);
        } else {
            return failover_setting(name, key, value);
        }
        return true;
    }

    bool failover_setting(const std::string& name, const toml::key& key, const toml::node& value) {
        FailoverPolicy& policy = file_.policy;
        if (name == "active") {
            policy.active = times(key, value);
        } else if (name == "vip") {
            policy.vips = value.is_array() ? toml_.texts(key, value, "addresses")
                                           : std::vector{toml_.text(key, value)};
            std::erase(policy.vips, "");
        } else if (name == "prefer" && value.is_string()) {
            policy.prefer_command = toml_.text(key, value);
            if (!policy.prefer_command.empty() &&
                policy.prefer_command.find_first_not_of("-0123456789") == std::string::npos) {
                warn("prefer is a number in quotes, so it is run as a command");
            }
        } else if (name == "prefer") {
            policy.preference = static_cast<std::int64_t>(toml_.count(key, value));
        } else if (name == "fence") {
            policy.fence = toml_.text(key, value);
        } else if (name == "takeover") {
            policy.takeover = duration(key, value, failover::kFastTakeoverDelay);
        } else if (name == "failover_after") {
            policy.failover_after = duration(key, value, kFailoverDelayMin);
        } else if (name == "failback") {
            policy.failback = duration(key, value, kFailoverDelayMin);
        } else if (name == "standby") {
            const std::string standby = toml_.text(key, value);
            policy.is_hot = standby == "hot";
            if (standby != "hot" && standby != "cold") {
                toml_.fail(value.source(), "standby must be \"hot\" or \"cold\"");
            }
        } else if (name == "standby_check") {
            all_checks(key, value, policy.standby_checks);
        } else if (name == "needs_force") {
            policy.needs_force = toml_.boolean(key, value);
        } else if (name == "stateless") {
            policy.is_stateless = toml_.boolean(key, value);
        } else if (name == "on_active") {
            policy.on_active = toml_.text(key, value);
        } else if (name == "on_standby") {
            policy.on_standby = toml_.text(key, value);
        } else if (name == "driver") {
            policy.driver = toml_.text(key, value);
        } else if (name == "follow") {
            policy.follows = toml_.boolean(key, value);
        } else {
            return false;
        }
        return true;
    }

    void warn(const std::string& sentence) {
        file_.warning += (file_.warning.empty() ? "" : "; ") + sentence;
    }

    void tags(const toml::key& key, const toml::node& value) {
        for (auto& [tag, text] : toml_.tags(key, value)) {
            file_.offer.tags.emplace_back(tag, text);
            const toml::key name(tag);
            if (!is_registration_ && ServiceFileReader("").setting(setting_name(name), name,
                                                                   toml::value<std::string>())) {
                warn(misplaced_setting(tag));
                if (std::ranges::contains(kNoTags, setting_name(name))) {
                    file_.flaw = fmt::format("{} stands below [tags], so it is only a tag", tag);
                }
            }
        }
    }

    // Reads one unit or a list. The first .service among them is the program that is registered.
    void units(const toml::key& key, const toml::node& value) {
        std::vector<std::string>& all = file_.policy.units;
        all = value.is_array() ? toml_.texts(key, value, "names of units")
                               : std::vector{toml_.text(key, value)};
        std::ranges::transform(all, all.begin(), full_unit_name);
        const auto program = std::ranges::find_if(
            all, [](const std::string& unit) { return unit.ends_with(".service"); });
        file_.unit = program != all.end() ? *program : all.empty() ? "" : all.front();
    }

    void all_checks(const toml::key& key, const toml::node& value, std::vector<Check>& checks) {
        const toml::array* const list = value.as_array();
        if (list == nullptr) {
            checks.push_back(check(key, value, Check().every));
            return;
        }
        for (const toml::node& entry : *list) {
            checks.push_back(check(key, entry, Check().every));
        }
        if (list->size() > kChecksMax) {
            toml_.fail(value.source(), fmt::format("a service has at most {} checks, not {}",
                                                   kChecksMax, list->size()));
        }
    }

    // Returns true if the setting says what kind of check it is.
    bool check_setting(const std::string& name,
                       const toml::key& key,
                       const toml::node& value,
                       Check& check) {
        if (name == "every") {
            check.every = duration(key, value, kCheckIntervalMin);
        } else if (name == "timeout") {
            check.timeout = duration(key, value, kCheckIntervalMin);
        } else if (name == "text") {
            check.text = toml_.text(key, value);
        } else if (name == "status") {
            check.status = status(key, value);
        } else if (name == "warning") {
            check.warning = status(key, value);
        } else if (name == "redirects") {
            check.follows_redirects = toml_.boolean(key, value);
        } else if (name == "any_certificate") {
            check.accepts_any_certificate = toml_.boolean(key, value);
        } else if (name == "unhealthy_after") {
            check.unhealthy_after = times(key, value);
        } else if (name == "healthy_after") {
            check.healthy_after = times(key, value);
        } else if (name == "tcp") {
            check.kind = Check::Kind::Tcp;
            check.target = address(key, value);
            return true;
        } else if (name == "http") {
            check.kind = Check::Kind::Http;
            check.target = url(key, value);
            return true;
        } else if (name == "grpc") {
            check.kind = Check::Kind::Grpc;
            grpc_target(key, value, check);
            return true;
        } else if (name == "command") {
            check.kind = Check::Kind::Command;
            check.target = toml_.text(key, value);
            return true;
        } else if (name == "reported" && is_registration_) {
            check.kind = Check::Kind::Reported;
            check.every = std::chrono::hours(24);  // Clients report the result; nothing is polled.
            return true;
        } else {
            toml_.fail(key.source(), fmt::format("unknown setting \"{}\" of a check", key.str()));
        }
        return false;
    }

    // HOST:PORT, or only a port of this machine.
    std::string address(const toml::key& key, const toml::node& value) {
        if (value.is_integer()) {
            return fmt::format("localhost:{}", port(key, value));
        }
        std::string text = toml_.text(key, value);
        const auto parts = split_host_port(text);
        if (!parts || parts->host.empty() || parts->port == 0) {
            toml_.fail(
                value.source(),
                fmt::format("{} must be a port without quotes, or \"HOST:PORT\"", key.str()));
        }
        return text;
    }

    std::string url(const toml::key& key, const toml::node& value) {
        std::string text = toml_.text(key, value);
        if (!text.starts_with("http://") && !text.starts_with("https://")) {
            toml_.fail(value.source(),
                       fmt::format("{} must be a URL such as \"http://127.0.0.1:8080/health\"",
                                   key.str()));
        }
        return text;
    }

    void grpc_target(const toml::key& key, const toml::node& value, Check& check) {
        const auto text = value.value<std::string>();
        const std::size_t slash = text ? text->find('/') : std::string::npos;
        if (slash == std::string::npos) {
            check.target = address(key, value);
            return;
        }
        check.grpc_service = text->substr(slash + 1);
        const toml::value<std::string> server(text->substr(0, slash));
        check.target = address(key, server);
        if (check.grpc_service.size() > kGrpcServiceMax) {
            toml_.fail(value.source(), "the name of the gRPC service is too long");
        }
    }

    std::uint16_t port(const toml::key& key, const toml::node& value) {
        return static_cast<std::uint16_t>(toml_.count(key, value, 1, 65535));
    }

    std::uint16_t status(const toml::key& key, const toml::node& value) {
        return static_cast<std::uint16_t>(toml_.count(key, value, 100, 599));
    }

    std::uint32_t times(const toml::key& key, const toml::node& value) {
        constexpr std::uint64_t kTimesMax = std::numeric_limits<std::uint32_t>::max();
        return static_cast<std::uint32_t>(std::min(toml_.count(key, value), kTimesMax));
    }

    Duration duration(const toml::key& key, const toml::node& value, Duration min) {
        const auto text = value.value_exact<std::string>();
        const auto result = text ? parse_duration(*text) : std::nullopt;
        if (!result || *result < min) {
            const std::string least =
                min >= std::chrono::seconds(1)
                    ? fmt::format(", at least \"{}s\"", min / std::chrono::seconds(1))
                : min > Duration::zero() ? ", at least \"100ms\""
                                         : "";
            toml_.fail(value.source(),
                       fmt::format("{} must be a time such as \"500ms\", \"5s\" or \"10m\"{}",
                                   key.str(), least));
        }
        return result.value_or(min);
    }

    // Runs after each setting, so that the error names the right line.
    void check_offer(const toml::node& value) {
        ServiceInstance offer = file_.offer;
        offer.service = offer.service.empty() ? "not-known-yet" : offer.service;
        if (const Status good = services::check_offer(offer); !good) {
            toml_.fail(value.source(), good.error().text);
        }
    }

    void check_whole(const toml::table& table) {
        file_.policy.is_address_only = file_.policy.active > 0 && file_.policy.units.empty();
        file_.policy.is_hot =
            table.contains("standby") ? file_.policy.is_hot : !file_.policy.driver.empty();
        if (const std::string mistake = mistake_in_failover(file_); !mistake.empty()) {
            toml_.fail(table.source(), mistake);
        } else if (const Status added =
                       add_driver(file_.offer, kDriverStateFolder, file_.policy, file_.checks);
                   !added) {
            toml_.fail(table.source(), added.error().text);
        }
        if (file_.policy.is_address_only && file_.policy.standby_checks.empty()) {
            file_.policy.standby_checks = file_.checks;
        }
        for (const Check& one : file_.checks) {
            if (one.kind == Check::Kind::Command &&
                one.target.find_first_not_of(" \t\n") == std::string::npos) {
                file_.flaw = "a check has an empty command, so it always passes";
                warn(file_.flaw);
            }
        }
        if (file_.address) {
            file_.address->port = file_.offer.port;
        }
        if (file_.offer.service.empty()) {
            toml_.fail(table.source(), "the setting \"service\" is missing");
        } else if (!file_.unit.empty() && !file_.pid_file.empty()) {
            toml_.fail(table.source(), "unit and pid_file exclude each other");
        } else if (file_.address &&
                   (file_.offer.port == 0 || !file_.unit.empty() || !file_.pid_file.empty())) {
            toml_.fail(table.source(),
                       "address needs a port, and checks instead of unit and pid_file");
        } else if (file_.unit.empty() && file_.pid_file.empty() && file_.checks.empty() &&
                   !file_.policy.is_address_only) {
            toml_.fail(table.source(),
                       "nothing says whether the program runs: name its unit or pid_file, or a "
                       "check");
        }
    }

    TomlReader toml_;
    bool is_registration_;  // of a client made for Consul
    ServiceFile file_;
};

}  // namespace

Result<ServiceFile> load_service_file(const std::string& path) {
    const Result<std::string> text = read_file(path, kFileBytesMax);
    if (!text) {
        return Error{text.error().code,
                     text.error().code == ErrorCode::TooLarge
                         ? fmt::format("{} has more than {} bytes", path, kFileBytesMax)
                         : fmt::format("{} can't be read: {}", path, text.error().text)};
    }
    Result<ServiceFile> file = parse_service_file(*text, path);
    if (file && file->policy.active > 0 && fs::path(path).parent_path() == kPackagedFolder) {
        const Status kept = check_driver_removal(*text, text_of_file(kPackagedCopies + file->name));
        if (!kept) {
            return Error{kept.error().code, fmt::format("{}: {}", path, kept.error().text)};
        }
    }
    return file;
}

Result<ServiceFile> parse_service_file(std::string_view text, const std::string& file) {
    const auto table = parse_toml(text, file);
    if (!table) {
        return table.error();
    }
    auto result = ServiceFileReader(file, text).read(*table);
    if (result) {
        result->name = fs::path(file).filename().string();
    }
    return result;
}

ServiceFolder read_service_folder(const std::string& folder) {
    ServiceFolder result;
    std::vector<fs::path> paths;
    std::error_code error;
    for (fs::directory_iterator entry(folder, error), end; !error && entry != end;
         entry.increment(error)) {
        const std::string name = entry->path().filename().string();
        if (name.starts_with('.')) {
            continue;
        }
        if (name.ends_with(".toml")) {
            paths.push_back(entry->path());
        } else {
            result.ignored.push_back(name);
        }
    }
    if (error && error != std::errc::no_such_file_or_directory) {
        result.unreadable =
            Error{ErrorCode::System, fmt::format("{} can't be read: {}", folder, error.message())};
    }
    std::ranges::sort(paths);
    std::ranges::sort(result.ignored);
    for (const fs::path& path : paths) {
        if (auto file = load_service_file(path.string())) {
            result.files.push_back(*std::move(file));
        } else {
            result.wrong.emplace_back(path.filename().string(), file.error());
        }
    }
    refuse_shared_units(result, [](const ServiceFile& file) { return file.policy.units; });
    return result;
}

Status ServiceFolder::check() const {
    if (unreadable) {
        return *unreadable;
    }
    if (!wrong.empty()) {
        return wrong.front().second;
    }
    if (files.size() > kServiceInstancesMax) {
        return Error{ErrorCode::TooLarge,
                     fmt::format("a machine offers at most {} instances of services, not {}",
                                 kServiceInstancesMax, files.size())};
    }
    std::vector<ServiceInstance> offers;
    for (const ServiceFile& file : files) {
        offers.push_back(file.offer);
    }
    if (!have_room(offers)) {
        return Error{
            ErrorCode::TooLarge,
            fmt::format(
                "the services of a machine have at most {} bytes of names and tags together",
                kMemberServicesBytesMax)};
    }
    return {};
}

Result<Check> parse_check(const std::string& text, Duration every) {
    Check command;
    command.target = text;
    command.every = every;
    // In the shell, { begins a group of commands. That is never TOML.
    if (text.find_first_not_of(' ') == std::string::npos ||
        text[text.find_first_not_of(' ')] != '{') {
        return command;
    }
    const auto table = parse_toml("check = " + text, "--check");
    if (!table) {
        const std::string word = text.substr(std::min(text.find_first_not_of(" {"), text.size()));
        const bool is_meant = std::ranges::any_of(kKinds, [&word](auto kind) {
            return word.starts_with(kind) && word.find('=') < kind.size() + 2;
        });
        return is_meant ? Result<Check>(table.error()) : command;
    }
    ServiceFileReader reader("--check");
    const auto first = table->begin();  // The iterator owns the pair that it points to.
    Check check = reader.check(first->first, first->second, every);
    return reader.error() ? Result<Check>(*reader.error()) : check;
}

}  // namespace memberd::services

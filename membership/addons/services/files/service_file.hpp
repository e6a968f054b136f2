// A service file tells the cluster about a program that doesn't know memberd, such as PostgreSQL.
//
//     service = "db"
//     port = 5432
//     unit = "postgresql@15-main.service"
//     check = {command = "/usr/bin/pg_isready"}
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/members/service_instance.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/services/checks/check.hpp"
#include "membership/addons/services/files/failover_policy.hpp"
#include "membership/config/own_services.hpp"

namespace memberd::services {

struct ServiceFile {
    std::string name;  // of the file, without its folder
    ServiceInstance offer;
    std::optional<Endpoint> address;  // set if the program runs on another machine
    std::string unit;                 // the systemd unit that runs the program. Empty: none
    std::string pid_file;             // has the program's process id. Empty: there is none
    std::vector<checks::Check> checks;
    FailoverPolicy policy;
    std::string warning;  // what the operator should change, although the file applies
    std::string flaw;     // a warning that is certainly a mistake, so the status reports it

    friend bool operator==(const ServiceFile&, const ServiceFile&) = default;
};

// The error names `file` and the line.
Result<ServiceFile> parse_service_file(std::string_view text, const std::string& file);

Result<ServiceFile> load_service_file(const std::string& path);

// A folder's .toml files, sorted by name; none if the folder is missing. An invalid file doesn't
// keep the other files from loading.
struct ServiceFolder {
    std::vector<ServiceFile> files;
    std::vector<std::pair<std::string, Error>> wrong;  // by the name of the file
    std::vector<std::string> ignored;                  // names that don't end in .toml
    std::optional<Error> unreadable;                   // the folder's error; `files` may be partial

    // Fails if the folder is unreadable, a file is invalid, or a member's limits are exceeded.
    [[nodiscard]] Status check() const;
};

ServiceFolder read_service_folder(const std::string& folder);

// What follows `--check`: a table such as {tcp = 5432}, or a shell command.
Result<checks::Check> parse_check(const std::string& text, Duration every);

}  // namespace memberd::services

// A health check, as users write it in service files and after `memberctl run --check`.
//
//     {tcp = 5432}
//     {http = "http://127.0.0.1:8008/health", status = 200, text = "ok"}
//     {grpc = "127.0.0.1:50051/shop.Orders"}
//     {command = "/usr/bin/pg_isready"}
//
// Each can also have `every`, `timeout`, `unhealthy_after` and `healthy_after`.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "detector/base/time.hpp"

namespace memberd::checks {

struct Check {
    enum class Kind : std::uint8_t {
        Tcp,       // connects to HOST:PORT
        Http,      // asks for a URL
        Grpc,      // asks HOST:PORT for the health of a service, as grpc.health.v1 says
        Command,   // runs a shell command
        Reported,  // never runs: a client made for Consul tells the agent its result
    };

    Kind kind = Kind::Command;
    std::string target;         // the address, URL or command
    std::string grpc_service;   // empty: the whole server
    std::string text;           // the HTTP response must contain this text
    std::uint16_t status = 0;   // the required HTTP status; 0: any from 200 to 299
    std::uint16_t warning = 0;  // an answer to HTTP with this status passes too, with a warning
    bool follows_redirects = true;
    bool accepts_any_certificate = false;
    Duration every = std::chrono::seconds(5);
    Duration timeout{};                 // 0: as `every`, but at least 1 s and at most 10 s
    std::uint32_t unhealthy_after = 3;  // failures in a row
    std::uint32_t healthy_after = 1;    // successes in a row
    std::string name = {};              // for display; empty: the target
    bool is_of_driver = false;
    bool has_public_output = false;
    bool is_one_timeout_enough = false;  // It counts as `unhealthy_after` failures.

    friend bool operator==(const Check&, const Check&) = default;
};

// Whether both checks test the same thing, whatever their timing.
inline bool has_same_target(const Check& a, const Check& b) {
    return a.kind == b.kind && a.target == b.target && a.grpc_service == b.grpc_service &&
           a.text == b.text && a.status == b.status;
}

// The check's name in messages, such as "tcp 127.0.0.1:5432".
std::string name_of(const Check& check);

struct Finding {
    bool has_passed = false;
    // Why the check has failed, or its warning: "OUTCOME" or "OUTCOME: DETAIL". Only DETAIL may
    // quote the check or its output, so that OUTCOME can be published without leaking a password.
    std::string reason;
    // The command can't be run or says that it can't tell, or a rate limiter has refused the
    // request. This counts only for a driver's check, and for one that a library has registered.
    bool is_in_doubt = false;
};

// The reason of a finding without its detail, such as "exit code 1".
std::string outcome_in(const std::string& reason);

// The part of a reason that other users and machines may see. A check's output may hold a password,
// so that is only the outcome. But Consul's clients expect the output everywhere, and memberd's own
// driver prints no secret.
inline std::string public_reason(const Check& check, const std::string& reason) {
    return check.has_public_output ? reason : outcome_in(reason);
}

// What an HTTP response says, for the reason of a finding: its first line, or the title of an HTML
// page. May be empty.
std::string summary_of_body(std::string_view body);

// Whether a driver's check can't tell if its program serves, or is missing; see docs/DRIVERS.md.
bool is_inconclusive(const Check& check, const Finding& finding);

// The result of a command check, from its status of waitpid() and its output.
Finding finding_of_command(int status, const std::string& output = "");

}  // namespace memberd::checks

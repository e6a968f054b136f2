#include "membership/addons/services/checks/offered_checks.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/wire/endpoint.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd::services {
namespace {

constexpr Duration kEvery = std::chrono::seconds(2);
// A check waits in the same queue as the requests. A shorter timeout takes a busy process for a
// hung one, and a longer one leaves a hung process its keys for longer.
constexpr Duration kOfferedTimeout = std::chrono::seconds(9);
constexpr Duration kRetry = std::chrono::milliseconds(100);

// Checks go only to this machine. Otherwise a program could name any address, and make this more
// privileged process connect to it.
std::string address_here(const std::string& given) {
    const auto address = parse_endpoint(given);
    const bool is_here = address && (address->is_loopback() || is_own_address(*address));
    return is_here ? given : fmt::format("localhost:{}", address ? address->port : 0);
}

}  // namespace

checks::Check check_of(const Document& entry) {
    const std::string address = address_here(text_at(entry, "address"));
    const std::string wanted = text_at(entry, "check");
    checks::Check check;
    check.every = kEvery;
    check.timeout = kOfferedTimeout;
    check.is_one_timeout_enough = true;
    check.follows_redirects = false;  // A redirect could lead to another program.
    check.kind = wanted == "tcp"    ? checks::Check::Kind::Tcp
                 : wanted == "grpc" ? checks::Check::Kind::Grpc
                                    : checks::Check::Kind::Http;
    check.target = check.kind == checks::Check::Kind::Http ? "http://" + address + wanted : address;
    return check;
}

std::vector<int> OfferedChecks::descriptors() const {
    return {requests_.stream.fd(), network_.descriptor()};
}

Instant OfferedChecks::wake_at() const {
    Instant next = std::min(network_.wake_at(), retry_at_);
    for (const auto& [id, checked] : all_) {
        next = std::min(next, checked.schedule.wake_at());
    }
    return next;
}

void OfferedChecks::work(Instant now) {
    if (requests_.run_once()) {
        must_ask_ = true;
        told_files_ = Document();
    }
    if (const auto reply = requests_.next_reply()) {
        const Document document = parse_json(*reply);
        if (const Document* const wanted = value_of(document, "checks"); wanted != nullptr) {
            take_over(now, *wanted);
        }
    }
    run_checks(now);
    if (requests_.is_ready()) {
        send_next();
    }
    const LocalStream& stream = requests_.stream;
    retry_at_ = stream.fd() < 0 || stream.has_unsent() ? now + kRetry : kNever;
}

void OfferedChecks::take_over(Instant now, const Document& wanted) {
    std::erase_if(all_, [&](const auto& known) {
        const bool is_over = !std::ranges::contains(wanted, known.second.entry);
        if (is_over) {
            network_.forget(known.first);
        }
        return is_over;
    });
    for (const Document& entry : wanted) {
        if (std::ranges::none_of(all_,
                                 [&](const auto& known) { return known.second.entry == entry; })) {
            const std::size_t id = next_id_++;
            const auto added = all_.emplace(
                id, Checked{entry, checks::CheckSchedule(check_of(entry), id), std::nullopt});
            added.first->second.schedule.begin(now);
        }
    }
}

void OfferedChecks::run_checks(Instant now) {
    for (auto& [id, checked] : all_) {
        if (checked.schedule.start_if_due(now)) {
            network_.start(id, checked.schedule.check());
        }
        if (checked.schedule.time_out_if_late(now)) {
            network_.stop(id);
        }
    }
    network_.work(now);
    while (const auto ended = network_.next_ended()) {
        const auto found = all_.find(ended->id);
        if (found == all_.end()) {
            continue;
        }
        // A rate limiter's refusal says nothing about the program behind it, so the previous
        // verdict stays, with its reason. Status 503 is a failure: programs send it on purpose.
        checks::CheckSchedule& schedule = found->second.schedule;
        found->second.refusal.clear();
        if (ended->finding.is_in_doubt) {
            found->second.refusal = checks::outcome_in(ended->finding.reason);
            schedule.ended_in_doubt(now, schedule.announced_reason());
        } else {
            schedule.ended(now, ended->finding);
        }
    }
}

void OfferedChecks::send_next() {
    const auto send = [this](const Document& request) { requests_.send(json_line(request)); };
    if (std::exchange(must_ask_, false)) {
        send(Document{{"op", "checks"}});
        return;
    }
    if (told_files_ != files_) {
        told_files_ = files_;
        Document request = files_;
        request["op"] = "files";
        send(request);
        return;
    }
    for (auto& [id, checked] : all_) {
        const checks::CheckSchedule& schedule = checked.schedule;
        if (std::exchange(checked.told_refusal, checked.refusal) != checked.refusal) {
            // A refusal is no result, and a `checked` without a problem is a passed check.
            send(Document{{"op", "rate_limited"},
                          {"service", checked.entry["service"]},
                          {"number", checked.entry["number"]},
                          {"refusal", checked.refusal}});
            return;
        }
        if (!schedule.is_well() && !schedule.is_sick()) {
            continue;  // Report nothing until the check has passed, or failed often enough.
        }
        const std::string problem = schedule.is_well() ? "" : schedule.announced_reason();
        if (checked.told != problem) {
            checked.told = problem;
            send(Document{{"op", "checked"},
                          {"service", checked.entry["service"]},
                          {"number", checked.entry["number"]},
                          {"timed_out", schedule.is_sick() && schedule.has_timed_out()},
                          {"problem", problem}});
            return;
        }
    }
}

}  // namespace memberd::services

#include "membership/addons/services/registry/instance_status.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "gossip/wire/service.hpp"
#include "membership/instance.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/own_addresses.hpp"

namespace memberd {
namespace {

// A text of this size on why an instance fails fits into its record even beside the longest tags.
constexpr std::size_t kProblemBytesMax = 160;

const std::vector<Endpoint>& addresses_of(const InstanceStatus& status) {
    if (!status.lacks_address()) {
        return status.listens;
    }
    return status.seen && !status.seen->empty() ? *status.seen : status.pod;
}

std::string starting_text(std::uint16_t port) {
    return fmt::format("{}: nothing listens on port {} yet", wording_of(ReasonCode::Starting),
                       port);
}

// Cleans and truncates an instance's status texts: peers accept only plain text of a limited size.
void fit_texts(ServiceInstance& instance) {
    instance.problem = wire::plain_text(instance.problem, kProblemBytesMax);
    std::string& reason = instance.reason;
    reason = wire::plain_text(reason, kServiceInstanceBytesMax);
    while (!reason.empty() && !is_valid(instance)) {
        reason = wire::plain_text(reason, reason.size() - 1);
    }
}

}  // namespace

void RequestedState::set(ServiceState state, std::string reason, Instant ends) {
    if (state == ServiceState::Draining) {
        draining_ = Condition{std::move(reason), Deadline(ends)};
    } else if (state == ServiceState::Unhealthy) {
        unhealthy_ = Condition{std::move(reason), Deadline(ends)};
    } else {
        *this = {};
    }
}

bool RequestedState::expire(Instant now) {
    bool is_changed = false;
    for (std::optional<Condition>* fact : {&draining_, &unhealthy_}) {
        if (*fact && now >= (*fact)->ends.at()) {
            fact->reset();
            is_changed = true;
        }
    }
    return is_changed;
}

void RequestedState::clock_was_set(const Moment& now) {
    for (std::optional<Condition>* fact : {&draining_, &unhealthy_}) {
        if (*fact) {
            (*fact)->ends.clock_was_set(now);
        }
    }
}

Instant RequestedState::next_deadline() const {
    return std::min(draining_ ? draining_->ends.at() : kNever,
                    unhealthy_ ? unhealthy_->ends.at() : kNever);
}

const std::string* RequestedState::draining() const {
    return draining_ ? &draining_->reason : nullptr;
}

const std::string* RequestedState::unhealthy() const {
    return unhealthy_ ? &unhealthy_->reason : nullptr;
}

Document RequestedState::saved(const Moment& now) const {
    Document saved = Document::object();
    for (const auto& [key, fact] :
         {std::pair("draining", &draining_), {"unhealthy", &unhealthy_}}) {
        if (!*fact) {
            continue;
        }
        const Deadline& ends = (*fact)->ends;
        saved[key] =
            Document{{"reason", (*fact)->reason}, {"ends", ends.at().time_since_epoch().count()}};
        if (ends.at() != kNever) {
            saved[key]["ends_utc"] = unix_time(ends.utc(now)).count();
        }
    }
    return saved;
}

RequestedState RequestedState::from_saved(const Moment& now, const Document& saved) {
    RequestedState word;
    for (const auto& [key, fact] :
         {std::pair("draining", &word.draining_), {"unhealthy", &word.unhealthy_}}) {
        const Document* const said = value_of(saved, key);
        const Document* const reason = said == nullptr ? nullptr : value_of(*said, "reason");
        const Document* const ends = said == nullptr ? nullptr : value_of(*said, "ends");
        const Document* const utc = said == nullptr ? nullptr : value_of(*said, "ends_utc");
        if (reason == nullptr || !reason->is_string() || ends == nullptr ||
            !ends->is_number_integer()) {
            continue;
        }
        const bool has_utc = utc != nullptr && utc->is_number_integer();
        *fact = Condition{
            reason->get<std::string>(),
            Deadline(now, Instant(Duration(ends->get<std::int64_t>())),
                     has_utc ? std::optional(from_unix_time(Duration(utc->get<std::int64_t>())))
                             : std::nullopt)};
    }
    return word;
}

std::string InstanceStatus::hang_reason() const {
    if (stopped_pid != 0) {
        return fmt::format("its process {} is stopped", stopped_pid);
    }
    return check.has_timed_out ? wording_of(ReasonCode::CheckFails) + check.outcome()
                               : reported_hang;
}

bool InstanceStatus::is_check_failing() const {
    // `memberctl` runs the checks of service files and of `run`, and sets the state itself.
    const std::string* const reason = by_program.unhealthy();
    return check.is_rejected() || !reported.empty() ||
           (reason != nullptr &&
            reason_code(ReasonField::Instance, *reason) == ReasonCode::CheckFails);
}

bool InstanceStatus::lacks_address() const {
    const auto is_wildcard = [](const Endpoint& address) { return address.is_wildcard(); };
    return listens.empty() || (!pod.empty() && std::ranges::any_of(listens, is_wildcard));
}

const Endpoint* reachable_address(const std::vector<Endpoint>& listens, const Endpoint& member) {
    const auto is_of_member = [&member](const Endpoint& address) {
        return address.is_wildcard() || address.ip == member.ip;
    };
    if (listens.empty() || std::ranges::any_of(listens, is_of_member)) {
        return &member;
    }
    // A loopback listener counts as reachable only if the member advertises loopback too: the whole
    // cluster is then on this machine.
    const auto found = std::ranges::find_if(listens, [&member](const Endpoint& address) {
        return member.is_loopback() || !(address.is_loopback() || is_only_for_guests(address));
    });
    return found == listens.end() ? nullptr : &*found;
}

std::string address_problem(const InstanceStatus& status,
                            std::uint16_t port,
                            const Endpoint& member) {
    if (status.is_starting()) {
        return starting_text(port);
    }
    if (status.is_silent()) {
        return fmt::format("{} on port {} any more", wording_of(ReasonCode::PortClosed), port);
    }
    if (reachable_address(addresses_of(status), member) != nullptr) {
        return "";
    }
    const std::vector<Endpoint>& listens = addresses_of(status);
    const auto for_guests = std::ranges::find_if(
        listens, [](const Endpoint& address) { return is_only_for_guests(address); });
    if (for_guests != listens.end()) {
        return fmt::format("{} on {}, where only containers of its machine reach it",
                           wording_of(ReasonCode::ListensLocally), ip_text(*for_guests));
    }
    const bool has_ipv4 =
        std::ranges::any_of(listens, [](const Endpoint& address) { return address.is_ipv4(); });
    return wording_of(ReasonCode::ListensLocally) + (has_ipv4 || !member.is_ipv4()
                                                         ? " on localhost"
                                                         : " on IPv6, where others can't reach it");
}

bool differs_on_purpose(const ServiceInstance& instance) {
    return std::ranges::any_of(instance.tags, [](const auto& tag) {
        return tag.first == "complaints" && tag.second == "off";
    });
}

bool may_be_ejected(const SharedView& view,
                    std::string_view member,
                    const ServiceInstance& instance,
                    bool is_ejected) {
    constexpr std::size_t kPart = 5;
    const std::string own = instance_name(member, instance);
    std::size_t all = 0;
    std::size_t others = 0;  // ejected instances that take precedence over this one
    for (const auto& [name, info] : view.members()) {
        for (const ServiceInstance& other : info.services) {
            if (other.service != instance.service || other.state == ServiceState::Ended ||
                !info.is_on_ring()) {
                continue;
            }
            if (differs_on_purpose(other)) {
                return false;
            }
            const std::string other_name = instance_name(name, other);
            const bool is_other_ejected =
                reason_code(ReasonField::Instance, other.reason) == ReasonCode::Outlier ||
                reason_code(ReasonField::Instance, other.problem) == ReasonCode::Outlier;
            ++all;
            others +=
                is_other_ejected && (is_ejected ? other_name < own : other_name != own) ? 1 : 0;
        }
    }
    return others < std::max<std::size_t>(1, all / kPart);
}

bool has_serving_sibling(const SharedView& view,
                         std::string_view member,
                         const ServiceInstance& instance) {
    for (const auto& [name, info] : view.members()) {
        for (const ServiceInstance& other : info.services) {
            if (other.service == instance.service && other.state == ServiceState::Ready &&
                other.request_weight() > 0 && (name != member || other.number != instance.number) &&
                reason_code(ReasonField::Instance, other.reason) != ReasonCode::Starting) {
                return true;
            }
        }
    }
    return false;
}

ServiceInstance shown_instance(ServiceInstance offered,
                               const InstanceStatus& status,
                               const Endpoint& member) {
    const RequestedState& program = status.by_program;
    const RequestedState& by_operator = status.by_operator;
    const std::string* draining =
        by_operator.draining() != nullptr ? by_operator.draining() : program.draining();
    std::optional<std::string> unhealthy;
    if (std::string wrong = address_problem(status, offered.port, member); !wrong.empty()) {
        unhealthy = std::move(wrong);
    } else if (status.check.is_awaited()) {
        unhealthy =
            fmt::format("{}: its check hasn't passed yet", wording_of(ReasonCode::Starting));
    }
    if (const Endpoint* const address = reachable_address(addresses_of(status), member);
        address == nullptr) {
        offered.port = 0;
    } else if (address != &member) {
        offered.host = ip_text(*address);
    }
    if (const std::string problem = status.check.problem ? status.check.outcome() : status.reported;
        !problem.empty() && !status.check.has_timed_out) {
        unhealthy = wording_of(ReasonCode::CheckFails) + problem;
    }
    const std::string hang = status.hang_reason();
    if (status.stopped_pid != 0 ||
        (!hang.empty() && !unhealthy && (status.hang.has_lost_requests || draining != nullptr))) {
        unhealthy = hang;
    }
    // The keys return with the state, not at the next judgement.
    if ((status.key_loss.has_lost_keys && (status.is_check_failing() || status.is_stopping)) ||
        status.hang.has_lost_keys) {
        offered.weight_milli = 0;
    }
    if (!status.complaints.empty() && status.do_outlier_reports_count && !unhealthy) {
        unhealthy = status.complaints;
    }
    for (const RequestedState* word : {&by_operator, &program}) {
        if (word->unhealthy() != nullptr) {
            unhealthy = *word->unhealthy();
        }
    }
    offered.state = draining != nullptr ? ServiceState::Draining
                    : unhealthy         ? ServiceState::Unhealthy
                                        : ServiceState::Ready;
    offered.reason = draining != nullptr ? *draining : unhealthy.value_or("");
    if (draining != nullptr && unhealthy) {
        offered.problem = unhealthy->empty() ? "it is unhealthy" : *unhealthy;
    }
    if (offered.state == ServiceState::Ready) {
        offered.problem = hang.empty() ? status.complaints : hang;
        offered.reason =
            status.has_no_port && status.lacks_address() ? starting_text(offered.port) : "";
    }
    fit_texts(offered);
    return offered;
}

}  // namespace memberd

#include "membership/client/sharding/hosting_warnings.hpp"

#include <algorithm>
#include <cstdio>
#include <string>
#include <unistd.h>

#include "membership/client/subscription/port_checks.hpp"

namespace memberd {
namespace {

// Requires the core's mutex, and that the view shows the instance.
const MemberInfo& member_of_instance(const ClusterCore& core,
                                     const RegisteredInstance& registered) {
    return *registered.id.read(
        [&](const InstanceId& id) { return core.source->view().find(id.member); });
}

}  // namespace

std::string HostingWarnings::name() const {
    return registered_.id.read([](const InstanceId& id) { return id.name; });
}

std::string HostingWarnings::problem() const {
    if (registered_.process != ::getpid()) {
        return name() + " belongs to process " + std::to_string(registered_.process) +
               ", and a forked child can't hold its keys: call keep() after the fork";
    }
    const std::string text = shared_port();
    return text.empty() ? text : name() + ' ' + text;
}

std::string HostingWarnings::shared_port() const {
    const std::lock_guard lock(core_.mutex);
    const ServiceInstance* const mine = core_.shown(registered_);
    if (mine == nullptr) {
        return "";
    }
    const MemberInfo& member = member_of_instance(core_, registered_);
    const ServiceInstance* const rival = listening_port_rival(member, *mine);
    return rival == nullptr ? "" : shared_port_text(member, *rival);
}

std::string HostingWarnings::port_conflict() const {
    const std::lock_guard lock(core_.mutex);
    if (const ServiceInstance* const mine = core_.shown(registered_)) {
        const MemberInfo& member = member_of_instance(core_, registered_);
        for (const ServiceInstance* const rival : port_rivals(member, *mine)) {
            if (rival->number < mine->number || rival->weight_milli > 0) {
                return name() + ' ' + shared_port_text(member, *rival);
            }
        }
    }
    return "";
}

void HostingWarnings::report_shared_port() {
    const std::string text = shared_port();
    if (!text.empty() && !has_reported_shared_port_) {
        core_.registrar->complain(registered_, text);
    }
    has_reported_shared_port_ = !text.empty();
}

// Bypasses on_problem, because a forked child has no thread that would run the callback.
void HostingWarnings::report_hold_in_child() {
    if (warned_child_.exchange(::getpid()) != ::getpid()) {
        std::fprintf(stderr, "memberd: %s\n", problem().c_str());
    }
}

// A driven cluster may be simulated, and then has no sockets.
bool HostingWarnings::is_port_closed(const KeepOptions& options) const {
    return registered_.port != 0 && options.listens.empty() && !core_.source->is_driven() &&
           has_closed_port(registered_.port);
}

void HostingWarnings::report_closed_port(const KeepOptions& options, const Ring& ring) {
    const bool is_only_source = options.take && !options.give && options.copies == 1;
    const auto& members = ring.members();
    const bool has_heirs = std::ranges::any_of(members, [&](const auto& member) {
        return member.weight_milli > 0 && member.name != name();
    });
    if (is_only_source && has_heirs && is_port_closed(options)) {
        core_.registrar->complain(registered_,
                                  "stops with port " + std::to_string(registered_.port) +
                                      " closed, so the new owners can't fetch its state: "
                                      "call stop() before the server closes");
    }
}

}  // namespace memberd

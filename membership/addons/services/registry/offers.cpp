#include "membership/addons/services/registry/offers.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/service.hpp"

namespace memberd {
namespace {

constexpr Duration kDecideEvery = std::chrono::seconds(1);
// Ejecting an instance for all clients takes outlier reports from this many members at the same
// time, in a small and in a large cluster.
constexpr std::size_t kAccusersFew = 2;
constexpr std::size_t kAccusersMany = 3;
constexpr std::uint32_t kFewMembersMax = 16;

// The weight 0 for the instances on the rings whose keys this member withholds. On a poorly reached
// member, an instance with the only copy of its state keeps its keys: most new owners couldn't
// fetch them.
WeightCorrections withheld_weights(const AgentCore& core, const LocalServices& programs) {
    WeightCorrections weights;
    if (core.withheld.services.empty()) {
        return weights;
    }
    for (const ServiceInstance& instance : core.engine.services(core.config.name)) {
        if (core.withheld.services.contains(instance.service) &&
            (core.reach == Reach::Good || !programs.has_only_copy(instance))) {
            weights[instance_name(core.config.name, instance)] = {instance.request_weight(), 0};
        }
    }
    return weights;
}

ServiceInstance without_status_texts(ServiceInstance instance) {
    instance.reason.clear();
    instance.problem.clear();
    return instance;
}

}  // namespace

void Offers::restore(std::string_view saved, bool was_announced) {
    ServiceChanges changes;
    follow_machine(changes);
    programs.restore(core_.moment(), saved, changes, was_announced);
    offer(changes);
}

void Offers::advance() {
    ServiceChanges changes;
    follow_machine(changes);
    programs.advance(core_.now, changes);
    if (core_.now >= decide_at_) {
        decide_at_ = core_.now + kDecideEvery;
        apply_outlier_reports(changes);
    }
    programs.judge_failures(core_.now, core_.recorder.view(), changes);
    offer(changes);
}

ServiceChanges Offers::set_all(const std::string& service,
                               ServiceState state,
                               const std::string& reason,
                               Instant ends) {
    if (state == ServiceState::Ready) {
        votes_.forget(service);
        ServiceChanges healed;
        apply_outlier_reports(healed);
        offer(healed);
    }
    ServiceChanges changes;
    programs.set_all(service, state, reason, ends, changes);
    offer(changes);
    return changes;
}

void Offers::on_client_reports(const std::string& source, std::vector<std::string> problems) {
    ServiceChanges changes;
    programs.on_client_reports(source, std::move(problems), changes);
    offer(changes);
}

void Offers::on_complaint(const HeardComplaint& complaint) {
    core_.log->debug("requests from {} to {}/{} {}", complaint.from, complaint.service,
                     complaint.number,
                     complaint.lasts > Duration::zero() ? "fail" : "no longer fail");
    votes_.on_vote(core_.now, {complaint.service, complaint.number}, complaint.from,
                   complaint.lasts);
}

void Offers::apply_outlier_reports(ServiceChanges& changes) {
    const bool are_few = core_.engine.status(core_.now).alive <= kFewMembersMax;
    votes_.advance(core_.now, are_few ? kAccusersFew : kAccusersMany,
                   [this](const OutlierVotes::InstanceKey& key, bool is_ejected) {
                       const std::string name =
                           fmt::format("{}/{}/{}", core_.config.name, key.service, key.number);
                       const auto found = core_.recorder.view().find_instance(name);
                       return found.instance != nullptr &&
                              may_be_ejected(core_.recorder.view(), core_.config.name,
                                             *found.instance, is_ejected);
                   });
    programs.set_outlier_reports(
        [this](const ServiceInstance& instance) {
            return votes_.reason({instance.service, instance.number});
        },
        core_.config.do_outlier_reports_eject, changes);
}

void Offers::follow_machine(ServiceChanges& changes) {
    const std::optional<Maintenance>& maintenance = core_.saved.overrides.maintenance;
    WeightCorrections merged = withheld_weights(core_, programs);
    if (!merged.empty()) {
        merged.insert(core_.saved.corrections.begin(), core_.saved.corrections.end());
    }
    programs.set_machine(
        core_.address(), maintenance ? std::optional(text_of(*maintenance)) : std::nullopt,
        core_.gives_up_keys, merged.empty() ? core_.saved.corrections : merged, changes);
}

void Offers::log(const ServiceInstance& instance) const {
    const std::vector<ServiceInstance> before = core_.engine.services(core_.config.name);
    const auto known = std::ranges::find_if(
        before, [&](const auto& other) { return other.is_same_place(instance); });
    if (known == before.end() || known->state != instance.state) {
        core_.log->info("service {}: {}{}{}", instance_name(core_.config.name, instance),
                        to_string(instance.state), instance.reason.empty() ? "" : ", ",
                        instance.reason);
    }
}

void Offers::offer(const ServiceChanges& changes) {
    for (const ServiceInstance& instance : changes) {
        // Once this member has announced its leave or restart, or has lost its name, the gossip
        // engine refuses every change. Don't report that as the instance being too large.
        log(instance);
        handoffs_.on_instance_changed(instance);
        if (instance.state == ServiceState::Ended && instance.hold_ms == 0) {
            core_.engine.remove_service(core_.now, instance.service, instance.number, core_.out);
        } else if (!put(instance) && !core_.is_stopping && core_.failure.empty()) {
            const std::string why = fmt::format(
                "the services of a machine have at most {} bytes of names and tags together",
                kMemberServicesBytesMax);
            programs.refuse(instance, why);
            core_.log->error("service {} can't be announced: {}", instance.service, why);
            continue;
        }
        programs.accept(instance);
    }
    if (!changes.empty()) {
        core_.engine.advance(core_.now, core_.out);  // Sends the update at once.
    }
}

bool Offers::put(const ServiceInstance& instance) {
    if (core_.engine.put_service(core_.now, instance, core_.out)) {
        return true;
    }
    // This member's instances don't fit into one gossip message. First drop the weight corrections
    // that balance their rings, which matter less than tags.
    std::erase_if(core_.saved.corrections,
                  [this](const auto& entry) { return entry.first != core_.config.name; });
    const auto put_uncorrected = [this](ServiceInstance offered) {
        if (offered.weight_milli != 0 && offered.requests_milli != 0) {
            offered.weight_milli = std::exchange(offered.requests_milli, 0);
        }
        return core_.engine.put_service(core_.now, offered, core_.out);
    };
    for (const ServiceInstance& other : core_.engine.services(core_.config.name)) {
        if (other.requests_milli != 0) {
            put_uncorrected(other);
        }
    }
    if (put_uncorrected(instance)) {
        return true;
    }
    // If the instance still doesn't fit into a message, announce its state without the explanation.
    const ServiceInstance bare = without_status_texts(instance);
    if (put_uncorrected(bare)) {
        return true;
    }
    const std::vector<ServiceInstance> others = core_.engine.services(core_.config.name);
    if (others.size() >= kServiceEntriesMax && further_bytes(bare) > kFurtherInstanceBytesMax) {
        return false;  // It is too large to be nested, however much room there is.
    }
    // The registration was accepted without counting any explanation, so those of the other
    // instances give way too, as few as necessary.
    return std::ranges::any_of(others, [&](const ServiceInstance& other) {
        const ServiceInstance shorter = without_status_texts(other);
        return shorter != other && put_uncorrected(shorter) && put_uncorrected(bare);
    });
}

}  // namespace memberd

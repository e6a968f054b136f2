#include "membership/addons/status/partition_status.hpp"

#include <map>
#include <set>

#include <fmt/format.h>

#include "membership/config/words.hpp"
#include "membership/local_api/handoff_fields.hpp"
#include "membership/local_api/items_tag.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/member/diagnosis/lost_members.hpp"
#include "membership/view/member_lookup.hpp"
#include "membership/view/vote.hpp"

namespace memberd {
namespace {

// More than other faults name, because no list of members has these addresses.
constexpr std::size_t kUnmetSeedsNamed = 16;

std::string unmet_seeds_text(const Document& seeds) {
    std::vector<std::string> addresses;
    for (const std::string& address : texts_of(at(seeds, "other_key"))) {
        addresses.push_back(address + " (refuses the encryption key)");
    }
    for (const std::string& address : texts_of(at(seeds, "silent"))) {
        addresses.push_back(address + " (silent)");
    }
    return fmt::format("{} never been in this cluster: {}.",
                       addresses.size() == 1 ? "A seed has" : "Some seeds have",
                       few_of(addresses, kUnmetSeedsNamed));
}

}  // namespace

void find_partition_faults(const StatusSources& sources, std::vector<Fault>& faults) {
    const Document& info = sources.info;
    const std::string self = text_at(info, "name");
    const Document& side = at(info, "smaller_side");
    if (const std::vector<std::string> names = texts_of(at(side, "unlisted")); !names.empty()) {
        const std::string since = text_at(side, "since");
        faults.push_back(
            {.text = fmt::format("{} may be partitioned: it lost {} {} ago, before its restart. "
                                 "Check the network to {}.",
                                 self, count_text(uint32_at(side, "lost"), "member"),
                                 age_text(since, sources.now.wall), few_of(names, kNamesInFault)),
             .next =
                 "for a member that won't come back: memberctl forget " + shell_word(names.front()),
             .members = names,
             .since = since});
    }
    if (const auto loss = announced_loss(sources.members, sources.all_members().on_ring_count());
        loss && side.is_null()) {
        faults.push_back({.text = fmt::format("{} may be partitioned: {} has lost {}.", self,
                                              loss->by, count_text(loss->count, "member")),
                          .next = fmt::format("on {}: memberctl", loss->by),
                          .members = {self}});
    }
    if (const Document& seeds = at(info, "unmet_seeds"); at(seeds, "may_be_other_half") == true) {
        faults.push_back(
            {.text =
                 unmet_seeds_text(seeds) +
                 " If they run, they form a second cluster, which owns all shard keys too. Open "
                 "the firewall, give them this cluster's keys, or remove them from the setting "
                 "join and reload.",
             .next = "on one of those machines: memberctl",
             .members = {self}});
    }
}

void note_partition_signs(const Document& info, std::vector<std::string>& notes) {
    if (const Document& side = at(info, "smaller_side");
        side.is_object() && at(side, "unlisted").empty()) {
        notes.emplace_back(
            "At least half of the members died together, as in a partition, so they won't expire. "
            "If they are gone for good, run `memberctl forget NAME...`.");
    }
    if (const Document& seeds = at(info, "unmet_seeds"); at(seeds, "may_be_other_half") == false) {
        notes.push_back(unmet_seeds_text(seeds));
    }
}

void note_pairs_of_voters(const StatusSources& sources, std::vector<std::string>& notes) {
    if (sources.silence == nullptr) {
        return;
    }
    for (const auto& [service, voters] : sources.silence->voters) {
        std::map<std::string_view, std::set<std::string>> machines;
        for (auto voter = voters.begin(); voter != voters.end() && machines.size() <= 2; ++voter) {
            machines[member_in_instance_name(*voter)].insert(*voter);
        }
        if (machines.size() != 2) {
            continue;
        }
        const auto& [first, second] = std::pair(machines.begin(), std::next(machines.begin()));
        const MemberInfo* const winner = sources.all_members().get(
            (wins_vote(first->second, second->second) ? first : second)->first);
        const auto votes = [&service](const ServiceInstance& instance) {
            return instance.service == service && has_work_items(instance) &&
                   history_tag_of(instance);
        };
        if (winner != nullptr && std::ranges::any_of(winner->services, votes)) {
            notes.push_back(
                fmt::format("{} stops if {} fails. Add a third machine, or use `--may-overlap`.",
                            service, winner->name));
        }
    }
}

}  // namespace memberd

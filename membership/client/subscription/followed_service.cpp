#include "membership/client/subscription/followed_service.hpp"

#include <algorithm>
#include <set>

namespace memberd {
namespace {

constexpr std::chrono::minutes kUnusedServiceKept{10};

}  // namespace

std::optional<std::vector<std::string>> changed_members(const Batch& news) {
    if (news.resynced) {
        return std::nullopt;
    }
    std::set<std::string> names;
    for (const Event& event : news.events) {
        if (event.member) {
            names.insert(event.member->name);
        }
    }
    return std::vector<std::string>(names.begin(), names.end());
}

bool FollowedService::update(const View& view,
                             const std::optional<std::vector<std::string>>& members) {
    const ServiceTable before = present();
    const ServiceTable after =
        members ? before.updated_for(view, name, *members) : before.updated(view, name);
    const bool has_changed = !after.is_same(before);
    if (has_changed) {
        table.publish(std::make_unique<const ServiceTable>(after));
    }
    table.delete_unread();
    return has_changed;
}

void FollowedService::offer_each(Ownership ownership, const std::vector<Event>& events) {
    const auto is_behind = [](const auto& backlog) { return backlog->is_behind(); };
    for (const Event& event : events) {
        if (!event.member || std::ranges::all_of(backlogs, is_behind)) {
            continue;
        }
        View of_member;
        if (event.type != EventType::Forgotten) {
            of_member.mutable_members().emplace(event.member->name, *event.member);
        }
        ownership.table = ownership.table.updated_for(of_member, name, {&event.member->name, 1});
        for (const auto& backlog : backlogs) {
            backlog->offer(ownership);
        }
    }
}

void release_unused(std::chrono::steady_clock::time_point now, FollowedServices& services) {
    std::erase_if(services, [now](const auto& each) {
        return each.second.use_count() == 1 && now > each.second->asked_at + kUnusedServiceKept;
    });
    std::vector<std::pair<std::chrono::steady_clock::time_point, std::string>> empty;
    for (const auto& [name, service] : services) {
        if (service.use_count() == 1 && service->table.read([](const ServiceTable& table) {
                return table.entries().empty();
            })) {
            empty.emplace_back(service->asked_at, name);
        }
    }
    std::ranges::sort(empty);
    for (std::size_t i = 0; i + kEmptyServicesMax < empty.size(); ++i) {
        services.erase(empty[i].second);
    }
}

}  // namespace memberd

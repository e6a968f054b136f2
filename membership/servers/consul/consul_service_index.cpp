#include "membership/servers/consul/consul_service_index.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/servers/consul/consul_catalog.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {
namespace {

std::vector<std::string> index_keys(const MemberInfo* member, const LostServices& lost) {
    std::vector<std::string> keys;
    if (member != nullptr) {
        for (const ServiceInstance& instance : services_of(lost, *member)) {
            keys.push_back(tag_value(instance, kNodeTag).empty() ? lower_case(instance.service)
                                                                 : "");
        }
    }
    return keys;
}

}  // namespace

void ServiceIndex::add(const MemberInfo* member, const LostServices& lost) {
    for (const std::string& key : index_keys(member, lost)) {
        members_[key].insert(member);
    }
}

void ServiceIndex::remove(const MemberInfo* member, const LostServices& lost) {
    for (const std::string& key : index_keys(member, lost)) {
        if (members_[key].erase(member); members_[key].empty()) {
            members_.erase(key);
        }
    }
}

std::vector<const MemberInfo*> ServiceIndex::members_for(std::string_view service) const {
    std::vector<const MemberInfo*> all;
    for (const std::string& key : {std::string(), lower_case(service)}) {
        if (const auto found = members_.find(key); found != members_.end()) {
            const std::vector<const MemberInfo*> some = std::exchange(all, {});
            std::ranges::set_union(some, found->second, std::back_inserter(all), ByName());
        }
    }
    return all;
}

}  // namespace memberd::consul

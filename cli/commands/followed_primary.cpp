#include "cli/commands/followed_primary.hpp"

#include <sstream>

#include <fmt/format.h>

#include "membership/addons/status/status_tags.hpp"

namespace memberd::ctl {

std::set<std::string> followed_services(const MemberList& members) {
    std::set<std::string> services;
    for (const MemberInfo& member : members) {
        if (member.is_on_ring()) {
            std::istringstream names(tag_of(member, kFollowsTag));
            for (std::string name; std::getline(names, name, '/');) {
                services.insert(name);
            }
        }
    }
    return services;
}

std::string switchover_first_text(const std::string& service, const std::string& holder) {
    return fmt::format(
        "{} follows its database's primary, which is on {}. Use the database's own switchover "
        "first, and the virtual IP moves by itself",
        service, holder);
}

std::string promotion_first_text(const std::string& service) {
    return fmt::format(
        "Only its check places the virtual IP of {}, so promote a machine in the database first",
        service);
}

}  // namespace memberd::ctl

// The seeds and members from which an agent hears nothing, although they may be running beyond a
// network partition. LOCAL_API.md section 9 has the format. Part of the client package. Plain
// values.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

namespace memberd {

struct Silence {
    // The silent seeds for which a new service waits, each as HOST:PORT. A seed isn't silent if it
    // is a live member, refuses connections, doesn't resolve, or is gone. A single one counts only
    // for the agent's first 10 s, or until the agent meets a member.
    std::vector<std::string> seeds = {};
    // The agent has met no other member since its start, but a seed is silent, or members on other
    // machines may yet dial it.
    bool seeks_cluster = false;
    // Each silent member, with the services of which it had a guarded instance. Such an instance
    // has ended only if the view lacks it, and its member isn't here.
    std::map<std::string, std::set<std::string>> members = {};
    // Those of the silent members that are ephemeral, and whose time is up.
    std::set<std::string> expired = {};
    // For each service of work items: the instances that own its last settled ring.
    std::map<std::string, std::set<std::string>> voters = {};

    [[nodiscard]] std::set<std::string> members_of(const std::string& service) const {
        std::set<std::string> names;
        for (const auto& [name, services] : members) {
            if (services.contains(service)) {
                names.insert(name);
            }
        }
        return names;
    }

    bool operator==(const Silence&) const = default;
};

}  // namespace memberd

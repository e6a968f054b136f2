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
    // The agent's seeds that are silent now, each as HOST:PORT. A seed isn't silent if it is a live
    // member, refuses connections, doesn't resolve, has left, or was forgotten.
    std::vector<std::string> seeds = {};
    // A seed is silent, and the agent has met no other member since its start.
    bool seeks_cluster = false;
    // Each silent member, with the services of which it had an instance with a handoff state. Such
    // an instance has ended only if the view lacks it, and its member isn't here.
    std::map<std::string, std::set<std::string>> members = {};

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

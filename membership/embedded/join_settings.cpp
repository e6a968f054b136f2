#include "membership/embedded/join_settings.hpp"

#include <utility>

#include "gossip/wire/endpoint.hpp"
#include "membership/config/config.hpp"
#include "membership/config/seed_spelling.hpp"

namespace memberd {
// A member that finds the default port in use listens on another one. Its seeds still get the
// default port, because the first member of each machine has that one.
std::vector<std::string> seeds_with_ports(const JoinOptions& options) {
    const auto own = split_host_port(listen_address(options));
    auto seeds = read_seeds(options.seeds, own ? own->port : kDefaultPort);
    if (!seeds) {
        throw ClusterError(seeds.error().text);
    }
    return *std::move(seeds);
}

void check_member_tags(const std::map<std::string, std::string>& tags) {
    const std::vector<std::pair<std::string, std::string>> list(tags.begin(), tags.end());
    if (const Status status = check_tags(list); !status) {
        throw ClusterError(status.error().text);
    }
    for (const auto& [name, value] : tags) {
        if (name.contains('=')) {  // Command lines write a tag as NAME=VALUE.
            throw ClusterError("the name of the tag \"" + name + R"(" can't contain "=")");
        }
    }
}

}  // namespace memberd

#include "membership/embedded/join_settings.hpp"

#include <algorithm>
#include <utility>

#include "gossip/wire/endpoint.hpp"
#include "membership/config/config.hpp"

namespace memberd {
namespace {

// Trims a seed's address, which often comes from a file or a command's output, with a newline.
std::string without_blanks(const std::string& seed) {
    constexpr const char* kBlanks = " \t\r\n";
    const std::size_t first = seed.find_first_not_of(kBlanks);
    return first == std::string::npos
               ? ""
               : seed.substr(first, seed.find_last_not_of(kBlanks) + 1 - first);
}

// One string may list several seeds, as an environment variable does: "ash,birch". A string without
// any seed stays, for the caller to refuse.
std::vector<std::string> single_seeds(const std::vector<std::string>& lists) {
    std::vector<std::string> seeds;
    for (const std::string& list : lists) {
        const std::size_t count_before = seeds.size();
        for (std::size_t start = 0, end = 0; start < list.size(); start = end + 1) {
            end = std::min(list.find(',', start), list.size());
            if (std::string seed = without_blanks(list.substr(start, end - start)); !seed.empty()) {
                seeds.push_back(std::move(seed));
            }
        }
        if (seeds.size() == count_before) {
            seeds.push_back(list);
        }
    }
    return seeds;
}

// True for "ash", "10.0.0.1" and "[2001:db8::1]". A mere number is a port that lacks its host.
bool is_only_host(const std::string& seed) {
    return (seed.starts_with('[') && seed.ends_with(']')) ||
           (!seed.starts_with('-') && seed.find_first_of(":, ") == std::string::npos &&
            seed.find_first_not_of("0123456789") != std::string::npos);
}

}  // namespace

// A member that finds the default port in use listens on another one. Its seeds still get the
// default port, because the first member of each machine has that one.
std::vector<std::string> seeds_with_ports(const JoinOptions& options) {
    const auto own = split_host_port(listen_address(options));
    std::vector<std::string> seeds = single_seeds(options.seeds);
    for (std::string& seed : seeds) {
        if (own && is_only_host(seed)) {
            if (own->port == 0) {
                throw ClusterError("the seed \"" + seed +
                                   "\" needs a port, because listen has port 0");
            }
            seed += ':' + std::to_string(own->port);
        }
    }
    return seeds;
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

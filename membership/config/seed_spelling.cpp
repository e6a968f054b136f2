#include "membership/config/seed_spelling.hpp"

#include <algorithm>
#include <cstddef>
#include <string_view>

#include "gossip/wire/endpoint.hpp"

namespace memberd {
namespace {

constexpr std::size_t kHostLabelBytesMax = 63;  // RFC 1035 §2.3.4
constexpr std::string_view kBlanksInSeeds = " \t\r\n";

// Only what can be a name in DNS counts. So a path, or an invitation with its secret, is refused
// and never sent to a name server.
bool is_host_name(std::string_view text) {
    std::size_t label_bytes = 0;
    for (const char c : text) {
        const bool is_allowed = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
                                (c >= '0' && c <= '9') || c == '-' || c == '_' || c == '.';
        label_bytes = c == '.' ? 0 : label_bytes + 1;
        if (!is_allowed || label_bytes > kHostLabelBytesMax) {
            return false;
        }
    }
    // A mere number is a port that lacks its host. With dots, it is a mistyped IPv4 address, and
    // the resolver would read 10.0.7 as 10.0.0.7.
    return text.find_first_not_of("0123456789.") != std::string_view::npos &&
           !text.starts_with('-') && !text.starts_with('.') && !text.contains("..");
}

}  // namespace

std::vector<std::string> split_seeds(const std::vector<std::string>& texts) {
    std::vector<std::string> seeds;
    for (std::string_view rest : texts) {
        while (rest.contains(',')) {
            const std::string_view seed = rest.substr(0, rest.find(','));
            seeds.emplace_back(seed.substr(0, seed.find_last_not_of(kBlanksInSeeds) + 1));
            rest.remove_prefix(
                std::min(rest.find_first_not_of(kBlanksInSeeds, seed.size() + 1), rest.size()));
        }
        seeds.emplace_back(rest);
    }
    return seeds;
}

std::vector<std::string> expand_seeds(const std::vector<std::string>& texts) {
    std::vector<std::string> seeds = split_seeds(texts);
    for (std::string& seed : seeds) {
        const std::string with_port = seed + ':' + std::to_string(kDefaultPort);
        if (is_host_name(seed) || parse_endpoint(with_port)) {
            seed = with_port;
        }
    }
    return seeds;
}

}  // namespace memberd

#include "membership/config/seed_spelling.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cstddef>
#include <optional>
#include <string_view>

#include <fmt/format.h>

#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

constexpr std::size_t kHostLabelBytesMax = 63;  // RFC 1035 §2.3.4
constexpr std::size_t kShownSeedBytesMax = 256;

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
    return !text.starts_with('-') && !text.starts_with('.') && !text.contains("..");
}

// The resolver also reads short forms of IPv4 addresses, such as 10.0.7. A mere number is a port
// that lacks its host.
bool is_host(const std::string& host) {
    if (host.find_first_not_of("0123456789.") == std::string::npos) {
        in_addr ignored{};
        return host.contains('.') && ::inet_aton(host.c_str(), &ignored) != 0;
    }
    return is_host_name(host) || parse_ip(host);
}

Error wrong_seed(std::string_view text) {
    return {ErrorCode::BadInput,
            fmt::format("a seed must be HOST or HOST:PORT (IPv6 as [HOST]:PORT), with commas "
                        "between several, not \"{}\"",
                        wire::plain_text(text, kShownSeedBytesMax))};
}

Result<std::string> read_seed(const std::string& text,
                              std::uint16_t default_port,
                              SeedSource source) {
    if (const auto given = split_host_port(text)) {
        const bool is_saved = source == SeedSource::Saved && !given->host.empty() &&
                              given->host.find_first_of(" \t") == std::string::npos;
        return given->port != 0 && (is_saved || is_host(given->host)) ? Result<std::string>(text)
                                                                      : wrong_seed(text);
    }
    const bool lacks_brackets = text.contains(':') && !text.starts_with('[');
    const std::string seed =
        fmt::format("{}:{}", lacks_brackets ? '[' + text + ']' : text, default_port);
    // fd00::7:7747 is an address too, but a default port at its end was surely meant as a port.
    const bool is_ambiguous = (text.ends_with(":7747") || text.ends_with(":7748")) &&
                              text.substr(0, text.rfind(':')).contains("::");
    if (is_ambiguous || !is_host(split_host_port(seed).value_or(HostPort()).host)) {
        return wrong_seed(text);
    }
    if (default_port == 0) {
        return Error{ErrorCode::BadInput,
                     fmt::format("the seed \"{}\" needs a port, because listen has port 0", text)};
    }
    return seed;
}

}  // namespace

Result<std::vector<std::string>> read_seeds(const std::vector<std::string>& texts,
                                            std::uint16_t default_port,
                                            SeedSource source) {
    std::vector<std::string> seeds;
    for (const std::string_view text : texts) {
        const std::size_t count_before = seeds.size();
        for (std::size_t begin = 0, end = 0; begin < text.size(); begin = end + 1) {
            end = std::min(text.find(',', begin), text.size());
            // A seed often comes from a file or from a command's output, with a newline.
            const std::vector<TextLine> lines = text_lines(text.substr(begin, end - begin));
            for (const TextLine& line : lines) {
                const Result<std::string> seed = lines.size() == 1
                                                     ? read_seed(line.text, default_port, source)
                                                     : wrong_seed(text);
                if (!seed) {
                    return seed.error();
                }
                seeds.push_back(*seed);
            }
        }
        if (seeds.size() == count_before) {
            return wrong_seed(text);
        }
    }
    return seeds;
}

}  // namespace memberd

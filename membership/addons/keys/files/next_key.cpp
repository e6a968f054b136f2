#include "membership/addons/keys/files/next_key.hpp"

#include <cerrno>
#include <chrono>
#include <cstddef>
#include <string_view>
#include <system_error>
#include <unistd.h>

#include "detector/base/number.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/addons/keys/files/key_file_access.hpp"

namespace memberd {
namespace {

constexpr std::size_t kNextFileBytesMax = std::size_t{4} << 20U;
constexpr std::string_view kBegan = "began ";
constexpr std::string_view kMissing = "missing ";
constexpr std::string_view kTrusted = "trusted ";
constexpr std::string_view kWaited = "waited ";  // seconds

std::string next_path(const std::string& directory) {
    return directory + "/next";
}

// Returns false if the line is damaged.
bool add_term(const TextLine& line, NextKey& next) {
    const std::string_view text = line.text;
    if (text.starts_with(kBegan)) {
        return read_number(text.substr(kBegan.size()), next.began_ms);
    }
    if (text.starts_with(kWaited)) {
        std::uint32_t waited_s = 0;
        const bool is_number = read_number(text.substr(kWaited.size()), waited_s);
        next.waited = std::chrono::seconds(waited_s);
        return is_number;
    }
    if (const std::size_t word = line.untrimmed.find(text.front());
        line.untrimmed.compare(word, kMissing.size(), kMissing) == 0) {
        next.missing.push_back(line.untrimmed.substr(word + kMissing.size()));
        return true;
    }
    const auto endpoint =
        text.starts_with(kTrusted) ? parse_endpoint(text.substr(kTrusted.size())) : std::nullopt;
    if (endpoint) {
        next.trusted.push_back(*endpoint);
    }
    return endpoint.has_value();
}

}  // namespace

Result<std::optional<NextKey>> read_next_key(const std::string& directory) {
    const auto lines = read_key_lines(next_path(directory), kNextFileBytesMax);
    if (!lines) {
        return lines.error();
    }
    std::optional<NextKey> next;
    for (const TextLine& line : lines->value_or(std::vector<TextLine>())) {
        if (!next) {
            next.emplace().id = parse_key_id(line.text).value_or(0);
            if (next->id == 0) {
                return damaged_line(next_path(directory), line, "KEY_ID");
            }
        } else if (!add_term(line, *next)) {
            return damaged_line(next_path(directory), line,
                                "began NUMBER|waited NUMBER|missing MEMBER|trusted IP:PORT");
        }
    }
    return next;
}

Status write_next_key(const std::string& directory, const NextKey& next) {
    std::string text = key_id_text(next.id) + '\n';
    text.append(kBegan).append(std::to_string(next.began_ms)) += '\n';
    for (const std::string& name : next.missing) {
        text.append(kMissing).append(name) += '\n';
    }
    for (const Endpoint& endpoint : next.trusted) {
        text.append(kTrusted).append(to_string(endpoint)) += '\n';
    }
    const auto waited = std::chrono::duration_cast<std::chrono::seconds>(next.waited);
    text.append(kWaited).append(std::to_string(waited.count())) += '\n';
    return write_key_file(next_path(directory), text);
}

Status remove_next_key(const std::string& directory) {
    const std::string path = next_path(directory);
    return unlink(path.c_str()) == 0 || errno == ENOENT
               ? Status()
               : Error{ErrorCode::System,
                       path + " can't be removed: " + std::generic_category().message(errno)};
}

}  // namespace memberd

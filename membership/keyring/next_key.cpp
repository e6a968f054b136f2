#include "membership/keyring/next_key.hpp"

#include <cerrno>
#include <charconv>
#include <chrono>
#include <cstddef>
#include <sstream>
#include <string_view>
#include <system_error>
#include <unistd.h>

#include "gossip/zmq/cluster_keys.hpp"
#include "membership/keyring/key_files.hpp"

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

}  // namespace

std::optional<NextKey> read_next_key(const std::string& directory) {
    const Result<std::string> whole = read_key_file(next_path(directory), kNextFileBytesMax);
    std::istringstream file(whole ? *whole : "");
    std::string line;
    std::getline(file, line);
    const auto id = parse_key_id(line);
    if (!id) {
        return std::nullopt;
    }
    NextKey next;
    next.id = *id;
    while (std::getline(file, line)) {
        const std::string_view text = line;
        if (text.starts_with(kBegan)) {
            std::from_chars(text.data() + kBegan.size(), text.data() + text.size(), next.began_ms);
        } else if (text.starts_with(kWaited)) {
            std::uint32_t waited_s = 0;
            std::from_chars(text.data() + kWaited.size(), text.data() + text.size(), waited_s);
            next.waited = std::chrono::seconds(waited_s);
        } else if (text.starts_with(kMissing)) {
            next.missing.emplace_back(text.substr(kMissing.size()));
        } else if (text.starts_with(kTrusted)) {
            if (const auto endpoint = parse_endpoint(text.substr(kTrusted.size()))) {
                next.trusted.push_back(*endpoint);
            }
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

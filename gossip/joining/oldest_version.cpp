#include "gossip/joining/oldest_version.hpp"

#include <array>
#include <cstdint>
#include <optional>

#include "detector/base/number.hpp"
#include "gossip/wire/metadata.hpp"

namespace memberd {
namespace {

using VersionNumbers = std::array<std::uint64_t, 3>;

// Reads MAJOR.MINOR.PATCH, and ignores what follows, such as the "+20261224.085308" of a build.
std::optional<VersionNumbers> version_numbers(std::string_view version) {
    VersionNumbers numbers{};
    for (std::size_t i = 0; i < numbers.size(); ++i) {
        if (i > 0) {
            if (!version.starts_with('.')) {
                return std::nullopt;
            }
            version.remove_prefix(1);
        }
        const auto number = take_number<std::uint64_t>(version);
        if (!number) {
            return std::nullopt;
        }
        numbers[i] = *number;
    }
    return numbers;
}

}  // namespace

bool is_too_old(const Update& newcomer) {
    const Metadata metadata = decode_metadata(newcomer.metadata).value_or(Metadata());
    if (metadata.version.empty()) {
        return has_room_for_version(newcomer.metadata);  // Full metadata omits the version.
    }
    const std::optional<VersionNumbers> numbers = version_numbers(metadata.version);
    return !numbers || numbers < version_numbers(kOldestAdmittedVersion);
}

}  // namespace memberd

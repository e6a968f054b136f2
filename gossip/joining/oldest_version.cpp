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
        // Full metadata omits the version. Once it was full, 0.13.0 omits the version for the rest
        // of its run. So metadata that may have changed, as its incarnation shows, proves nothing.
        return has_room_for_version(newcomer.metadata) && newcomer.claim.incarnation == 0;
    }
    const std::optional<VersionNumbers> numbers = version_numbers(metadata.version);
    return !numbers || numbers < version_numbers(kOldestAdmittedVersion);
}

}  // namespace memberd

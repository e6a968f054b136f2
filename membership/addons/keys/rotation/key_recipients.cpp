#include "membership/addons/keys/rotation/key_recipients.hpp"

#include <algorithm>
#include <set>

namespace memberd {
namespace {

constexpr std::size_t kKeyRecipientsMax = 8;
// All holders together send a member about this many copies a second, at most. Each needs a
// handshake, so thousands would overload the last members, or one that returns from an absence.
constexpr std::size_t kKeyCopiesMax = 16;

}  // namespace

std::vector<std::string> draw_key_recipients(const std::vector<std::string>& lacking,
                                             std::size_t holder_count,
                                             Random& random) {
    // The random term rounds this holder's share of the copies up or down, without a bias.
    const std::size_t share =
        (kKeyCopiesMax * lacking.size() + random.below(holder_count)) / holder_count;
    std::set<std::size_t> drawn;
    std::vector<std::string> names;
    while (names.size() < std::min({share, lacking.size(), kKeyRecipientsMax})) {
        if (const std::size_t index = random.below(lacking.size()); drawn.insert(index).second) {
            names.push_back(lacking[index]);
        }
    }
    return names;
}

}  // namespace memberd

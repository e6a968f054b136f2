#include "membership/member/bootstrap/refusals.hpp"

#include <algorithm>

#include "gossip/wire/messages.hpp"
#include "membership/member/bootstrap/seeds.hpp"

namespace memberd {
namespace {

constexpr Duration kStarting = std::chrono::seconds(30);

}  // namespace

bool Refusals::detect_final_refusal(Instant now,
                                    const Notice& refusal,
                                    std::span<const std::vector<Endpoint>> seeds,
                                    const Endpoint& self) {
    if (now - started_ > kStarting) {
        return false;
    }
    if (!contains(refused_by_, refusal.peer)) {
        refused_by_.push_back(refusal.peer);
    }
    // If the name is taken, every seed will refuse.
    return refusal.refusal == RefuseCode::NameTaken ||
           std::ranges::all_of(seeds, [&](const std::vector<Endpoint>& addresses) {
               return std::ranges::any_of(addresses, [&](const Endpoint& address) {
                   return address == self || contains(refused_by_, address);
               });
           });
}

}  // namespace memberd

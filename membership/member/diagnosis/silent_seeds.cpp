#include "membership/member/diagnosis/silent_seeds.hpp"

#include <algorithm>
#include <utility>

#include "membership/member/diagnosis/find_problem.hpp"
#include "membership/os/packet_loss.hpp"

namespace memberd {
namespace {

constexpr Duration kSeedCheckInterval = std::chrono::seconds(4);

}  // namespace

void SilentSeeds::tick(AgentCore& core, const Bootstrap& bootstrap) {
    if (!bootstrap.waits_for_seed()) {
        core.silent_seed.clear();
        connected_.clear();
        return;
    }
    if (core.now < next_check_) {
        return;
    }
    next_check_ = core.now + kSeedCheckInterval;
    const std::vector<ConnectionCount> connections = tcp_connections();
    const auto before = std::exchange(connected_, {});
    std::string silent;
    for (const Document& seed : bootstrap.seeds_document()) {
        for (const Document& text : seed.at("resolved")) {
            const auto address = parse_endpoint(text.get<std::string>());
            if (!address || std::ranges::none_of(connections, [&](const auto& each) {
                    return each.peer == *address;
                })) {
                continue;
            }
            connected_.push_back(*address);
            if (std::ranges::find(before, *address) != before.end() && seed.at("error").is_null()) {
                silent = to_string(*address);
            }
        }
    }
    if (std::exchange(core.silent_seed, silent) != silent && !silent.empty()) {
        core.log->warn("{}", text_of_silence(silent));
    }
}

}  // namespace memberd

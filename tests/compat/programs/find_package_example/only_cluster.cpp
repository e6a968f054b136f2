// What applications use after including no other header of memberd than cluster.hpp.
namespace memberd {
class Cluster;  // A program's own headers may declare what they only refer to.
}

#include <algorithm>
#include <cmath>
#include <membership/cluster.hpp>
#include <numeric>

#ifdef INCLUDE_NLOHMANN_JSON_HPP_
#error cluster.hpp includes nlohmann/json.hpp, which doubles the time to compile each file of an application
#endif

using namespace std::chrono_literals;

std::string use_cluster(const std::string& runtime_dir) {
    std::mutex mutex;
    std::condition_variable changed;
    std::atomic<int> moves = 0;
    memberd::Cluster cluster = memberd::connect(runtime_dir, 0ms);
    const memberd::Service cache = cluster.service("cache");
    const auto subscription = cache.subscribe_moves([&](const memberd::Move& move) {
        const std::lock_guard lock(mutex);
        moves += move.is_mine ? 1 : 0;
        changed.notify_all();
    });

    const auto serve = [&] { return cluster.serve("cache", 1, {.hold = 30s}); };
    const auto lead = [&] { return cluster.lease("cache", {.wait = 30s}); };
    static_assert(std::is_same_v<decltype(serve().number()), std::uint32_t>);
    static_assert(std::is_same_v<decltype(lead().token()), std::uint64_t>);
    for (auto& [name, member] : cluster.view().members()) {
        moves += name == member.name ? 1 : 0;
    }

    const memberd::View view = cluster.view();
    std::map<std::string, std::set<std::string>> by_zone;
    for (const auto& [name, member] : view.members()) {
        if (member.state == memberd::MemberState::Alive && member.is_on_ring()) {
            by_zone[member.zone].insert(name);
        }
    }
    std::vector<memberd::Instance> instances = memberd::Service::fixed("cache", view).instances();
    std::ranges::sort(instances,
                      [](const auto& a, const auto& b) { return a.weight() < b.weight(); });
    const double weight = std::accumulate(
        instances.begin(), instances.end(), 0.5,
        [](double sum, const memberd::Instance& instance) { return sum + instance.weight(); });
    const memberd::Ring ring = view.build_ring();
    const memberd::RingMember* owner = ring.owner(memberd::ring_key_hash("user:4711"));
    const std::optional<std::uint64_t> id = memberd::parse_hex16("00000000000000ff");
    memberd::ServeOptions options;
    options.hold = 5s;
    options.tags["version"] = std::to_string(std::max<std::size_t>(instances.size(), *id));
    std::ostringstream text;
    text << memberd::local::control_path(runtime_dir) << ' ' << options.tags["version"] << ' '
         << (owner == nullptr) << moves << std::floor(weight);
    return text.str();
}

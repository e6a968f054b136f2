#include <membership/shard.hpp>

bool membership_shard() {
    const memberd::ShardOptions<int> options{
        .load = [](const std::string&) { return std::pair<int, std::int64_t>(7, 0); },
        .save = [](const std::string&, const int&, std::int64_t,
                   std::int64_t) { throw memberd::Stale(); }};
    int (*count)(memberd::Cluster&, const memberd::ShardOptions<int>&) =
        [](memberd::Cluster& cluster, const memberd::ShardOptions<int>& given) {
            const auto counters = cluster.shard<int>("counters", 0, given);
            return counters.hold("user:4711", [](int& value) { return ++value; });
        };
    const memberd::Elsewhere error("no owner", memberd::Instance());
    return count != nullptr && options.load("user:4711").first == 7 && !error.owner();
}

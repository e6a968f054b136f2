// Uses the installed client library. Needs no running agent.
#include <chrono>
#include <cstdio>
#include <string>
#include <vector>

#include "membership/client.hpp"
#include "membership/cluster.hpp"
#include "membership/ring/weight.hpp"

std::string use_cluster(const std::string& runtime_dir);  // only_cluster.cpp

int main(int count, char** arguments) {
    using namespace std::chrono_literals;

    auto client = memberd::Client::open(count > 1 ? arguments[1] : "/nonexistent");
    if (!client || !client->follow()) {
        return 1;
    }
    auto cluster = memberd::connect("/nonexistent", 0s);
    if (cluster.service("web").pick() || cluster.is_current()) {
        return 1;
    }
    if (use_cluster("/nonexistent") != "/nonexistent/control.sock 255 100") {
        return 1;
    }
    const auto answer = client->request("info", memberd::Document::object(), 100ms);
    const memberd::Batch batch = client->poll(10ms);
    const std::vector<memberd::RingMember> members{{"a", "127.0.0.1:1"}, {"b", "127.0.0.1:2"}};
    const memberd::Ring ring = memberd::Ring::build(members);
    const auto* owner = ring.owner(memberd::ring_key_hash("key"));
    std::printf("answered %d, batch empty %d, owner %s, points %u\n", answer ? 1 : 0,
                batch.empty() ? 1 : 0, owner->name.c_str(),
                memberd::ring_vnode_count(*memberd::parse_weight("0.5")));
    return answer ? 1 : 0;
}

#include "tests/bench/growth.hpp"

#include <algorithm>
#include <cstdio>
#include <ctime>
#include <malloc.h>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "membership/addons/status/status.hpp"
#include "membership/moves.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/ring/assignment.hpp"
#include "membership/servers/consul/consul_api.hpp"
#include "membership/servers/dns/dns_zone.hpp"
#include "membership/servers/http/event_stream.hpp"
#include "membership/servers/http/key_owners.hpp"
#include "membership/servers/http/metrics.hpp"
#include "membership/servers/http/prometheus_targets.hpp"
#include "membership/servers/http/service_overview.hpp"
#include "membership/service_table.hpp"
#include "tests/support/paths.hpp"
#include "tests/support/unit/scripted_cluster.hpp"

namespace memberd::bench {
namespace {

// Each of n members offers something. `salt` makes a difference at the first one.
View view_with(std::size_t n, std::size_t services, std::uint32_t salt = 0) {
    Members members;
    for (std::size_t i = 0; i < n; ++i) {
        MemberInfo member;
        member.name = "member-" + std::to_string(i);
        member.address = "10.9." + std::to_string(i / 250) + '.' + std::to_string(i % 250) + ":1";
        ServiceInstance instance;
        instance.service = "service-" + std::to_string(i % services);
        instance.port = 8080;
        instance.tags = {{"metrics", "/metrics"}};
        instance.weight_milli = 1000 + (i == 0 ? salt : 0);
        member.services.push_back(instance);
        members.emplace(member.name, member);
    }
    return {1, 1 + salt, "", std::move(members)};
}

std::shared_ptr<const Snapshot> snapshot_of(const View& view) {
    auto snapshot = std::make_shared<Snapshot>();
    snapshot->taken = os_now();
    snapshot->view = std::make_shared<const SharedView>(view);
    snapshot->lost_services = std::make_shared<const LostServices>();
    snapshot->info = Document{{"name", "member-0"}};
    return snapshot;
}

std::size_t services_size(const Snapshot& snapshot) {
    std::size_t size = 0;
    describe_services(snapshot, [&size](const Document& service) { size += service.size(); });
    return size;
}

// Clients made for Consul.
class ConsulClients {
  public:
    void show(const View& view) {
        snapshot_ = snapshot_of(view);
        board_.post(snapshot_);
    }

    void ask(const std::string& target) {
        HttpRequest request;
        request.method = "GET";
        request.host = "localhost";
        read_target(target, request);
        const HttpReply reply = api_.answer(request);
        std::get<HttpWait>(reply).next(*snapshot_);
    }

  private:
    SnapshotBoard board_;
    std::shared_ptr<const Snapshot> snapshot_;
    consul::Api api_{board_, "prod", "member-0", false};
};

std::size_t owners_of_key(Snapshot snapshot) {
    HttpRequest request;
    read_target("/v1/owners?service=service-0&key=a&copies=3", request);
    snapshot.rings = std::make_shared<RingCache>();
    const HttpResponse response = answer_key_owners(snapshot, request);
    return response.status == 200 ? response.body->size() : 0;
}

// Of a page that shows one snapshot.
template <typename Make>
double page_ms(std::size_t n, std::size_t services, const Make& make) {
    const auto snapshot = snapshot_of(view_with(n, services));
    return cpu_ms([&] { make(*snapshot); });
}

double followed_by_consul(std::size_t n) {
    ConsulClients clients;
    std::uint32_t salt = 0;
    const auto ask_for_all = [&] {
        clients.show(view_with(n, n, ++salt));
        for (std::size_t i = 0; i < n; ++i) {
            clients.ask("/v1/health/service/service-" + std::to_string(i) + "?passing");
        }
    };
    ask_for_all();
    return cpu_ms(ask_for_all);
}

double followed_over_http(std::size_t n) {
    EventStream stream;
    std::uint32_t salt = 0;
    return cpu_ms([&] {
        const auto snapshot = snapshot_of(view_with(n, n, ++salt));
        for (std::size_t i = 0; i < n; ++i) {
            stream.ready("service-" + std::to_string(i), *snapshot);
        }
    });
}

double questions_kib(std::size_t n) {
    ConsulClients clients;
    clients.show(view_with(n, 1));
    const std::size_t before = mallinfo2().uordblks;
    for (std::size_t i = 0; i < n; ++i) {
        clients.show(view_with(n, 1, static_cast<std::uint32_t>(i)));
        clients.ask("/v1/catalog/node/member-" + std::to_string(i));
    }
    return static_cast<double>(std::max(mallinfo2().uordblks, before + 1) - before) / 1024.0;
}

double dns_ms(std::size_t n) {
    const DnsZone zone("prod", view_with(n, 1));
    const std::string question("\0\1\1\0\0\1\0\0\0\0\0\0\11service-0\7service\4prod\0\0\41\0\1",
                               40);
    const DnsBytes query(question.begin(), question.end());
    Random random(1);
    return cpu_ms([&] {
        for (int i = 0; i < 20; ++i) {
            static_cast<void>(zone.answer(query, 65535, nullptr, random));
        }
    });
}

// Of a client that looks up keys, from the table with n instances to the one of `after`.
double client_ms(std::size_t n, const View& after, const std::string& member) {
    const ServiceTable table = ServiceTable().updated(view_with(n, 1), "service-0");
    static_cast<void>(table.pick_by_key(1));
    return cpu_ms([&] {
        const ServiceTable next = table.updated_for(after, "service-0", {&member, 1});
        static_cast<void>(instance_changes(table, next));
        static_cast<void>(next.pick_by_key(1));
    });
}

double member_change_ms(std::size_t n) {
    tests::ScriptedCluster rig(n);
    const Subscription members = rig.cluster.subscribe_members([](const MemberChange& change) {
        if (change.before) {
            static_cast<void>(change.moves());
        }
    });
    static_cast<void>(rig.cluster.owner(""));
    rig.cluster.turn();
    return cpu_ms([&] {
        for (const MemberState state : {MemberState::Dead, MemberState::Alive}) {
            rig.source.announce(tests::ScriptedSource::member(1, state));
            rig.cluster.turn();
        }
    });
}

double ring_change_ms(std::size_t n) {
    const Ring ring = view_with(n, 1).build_ring();
    return cpu_ms([&] { static_cast<void>(moved_ranges(ring, ring.without("member-0"))); });
}

double assign_ms(std::size_t n) {
    const ServiceTable table = ServiceTable().updated(view_with(n, 1), "service-0");
    std::vector<std::string> items;
    for (std::size_t i = 0; i < 4 * n; ++i) {
        items.push_back("item-" + std::to_string(i));
    }
    return cpu_ms([&] { static_cast<void>(assign_items(table.ring(), items)); });
}

// In a process of its own, which prints the time.
double python_cost(const std::string& what, std::size_t n) {
    const std::string command =
        "MEMBERD_PYTHON=" + tests::python_path() + " " + tests::source_path("tests/python") + " " +
        tests::source_path("tests/bench/python_growth.py") + " " + what + " " + std::to_string(n);
    FILE* const output = popen(command.c_str(), "r");
    double result = 0.0;
    const int count = output == nullptr ? 0 : std::fscanf(output, "%lf", &result);
    if (output != nullptr) {
        pclose(output);
    }
    return count == 1 ? result : 0.0;
}

Growth in_python(const std::string& title, const char* unit, const std::string& what) {
    return {title, unit, 100, [what](std::size_t n) { return python_cost(what, n); }};
}

// `lookup` gets the hash of a key, which also serves as a random number.
template <typename Lookup>
Growth cpp_lookup(const std::string& title, Lookup lookup) {
    return {title, "ns", 100, [lookup](std::size_t n) {
                const ServiceTable table = ServiceTable().updated(view_with(n, 1), "service-0");
                constexpr int kKeyCount = 10'000;
                const double ms = cpu_ms([&] {
                    for (int i = 0; i < kKeyCount; ++i) {
                        lookup(table, ring_key_hash(std::to_string(i)));
                    }
                });
                return ms * 1e6 / kKeyCount;
            }};
}

// As a program calls it, on a Service or a Cluster.
template <typename Handle>
double owner_call_ns(const Handle& handle) {
    constexpr int kKeyCount = 10'000;
    const double ms = cpu_ms([&] {
        for (int i = 0; i < kKeyCount; ++i) {
            static_cast<void>(handle.owner(std::to_string(i)));
        }
    });
    return ms * 1e6 / kKeyCount;
}

double moves_ms(std::size_t n, std::size_t copies) {
    const ServiceTable before = ServiceTable().updated(view_with(n, 1), "service-0");
    const ServiceTable after = before.updated(view_with(n - 1, 1), "service-0");
    const std::set<std::string> mine{before.entries().front()->name};
    MoveTracker tracker(copies);
    tracker.update(before, mine);
    return cpu_ms([&] { MoveTracker(tracker).update(after, mine); });
}

}  // namespace

double cpu_ms(const std::function<void()>& action) {
    const auto now = [] {
        timespec time{};
        clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
        return static_cast<double>(time.tv_sec) * 1e3 + static_cast<double>(time.tv_nsec) / 1e6;
    };
    double best = 1e9;
    for (int run = 0; run < 4; ++run) {
        const double begin = now();
        action();
        best = std::min(best, now() - begin);
    }
    return best;
}

std::vector<Growth> all_growth() {
    const auto page = [](std::size_t services, auto make) {
        return [services, make](std::size_t n) {
            return page_ms(n, services == 0 ? n : services, make);
        };
    };
    return {
        {"a change, while a client made for Consul follows each of n services", "ms", 100,
         followed_by_consul},
        {"a change, while a client over HTTP follows each of n services", "ms", 100,
         followed_over_http},
        {"kept after n different questions of such clients, and n changes", "KiB", 30,
         questions_kib},
        {"answer for Consul: a service with n instances", "ms", 100,
         [](std::size_t n) {
             ConsulClients clients;
             std::uint32_t salt = 0;
             return cpu_ms([&] {
                 clients.show(view_with(n, 1, ++salt));
                 clients.ask("/v1/health/service/service-0");
             });
         }},
        {"20 answers by DNS: a service with n instances", "ms", 100, dns_ms},
        {"/metrics with n services", "ms", 100,
         page(0,
              [](const Snapshot& s) {
                  StatusCounter counter;
                  return metrics_text(s, ProcessUsage(), counter).size();
              })},
        {"/v1/status with n services", "ms", 100,
         page(0, [](const Snapshot& s) { return status_document(s, {}).size(); })},
        {"/v1/services with n services", "ms", 100, page(0, services_size)},
        {"/v1/services with n instances of a service", "ms", 100, page(1, services_size)},
        {"/v1/owners of a key, after a change, with n instances", "ms", 100,
         page(1, owners_of_key)},
        {"/v1/targets/services with n instances", "ms", 100,
         page(1, [](const Snapshot& s) { return service_targets(s).size(); })},
        {"one of a ring's n members leaves, and the moved ranges", "ms", 100, ring_change_ms},
        {"a C++ client: one of n members dies and returns", "ms", 100, member_change_ms},
        {"a C++ client: one of n instances changes", "ms", 100,
         [](std::size_t n) { return client_ms(n, view_with(n, 1, 1), "member-0"); }},
        {"a C++ client: one of n instances ends", "ms", 100,
         [](std::size_t n) {
             return client_ms(n, view_with(n - 1, 1), "member-" + std::to_string(n - 1));
         }},
        {"a C++ client: a new snapshot with n instances", "ms", 100,
         [](std::size_t n) {
             const ServiceTable table = ServiceTable().updated(view_with(n, 1), "service-0");
             const View view = view_with(n, 1, 1);
             return cpu_ms([&] { static_cast<void>(table.updated(view, "service-0")); });
         }},
        {"assign() of 4 n items to n instances", "ms", 100, assign_ms},
        in_python("a Python client: one of n instances drains", "ms", "drain"),
        in_python("a Python client: one of n instances ends", "ms", "end"),
    };
}

std::vector<Growth> all_lookups() {
    return {
        {"C++: owner()", "ns", 100,
         [](auto n) { return owner_call_ns(Service::fixed("service-0", view_with(n, 1))); }},
        {"C++: cluster.owner()", "ns", 100,
         [](auto n) { return owner_call_ns(tests::ScriptedCluster(n).cluster); }},
        cpp_lookup("C++: 3 owners()", [](const auto& t, auto h) { return t.owners(h, 3); }),
        cpp_lookup("C++: pick() by key", [](const auto& t, auto h) { return t.pick_by_key(h); }),
        cpp_lookup("C++: pick() by requests",
                   [](const auto& t, auto h) { return t.pick_less_busy(h); }),
        cpp_lookup("C++: pick() in turn", [](const auto& t, auto h) { return t.pick_in_turn(h); }),
        cpp_lookup("C++: pick() by weight",
                   [](const auto& t, auto h) { return t.pick_by_weight(h); }),
        {"C++: the moves when an instance ends", "ms", 100, [](auto n) { return moves_ms(n, 1); }},
        {"C++: the same with 3 copies", "ms", 100, [](auto n) { return moves_ms(n, 3); }},
        in_python("Python: owner()", "µs", "owner"),
        in_python("Python: 3 owners()", "µs", "owners"),
        in_python("Python: pick() by key", "µs", "pick-key"),
        in_python("Python: pick() by requests", "µs", "pick-requests"),
        in_python("Python: pick() in turn", "µs", "pick-turn"),
        in_python("Python: pick() by weight", "µs", "pick-weight"),
        in_python("Python: the moves when an instance ends", "ms", "moves"),
        in_python("Python: the same with 3 copies", "ms", "copy-moves"),
    };
}

Measured measure(const Growth& growth) {
    return {growth.cost(growth.n), growth.cost(10 * growth.n)};
}

}  // namespace memberd::bench

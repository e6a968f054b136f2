// What one agent and one client cost among many members, which are made up here. The agent's
// sockets and threads are left out.
#include <malloc.h>
#include <string>

#include <benchmark/benchmark.h>

#include "membership/agent/api/long_answers.hpp"
#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

double used_mib() {
    const auto info = mallinfo2();
    return static_cast<double>(info.uordblks + info.hblkhd) / (1024.0 * 1024.0);
}

// Iterations: a member dies and returns, and the ring changes twice.
void change_one_member(benchmark::State& state) {
    const double before = used_mib();
    tests::CoreRig rig;
    for (int i = 1; i <= state.range(0); ++i) {
        rig.add_member("member-" + std::to_string(i), static_cast<std::uint16_t>(i));
    }
    AgentCore& core = rig.core;
    core.recorder.renew_ring(core.wall, core.events);
    core.events = {};
    state.counters["agent_mib"] = used_mib() - before;

    const LongAnswer answer = answer_snapshot(core.recorder.shared_view());
    double bytes = 0.0;
    for (const local::MessageBytes& page : pages_of(answer)) {
        bytes += static_cast<double>(page.size());
    }
    state.counters["snapshot_mib"] = bytes / (1024.0 * 1024.0);
    const double before_client = used_mib();
    const View client = answer.view->copy();
    const Ring client_ring = client.build_ring();
    benchmark::DoNotOptimize(client_ring.digest());
    state.counters["client_mib"] = used_mib() - before_client;

    for (auto _ : state) {
        rig.kill("member-1");
        core.recorder.renew_ring(core.wall, core.events);
        rig.revive("member-1");
        core.recorder.renew_ring(core.wall, core.events);
        core.events.clear();
    }
}

BENCHMARK(change_one_member)->Arg(100)->Arg(1000)->Arg(10000)->Unit(benchmark::kMillisecond);

}  // namespace
}  // namespace memberd

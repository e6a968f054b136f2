// The answer to the op `info`, to which most parts of the agent contribute.
#include <string>
#include <utility>

#include "gossip/zmq/accept_limit.hpp"
#include "membership/agent/agent.hpp"
#include "membership/agent/state/documents.hpp"
#include "membership/local_api/object_of.hpp"

namespace memberd {
namespace {

Document or_nil(const std::string& text) {
    return text.empty() ? Document() : Document(text);
}

Document all_counters(const AgentCore& core, const LoopWatch& watch, const LogOutput& output) {
    Document counters = to_document(core.engine.counters());
    counters["pauses"] = watch.pause_count();
    counters["slow_turns"] = watch.slow_count();
    counters["turn_cpu_ms_max"] = watch.iteration_cpu_max() / std::chrono::milliseconds(1);
    counters["log_lines_dropped"] = output.dropped_count();
    counters["table_bytes"] = core.engine.table_bytes();
    return counters;
}

Document local_counters(const ControlCounters& control, std::uint64_t event_count) {
    const AcceptCounts connected = local_connections();
    return Document{{"requests", control.requests},         {"rejected", control.rejected},
                    {"replies_lost", control.replies_lost}, {"events", event_count},
                    {"connections", connected.open},        {"turned_away", connected.turned_away},
                    {"closed_for_others", connected.closed}};
}

}  // namespace

// NOLINTNEXTLINE(readability-function-size): one long list
Document Agent::info_document() const {
    const AgentConfig& config = core_.config;
    const SharedView& view = core_.recorder.view();
    const EngineStatus status = core_.engine.status(core_.now);
    const MemberView self = core_.engine.self();
    const Attributes& attributes = member_.metadata.attributes();
    Document data_dir;
    if (config.data_dir) {
        data_dir = Document{{"path", *config.data_dir}, {"error", or_nil(saving_.error())}};
    }
    Document transport = to_document(machine_.transport->counters());
    transport["connections"] = machine_.transport->connection_count();
    Document info = object_of(
        {{"name", config.name},
         {"id", hex16(self.claim.instance)},
         {"address", to_string(core_.address())},
         {"bind", to_string(machine_.transport->bound())},
         {"cluster", config.cluster},
         {"generation", self.claim.generation},
         {"incarnation", self.claim.incarnation},
         {"zone", attributes.zone},
         {"weight", static_cast<double>(attributes.weight_milli) / kRingWeightMilliOne},
         {"set_weight",
          static_cast<double>(attributes.set_weight_milli == 0 ? attributes.weight_milli
                                                               : attributes.set_weight_milli) /
              kRingWeightMilliOne},
         {"health", to_string(attributes.health)},
         {"uptime_s", seconds(core_.now - core_.started.at)},
         {"started", rfc3339(core_.started.wall)},
         {"configured", rfc3339(announcer_.configured_at())},
         {"clock_behind_s", seconds(core_.engine.clock_behind(core_.now))},
         {"joined", status.joined},
         {"ready", member_.bootstrap.is_ready() && !initial_sync_.is_waiting()},
         {"initial_sync", to_string(initial_sync_.state())},
         {"expects_others", member_.bootstrap.has_seeds() || !core_.saved.peers.empty()},
         {"members", member_counts(view.members())},
         {"local_health", status.local_health},
         {"doubt", or_nil(std::string(status.doubt))},
         {"ring_digest", hex16(core_.recorder.members_digest())},
         {"view_digest", hex16(status.view_digest)},
         {"agreement", agreement_of(status)},
         {"digests_heard", status.digests_heard},
         {"digests_equal", status.digests_equal},
         {"epoch", view.epoch()},
         {"seq", view.seq()},
         {"profile", to_string(config.profile)},
         {"versions", version_document()},
         {"runtime_dir", machine_.runtime_dir.path()},
         {"data_dir", std::move(data_dir)},
         {"store", or_nil(config.store.value_or(""))},
         {"seeds", member_.bootstrap.seeds_document()},
         {"counters", all_counters(core_, watch_, *machine_.output)},
         {"transport", std::move(transport)},
         {"local", local_counters(machine_.control.counters(), feed_.published_count())}});
    info["broken_links"] = member_.view.broken_links();
    info["connect_errors"] = core_.connect_errors.reasons(core_.now);
    info["not_returned"] = Document::array();
    for (const Endpoint& address : member_.peers.missing()) {
        if (member_.absent.is_unseen(address) && !announcer_.was_accounted(address)) {
            info["not_returned"].push_back(to_string(address));
        }
    }
    info["http_public"] = config.is_http_public;
    info["overridden"] = config.overridden;
    info["missing_servers"] = snapshots_.missing_servers();
    info["maintenance"] = maintenance_.document();
    if (const auto silence = requests_.store_silence()) {
        info["store_silent_s"] = seconds(*silence);
    }
    if (const auto wait = requests_.wait_for_lock()) {
        info["lock_wait_s"] = seconds(*wait);
    }
    info["history"] = feed_.history().info();
    info["jobs"] = services_.jobs(core_.moment());
    if (status_.ledger().is_full()) {
        info["full_tables"].push_back("declarations");
    }
    member_.metadata.add_to(info);
    member_.self_check.add_to(info);
    member_.absent.add_to(info);
    member_.bootstrap.unmet_seeds().add_to(info);
    member_.peer_faults.add_to(info);
    return info;
}

}  // namespace memberd

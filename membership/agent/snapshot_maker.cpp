#include "membership/agent/snapshot_maker.hpp"

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "membership/agent/state/documents.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// The HTTP and DNS servers read snapshots of the agent's state. The first change gets a snapshot at
// once; further changes within this time share one.
constexpr Duration kSnapshotPause = 100ms;
// The interval of snapshots without a change, which refresh the counters.
constexpr Duration kSnapshotInterval = 1s;
constexpr Duration kStartInterval = 5s;
constexpr Duration kLearnsFor = 10s;  // after the agent's start
// How many events a snapshot keeps. A subscriber normally needs only those since the previous
// snapshot, but a slow one needs more.
constexpr std::size_t kEventsKeptMax = 256;
constexpr std::size_t kCountedMax = 4096;  // services; each job may have a name of its own

struct ConfiguredServer {
    const char* flag;
    std::optional<ServerAddress> AgentConfig::* address;
};

constexpr std::array kServers{ConfiguredServer{"--http", &AgentConfig::http},
                              ConfiguredServer{"--consul", &AgentConfig::consul},
                              ConfiguredServer{"--dns", &AgentConfig::dns}};

}  // namespace

SnapshotMaker::SnapshotMaker(AgentCore& core,
                             StatusKeeper& status,
                             std::unique_ptr<Servers> servers,
                             std::shared_ptr<CheckHelper> files)
    : core_(core),
      status_(status),
      servers_(std::move(servers)),
      files_(std::move(files)) {}

void SnapshotMaker::start() {
    next_start_ = core_.now + kStartInterval;
    start_servers();
    names_due_.clear();
    for (const auto& [flag, member] : kServers) {
        const std::optional<ServerAddress>& server = core_.config.*member;
        if (server && !server->address) {
            names_due_.push_back(server->name);
        }
    }
}

void SnapshotMaker::start_servers() {
    auto missing = servers_->start(core_.config, files_);
    for (const auto& [flag, member] : kServers) {
        std::optional<ServerAddress>& server = core_.config.*member;
        if (server && !server->address) {
            if (const auto known = missing_.find(flag); known != missing_.end()) {
                missing.insert(*known);
            }
        } else if (server && !server->name.host.empty() && missing.contains(flag)) {
            server->address.reset();  // Resolve the name again: its address may have changed.
        }
    }
    note_missing(std::move(missing));
}

bool SnapshotMaker::on_resolved(const Resolver::Answer& answer) {
    bool is_asked_for = false;
    for (const auto& [flag, member] : kServers) {
        std::optional<ServerAddress>& server = core_.config.*member;
        if (!server || server->address || server->name.host != answer.name.host ||
            server->name.port != answer.name.port) {
            continue;
        }
        is_asked_for = true;
        const Status usable =
            answer.addresses
                ? check_server(flag, answer.addresses->front(), core_.config.is_http_public)
                : Status(Error{ErrorCode::Unavailable, fmt::format("{} needs an address: {}", flag,
                                                                   answer.addresses.error().text)});
        if (usable) {
            server->address = answer.addresses->front();
        } else {
            auto missing = missing_;
            missing[flag] = usable.error().text;
            note_missing(std::move(missing));
        }
    }
    if (is_asked_for) {
        start_servers();
    }
    return is_asked_for;
}

void SnapshotMaker::note_missing(std::map<std::string, std::string> missing) {
    for (const auto& [flag, problem] : missing) {
        if (const auto known = missing_.find(flag);
            known == missing_.end() || known->second != problem) {
            core_.log->error("{}; the agent goes on without it, and tries again", problem);
        }
    }
    missing_ = std::move(missing);
}

Document SnapshotMaker::missing_servers() const {
    Document sentences = Document::array();
    for (const auto& [flag, problem] : missing_) {
        sentences.push_back(problem);
    }
    return sentences;
}

void SnapshotMaker::tick() {
    if (core_.now >= next_start_) {
        start();
    }
}

Instant SnapshotMaker::next_deadline() const {
    if (initial_sync_ != shown_sync_) {
        return core_.now;
    }
    const bool has_changed = !shown_view_ || shown_view_->seq() != core_.recorder.view().seq();
    // Even without HTTP or DNS servers, a change needs a snapshot, to track dead members' services.
    return has_changed     ? shown_at_ + kSnapshotPause
           : has_servers() ? shown_at_ + kSnapshotInterval
                           : kNever;
}

void SnapshotMaker::on_events(EventBatch events) {
    if (!core_.config.http || events->empty()) {
        return;
    }
    count_starts(*events);
    events_.push_back(std::move(events));
    std::size_t count = 0;
    auto kept = events_.end();
    while (kept != events_.begin() && count < kEventsKeptMax) {
        count += (*--kept)->size();
    }
    events_.erase(events_.begin(), kept);
}

// Counts starts of instances, except in the agent's first seconds, when it learns of instances that
// were running already.
void SnapshotMaker::count_starts(const std::vector<Event>& events) {
    const auto is_start = [](const Event& event) {
        return event.type == EventType::Service && event.instance &&
               event.service_change == ServiceChange::Started;
    };
    if (core_.now < core_.started.at + kLearnsFor || std::ranges::none_of(events, is_start)) {
        return;
    }
    ServiceStarts starts = *starts_;
    for (const Event& event : events) {
        if (is_start(event) &&
            (starts.size() < kCountedMax || starts.contains(event.instance->service))) {
            ++starts[event.instance->service];
        }
    }
    if (starts.size() == kCountedMax && starts_->size() < kCountedMax) {
        core_.log->warn("the metrics count the starts of {} services, and of no further ones",
                        kCountedMax);
    }
    starts_ = std::make_shared<const ServiceStarts>(std::move(starts));
}

void SnapshotMaker::show(Document info) {
    // Queries wait for the whole list, so the status needn't follow each page of it.
    if (core_.first_list != FirstList::Arriving) {
        status_.observe(core_.recorder.shared_view(), core_.moment());
    }
    const ServiceLosses& present = status_.losses();
    shown_view_ = core_.recorder.shared_view();
    auto snapshot = std::make_shared<Snapshot>();
    snapshot->taken = core_.now;
    snapshot->view = shown_view_;
    snapshot->lost_services = present.lost;
    snapshot->unserved_services = present.unserved;
    snapshot->expected = present.expected;
    snapshot->service_starts = starts_;
    snapshot->ring = core_.recorder.ring();
    snapshot->is_ring_old = core_.recorder.is_ring_old();
    snapshot->streamed_at = core_.streamed_at;
    snapshot->agreement = agreement_of(core_.engine.status(core_.now));
    snapshot->info = std::move(info);
    snapshot->observations = observations_of(core_.engine, core_.now);
    snapshot->events = events_;
    snapshot->service_uses = core_.service_uses;
    snapshot->rings = core_.rings;
    snapshot->initial_sync = initial_sync_;
    snapshot->is_list_partial = core_.engine.list_progress().is_partial;
    snapshot->is_of_program = core_.config.lifeline.has_value();
    if (servers_->show(std::move(snapshot))) {
        shown_sync_ = initial_sync_;
        shown_at_ = core_.now;
    }
}

ServiceLosses SnapshotMaker::losses() {
    status_.observe(core_.recorder.shared_view(), core_.moment());
    return status_.losses();
}

}  // namespace memberd

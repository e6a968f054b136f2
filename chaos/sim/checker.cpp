#include "chaos/sim/checker.hpp"

#include <algorithm>
#include <utility>

#include "chaos/sim/call_log.hpp"
#include "chaos/sim/reencode.hpp"

namespace memberd::sim {

// --- The facts about each run ---

Ghost& Ghosts::began(ProcessId process, const Engine& engine, std::string_view cluster) {
    const MemberView self = engine.self();
    const MetadataPool::Entry& metadata = engine.metadata_pool()[self.metadata];
    const auto run = static_cast<std::uint32_t>(list_.size());
    if (process >= running_.size()) {
        running_.resize(process + 1U, kNone);
    }
    running_[process] = run;
    by_instance_[self.claim.instance] = run;
    list_.push_back({run, process, std::string(metadata.name()),
                     static_cast<std::uint32_t>(name_key(cluster)), metadata.endpoint,
                     self.claim.instance, numbers_of(self.claim), &engine});
    return list_.back();
}

void Ghosts::ended(ProcessId process) {
    Ghost& ghost = running(process);
    ghost.issued = issued(ghost);
    ghost.engine = nullptr;
    running_[process] = kNone;
}

const Ghost* Ghosts::find(std::uint64_t instance) const {
    const auto found = by_instance_.find(instance);
    return found == by_instance_.end() ? nullptr : &list_[found->second];
}

std::string Ghosts::name_at(const Endpoint& endpoint) const {
    const auto last = std::find_if(list_.rbegin(), list_.rend(),
                                   [&](const Ghost& ghost) { return ghost.endpoint == endpoint; });
    // The address of a member that hasn't started yet is its number.
    const auto address = address_of(endpoint);
    return last != list_.rend() ? last->who() : address ? name_of(*address) : to_string(endpoint);
}

Numbers Ghosts::issued(const Ghost& ghost) {
    return ghost.engine == nullptr ? ghost.issued
                                   : std::max(ghost.issued, numbers_of(ghost.engine->self().claim));
}

// --- I9 ---

namespace {

std::size_t bytes_max(const Message& message) {
    const bool is_probe =
        std::holds_alternative<Ping>(message.body) || std::holds_alternative<Ack>(message.body) ||
        std::holds_alternative<PingReq>(message.body) ||
        std::holds_alternative<Nack>(message.body) || std::holds_alternative<Alive>(message.body) ||
        std::holds_alternative<Suspicion>(message.body);
    return is_probe ? kProbeBytesMax : kMessageBytesMax;
}

bool is_same(Bytes a, Bytes b) {
    return std::ranges::equal(a, b);
}

}  // namespace

std::vector<SentMessage> read_sent(const Ghost& ghost,
                                   Instant now,
                                   const Output& out,
                                   Violations& violations) {
    std::vector<SentMessage> sent;
    for (const Send& send : out.sends) {
        SentMessage each{&send, out.bytes_of(send), {}};
        // When the same message goes to many members, it is decoded and checked once.
        if (!sent.empty() && is_same(sent.back().bytes, each.bytes)) {
            sent.push_back({&send, sent.back().bytes, sent.back().message});
            continue;
        }
        const auto report = [&](std::string_view what) {
            violations.add(
                now, "I9",
                fmt::format("{} sends {} bytes that {}", ghost.who(), each.bytes.size(), what));
        };
        if (decode(each.bytes, each.message) != DecodeStatus::Ok) {
            report("can't be decoded");
            continue;
        }
        if (each.bytes.size() > bytes_max(each.message)) {
            report("exceed the limit of their type");
        }
        if (!is_same(reencode(each.message), each.bytes)) {
            report("change when they are encoded again");
        }
        sent.push_back(each);
    }
    return sent;
}

// --- All checkers ---

Checker::Checker(const WorldOptions& options, const MetadataPool& pool, const Network& network)
    : log_(options.log),
      pool_(pool),
      network_(network),
      identity_(options.engine, ghosts_),
      evidence_(options.engine.timing),
      load_(options.engine.timing),
      probes_(options.engine.timing),
      contract_(options.engine.timing),
      told_(options.engine.timing),
      returns_(options.engine.timing) {}

void Checker::began(Instant now,
                    ProcessId process,
                    const Engine& engine,
                    std::string_view cluster) {
    const Ghost& ghost = ghosts_.began(process, engine, cluster);
    deaths_.push_back(0);
    probes_sent_.push_back(0);
    timers_due_.push_back(kNever);
    identity_.began(ghost);
    evidence_.began();
    view_.began(ghost);
    returns_.began(now, process);
    load_.disturbed(now);
    ++running_;
}

void Checker::restored(ProcessId process) {
    view_.snapshot(ghosts_.running(process));
    returns_.restored(process);
}

void Checker::ended(Instant now, ProcessId process) {
    const Ghost& ghost = ghosts_.running(process);
    identity_.ended(now, ghost);
    evidence_.ended(ghost);
    view_.ended(ghost);
    returns_.ended(now, process);
    load_.disturbed(now);
    --running_;
    ghosts_.ended(process);
}

void Checker::stood_still(Instant now, Instant local, ProcessId process, Duration gap) {
    const Ghost& ghost = ghosts_.running(process);
    evidence_.stood_still(ghost, local, gap);
    load_.disturbed(now);
}

void Checker::hears(ProcessId process, Bytes bytes) {
    // Engines ignore messages of other clusters and their own.
    const Ghost& ghost = ghosts_.running(process);
    has_heard_ =
        decode(bytes, heard_) == DecodeStatus::Ok && !std::holds_alternative<Refuse>(heard_.body) &&
        heard_.envelope.cluster == ghost.cluster && heard_.envelope.instance != ghost.instance;
}

void Checker::judge(Instant now, Instant local, ProcessId process, const Output& out) {
    const Ghost& ghost = ghosts_.running(process);
    const std::vector<SentMessage> sent = read_sent(ghost, now, out, violations_);
    const std::uint64_t deaths = ghost.engine->counters().deaths;
    const std::uint64_t probes = ghost.engine->counters().probes;
    const Instant due = std::exchange(timers_due_[ghost.run], ghost.engine->next_deadline());
    const EngineCall call{now,
                          local,
                          ghost,
                          ghosts_,
                          *ghost.engine,
                          out,
                          has_heard_ ? &heard_ : nullptr,
                          sent,
                          pool_,
                          network_,
                          deaths - std::exchange(deaths_[ghost.run], deaths),
                          probes - std::exchange(probes_sent_[ghost.run], probes),
                          link_ ? &*link_ : nullptr,
                          due < local ? local - due : Duration::zero()};
    if (log_) {
        write_call(*log_, call);
    }
    identity_.judge(call, violations_);
    view_.judge(call, violations_);
    load_.judge(call, running_, violations_);
    if (!has_forger_) {
        evidence_.judge(call, violations_);
        returns_.judge(call);
        probes_.judge(call, load_.is_calm(now), violations_);
        // No injected fault damages a record, so anti-entropy must work between peers that talk.
        for (const auto& [peer, member] : ghost.engine->unsynced_records(local)) {
            violations_.add(
                now, "I19",
                fmt::format("{} reports that syncs with {} don't repair the record of '{}'",
                            ghost.who(), peer, member));
        }
    }
    has_heard_ = false;
    link_.reset();
}

void Checker::left_over(Instant now, std::size_t packets, std::size_t metadata) {
    if (packets + metadata > 0) {
        violations_.add(
            now, "I18",
            fmt::format("{} packets and {} entries of the metadata pool were not released", packets,
                        metadata));
    }
}

}  // namespace memberd::sim

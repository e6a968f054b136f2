#include "gossip/engine.hpp"

#include <algorithm>
#include <utility>

#include "gossip/core/observers.hpp"
#include "gossip/engine_impl.hpp"
#include "gossip/restart_table.hpp"

namespace memberd {
namespace {

constexpr Duration kCallerProbeTimeout = std::chrono::seconds(2);
constexpr std::size_t kCallerProbesMax = 1024;

bool may_probe(const Core& core) {
    return core.open_pings.count(PingPurpose::Caller) < kCallerProbesMax;
}

// The row of a live member other than this one; kNoRow if the name has none.
Row live_peer(const Core& core, std::string_view name) {
    const Row row = core.table.find(name);
    return row != core.self && core.table.is_live(row) ? row : kNoRow;
}

// Tracks a probe that the engine's user has requested, until its ack or timeout: a ping to
// `member`, or a ping-req that asks `member` to ping `about`. Returns its sequence number.
std::uint32_t note_probe(Core& core, Row member, Row about, std::uint64_t cookie) {
    // The ping never expires by itself. Its timer ends it, and reports the failure to the caller.
    const std::uint32_t sequence =
        core.open_pings.open(core.now, {.purpose = PingPurpose::Caller,
                                        .instance = core.table.metadata(member).instance,
                                        .until = kNever,
                                        .about = about,
                                        .cookie = cookie});
    core.timers.set(core.now + kCallerProbeTimeout, TimerKind::CallerProbe, sequence);
    return sequence;
}

std::vector<std::string_view> names_of(const Core& core, const std::vector<Row>& members) {
    std::vector<std::string_view> names;
    for (const Row row : members) {
        names.push_back(core.name_of(row));
    }
    return names;
}

}  // namespace

Engine::Engine(EngineConfig config,
               const Metadata& self,
               std::uint64_t generation,
               MetadataPool& pool,
               std::uint64_t seed,
               Instant now)
    : impl_(std::make_unique<EngineImpl>(std::move(config), self, generation, pool, seed, now)) {}

Engine::~Engine() = default;
Engine::Engine(Engine&&) noexcept = default;
Engine& Engine::operator=(Engine&&) noexcept = default;

void Engine::receive(Instant now, ReplyToken reply_token, Bytes bytes, Output& out) {
    impl_->run(now, out, [&] { impl_->receive(reply_token, bytes); });
}

void Engine::advance(Instant now, Output& out) {
    impl_->run(now, out, [&] { impl_->fire(now); });
}

void Engine::link(Instant now, const LinkEvent& event, Output& out) {
    impl_->run(now, out, [&] { impl_->detection.on_link(event); });
}

void Engine::resumed(Instant now, Duration gap, Output& out) {
    impl_->run(now, out, [&] {
        impl_->core.note_evidence(EvidenceKind::StoodStill, impl_->core.self, kNoRow, gap);
        impl_->core.open_pings.on_resume();
        impl_->claims.pending_deaths().on_resume(gap);
        impl_->removal.on_resume(gap);
        impl_->joining.on_resume();
        impl_->detection.on_resume(gap);
    });
}

void Engine::join(Instant now, std::span<const Endpoint> seeds, Output& out) {
    impl_->run(now, out, [&] { impl_->joining.set_seeds(seeds); });
}

void Engine::set_expects_peers(bool expects_peers) {
    impl_->absence.set_expects_peers(expects_peers);
}

void Engine::leave(Instant now, Output& out) {
    impl_->run(now, out, [&] { impl_->leaving.begin(false); });
}

void Engine::announce_restart(Instant now, Output& out) {
    impl_->run(now, out, [&] {
        // A member whose death is confirmed, or that gets no answers, ends without announcing its
        // restart. The announcement would refute its death, and observers would ignore for
        // `restart_grace` that they can't reach it (PROTOCOL.md, "Leaving").
        const Core& core = impl_->core;
        const bool may_be_gone = core.standing.is_held_back() ||
                                 core.standing.is_alone(core.table) ||
                                 impl_->detection.is_in_doubt_from_silence();
        may_be_gone ? impl_->leaving.end_quietly() : impl_->leaving.begin(true);
    });
}

std::vector<std::uint8_t> Engine::hand_over_table(Instant now) {
    Core& core = impl_->core;
    core.now = now;
    const bool misses_peers = core.table.missing() > 0 &&
                              (core.standing.is_cut_off() || core.standing.is_alone(core.table));
    return misses_peers || impl_->unconfirmed.is_any_shown_live() ? std::vector<std::uint8_t>()
                                                                  : encode_restart_table(*impl_);
}

Status Engine::inherit_table(Instant now, Bytes table, Duration away, Output& out) {
    Status status;
    impl_->run(now, out, [&] { status = apply_restart_table(*impl_, table, away); });
    return status;
}

void Engine::set_start_phase(Instant now, StartPhase phase) {
    impl_->core.now = now;
    impl_->list_check.set_phase(phase);
}

void set_attributes(Metadata& metadata, const Attributes& attributes) {
    metadata.zone = attributes.zone;
    metadata.weight_milli = attributes.weight_milli;
    metadata.set_weight_milli = attributes.set_weight_milli;
    metadata.health = attributes.health;
    metadata.tags = attributes.tags;
    metadata.key_id = attributes.key_id;
    metadata.accepted_keys = attributes.accepted_keys;
    metadata.trouble = attributes.trouble;
    metadata.cordons = attributes.cordons;
    metadata.takes_keys = attributes.takes_keys;
    metadata.keyring = attributes.keyring;
    metadata.endpoint = attributes.endpoint.value_or(metadata.endpoint);
}

bool Engine::set_attributes(Instant now, const Attributes& attributes, Output& out) {
    Core& core = impl_->core;
    Metadata metadata = core.pool.open(core.table[core.self].metadata);
    const bool is_moved = attributes.endpoint && *attributes.endpoint != metadata.endpoint;
    memberd::set_attributes(metadata, attributes);
    if (core.life.has_stopped() || core.life.is_leaving() || !is_valid(metadata)) {
        return false;
    }
    if (core.standing.waits_to_be_reached() && !is_moved) {
        impl_->deferred_attributes = attributes;
        return true;
    }
    impl_->deferred_attributes.reset();
    impl_->run(now, out, [&] { impl_->announce(attributes); });
    return true;
}

bool Engine::put_service(Instant now, const ServiceInstance& instance, Output& out) {
    bool done = false;
    impl_->run(now, out, [&] { done = impl_->services.put(instance); });
    return done;
}

void Engine::remove_service(Instant now,
                            std::string_view service,
                            std::uint32_t number,
                            Output& out) {
    impl_->run(now, out, [&] { impl_->services.remove(service, number); });
}

void Engine::set_used_members(Instant now, std::span<const std::string_view> names, Output& out) {
    std::vector<Row> members;
    for (const std::string_view name : names) {
        if (const Row row = live_peer(impl_->core, name); row != kNoRow) {
            members.push_back(row);
        }
    }
    impl_->run(now, out, [&] { impl_->detection.links().set_used(std::move(members)); });
}

bool Engine::forget(Instant now, std::string_view name, Output& out) {
    bool done = false;
    impl_->run(now, out, [&] { done = impl_->claims.forget(impl_->core.table.find(name)); });
    return done;
}

void Engine::retain_death(std::string_view name) {
    if (const Row row = impl_->core.table.find(name); row != kNoRow) {
        impl_->core.table.set_retained(row, true);
    }
}

void Engine::release_death(std::string_view name) {
    if (const Row row = impl_->core.table.find(name); row != kNoRow) {
        impl_->core.table.set_retained(row, false);
    }
}

void Engine::note_own_absence() {
    impl_->absence.note_absence();
}

bool Engine::probe(Instant now, std::string_view name, std::uint64_t cookie, Output& out) {
    Core& core = impl_->core;
    const Row member = core.table.find(name);
    if (member == kNoRow || member == core.self || !core.table[member].is_listed ||
        !may_probe(core)) {
        return false;
    }
    return impl_->run(now, out, [&] {
        const std::uint32_t sequence = note_probe(core, member, kNoRow, cookie);
        core.outbox.request(core.endpoint_of(member), Ping{sequence});
    });
}

bool Engine::probe_from(Instant now,
                        std::string_view helper,
                        std::string_view name,
                        std::uint64_t cookie,
                        Output& out) {
    Core& core = impl_->core;
    const Row asked = live_peer(core, helper);
    const Row member = live_peer(core, name);
    if (asked == kNoRow || member == kNoRow || asked == member || !may_probe(core)) {
        return false;
    }
    return impl_->run(now, out, [&] {
        const PingReq ping_req{note_probe(core, asked, member, cookie), core.name_of(member),
                               core.table.metadata(member).instance, 0};
        core.outbox.request(core.endpoint_of(asked), ping_req);
    });
}

std::vector<std::string> Engine::ask_evidence(Instant now,
                                              std::string_view subject,
                                              std::uint64_t cookie,
                                              Output& out) {
    std::vector<std::string> asked;
    impl_->run(now, out, [&] { asked = impl_->evidence.ask(subject, cookie); });
    return asked;
}

bool Engine::ask_failover(Instant now,
                          std::string_view name,
                          std::uint64_t cookie,
                          const LeaseQuestion& question,
                          Output& out) {
    Core& core = impl_->core;
    const Row member = core.table.find(name);
    const FailoverQuestion body{cookie, static_cast<std::uint32_t>(question.kind), question.service,
                                question.lease, question.newest_write};
    return member != kNoRow && member != core.self && core.table[member].is_listed &&
           impl_->run(now, out, [&] { core.outbox.request(core.endpoint_of(member), body); });
}

void Engine::answer_failover(Instant now,
                             const HeardQuestion& question,
                             const LeaseAnswer& answer,
                             Output& out) {
    FailoverAnswer body;
    body.cookie = question.cookie;
    body.is_yes = answer.is_yes;
    body.id = answer.id;
    body.is_in_maintenance = answer.is_in_maintenance;
    const std::size_t count = std::min(answer.waiting.size(), kWaitingCountMax);
    std::copy_n(answer.waiting.begin(), count, body.waiting);
    body.waiting_count = static_cast<std::uint8_t>(count);
    body.newest_write = answer.newest_write;
    body.clock_ms = answer.clock_ms;
    impl_->run(now, out, [&] { impl_->core.outbox.reply(question.reply_to, body); });
}

void Engine::complain(Instant now,
                      std::string_view name,
                      std::string_view service,
                      std::uint32_t number,
                      Duration lasts,
                      Output& out) {
    Core& core = impl_->core;
    const Complaint body{service, number, to_wire_ms(lasts)};
    if (const Row member = live_peer(core, name); member != kNoRow) {
        impl_->run(now, out, [&] { core.outbox.request(core.endpoint_of(member), body); });
    }
}

void Engine::send_key(Instant now, std::string_view name, const SharedKey& key, Output& out) {
    Core& core = impl_->core;
    const Row member = live_peer(core, name);
    if (member == kNoRow) {
        return;
    }
    std::vector<std::uint8_t> missing;
    for (const std::string& each : key.missing) {
        wire::Writer(missing).text(each);
    }
    std::vector<std::uint8_t> trusted;
    for (const Endpoint& endpoint : key.trusted) {
        wire::Writer(trusted).binary(to_bytes(endpoint));
    }
    const NewKey body{key.secret,
                      key.began_ms,
                      {missing, static_cast<std::uint32_t>(key.missing.size())},
                      {trusted, static_cast<std::uint32_t>(key.trusted.size())}};
    impl_->run(now, out, [&] { core.outbox.request(core.endpoint_of(member), body); });
}

void Engine::restore(Instant now, std::span<const MemberView> members, Output& out) {
    impl_->begin(now, out);
    impl_->core.table.reserve(members.size() + 1);
    for (const MemberView& member : members) {
        impl_->claims.restore(member);
    }
    impl_->core.view.note_digest_changed();
    impl_->end();
}

Instant Engine::next_deadline() const {
    return impl_->core.life.has_stopped() ? kNever : impl_->core.timers.next();
}

MemberView Engine::self() const {
    return impl_->core.view.view_of(impl_->core.self);
}

bool Engine::stopped() const {
    return impl_->core.life.has_stopped();
}

std::optional<MemberView> Engine::find(std::string_view name) const {
    const Core& core = impl_->core;
    const Row row = core.table.find(name);
    if (row == kNoRow || !core.table[row].is_listed) {
        return std::nullopt;
    }
    return core.view.view_of(row);
}

std::vector<MemberView> Engine::members() const {
    const Core& core = impl_->core;
    std::vector<MemberView> found;
    found.reserve(core.table.size());
    for (Row row = 0; row < core.table.row_count(); ++row) {
        if (core.table[row].used && core.table[row].is_listed) {
            found.push_back(core.view.view_of(row));
        }
    }
    return found;
}

std::vector<ServiceInstance> Engine::services(std::string_view name) const {
    return impl_->core.view.services_of(impl_->core.table.find(name));
}

std::optional<Observation> Engine::observation(Instant now, std::string_view name) const {
    const Row row = impl_->core.table.find(name);
    return row == kNoRow ? std::nullopt : impl_->detection.observation(now, row);
}

void Engine::set_clock(Duration clock) {
    impl_->clocks.set_offset(clock);
}

Duration Engine::clock_behind(Instant now) const {
    return impl_->clocks.behind(now);
}

EngineStatus Engine::status(Instant now) const {
    const Core& core = impl_->core;
    EngineStatus status;
    status.view_digest = view_digest();
    status.ring_digest = core.table.ring_digest();
    status.suspect = core.table.suspected();
    status.alive = core.table.live() - status.suspect - core.table.missing();
    status.dead = core.table.count(MemberState::Dead) + core.table.missing();
    status.left = core.table.count(MemberState::Left);
    status.is_held_back = is_held_back();
    const std::uint64_t expected =
        status.is_held_back ? core.table.ring_digest_without(core.self) : status.ring_digest;
    for (const RecentSenders::Sender& heard : impl_->senders.all()) {
        if (now - heard.at <= RecentSenders::kKeptFor && core.table.is_live(heard.member) &&
            !core.table[heard.member].is_missing) {
            ++status.digests_heard;
            status.digests_equal += heard.ring_digest == expected ? 1 : 0;
        }
    }
    status.local_health = impl_->detection.local_health();
    status.doubt = impl_->detection.doubt_text();
    if (const auto& dead = core.standing.declared_dead) {
        // Zero would say that this member defers no refutation, although its timer is only overdue.
        status.held_for = std::max<Duration>(dead->deadline() - now, std::chrono::nanoseconds(1));
    }
    status.is_alone = core.standing.is_alone(core.table);
    status.joined = impl_->joining.joined();
    status.is_poorly_reached = impl_->detection.is_poorly_reached();
    status.waits_to_be_reached = core.standing.waits_to_be_reached();
    return status;
}

std::uint64_t Engine::view_digest() const {
    return impl_->core.table.view_digest();
}

bool Engine::is_held_back() const {
    return impl_->core.standing.is_held_back();
}

Instant Engine::declared_dead_at() const {
    return impl_->holds.own_death_time();
}

bool Engine::awaits_peer() const {
    return impl_->joining.awaits_peer() && impl_->core.table.in_rings() > 1;
}

ListProgress Engine::list_progress() const {
    return impl_->list_check.progress();
}

const Load& Engine::load() const {
    return impl_->detection.load();
}

const Timeouts& Engine::timeouts() const {
    return impl_->core.timeouts;
}

bool Engine::has_link_trouble() const {
    return !broken_links().empty() || impl_->detection.is_poorly_reached();
}

std::vector<std::string_view> Engine::broken_links() const {
    std::vector<std::string_view> names =
        names_of(impl_->core, impl_->detection.links().monitor().broken());
    std::ranges::sort(names);
    return names;
}

LinkReportCounts Engine::link_report_counts() const {
    const MemberTable& table = impl_->core.table;
    const std::uint64_t own_key = table.metadata(impl_->core.self).key;
    LinkReportCounts counts;
    std::vector<std::pair<std::uint64_t, bool>> members;  // key, and whether it is poorly reached
    for (Row row = 0; row < table.row_count(); ++row) {
        if (table.is_live(row)) {
            const MetadataPool::Entry& metadata = table.metadata(row);
            counts.position += metadata.key < own_key ? 1U : 0U;
            counts.reporters += metadata.reports_broken_links ? 1U : 0U;
            members.emplace_back(metadata.key, metadata.is_poorly_reached);
        }
    }
    counts.sentinels = std::min(table.live(), LinkReportCounts::kSentinelsMax);
    const auto end = members.begin() + counts.sentinels;
    std::nth_element(members.begin(), end, members.end());
    counts.poorly_reached_sentinels = static_cast<std::uint32_t>(
        std::count_if(members.begin(), end, [](const auto& member) { return member.second; }));
    return counts;
}

const EngineCounters& Engine::counters() const {
    return impl_->core.counters;
}

const FlightRecorder& Engine::flight_recorder() const {
    return impl_->core.recorder;
}

const MetadataPool& Engine::metadata_pool() const {
    return impl_->core.pool;
}

std::vector<UnsyncedRecord> Engine::unsynced_records(Instant now) const {
    return impl_->anti_entropy.watch().unsynced(now);
}

std::size_t Engine::table_bytes() const {
    return impl_->core.table.memory_bytes();
}

EngineBacklog Engine::backlog(Instant now) const {
    EngineBacklog backlog;
    backlog.records = impl_->core.table.size();
    backlog.updates = impl_->core.queue.size();
    backlog.suspicions = impl_->detection.suspicion_count();
    backlog.pending_deaths = impl_->claims.pending_deaths().size();
    backlog.name_checks = impl_->joining.check_count(now);
    return backlog;
}

std::vector<std::string_view> Engine::subjects() const {
    return names_of(impl_->core, impl_->detection.subjects().regular());
}

std::vector<std::string_view> Engine::observers() const {
    return names_of(impl_->core, impl_->detection.subjects().observers());
}

std::vector<std::string_view> Engine::observers_of(std::string_view name) const {
    const Core& core = impl_->core;
    std::vector<Row> rows;
    if (const Row row = core.table.find(name); row != kNoRow && core.table.is_live(row)) {
        find_observers(core.table, row, static_cast<int>(core.timing.ring_count), rows);
    }
    return names_of(core, rows);
}

}  // namespace memberd

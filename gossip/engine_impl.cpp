#include "gossip/engine_impl.hpp"

#include <algorithm>
#include <span>
#include <string>
#include <utility>

#include "detector/check.hpp"
#include "detector/random.hpp"

namespace memberd {
namespace {

constexpr Duration kSweepInterval = std::chrono::seconds(20);
constexpr std::size_t kOutdatedToldMax = 16;
// No further claim is added to an answer that is longer than this; with one more profile it is
// still far below kMessageBytesMax.
constexpr std::size_t kOutdatedBytes = std::size_t{16} * 1024;
// Where more members live, one in so many tells a dead one so.
constexpr std::uint32_t kAllTell = 16;
constexpr std::uint64_t kTellOneIn = 4;
constexpr std::size_t kDigestsHeardMax = 256;
// So long after its start, a member that no seed has let in doesn't defend its name.
constexpr Duration kNewcomerFor = std::chrono::seconds(10);

}  // namespace

EngineImpl::EngineImpl(EngineConfig config,
                       const Profile& self,
                       std::uint64_t generation,
                       ProfilePool& pool,
                       std::uint64_t seed,
                       Instant now)
    : core(std::move(config), self, generation, pool, seed, now),
      removal(core),
      isolation(core),
      claims(core, removal, isolation),
      anti_entropy(core),
      services(core),
      old_agents(core, claims),
      joining(core, claims, anti_entropy, services),
      evidence(core),
      failover(core),
      detection(core, claims, removal, isolation) {
    core.timers.set(now + core.random.between(Duration::zero(), kSweepInterval), TimerKind::Sweep);
    joining.start();
}

void EngineImpl::begin(Instant now, Output& out) {
    MEMBERD_CHECK(now >= core.now, "time went backwards");
    core.now = now;
    core.out = &out;
    known_changes = out.changes.size();
    if (out.changes.empty()) {  // The caller still reads the profiles of earlier changes.
        core.release_retired();
    }
    // Also before a message is heard: what waited while this process stood still is no evidence of
    // today.
    const Instant due = core.timers.next();
    if (due < now) {
        detection.late(due);
    }
}

void EngineImpl::end() {
    pass_events();
    if (!core.has_stopped) {
        if (deferred_attributes && !core.is_leaving &&
            removal.held_for(core.now) == Duration::zero()) {
            announce(*std::exchange(deferred_attributes, std::nullopt));
        }
        detection.settle();
        pass_events();
        set_flush();
    }
    complete_changes();
    core.out = nullptr;
}

// Only now: in a message, the services of a member follow the claim that it is alive.
void EngineImpl::complete_changes() {
    for (Change& change : std::span(core.out->changes).subspan(known_changes)) {
        const Row row = core.table.find(core.pool[change.profile].name());
        if (change.kind != ChangeKind::Services) {
            change.services = core.services_of(row);
        }
        if (row != kNoRow) {
            change.observation = detection.observation(core.now, row);
        }
    }
}

// --- Messages ---

void EngineImpl::receive(ReplyToken token, Bytes bytes) {
    ++core.counters.received;
    Message message;
    switch (decode(bytes, message)) {
        case DecodeStatus::Ok:
            break;
        case DecodeStatus::Malformed:
            ++core.counters.malformed;
            return;
        case DecodeStatus::OtherVersion:
            ++core.counters.other_version;
            joining.refuse_stranger(RefuseCode::OtherVersion, token);
            return;
        case DecodeStatus::UnknownType:
            ++core.counters.unknown_type;
            return;
    }
    if (const auto* refuse = std::get_if<Refuse>(&message.body)) {
        joining.on_refuse(*refuse, token);
        return;
    }
    if (is_unasked(message, token)) {
        ++core.counters.unasked;
        return;
    }
    if (message.envelope.cluster != core.cluster_hash) {
        ++core.counters.other_cluster;
        if (const auto* join = std::get_if<Join>(&message.body)) {
            core.notice(NoticeKind::StrangerRefused,
                        static_cast<std::uint8_t>(RefuseCode::OtherCluster), {}, 0,
                        std::string(message.envelope.name) + " of cluster '" +
                            std::string(join->cluster) + "' asked to join, " +
                            core.config.self_text() + " belongs to cluster '" +
                            core.config.cluster + "'");
        }
        joining.refuse_stranger(RefuseCode::OtherCluster, token);
        return;
    }
    if (message.envelope.instance == core.table.profile(core.self).instance) {
        return;  // Our own words, through a seed address that leads back here.
    }
    const bool is_newcomer =
        !joining.welcomed() && core.now - core.table[core.self].since < kNewcomerFor;
    if ((!joining.joined() || is_newcomer) && std::holds_alternative<Ping>(message.body) &&
        message.envelope.name == core.name_of(core.self)) {
        // A member with our name asks whether we live. A newcomer must not win the name from it.
        // It may be a copy of that machine, and have joined only because others looked for somebody
        // at its address.
        return;
    }
    if (old_agents.holds_back(message, token, bytes)) {
        return;
    }
    handle(message, token);
    while (const auto cleared = old_agents.take_cleared()) {
        if (!core.has_stopped && decode(cleared->bytes, message) == DecodeStatus::Ok) {
            handle(message, cleared->token);
        }
    }
}

void EngineImpl::handle(const Message& message, ReplyToken token) {
    if (token != 0) {
        ++core.request_count;
        removal.on_request();
        joining.on_request();
    }
    if (const auto* join = std::get_if<Join>(&message.body)) {
        joining.on_join(message, *join, token);
        detection.heard(core.table.find(message.envelope.name));
        enlighten(message, token, core.table.find(message.envelope.name));
        return;
    }
    apply_updates(message, core.table.find(message.envelope.name));
    pass_events();
    if (core.has_stopped) {
        return;
    }
    const Row sender = find_sender(message.envelope);
    detection.heard(sender);
    if (token != 0) {
        detection.reached_by(sender);
    }
    dispatch(message, token, sender);
    pass_events();
    enlighten(message, token, core.table.find(message.envelope.name));
}

// Answers come only on connections that this member has opened, and a welcome only after a join.
bool EngineImpl::is_unasked(const Message& message, ReplyToken token) const {
    if (std::holds_alternative<Welcome>(message.body)) {
        return token != 0 || !joining.awaits_answer();
    }
    return token != 0 && (std::holds_alternative<Ack>(message.body) ||
                          std::holds_alternative<LeaveAck>(message.body) ||
                          std::holds_alternative<Evidence>(message.body) ||
                          std::holds_alternative<FailoverAnswer>(message.body));
}

// The sender's row if the run that speaks is the one that we know.
Row EngineImpl::find_sender(const Envelope& envelope) {
    const Row sender = core.table.find(envelope.name);
    if (sender == kNoRow || sender == core.self ||
        core.table.profile(sender).instance != envelope.instance) {
        return kNoRow;
    }
    if (core.table.is_live(sender)) {
        joining.heard_from_member();
        note_digest(sender, envelope.ring_digest);
    }
    return sender;
}

void EngineImpl::apply_updates(const Message& message, Row sender) {
    const bool from_table =
        std::holds_alternative<Sync>(message.body) || std::holds_alternative<Welcome>(message.body);
    Update update;
    for (ListCursor<Update> cursor(message.updates); cursor.next(update);) {
        if (old_agents.knows(update.claim.instance)) {
            continue;  // Members of 0.1.0 would take it in again.
        }
        claims.apply(update,
                     from_table                    ? Source::Sync
                     : is_doubtful(update, sender) ? Source::Doubtful
                                                   : Source::Gossip,
                     sender);
        if (update.services_version != 0) {
            services.on_list(update);
        }
        pass_events();
    }
}

// True for a death that this member has reason to doubt. It waits for an answer of those who say
// so, as after a cut. Or it has just heard the accused, and nobody can find a death so quickly.
bool EngineImpl::is_doubtful(const Update& update, Row teller) {
    if (update.claim.state != MemberState::Dead) {
        return false;
    }
    const Row accused = core.table.find(update.name);
    const Instant lately = core.now - core.timing.probe_timeout_min;
    bool has_reason = detection.may_be_cut_off(teller) ||
                      std::any_of(digests.begin(), digests.end(), [&](const DigestHeard& heard) {
                          return heard.member == accused && heard.at > lately;
                      });
    for (std::size_t i = 0; i < update.accuser_count; ++i) {
        has_reason = has_reason || detection.may_be_cut_off(core.table.find(update.accusers[i]));
    }
    return has_reason;
}

void EngineImpl::dispatch(const Message& message, ReplyToken token, Row sender) {
    if (const auto* welcome = std::get_if<Welcome>(&message.body)) {
        joining.on_welcome(message, *welcome, token, sender);
    } else if (const auto* sync = std::get_if<Sync>(&message.body)) {
        anti_entropy.on_items(sync->items, token, sender, false);
    } else if (const auto* leave = std::get_if<Leave>(&message.body)) {
        joining.on_leave(*leave, token);
    } else if (const auto* leave_ack = std::get_if<LeaveAck>(&message.body)) {
        joining.on_leave_ack(*leave_ack, sender);
    } else if (const auto* request = std::get_if<EvidenceRequest>(&message.body)) {
        evidence.on_evidence_request(*request, token, sender);
    } else if (const auto* reply = std::get_if<Evidence>(&message.body)) {
        evidence.on_evidence(*reply, sender);
    } else if (const auto* news = std::get_if<ServiceNews>(&message.body)) {
        services.on_service_news(*news, sender);
    } else if (const auto* question = std::get_if<FailoverQuestion>(&message.body)) {
        failover.on_question(*question, token, sender);
    } else if (const auto* answer = std::get_if<FailoverAnswer>(&message.body)) {
        failover.on_answer(*answer, sender);
    } else if (const auto* complaint = std::get_if<Complaint>(&message.body)) {
        on_complaint(*complaint, sender);
    } else if (const auto* key = std::get_if<NewKey>(&message.body)) {
        on_key(*key, sender);
    } else {
        probing(message, token, sender);
    }
}

void EngineImpl::on_complaint(const Complaint& complaint, Row sender) {
    if (sender == kNoRow || !core.table.is_live(sender)) {
        return;
    }
    const Duration lasts = std::chrono::milliseconds(complaint.lasts_ms);
    if (lasts > Duration::zero()) {
        core.note_evidence(EvidenceKind::RequestsFail, core.self, sender, lasts);
    }
    core.out->complaints.push_back({std::string(core.name_of(sender)),
                                    std::string(complaint.service), complaint.number, lasts});
}

void EngineImpl::on_key(const NewKey& key, Row sender) {
    if (sender == kNoRow || !core.table.is_live(sender)) {
        return;
    }
    SharedKey heard;
    std::copy(key.secret.begin(), key.secret.end(), heard.secret.begin());
    heard.began_ms = key.began_ms;
    std::string_view name;
    for (ListCursor<std::string_view> cursor(key.missing); cursor.next(name);) {
        heard.missing.emplace_back(name);
    }
    Endpoint trusted;
    for (ListCursor<Endpoint> cursor(key.trusted); cursor.next(trusted);) {
        heard.trusted.push_back(trusted);
    }
    core.out->keys.push_back({std::string(core.name_of(sender)), std::move(heard)});
}

void EngineImpl::probing(const Message& message, ReplyToken token, Row sender) {
    if (const auto* ping = std::get_if<Ping>(&message.body)) {
        if (token != 0) {
            detection.on_ping(*ping, sender, token);
        }
    } else if (const auto* ack = std::get_if<Ack>(&message.body)) {
        on_ack(*ack, message, sender);
    } else if (const auto* ping_req = std::get_if<PingReq>(&message.body)) {
        detection.on_ping_req(*ping_req, sender, token);
    } else if (const auto* nack = std::get_if<Nack>(&message.body)) {
        detection.on_nack(*nack, sender);
    } else if (const auto* alive = std::get_if<Alive>(&message.body)) {
        detection.on_alive(*alive, sender);
    } else if (const auto* suspicion = std::get_if<Suspicion>(&message.body)) {
        detection.on_suspicion(suspicion->entries, sender, token);
    }
}

// Whoever told us something old, or does not know what we hold of it, hears the newer claims.
void EngineImpl::enlighten(const Message& message, ReplyToken token, Row sender) {
    std::vector<Row>& outdated = claims.outdated();
    if (const auto contested = std::exchange(claims.contested(), std::nullopt)) {
        joining.check_own_name(*contested);
    }
    const bool sender_is_known = sender != kNoRow && sender != core.self;
    const bool same_run =
        sender_is_known && core.table.profile(sender).instance == message.envelope.instance;
    // Two that hold themselves back would tell each other of their deaths for ever.
    const bool is_held = removal.held_for(core.now) > Duration::zero();
    const bool is_ping = std::holds_alternative<Ping>(message.body);
    const bool is_dead = same_run && !core.table.is_live(sender) &&
                         core.table[sender].generation == message.envelope.generation &&
                         core.table[sender].incarnation >= message.envelope.incarnation;
    if (is_dead && is_ping) {
        // By this it knows whether it was removed. So this alone is in the ack, where it always
        // fits.
        core.scratch.clear();
        Encoder(core.scratch).update(core.update_of(sender, false));
        core.add_to_reply(token, 1, core.scratch);
    } else if (is_dead && !is_held && !others_will_tell(sender)) {
        outdated.push_back(sender);  // It must hear that, to refute.
    }
    const bool probe =
        std::holds_alternative<Ping>(message.body) || std::holds_alternative<PingReq>(message.body);
    if (!same_run && probe && token != 0 && !core.is_leaving) {
        anti_entropy.start_on(token);  // A member that we don't know: its table and ours differ.
    }
    const bool racing = std::holds_alternative<Gossip>(message.body) &&
                        core.now - core.view_changed_at < core.timing.membership.digest_settle;
    if (racing) {
        // News cross on their way all the time; what is really stale is said again.
        std::erase_if(outdated, [&](Row row) { return row != sender && row != core.self; });
    }
    std::sort(outdated.begin(), outdated.end());
    outdated.erase(std::unique(outdated.begin(), outdated.end()), outdated.end());
    std::erase_if(outdated, [this](Row row) { return !core.table[row].used; });
    outdated.resize(std::min(outdated.size(), kOutdatedToldMax));
    if (!outdated.empty() && (token != 0 || sender_is_known) &&
        !(sender_is_known && was_told(sender, outdated))) {
        tell(outdated, message, token, sender, same_run);
    }
    outdated.clear();
}

// Answers a message with what we hold of these members.
void EngineImpl::tell(const std::vector<Row>& members,
                      const Message& message,
                      ReplyToken token,
                      Row sender,
                      bool same_run) {
    // What comes from a table may be old, and must not look like news.
    const bool is_sync = std::holds_alternative<Sync>(message.body);
    core.scratch.clear();
    std::uint32_t count = 0;
    for (const Row row : members) {
        Encoder(core.scratch).update(core.update_of(row, is_sync));
        ++count;
        if (core.scratch.size() > kOutdatedBytes) {
            break;  // Profiles may be long; whoever lacks the rest will ask again.
        }
    }
    // With the answer to a ping, if that has just been written.
    const bool is_ping = std::holds_alternative<Ping>(message.body);
    if (!is_ping || !same_run || !core.add_to_reply(token, count, core.scratch)) {
        Encoder encoder = core.begin();
        if (is_sync) {
            encoder.message(core.envelope(), Sync{}, count);
        } else {
            encoder.message(core.envelope(), Gossip{}, count);
        }
        encoder.raw(core.scratch);
        core.answer(token, token == 0 ? core.endpoint_of(sender) : Endpoint{});
    }
}

// Whoever is still wrong after a period is told again: what was said may be lost. Who
// is wrong about us is always told.
bool EngineImpl::was_told(Row listener, const std::vector<Row>& news) {
    const bool is_of_self = std::find(news.begin(), news.end(), core.self) != news.end();
    if (is_of_self) {
        return false;
    }
    std::uint64_t key = core.table.profile(listener).instance;
    for (const Row row : news) {
        const Claim claim = core.table.claim(row);
        key = mix64(key ^ claim.generation) + claim.incarnation;
        key = mix64(key ^ row) + static_cast<std::uint64_t>(claim.state);
    }
    return told.repeats(mix64(key), core.now, core.timing.period);
}

// A member that stood still has something to say to many: who asked it meanwhile, who was to hear
// its suspicions. Of those some suffice to tell it that it is dead, and whom it pings.
bool EngineImpl::others_will_tell(Row dead) const {
    const std::uint64_t pair =
        core.table.profile(core.self).instance ^ core.table.profile(dead).instance;
    return core.table.live() > kAllTell && mix64(pair) % kTellOneIn != 0;
}

void EngineImpl::pass_events() {
    // Handlers may cause further events; they are appended and passed on in turn.
    for (std::size_t i = 0; i < core.events.size(); ++i) {
        const MembershipEvent event = core.events[i];
        detection.on_event(event);
        services.on_event(event);
    }
    core.events.clear();
    services.renumber();
}

void EngineImpl::note_digest(Row sender, std::uint64_t ring_digest) {
    std::erase_if(digests, [&](const DigestHeard& d) {
        return d.member == sender || core.now - d.at > kDigestsHeardFor;
    });
    if (digests.size() < kDigestsHeardMax) {
        digests.push_back({sender, ring_digest, core.now});
    }
}

// Whoever holds a member dead says so in each ping and ack to it.
bool EngineImpl::says_we_are_dead(const Message& message) const {
    const Record& own = core.table[core.self];
    Update update;
    for (ListCursor<Update> cursor(message.updates); cursor.next(update);) {
        if (update.name == core.name_of(core.self) && update.claim.state == MemberState::Dead &&
            update.claim.generation == own.generation &&
            update.claim.incarnation >= own.incarnation) {
            return true;
        }
    }
    return false;
}

void EngineImpl::on_ack(const Ack& ack, const Message& message, Row sender) {
    const Envelope& envelope = message.envelope;
    const auto ping = core.open_pings.take_ping(core.now, ack.sequence, envelope.instance);
    const AskedBy asked_by = ping ? ping->asked_by : AskedBy::Detector;
    if (asked_by == AskedBy::Caller) {
        core.out->probe_results.push_back({ping->cookie, true, core.now - ping->sent});
        return;
    }
    if (asked_by == AskedBy::AgeCheck) {
        old_agents.on_ack(*ping, envelope);
        return;
    }
    if (asked_by == AskedBy::NameCheck) {
        joining.on_check_ack(ack, envelope);
        return;
    }
    if (sender != kNoRow) {
        anti_entropy.compare_digests(envelope, sender);
    }
    if (ping && sender != kNoRow) {
        compare_clocks(ack, core.now - ping->sent, sender);
    }
    if (ping && sender != kNoRow && removal.on_answer(sender, *ping, says_we_are_dead(message))) {
        claims.return_now();
    }
    if (asked_by == AskedBy::Detector) {
        detection.on_ack(ack, ping, sender);
    } else if (sender != kNoRow) {
        detection.on_other_ack(sender, ping->sent);
    }
}

void EngineImpl::compare_clocks(const Ack& ack, Duration round_trip, Row sender) {
    constexpr Duration kRoundTripMax = std::chrono::seconds(1);   // Else it says too little.
    constexpr std::uint64_t kClockMax = std::uint64_t{1} << 43U;  // in the year 2248
    if (ack.clock_ms != 0 && ack.clock_ms < kClockMax && core.clock_ms() != 0 &&
        round_trip < kRoundTripMax) {
        const auto ahead = static_cast<std::int64_t>(ack.clock_ms - core.clock_ms());
        clocks.note(core.now, sender, std::chrono::milliseconds(ahead) + round_trip / 2);
    }
}

void EngineImpl::on_caller_timeout(std::uint32_t sequence) {
    if (const auto ping = core.open_pings.give_up(sequence)) {
        core.out->probe_results.push_back({ping->cookie, false, core.now - ping->sent});
    }
}

// --- Time ---

void EngineImpl::fire(Instant now) {
    Timer timer;
    while (!core.has_stopped && core.timers.pop(now, timer)) {
        fire(timer);
        pass_events();
    }
}

void EngineImpl::fire(const Timer& timer) {
    switch (timer.kind) {
        case TimerKind::Sweep:
            core.timers.set(core.now + kSweepInterval, TimerKind::Sweep);
            claims.sweep();
            return;
        case TimerKind::Flush:
            if (timer.at == flush_at) {
                flush();
            }
            return;
        case TimerKind::Contact:
            joining.on_contact();
            return;
        case TimerKind::JoinRetry:
            joining.on_join_retry();
            return;
        case TimerKind::LeaveRetry:
            joining.on_leave_retry();
            return;
        case TimerKind::NameCheck:
            joining.on_name_check(timer);
            return;
        case TimerKind::PendingDeath:
            claims.on_pending_death(timer);
            return;
        case TimerKind::HoldEnd:
            if (removal.on_timer()) {
                claims.return_now();
            }
            return;
        case TimerKind::ServiceNews:
            services.flush(detection.subjects(), detection.observers());
            return;
        case TimerKind::OldServices:
            services.on_old_list(timer.key);
            return;
        case TimerKind::OwnServices:
            services.tell_all();
            return;
        case TimerKind::ServiceDetails:
            services.ask_for_details(timer.key);
            return;
        case TimerKind::CallerProbe:
            on_caller_timeout(timer.key);
            return;
        case TimerKind::Detection:
            if (!core.is_leaving) {
                detection.on_timer();
            }
            return;
    }
}

}  // namespace memberd

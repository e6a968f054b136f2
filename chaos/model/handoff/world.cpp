#include "chaos/model/handoff/world.hpp"

#include <algorithm>
#include <bit>
#include <cstring>
#include <functional>
#include <type_traits>
#include <utility>

namespace memberd::handoff::model {
namespace {

constexpr Mask kAllMachines = bit(kMachines) - 1;
// In ticks of 2 s.
constexpr std::uint8_t kAgentLeaves = 3;
constexpr std::uint8_t kJoinMax = kLimit + 2;
constexpr std::uint8_t kHorizon = 40;      // longer than each timeout
constexpr std::uint8_t kRecoveryMax = 45;  // invariant 3: 90 s

void count_up(std::uint8_t& ticks, std::uint8_t most) {
    ticks = std::min(static_cast<std::uint8_t>(ticks + 1), most);
}

}  // namespace

std::string Action::text() const {
    constexpr std::array kNames{"start",        "stop",          "crash",        "stall",
                                "freeze",       "hang-callback", "kill-agent",   "stop-agent",
                                "isolate",      "unreach",       "slow-request", "resume",
                                "return-agent", "rename-agent",  "heal",         "reach",
                                "end-request",  "look",          "end-callback", "wait"};
    const std::string name = kNames.at(static_cast<std::size_t>(act));
    return act == Act::Wait ? name : name + '(' + static_cast<char>('a' + machine) + ')';
}

bool World::operator==(const World& other) const {
    static_assert(std::has_unique_object_representations_v<World>);
    return std::memcmp(this, &other, sizeof other) == 0;
}

const ProcessState& Model::process(std::size_t i) const {
    return processes[w_.machines[i].state];
}

bool Model::runs(std::size_t i) const {
    return w_.machines[i].state != 0 && w_.machines[i].pause < Pause::Process;
}

bool Model::can_reach(std::size_t from, std::size_t to) const {
    return from == to || (w_.isolated != from + 1 && w_.isolated != to + 1);
}

// In a partial partition, gossip reaches all machines. But the programs on the unreached machine
// and on the next one have no link.
bool Model::can_call(std::size_t from, std::size_t to) const {
    const auto is_cut = [this](std::size_t one, std::size_t next) {
        return w_.unreached == one + 1 && next == (one + 1) % kMachines;
    };
    return can_reach(from, to) && !is_cut(from, to) && !is_cut(to, from);
}

// A `take` fails if a source doesn't answer. A new process on the source's port does answer.
bool Model::can_end_callback(std::size_t i) const {
    for (std::size_t source = 0; source < kMachines && !has_database(); ++source) {
        if (has_bit(process(i).sources, source) && !(runs(source) && can_call(i, source))) {
            return false;
        }
    }
    return process(i).work.has_value();
}

std::uint8_t Model::limit_of(std::size_t i) const {
    return static_cast<std::uint8_t>(process(i).config.limit / kTick);
}

bool Model::is_overdue(std::size_t i) const {
    const Machine& m = w_.machines[i];
    return m.pause == Pause::Callback && m.callback_ticks >= limit_of(i);
}

bool Model::has_open_fault() const {
    return w_.isolated != 0 || w_.unreached != 0 || w_.requester != 0 ||
           std::ranges::any_of(w_.machines, [](const Machine& m) {
               return m.state != 0 && (m.pause != Pause::None || m.agent != Agent::Up);
           });
}

Shown Model::published(std::size_t i) const {
    const Machine& m = w_.machines[i];
    if (m.state == 0 || m.agent == Agent::Down ||
        (m.pause == Pause::Machine && m.pause_ticks >= kDetected)) {
        return 0;
    }
    const Outputs& out = process(i).outputs;
    const bool has_weight = m.phase == Phase::Serving && m.agent == Agent::Up && !out.is_off_ring &&
                            (w_.unreached != i + 1 || out.has_only_copy);
    return process(i).wire + (has_weight ? kHasWeight : 0) + (m.is_renamed ? kIsRenamed : 0);
}

Shown Model::shown_to(std::size_t i, std::size_t peer) const {
    const bool is_cut = !can_reach(i, peer);
    if (w_.machines[i].agent == Agent::Down || (is_cut && w_.isolated_ticks < kDetected)) {
        return w_.machines[i].view[peer];
    }
    return is_cut ? 0 : published(peer);
}

Input Model::input(std::size_t i, Call call) const {
    const Machine& m = w_.machines[i];
    Input in{.state = m.state, .call = call};
    const bool has_view = call == Call::Advance || call == Call::WorkOverdue;
    if (has_view || call >= Call::AdmitOwner) {
        in.view = m.view;
        in.contact = m.agent == Agent::Down ? Contact::AgentDied : Contact::Current;
        in.returns = m.returns;
        in.epoch = m.epoch;
        in.is_renamed = m.is_renamed;
    }
    if (has_view) {
        in.is_cut_off = w_.isolated == i + 1 && w_.isolated_ticks >= kDetected;
        in.is_holding = w_.requester == i + 1;
        in.is_stopping = m.phase == Phase::Stopping && setup_.program == Program::Guarded;
        // Either reason must prevent a founding, so a restarted replica gets the other one.
        const bool seeks = setup_.starts_apart && in.is_cut_off && (has_items() || m.lives > 1);
        in.voters = has_items() ? w_.voters[i] : Mask();
        for (std::size_t peer = 0; peer < kMachines && is_guarded(); ++peer) {
            in.silent |= has_bit(w_.hosts[i], peer) && m.view[peer] == 0 ? bit(peer) : Mask();
            const Machine& seed = w_.machines[peer];
            const bool is_missed = seed.state != 0 && m.view[peer] == 0;
            const bool is_silent = can_reach(i, peer) ? is_missed && seed.pause == Pause::Machine
                                                      : is_missed || w_.isolated_ticks >= kDetected;
            if (is_silent && !setup_.do_seeds_refuse) {
                in.seeds = seeks ? Seeds::SeeksCluster : Seeds::Silent;
            }
        }
    }
    return in;
}

void Model::perform(Action action) {
    const std::size_t i = action.machine;
    Machine& m = w_.machines[i];
    if (action.act < Act::Look) {
        w_.calm_ticks = 0;
    }
    if (action.is_event()) {
        cause(action);
    } else if (action.act == Act::Resume) {
        m.returns = static_cast<std::uint8_t>(m.returns + (m.pause == Pause::Machine ? 1 : 0));
        m.pause = Pause::None;
        m.pause_ticks = 0;
        hear(i, kAllMachines);
    } else if (action.act == Act::ReturnAgent || action.act == Act::RenameAgent) {
        m.agent = Agent::Up;
        w_.left &= static_cast<Mask>(~bit(i));
        m.is_renamed = m.is_renamed || action.act == Act::RenameAgent;
        ++m.returns;
        ++m.epoch;
        m.view = {};
        hear(i, kAllMachines);
    } else if (action.act == Act::Heal) {
        w_.isolated = w_.isolated_ticks = 0;
        for (Machine& each : w_.machines) {
            each.returns = static_cast<std::uint8_t>(each.returns + (each.state != 0 ? 1 : 0));
        }
    } else if (action.act == Act::Reach) {
        w_.unreached = 0;
    } else if (action.act == Act::EndRequest) {
        // After a limit, only the replicas or a row version can refuse the write.
        if (!has_items() && (w_.request_replicas != bit(i) || is_guarded() ||
                             (!m.is_absent && w_.request_ticks < kLimit))) {
            write(i, 0, w_.request_replicas, w_.request_fingerprint);
        }
        w_.requester = w_.request_ticks = w_.request_replicas = 0;
        w_.request_fingerprint = 0;
    } else if (action.act == Act::Look) {
        hear(i, action.news);
        if (m.pause == Pause::None ? !can_end_callback(i) : is_overdue(i)) {
            advance(i);
        }
    } else if (action.act == Act::EndCallback) {
        end_callback(i);
        hear(i, setup_.delays_each_report ? Mask() : kAllMachines);
        advance(i);
    } else {
        wait();
    }
    gossip();
}

// Each agent learns which of the machines that it reaches have an instance.
void Model::gossip() {
    const auto is_up = [this](std::size_t i) {
        return w_.machines[i].agent != Agent::Down && w_.machines[i].pause != Pause::Machine;
    };
    for (std::size_t i = 0; i < kMachines && is_guarded(); ++i) {
        for (std::size_t peer = 0; peer < kMachines; ++peer) {
            if (peer != i && is_up(i) && is_up(peer) && can_reach(i, peer)) {
                w_.hosts[i] &= static_cast<Mask>(~bit(peer));
                w_.outlived &= static_cast<Mask>(~bit(peer));
                w_.hosts[i] |= w_.machines[peer].state != 0 ? bit(peer) : Mask();
            }
        }
        if (is_up(i)) {
            note_settled_ring(i);
        }
    }
}

// As SilenceWatch: the owners of a settled ring become the voters, and outlive the silent hosts.
void Model::note_settled_ring(std::size_t i) {
    Mask owners = 0;
    Mask silent = 0;
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        const Shown shown = shown_to(i, peer);
        owners |= (shown & kHasWeight) != 0 ? bit(peer) : Mask();
        silent |= shown == 0 && w_.machines[peer].state != 0 ? bit(peer) : Mask();
    }
    std::size_t copies = 0;
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        if (!has_bit(owners, peer)) {
            continue;
        }
        const ProcessState& owner = process(peer);
        if (!can_reach(i, peer) || owner.owners != owners || !owner.has_settled_report) {
            return;
        }
        copies = owner.config.copies;
    }
    if (owners != 0 && std::cmp_greater_equal(std::popcount(owners), copies)) {
        w_.voters[i] = has_items() ? owners : Mask();
        w_.outlived |= w_.hosts[i] & silent;
        w_.hosts[i] &= static_cast<Mask>(~silent);
    }
}

// An instance whose member has left counts as ended. A known loss: if it still has keys, and its
// agent returns, two histories meet.
void Model::leave(std::size_t i) {
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        w_.hosts[peer] &= static_cast<Mask>(can_reach(i, peer) ? ~bit(i) : ~0);
    }
    w_.left |= bit(i);
    w_.has_split_brain |= process(i).has != 0 && !has_items();
    forgive_losses();
}

void Model::cause(Action action) {
    const std::size_t i = action.machine;
    const Act act = action.act;
    Machine& m = w_.machines[i];
    --w_.events_left;
    w_.has_had_fault = w_.has_had_fault || (act > Act::Stop && act != Act::SlowRequest);
    w_.has_split_brain |= is_guarded() && setup_.has_odd_one && w_.has_had_fault;
    if (act == Act::Start) {
        start(i);
    } else if (act == Act::Stop) {
        m.phase = Phase::Stopping;
        m.phase_ticks = 0;
    } else if (act == Act::Crash) {
        end(i);
        forgive_losses();
    } else if (act == Act::KillAgent) {
        m.agent = Agent::Down;
        mark_absent(i);
    } else if (act == Act::StopAgent) {
        m.agent = Agent::Leaving;
    } else if (act == Act::Isolate) {
        w_.isolated = static_cast<std::uint8_t>(i + 1);
        w_.has_split_brain |= !is_guarded();
    } else if (act == Act::Unreach) {
        w_.unreached = static_cast<std::uint8_t>(i + 1);
    } else if (act == Act::SlowRequest) {
        const Admissions& admitted = processes.admit(input(i, Call::AdmitOwner));
        w_.requester = static_cast<std::uint8_t>(i + 1);
        w_.request_replicas = admitted.replicas[0];
        w_.request_fingerprint = admitted.fingerprints[0];
    } else {
        m.callback_ticks = 0;
        m.pause = act == Act::Stall    ? Pause::Process
                  : act == Act::Freeze ? Pause::Machine
                                       : Pause::Callback;
    }
}

void Model::start(std::size_t i) {
    const Program program = setup_.program;
    Config config{.copies = program >= Program::Replicas && !has_items() ? 2U : 1U,
                  .has_give = program != Program::WriteThrough && program != Program::Replicas &&
                              !is_guarded(),
                  .has_take = !has_database() && !has_items(),
                  .is_guarded = is_guarded() && !(setup_.has_odd_one && i == kMachines - 1)};
    if (setup_.has_odd_one && i == kMachines - 1 && !is_guarded()) {
        config.copies += has_database() ? 0U : 1U;
        config.limit *= 2;
    }
    Machine& m = w_.machines[i];
    m.state = processes.start(i, m.lives++, config);
    hear(i, kAllMachines);
}

// A known loss: no process that stays has seen this instance come and go.
void Model::note_departure(std::size_t i) {
    bool is_witnessed = false;
    bool has_stale_cache = false;
    for (std::size_t other = 0; other < kMachines; ++other) {
        const Machine& m = w_.machines[other];
        if (other != i && m.state != 0) {
            const bool is_alone = (process(other).known | bit(other)) == bit(other);
            const bool has_flushed =
                is_alone && m.agent == Agent::Down && setup_.program == Program::WriteBehind;
            const bool has_missed_it = m.is_absent && !has_bit(process(other).owners, i);
            is_witnessed |= !has_missed_it && !is_alone;
            has_stale_cache |= has_missed_it && !has_flushed;
            w_.has_split_brain |= has_database() && has_missed_it && is_alone && !has_flushed;
        }
    }
    w_.has_split_brain |= has_database() && has_stale_cache && !is_witnessed;
}

void Model::end(std::size_t i) {
    note_departure(i);
    w_.machines[i] = {.lives = w_.machines[i].lives, .is_renamed = w_.machines[i].is_renamed};
    w_.left &= static_cast<Mask>(~bit(i));
    w_.replaced[i] = w_.outvoted_ticks[i] = 0;
    w_.outlived &= static_cast<Mask>(~bit(i));
    if (w_.requester == i + 1) {
        w_.requester = w_.request_ticks = w_.request_replicas = 0;
        w_.request_fingerprint = 0;
    }
    gossip();
}

void Model::hear(std::size_t i, Mask news) {
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        if (peer == i || has_bit(news, peer)) {
            w_.machines[i].view[peer] = shown_to(i, peer);
        }
    }
}

void Model::advance(std::size_t i) {
    Machine& m = w_.machines[i];
    const bool was_absent = process(i).outputs.is_stuck_and_absent;
    const Mask had = process(i).has;
    const std::uint32_t agreed = process(i).outputs.wire.report.agreed;
    m.state = processes.step(input(i, is_overdue(i) ? Call::WorkOverdue : Call::Advance));
    const ProcessState& p = process(i);
    if (p.outputs.is_stuck_and_absent && !was_absent) {
        check_stuck_loss(i);
    } else if (is_overdue(i) && !has_database() && (had & ~p.has) != 0) {
        check_eviction(i);  // A stuck instance evicts without `forget`.
    }
    if (const KeyReport& now = p.outputs.wire.report;
        now.agreed != agreed && now.agreed == now.ring) {
        note_agreement(i);
    }
    const auto is_discard = [](const Notice& one) {
        return one.kind == Notice::Kind::DiscardedAll;
    };
    require(!setup_.starts_apart || !setup_.do_seeds_refuse || had == 0 ||
                std::ranges::none_of(p.outputs.notices, is_discard),
            "invariant 4: one of two histories is discarded");
    require(w_.requester != i + 1 || !has_bit(p.work_keys, 0), "a callback gets a held key");
    for (std::size_t peer = 0; peer < kMachines; ++peer) {
        const Machine& other = w_.machines[peer];
        if (has_bit(p.blamed, peer) && other.pause != Pause::None) {
            other.pause == Pause::Callback ? check_stuck_loss(peer) : mark_absent(peer);
        }
        require(
            !has_bit(p.blamed, peer) || other.is_absent || other.state == 0 || w_.has_split_brain,
            "a healthy instance is found late");
    }
    if (!p.work) {
        m.callback_ticks = 0;
        m.is_fenced = false;
    } else if (m.agent == Agent::Down) {
        m.is_fenced = true;
    }
    drive(i);
    if (m.state != 0) {
        hear(i, 0);
    }
}

// What the driver and the agent do around the rules: when an instance joins, and when it ends.
void Model::drive(std::size_t i) {
    Machine& m = w_.machines[i];
    const Outputs& out = process(i).outputs;
    if (out.stop_wait != Wait::Kind::None && m.agent != Agent::Leaving) {
        m.phase_ticks = 0;
    }
    // The stop of work items has no such limit: it ends with their processes.
    const bool is_late = !(has_items() && w_.requester == i + 1) &&
                         m.phase_ticks >= (m.agent == Agent::Leaving ? kAgentLeaves : kLimit);
    if (m.agent == Agent::Up && out.is_settled && m.phase == Phase::Serving &&
        processes.admit(input(i, Call::AdmitOwner)).keys != 0) {
        m.is_absent = false;
    }
    if (m.phase == Phase::Joining &&
        (m.phase_ticks >= kJoinMax ||
         (process(i).owners != 0 ? out.is_settled : m.phase_ticks > 0))) {
        m.phase = Phase::Serving;
        m.phase_ticks = 0;
    } else if (m.agent == Agent::Leaving && (is_late || out.has_handed_off)) {
        m.agent = Agent::Down;
        m.phase_ticks = 0;
        // An agent whose replica still has keys exits without leaving.
        if (!is_guarded()) {
            mark_absent(i);
        } else if (out.has_handed_off || has_items()) {
            leave(i);
        }
    } else if (m.phase == Phase::Stopping && (is_late || out.has_handed_off)) {
        const bool is_last = process(i).owners == 0;
        if (setup_.program == Program::WriteBehind && !w_.has_had_fault) {
            require(std::equal(m.values.begin() + 1, m.values.end(), w_.database.begin() + 1,
                               std::less_equal()),
                    "invariant 2: an instance stops without flushing a key that no request holds");
        }
        const bool may_lose =
            is_guarded() ? may_end_with_keys(i) : is_late || (is_last && !has_database());
        end(i);
        if (may_lose) {
            forgive_losses();
        }
    }
}

void Model::end_callback(std::size_t i) {
    Machine& m = w_.machines[i];
    const ProcessState& p = process(i);
    for (std::size_t key = 0; key < kKeys; ++key) {
        std::uint8_t& value = m.values[key];
        if (!has_bit(p.work_keys, key) || has_items()) {
            continue;
        }
        if (p.work == Work::Kind::Give && has_database() && value != 0) {
            require(value >= w_.database[key] || m.is_fenced || w_.has_split_brain,
                    "invariant 2: a flush overwrites a newer value");
            w_.database[key] = std::max(w_.database[key], value);
        }
        if (p.work == Work::Kind::Take || p.work == Work::Kind::Forget) {
            value = 0;
            w_.replaced[i] &= static_cast<Mask>(~bit(key));
        }
        for (std::size_t source = 0; source < kMachines && !has_database(); ++source) {
            const std::uint8_t fetched = w_.machines[source].values[key];
            if (has_bit(p.fetches[source], key) && has_bit(process(source).has, key) &&
                fetched != 0) {
                value = fetched;
            }
        }
    }
    if (p.work == Work::Kind::Forget && !has_database()) {
        check_eviction(i);
    }
    m.state = processes.step(input(i, Call::WorkDone));
    m.callback_ticks = 0;
    m.is_fenced = false;
}

// Lets time pass until something happens that another process, or a fault, can notice.
void Model::wait() {
    const auto noticeable = [this] {
        std::array<std::uint32_t, 3 * kMachines + 1> signs{};
        for (std::size_t i = 0; i < kMachines; ++i) {
            const Machine& m = w_.machines[i];
            signs[3 * i] = published(i);
            signs[3 * i + 1] =
                m.state != 0 && m.pause == Pause::None && can_end_callback(i) ? 1 : 0;
            signs[3 * i + 2] = m.callback_ticks + 1 >= kAwaitedMax ? 3
                               : m.pause_ticks >= kLimit           ? 2
                               : m.pause_ticks >= kDetected        ? 1
                                                                   : 0;
        }
        signs.back() = (w_.isolated_ticks >= kDetected ? 1U : 0U) +
                       (w_.request_ticks >= kRequestMax ? 2U : 0U);
        return signs;
    };
    const Mask served = serve();
    const bool is_only_slow = w_.requester != 0 && !w_.has_had_fault && !setup_.has_odd_one;
    const bool has_owner = std::ranges::any_of(
        w_.machines, [](const Machine& m) { return m.state != 0 && m.phase == Phase::Serving; });
    const auto before = noticeable();
    for (std::uint8_t ticks = 1; ticks <= kHorizon; ++ticks) {
        const World earlier = w_;
        if (w_.isolated != 0) {
            count_up(w_.isolated_ticks, kDetected);
        }
        if (w_.requester != 0 && runs(w_.requester - 1U)) {
            count_up(w_.request_ticks, kRequestMax);
        }
        for (std::size_t i = 0; i < kMachines; ++i) {
            tick(i);
        }
        if (w_.request_ticks >= kLimit && w_.requester != 0) {
            mark_absent(w_.requester - 1U);
        }
        for (std::size_t i = 0; i < kMachines; ++i) {
            if (runs(i) && (w_.machines[i].pause == Pause::None || is_overdue(i))) {
                advance(i);
            }
        }
        const bool has_changed = noticeable() != before;
        require(!is_only_slow || !has_owner || (served | 1U) == kAllKeys || has_changed,
                "a slow request delays other keys");
        if (has_changed || serve() != served) {
            w_.calm_ticks = has_open_fault() ? 0 : static_cast<std::uint8_t>(w_.calm_ticks + ticks);
            require(w_.calm_ticks <= kRecoveryMax, "invariant 3: the recovery takes too long");
            return;
        }
        if (w_ == earlier) {
            break;
        }
    }
    check_at_rest(served);
}

void Model::tick(std::size_t i) {
    Machine& m = w_.machines[i];
    if (m.state == 0) {
        return;
    }
    m.state = processes.step(input(i, Call::Tick));
    if (has_items() && runs(i)) {
        tick_items(i);
    }
    if (m.pause != Pause::None) {
        count_up(m.pause_ticks, kLimit);
    }
    if (m.phase != Phase::Serving || m.agent == Agent::Leaving) {
        count_up(m.phase_ticks, m.phase == Phase::Joining ? kJoinMax : kLimit);
    }
    const bool is_watched = m.pause == Pause::Callback;
    if (process(i).work && runs(i)) {
        count_up(m.callback_ticks,
                 is_watched && !process(i).outputs.is_stuck_and_absent ? kAwaitedMax : limit_of(i));
    }
    if ((m.callback_ticks >= kLimit && !is_watched) ||
        (m.pause >= Pause::Process && m.pause_ticks >= kDetected)) {
        mark_absent(i);
    }
}

void Model::mark_absent(std::size_t i) {
    if (is_guarded()) {
        return;  // An absence excuses nothing.
    }
    if (published(i) == 0) {
        note_departure(i);
    }
    w_.machines[i].is_absent = true;
    w_.machines[i].is_fenced = process(i).work.has_value();
    forgive_losses();
}

}  // namespace memberd::handoff::model

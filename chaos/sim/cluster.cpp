#include "chaos/sim/cluster.hpp"

#include <algorithm>
#include <csignal>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "chaos/sim/invariant_names.hpp"
#include "detector/base/check.hpp"
#include "gossip/joining/restart.hpp"

namespace memberd::sim {
namespace {

// Simulated agents keep what programs see only in clusters up to this size, because each needs
// memory for every member.
constexpr std::size_t kViewsMax = 64;
// Only some members offer the second service, so its ring runs out of owners before the others do.
constexpr Member kRareServiceOneIn = 3;
constexpr Duration kStartInterval = std::chrono::milliseconds(100);

WorldOptions world_options(const ClusterOptions& options) {
    WorldOptions world;
    world.seed = options.seed;
    world.transport = options.transport;
    // The agent's limit: its lasting neighbours, and some more.
    world.connections_max = 2 * options.timing.ring_count + 112;
    world.checks = options.checks;
    world.has_views = options.checks == Checks::On && options.n <= kViewsMax;
    world.log = options.log;
    world.engine.timing = options.timing;
    world.engine.flight_recorder_entries = options.flight_recorder_entries;
    return world;
}

Override cut_off() {
    Override layer;
    layer.cut = true;
    return layer;
}

Override filtered() {
    Override layer;
    layer.filters = true;
    return layer;
}

Override lossy(double probability) {
    Override layer;
    layer.loss = probability;
    return layer;
}

}  // namespace

// --- Beginnings ---

Cluster::Cluster(ClusterOptions options)
    : options_(std::move(options)),
      world_(world_options(options_)) {
    world_.topology().set_default(options_.network);
    NewMember wanted;
    wanted.seeds.clear();
    for (Member seed = 0; seed < options_.seed_count; ++seed) {
        wanted.seeds.push_back(seed);
    }
    for (std::size_t i = 0; i < options_.n; ++i) {
        const auto drift = options_.drifts.find(static_cast<Member>(i));
        wanted.drift_ppm = drift == options_.drifts.end() ? 0 : drift->second;
        const Member member = reserve(wanted);
        if (options_.start == StartMode::Restored || is_absent(member)) {
            continue;
        }
        if (options_.start == StartMode::AllAtOnce || i == 0) {
            start(member, {1, {}});
        } else {
            world_.at(kBeginning + kStartInterval * static_cast<std::int64_t>(i),
                      [this, member] { start(member, {1, {}}); });
        }
    }
    if (options_.start == StartMode::Restored) {
        restore_all();
    }
}

Member Cluster::reserve(const NewMember& wanted) {
    const Member member = world_.add_process();
    Record record;
    record.name = wanted.name.empty() ? name_of(member) : wanted.name;
    record.cluster = wanted.cluster;
    record.is_ours = wanted.cluster.empty();
    record.address = wanted.moves_in ? members_[*wanted.moves_in].address : next_address_++;
    record.zone = member % std::max(options_.zone_count, 1U);
    record.drift_ppm = wanted.drift_ppm;
    for (const Member seed : wanted.seeds) {
        // Seeds may not exist yet. Their address is their number.
        record.seeds.push_back(endpoint_of(seed < members_.size() ? members_[seed].address : seed));
    }
    world_.topology().set_zone(member, record.zone);
    members_.push_back(std::move(record));
    return member;
}

void Cluster::start(Member member, SavedState saved) {
    const Record& record = members_[member];
    note_start(saved.restarts, wall_seconds(member));
    world_.start(member,
                 {record.name, record.cluster, record.address, fmt::format("z{}", record.zone),
                  std::move(saved), record.drift_ppm, member < options_.even_count});
    if (options_.has_services) {
        ServiceInstance web;
        web.service = kSimulatedService;
        web.hold_ms = 3000;
        web.reason = fmt::format("generation {}", world_.generation(member));  // Each run differs.
        offer(member, web);
        if (member % kRareServiceOneIn == 0) {
            web.service = "queue";
            web.hold_ms = to_milli(seconds(options_.hold));
            offer(member, web);
        }
    }
    // With StartMode::Restored, members join only when all have started.
    if (!is_restoring_) {
        world_.join(member, record.seeds);
    }
}

void Cluster::restore_all() {
    std::vector<MemberView> all;
    std::vector<Member> present;
    is_restoring_ = true;
    for (Member member = 0; member < members_.size(); ++member) {
        if (!is_absent(member)) {
            start(member, {1, {}});
            present.push_back(member);
            all.push_back(world_.engine(member).self());
        }
    }
    is_restoring_ = false;
    for (std::size_t i = 0; i < present.size(); ++i) {
        std::swap(all[i], all.back());
        world_.restore(present[i], std::span(all).first(all.size() - 1));
        std::swap(all[i], all.back());
    }
    for (const Member member : present) {
        world_.join(member, members_[member].seeds);
    }
}

bool Cluster::is_absent(Member member) const {
    return std::ranges::binary_search(options_.absent, member);
}

Member Cluster::add(const NewMember& wanted) {
    const Member member = reserve(wanted);
    start(member, {wanted.generation, {}});
    return member;
}

// --- Faults ---

void Cluster::note_fault(std::string what, Harm harm) {
    const std::uint64_t before = harm ? harm(world_) : 0;
    faults_.push_back({std::move(what), std::move(harm), before});
}

void Cluster::note_network_fault(std::string what) {
    note_fault(std::move(what), [](const World& world) {
        const NetworkCounters& counters = world.network().counters();
        return counters.lost + counters.cut;
    });
}

void Cluster::note_process_fault(const std::string& what, Member member) {
    note_fault(what + " of " + name(member), [member](const World& world) {
        const FaultCounters& faults = world.faults(member);
        return faults.held + faults.pauses_noticed +
               static_cast<std::uint64_t>(faults.longest_turn_delay.count());
    });
}

std::string Cluster::idle_faults() const {
    std::string idle;
    for (const Fault& fault : faults_) {
        if (fault.harm && fault.harm(world_) == fault.before) {
            idle += (idle.empty() ? "" : ", ") + fault.what;
        }
    }
    return idle;
}

void Cluster::kill(Member member) {
    note_fault("end of " + name(member), nullptr);
    world_.kill(member);
}

void Cluster::kill_behind_proxy(Member member) {
    kill(member);
    world_.leave_to_proxy(members_[member].address);
}

void Cluster::power_off(Member member) {
    note_fault("end of " + name(member), nullptr);
    world_.power_off(member);
}

void Cluster::pause(Member member) {
    note_process_fault("pause", member);
    world_.pause(member);
}

void Cluster::pause_for(Member member, Duration length) {
    pause(member);
    world_.at(now() + length, [this, member] { resume(member); });
}

void Cluster::pause_machine(Member member) {
    world_.pause(member);  // No message reaches the process, so only the partition has an effect.
    partition({{member}});
}

void Cluster::resume_machine(Member member) {
    heal();
    resume(member);
}

void Cluster::block(Member member, Blocking what) {
    note_process_fault("block", member);
    world_.block(member, what);
}

void Cluster::slow(Member member, const CpuLimits& limits) {
    note_process_fault("slowness", member);
    world_.limit_cpu(member, limits);
}

void Cluster::cut_one_way(Member from, Member to) {
    note_network_fault(fmt::format("cut from {} to {}", name(from), name(to)));
    world_.topology().set_pair(from, to, cut_off());
}

void Cluster::cut(Member a, Member b) {
    cut_one_way(a, b);
    cut_one_way(b, a);
}

void Cluster::cut_ingress(Member member) {
    note_network_fault("cut of all to " + name_of(member));
    world_.topology().set_ingress(member, cut_off());
}

void Cluster::cut_egress(Member member) {
    note_network_fault("cut of all from " + name_of(member));
    world_.topology().set_egress(member, cut_off());
}

void Cluster::reject(Member member) {
    note_network_fault("firewall of " + name_of(member));
    Override firewall;
    firewall.rejects = true;
    world_.topology().set_egress(member, firewall);
    world_.topology().set_ingress(member, firewall);
}

void Cluster::filter(Member from, Member to) {
    note_network_fault(fmt::format("filter from {} to {}", name(from), name(to)));
    world_.topology().set_pair(from, to, filtered());
}

void Cluster::filter_ingress(Member member) {
    note_network_fault("NAT of " + name_of(member));
    world_.topology().set_ingress(member, filtered());
}

void Cluster::partition(const std::vector<std::vector<Member>>& groups) {
    note_network_fault("partition");
    for (Member member = 0; member < members_.size(); ++member) {
        world_.topology().set_group(member, 0);
    }
    std::uint32_t number = 0;
    for (const std::vector<Member>& group : groups) {
        ++number;
        for (const Member member : group) {
            world_.topology().set_group(member, number);
        }
    }
}

void Cluster::heal() {
    world_.topology().clear();
}

void Cluster::lose(double probability) {
    if (probability > 0.0) {
        note_network_fault("loss");
    }
    Conditions conditions = world_.topology().defaults();
    conditions.loss = probability;
    world_.topology().set_default(conditions);
}

void Cluster::lose_egress(Member member, double probability) {
    note_network_fault("loss of what comes from " + name(member));
    world_.topology().set_egress(member, lossy(probability));
}

void Cluster::lose_ingress(Member member, double probability) {
    note_network_fault("loss of what goes to " + name(member));
    world_.topology().set_ingress(member, lossy(probability));
}

void Cluster::burst(Member member, Duration good, Duration bad) {
    note_network_fault("bursts of loss at " + name(member));
    Override spells;
    spells.burst_good_mean = good;
    spells.burst_bad_mean = bad;
    world_.topology().set_egress(member, spells);
    world_.topology().set_ingress(member, spells);
}

void Cluster::delay(Duration one_way, Duration jitter_mean) {
    note_fault("delay", [](const World& world) { return world.network().counters().delivered; });
    Conditions conditions = world_.topology().defaults();
    conditions.delay = one_way;
    conditions.jitter = jitter_mean;
    world_.topology().set_default(conditions);
}

// --- Ends and returns ---

void Cluster::leave(Member member) {
    world_.signal(member, SIGTERM);
}

void Cluster::announce_restart(Member member) {
    world_.signal(member, SIGUSR1);
}

void Cluster::jump_wall_clock(Member member, std::int64_t seconds) {
    members_[member].wall_offset_s += seconds;
}

std::int64_t Cluster::wall_seconds(Member member) const {
    return kWallSecondsAtBeginning + members_[member].wall_offset_s +
           std::chrono::floor<std::chrono::seconds>(elapsed()).count();
}

void Cluster::restart(Member member, DataDirectory directory, Address address) {
    Record& record = members_[member];
    SavedState disk = world_.disk(member);
    SavedState before = std::exchange(record.before, disk);
    if (directory == DataDirectory::Stale) {
        disk = std::move(before);
    } else if (directory == DataDirectory::Lost) {
        disk = {next_generation(0, wall_seconds(member)) - 1, {}};
    }
    if (address == Address::New) {
        record.address = next_address_++;
    }
    disk.generation = next_generation(disk.generation, 0);
    start(member, std::move(disk));
}

Member Cluster::clone(Member member) {
    NewMember copy;
    copy.name = name(member);
    const Member twin = reserve(copy);
    members_[twin].seeds = members_[member].seeds;
    SavedState disk = world_.disk(member);
    disk.generation = next_generation(disk.generation, 0);
    start(twin, std::move(disk));
    return twin;
}

// --- Other inputs ---

bool Cluster::forget(Member by, Member member) {
    bool is_done = false;
    world_.call(by, [&](Engine& engine, Instant local, Output& out) {
        is_done = engine.forget(local, name(member), out);
    });
    return is_done;
}

std::vector<std::string> Cluster::ask_evidence(Member by, Member member, std::uint64_t cookie) {
    std::vector<std::string> asked;
    world_.call(by, [&](Engine& engine, Instant local, Output& out) {
        asked = engine.ask_evidence(local, name(member), cookie, out);
    });
    return asked;
}

void Cluster::offer(Member member, const ServiceInstance& instance) {
    world_.call(member, [&](Engine& engine, Instant local, Output& out) {
        MEMBERD_CHECK(engine.put_service(local, instance, out), "the instance is beyond a limit");
    });
}

void Cluster::set_tag(Member member, std::string_view key, std::string_view value) {
    const Metadata metadata = world_.pool().open(world_.engine(member).self().metadata);
    std::map<std::string, std::string> tags(metadata.tags.begin(), metadata.tags.end());
    tags[std::string(key)] = value;
    Attributes attributes{
        metadata.zone, metadata.weight_milli, metadata.health, {tags.begin(), tags.end()}};
    attributes.cordons = metadata.cordons;
    world_.call(member, [&](Engine& engine, Instant local, Output& out) {
        MEMBERD_CHECK(engine.set_attributes(local, attributes, out), "the tag is beyond a limit");
    });
}

bool Cluster::take_out(Member by, Member member, Duration lasts, bool force) {
    Cordon cordon;
    cordon.member = name(member);
    cordon.by = name(by);
    bool is_done = false;
    world_.command(by, [&](Cordons& cordons) {
        is_done = static_cast<bool>(cordons.add(cordon, lasts, force));
    });
    return is_done;
}

bool Cluster::bring_back(Member by, Member member) {
    bool is_done = false;
    world_.command(by,
                   [&](Cordons& cordons) { is_done = cordons.end(name(member), "").has_value(); });
    return is_done;
}

bool Cluster::is_out_everywhere(Member member, bool is_out) const {
    const std::vector<Member> observers = up();
    return std::ranges::all_of(observers, [&](Member observer) {
        const MemberInfo* const shown = seen_by_programs(observer).view().find(name(member));
        return shown != nullptr && (shown->weight_milli == 0) == is_out;
    });
}

Member Cluster::add_hostile() {
    NewMember wanted;
    wanted.seeds = {};
    const Member member = reserve(wanted);
    Record& record = members_[member];
    record.is_ours = false;
    // Its random numbers depend on nothing but the seed and its number.
    record.hostile = std::make_unique<Hostile>(world_, member, record.address,
                                               mix64(mix64(options_.seed) ^ member));
    Hostile* const hostile = record.hostile.get();
    world_.start_scripted(member, record.address,
                          [hostile](std::size_t bytes) { hostile->heard(bytes); });
    return member;
}

void Cluster::attack(Member hostile, HostileAct act, Duration length, double per_second) {
    const Hostile& attacker = *members_[hostile].hostile;
    note_fault("attack", [&attacker](const World& /*world*/) { return attacker.said_bytes(); });
    members_[hostile].hostile->begin(act, up(), length, per_second);
}

// --- Time ---

void Cluster::run_for(Duration length) {
    world_.run_until(now() + length);
}

bool Cluster::run_until(const std::function<bool()>& condition, Duration limit, Duration step) {
    const Instant end = now() + limit;
    while (!condition()) {
        if (now() >= end || !violations().empty()) {
            return false;
        }
        world_.run_until(std::min(now() + step, end));
    }
    return violations().empty();
}

bool Cluster::expect_everywhere(Member member, MemberState wanted, Duration within) {
    return run_until([&] { return everywhere(member, wanted); }, within);
}

// --- Questions ---

std::vector<Member> Cluster::up() const {
    std::vector<Member> result;
    for (Member member = 0; member < members_.size(); ++member) {
        if (is_ours(member) && is_up(member)) {
            result.push_back(member);
        }
    }
    return result;
}

std::optional<MemberState> Cluster::state(Member observer, Member member) const {
    const auto view = world_.engine(observer).find(members_[member].name);
    return view ? std::optional(view->claim.state) : std::nullopt;
}

bool Cluster::everywhere(Member member, MemberState wanted) const {
    const std::vector<Member> running = up();
    return std::ranges::all_of(running, [&](Member observer) {
        return observer == member || state(observer, member) == wanted;
    });
}

bool Cluster::all_live_everywhere() const {
    const std::vector<Member> running = up();
    return std::ranges::all_of(running, [&](Member member) {
        return state(member, member) == MemberState::Alive &&
               everywhere(member, MemberState::Alive);
    });
}

bool Cluster::all_see_all() const {
    const std::vector<Member> running = up();
    if (running.empty()) {
        return false;
    }
    const std::uint64_t ring = status(running.front()).ring_digest;
    const bool are_equal = std::ranges::all_of(running, [&](Member member) {
        const EngineStatus each = status(member);
        return each.alive == running.size() && each.suspect == 0 && each.ring_digest == ring;
    });
    // All have the same ring, so checking the view of one member is enough.
    return are_equal && std::ranges::all_of(running, [&](Member member) {
               return state(running.front(), member) == MemberState::Alive;
           });
}

bool Cluster::views_equal() const {
    std::set<std::uint64_t> digests;
    for (const Member member : up()) {
        digests.insert(status(member).view_digest);
    }
    return digests.size() <= 1;
}

std::size_t Cluster::death_count(Member member) const {
    std::set<Member> observers;
    for (const Death& death : deaths()) {
        if (death.victim == member) {
            observers.insert(death.observer);
        }
    }
    return observers.size();
}

std::size_t Cluster::deaths_except(std::span<const Member> members) const {
    return static_cast<std::size_t>(std::ranges::count_if(deaths(), [&](const Death& death) {
        return !std::ranges::contains(members, death.victim);
    }));
}

std::string Cluster::explain() const {
    std::string text;
    if (!violations().empty()) {
        const Violation& first = violations().front();
        text = fmt::format("{} at {:.3f} s: {}\n", number_and_name(first.invariant),
                           seconds(first.at - kBeginning), first.text);
    }
    text += fmt::format("after {:.3f} s, seed {}, n {}: ", seconds(elapsed()), options_.seed,
                        options_.n);
    std::size_t shown = 0;
    for (const Member observer : up()) {
        for (Member member = 0; member < members_.size() && shown < 20; ++member) {
            const auto view = state(observer, member);
            const bool shows_live = view && !is_gone(*view);
            if (shows_live != (is_ours(member) && is_up(member)) || view == MemberState::Suspect) {
                ++shown;
                text += fmt::format("{} shows {} as {}; ", name(observer), name(member),
                                    view ? to_string(*view) : "unknown");
            }
        }
    }
    for (std::size_t i = 0; i < std::min<std::size_t>(deaths().size(), 10); ++i) {
        const Death& death = deaths()[i];
        text += fmt::format(
            "\n  {:.3f} s: {} says {} is dead{}{}", seconds(death.at - kBeginning),
            name(death.observer), death.victim == kNone ? "nobody" : name(death.victim),
            death.is_first_hand ? ", first hand" : "", death.is_false ? ", falsely" : "");
    }
    return options_.replay.empty() ? text : text + "\nreplay: " + options_.replay;
}

}  // namespace memberd::sim

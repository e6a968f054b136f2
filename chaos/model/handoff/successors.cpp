// The graph that the search visits: its first world, the actions that each world allows, and which
// worlds count as equal. world.cpp performs the actions.
#include <algorithm>

#include "chaos/model/handoff/world.hpp"

namespace memberd::handoff::model {

World Model::initial() {
    w_ = World();
    w_.database.fill(has_database() ? 1 : 0);
    for (std::size_t i = 0; i < setup_.running; ++i) {
        start(i);
        for (auto next = successors(World(w_)); !next.empty(); next = successors(World(w_))) {
            w_ = next.front().world;
        }
    }
    if (setup_.starts_apart) {
        w_.isolated = kMachines;
        w_.isolated_ticks = kDetected;
        w_.hosts.back() = 0;
        w_.has_split_brain = setup_.do_seeds_refuse;
    }
    w_.events_left = setup_.events;
    w_.calm_ticks = 0;
    return w_;
}

// README.md says why these differences don't matter.
World Model::canonical(World world) const {
    if (!setup_.is_reduced || setup_.delays_each_report || world.events_left > 0 ||
        world.isolated != 0) {
        return world;
    }
    for (Machine& m : world.machines) {
        std::ranges::transform(m.view, m.view.begin(), place_on_ring);
        if (m.state != 0 && m.pause == Pause::None && m.agent != Agent::Down &&
            processes[m.state].outputs.returns == m.returns) {
            m.state = processes[m.state].class_before_look;
        }
    }
    return world;
}

// Time passes only when no process has anything to do: reports and healthy callbacks are far
// quicker than any timeout.
std::vector<Model::Successor> Model::successors(const World& world) {
    std::vector<Successor> next;
    next.reserve(2 * kMachines);
    const World before = canonical(world);
    const auto add = [&](Action action) {
        violation_ = nullptr;
        perform(action);
        if (violation_ == nullptr && canonical(w_) == before) {
            return;
        }
        serve();
        normalize();
        if (violation_ != nullptr || canonical(w_) != before) {
            next.push_back({action, w_, violation_});
        }
    };
    w_ = world;
    const std::vector<Action> possible_steps = steps();
    for (const Action action : possible_steps) {
        if (next.empty() || !setup_.is_ordered) {
            w_ = world;
            add(action);
        }
    }
    const bool is_any_step_due = !next.empty();
    if (!is_any_step_due && world.request_ticks < kRequestMax) {
        w_ = world;
        for (const Action action : possible_steps) {  // They change only what canonical() drops.
            perform(action);
        }
        add({Act::Wait});
    }
    w_ = world;
    for (const Action action : faults_and_repairs()) {
        if (!setup_.is_coarse || !is_any_step_due || action.act == Act::HangCallback) {
            w_ = world;
            add(action);
        }
    }
    w_ = world;
    return next;
}

std::vector<Action> Model::steps() const {
    std::vector<Action> actions;
    for (std::uint8_t i = 0; i < kMachines; ++i) {
        if (!runs(i)) {
            continue;
        }
        Mask news = 0;
        for (std::size_t peer = 0; peer < kMachines; ++peer) {
            news |=
                peer != i && shown_to(i, peer) != w_.machines[i].view[peer] ? bit(peer) : Mask();
        }
        actions.push_back({Act::Look, i, news});
        for (std::size_t peer = 0; peer < kMachines && setup_.delays_each_report; ++peer) {
            if (has_bit(news, peer)) {
                actions.push_back({Act::Look, i, static_cast<Mask>(news ^ bit(peer))});
            }
        }
        if (w_.machines[i].pause == Pause::None && can_end_callback(i)) {
            actions.push_back({Act::EndCallback, i});
        }
    }
    return actions;
}

// A pause or a partition that is over before any timeout changes nothing: it is a delay, and the
// steps cover all delays. So these end only after they have been detected.
std::vector<Action> Model::faults_and_repairs() {
    std::vector<Action> actions;
    const auto processes_count =
        std::ranges::count_if(w_.machines, [](const Machine& m) { return m.state != 0; });
    for (std::uint8_t i = 0; i < kMachines; ++i) {
        const Machine& m = w_.machines[i];
        const auto offer = [&](Act act, bool is_possible) {
            if (is_possible && (!Action{act}.is_event() || is_allowed({act, i}))) {
                actions.push_back({act, i});
            }
        };
        const bool is_well = m.state != 0 && m.pause == Pause::None && m.agent == Agent::Up;
        offer(Act::Start, m.state == 0);
        offer(Act::Stop, is_well && m.phase != Phase::Stopping);
        offer(Act::Crash, m.state != 0);
        offer(Act::Stall, is_well);
        offer(Act::Freeze, is_well);
        offer(Act::HangCallback, is_well && process(i).work && !has_items());
        offer(Act::KillAgent, is_well || (m.pause == Pause::Callback && m.agent == Agent::Up));
        offer(Act::StopAgent, is_well && m.phase == Phase::Serving);
        offer(Act::Isolate, is_well && w_.isolated == 0 && processes_count > 1);
        offer(Act::Unreach, is_well && w_.unreached == 0 && processes_count > 2);
        offer(Act::SlowRequest, is_well && w_.requester == 0 && w_.events_left > 0 &&
                                    has_bit(processes.admit(input(i, Call::AdmitOwner)).keys, 0));
        offer(Act::Resume, m.pause != Pause::None && m.pause_ticks >= kDetected);
        offer(Act::ReturnAgent, m.agent == Agent::Down);
        offer(Act::RenameAgent, m.agent == Agent::Down && !m.is_renamed && !is_guarded());
        offer(Act::Heal, w_.isolated == i + 1 && w_.isolated_ticks >= kDetected);
        offer(Act::Reach, w_.unreached == i + 1);
        offer(Act::EndRequest, w_.requester == i + 1 && runs(i));
    }
    return actions;
}

bool Model::is_allowed(Action event) const {
    const std::size_t count = setup_.events - w_.events_left;
    return w_.events_left > 0 &&
           (count < setup_.script.size() ? setup_.script[count] == event.text()
                                         : event.act != Act::Unreach);
}

}  // namespace memberd::handoff::model

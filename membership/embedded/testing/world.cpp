#include "membership/world.hpp"

#include <algorithm>
#include <array>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <sys/socket.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include <spdlog/details/null_mutex.h>
#include <spdlog/sinks/base_sink.h>

#include "detector/base/owned_fd.hpp"
#include "detector/base/random.hpp"
#include "detector/timing.hpp"
#include "gossip/joining/restart.hpp"
#include "membership/client/subscription/cluster_core.hpp"
#include "membership/embedded/embedded_member.hpp"
#include "membership/embedded/join_settings.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr Duration kWayMin = 100us;
constexpr Duration kWayMax = 1ms;
constexpr WallTime kStart{std::chrono::seconds(1'767'225'600)};  // 2026
constexpr std::uint16_t kPort = 7748;
// TCP sends a lost packet again after this time, and then after twice as long each time.
constexpr Duration kSentAgainAfter = 200ms;
// A member closes a connection that hasn't answered for this long, with all that is on its way.
constexpr Duration kConnectionTimeout = 3s;

AgentConfig simulated_config(const std::string& profile,
                             const JoinOptions& options,
                             std::size_t index) {
    AgentConfig config;
    config.name = options.name.empty() ? "member-" + std::to_string(index) : options.name;
    config.cluster = options.cluster;
    config.attributes.zone = options.zone;
    for (const Status& status : {check_text("name", config.name, kNameBytesMax),
                                 check_text("zone", options.zone, kZoneBytesMax)}) {
        if (!status) {
            throw ClusterError(status.error().text);
        }
    }
    const Result<TimingProfile> timing_profile = parse_timing_profile(profile);
    if (!timing_profile) {
        throw ClusterError(timing_profile.error().text);
    }
    config.profile = *timing_profile;
    config.restart_grace = timing_of(config.profile).membership.restart_grace;
    for (const std::string& seed : seeds_with_ports(options)) {
        config.seeds.push_back(*split_host_port(seed));
    }
    if (!options.keys.empty()) {
        config.keys = options.keys;
    }
    return config;
}

}  // namespace

struct World::Network {
    // What heal() ends, for all members of a name.
    struct Link {
        Duration delay{};
        double loss = 0.0;
    };

    // Keeps the lines of a member's log until the application gets them.
    class WorldLines final : public spdlog::sinks::base_sink<spdlog::details::null_mutex> {
      public:
        std::deque<LogLine> lines;

      private:
        void sink_it_(const spdlog::details::log_msg& message) override {
            lines.push_back(line_for_programs(message));
        }

        void flush_() override {}
    };

    struct Packet {
        ReplyToken reply_token = 0;
        std::vector<std::uint8_t> bytes;
        Endpoint peer;
    };

    // A member, and its connections to others.
    struct Node final : Transport {
        Node(Network& of, std::size_t number) : network(of), index(number) {}

        void request(const Endpoint& to, Bytes bytes, bool fresh) override;
        void reply(ReplyToken to, Bytes bytes) override;

        void forget(const Endpoint& peer) override { answered.erase(peer); }

        void forget_all() override { answered.clear(); }

        std::optional<Received> receive() override;
        std::optional<LinkEvent> link_event() override;

        Network& network;
        const std::size_t index;
        Endpoint address;
        std::unique_ptr<EmbeddedMember> member;
        std::weak_ptr<ClusterCore> cluster;  // expired: the member only has to leave
        std::deque<Packet> packets;
        Packet received;
        std::deque<LinkEvent> events;
        std::set<Endpoint> asked;     // to which it has opened a connection
        std::set<Endpoint> answered;  // and which have said something on it
        Instant ran_at = Instant::min();
        std::optional<Instant> frozen_at;
    };

    class NodeSource;

    explicit Network(std::uint64_t seed) : random(seed) {}

    [[nodiscard]] Moment moment() const {
        return {now, time_after(kStart, now.time_since_epoch())};
    }

    [[nodiscard]] Node* find(const std::string& name) const;
    [[nodiscard]] Node* find(const Endpoint& address) const;
    [[nodiscard]] bool are_cut(const Node& a, const Node& b) const;
    // Throws if there has never been a member of this name.
    void expect(const std::string& name) const;
    [[nodiscard]] Endpoint free_address(Endpoint wanted) const;
    // How long a message needs. More than kConnectionTimeout: it doesn't arrive.
    Duration way(const Node& from, const Node* to);
    // Schedules `act` at the simulated node `to`, after the network delay from the node `from`.
    void later(const Node& from, std::size_t to, std::function<void(Node&)> act);
    void run_once(Node& node);
    void end(Node& node);
    void thaw(Node& node);
    // Advances simulated time to the next event, and runs it. False if none is due by `end`.
    bool step(Instant end);

    Instant now{};
    Random random;
    std::vector<std::unique_ptr<Node>> nodes;  // null: it has ended
    std::map<std::string, std::uint64_t> generations;
    std::set<std::pair<std::string, std::string>> cuts;
    std::map<std::string, Link> links;
    std::map<std::pair<Instant, std::uint64_t>, std::function<void()>> coming;
    std::uint64_t count = 0;  // of all that ever came
};

World::Network::Node* World::Network::find(const std::string& name) const {
    const auto found = std::ranges::find_if(nodes, [&](const auto& node) {
        return node != nullptr && node->member->core.config.name == name;
    });
    return found == nodes.end() ? nullptr : found->get();
}

World::Network::Node* World::Network::find(const Endpoint& address) const {
    const auto found = std::ranges::find_if(
        nodes, [&](const auto& node) { return node != nullptr && node->address == address; });
    return found == nodes.end() ? nullptr : found->get();
}

bool World::Network::are_cut(const Node& a, const Node& b) const {
    const std::string& one = a.member->core.config.name;
    const std::string& other = b.member->core.config.name;
    return cuts.contains({one, other}) || cuts.contains({other, one});
}

void World::Network::expect(const std::string& name) const {
    if (generations.contains(name)) {
        return;
    }
    std::string others;
    for (const auto& [other, generation] : generations) {
        others += (others.empty() ? "" : ", ") + other;
    }
    throw ClusterError("there is no member \"" + name + "\" in this world, but " +
                       (others.empty() ? "nobody" : others));
}

Endpoint World::Network::free_address(Endpoint wanted) const {
    while (find(wanted) != nullptr) {
        wanted.port = wanted.port == 65'535 ? 1 : wanted.port + 1;
    }
    return wanted;
}

Duration World::Network::way(const Node& from, const Node* to) {
    Duration way = random.between(kWayMin, kWayMax);
    for (const Node* const end : {&from, to}) {
        const auto link = end == nullptr ? links.end() : links.find(end->member->core.config.name);
        if (link == links.end()) {
            continue;
        }
        way += link->second.delay;
        Duration pause = kSentAgainAfter;
        while (way <= kConnectionTimeout && random.chance(link->second.loss)) {
            way += pause;
            pause *= 2;
        }
    }
    return way;
}

void World::Network::later(const Node& from, std::size_t to, std::function<void(Node&)> act) {
    const Duration needed = way(from, to == from.index ? nullptr : nodes[to].get());
    if (needed > kConnectionTimeout) {
        return;
    }
    coming.emplace(
        std::pair(now + needed, ++count), [this, from = from.index, to, act = std::move(act)] {
            Node* const receiver = nodes[to].get();
            const Node* const sender = nodes[from].get();
            if (receiver != nullptr && (sender == nullptr || !are_cut(*sender, *receiver))) {
                act(*receiver);
                run_once(*receiver);
            }
        });
}

void World::Network::Node::request(const Endpoint& to, Bytes bytes, bool fresh) {
    if (fresh) {
        forget(to);
    }
    asked.insert(to);
    Node* const receiver = network.find(to);
    if (receiver == nullptr) {
        network.later(*this, index,
                      [to](Node& self) { self.events.push_back({to, LinkState::Refused}); });
        return;
    }
    if (fresh && receiver->frozen_at) {  // The kernel of a stopped process accepts connections.
        network.later(*receiver, index,
                      [to](Node& self) { self.events.push_back({to, LinkState::Accepted}); });
    }
    Endpoint from = address;
    from.port = 0;
    network.later(*this, receiver->index,
                  [packet = Packet{index + 1, {bytes.begin(), bytes.end()}, from}](Node& other) {
                      other.packets.push_back(packet);
                  });
}

void World::Network::Node::reply(ReplyToken to, Bytes bytes) {
    network.later(*this, to - 1,
                  [packet = Packet{0, {bytes.begin(), bytes.end()}, address}](Node& other) {
                      if (other.answered.insert(packet.peer).second) {
                          other.events.push_back({packet.peer, LinkState::Up});
                      }
                      other.packets.push_back(packet);
                  });
}

std::optional<Received> World::Network::Node::receive() {
    if (packets.empty()) {
        return std::nullopt;
    }
    received = std::move(packets.front());
    packets.pop_front();
    return Received{received.reply_token, received.bytes, received.peer};
}

std::optional<LinkEvent> World::Network::Node::link_event() {
    if (events.empty()) {
        return std::nullopt;
    }
    const LinkEvent event = events.front();
    events.pop_front();
    return event;
}

void World::Network::run_once(Node& node) {
    if (node.frozen_at) {
        return;
    }
    node.ran_at = now;
    if (const auto cluster = node.cluster.lock()) {
        cluster->run_once();
        if (cluster->registrar->next_turn() <= Registrar::Clock::now()) {
            // In a real process, the wakeup descriptor would cause these iterations.
            cluster->run_once();  // This sends what it offers,
            cluster->run_once();  // and gives it to the member.
        }
    } else {
        node.member->member.run_once(moment(), 0s);
    }
    // This network never damages a message, so the sender is at fault.
    if (node.member->core.engine.counters().malformed > 0) {
        throw ClusterError(node.member->core.config.name +
                           " has discarded a malformed message from another member");
    }
    if (node.member->has_ended()) {
        end(node);
    }
}

// Closes the node's connections, as the kernel does when a process ends.
void World::Network::end(Node& node) {
    for (const auto& other : nodes) {
        if (other != nullptr && other->asked.contains(node.address)) {
            later(node, other->index, [address = node.address](Node& self) {
                self.answered.erase(address);
                self.events.push_back({address, LinkState::Closed});
            });
        }
    }
    nodes[node.index].reset();
}

void World::Network::thaw(Node& node) {
    node.member->member.run_once(moment(), now - *std::exchange(node.frozen_at, std::nullopt));
    run_once(node);
}

bool World::Network::step(Instant end) {
    Instant next = coming.empty() ? kNever : coming.begin()->first.first;
    Node* due = nullptr;
    for (const auto& node : nodes) {
        if (node != nullptr && !node->frozen_at) {
            // An iteration may leave work that is due at once; time must still advance.
            const Instant at =
                std::max(node->member->next_deadline(), node->ran_at == now ? now + 1us : now);
            due = at < next ? node.get() : due;
            next = std::min(at, next);
        }
    }
    if (next > end) {
        now = end;
        return false;
    }
    now = std::max(now, next);
    if (due != nullptr) {
        run_once(*due);
    } else {
        const auto first = coming.extract(coming.begin());
        first.mapped()();
    }
    return true;
}

// Connects a Cluster to a simulated member. Once the member has ended, its last answers remain.
class World::Network::NodeSource final : public ClusterSource {
  public:
    NodeSource(Network& network,
               std::size_t index,
               int program_end,
               std::function<void(LogLevel, std::string_view)> on_log,
               std::shared_ptr<WorldLines> lines)
        : network_(network),
          index_(index),
          program_end_(program_end),
          on_log_(std::move(on_log)),
          lines_(std::move(lines)),
          name_(node()->member->core.config.name),
          view_(node()->member->core.recorder.view().copy()) {}

    Batch poll() override {
        Batch batch;
        if (node() != nullptr) {
            batch.events = node()->member->take_events();
        }
        for (const Event& event : batch.events) {
            view_.apply(event);
        }
        batch.resynced = std::exchange(is_first_, false);
        return batch;
    }

    [[nodiscard]] int fd() const override { return -1; }

    [[nodiscard]] const View& view() const override { return view_; }

    [[nodiscard]] bool is_current() const override { return node() != nullptr; }

    [[nodiscard]] Problem problem() const override {
        return is_current() ? view_.problem() : Problem{ProblemKind::Removed, refusal()};
    }

    [[nodiscard]] std::string refusal() const override {
        return !is_current()       ? name_ + " is no member any more"
               : node()->frozen_at ? name_ + " is frozen"
                                   : "";
    }

    [[nodiscard]] std::chrono::steady_clock::time_point now() const override {
        return std::chrono::steady_clock::time_point(network_.now.time_since_epoch());
    }

    Status forget(const std::string& name) override {
        const std::string refused = refusal();
        return refused.empty() ? node()->member->forget(name)
                               : Status(Error{ErrorCode::Unavailable, refused});
    }

    int connect() override { return program_end_.release(); }

    [[nodiscard]] bool is_driven() const override { return true; }

    void deliver_log() override {
        for (const auto& [level, line] : std::exchange(lines_->lines, {})) {
            if (on_log_) {
                on_log_(level, line);
            }
        }
    }

    void work(std::chrono::milliseconds /*patience*/) override {
        if (node() == nullptr || node()->frozen_at) {
            return;
        }
        EmbeddedMember& member = *node()->member;
        for (const HostPort& name : member.member.bootstrap.names_due()) {
            const Node* const seed = network_.find(name.host);
            member.member.bootstrap.on_resolved(
                {name, seed == nullptr
                           ? Addresses(Error{ErrorCode::NotFound, "there is no such member"})
                           : Addresses(std::vector{seed->address})});
        }
        member.member.run_once(network_.moment(), 0s);
    }

    void end() override {
        if (node() != nullptr && node()->frozen_at) {
            network_.end(*node());  // A frozen member can't announce its leave.
        } else if (node() != nullptr) {
            node()->member->leave();
            node()->member->member.run_once(network_.moment(), 0s);
        }
    }

  private:
    [[nodiscard]] Node* node() const { return network_.nodes[index_].get(); }

    Network& network_;
    const std::size_t index_;
    OwnedFd program_end_;
    const std::function<void(LogLevel, std::string_view)> on_log_;
    const std::shared_ptr<WorldLines> lines_;
    const std::string name_;
    View view_;
    bool is_first_ = true;
};

World::World(std::uint64_t seed) : network_(std::make_unique<Network>(seed)) {
    seed_pickers(seed);
}

World::~World() = default;

Cluster World::add(const JoinOptions& options,
                   const std::string& profile,
                   double phi_threshold,
                   const std::map<std::string, std::string>& tags) {
    Network& network = *network_;
    const std::size_t index = network.nodes.size();
    AgentConfig config = simulated_config(profile, options, index);
    config.phi_threshold = phi_threshold;
    config.attributes.tags.assign(tags.begin(), tags.end());
    const auto advertised = parse_endpoint(options.advertise);
    if (!options.advertise.empty() && !split_host_port(options.advertise)) {
        throw ClusterError("advertise must be HOST:PORT, not \"" + options.advertise + "\"");
    }
    std::array<int, 2> ends{-1, -1};
    if (::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends.data()) != 0) {
        throw ClusterError("no descriptor is free");
    }
    auto services = LocalServices::create(ends[1], config.name);
    if (!services) {
        throw ClusterError(services.error().text);
    }
    services->disable_listen_probe();
    auto node = std::make_unique<Network::Node>(network, index);
    // A host name stands for an address like this one too.
    const Endpoint simulated =
        *parse_endpoint("10.0." + std::to_string(index / 256) + '.' + std::to_string(index % 256) +
                        ':' + std::to_string(kPort));
    node->address =
        network.free_address(advertised && advertised->is_usable() ? *advertised : simulated);
    config.bind = node->address;
    const Moment now = network.moment();
    std::uint64_t& generation = network.generations[config.name];
    generation = next_generation(generation, unix_seconds(now.wall));
    const Entropy entropy{network.random.next() | 1U, network.random.next(), index + 1};
    const auto lines = std::make_shared<Network::WorldLines>();
    node->member = std::make_unique<EmbeddedMember>(
        EmbeddedMember::Beginning{std::move(config), node->address, generation, entropy,
                                  std::make_shared<spdlog::logger>("simulated", lines), now},
        *node, *std::move(services), nullptr);
    static_cast<void>(node->member->take_events());  // The first view includes these events.
    node->member->member.bootstrap.contact();
    network.nodes.push_back(std::move(node));
    const auto core = std::make_shared<ClusterCore>(
        std::make_unique<Network::NodeSource>(network, index, ends[0], options.on_log, lines), "");
    network.nodes[index]->cluster = core;
    core->run_once();
    return Cluster(core);
}

void World::run_for(std::chrono::nanoseconds time) {
    run_until([] { return false; }, time);
}

bool World::run_until(const std::function<bool()>& condition, std::chrono::nanoseconds limit) {
    const Instant end = network_->now + limit;
    for (std::size_t i = 0; i < network_->nodes.size(); ++i) {
        if (network_->nodes[i] != nullptr) {
            network_->run_once(*network_->nodes[i]);  // The test may have done something meanwhile.
        }
    }
    while (!condition()) {
        if (!network_->step(end)) {
            return condition();
        }
    }
    return true;
}

void World::kill(const std::string& member) {
    network_->expect(member);
    if (Network::Node* const node = network_->find(member)) {
        network_->end(*node);
    }
}

void World::freeze(const std::string& member) {
    network_->expect(member);
    Network::Node* const node = network_->find(member);
    if (node != nullptr && !node->frozen_at) {
        node->frozen_at = network_->now;
    }
}

void World::cut(const std::string& a, const std::string& b) {
    network_->expect(a);
    network_->expect(b);
    network_->cuts.emplace(a, b);
}

void World::slow(const std::string& member, std::chrono::nanoseconds delay) {
    network_->expect(member);
    if (delay < 0ns) {
        throw ClusterError("a delay can't be negative");
    }
    network_->links[member].delay = delay;
}

void World::lose(const std::string& member, double share) {
    network_->expect(member);
    if (!(share >= 0.0 && share <= 1.0)) {
        throw ClusterError("the share of lost packets is a number from 0 to 1");
    }
    network_->links[member].loss = share;
}

void World::heal() {
    network_->cuts.clear();
    network_->links.clear();
    for (std::size_t i = 0; i < network_->nodes.size(); ++i) {
        if (network_->nodes[i] != nullptr && network_->nodes[i]->frozen_at) {
            network_->thaw(*network_->nodes[i]);
        }
    }
}

}  // namespace memberd

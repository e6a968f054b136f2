// Prints what a subscriber in C++ receives. See README.md.
#include <atomic>
#include <chrono>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <iostream>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/cluster.hpp"
#include "membership/follow.hpp"

namespace {

constexpr int kKeyCount = 200;
constexpr int kLookupCount = 10'000;

void say(const std::string& text) {
    const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
    std::printf("%.3f %s\n", now.count(), text.c_str());
    std::fflush(stdout);
}

std::string key(int number) {
    return 'k' + std::to_string(number);
}

std::string name_or_dash(const memberd::ListedMember& member) {
    return member ? member.name() : "-";
}

void on_events(const memberd::Batch& batch) {
    for (const memberd::Event& event : batch.events) {
        if (event.type == memberd::EventType::Problem) {
            say("problem " + std::string(event.problem ? to_string(event.problem.kind) : "none"));
        }
    }
}

void on_member(const memberd::MemberChange& change) {
    const std::string state(change.after ? to_string(change.after.state()) : "forgotten");
    say("member " + change.name + ' ' + state + ' ' + std::to_string(change.after.weight()));
    std::string moves;
    for (int number = 0; number < kKeyCount; ++number) {
        if (const auto move = change.move_of(key(number))) {
            moves.append(" ").append(key(number));
            moves.append(":").append(name_or_dash(move->from));
            moves.append(":").append(name_or_dash(move->to));
        }
    }
    if (!moves.empty()) {
        say("moved " + change.name + moves);
    }
}

void on_instance(const memberd::InstanceChange& change) {
    const char* const kind = !change.before ? " started" : change.after ? " updated" : " ended";
    say("instance " + (change.after ? change.after : change.before).name() + kind);
    if (change.after && change.after.tags().contains("load")) {
        say("load " + change.after.name() + ' ' + change.after.tags().at("load"));
    }
}

void on_ring(const memberd::Service& before, const memberd::Service& after) {
    std::string line = before.owner("") ? "ring next" : "ring new";
    for (int number = 0; number < kKeyCount; ++number) {
        const memberd::Instance owner = after.owner(key(number));
        line.append(" ").append(owner ? owner.name() : "-");
    }
    say(line);
}

class Probe {
  public:
    Probe(const std::string& service, memberd::Cluster cluster)
        : service_(service),
          cluster_(std::move(cluster)) {
        say("connected");
        subscriptions_.push_back(cluster_.subscribe_events(on_events));
        subscriptions_.push_back(cluster_.subscribe_members(on_member));
        subscriptions_.push_back(cluster_.service(service).subscribe_instances(on_instance));
        subscriptions_.push_back(cluster_.service(service).subscribe_ring(on_ring));
    }

    ~Probe() { is_blocked_ = false; }

    void obey(const std::string& command) {
        const std::string value = command.substr(command.find('=') + 1);
        if (command == "serve" || command.starts_with("serve=")) {
            serve(static_cast<std::uint16_t>(command == "serve" ? 0 : std::stoi(value)));
            return;
        }
        if (command == "stop") {
            me_.value().stop();
        } else if (command == "block" || command == "resume") {
            is_blocked_ = command == "block";
        } else if (command.starts_with("load=")) {
            publish_load(value);
        } else if (command.starts_with("loads=")) {
            for (int load = 1; load <= std::stoi(value); ++load) {
                publish_load(std::to_string(load));
            }
        } else if (command == "owners") {
            say_owners();
        } else if (command == "record") {
            const memberd::View view = cluster_.view();
            const memberd::MemberInfo* const local = view.find(cluster_.local_member().name());
            say("record " + (local == nullptr ? "null" : to_document(*local).dump()));
        } else if (command == "lookup") {
            for (int i = 0; i < kLookupCount; ++i) {
                const std::string name = "preview-" + std::to_string(++name_count_);
                static_cast<void>(cluster_.service(name).instances());
            }
        } else {
            throw std::invalid_argument("unknown command: " + command);
        }
        say("done " + command);
    }

  private:
    void serve(std::uint16_t port) {
        const bool is_first = !me_;
        try {
            me_ = cluster_.serve(service_, port, {.check = port == 0 ? "" : '/' + service_});
        } catch (const memberd::ClusterError& error) {
            say(std::string("refused ") + error.what());
            return;
        }
        say("served " + me_->name());
        if (is_first) {
            subscriptions_.push_back(cluster_.service(service_).subscribe_moves(
                [this](const auto& move) { on_move(move); }));
        }
    }

    void publish_load(const std::string& load) {
        try {
            me_.value().set_tags({{"load", load}});
        } catch (const memberd::ClusterError& error) {
            say(std::string("refused ") + error.what());
        }
    }

    void on_move(const memberd::Move& move) const {
        if (is_blocked_) {
            say("busy");
        }
        while (is_blocked_) {
            std::this_thread::sleep_for(std::chrono::milliseconds(50));
        }
        for (int number = 0; number < kKeyCount; ++number) {
            if (move.contains(key(number))) {
                say((move.is_mine ? "came " : "left ") + key(number));
            }
        }
    }

    void say_owners() const {
        std::string line = "owners " + name_or_dash(cluster_.local_member());
        for (int number = 0; number < kKeyCount; ++number) {
            line.append(" ").append(name_or_dash(cluster_.owner(key(number))));
        }
        say(line);
    }

    const std::string service_;
    std::atomic<bool> is_blocked_ = false;
    int name_count_ = 0;
    std::optional<memberd::Registration> me_;
    std::vector<memberd::Subscription> subscriptions_;
    memberd::Cluster cluster_;  // last, because its callbacks use the other fields
};

}  // namespace

int main(int count, char** words) {
    if (count != 3 && count != 5) {
        std::cerr << "usage: subscriber_probe SERVICE SECONDS [CLUSTER SEEDS]\n";
        return 2;
    }
    try {
        const std::chrono::milliseconds timeout(std::lround(std::stod(words[2]) * 1000));
        Probe probe(words[1], count == 3 ? memberd::connect("", timeout)
                                         : memberd::join({.name = words[1],
                                                          .seeds = {words[4]},
                                                          .listen = "127.0.0.1:0",
                                                          .cluster = words[3]}));
        for (std::string command; std::cin >> command;) {
            probe.obey(command);
        }
    } catch (const std::exception& error) {
        say(std::string("failed ") + error.what());
        return 1;
    }
    return 0;
}

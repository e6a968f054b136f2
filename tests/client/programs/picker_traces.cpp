// Plays random games with the pickers of C++, and prints each input with its output as a line of
// JSON. picker_traces_test.py gives the same inputs to Python.
//
//     picker_traces FIRST_SEED GAMES
#include <chrono>
#include <cstdint>
#include <iostream>
#include <map>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "detector/base/random.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/service_table.hpp"

namespace {

// A double holds multiples of this exactly, so Python's seconds don't round.
using Ticks = std::chrono::duration<std::int64_t, std::ratio<1, 64>>;

Ticks simulated_time;

}  // namespace

// Replaces the standard library's clock, which the pickers read to end an ejection.
std::chrono::steady_clock::time_point std::chrono::steady_clock::now() noexcept {
    return time_point(simulated_time);
}

namespace memberd {
namespace {

constexpr int kSteps = 300;

class PickerGame {
  public:
    explicit PickerGame(std::uint64_t seed) : random_(seed) {
        simulated_time = std::chrono::hours(1);
        print({{"op", "game"}, {"seed", seed}});
        for (std::uint64_t i = 0; i < size_; ++i) {
            change_member(i);
        }
        print_view();
    }

    void step() {
        const std::uint64_t kind = random_.below(100);
        if (kind < 6) {
            take_answers();
            change_member(random_.below(size_));
            print_view();
        } else if (kind < 12) {
            take_answers();
            simulated_time += Ticks(one_of({1, 1, 2, 10, 64, 320, 640, 4000}));
            print({{"op", "wait"}});
        } else if (kind < 50 && !in_flight_.empty()) {
            finish();
        } else {
            pick();
        }
        if (table_.has_new_rests()) {
            update();
        }
    }

  private:
    template <typename T>
    T one_of(std::initializer_list<T> values) {
        return values.begin()[random_.below(values.size())];
    }

    static void print(Document line) {
        line["at"] = std::chrono::duration<double>(simulated_time).count();
        std::cout << line.dump() << '\n';
    }

    ServiceInstance new_instance(std::uint32_t number) {
        ServiceInstance instance;
        instance.service = "web";
        instance.number = number;
        instance.weight_milli = has_weights_ ? one_of({0U, 100U, 100U, 200U, 300U, 700U}) : 100U;
        if (random_.chance(keyless_)) {
            instance.requests_milli = std::exchange(instance.weight_milli, 0U);
        }
        if (random_.chance(trouble_)) {
            instance.state =
                one_of({ServiceState::Draining, ServiceState::Unhealthy, ServiceState::Ended});
            instance.reason = random_.chance(0.5) ? wording_of(ReasonCode::Starting) : "";
        }
        return instance;
    }

    void change_member(std::uint64_t index) {
        const std::string name = index == 1 ? "m0-b" : "m" + std::to_string(index);
        MemberInfo& member = members_[name];
        if (!member.services.empty() && random_.chance(0.2)) {  // Only its share of keys changes.
            ServiceInstance& instance = member.services.front();
            instance.requests_milli = instance.request_weight();
            instance.weight_milli = instance.requests_milli * one_of({0U, 1U, 2U});
            return;
        }
        member = {};
        member.name = name;
        member.address = "192.0.2.1:7747";
        member.zone = one_of({"", "east", "east", "west", "west", "north"});
        member.state = random_.chance(trouble_) ? MemberState::Suspect : MemberState::Alive;
        member.has_broken_link = random_.chance(trouble_);
        for (std::uint32_t left = one_of({0U, 1U, 1U, 2U}), number = 9; left > 0; --left) {
            member.services.push_back(new_instance(number++));
            if (random_.chance(trouble_)) {
                member.resting.insert(instance_name(name, member.services.back()));
            }
        }
    }

    // As ClusterCore::update().
    void update() {
        View view(1, 1, "", members_);
        view.set_agent("m0");
        if (const ServiceTable next = table_.updated(view, "web"); !next.is_same(table_)) {
            table_ = next;
        }
    }

    void print_view() {
        update();
        Document view = Document::object();
        for (const auto& [name, member] : members_) {
            view[name] = to_document(member);
        }
        print({{"op", "view"}, {"members", view}, {"zone", members_["m0"].zone}});
    }

    void take_answers() { print({{"op", "answers"}, {"out", table_.take_answers()}}); }

    // As Service::pick().
    void pick() {
        const std::string by = one_of({"requests", "round_robin", "weight", "key"});
        const std::string key = "key-" + std::to_string(random_.below(4));
        const bool is_near = random_.chance(0.4);
        const std::uint64_t draw = random_.next();
        const std::uint64_t hash = ring_key_hash(key);
        const ServiceTable& table = is_near ? table_.near() : table_;
        Picked picked = by == "key"        ? Picked(table.pick_by_key(hash), hash)
                        : by == "requests" ? Picked(table.pick_less_busy(draw))
                        : by == "weight"   ? Picked(table.pick_by_weight(draw))
                                           : Picked(table.pick_in_turn(draw));
        print({{"op", "pick"},
               {"id", ++picks_},
               {"by", by},
               {"key", key},
               {"near", is_near},
               {"draw", draw},
               {"out", Document::array({picked->name(), Instance(table_.owner(hash)).name()})}});
        if (picked) {
            in_flight_.emplace(picks_, std::move(picked));
        }
    }

    void finish() {
        const auto request =
            std::next(in_flight_.begin(), static_cast<long>(random_.below(in_flight_.size())));
        const bool has_failed = random_.chance(failures_);
        has_failed ? request->second.failed() : request->second.finish();
        print({{"op", "finish"}, {"id", request->first}, {"failed", has_failed}});
        in_flight_.erase(request);
    }

    Random random_;
    const std::uint64_t size_ = 1 + random_.below(6);
    const bool has_weights_ = random_.chance(0.6);
    const double trouble_ = one_of({0.0, 0.1, 0.5});
    const double keyless_ = one_of({0.0, 0.2, 1.0});
    const double failures_ = one_of({0.0, 0.3, 0.9});
    Members members_;
    ServiceTable table_;
    int picks_ = 0;
    std::map<int, Picked> in_flight_;
};

}  // namespace
}  // namespace memberd

int main(int count, char** arguments) {  // NOLINT(bugprone-exception-escape)
    if (count != 3) {
        std::cerr << "usage: picker_traces FIRST_SEED GAMES\n";
        return 2;
    }
    const std::uint64_t first = std::stoull(arguments[1]);
    for (std::uint64_t seed = first; seed < first + std::stoull(arguments[2]); ++seed) {
        memberd::PickerGame game(seed);
        for (int step = 0; step < memberd::kSteps; ++step) {
            game.step();
        }
    }
}

// What instances say to each other when keys move: each member has one of Cluster::keep().
#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "chaos/scenarios/scenario.hpp"
#include "detector/base/random.hpp"
#include "membership/client/handoff/handoff.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr Duration kTurn = 10ms;

// The programs on all machines. Writing and fetching takes them no time.
class Programs {
  public:
    Programs(Trial& trial, std::size_t copies) : trial_(trial), copies_(copies) {
        for (Member member = 0; member < trial->size(); ++member) {
            names_.push_back(trial->name(member) + "/store/1");
            keepers_.emplace_back(handoff::Config{.copies = copies, .has_give = true}, (member + 1)
                                                                                           << 8U);
            ServiceInstance& instance = offered_.emplace_back();
            instance.service = "store";
            instance.port = 7000;
            instance.keys = keepers_.back().wire_state().report;
            trial->offer(member, instance);
        }
    }

    void set_weight(Member member, std::uint32_t weight_milli) {
        offered_[member].weight_milli = weight_milli;
        trial_->offer(member, offered_[member]);
    }

    // Runs until all keys are where they belong. Returns how long that took.
    Duration settle() {
        const Instant begin = trial_->now();
        while (!run_once() && trial_->now() < begin + 60s) {
            trial_->run_for(kTurn);
        }
        trial_.expect(trial_->now() < begin + 60s, "the keys are on their way for ever");
        return trial_->now() - begin;
    }

    // True if others have gone on without an instance.
    [[nodiscard]] bool has_missed() const { return has_missed_; }

  private:
    // True if no keys are on their way.
    bool run_once() {
        bool is_settled = true;
        const std::chrono::steady_clock::time_point now(trial_->now().time_since_epoch());
        for (Member member = 0; member < keepers_.size(); ++member) {
            handoff::Handoff& keeper = keepers_[member];
            handoff::WireStates reports;
            std::vector<ServiceInstance> known;
            std::uint64_t digest = 0;
            for (Member other = 0; other < keepers_.size(); ++other) {
                for (ServiceInstance& one : trial_->engine(member).services(trial_->name(other))) {
                    digest += mix64((std::uint64_t{other} << 32) + one.weight_milli);
                    reports.emplace_hint(reports.end(), names_[other],
                                         handoff::WireState{one.keys});
                    known.push_back(std::move(one));
                }
            }
            const auto epoch = ring(digest, known, reports);
            const handoff::ServiceView view{names_[member], epoch, std::move(reports)};
            while (keeper.advance(now, view, {})) {
                keeper.on_work_done();
            }
            has_missed_ = !keeper.take_notices().empty() || has_missed_;
            if (offered_[member].keys != keeper.wire_state().report) {
                offered_[member].keys = keeper.wire_state().report;
                trial_->offer(member, offered_[member]);
            }
            is_settled = is_settled && keeper.is_settled();
        }
        return is_settled;
    }

    // All who know the same instances share a ring.
    std::shared_ptr<const RingEpoch> ring(std::uint64_t digest,
                                          const std::vector<ServiceInstance>& known,
                                          const handoff::WireStates& reports) {
        std::shared_ptr<const RingEpoch>& ring = rings_[digest];
        if (ring == nullptr) {
            Members members;
            Sessions sessions;
            auto report = reports.begin();
            for (const ServiceInstance& instance : known) {
                MemberInfo member;
                member.name = report->first.substr(0, report->first.find('/'));
                member.address = "10.0.0.1:7747";
                member.services = {instance};
                members.emplace(member.name, std::move(member));
                sessions.emplace(report->first, instance.keys.run);
                ++report;
            }
            ring = std::make_shared<const RingEpoch>(
                ServiceTable().updated(View(1, 0, "", std::move(members)), "store"),
                std::move(sessions), copies_);
        }
        return ring;
    }

    Trial& trial_;
    const std::size_t copies_;
    std::vector<std::string> names_;
    std::vector<handoff::Handoff> keepers_;
    std::vector<ServiceInstance> offered_;
    bool has_missed_ = false;
    std::map<std::uint64_t, std::shared_ptr<const RingEpoch>> rings_;
};

constexpr std::array kHandoverSettings{
    Setting{"copies", 1, 10, "how many instances keep each key"}};

void handover(Trial& trial) {
    trial.settle();
    Programs programs(trial, trial.count("copies"));
    trial.run_for(5s);  // Now all know each other.
    programs.settle();
    trial.run_for(1s);
    const std::uint64_t before = trial->history().bytes;
    programs.set_weight(1, 0);
    trial.add("handover_ms", milliseconds(programs.settle()));
    trial.run_for(1s);
    trial.add("bytes_per_member", static_cast<double>(trial->history().bytes - before) /
                                      static_cast<double>(trial->size()));
    trial.expect(!programs.has_missed(), "others have gone on without an instance");
    trial.expect(trial->deaths().empty(), "somebody was declared dead");
}

constexpr std::array kHandoverScenarios{
    Scenario{"handover",
             "all keys leave one of many programs with keep(): how much do all have to say?", 100,
             kHandoverSettings, handover, false},
};

}  // namespace

std::span<const Scenario> key_scenarios() {
    return kHandoverScenarios;
}

}  // namespace memberd::sim

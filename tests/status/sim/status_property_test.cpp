// The status under random faults and repairs. The test knows what is true on each machine, and each
// simulated agent runs the product's StatusKeeper on top of real gossip. Once things have settled,
// every connected member must give the exit code that follows from the truth.
#include <algorithm>
#include <array>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "detector/base/random.hpp"
#include "membership/addons/status/cluster_status.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "tests/support/rounds.hpp"
#include "tests/support/sim/cluster_case.hpp"
#include "tests/support/status_numbers.hpp"

namespace memberd::sim {
namespace {

using namespace std::chrono_literals;

constexpr std::array kFileServices{"db", "web"};
constexpr const char* kOwnService = "cache";  // which programs register themselves

// Simulated machines with service files and programs, and what is true about them.
class StatusRig {
  public:
    explicit StatusRig(const ClusterOptions& options)
        : cluster(options, TestFaults::Optional),
          machines_(options.n),
          random_(options.seed) {
        for (Member member = 0; member < options.n; ++member) {
            begin_agent(member);
        }
        run(5);
    }

    void run(int seconds) {
        for (int i = 0; i < seconds; ++i) {
            cluster.run_for(1s);
            for (const Member member : cluster.up()) {
                tick(member);
            }
        }
    }

    // --- What happens ---

    void add_file(Member member, const std::string& service) {
        machines_[member].files.insert(service);
        start(member, service);
    }

    void remove_file(Member member, const std::string& service) {
        machines_[member].files.erase(service);
        end(member, service);
    }

    void start(Member member, const std::string& service) {
        machines_[member].runs.insert(service);
        if (service == kOwnService) {
            machines_[member].crashed_at.clear();
            last_crashed_.clear();
        }
        cluster.offer(member, instance_of(service));
    }

    void end(Member member, const std::string& service) {
        machines_[member].runs.erase(service);
        cluster.world().call(member, [&](Engine& engine, Instant now, Output& out) {
            engine.remove_service(now, service, 1, out);
        });
    }

    void crash_program(Member member) {
        note_crash(member);
        cluster.world().with_agent(member, [&](SimulatedAgent& agent) {
            machines_[member].crashed_at = rfc3339(agent.core.wall);
        });
        end(member, kOwnService);
    }

    void shut_down(Member member) {
        cluster.leave(member);
        end_agent(member);
        last_crashed_.erase(member);
    }

    void leave_for_good(Member member) {
        machines_[member].keeper->retire();
        tick(member);
        machines_[member].files.clear();
        shut_down(member);
    }

    void kill(Member member) {
        note_crash(member);
        random_.chance(0.5) ? cluster.kill(member) : cluster.power_off(member);
        end_agent(member);
        machines_[member].is_dead = true;
    }

    // Some units don't start.
    void boot(Member member, bool has_disk = true) {
        Machine& machine = machines_[member];
        cluster.restart(member, has_disk ? DataDirectory::Kept : DataDirectory::Lost);
        machine.disk = has_disk ? machine.disk : "";
        machine.is_dead = machine.is_forgotten = false;
        last_crashed_.erase(member);
        begin_agent(member);
        for (const std::string& service : machine.files) {
            if (random_.chance(0.8)) {
                start(member, service);
            }
        }
    }

    void forget(Member by, Member member) {
        cluster.world().with_agent(by, [&](SimulatedAgent& agent) {
            machines_[by].keeper->forget(cluster.name(member), agent.core.moment());
        });
        cluster.forget(by, member);
        machines_[member].is_forgotten = true;
        machines_[member].is_dead = false;
        last_crashed_.erase(member);
    }

    // Afterwards, only the disks know of the members that were down before.
    void cut_power() {
        const std::vector<Member> running = cluster.up();
        for (const Member member : running) {
            kill(member);
        }
        for (Machine& machine : machines_) {
            machine.is_dead = false;
        }
        last_crashed_.clear();
        run(2);
        for (const Member member : running) {
            boot(member);
        }
    }

    // Returns what it has done.
    std::string act_at_random() {
        const auto member = static_cast<Member>(random_.below(machines_.size()));
        const std::string service = kFileServices.at(random_.below(kFileServices.size()));
        const std::uint64_t choice = random_.below(16);
        return cluster.name(member) + ": " +
               (isolated_ == member      ? heal()
                : !cluster.is_up(member) ? repair(member, choice)
                : choice < 7             ? change_file(member, service, choice)
                                         : disturb(member, choice));
    }

    // --- What must hold ---

    [[nodiscard]] int right_exit_code() const {
        std::set<std::string> wanted;
        std::set<std::string> served;
        bool differs = false;
        for (Member member = 0; member < machines_.size(); ++member) {
            const Machine& machine = machines_[member];
            if (machine.is_forgotten) {
                continue;
            }
            const std::set<std::string> runs =
                is_connected(member) ? machine.runs : std::set<std::string>();
            wanted.insert_range(machine.files);
            served.insert_range(runs);
            differs = differs || machine.is_dead || isolated_ == member ||
                      !std::ranges::includes(runs, machine.files);
        }
        if (!last_crashed_.empty()) {
            wanted.insert(kOwnService);
        }
        const bool is_served = std::ranges::includes(served, wanted);
        return !is_served ? 2 : differs ? 1 : 0;
    }

    // What a member says that gives another exit code than the right one. Empty if none does.
    std::string wrong_status() {
        std::string wrong;
        for (const Member member : cluster.up()) {
            const int right = isolated_ == member ? 3 : right_exit_code();
            cluster.world().with_agent(member, [&](SimulatedAgent& agent) {
                Document info{{"name", cluster.name(member)}};
                agent.member.self_check.add_to(info);
                const auto view = agent.core.recorder.shared_view();
                machines_[member].keeper->observe(view, agent.core.moment());
                const ServiceLosses& known = machines_[member].keeper->losses();
                const StatusSources sources{view->members(),     *known.lost,
                                            *known.unserved,     info,
                                            agent.core.moment(), known.expected.get()};
                EXPECT_EQ(status_numbers(counters_[member].count(sources).status),
                          status_numbers(cluster_status(sources)));
                if (static_cast<int>(cluster_status(sources).level()) != right) {
                    wrong = fmt::format("{} should say {}: {}", cluster.name(member), right,
                                        status_document(sources).dump());
                }
            });
        }
        return wrong;
    }

    // Waits until all members are right for longer than any transition. Returns what is wrong if
    // that doesn't happen.
    std::string settle() {
        std::string wrong;
        for (int waited = 0, right_for = 0; right_for < 16; waited += 4) {
            run(4);
            wrong = wrong_status();
            right_for = wrong.empty() ? right_for + 4 : 0;
            if (waited > 90 && !wrong.empty()) {
                break;
            }
        }
        return wrong;
    }

    // Each change of a member's tags raises its incarnation.
    [[nodiscard]] std::uint64_t incarnations() const {
        std::uint64_t sum = 0;
        for (const Member member : cluster.up()) {
            sum += cluster.engine(member).self().claim.incarnation;
        }
        return sum;
    }

    CheckedCluster cluster;

  private:
    struct Machine {
        std::set<std::string> files;
        std::set<std::string> runs;
        std::string crashed_at;  // its program of kOwnService; empty if it hasn't
        bool is_dead = false;
        bool is_forgotten = false;
        std::string disk;
        std::unique_ptr<StatusKeeper> keeper;
    };

    static ServiceInstance instance_of(const std::string& service) {
        ServiceInstance instance;
        instance.service = service;
        return instance;
    }

    [[nodiscard]] bool is_connected(Member member) const {
        return machines_[member].keeper && isolated_ != member;
    }

    void begin_agent(Member member) {
        Machine& machine = machines_[member];
        cluster.world().with_agent(member, [&](SimulatedAgent& agent) {
            machine.keeper =
                std::make_unique<StatusKeeper>(cluster.name(member), "prod", agent.core.now);
            if (!machine.disk.empty()) {
                machine.keeper->restore(DeclarationLedger::Saved::parse(machine.disk).value(),
                                        [](const Endpoint&) { return true; });
            }
        });
        tick(member);
    }

    void end_agent(Member member) {
        Machine& machine = machines_[member];
        machine.keeper.reset();
        machine.runs.clear();
        machine.crashed_at.clear();
    }

    // As StatusAnnouncer::tick().
    void tick(Member member) {
        Machine& machine = machines_[member];
        if (!machine.keeper) {
            return;
        }
        LocalFacts facts;
        facts.declared = Declaration{0, {machine.files.begin(), machine.files.end()}};
        if (!machine.crashed_at.empty()) {
            facts.programs.failures = {
                {kOwnService, FailedProgram::Kind::Gone, "", 1, machine.crashed_at}};
        }
        cluster.world().with_agent(member, [&](SimulatedAgent& agent) {
            machine.keeper->observe(agent.core.recorder.shared_view(), agent.core.moment());
            const TagList tags = machine.keeper->tags(facts, agent.core.moment()).front();
            OwnMetadata& metadata = agent.member.metadata;
            if (!agent.core.engine.is_held_back() &&
                !metadata.has_own_tags(kStatusTagPrefix, tags)) {
                EXPECT_TRUE(metadata.set_own_tags(kStatusTagPrefix, tags));
            }
        });
        if (const auto unsaved = machine.keeper->take_unsaved()) {
            machine.disk = unsaved->text();
        }
    }

    // Call this before the member's instance of kOwnService is lost, if it has one.
    void note_crash(Member member) {
        bool is_last = machines_[member].runs.contains(kOwnService);
        for (Member other = 0; other < machines_.size(); ++other) {
            is_last = is_last && (other == member || !is_connected(other) ||
                                  !machines_[other].runs.contains(kOwnService));
        }
        if (is_last) {
            last_crashed_.insert(member);
        }
    }

    std::string heal() {
        cluster.heal();
        if (machines_[*isolated_].runs.contains(kOwnService)) {
            last_crashed_.clear();
        }
        isolated_.reset();
        return "is connected again";
    }

    std::string repair(Member member, std::uint64_t choice) {
        if (choice < 4 && !machines_[member].is_forgotten) {
            const std::vector<Member> running = cluster.up();
            const Member by = running.at(random_.below(running.size()));
            if (is_connected(by)) {
                forget(by, member);
                return "is forgotten by " + cluster.name(by);
            }
        }
        const bool has_disk = choice < 13;
        boot(member, has_disk);
        return has_disk ? "boots" : "boots with an empty disk";
    }

    std::string change_file(Member member, const std::string& service, std::uint64_t choice) {
        const Machine& machine = machines_[member];
        if (!machine.files.contains(service)) {
            add_file(member, service);
            return "gets a file for " + service;
        }
        if (choice < 4) {
            remove_file(member, service);
            return "loses its file for " + service;
        }
        const bool runs = machine.runs.contains(service);
        runs ? end(member, service) : start(member, service);
        return (runs ? "stops " : "starts ") + service;
    }

    std::string disturb(Member member, std::uint64_t choice) {
        const bool runs_own = machines_[member].runs.contains(kOwnService);
        if (isolated_ && (runs_own || choice < 11)) {
            return "nothing: the isolated member would draw other conclusions";
        }
        if (choice < 11) {
            const bool crashes = runs_own && choice < 10;
            crashes    ? crash_program(member)
            : runs_own ? end(member, kOwnService)
                       : start(member, kOwnService);
            return crashes    ? "its program crashes"
                   : runs_own ? "its program ends"
                              : "a program starts";
        }
        if (choice == 11 && !isolated_) {
            cut_power();
            return "all lose power";
        }
        // A larger loss gives exit code 3 on all members.
        if (cluster.up().size() - (isolated_ ? 1 : 0) <= machines_.size() - 2) {
            return "nothing: too many are away";
        }
        if (choice == 12 && !isolated_) {
            note_crash(member);
            cluster.partition({{member}});
            isolated_ = member;
            return "is isolated";
        }
        if (choice == 13) {
            kill(member);
            return "dies";
        }
        const bool is_for_good = choice == 14 && random_.chance(0.5);
        is_for_good ? leave_for_good(member) : shut_down(member);
        return is_for_good ? "leaves for good" : "shuts down";
    }

    std::vector<Machine> machines_;
    std::map<Member, StatusCounter> counters_;
    Random random_;
    std::optional<Member> isolated_;
    std::set<Member> last_crashed_;  // where kOwnService has lost its last instance
};

ClusterOptions status_options(std::size_t n) {
    ClusterOptions options = options_of(n);
    options.seed_count = n;
    options.timing.membership.tombstone_window = 1min;  // Members that left drop off the list soon.
    return options;
}

// Takes 4 s.
TEST(StatusProperty, AllConnectedMembersGiveTheRightExitCode) {
    std::array<int, 3> seen{};
    const std::uint64_t runs = tests::number_from("MEMBERD_STATUS_RUNS", tests::rounds(4));
    for (std::uint64_t run = 0; run < runs; ++run) {
        ClusterOptions options = status_options(6);
        options.seed += run;
        StatusRig rig(options);
        std::string story;
        for (int step = 0; step < 40; ++step) {
            story += rig.act_at_random() + '\n';
            ASSERT_EQ(rig.settle(), "") << "seed " << options.seed << '\n' << story;
            ++seen.at(static_cast<std::size_t>(rig.right_exit_code()));
        }
    }
    EXPECT_GT(*std::ranges::min_element(seen), 0) << "each exit code has occurred";
}

TEST(StatusProperty, AnAgentThatMissedAForgetDoesNotBringTheDeclarationBack) {
    StatusRig rig(status_options(5));
    rig.add_file(4, "db");
    ASSERT_EQ(rig.settle(), "");
    rig.shut_down(4);
    rig.shut_down(3);
    ASSERT_EQ(rig.settle(), "");
    ASSERT_EQ(rig.right_exit_code(), 2);

    rig.forget(0, 4);
    rig.run(60);
    rig.boot(3);

    EXPECT_EQ(rig.right_exit_code(), 0);
    EXPECT_EQ(rig.settle(), "");
    rig.run(30);
    EXPECT_EQ(rig.wrong_status(), "");
}

TEST(StatusProperty, AHealthyClusterAnnouncesNothingAndOneMemberRelaysAnAbsentOne) {
    StatusRig rig(status_options(16));
    for (Member member = 0; member < 16; ++member) {
        rig.add_file(member, "web");
    }
    rig.run(5);
    const std::uint64_t healthy = rig.incarnations();
    rig.run(20);
    EXPECT_EQ(rig.incarnations(), healthy);

    rig.shut_down(15);
    rig.run(2);
    const std::uint64_t before = rig.incarnations();
    rig.run(20);

    EXPECT_EQ(rig.incarnations(), before + 1);
    EXPECT_EQ(rig.wrong_status(), "");
}

}  // namespace
}  // namespace memberd::sim

// Two never run at once: the rules of membership/addons/leases/rules/lease_machine.hpp in a world
// where everything goes wrong.
//
// Messages are slow or lost, and writes happen late. Clocks differ. Supervisors and agents freeze
// and restart. The store is away for a while, or only some machines reach it. A bucket may also
// carry out a write twice, or return what it had before. In every third world, an operator switches
// the service off and on.
//
// MEMBERD_TURMOILS=1000 runs so many worlds instead of a few.
#include <algorithm>
#include <deque>
#include <iostream>
#include <list>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "chaos/model/fake_agent.hpp"
#include "chaos/model/memory_store.hpp"
#include "detector/base/random.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"
#include "tests/support/rounds.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration kTurmoilStep = milliseconds(20);
constexpr Duration kWorld = seconds(300);
constexpr Duration kOldAnswers = seconds(5);

class Turmoil {
  public:
    Turmoil(std::uint64_t seed, std::uint32_t count, const StoreProperties& properties)
        : random_(seed),
          count_(count),
          properties_(properties),
          switch_at_(seed % 3 == 0 ? Instant() : kNever) {
        slow_share_ = 0.3 * random_.unit();
        const std::uint64_t size = count + 1 + random_.below(4);
        for (std::uint64_t index = 0; index < size; ++index) {
            Machine& machine = machines_.emplace_back();
            machine.name = "m" + std::to_string(index);
            machine.clock = 0.96 + 0.08 * random_.unit();
            machine.agent.emplace(machine.name, time_of(machine));
            restart(machine);
        }
    }

    void run(Duration time) {
        for (const Instant end = now_ + time; now_ < end; now_ += kTurmoilStep) {
            switch_if_due();
            deliver(writes_, [this](Write& write) { carry_out(write); });
            deliver(questions_, [this](Asked& asked) { return answer(asked); });
            deliver(answers_, [this](Answered& answered) {
                Machine& machine = machines_[answered.to];
                machine.lease->on_answer(time_of(machine), answered.answer);
            });
            for (Machine& machine : machines_) {
                disturb(machine);
                if (now_ >= machine.frozen_until) {
                    step(machine);
                }
            }
            const auto running = std::ranges::count_if(
                machines_, [this](const Machine& machine) { return runs(machine); });
            served += running > 0 ? kTurmoilStep : Duration::zero();
            ASSERT_LE(running, count_)
                << "at " << memberd::seconds(now_.time_since_epoch()) << " s";
        }
    }

    std::uint64_t faults = 0;
    std::uint64_t starts = 0;
    std::uint64_t freed = 0;  // by candidates, while the service is off
    Duration served = Duration::zero();

  private:
    struct Machine {
        std::string name;
        double clock = 1.0;
        std::optional<FakeAgent> agent;
        std::unique_ptr<LeaseMachine> lease;
        std::shared_ptr<StoreReply> reply;  // of the transaction on its way
        Instant answered_at;
        std::uint64_t token = 0;
        Instant start_at;   // After a failure, the command starts again after a pause.
        Instant killed_at;  // by its guard, in its own time; the command runs until then
        // Until when something is wrong with it.
        Instant frozen_until;
        Instant agent_frozen_until;
        Instant alone_until;  // No other agent hears it.
        Instant without_store_until;
    };

    struct Write {
        Instant at;
        Transaction transaction;
        std::shared_ptr<StoreReply> reply;
    };

    struct Past {
        Instant at;
        StoreReply reply;
    };

    struct Asked {
        Instant at;
        std::size_t from;
        std::size_t to;
        Question question;
    };

    struct Answered {
        Instant at;
        std::size_t to;
        Answer answer;
    };

    // Handles each message whose time has come, in any order. While `handle` returns false, it
    // waits.
    template <typename Message, typename Handle>
    void deliver(std::list<Message>& messages, Handle handle) {
        for (auto message = messages.begin(); message != messages.end();) {
            if (now_ < message->at) {
                ++message;
                continue;
            }
            if constexpr (std::is_same_v<decltype(handle(*message)), bool>) {
                if (!handle(*message)) {
                    ++message;
                    continue;
                }
            } else {
                handle(*message);
            }
            message = messages.erase(message);
        }
    }

    // The machine's own clock, which is up to 4 % wrong.
    [[nodiscard]] Instant time_of(const Machine& machine) const {
        return Instant(from_seconds(memberd::seconds(now_.time_since_epoch()) * machine.clock));
    }

    [[nodiscard]] bool runs(const Machine& machine) const {
        return time_of(machine) < machine.killed_at;
    }

    Duration delay() {
        return milliseconds(random_.chance(slow_share_) ? random_.below(9000) : random_.below(60));
    }

    void carry_out(const Write& write) {
        const bool is_read = write.transaction.writes.empty() && write.transaction.removed.empty();
        StoreReply reply = store_.run(write.transaction);
        if (!is_read) {
            past_.push_back({now_, reply});
        }
        while (!past_.empty() && past_.front().at + kOldAnswers < now_) {
            past_.pop_front();
        }
        if (is_read && properties_.may_return_stale_data && !past_.empty() && random_.chance(0.1)) {
            reply = past_[random_.below(past_.size())].reply;
        }
        *write.reply = reply;
    }

    // False while the agent is frozen. It handles the question afterwards.
    bool answer(const Asked& asked) {
        Machine& machine = machines_[asked.to];
        const bool is_heard = asked.from == asked.to || (now_ >= machine.alone_until &&
                                                         now_ >= machines_[asked.from].alone_until);
        if (is_heard && now_ < machine.agent_frozen_until) {
            return false;
        }
        if (is_heard) {
            answers_.push_back({now_ + delay(), asked.from,
                                machine.agent->answer(time_of(machine), machines_[asked.from].name,
                                                      asked.question)});
        }
        return true;
    }

    // The holders run on, like a command that is slow to stop.
    void switch_if_due() {
        if (now_ >= switch_at_) {
            switch_at_ = now_ + milliseconds(random_.below(20000));
            store_.run(store_.entries.contains(keys::kOff)
                           ? Transaction{{}, {}, {keys::kOff}, ""}
                           : Transaction{{}, {{keys::kOff, "by root"}}, {}, ""});
        }
    }

    void disturb(Machine& machine) {
        const auto for_up_to = [this](unsigned limit_s) {
            return now_ + milliseconds(random_.below(1000 * std::uint64_t{limit_s}));
        };
        if (random_.chance(0.0005)) {
            machine.frozen_until = for_up_to(9);
        } else if (random_.chance(0.0003)) {
            restart(machine);
        } else if (random_.chance(0.0005)) {
            machine.agent_frozen_until = for_up_to(9);
        } else if (random_.chance(0.0005)) {
            machine.agent->restart(time_of(machine));
        } else if (random_.chance(0.0003)) {
            machine.alone_until = for_up_to(20);
        } else if (random_.chance(0.0003)) {
            machine.without_store_until = for_up_to(40);
        } else if (random_.chance(0.0001)) {
            const Instant until = for_up_to(60);
            for (Machine& each : machines_) {
                each.without_store_until = until;
            }
        } else if (random_.chance(0.0001)) {
            machine.killed_at = Instant();  // The command fails.
            machine.start_at = time_of(machine) + milliseconds(random_.below(9000));
        } else if (random_.chance(0.0005)) {
            machine.alone_until = for_up_to(9);
            machine.without_store_until = for_up_to(40);
        } else {
            return;
        }
        ++faults;
    }

    void restart(Machine& machine) {
        LeaseMachineOptions options;
        options.member = machine.name;
        options.run = "run" + std::to_string(++restarts_);
        options.count = count_;
        options.store = properties_;
        options.is_fast = properties_.allows_frequent_writes() && restarts_ % 2 == 0;
        machine.lease = std::make_unique<LeaseMachine>(std::move(options));
        machine.lease->set_wanted(true);
        machine.reply.reset();
        machine.killed_at = Instant();
    }

    // What a supervisor does.
    void step(Machine& machine) {
        const Instant now = time_of(machine);
        LeaseMachine& lease = *machine.lease;
        if (machine.reply && now_ >= machine.answered_at) {
            lease.on_store_reply(now, *machine.reply);
            machine.reply.reset();
        }
        if (!lease.is_held()) {
            machine.killed_at = Instant();
        } else if (runs(machine)) {
            machine.killed_at = lease.kill_at(now);
        } else if (machine.killed_at != Instant()) {
            machine.killed_at = Instant();
            lease.release();
        } else if (!lease.is_releasing() && now >= machine.start_at && lease.may_start(now)) {
            machine.killed_at = lease.kill_at(now);
            ++starts;
            EXPECT_TRUE(lease.token() == machine.token || tokens_.insert(lease.token()).second)
                << "a token was used twice";
            machine.token = lease.token();
        }
        if (auto transaction = lease.next_transaction(now)) {
            const auto record = transaction->writes.find(lease_key(0));
            if (!lease.is_held() && record != transaction->writes.end() &&
                record->second.starts_with("free")) {
                ++freed;
            }
            send(machine, *std::move(transaction));
        }
        for (Question& question : lease.questions(now)) {
            const auto asked = std::ranges::find_if(machines_, [&](const auto& each) {
                return each.name == (question.member.empty() ? machine.name : question.member);
            });
            questions_.push_back({now_ + delay(), index_of(machine), index_of(*asked), question});
        }
    }

    void send(Machine& machine, Transaction transaction) {
        const Instant happens_at = now_ + delay();
        machine.reply = std::make_shared<StoreReply>();
        machine.answered_at = std::min(happens_at + delay(), now_ + milliseconds(1100));
        if (now_ >= machine.without_store_until) {
            writes_.push_back({happens_at, std::move(transaction), machine.reply});
            if (!properties_.has_atomic_conditions && random_.chance(0.1)) {
                writes_.push_back(
                    {now_ + delay(), writes_.back().transaction, std::make_shared<StoreReply>()});
            }
        } else if (random_.chance(0.5)) {  // It happens all the same, but nobody hears of it.
            writes_.push_back({happens_at, std::move(transaction), std::make_shared<StoreReply>()});
        }
    }

    [[nodiscard]] std::size_t index_of(const Machine& machine) const {
        return static_cast<std::size_t>(&machine - machines_.data());
    }

    Random random_;
    std::uint32_t count_;
    const StoreProperties properties_;
    Instant switch_at_;
    double slow_share_ = 0;  // of all messages
    MemoryStore store_;
    std::deque<Past> past_;
    Instant now_{seconds(1000)};
    std::vector<Machine> machines_;
    std::list<Write> writes_;
    std::list<Asked> questions_;
    std::list<Answered> answers_;
    std::set<std::uint64_t> tokens_;
    int restarts_ = 0;
};

void expect_never_too_many(const StoreProperties& properties) {
    const std::uint64_t worlds = tests::number_from("MEMBERD_TURMOILS", tests::rounds(8));
    std::uint64_t faults = 0;
    std::uint64_t starts = 0;
    std::uint64_t freed = 0;
    Duration served = Duration::zero();
    for (std::uint64_t seed = 1; seed <= worlds && !testing::Test::HasFailure(); ++seed) {
        SCOPED_TRACE("seed " + std::to_string(seed));
        Turmoil turmoil(seed, 1 + seed % 2, properties);
        turmoil.run(kWorld);
        faults += turmoil.faults;
        starts += turmoil.starts;
        freed += turmoil.freed;
        served += turmoil.served;
    }
    EXPECT_GT(starts, 3 * worlds) << "hardly anything happened";
    EXPECT_TRUE(freed > 0 || worlds < 8) << "no candidate has freed a lease";
    EXPECT_GT(served, worlds * kWorld / 4);
    std::cout << worlds << " worlds, " << faults << " faults, " << starts << " starts, " << freed
              << " freed by candidates, served "
              << memberd::seconds(served) / memberd::seconds(worlds * kWorld) << " of the time\n";
}

// Takes 2 s.
TEST(LeaseTurmoil, NeverLetsMoreThanTheCountRun) {
    expect_never_too_many(kEtcdProperties);
}

// Takes 2 s.
TEST(LeaseTurmoil, NeverLetsMoreThanTheCountRunWithABucket) {
    expect_never_too_many(kS3Properties);
}

}  // namespace
}  // namespace memberd::failover

// A table that is told only which members have changed answers as one that is made from nothing.
#include <algorithm>
#include <chrono>
#include <map>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/ring/table.hpp"
#include "membership/service_document.hpp"
#include "membership/service_ring.hpp"
#include "membership/service_table.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

class RandomViewChanges {
  public:
    explicit RandomViewChanges(std::uint64_t seed) : random_(seed) {}

    // Returns the names of the members that have changed, come or gone.
    std::vector<std::string> step(double trouble) {
        std::vector<std::string> names;
        for (std::uint64_t left = 1 + random_.below(random_.chance(0.1) ? 60 : 2); left > 0;
             --left) {
            // The instances of "m1/web" have the prefix of those of "m1".
            const std::string name = "m" +
                                     std::to_string(random_.below(random_.chance(0.3) ? 2 : 40)) +
                                     (random_.chance(0.3) ? "/web" : "");
            names.push_back(name);
            if (random_.chance(0.2)) {
                members_.erase(name);
            } else {
                members_[name] = member(name, trouble);
            }
        }
        return names;
    }

    [[nodiscard]] View view() const {
        View view(1, 1, "", members_);
        view.set_agent("m0");
        return view;
    }

  private:
    MemberInfo member(const std::string& name, double trouble) {
        MemberInfo made = sample_member(name, {});
        made.zone = std::string(random_.below(random_.chance(0.05) ? 9 : 3), 'z');
        made.state = random_.chance(trouble) ? MemberState::Suspect : MemberState::Alive;
        made.has_broken_link = random_.chance(trouble);
        for (std::uint32_t number = 1; number <= 3; ++number) {
            ServiceInstance instance =
                sample_instance(number, ServiceState::Ready, random_.chance(0.1) ? 0 : 50);
            instance.service = random_.chance(0.6) ? "web" : "other";
            instance.requests_milli = random_.chance(0.3) ? 70 : 0;
            if (random_.chance(trouble)) {
                instance.state =
                    random_.chance(0.5) ? ServiceState::Unhealthy : ServiceState::Ended;
                instance.reason = random_.chance(0.5) ? wording_of(ReasonCode::Starting) : "";
            }
            if (random_.chance(0.05)) {
                made.resting.insert(instance_name(name, instance));
            }
            made.services.push_back(instance);
        }
        return made;
    }

    Random random_;
    Members members_;
};

// What each picker and each lookup answers to some numbers.
std::vector<std::string> table_answers(const ServiceTable& whole) {
    std::vector<std::string> names;
    for (const ServiceTable* table : {&whole, &whole.near()}) {
        for (std::uint64_t i = 0; i < 12; ++i) {
            const std::uint64_t hash = mix64(i);
            std::vector<ServiceTable::Entry> entries = table->owners(hash, 3);
            entries.insert(entries.end(),
                           {table->owner(hash), table->pick_by_key(hash), table->pick_in_turn(hash),
                            table->pick_by_weight(hash), table->pick_less_busy(hash)});
            for (const ServiceTable::Entry& entry : entries) {
                names.push_back(entry == nullptr ? "" : entry->name);
            }
        }
    }
    return names;
}

std::vector<std::pair<std::string, std::string>> instance_change_names(const ServiceTable& before,
                                                                       const ServiceTable& after) {
    std::vector<std::pair<std::string, std::string>> names;
    for (const InstanceChange& change : instance_changes(before, after)) {
        names.emplace_back(change.before.name(), change.after.name());
    }
    return names;
}

// Takes 1 s.
TEST(ServiceTableVersions, AnswerAsATableThatIsMadeFromNothing) {
    RandomViewChanges changes(1);
    ServiceTable table;
    ServiceTable made_before;
    for (int step = 0; step < 240; ++step) {
        SCOPED_TRACE(step);
        const std::vector<std::string> changed = changes.step(step / 40 % 2 == 0 ? 0.05 : 0.95);
        const View view = changes.view();
        const ServiceTable before = std::exchange(table, table.updated_for(view, "web", changed));

        const ServiceTable made = ServiceTable().updated(view, "web");
        ASSERT_TRUE(table.is_same(made));
        ASSERT_TRUE(table.is_same(before.updated(view, "web")));
        ASSERT_EQ(table.is_same(before), made.is_same(made_before));
        ASSERT_TRUE(std::ranges::equal(table.ring().members(), service_ring_members(view, "web")));
        ASSERT_EQ(table_answers(table), table_answers(made));
        ASSERT_EQ(instance_change_names(before, table), instance_change_names(made_before, made));
        made_before = made;
    }
}

TEST(ServiceTableVersions, ShareWhatHasNotChanged) {
    MemberInfo ash = sample_member("ash", {sample_instance(1), sample_instance(2)});
    const MemberInfo oak = sample_member("oak", {sample_instance(1)});
    const ServiceTable first = ServiceTable().updated(sample_view({ash, oak}), "web");
    ASSERT_NE(first.owner(1), nullptr);
    const std::vector<std::string> changed{"ash"};

    ash.services.emplace_back().service = "other";
    const ServiceTable second = first.updated_for(sample_view({ash, oak}), "web", changed);
    ash.services[0].state = ServiceState::Draining;
    const ServiceTable third = second.updated_for(sample_view({ash, oak}), "web", changed);

    EXPECT_EQ(&second.entries(), &first.entries());
    EXPECT_NE(third.find("ash/web/1"), first.find("ash/web/1"));
    EXPECT_EQ(third.find("ash/web/2"), first.find("ash/web/2"));
    EXPECT_EQ(&table_of(third.ring()), &table_of(first.ring()));
    ASSERT_NE(third.pick_by_key(1), nullptr);
    EXPECT_EQ(table_of(third.ring()).member_array.computed(), nullptr);
}

TEST(ServiceTableVersions, ReadmitAnInstanceWithoutAChangeOfAnyMember) {
    const View view = sample_view({sample_member("ash", {sample_instance(1), sample_instance(2)})});
    const ServiceTable first = ServiceTable().updated(view, "web");
    const auto ends = InstanceLoad::Clock::now() + std::chrono::milliseconds(50);
    for (int i = 0; i < 3; ++i) {
        first.find("ash/web/1")->load->failed(ends - std::chrono::seconds(5));
    }

    const ServiceTable ejecting = first.updated_for(view, "web", {});
    // A busy machine may be too late to see the ejection.
    EXPECT_TRUE(ejecting.pick_in_turn(0)->name == "ash/web/2" ||
                InstanceLoad::Clock::now() >= ends);
    std::this_thread::sleep_until(ends);

    EXPECT_EQ(ejecting.updated_for(view, "web", {}).pick_in_turn(0)->name, "ash/web/1");
}

}  // namespace
}  // namespace memberd

// What one member accepts, every member can read: each value that a user can put on the wire is
// refused, or arrives by gossip, by a sync, in a newcomer's list and after an announced restart.
//
// MEMBERD_SEED chooses other samples and combinations, and MEMBERD_COMBINATIONS their number. With
// MEMBERD_EVERY_SIZE=1, the wide ranges aren't sampled, which takes minutes.
#include <algorithm>
#include <array>
#include <limits>
#include <stdexcept>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/status/declarations.hpp"
#include "tests/support/rounds.hpp"
#include "tests/support/unit/engine_group.hpp"

namespace memberd::tests::wire_values {
namespace {

using namespace std::chrono_literals;

constexpr std::uint32_t kU32Max = std::numeric_limits<std::uint32_t>::max();
constexpr std::uint32_t kLongestHoldMs = 4'000'000'000;

enum class Numbers : std::uint8_t {
    Smallest,
    Largest
};

// All that the owner announces. It offers `count` copies of `instance`, with consecutive numbers.
struct Given {
    explicit Given(Numbers chosen) : numbers(chosen) {
        attributes.weight_milli = instance.weight_milli = number(0U, kWeightMilliMax);
        instance.service = "s";
        instance.number = number(1U, kU32Max - 1000);
        instance.port = number<std::uint16_t>(0, 65'535);
        instance.hold_ms = number(0U, kLongestHoldMs);
    }

    template <typename Number>
    [[nodiscard]] Number number(Number smallest, Number largest) const {
        return numbers == Numbers::Smallest ? smallest : largest;
    }

    std::vector<Cordon>& cordons(std::size_t least) {
        auto& all = attributes.cordons;
        all.resize(std::max(all.size(), least), {"m", "", number<std::uint64_t>(0, INT64_MAX),
                                                 number(0U, kU32Max), false, "", ""});
        return all;
    }

    Numbers numbers;
    std::string cluster = "c";
    std::string name = "o";
    Attributes attributes;
    ServiceInstance instance;
    std::size_t count = 1;
};

// It ends with characters of two bytes, which a cut must not split.
std::string text(std::size_t bytes) {
    const std::size_t wide = std::min<std::size_t>(bytes / 2, 16);
    std::string made(bytes - 2 * wide, 'x');
    for (std::size_t i = 0; i < wide; ++i) {
        made += "é";
    }
    return made;
}

void put(TagList& tags, const std::string& key, const std::string& value) {
    std::erase_if(tags, [&](const auto& tag) { return tag.first == key; });
    tags.emplace(std::ranges::lower_bound(tags, std::pair(key, value)), key, value);
}

void put_many(TagList& tags, std::size_t count) {
    for (std::size_t i = 0; i < count; ++i) {
        put(tags, std::to_string(i), "");
    }
}

// Keys and values have `bytes` together.
void fill(TagList& tags, std::size_t bytes) {
    for (char key = 'A'; bytes > 0; ++key) {
        const std::size_t size = std::min(bytes - 1, kTagValueBytesMax);
        put(tags, std::string(1, key), text(size));
        bytes -= 1 + size;
    }
}

void declare(Given& given, std::size_t services) {
    Declaration declaration{given.number<std::uint64_t>(1, std::uint64_t{1} << 52U)};
    declaration.services.assign(services, text(kServiceBytesMax));
    TagList pieces;
    add_pieces(kDeclaresTag, to_document(declaration), pieces);
    for (const auto& [key, value] : pieces) {
        put(given.attributes.tags, key, value);
    }
}

void hand_off(Given& given, std::size_t bits) {
    const auto n = static_cast<std::uint32_t>((std::uint64_t{1} << bits) - 1);
    given.instance.keys = {n, n, n, n, n, given.number(0U, n)};
}

struct Dimension {
    const char* name = nullptr;
    std::size_t accepted = 0;  // Alone, each size from 1 to this one must be accepted.
    std::size_t last = 0;      // If this size is greater, it must be refused.
    void (*set)(Given& given, std::size_t size) = nullptr;
    std::size_t one_in = 1;  // A wide range is sampled, apart from its ends.
};

// clang-format off
constexpr std::array kDimensions{
    Dimension{"cluster", 64, 64, [](Given& g, std::size_t n) { g.cluster = text(n); }},
    Dimension{"name", 64, 65, [](Given& g, std::size_t n) { g.name = text(n); }},
    Dimension{"zone", 64, 65, [](Given& g, std::size_t n) { g.attributes.zone = text(n); }},
    Dimension{"member_tag_key", 64, 65, [](Given& g, std::size_t n) { put(g.attributes.tags, text(n), ""); }},
    Dimension{"member_tag_value", 512, 513, [](Given& g, std::size_t n) { put(g.attributes.tags, "v", text(n)); }},
    Dimension{"member_tag_count", 64, 65, [](Given& g, std::size_t n) { put_many(g.attributes.tags, n); }},
    Dimension{"member_tag_bytes", 7168, 8193, [](Given& g, std::size_t n) { fill(g.attributes.tags, n); }, 200},
    Dimension{"declared_services", 50, 64, declare, 4},
    Dimension{"cordon_count", 64, 65, [](Given& g, std::size_t n) { g.cordons(n); }},
    Dimension{"cordon_member", 64, 65, [](Given& g, std::size_t n) { g.cordons(1)[0].member = text(n); }},
    Dimension{"cordon_service", 64, 65, [](Given& g, std::size_t n) { g.cordons(1)[0].service = text(n); }},
    Dimension{"cordon_by", 100, 101, [](Given& g, std::size_t n) { g.cordons(1)[0].by = text(n); }},
    Dimension{"cordon_reason", 100, 101, [](Given& g, std::size_t n) { g.cordons(1)[0].reason = text(n); }},
    Dimension{"service", 64, 65, [](Given& g, std::size_t n) { g.instance.service = text(n); }},
    Dimension{"reason", 160, 201, [](Given& g, std::size_t n) { g.instance.reason = text(n); }},
    Dimension{"problem", 160, 160, [](Given& g, std::size_t n) { g.instance.problem = text(n); }},
    Dimension{"host", 45, 46, [](Given& g, std::size_t n) { g.instance.host = std::string(n, '1'); }},
    Dimension{"tag_key", 64, 65, [](Given& g, std::size_t n) { put(g.instance.tags, text(n), ""); }},
    Dimension{"tag_value", 512, 513, [](Given& g, std::size_t n) { put(g.instance.tags, "v", text(n)); }},
    Dimension{"tag_count", 64, 65, [](Given& g, std::size_t n) { put_many(g.instance.tags, n); }},
    Dimension{"tag_bytes", 4096, 4097, [](Given& g, std::size_t n) { fill(g.instance.tags, n); }, 100},
    Dimension{"hold_bits", 32, 33, [](Given& g, std::size_t n) { g.instance.hold_ms = n > 32 ? kLongestHoldMs + 1 : static_cast<std::uint32_t>(std::uint64_t{kLongestHoldMs} >> (32 - n)); }},
    Dimension{"request_weight_bits", 17, 18, [](Given& g, std::size_t n) { g.instance.requests_milli = n > 17 ? kWeightMilliMax + 1 : kWeightMilliMax >> (17 - n); }},
    Dimension{"handoff_bits", 32, 32, hand_off},
    Dimension{"instance_count", 256, 257, [](Given& g, std::size_t n) { g.count = n; }, 200},
};

// clang-format on

// Takes the owner's values along each path to its peers. Throws at the first that fails.
class Journey {
  public:
    explicit Journey(Given given) : given_(std::move(given)), group_(config_of(given_)) {}

    // False if the owner refuses a value. Those that it accepts must arrive all the same.
    bool reach_peers() {
        if (!is_valid(metadata_of(given_.name, 1, 1))) {
            return false;
        }
        std::vector<MemberView> all;
        for (const std::size_t member : {kOwner, kPeer, kDeaf}) {
            start(member);
            all.push_back(group_[member].self());
        }
        for (const std::size_t member : {kOwner, kPeer, kDeaf}) {
            group_[member].restore(group_.now, all, group_.out);
            group_.send(member);
        }
        group_.is_lost = [](std::size_t to, const Message& message) {
            return to == kDeaf && (std::holds_alternative<Gossip>(message.body) ||
                                   std::holds_alternative<ServiceNews>(message.body));
        };
        const bool is_accepted = announce();
        expect_at(kPeer, 50ms, "by gossip");  // No sync starts so soon after a change.
        expect_at(kDeaf, 5s, "by a sync");
        group_.is_lost = nullptr;
        join_newcomer();
        expect_at(kNewcomer, 50ms, "in a newcomer's list");
        restart(kPeer);
        require(shows_values(kPeer), "the values are missing in the table of a restart");
        return is_accepted;
    }

    // The owner returns with other instances, so its peers know those of two runs for a while.
    void restart_owner() {
        restart(kOwner);
        given_.instance.number += static_cast<std::uint32_t>(given_.count);
        announce();
        group_.run_for(200ms);
        restart(kDeaf);
        join_newcomer();
        for (const std::size_t member : {kPeer, kDeaf, kNewcomer}) {
            expect_at(member, 30s, "after the owner's restart");
        }
    }

    // The owner announces a restart, and stays away. Its instances then retain their keys.
    void lose_owner() {
        // Peers bridge the holds of the earlier run for a while, even those for which the new run
        // has no room. Together, they could exceed the documented limit of one member's holds.
        const auto is_settled = [this] {
            return group_[kPeer].services(given_.name).size() ==
                   group_[kOwner].services(given_.name).size();
        };
        require(group_.run_until(is_settled, 30s), "the holds of the earlier run never settle");
        announce_restart(kOwner);
        group_.stop(kOwner);
        const auto is_dead = [this] {
            return group_[kPeer].find(given_.name).value().claim.state == MemberState::Dead;
        };
        require(group_.run_until(is_dead, 20s), "the owner is never declared dead");
        if (given_.instance.hold_ms < 60'000) {
            return;
        }
        for (ServiceInstance& held : offered_) {
            held.state = ServiceState::Ended;
            held.reason = held.problem = "";
        }
        join_newcomer();
        require(group_.run_until([this] { return shows_instances(kNewcomer); }, 10s),
                "the holds don't arrive in a newcomer's list");
    }

  private:
    static constexpr std::size_t kOwner = 0;
    static constexpr std::size_t kPeer = 1;
    static constexpr std::size_t kDeaf = 2;  // gets no gossip at first
    static constexpr std::size_t kNewcomer = 3;
    // The tag `memberd.details`, and half a character.
    static constexpr std::size_t kReasonCutMax = 26;

    static EngineConfig config_of(const Given& given) {
        EngineConfig config;
        config.cluster = given.cluster;
        config.flight_recorder_entries = 0;
        config.timing.membership.restart_grace = 2s;
        return config;
    }

    static void require(bool is_true, const std::string& failure) {
        if (!is_true) {
            throw std::runtime_error(failure);
        }
    }

    // The peers' names are as long as the owner's, because each message has its sender's name.
    void start(std::size_t member) {
        const std::string name =
            member == kOwner ? given_.name : std::string(given_.name.size(), "-abc"[member]);
        ++runs_;
        group_.start(member, metadata_of(name, 1, given_.number(runs_, ~runs_)),
                     given_.number(runs_, kGenerationMax - 100 + runs_));
    }

    bool announce() {
        Engine& owner = group_[kOwner];
        metadata_ = owner.metadata_pool().open(owner.self().metadata);
        const bool is_set = owner.set_attributes(group_.now, given_.attributes, group_.out);
        if (is_set) {
            set_attributes(metadata_, given_.attributes);
        }
        offered_.clear();
        ServiceInstance instance = given_.instance;
        while (offered_.size() < given_.count &&
               owner.put_service(group_.now, instance, group_.out)) {
            offered_.push_back(instance);
            ++instance.number;
        }
        group_.send(kOwner);
        return is_set && offered_.size() == given_.count;
    }

    void join(std::size_t member, std::size_t seed) {
        group_[member].join(group_.now, std::vector{EngineGroup::address_of(seed)}, group_.out);
        group_.send(member);
    }

    void join_newcomer() {
        start(kNewcomer);
        join(kNewcomer, kPeer);
    }

    void announce_restart(std::size_t member) {
        group_[member].announce_restart(group_.now, group_.out);
        group_.send(member);
        group_.run_until([&] { return group_[member].stopped(); }, 3s);
    }

    void restart(std::size_t member) {
        announce_restart(member);
        const std::vector<std::uint8_t> table = group_[member].hand_over_table(group_.now);
        start(member);
        require(group_[member].inherit_table(group_.now, table, 0s, group_.out).has_value(),
                "the next run can't read the table of a restart");
        join(member, kNewcomer);
    }

    bool shows_instances(std::size_t member) {
        std::vector<ServiceInstance> shown = group_[member].services(given_.name);
        const bool is_nesting = shown.size() > kServiceEntriesMax;
        std::erase_if(shown, [this](const ServiceInstance& one) {  // the holds of the earlier run
            return one.number < given_.instance.number && one.state == ServiceState::Ended;
        });
        const auto is_same = [is_nesting](ServiceInstance one, const ServiceInstance& offered) {
            if (is_nesting && offered.reason.starts_with(one.reason) &&
                one.reason.size() + kReasonCutMax >= offered.reason.size()) {
                one.reason = offered.reason;
            }
            return one == offered;
        };
        return std::ranges::equal(shown, offered_, is_same);
    }

    bool shows_values(std::size_t member) {
        const auto owner = group_[member].find(given_.name);
        return owner && owner->metadata == group_[kOwner].self().metadata &&
               shows_instances(member) &&
               group_[member].metadata_pool().open(owner->metadata) == metadata_;
    }

    void expect_at(std::size_t member, Duration within, const std::string& path) {
        require(group_.run_until([&] { return shows_values(member); }, within),
                "the values don't arrive " + path);
    }

    Given given_;
    EngineGroup group_;
    std::uint64_t runs_ = 0;
    Metadata metadata_;
    std::vector<ServiceInstance> offered_;
};

void travel_all_paths(const Given& given) {
    Journey journey(given);
    journey.reach_peers();
    journey.restart_owner();
    journey.lose_owner();
}

class WireValues : public testing::TestWithParam<Numbers> {
  protected:
    const std::uint64_t seed = tests::number_from("MEMBERD_SEED", 1);
    const testing::ScopedTrace trace{__FILE__, __LINE__, fmt::format("MEMBERD_SEED={}", seed)};
    Random random{mix64(seed) + static_cast<std::uint64_t>(GetParam())};
    const bool tries_all = tests::number_from("MEMBERD_EVERY_SIZE", 0) != 0;
    Given given{GetParam()};
};

// Takes 4 s.
TEST_P(WireValues, EachSizeIsRefusedOrArrives) {
    for (const Dimension& dimension : kDimensions) {
        for (std::size_t size = 0; size <= dimension.last; ++size) {
            const bool is_end = size <= 1 || size == dimension.accepted || size == dimension.last;
            if (!is_end && !tries_all && random.below(dimension.one_in) != 0) {
                continue;
            }
            SCOPED_TRACE(fmt::format("{} {}", dimension.name, size));
            Given sized = given;
            dimension.set(sized, size);

            bool is_accepted = false;
            ASSERT_NO_THROW(is_accepted = Journey(sized).reach_peers());

            if (size > 0 && (size <= dimension.accepted || size == dimension.last)) {
                ASSERT_EQ(is_accepted, size <= dimension.accepted);
            }
        }
    }
}

TEST_P(WireValues, EachCombinationIsRefusedOrArrives) {
    for (auto left = tests::number_from("MEMBERD_COMBINATIONS", tests::rounds(12)); left > 0;
         --left) {
        Given combined = given;
        std::string sizes;
        for (const Dimension& dimension : kDimensions) {
            if (random.chance(0.25)) {
                const std::size_t size =
                    random.chance(0.25) ? dimension.accepted : 1 + random.below(dimension.accepted);
                dimension.set(combined, size);
                sizes += fmt::format("{} {}, ", dimension.name, size);
            }
        }
        if (!tries_all) {  // The time grows with the square of the count.
            combined.count = std::min(combined.count, kServiceEntriesMax + 6);
        }

        ASSERT_NO_THROW(travel_all_paths(combined)) << sizes << combined.count << " instances";
    }
}

TEST_P(WireValues, TheLongestInlineDetailsArriveWithTheLongestNames) {
    given.name = given.instance.service = text(kNameBytesMax);
    given.instance.reason = text(given.number<std::size_t>(91, 77));  // The instance is full.
    for (std::size_t size = kInlineDetailsBytesMax - 20; size <= kInlineDetailsBytesMax; ++size) {
        fill(given.instance.tags, size);

        EXPECT_TRUE(Journey(given).reach_peers()) << size;
    }
}

TEST_P(WireValues, ALongReasonArrivesThoughItsEntryNestsAnotherInstance) {
    given.count = kServiceEntriesMax + 1;
    given.instance.reason = text(166);

    EXPECT_TRUE(Journey(given).reach_peers());
}

TEST_P(WireValues, APeerPassesOnAListWithTheInstancesOfTwoRuns) {
    given.count = kServiceEntriesMax / 2 + 1;

    travel_all_paths(given);
}

TEST_P(WireValues, AMemberWithLongTagsIsDeclaredDeadIfItsRestartNeverEnds) {
    fill(given.attributes.tags, kProbeBytesMax);

    travel_all_paths(given);
}

TEST_P(WireValues, TheLargestRecordArrives) {
    fill(given.attributes.tags, 8000);
    fill(given.instance.tags, 780);
    given.count = kServiceInstancesMax;

    travel_all_paths(given);
}

INSTANTIATE_TEST_SUITE_P(Numbers, WireValues, testing::Values(Numbers::Smallest, Numbers::Largest));

}  // namespace
}  // namespace memberd::tests::wire_values

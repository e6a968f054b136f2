// Simulates how a new key spreads by the product's own choice of recipients.
#include "membership/addons/keys/rotation/key_recipients.hpp"

#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/addons/keys/rotation/rotation_rules.hpp"

namespace memberd {
namespace {

// Each member sends once a second, at its own moment. Gossip takes `kNewsSteps` to tell of a new
// holder. Until then, the others go on sending it the key, and ignore the keys that it sends.
class KeySpread {
  public:
    static constexpr int kStepsPerSecond = 10;
    static constexpr int kNewsSteps = 10;
    static constexpr int kNotYet = 1000;

    KeySpread(std::size_t count, std::uint64_t seed)
        : got_at(count, kNotYet),
          copies(count),
          random_(seed) {
        got_at[0] = 0;
    }

    void step(int now) {
        std::vector<std::string> lacking;
        for (std::size_t member = 0; member < got_at.size(); ++member) {
            if (now < got_at[member] + kNewsSteps) {
                lacking.push_back(std::to_string(member));
            }
        }
        for (auto member = static_cast<std::size_t>(now % kStepsPerSecond); member < got_at.size();
             member += kStepsPerSecond) {
            if (now >= got_at[member] + kNewsSteps) {
                send(now, draw_key_recipients(lacking, got_at.size() - lacking.size(), random_));
            }
        }
    }

    std::vector<int> got_at;
    std::vector<int> copies;

  private:
    void send(int now, const std::vector<std::string>& names) {
        for (const std::string& name : names) {
            if (const std::size_t member = std::stoul(name); !random_.chance(0.05)) {  // or lost
                got_at[member] = std::min(got_at[member], now);
                ++copies[member];
            }
        }
    }

    Random random_;
};

TEST(KeyRecipients, ANewKeyReaches2000MembersBeforeARotationAfterALeakEnds) {
    for (std::uint64_t seed = 1; seed <= 3; ++seed) {
        KeySpread spread(2000, seed);
        for (int now = 0; now < 0.8 * seconds(kLeakTimeout) * KeySpread::kStepsPerSecond; ++now) {
            spread.step(now);
        }

        EXPECT_EQ(std::ranges::count(spread.got_at, KeySpread::kNotYet), 0) << "seed " << seed;
        EXPECT_LT(*std::ranges::max_element(spread.copies), 50) << "seed " << seed;
    }
}

TEST(KeyRecipients, AFewHoldersEachSendToAllOfAFewMembers) {
    Random random(1);
    EXPECT_THAT(draw_key_recipients({"ash", "elm"}, 16, random),
                testing::UnorderedElementsAre("ash", "elm"));
    EXPECT_THAT(draw_key_recipients({}, 1, random), testing::IsEmpty());
}

}  // namespace
}  // namespace memberd

// The search of the model checkers, on graphs that are small enough to draw.
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include <gtest/gtest.h>

#include "chaos/model/search.hpp"

namespace memberd::model {
namespace {

// States are letters, and the capital ones violate the invariant.
struct Letters {
    using State = char;

    std::map<char, std::string> next;

    static std::uint64_t fingerprint(char state) { return hash_of_bytes(state); }

    static std::string_view violation(char state) { return state < 'a' ? "capital" : ""; }

    void expand(char state, const auto& visit) {
        for (const char letter : next[state]) {
            visit(letter, [letter] { return std::string(1, letter); });
        }
    }
};

struct LettersWithoutCycles : Letters {
    static std::string_view cycle_violation(char /*state*/) { return "cycle"; }
};

using Texts = std::vector<std::string>;

TEST(ModelSearch, CountsEachStateOnceInBothOrders) {
    Letters model{{{'a', "bc"}, {'b', "da"}, {'c', "d"}}};

    EXPECT_EQ(search(model, 'a', SearchOrder::BreadthFirst).state_count, 4U);
    EXPECT_EQ(search(model, 'a', SearchOrder::DepthFirst).state_count, 4U);
}

TEST(ModelSearch, ReturnsTheScheduleOfAViolationAndBreadthFirstAShortestOne) {
    Letters model{{{'a', "bce"}, {'b', "X"}, {'c', "d"}, {'d', "aX"}, {'e', "f"}}};

    EXPECT_EQ(search(model, 'a', SearchOrder::BreadthFirst).schedule, (Texts{"b", "X"}));
    EXPECT_EQ(search(model, 'a', SearchOrder::DepthFirst).schedule, (Texts{"c", "d", "X"}));
    EXPECT_EQ(search(model, 'X').violation, "capital");
}

TEST(ModelSearch, FindsACycleBetweenSiblingsButNoneInADiamond) {
    LettersWithoutCycles cycle{{{{'a', "bc"}, {'b', "c"}, {'c', "b"}}}};
    LettersWithoutCycles diamond{{{{'a', "bc"}, {'b', "d"}, {'c', "bd"}}}};

    EXPECT_EQ(search(cycle, 'a', SearchOrder::DepthFirst).schedule, (Texts{"b", "c", "b"}));
    EXPECT_EQ(search(diamond, 'a', SearchOrder::DepthFirst).violation, "");
}

TEST(ModelSearch, GoesOnAfterAViolationButNotBeyondIt) {
    Letters model{{{'a', "Xb"}, {'b', "Y"}, {'X', "Z"}}};
    std::string found;

    Search<Letters>(model, SearchOrder::DepthFirst,
                    [&](std::string_view, char state, const Steps&) {
                        found += state;
                        return true;
                    })
        .run('a');

    EXPECT_EQ(found, "XY");
}

}  // namespace
}  // namespace memberd::model

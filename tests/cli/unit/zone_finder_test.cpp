// Groups members by their round trips, for `memberctl zones`.
#include "cli/commands/zone_finder.hpp"

#include <algorithm>
#include <cmath>
#include <set>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"

namespace memberd::ctl {
namespace {

// The positions of members at these places, with landmarks as `memberctl zones` chooses them.
// `ms[a][b]` is the round trip between two places. Each measurement has up to `noise_ms` more.
std::vector<Position> positions_of(const std::vector<std::size_t>& places,
                                   const std::vector<std::vector<double>>& ms,
                                   double noise_ms,
                                   std::size_t landmarks = 4) {
    Random random(7);
    std::vector<Position> positions(places.size());
    std::size_t landmark = 0;
    for (std::size_t n = 0; n < std::min(landmarks, places.size()); ++n) {
        for (std::size_t i = 0; i < places.size(); ++i) {
            const double noise = noise_ms * static_cast<double>(random.below(1000)) / 1000.0;
            positions[i].push_back(i == landmark ? 0.0 : ms[places[i]][places[landmark]] + noise);
        }
        landmark = farthest_member(positions);
    }
    return positions;
}

// True if members are together exactly if they are at the same place.
bool are_same(const std::vector<std::size_t>& found, const std::vector<std::size_t>& real) {
    for (std::size_t i = 0; i < real.size(); ++i) {
        for (std::size_t j = 0; j < real.size(); ++j) {
            if ((found[i] == found[j]) != (real[i] == real[j])) {
                return false;
            }
        }
    }
    return true;
}

std::vector<std::size_t> spread(std::size_t members, std::size_t places) {
    std::vector<std::size_t> result;
    for (std::size_t i = 0; i < members; ++i) {
        result.push_back(i % places);
    }
    return result;
}

std::vector<std::vector<double>> apart(std::size_t places, double ms) {
    std::vector<std::vector<double>> result(places, std::vector<double>(places, ms));
    for (std::size_t i = 0; i < places; ++i) {
        result[i][i] = 0.2;
    }
    return result;
}

TEST(Places, MembersOfThreeZonesAreFoundByTheirRoundTrips) {
    for (const double ms : {1.5, 8.0, 90.0}) {
        const auto real = spread(30, 3);
        const auto found = find_places(positions_of(real, apart(3, ms), 0.3));
        EXPECT_TRUE(are_same(found, real)) << ms;
        EXPECT_EQ(*std::ranges::max_element(found), 2U) << "numbers have no gaps";
    }
}

TEST(Places, MembersOfOnePlaceStayTogether) {
    for (const std::size_t members : {1U, 2U, 3U, 5U, 30U, 200U}) {
        for (const double noise_ms : {0.0, 0.2, 0.5}) {
            const std::vector<std::size_t> one(members, 0);
            EXPECT_EQ(find_places(positions_of(one, apart(1, 0.0), noise_ms)), one)
                << members << " members, " << noise_ms << " ms";
        }
    }
}

TEST(Places, ALandmarkThatWasBusyForAMomentSplitsNoPlace) {
    // The last two landmarks are at the second place. Three members asked one of them at a bad
    // time.
    std::vector<Position> positions(10, {0.2, 25.0, 25.0});
    positions.resize(17, {25.0, 0.2, 0.3});
    positions.resize(20, {25.0, 1.2, 0.3});
    std::vector<std::size_t> real(10, 0);
    real.resize(20, 1);
    EXPECT_TRUE(are_same(find_places(positions), real));
}

TEST(Places, AMemberCanBeAlone) {
    const std::vector<std::size_t> real{0, 1, 2};
    EXPECT_TRUE(are_same(find_places(positions_of(real, apart(3, 2.0), 0.1)), real));
    const std::vector<std::size_t> lonely{0, 0, 0, 0, 1, 0, 0};
    EXPECT_TRUE(are_same(find_places(positions_of(lonely, apart(2, 10.0), 0.3)), lonely));
}

TEST(Places, ZonesOfTwoRegionsAreToldApart) {
    std::vector<std::vector<double>> ms(6, std::vector<double>(6));
    for (std::size_t a = 0; a < 6; ++a) {
        for (std::size_t b = 0; b < 6; ++b) {
            ms[a][b] = a == b ? 0.2 : a / 3 == b / 3 ? 2.0 : 80.0;
        }
    }
    const auto real = [] {
        std::vector<std::size_t> places;
        for (std::size_t i = 0; i < 60; ++i) {
            places.push_back(i % 6);
        }
        return places;
    }();
    EXPECT_TRUE(are_same(find_places(positions_of(real, ms, 0.2, 5)), real));
}

TEST(Places, APlaceHasTheZoneOfMostOfItsMembers) {
    using Names = std::vector<std::string>;
    EXPECT_EQ(name_places({0, 0, 0, 1, 1, 1}, {"a", "a", "b", "b", "b", "a"}), (Names{"a", "b"}));
    EXPECT_EQ(name_places({0, 0, 1}, {"", "", ""}), (Names{"zone-1", "zone-2"}));
    EXPECT_EQ(name_places({0, 0, 1, 1}, {"a", "", "", ""}), (Names{"a", "zone-1"}));
    // One zone that covers two places: the larger part keeps its name.
    EXPECT_EQ(name_places({0, 1, 1, 1}, {"a", "a", "a", "zone-1"}), (Names{"zone-2", "a"}));
}

TEST(ZoneFinder, FindsThePlacesOfHundredsOfMembersAndOneThatIsAlone) {
    std::vector<std::size_t> places = spread(400, 2);
    places.back() = 2;

    const auto found =
        find_places(positions_of(places, {{0.2, 5, 30}, {5, 0.2, 30}, {30, 30, 0.2}}, 0.1));

    for (std::size_t i = 0; i + 1 < places.size(); ++i) {
        ASSERT_EQ(found[i], found[i % 2]);
    }
    EXPECT_EQ(std::set(found.begin(), found.end()).size(), 3U);
}

TEST(ZoneFinder, APositionFitsOnlyTheZoneThatIsThere) {
    const std::vector<Position> known{{0.2, 5.0}, {5.0, 0.2}};
    const std::vector<std::string> zones{"east", "west"};

    EXPECT_TRUE(fits_zone({0.4, 5.5}, "east", known, zones));
    EXPECT_FALSE(fits_zone({0.4, 5.5}, "west", known, zones));
    EXPECT_FALSE(fits_zone({0.4, 5.5}, "", known, zones));
    EXPECT_FALSE(fits_zone({2.0, 5.5}, "east", known, zones));
}

}  // namespace
}  // namespace memberd::ctl

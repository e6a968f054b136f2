// Which members observe which.
#include "gossip/core/observers.hpp"

#include <algorithm>
#include <set>
#include <string>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "tests/support/unit/engine_rig.hpp"

namespace memberd {
namespace {

using tests::kRigStart;
using tests::metadata_of;

constexpr int kRings = 8;

class Observers : public ::testing::Test {
  protected:
    void fill(int count, int first = 0) {
        for (int i = first; i < first + count; ++i) {
            table.insert(pool.acquire(metadata_of("node" + std::to_string(i), 1, 1)),
                         {1, 1, 0, MemberState::Alive}, kRigStart, true);
        }
    }

    void kill(Row row) {
        Claim claim = table.claim(row);
        claim.state = MemberState::Dead;
        table.update(row, claim, kNoMetadata, kRigStart);
    }

    std::vector<Row> observers_of(Row row) {
        std::vector<Row> found;
        find_observers(table, row, kRings, found);
        return found;
    }

    std::vector<Row> subjects_of(Row row) {
        std::vector<Row> found;
        find_subjects(table, row, kRings, found);
        return found;
    }

    MetadataPool pool;
    MemberTable table{pool};
};

TEST_F(Observers, AreTheMembersWhoseSubjectOneIs) {
    fill(60);
    for (Row dead = 5; dead < 60; dead += 7) {
        kill(dead);
    }
    for (Row a = 0; a < 60; ++a) {
        if (!table.is_live(a)) {
            continue;
        }
        const auto subjects = subjects_of(a);
        EXPECT_TRUE(std::ranges::is_sorted(subjects));
        for (Row b = 0; b < 60; ++b) {
            if (!table.is_live(b)) {
                EXPECT_FALSE(std::ranges::binary_search(subjects, b));
                continue;
            }
            const auto observers = observers_of(b);
            EXPECT_EQ(std::ranges::binary_search(subjects, b),
                      std::ranges::binary_search(observers, a))
                << a << " " << b;
        }
    }
}

TEST_F(Observers, AreEverybodyElseUpToKOthersAndAtMostKBeyond) {
    for (int n = 1; n <= 30; ++n) {
        fill(1, n);
        for (Row row = 0; row < table.row_count(); ++row) {
            const auto subjects = subjects_of(row);
            EXPECT_FALSE(std::ranges::binary_search(subjects, row));
            if (n - 1 <= kRings) {
                EXPECT_EQ(subjects.size(), static_cast<std::size_t>(n - 1));
                EXPECT_EQ(observers_of(row), subjects);
            } else {
                EXPECT_LE(subjects.size(), static_cast<std::size_t>(kRings));
                EXPECT_GE(subjects.size(), 2U) << n;
            }
        }
    }
}

TEST_F(Observers, AreTheSameInEveryEqualViewHoweverItCameAbout) {
    fill(100);
    MetadataPool other_pool;
    MemberTable other(other_pool);
    // Backwards, with another address and run each, and with members that came and went.
    for (int i = 149; i >= 0; --i) {
        other.insert(other_pool.acquire(metadata_of("node" + std::to_string(i), 9, 7)),
                     {7, 3, 1, MemberState::Alive}, kRigStart, true);
    }
    for (int i = 100; i < 150; ++i) {
        other.erase(other.find("node" + std::to_string(i)));
    }
    for (int i = 0; i < 100; ++i) {
        const std::string name = "node" + std::to_string(i);
        std::vector<Row> there;
        find_subjects(other, other.find(name), kRings, there);
        std::set<std::string_view> names_here;
        std::set<std::string_view> names_there;
        for (const Row row : subjects_of(table.find(name))) {
            names_here.insert(table.metadata(row).name());
        }
        for (const Row row : there) {
            names_there.insert(other.metadata(row).name());
        }
        EXPECT_EQ(names_here, names_there) << name;
    }
}

// PROTOCOL.md: mix(key xor (k + 1) * 0xd6e8feb86659fd93), the next one clockwise is the subject.
TEST_F(Observers, StandOnKRingsAsTheDocumentSays) {
    fill(40);
    for (Row row = 0; row < 40; ++row) {
        std::set<Row> expected;
        for (std::uint64_t k = 0; k < kRings; ++k) {
            std::vector<std::pair<std::uint64_t, Row>> ring;
            for (Row other = 0; other < 40; ++other) {
                ring.emplace_back(
                    mix64(table.metadata(other).key ^ ((k + 1) * 0xd6e8feb86659fd93ULL)), other);
            }
            std::ranges::sort(ring);
            for (std::size_t i = 0; i < ring.size(); ++i) {
                if (ring[i].second == row) {
                    expected.insert(ring[(i + 1) % ring.size()].second);
                }
            }
        }
        EXPECT_EQ(subjects_of(row), std::vector<Row>(expected.begin(), expected.end()));
    }
}

TEST_F(Observers, AreSpreadEvenlyOverTheCluster) {
    fill(300);
    std::size_t total = 0;
    for (Row row = 0; row < 300; ++row) {
        const std::size_t observers = observers_of(row).size();
        total += observers;
        EXPECT_GE(observers, 5U);
        EXPECT_LE(observers, 8U);
    }
    EXPECT_GT(total, 300U * 15 / 2);
}

}  // namespace
}  // namespace memberd

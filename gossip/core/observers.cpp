#include "gossip/core/observers.hpp"

#include <algorithm>

#include "detector/base/check.hpp"

namespace memberd {
namespace {

void find_neighbours(const MemberTable& table,
                     Row member,
                     int ring_count,
                     RingDirection direction,
                     std::vector<Row>& found) {
    MEMBERD_CHECK(ring_count > 0 && ring_count <= kRingCountMax, "ring count out of range");
    found.clear();
    if (observes_all(table, member, ring_count)) {
        for (Row row = 0; row < table.row_count(); ++row) {
            if (row != member && table.is_in_rings(row)) {
                found.push_back(row);
            }
        }
        return;
    }
    for (int ring = 0; ring < ring_count; ++ring) {
        found.push_back(nearest_on_ring(table, member, ring, direction).member);
    }
    std::ranges::sort(found);
    found.erase(std::unique(found.begin(), found.end()), found.end());
}

}  // namespace

Nearest nearest_on_ring(const MemberTable& table, Row member, int ring, RingDirection direction) {
    const std::uint64_t from = ring_position(table.metadata(member).key, ring);
    Nearest nearest;
    for (Row row = 0; row < table.row_count(); ++row) {
        if (row != member && table.is_in_rings(row)) {
            const std::uint64_t position = ring_position(table.metadata(row).key, ring);
            nearest.consider(row, ring_distance(from, position, direction));
        }
    }
    return nearest;
}

void find_observers(const MemberTable& table,
                    Row subject,
                    int ring_count,
                    std::vector<Row>& observers) {
    find_neighbours(table, subject, ring_count, RingDirection::Counterclockwise, observers);
}

void find_subjects(const MemberTable& table,
                   Row observer,
                   int ring_count,
                   std::vector<Row>& subjects) {
    find_neighbours(table, observer, ring_count, RingDirection::Clockwise, subjects);
}

}  // namespace memberd

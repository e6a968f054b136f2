#include "membership/ring/circle.hpp"

#include <algorithm>
#include <array>
#include <bit>
#include <limits>
#include <numeric>
#include <utility>

namespace memberd {
namespace {

// A circle that is cut anew has between half of this and this many points in the average piece.
// Smaller pieces make a change copy fewer points, but count more references.
constexpr std::size_t kPiecePoints = 256;

struct PointOrder {
    const CircleChange& change;

    bool operator()(const CirclePoint& a, const CirclePoint& b) const {
        return a.hash() != b.hash() ? a.hash() < b.hash() : change.precedes(a.slot(), b.slot());
    }
};

// A radix sort in place, by the hash's byte at `shift` and then by the lower ones. Hashes are
// spread evenly, so two passes leave only short runs of a million points for std::sort().
// NOLINTNEXTLINE(misc-no-recursion): a hash has eight bytes
void sort_points(std::span<CirclePoint> points, const PointOrder& order, int shift = 56) {
    constexpr std::size_t kRadix = 256;
    if (points.size() < kRadix || shift < 0) {
        std::ranges::sort(points, order);
        return;
    }
    const auto digit_of = [shift](const CirclePoint& p) { return (p.hash() >> shift) % kRadix; };
    std::array<std::size_t, kRadix + 1> starts{};
    for (const CirclePoint& point : points) {
        ++starts[digit_of(point) + 1];
    }
    std::partial_sum(starts.begin(), starts.end(), starts.begin());
    auto unplaced = starts;  // by digit: the first position that may have a point of another one
    for (std::size_t digit = 0; digit < kRadix; ++digit) {
        const std::size_t end = starts[digit + 1];
        while (unplaced[digit] < end) {
            // Each swap places one point. Moving on, instead of placing the point that it has
            // brought, lets the processor overlap the cache misses.
            for (std::size_t i = unplaced[digit]; i < end; ++i) {
                std::swap(points[i], points[unplaced[digit_of(points[i])]++]);
            }
        }
        sort_points(points.subspan(starts[digit], end - starts[digit]), order, shift - 8);
    }
}

}  // namespace

// Circles that share a piece have the same cut, because a new cut copies all pieces.
void Circle::Iterator::skip_shared_pieces(Iterator& other) {
    if (point_ == nullptr || point_ != other.point_) {
        return;
    }
    const std::vector<const Piece*>& own = circle_->pieces_;
    const std::vector<const Piece*>& others = other.circle_->pieces_;
    std::size_t last = piece_;
    while (last + 1 < own.size() && own[last + 1] == others[last + 1]) {
        ++last;
    }
    while (own[last]->count() == 0) {
        --last;  // It ends at this iterator's own piece, at the latest.
    }
    if (last > piece_) {
        *this = circle_->at(last, 0);
        other = other.circle_->at(last, 0);
    }
}

Circle::Iterator Circle::first_from(std::size_t number) const {
    for (; number < piece_count(); ++number) {
        if (piece(number).count() > 0) {
            return at(number, 0);
        }
    }
    return end();
}

std::uint32_t Circle::slot_after(std::uint64_t hash) const {
    return successor(hash)->slot();
}

Circle::Iterator Circle::previous(const Iterator& point) const {
    std::size_t number = point == end() ? 0 : point.piece_;
    auto position =
        point == end() ? 0 : static_cast<std::size_t>(point.point_ - piece(number).points.data());
    while (position == 0) {
        number = (number + piece_count() - 1) % piece_count();
        position = piece(number).count();
    }
    return at(number, position - 1);
}

// The present cut stays while it is off by at most a factor of 2. Otherwise, a member that comes
// and goes at the boundary would have all points copied each time.
unsigned Circle::bits_for(std::size_t size) const {
    const unsigned best =
        std::max(kGroupBits, static_cast<unsigned>(std::bit_width(size / kPiecePoints)));
    return !empty() && bits_ + 1 >= best && bits_ <= best + 1 ? bits_ : best;
}

Circle Circle::changed(CircleChange change) const {
    Circle after;
    after.size_ = size_ - change.dropped.size() + change.added.size();
    if (after.empty()) {
        return after;
    }
    after.bits_ = bits_for(after.size_);
    after.shift_ = 64 - after.bits_ - kBucketBits;
    after.groups_ = groups_;
    after.groups_.resize(std::size_t{1} << (after.bits_ - kGroupBits));
    after.pieces_ = pieces_;
    after.pieces_.resize(std::size_t{1} << after.bits_);

    const bool is_recut = after.bits_ != bits_;
    std::vector<bool> is_touched(after.piece_count(), is_recut);
    std::vector<bool> is_group_touched(after.groups_.size(), is_recut);
    const auto touch = [&](std::uint64_t hash) {
        is_touched[after.piece_of(hash)] = true;
        is_group_touched[after.piece_of(hash) / kGroupSize] = true;
    };
    std::ranges::for_each(change.dropped, touch);
    for (const CirclePoint& point : change.added) {
        touch(point.hash());
    }
    sort_points(change.added, PointOrder{change});

    std::vector<CirclePoint> buffer;
    auto added = change.added.cbegin();
    for (std::size_t index = 0; index < after.groups_.size(); ++index) {
        if (!is_group_touched[index]) {
            continue;
        }
        auto group = std::make_shared<Group>();
        for (std::size_t i = 0; i < kGroupSize; ++i) {
            const std::size_t number = index * kGroupSize + i;
            const auto first = added;
            while (added != change.added.cend() && after.piece_of(added->hash()) == number) {
                ++added;
            }
            (*group)[i] = is_touched[number]
                              ? after.changed_piece(number, *this, change, {first, added}, buffer)
                              : (*groups_[index])[i];
            after.pieces_[number] = (*group)[i].get();
        }
        after.groups_[index] = std::move(group);
    }
    return after;
}

// Merges the points that stay with the new ones. `before` may be cut into other pieces.
Circle::SharedPiece Circle::changed_piece(std::size_t number,
                                          const Circle& before,
                                          const CircleChange& change,
                                          std::span<const CirclePoint> added,
                                          std::vector<CirclePoint>& buffer) const {
    const std::uint64_t first = std::uint64_t{number} << shift_ << kBucketBits;
    const std::uint64_t last = first | std::numeric_limits<std::uint64_t>::max() >> bits_;
    buffer.clear();
    for (Iterator old = before.lower_bound(first); old != end() && old->hash() <= last;
         old.skip(old.run().size())) {
        const auto run = old.run();
        buffer.insert(
            buffer.end(), run.begin(),
            std::ranges::partition_point(run, [last](const auto& p) { return p.hash() <= last; }));
    }
    if (!change.dropped.empty()) {
        std::erase_if(buffer, [&](const CirclePoint& p) { return change.is_dropped[p.slot()]; });
    }
    insert_sorted(buffer, added, PointOrder{change});
    return piece_with(buffer);
}

Circle::SharedPiece Circle::piece_with(std::span<const CirclePoint> points) const {
    auto made = std::make_shared<Piece>();
    made->points.reserve(points.size() + 1);
    made->points.assign(points.begin(), points.end());
    made->points.emplace_back(std::numeric_limits<std::uint64_t>::max(), kNoRecord);
    // First counts the points in each bucket, then adds the counts up. One pass with an inner loop
    // would be slower, because of mispredicted branches. A number that wraps around makes a search
    // start too early, which only costs time.
    for (const CirclePoint& point : points) {
        ++made->starts[bucket_of(point.hash())];
    }
    std::exclusive_scan(made->starts.begin(), made->starts.end(), made->starts.begin(),
                        std::uint16_t{0});
    return made;
}

}  // namespace memberd

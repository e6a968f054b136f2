// Immutable records, sorted by their field `name`. A copy shares the records with the original, so
// a new version costs little more than the records that change. Part of the client package.
//
// A record has two numbers. Its index is its position in the order of names, and shifts when other
// records come or go. Its slot stays the same for as long as the name is present, so other shared
// data can refer to the record by it.
//
// A copy takes 8 bytes for each record, and one reference for every 64.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace memberd {

// In place of a slot or an index: there is no such record.
inline constexpr std::uint32_t kNoRecord = std::numeric_limits<std::uint32_t>::max();

// Merges `added` into `sorted`, with O(a log s) comparisons. Both are sorted by `precedes`.
template <typename T, typename Precedes>
void insert_sorted(std::vector<T>& sorted, std::span<const T> added, const Precedes& precedes) {
    sorted.reserve(sorted.size() + added.size());
    sorted.resize(sorted.size() + added.size());
    auto unmoved_end = sorted.end() - static_cast<std::ptrdiff_t>(added.size());
    auto filled = sorted.end();
    for (auto next = added.rbegin(); next != added.rend(); ++next) {
        const auto place = std::lower_bound(sorted.begin(), unmoved_end, *next, precedes);
        filled = std::move_backward(place, unmoved_end, filled);
        *--filled = *next;
        unmoved_end = place;
    }
}

template <typename T>
class NamedRecords {
  public:
    using Record = std::shared_ptr<const T>;  // shared by all versions that have it

    struct Change {
        std::uint32_t slot = 0;
        Record before;  // nullptr: the name is new
        Record after;   // nullptr: the name is gone
    };

    [[nodiscard]] std::size_t size() const { return slots_.size(); }

    // All slots are below this number.
    [[nodiscard]] std::size_t slot_count() const { return indices_.size(); }

    // The slots in use, in the order of names.
    [[nodiscard]] std::span<const std::uint32_t> slots() const { return slots_; }

    // kNoRecord for a free slot.
    [[nodiscard]] std::uint32_t index_of(std::uint32_t slot) const { return indices_[slot]; }

    // Nullptr for a free slot.
    [[nodiscard]] const Record& in_slot(std::uint32_t slot) const {
        return (*chunks_[slot / kChunkSize])[slot % kChunkSize];
    }

    [[nodiscard]] const Record& at(std::size_t index) const { return in_slot(slots_[index]); }

    // The index of the first record whose name is not below `name`. O(log n).
    [[nodiscard]] std::size_t lower_bound(std::string_view name) const {
        const auto found = std::ranges::partition_point(
            slots_, [&](auto slot) { return in_slot(slot)->name < name; });
        return static_cast<std::size_t>(found - slots_.begin());
    }

    // kNoRecord if no record has this name. O(log n).
    [[nodiscard]] std::uint32_t slot_of(std::string_view name) const {
        const std::size_t index = lower_bound(name);
        return index < size() && at(index)->name == name ? slots_[index] : kNoRecord;
    }

    // Nullptr if no record has this name. O(log n).
    [[nodiscard]] const T* find(std::string_view name) const {
        const std::uint32_t slot = slot_of(name);
        return slot == kNoRecord ? nullptr : in_slot(slot).get();
    }

    // The slots whose records `other` doesn't share. It is quick if one of the two derives from the
    // other. For unrelated ones, it returns all slots in use.
    [[nodiscard]] std::vector<std::uint32_t> slots_not_in(const NamedRecords& other) const {
        std::vector<std::uint32_t> slots;
        for (std::size_t chunk = 0; chunk < chunks_.size(); ++chunk) {
            const bool has_twin = chunk < other.chunks_.size();
            if (has_twin && chunks_[chunk] == other.chunks_[chunk]) {
                continue;
            }
            for (std::size_t i = 0; i < kChunkSize; ++i) {
                const Record& record = (*chunks_[chunk])[i];
                if (record != nullptr && (!has_twin || record != (*other.chunks_[chunk])[i])) {
                    slots.push_back(static_cast<std::uint32_t>(chunk * kChunkSize + i));
                }
            }
        }
        return slots;
    }

    // Adds or replaces the records `put`, and removes those named in `remove`. Of several records
    // with one name, the last counts. A name in both lists is put. Returns one Change for each name
    // that is affected; no two of them have the same slot.
    std::vector<Change> change(std::vector<Record> put, std::span<const std::string> remove) {
        keep_last_by_name(put);
        std::vector<Change> changes = removals(remove, put);
        const bool has_removals = !changes.empty();
        std::vector<std::uint32_t> added;
        for (Record& record : put) {
            const std::uint32_t slot = slot_of(record->name);
            if (slot == kNoRecord) {
                added.push_back(free_slot_from(added.empty() ? 0 : added.back() + 1));
                changes.push_back({added.back(), nullptr, std::move(record)});
            } else {
                changes.push_back({slot, in_slot(slot), std::move(record)});
            }
        }
        store(changes);
        if (has_removals) {
            std::erase_if(slots_, [this](auto slot) { return indices_[slot] == kNoRecord; });
        }
        if (has_removals || !added.empty()) {
            insert_sorted<std::uint32_t>(slots_, added, [this](auto a, auto b) {
                return in_slot(a)->name < in_slot(b)->name;
            });
            for (std::uint32_t index = 0; index < slots_.size(); ++index) {
                indices_[slots_[index]] = index;
            }
        }
        return changes;
    }

  private:
    static constexpr std::size_t kChunkSize = 64;
    using Chunk = std::array<Record, kChunkSize>;

    static void keep_last_by_name(std::vector<Record>& records) {
        std::ranges::stable_sort(
            records, [](const Record& a, const Record& b) { return a->name < b->name; });
        const auto first_kept =
            std::unique(records.rbegin(), records.rend(),
                        [](const Record& a, const Record& b) { return a->name == b->name; });
        records.erase(records.begin(), first_kept.base());
    }

    // Also marks the slots as free in `indices_`, which skips a name that is listed twice.
    std::vector<Change> removals(std::span<const std::string> names,
                                 const std::vector<Record>& sorted_put) {
        std::vector<Change> changes;
        for (const std::string& name : names) {
            const std::uint32_t slot = slot_of(name);
            const auto put = std::ranges::partition_point(
                sorted_put, [&](const auto& r) { return r->name < name; });
            const bool is_put = put != sorted_put.end() && (*put)->name == name;
            if (slot != kNoRecord && !is_put && indices_[slot] != kNoRecord) {
                indices_[slot] = kNoRecord;
                changes.push_back({slot, in_slot(slot), nullptr});
            }
        }
        return changes;
    }

    // A slot that was free before this change began.
    [[nodiscard]] std::uint32_t free_slot_from(std::uint32_t slot) const {
        while (slot < slot_count() && (indices_[slot] != kNoRecord || in_slot(slot) != nullptr)) {
            ++slot;
        }
        return slot;
    }

    // Copies each chunk that it writes to, once.
    void store(const std::vector<Change>& changes) {
        std::size_t count = slot_count();
        for (const Change& change : changes) {
            count = std::max<std::size_t>(count, change.slot + 1);
        }
        indices_.reserve(count);
        indices_.resize(count, kNoRecord);
        chunks_.resize((count + kChunkSize - 1) / kChunkSize);
        std::vector<Chunk*> writable(chunks_.size());
        for (const Change& change : changes) {
            const std::size_t chunk = change.slot / kChunkSize;
            if (writable[chunk] == nullptr) {
                auto copy = std::make_shared<Chunk>(chunks_[chunk] ? *chunks_[chunk] : Chunk());
                writable[chunk] = copy.get();
                chunks_[chunk] = std::move(copy);
            }
            (*writable[chunk])[change.slot % kChunkSize] = change.after;
        }
    }

    std::vector<std::shared_ptr<const Chunk>> chunks_;  // the records by slot; shared by versions
    std::vector<std::uint32_t> slots_;                  // by index
    std::vector<std::uint32_t> indices_;                // by slot
};

}  // namespace memberd

// A sorted map from names to immutable records, whose copies share all that hasn't changed.
//
// A reader keeps a copy of the map as it has last seen it, and later asks what has changed:
//
//     members.for_each_change(std::exchange(seen_, members), [](name, before, after) { ... });
//
// The records are in leaves of at most kLeafMax. A copy is O(1), because it shares the list of
// leaves. The first change after a copy, and the search for a change, take a lookup and one pointer
// for each leaf: about 200 for 10,000 records. Different threads may use different copies. A
// pointer to a record is valid as long as some copy has that record; an iterator, until its map
// changes.
//
// Invariant: a map edits in place only the list and the leaves that it has made itself since it was
// last copied. No other map has ever seen those, so no other thread can be reading them.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <initializer_list>
#include <iterator>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace memberd {

template <typename T>
class SharedMap {
  public:
    using value_type = std::pair<const std::string, T>;

  private:
    // Entries, leaves and their list are shared between the copies of the map. No leaf is empty.
    using Entry = std::shared_ptr<const value_type>;
    using Leaf = std::vector<Entry>;

    struct Branch {
        std::shared_ptr<Leaf> leaf;
        bool is_own = false;  // The leaf was made for this list, and isn't from an earlier one.
    };

    using Leaves = std::vector<Branch>;

  public:
    class Iterator {
      public:
        using iterator_category = std::forward_iterator_tag;
        using value_type = SharedMap::value_type;
        using difference_type = std::ptrdiff_t;
        using pointer = const value_type*;
        using reference = const value_type&;

        Iterator() = default;

        reference operator*() const { return *entry(); }

        pointer operator->() const { return entry().get(); }

        Iterator& operator++() {
            if (++index_ == branch_->leaf->size()) {
                skip_leaf();
            }
            return *this;
        }

        Iterator operator++(int) { return std::exchange(*this, ++Iterator(*this)); }

        bool operator==(const Iterator&) const = default;

      private:
        friend SharedMap;

        Iterator(const Branch* branch, std::size_t index) : branch_(branch), index_(index) {}

        [[nodiscard]] const Entry& entry() const { return (*branch_->leaf)[index_]; }

        void skip_leaf() {
            ++branch_;
            index_ = 0;
        }

        const Branch* branch_ = nullptr;
        std::size_t index_ = 0;
    };

    using const_iterator = Iterator;

    SharedMap() = default;

    SharedMap(std::initializer_list<value_type> records) {
        for (const auto& [name, record] : records) {
            set(name, record);
        }
    }

    [[nodiscard]] Iterator begin() const { return {leaves_ ? leaves_->data() : nullptr, 0}; }

    [[nodiscard]] Iterator end() const {
        return {leaves_ ? leaves_->data() + leaves_->size() : nullptr, 0};
    }

    [[nodiscard]] std::size_t size() const { return leaves_ ? size_ : 0; }

    [[nodiscard]] bool empty() const { return size() == 0; }

    // The map must not be empty.
    [[nodiscard]] const std::string& last_name() const {
        return leaves_->back().leaf->back()->first;
    }

    [[nodiscard]] Iterator find(std::string_view name) const {
        const Place place = place_of(name);
        return place.is_taken ? Iterator(leaves_->data() + place.leaf, place.index) : end();
    }

    // Nullptr if there is no such record.
    [[nodiscard]] const T* get(std::string_view name) const {
        const Iterator found = find(name);
        return found == end() ? nullptr : &found->second;
    }

    [[nodiscard]] bool contains(std::string_view name) const { return place_of(name).is_taken; }

    void set(std::string name, T record) {
        put(std::make_shared<const value_type>(std::move(name), std::move(record)));
    }

    // Keeps this map a subset of `whole`: shares its record of that name if `is_wanted`, and
    // otherwise has none.
    void share(const SharedMap& whole, std::string_view name, bool is_wanted) {
        if (const Iterator found = is_wanted ? whole.find(name) : whole.end();
            found != whole.end()) {
            put(found.entry());
        } else {
            erase(name);
        }
    }

    // Returns false if there is no such record.
    bool erase(std::string_view name) {
        const Place place = place_of(name);
        if (!place.is_taken) {
            return false;
        }
        Leaf& leaf = own_leaf(place.leaf);
        leaf.erase(leaf.begin() + static_cast<std::ptrdiff_t>(place.index));
        --size_;
        const auto next = leaves_->begin() + static_cast<std::ptrdiff_t>(place.leaf + 1);
        if (leaf.size() < kLeafMax / 4 && next != leaves_->end()) {
            leaf.insert(leaf.end(), next->leaf->begin(), next->leaf->end());
            leaves_->erase(next);
            split_if_too_large(place.leaf);
        } else if (leaf.empty()) {
            leaves_->pop_back();
        }
        return true;
    }

    // True if neither map has changed since one was copied from the other. O(1).
    [[nodiscard]] bool is_same(const SharedMap& other) const { return leaves_ == other.leaves_; }

    // Calls `visit(name, before, after)`, in the order of names, for each record that was added
    // (`before` is null), removed (`after` is null) or set since `earlier`. The two may be equal.
    // `visit` must change neither map.
    template <typename Visit>
    void for_each_change(const SharedMap& earlier, const Visit& visit) const {
        if (is_same(earlier)) {
            return;
        }
        const T* const none = nullptr;
        Iterator before = earlier.begin();
        Iterator after = begin();
        while (before != earlier.end() || after != end()) {
            const bool has_both = before != earlier.end() && after != end();
            if (has_both && before.branch_->leaf == after.branch_->leaf) {
                before.skip_leaf();
                after.skip_leaf();
            } else if (has_both && before.entry() == after.entry()) {
                ++before;
                ++after;
            } else if (has_both && before->first == after->first) {
                visit(after->first, &before->second, &after->second);
                ++before;
                ++after;
            } else if (has_both ? before->first < after->first : after == end()) {
                visit(before->first, &before->second, none);
                ++before;
            } else {
                visit(after->first, none, &after->second);
                ++after;
            }
        }
    }

  private:
    static constexpr std::size_t kLeafMax = 96;

    // A flag that copying or moving clears, in both the source and the target. It is atomic because
    // several threads may copy one const map at once.
    struct ClearedByCopy {
        ClearedByCopy() = default;

        // NOLINTBEGIN(bugprone-copy-constructor-mutates-argument): that is its purpose
        ClearedByCopy(const ClearedByCopy& source) noexcept { source.is_set = false; }

        // NOLINTNEXTLINE(bugprone-unhandled-self-assignment): clearing the flag is always safe
        ClearedByCopy& operator=(const ClearedByCopy& source) noexcept {
            source.is_set = false;
            is_set = false;
            return *this;
        }

        // NOLINTEND(bugprone-copy-constructor-mutates-argument)

        mutable std::atomic<bool> is_set{false};
    };

    // Where a name is, or belongs.
    struct Place {
        std::size_t leaf = 0;
        std::size_t index = 0;
        bool is_taken = false;
    };

    [[nodiscard]] Place place_of(std::string_view name) const {
        if (empty()) {
            return {};
        }
        const auto is_before = [name](const Entry& entry) { return entry->first < name; };
        const auto branch = std::partition_point(
            leaves_->begin(), leaves_->end() - 1,
            [&is_before](const Branch& each) { return is_before(each.leaf->back()); });
        const Leaf& leaf = *branch->leaf;
        const auto entry = std::ranges::partition_point(leaf, is_before);
        return {static_cast<std::size_t>(branch - leaves_->begin()),
                static_cast<std::size_t>(entry - leaf.begin()),
                entry != leaf.end() && (*entry)->first == name};
    }

    void put(Entry entry) {
        if (empty()) {
            own_leaves().push_back({std::make_shared<Leaf>(Leaf{std::move(entry)}), true});
            size_ = 1;
            return;
        }
        const Place place = place_of(entry->first);
        Leaf& leaf = own_leaf(place.leaf);
        if (place.is_taken) {
            leaf[place.index] = std::move(entry);
            return;
        }
        leaf.insert(leaf.begin() + static_cast<std::ptrdiff_t>(place.index), std::move(entry));
        ++size_;
        split_if_too_large(place.leaf);
    }

    // The list of leaves, for editing. Copies it first if another map may have it.
    Leaves& own_leaves() {
        if (!owns_leaves_.is_set) {
            leaves_ = leaves_ ? std::make_shared<Leaves>(*leaves_) : std::make_shared<Leaves>();
            for (Branch& branch : *leaves_) {
                branch.is_own = false;
            }
            owns_leaves_.is_set = true;
        }
        return *leaves_;
    }

    // The same for one leaf.
    Leaf& own_leaf(std::size_t number) {
        Branch& branch = own_leaves()[number];
        if (!branch.is_own) {
            branch = {std::make_shared<Leaf>(*branch.leaf), true};
        }
        return *branch.leaf;
    }

    void split_if_too_large(std::size_t number) {
        Leaf& leaf = own_leaf(number);
        if (leaf.size() > kLeafMax) {
            const auto middle = leaf.begin() + static_cast<std::ptrdiff_t>(leaf.size() / 2);
            leaves_->insert(leaves_->begin() + static_cast<std::ptrdiff_t>(number + 1),
                            Branch{std::make_shared<Leaf>(middle, leaf.end()), true});
            leaf.erase(middle, leaf.end());
        }
    }

    std::shared_ptr<Leaves> leaves_;  // null in a new map, and in one that was moved from
    ClearedByCopy owns_leaves_;       // This map has made `leaves_`, and no other map has seen it.
    std::size_t size_ = 0;
};

}  // namespace memberd

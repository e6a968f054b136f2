// The listed members at one moment, and their ring: the data behind MemberRing.
//
// A set is immutable, and any number of threads may read it without a lock. A changed set shares
// the unchanged members and points with the old one. Programs keep sets, hence the shared_ptr.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "membership/base/lazy.hpp"
#include "membership/base/named_records.hpp"
#include "membership/member_info.hpp"
#include "membership/member_ring.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {

// What a ListedMember shows. It lacks services and measurements, so these cause no MemberChange.
struct MemberRecord {
    std::string name;
    std::string id;
    std::string address;
    std::string host;
    std::string zone;
    std::uint32_t weight_milli = 0;
    std::map<std::string, std::string> tags;
    MemberState state = MemberState::Left;
    std::string cause;
    Health health = Health::Ready;

    bool operator==(const MemberRecord&) const = default;
};

class MemberSet {
  public:
    using Record = std::shared_ptr<const MemberRecord>;  // nullptr: the member isn't listed
    using Edits = std::map<std::string, Record>;         // by name

    static Record record_of(const MemberInfo& member);
    static bool is_same(const Record& a, const Record& b);
    // 0 unless the member is alive or suspect.
    static std::uint32_t weight_on_ring(const Record& record);

    [[nodiscard]] std::shared_ptr<const MemberSet> changed(const Edits& edits) const;

    [[nodiscard]] const NamedRecords<MemberRecord>& records() const { return records_; }

    [[nodiscard]] Record find(std::string_view name) const;
    // What find() would return after changed(edits).
    [[nodiscard]] Record find_after(const Edits& edits, const std::string& name) const;

    // Sorted by name.
    [[nodiscard]] std::vector<ListedMember> members() const;

    // The first call computes the ring. From then on, changed() derives each ring at once, so no
    // later lookup waits. The ring has all of records(), so a member has one index in both.
    [[nodiscard]] const Ring& ring() const;
    [[nodiscard]] ListedMember owner(std::uint64_t key_hash) const;
    [[nodiscard]] std::vector<ListedMember> owners(std::uint64_t key_hash, std::size_t count) const;

  private:
    NamedRecords<MemberRecord> records_;
    Lazy<Ring> ring_;
    // Shared by all versions, because a callback may ask only sets that are already replaced.
    std::shared_ptr<std::atomic<bool>> is_ring_used_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace memberd

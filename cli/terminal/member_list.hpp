// The members in an answer of the agent, read straight from its bytes.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/document.hpp"
#include "membership/local_api/values.hpp"
#include "membership/view.hpp"

namespace memberd::ctl {

// A field that the request has omitted has its default.
class MemberList {
  public:
    MemberList() = default;

    // `answer` is valid MessagePack: an array of members, or a map that has one at `members`.
    static MemberList decode(std::vector<std::uint8_t> answer);

    // For members that are decoded already.
    MemberList(const Document& members);  // NOLINT(google-explicit-constructor)

    // False if a field has a value that this version doesn't know. It then has its default too.
    [[nodiscard]] bool is_understood() const { return is_understood_; }

    [[nodiscard]] auto begin() const { return members_.begin(); }

    [[nodiscard]] auto end() const { return members_.end(); }

    // Nullptr if there is no such member. O(members).
    [[nodiscard]] const MemberInfo* find(std::string_view name) const;
    [[nodiscard]] std::vector<std::string> names() const;
    [[nodiscard]] Members by_name() const;

    // For JSON: all that the agent has sent of one of these members, or of each of its instances,
    // also the keys of a later version. Valid as long as this list.
    [[nodiscard]] local::PackedValue sent(const MemberInfo& member) const;
    [[nodiscard]] std::vector<local::PackedValue> sent_instances(const MemberInfo& member) const;

    // The other keys of a map, such as the `info` and `status` of an overview.
    [[nodiscard]] Document rest() const;

  private:
    std::shared_ptr<const std::vector<std::uint8_t>> answer_;  // All copies point into it.
    local::PackedEntries rest_;
    std::vector<local::PackedValue> sent_;  // for each of members_
    std::vector<MemberInfo> members_;
    bool is_understood_ = true;
};

// The map, with room for a few more keys: an ordered map that grows copies all its values.
Document extensible_document(local::PackedValue map);

// The fields of a member that the document has, such as the answer to `info`.
MemberInfo read_member(const Document& document);

// Empty if the member has no such tag.
std::string tag_of(const MemberInfo& member, std::string_view key);

}  // namespace memberd::ctl

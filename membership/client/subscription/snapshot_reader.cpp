#include "membership/client/subscription/snapshot_reader.hpp"

#include <string>
#include <utility>
#include <vector>

#include "membership/local_api/member_fields.hpp"
#include "membership/local_api/page_joiner.hpp"

namespace memberd {

std::optional<local::ReplyStatus> SnapshotReader::add(std::uint64_t request_id,
                                                      local::MessageView message) {
    local::ValueReader reader(message);
    const auto status =
        local::is_acceptable(message) ? local::read_reply_head(request_id, reader) : std::nullopt;
    if (status) {
        has_failed_ =
            has_failed_ || status == local::ReplyStatus::Error || !add_page({reader.skip()});
    }
    return status;
}

bool SnapshotReader::add_page(local::PackedValue page) {
    bool has_members = false;
    Document others = Document::object();
    for (const auto& [key, value] : entries_in(page).value_or(local::PackedEntries())) {
        const bool is_list = key == "members";
        has_members = is_list ? add_members(value) : has_members;
        others[std::string(key)] = is_list ? Document::array() : as_document(value);
    }
    local::append_page(fields_, std::move(others));
    return has_members;
}

bool SnapshotReader::add_members(local::PackedValue array) {
    std::vector<MemberInfo> members;
    const bool is_valid = local::ArrayOf<local::Described>::read(array, members);
    for (MemberInfo& member : members) {
        std::string name = member.name;
        members_.insert_or_assign(members_.end(), std::move(name), std::move(member));
    }
    return is_valid;
}

std::optional<View> SnapshotReader::take_view() {
    Result<View> view = view_from_snapshot(fields_);
    if (has_failed_ || !view) {
        return std::nullopt;
    }
    view->mutable_members() = std::exchange(members_, {});
    return *std::move(view);
}

}  // namespace memberd

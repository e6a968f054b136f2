#include "membership/client/subscription/snapshot_reader.hpp"

#include <string>
#include <utility>

#include "membership/local_protocol.hpp"

namespace memberd {

void SnapshotReader::add_page(Document page) {
    const auto list = page.find("members");
    if (has_failed_ || list == page.end() || !list->is_array()) {
        fail();
        return;
    }
    for (const Document& entry : *list) {
        Result<MemberInfo> member = member_from_document(entry);
        if (!member) {
            fail();
            return;
        }
        std::string name = member->name;
        members_.insert_or_assign(std::move(name), *std::move(member));
    }
    list->clear();
    local::append_page(fields_, std::move(page));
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

// Makes a view from the pages of one snapshot (LOCAL_API.md section 2, "Pages").
//
// It converts the members of each page as the page arrives. A Document of all members would take
// several times the memory of the view, and the process would keep that memory.
#pragma once

#include <cstdint>
#include <optional>

#include <nlohmann/json.hpp>

#include "membership/local_api/values.hpp"
#include "membership/local_protocol.hpp"
#include "membership/view.hpp"

namespace memberd {

class SnapshotReader {
  public:
    // Takes the page and returns the status, if the message is a valid reply to this request. Safe
    // on any input.
    std::optional<local::ReplyStatus> add(std::uint64_t request_id, local::MessageView message);

    // A page may have been lost, so the view might lack members.
    void fail() { has_failed_ = true; }

    // Call this once, after the last page. Nothing if any page was invalid or lost.
    [[nodiscard]] std::optional<View> take_view();

    // The values of the pages so far, without the members.
    [[nodiscard]] const Document& fields() const { return fields_; }

  private:
    [[nodiscard]] bool add_page(local::PackedValue page);
    [[nodiscard]] bool add_members(local::PackedValue array);

    Document fields_ = Document::object();
    Members members_;
    bool has_failed_ = false;
};

}  // namespace memberd

// Keeps a newcomer from downloading a long member list from several peers at once (PROTOCOL.md, "A
// list of several pages").
//
// A long list arrives in pages, one for each message, and the answer to a page asks for the next.
// Each welcome or sync can begin such a download. So a member starts no sync while pages arrive,
// and doesn't answer a page whose records it mostly has already, which ends that download. The
// quickest peer's download goes on, and so does that of a peer that knows other members. If a
// download breaks off, the next sync resumes it.
#pragma once

#include <cstddef>
#include <cstdint>

#include "gossip/core/core.hpp"

namespace memberd {

// A sync message takes no further member record beyond this many bytes of records, so that the
// whole message stays far below the size limit kMessageBytesMax.
inline constexpr std::size_t kSyncPageBytes = std::size_t{24} * 1024;

class ListTransfer {
  public:
    enum class Page : std::uint8_t {
        Other,  // any other message, which is handled as usual
        // Part of this member's first member list. Its new members aren't gossiped: peers know
        // them, unless this member links two clusters, which syncs then merge.
        OfFirstList,
        Repeated,  // its records are mostly known, so this member doesn't ask for the next page
    };

    // `core` must outlive this object.
    explicit ListTransfer(const Core& core) : core_(core) {}

    // Call this for each message, before applying its updates. `is_starting`: this member still
    // waits for the whole list.
    void on_message(const Message& message, bool is_starting);

    // Whether the last message of on_message() was a page of the first member list, a page of
    // mostly known records, or neither. The last page of a list counts as neither.
    [[nodiscard]] Page page() const { return page_; }

    // True while this member expects another page from `source_`. Other syncs then wait.
    [[nodiscard]] bool is_running() const { return source_ != 0 && core_.now < next_page_by_; }

    // Call this when the list has proved complete: its last page may have come from another peer.
    void end() { source_ = 0; }

    // True once a page of the first member list has arrived.
    [[nodiscard]] bool has_begun() const { return has_begun_; }

  private:
    [[nodiscard]] bool is_known(const Update& update) const;

    const Core& core_;
    Page page_ = Page::Other;
    bool has_begun_ = false;
    std::uint64_t source_ = 0;  // the boot id of the peer that sends the first list; 0: none does
    Instant next_page_by_ = Instant::min();  // after this time, the next page counts as lost
};

}  // namespace memberd

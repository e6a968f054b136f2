// Keeps a view in step with the events of an agent: the rules of LOCAL_API.md section 4, without
// sockets.
//
// The caller passes in every event and snapshot that arrives. They may come in any order, and some
// may be lost. Follow applies what it can and says when a new snapshot is needed. Part of the
// client package. Use from one thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

#include "membership/base/abi.hpp"
#include "membership/base/borrowed.hpp"
#include "membership/publication.hpp"
#include "membership/view.hpp"

namespace memberd {

// The changes of a view since the previous batch.
struct Batch {
    // The view was replaced by a snapshot. Changes that were missed before it are not in `events`.
    bool resynced = false;
    // The events that were applied to the view, in order. If `resynced`, only those after the
    // snapshot.
    std::vector<Event> events;

    [[nodiscard]] bool empty() const { return !resynced && events.empty(); }
};

class Follow {
  public:
    // The client buffers at most this many events while it awaits a snapshot. Beyond that, it drops
    // them all, and needs another snapshot.
    static constexpr std::size_t kKeptMax = 65'536;

    // While true, the caller should request snapshots, one at a time.
    [[nodiscard]] bool needs_snapshot() const { return needs_snapshot_; }

    [[nodiscard]] const View& view() const MEMBERD_BORROWED { return view_; }

    // Both append the resulting changes to `batch`.
    MEMBERD_ABI void publication(local::Publication publication, Batch& batch);
    MEMBERD_ABI void snapshot(View snapshot, Batch& batch);

    // Makes needs_snapshot() true, because the view may be out of date.
    void require_snapshot() { needs_snapshot_ = true; }

  private:
    void keep(std::uint64_t epoch, Event event);
    void apply_kept(Batch& batch);

    View view_;
    bool needs_snapshot_ = true;
    std::uint64_t kept_epoch_ = 0;         // of the events in kept_
    std::map<std::uint64_t, Event> kept_;  // by seq
    std::uint64_t seq_published_ = 0;  // the largest seq of kept_epoch_ that the agent mentioned
};

}  // namespace memberd

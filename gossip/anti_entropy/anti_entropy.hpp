// Anti-entropy: two members find the records in which their views differ, and exchange only those.
//
// A sync item describes a range of hashed member names by count and digest. If these differ, the
// receiver splits or lists the range (Meyer 2023, "Range-Based Set Reconciliation"). Each message
// can be answered by itself, so neither member keeps state (PROTOCOL.md, "Sync").
//
// With n members, a message of up to four items takes O(n), and a longer one O(n log n + items log
// n). Finding a difference takes about log16(n) round trips. The further pages of a long answer
// take O(log n).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "gossip/anti_entropy/list_transfer.hpp"
#include "gossip/anti_entropy/sync_watch.hpp"
#include "gossip/core/core.hpp"

namespace memberd {

// Invariant: `index_` is used only while the member table has the digest `indexed_digest_`.
class AntiEntropy {
  public:
    explicit AntiEntropy(Core& core)
        : core_(core),
          transfer_(core),
          watch_(core),
          last_start_(core.now) {}

    [[nodiscard]] ListTransfer& transfer() { return transfer_; }

    [[nodiscard]] SyncWatch& watch() { return watch_; }

    // A summary of the whole member table, for Join and Sync. Valid until this object's next call.
    struct Items {
        std::uint32_t count = 0;
        Bytes bytes;
        Bytes self;  // this member's own record, as an update
    };

    Items whole_table();

    void start(const Endpoint& peer);
    // Starts a sync by replying to a peer's request, so the peer's address needn't be known.
    void start_on(ReplyToken token);

    // Answers a peer's sync items. The caller must first apply the updates of the same message, or
    // the records that they bring would still count as differences.
    void on_items(const EncodedList<SyncItem>& items, ReplyToken token, Row sender, bool welcome);

    // Starts a sync, at a limited rate, if the view digest in an ack differs from this member's.
    void compare_digests(const Envelope& heard, Row sender);

    // True if the items of the latest on_items() have shown that the peer has further members.
    [[nodiscard]] bool lacks_records() const { return lacks_records_; }

  private:
    struct Range {
        std::uint64_t low = 0;
        std::uint64_t high = 0;
        std::uint32_t count = 0;
        std::uint64_t digest = 0;
    };

    void answer_items(const EncodedList<SyncItem>& items, Row sender);
    void answer_summary(const SyncItem& item, Row sender);
    void answer_listing(const SyncItem& item, Row sender);
    void answer_wanted(const SyncItem& item, Row sender);
    [[nodiscard]] Range measure(std::uint64_t low, std::uint64_t high) const;
    void collect(std::uint64_t low, std::uint64_t high);
    void add_summary(const Range& range);
    void add_split(std::uint64_t low, std::uint64_t high);
    void add_listing(std::uint64_t low, std::uint64_t high);
    // Adds the records, which are in order of keys, as updates. If the message gets full, it adds a
    // summary of the remaining keys up to `high`, so that the peer asks for those.
    void add_records(const std::vector<Row>& rows, std::uint64_t high);
    bool add_record(Row row);
    void reset();
    [[nodiscard]] bool has_item_room() const;
    [[nodiscard]] bool has_record_room() const;
    void index_table();
    template <typename Visitor>
    void visit(std::uint64_t low, std::uint64_t high, Visitor visitor) const;
    [[nodiscard]] bool is_part(Row row, std::uint64_t low, std::uint64_t high) const;

    Core& core_;
    ListTransfer transfer_;
    SyncWatch watch_;
    Instant last_start_;  // when this member last started a sync, for the rate limit
    // This member's count of refutations when it last synced because digests differed. A higher
    // count means that it has returned from a death since, and has missed gossip.
    std::uint64_t refutations_synced_ = 0;
    // The message that is being built: its encoded sync items and member records, and their counts.
    std::vector<std::uint8_t> items_;
    std::uint32_t item_count_ = 0;
    std::vector<std::uint8_t> updates_;
    std::uint32_t update_count_ = 0;
    bool has_own_record_ = false;  // `updates_` includes this member's own record
    bool lacks_records_ = false;
    bool is_cut_short_ = false;  // the message had no room for all records of a range

    // The member table, sorted by name hash. on_items() fills this index if a message has more than
    // four items, or if the answer needs several messages. It keeps the index only in the second
    // case.
    struct Indexed {
        std::uint64_t key = 0;
        Row row = kNoRow;
        std::uint64_t digest_before = 0;  // the sum of the earlier records' hashes
    };

    [[nodiscard]] bool is_indexed() const {
        return !index_.empty() && indexed_digest_ == core_.table.view_digest();
    }

    [[nodiscard]] std::span<const Indexed> indexed(std::uint64_t low, std::uint64_t high) const;

    std::vector<Indexed> index_;         // a last, extra entry has the sum of all records' hashes
    std::uint64_t indexed_digest_ = 0;   // the view digest when `index_` was built
    std::vector<Row> collected_;         // the result of collect()
    std::vector<std::uint64_t> wanted_;  // the keys of the records to request from the peer
};

}  // namespace memberd

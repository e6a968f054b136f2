#include "gossip/anti_entropy/list_transfer.hpp"

#include <algorithm>
#include <variant>

namespace memberd {
namespace {

// A long member list arrives in pages, one for each message. The next page counts as lost after
// this time. With a shorter time, a member fetches more pages twice from a busy peer. A longer time
// delays the start of a member whose seed fails.
constexpr Duration kSyncPageTimeout = std::chrono::seconds(1);
// A page counts as a duplicate only if its known records exceed its new ones by more than this.
// Even a single download repeats records: the sender's, the receiver's, and up to one for each new
// record, because a peer sends a whole key range if the receiver has only one record in it.
constexpr std::uint32_t kRepeatedRecordsMax = 3;

}  // namespace

void ListTransfer::on_message(const Message& message, bool is_starting) {
    page_ = Page::Other;
    const auto* const sync = std::get_if<Sync>(&message.body);
    const auto* const welcome = std::get_if<Welcome>(&message.body);
    if (sync == nullptr && welcome == nullptr) {
        return;
    }
    std::uint32_t known = 0;
    std::uint32_t news = 0;
    const bool is_cut_short = message.updates.bytes.size() > kSyncPageBytes &&
                              (sync != nullptr ? sync->items : welcome->items).count > 0;
    const bool is_from_source = message.envelope.instance == source_;
    Update update;
    for (ListCursor<Update> cursor(message.updates);
         (is_cut_short || is_from_source) && cursor.next(update);) {
        ++(is_known(update) ? known : news);
    }
    if (!is_cut_short) {
        // If the sender of the list has sent new records and no more follow, the download is over.
        source_ = news > 0 ? 0 : source_;
    } else if (known > news + kRepeatedRecordsMax) {
        page_ = Page::Repeated;
    } else if (source_ != 0 || news > core_.table.size()) {
        page_ = Page::OfFirstList;
        source_ = message.envelope.instance;
        next_page_by_ = core_.now + kSyncPageTimeout;
    } else if (is_starting) {
        // Gossip or an earlier sync has brought a part of the list. This page holds no other sync
        // back: under churn, such pages would prolong the start again and again.
        page_ = Page::OfFirstList;
    }
    has_begun_ = has_begun_ || page_ == Page::OfFirstList;
}

// True if a sync would find no difference between the update and this member's record.
bool ListTransfer::is_known(const Update& update) const {
    const Row row = core_.table.find(update.name);
    if (row == kNoRow || !core_.table[row].is_synced() ||
        compare(core_.table.claim(row), update.claim) != Verdict::Same) {
        return false;
    }
    const ServiceList* const list = core_.table.is_live(row) ? core_.table.services(row) : nullptr;
    const std::uint64_t first = first_service_version(update.claim.generation);
    return std::max(first, update.services_version) ==
           std::max(first, list == nullptr ? 0 : list->version());
}

}  // namespace memberd

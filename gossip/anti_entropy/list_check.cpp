#include "gossip/anti_entropy/list_check.hpp"

#include <algorithm>
#include <utility>

namespace memberd {
namespace {

// A starting member's gap is its distance, in hops, from the nearest member that still waits for a
// seed or the member list (list_check.hpp). A member stops waiting when its gap exceeds this. So up
// to this many starting members, each the seed of the next, wait until the first has the list.
constexpr std::uint64_t kGapMax = 8;
constexpr std::size_t kPolledPeersMax = 8;
// A member asks its starting peers for their gaps at this interval, and less often the longer its
// own gap stays the same.
constexpr Duration kPollIntervalMin = std::chrono::milliseconds(10);
constexpr int kPollsInWait = 4;

}  // namespace

void ListCheck::set_phase(StartPhase phase) {
    const std::uint64_t before = gap();
    phase_ = phase;
    has_started_ = has_started_ || is_on();
    if (before != 0 && gap() > before) {
        poll_soon();
    }
}

void ListCheck::on_record(const Update& update) {
    if (!(is_on() || lacks_pages_) || update.claim.state != MemberState::Alive) {
        return;
    }
    const Row row = core_.table.find(update.name);
    const ServiceList* const known = row == kNoRow ? nullptr : core_.table.services(row);
    const std::uint64_t first = first_service_version(update.claim.generation);
    const bool is_first_list = core_.table.is_live(row) && update.services_version > first &&
                               (known == nullptr || known->version() <= first);
    if (row == kNoRow || is_first_list) {
        ++progress_.records;
        if (round_) {
            round_->is_busy = round_->has_news = true;
        }
    }
}

void ListCheck::on_sync(Row sender) {
    note_page(sender);
    if (!(is_on() || lacks_pages_) || sender == core_.self || !core_.table.is_live(sender)) {
        return;
    }
    if (round_ && round_->peer.member == sender) {
        round_->is_busy = true;
        round_->is_complete = round_->is_complete.value_or(true) && !anti_entropy_.lacks_records();
        // This member doesn't answer a page of records that it already has. The sync then ends
        // early, and doesn't prove that the list is whole, so another sync must follow.
        round_->has_news |= anti_entropy_.transfer().page() == ListTransfer::Page::Repeated;
    }
    const auto is_sender = [sender](const Peer& peer) { return peer.member == sender; };
    if (std::ranges::none_of(peers_, is_sender) && note_peer({sender})) {
        poll_soon();
    }
}

// A member whose start is over still gets a first list if it meets its cluster only now.
void ListCheck::note_page(Row sender) {
    const ListTransfer& transfer = anti_entropy_.transfer();
    if (has_started_ && transfer.page() == ListTransfer::Page::OfFirstList &&
        (needs_list() || transfer.is_running())) {
        lacks_pages_ = true;
        page_sender_ = sender;
    }
}

void ListCheck::on_ack(const Ack& ack, const Envelope& envelope, Row sender) {
    if (!needs_list() || !core_.table.is_live(sender)) {
        return;
    }
    const std::uint64_t before = gap();
    const Peer peer{sender, std::min(ack.gap, kGapMax)};
    note_peer(peer);
    has_informed_peer_ = has_informed_peer_ || peer.gap == 0;
    const bool is_useful =
        core_.now >= next_round_ &&
        (peer.gap == 0 || (!has_informed_peer_ && !progress_.has_list) || settles_pages(peer));
    if (envelope.view_digest == core_.table.view_digest()) {
        note_list_of(peer);
    } else if (anti_entropy_.transfer().is_running()) {
        round_.reset();
        awaits_pages_ = true;
    } else if (round_ && round_->peer.member == sender && round_->sequence == ack.sequence) {
        continue_round();
    } else if (is_useful && (!round_ || (peer.gap == 0 && round_->peer.gap != 0) ||
                             core_.now >= round_->pinged_at + core_.timing.probe_timeout_max)) {
        round_ = Round{peer};
        ping_in_round();
    }
    if (gap() > before) {
        poll_soon();
    }
}

// Returns false if there is no room for the peer.
bool ListCheck::note_peer(const Peer& peer) {
    std::erase_if(peers_, [&peer](const Peer& known) { return known.member == peer.member; });
    if (peers_.size() >= kPolledPeersMax) {
        return false;
    }
    peers_.push_back(peer);
    return true;
}

// Whether this peer's list has the missing pages. Another starting peer may lack the same ones, so
// it counts only if no better peer is known.
bool ListCheck::settles_pages(const Peer& peer) const {
    return lacks_pages_ && (peer.gap == 0 || peer.member == page_sender_ ||
                            (!has_informed_peer_ && !core_.table.is_live(page_sender_)));
}

void ListCheck::note_list_of(const Peer& peer) {
    progress_.has_list = true;
    progress_.is_whole = progress_.is_whole || peer.gap == 0;
    if (settles_pages(peer)) {
        lacks_pages_ = false;
        anti_entropy_.transfer().end();
    }
    if (!needs_list()) {
        round_.reset();
    }
}

void ListCheck::continue_round() {
    if (!round_->is_busy && !round_->has_news) {
        const Round ended = *std::exchange(round_, std::nullopt);
        if (lacks_pages_ && !ended.is_complete.value_or(false)) {
            next_round_ = core_.now + core_.timing.probe_timeout_max;
        } else {
            note_list_of(ended.peer);
        }
        return;
    }
    if (!std::exchange(round_->is_busy, false)) {
        round_->has_news = false;
        round_->is_complete.reset();
        anti_entropy_.start(core_.endpoint_of(round_->peer.member));
    }
    ping_in_round();
}

void ListCheck::ping_in_round() {
    round_->sequence = ping(round_->peer.member);
    round_->pinged_at = core_.now;
}

std::uint32_t ListCheck::ping(Row member) {
    const std::uint32_t sequence =
        core_.open_pings.open(core_.now, {.purpose = PingPurpose::ListCheck,
                                          .instance = core_.table.metadata(member).instance,
                                          .until = core_.now + core_.timeouts.silence_max});
    core_.outbox.request(core_.endpoint_of(member), Ping{sequence});
    return sequence;
}

void ListCheck::poll() {
    std::erase_if(peers_, [this](const Peer& peer) { return !core_.table.is_live(peer.member); });
    const bool have_pages_ended =
        !anti_entropy_.transfer().is_running() && std::exchange(awaits_pages_, false);
    for (Peer& peer : peers_) {
        const bool is_asked = peer.polled_at > core_.now - core_.timing.probe_timeout_max;
        if ((peer.gap != 0 && !is_asked) || have_pages_ended) {
            peer.polled_at = core_.now;
            ping(peer.member);
        }
    }
}

void ListCheck::poll_soon() {
    grown_at_ = next_poll_ = core_.now;
    core_.timers.set(next_poll_, TimerKind::ListCheck);
}

void ListCheck::on_timer(const Timer& timer) {
    if (timer.at == next_poll_ && needs_list()) {
        poll();
        next_poll_ = core_.now + std::max(kPollIntervalMin, (core_.now - grown_at_) / kPollsInWait);
        core_.timers.set(next_poll_, TimerKind::ListCheck);
    }
}

std::uint64_t ListCheck::gap() const {
    if (!is_on()) {
        return 0;
    }
    if (phase_ == StartPhase::AwaitsSeeds || !progress_.has_list || has_informed_peer_ ||
        lacks_pages_) {
        return 1;
    }
    std::uint64_t least = kGapMax;
    for (const Peer& peer : peers_) {
        least = std::min(least, peer.gap);
    }
    return least + 1;
}

ListProgress ListCheck::progress() const {
    ListProgress progress = progress_;
    progress.has_pages = anti_entropy_.transfer().has_begun();
    progress.is_whole = !lacks_pages_ && (progress.is_whole || gap() > kGapMax);
    progress.lacks_pages = lacks_pages_;
    progress.is_partial = lacks_pages_ || (needs_list() && core_.table.live() > 1 &&
                                           (has_informed_peer_ || !progress.has_list));
    return progress;
}

}  // namespace memberd

#include "gossip/detection/evidence_exchange.hpp"

#include <algorithm>
#include <cmath>
#include <limits>
#include <utility>

#include "gossip/core/observers.hpp"

namespace memberd {
namespace {

// To explain a failure, a member queries at most this many of the accusers and reporters in its own
// log. That leaves room to query the failed member's observers (PROTOCOL.md, "Evidence").
constexpr std::size_t kNamedAskedMax = 4;
// Upper bounds for an evidence message's envelope and for one entry. The assertion proves that a
// message with the most entries stays within the size limit.
constexpr std::size_t kHeadBytesMax = 192;
constexpr std::size_t kItemBytesMax = 1 + 5 + 2 + kNameBytesMax + 4 * std::size_t{5};
static_assert(kHeadBytesMax + kEvidenceCountMax * kItemBytesMax <= kEvidenceBytesMax);

std::uint32_t wire_phi(double phi) {
    const double milli = std::round(phi * 1000.0);
    return milli >= 0.0 && milli < kPhiMilliInfinite ? static_cast<std::uint32_t>(milli)
                                                     : kPhiMilliInfinite;
}

double phi_of(std::uint32_t milli) {
    return milli == kPhiMilliInfinite ? std::numeric_limits<double>::infinity() : milli / 1000.0;
}

// The limit keeps any number from the wire within the range of Duration.
Duration reported_time(std::uint64_t ms) {
    return std::chrono::milliseconds(
        std::min<std::uint64_t>(ms, std::numeric_limits<std::uint32_t>::max()));
}

// True if this kind of log entry names a peer that accused a member or reported its death.
// `memberctl why` asks that peer for its evidence too.
bool names_a_source(EvidenceKind kind) {
    return kind == EvidenceKind::SuspectedBy || kind == EvidenceKind::DeclaredDead ||
           kind == EvidenceKind::HeardDead || kind == EvidenceKind::DeathNotBelieved ||
           kind == EvidenceKind::HeldBack || kind == EvidenceKind::AccuserNamed;
}

}  // namespace

std::vector<std::string> EvidenceExchange::ask(std::string_view subject, std::uint64_t cookie) {
    std::vector<std::string> asked;
    if (subject.empty() || subject.size() > kNameBytesMax) {
        return asked;
    }
    for (const Row source : sources(subject)) {
        core_.outbox.request(core_.endpoint_of(source), EvidenceRequest{cookie, subject});
        asked.emplace_back(core_.name_of(source));
    }
    return asked;
}

// The peers that `memberctl why` asks about a member's failure, in this order: the accusers of its
// death, the member itself, peers that the local evidence names, and the member's observers
// (PROTOCOL.md, "Evidence").
std::vector<Row> EvidenceExchange::sources(std::string_view subject) const {
    std::vector<Row> found;
    const Row row = core_.table.find(subject);
    const auto add = [&](Row source) {
        // To explain a member's failure, this member queries live peers, and also the failed member
        // itself even if it is recorded as dead, because the death may be false.
        const bool can_answer = source != kNoRow && (source == row || core_.table.is_live(source));
        if (can_answer && source != core_.self && found.size() < kEvidenceAskedMax &&
            !is_among(found, source)) {
            found.push_back(source);
        }
    };
    for (const std::uint64_t key : core_.table.accusers(row)) {
        add(core_.table.find_key(key));
    }
    add(row);
    for (const Row named : named_in_own_evidence(subject)) {
        add(named);
    }
    if (row != kNoRow) {
        std::vector<Row> observers;
        find_observers(core_.table, row, static_cast<int>(core_.timing.ring_count), observers);
        for (const Row observer : observers) {
            add(observer);
        }
    }
    return found;
}

std::vector<Row> EvidenceExchange::named_in_own_evidence(std::string_view subject) const {
    std::vector<Row> named;
    const std::vector<EvidenceEntry> evidence = core_.recorder.about(subject);
    for (auto entry = evidence.rbegin(); entry != evidence.rend(); ++entry) {
        const Row row = names_a_source(entry->kind) && !entry->other.empty()
                            ? core_.table.find(entry->other)
                            : kNoRow;
        if (row != kNoRow && core_.table.is_live(row) && row != core_.self &&
            named.size() < kNamedAskedMax && !is_among(named, row)) {
            named.push_back(row);
        }
    }
    return named;
}

void EvidenceExchange::on_evidence(const Evidence& evidence, Row sender) {
    if (sender == kNoRow) {
        return;
    }
    EvidenceReply reply;
    reply.cookie = evidence.cookie;
    reply.source = core_.name_of(sender);
    reply.required = {reported_time(evidence.silence_ms), reported_time(evidence.gained_ms),
                      reported_time(evidence.pause_ms)};
    EvidenceItem item;
    for (ListCursor<EvidenceItem> cursor(evidence.items); cursor.next(item);) {
        if (item.kind >= kEvidenceKindCount) {
            continue;  // From a later version, so its meaning is unknown.
        }
        EvidenceEntry entry;
        entry.at = core_.now - std::chrono::milliseconds(item.ago_ms);
        entry.kind = static_cast<EvidenceKind>(item.kind);
        entry.other = item.other;
        entry.age = std::chrono::milliseconds(item.age_ms);
        entry.phi = phi_of(item.phi_milli);
        reply.entries.push_back(std::move(entry));
    }
    core_.outbox.output().evidence_replies.push_back(std::move(reply));
}

void EvidenceExchange::on_evidence_request(const EvidenceRequest& request,
                                           const RequiredSilence& required,
                                           ReplyToken token,
                                           Row sender) {
    if (sender == kNoRow || !is_request(token)) {
        return;
    }
    if (!take_answer_quota()) {
        ++core_.counters.evidence_dropped;
        return;
    }
    ++core_.counters.evidence_answered;
    const std::vector<EvidenceEntry> entries =
        core_.recorder.newest_about(request.subject, kEvidenceCountMax);
    std::vector<std::uint8_t> encoded;
    Encoder items(encoded);
    for (const EvidenceEntry& entry : entries) {
        items.entry(EvidenceItem{static_cast<std::uint32_t>(entry.kind), entry.other,
                                 to_wire_ms(core_.now - entry.at), to_wire_ms(entry.age),
                                 wire_phi(entry.phi)});
    }
    const auto count = static_cast<std::uint32_t>(entries.size());
    core_.outbox.reply(token, Evidence{request.cookie,
                                       {encoded, count},
                                       to_wire_ms(required.total),
                                       to_wire_ms(required.gained),
                                       to_wire_ms(required.pause)});
}

bool EvidenceExchange::take_answer_quota() {
    constexpr Duration kSecond = std::chrono::seconds(1);
    if (second_began_ == Instant::min() || core_.now - second_began_ >= kSecond) {
        second_began_ = core_.now;
        answered_ = 0;
    }
    if (answered_ >= kEvidenceAnsweredASecond) {
        return false;
    }
    ++answered_;
    return true;
}

}  // namespace memberd

#include "membership/client/handoff/write_order.hpp"

#include <algorithm>
#include <chrono>

namespace memberd::handoff {
namespace {

// A replica write's token includes a sequence number. This factor spreads the number over all bits,
// so that a replica refuses a slightly wrong token instead of reading another number from it.
constexpr std::uint32_t kSpread = 0x9e3779b1;
constexpr std::uint32_t kSpreadInverse = 0x0e8b2f51;
static_assert(kSpread * kSpreadInverse == 1);

constexpr std::uint32_t kSequenceCount = 0x10000;

// A key's write sequence number rises by at most 256 a second, after a burst of 1024. So it can't
// wrap far enough to look old while an earlier write is under way or remembered by a replica.
constexpr auto kSequenceInterval = std::chrono::nanoseconds(std::chrono::seconds(1)) / 256;
constexpr std::chrono::seconds kSequenceBurst{4};
static_assert((2 * kWriteMemory + kSequenceBurst) / kSequenceInterval + 3 < kSequenceCount / 2);

// Serial number arithmetic, RFC 1982.
bool is_before(std::uint16_t sequence, std::uint16_t other) {
    return static_cast<std::uint16_t>(sequence - other) >= kSequenceCount / 2;
}

}  // namespace

std::optional<std::uint16_t> sequence_in(std::uint32_t token, std::uint32_t fingerprint) {
    const std::uint32_t sequence = (token ^ fingerprint) * kSpreadInverse;
    return sequence < kSequenceCount ? std::optional(static_cast<std::uint16_t>(sequence))
                                     : std::nullopt;
}

std::uint32_t WriteOrder::next_token(Time now, std::uint64_t key_hash, std::uint32_t fingerprint) {
    forget_old_writes(now);
    Latest& latest = sent_[key_hash];
    if (latest.at <= now + kSequenceBurst) {
        latest.at = std::max(latest.at, now) + kSequenceInterval;
        ++latest.sequence;
    }
    while (latest.sequence == 0 || latest.sequence * kSpread == fingerprint) {
        ++latest.sequence;
    }
    return fingerprint ^ (latest.sequence * kSpread);
}

WriteOrder::Verdict WriteOrder::begin_write(Time now,
                                            std::uint64_t key_hash,
                                            std::uint32_t fingerprint,
                                            std::uint32_t token) {
    forget_old_writes(now);
    Latest& latest = accepted_[key_hash];
    const std::uint16_t sequence = sequence_in(token, fingerprint).value_or(0);
    if (sequence != 0) {
        const bool is_comparable =
            latest.fingerprint == fingerprint && now < latest.at + kWriteMemory;
        if (is_comparable && is_before(sequence, latest.sequence)) {
            return Verdict::Overtaken;
        }
        if (latest.open_count > 0 && sequence != latest.sequence) {
            return Verdict::Wait;
        }
        latest = {now, sequence, fingerprint, latest.open_count};
    }
    ++latest.open_count;
    return Verdict::Apply;
}

void WriteOrder::end_write(std::uint64_t key_hash) {
    --accepted_.at(key_hash).open_count;
}

// The owner remembers a key's write sequence number for longer than the replicas do. Afterwards it
// counts from 1 again, which a replica that still remembered a higher number would refuse.
void WriteOrder::forget_old_writes(Time now) {
    if (now < next_sweep_) {
        return;
    }
    next_sweep_ = now + kWriteMemory;
    std::erase_if(sent_, [&](const auto& key) { return now > key.second.at + 2 * kWriteMemory; });
    std::erase_if(accepted_, [&](const auto& key) {
        return key.second.open_count == 0 && now > key.second.at + kWriteMemory;
    });
}

}  // namespace memberd::handoff

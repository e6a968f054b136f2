#include "gossip/core/core.hpp"

#include <algorithm>
#include <utility>

#include "detector/base/check.hpp"

namespace memberd {

Core::Core(EngineConfig engine_config,
           const Metadata& self_metadata,
           std::uint64_t generation,
           MetadataPool& metadata_pool,
           std::uint64_t seed,
           Instant start)
    : config(std::move(engine_config)),
      timing(config.timing),
      version(self_metadata.version),
      now(start),
      timeouts(timeouts_under(timing, {})),
      random(seed),
      pool(metadata_pool),
      table(pool),
      holds(table, self, timing.membership, now),
      queue(table),
      neighbours(table, self, static_cast<int>(timing.ring_count)),
      open_pings(static_cast<std::uint32_t>(random.next())),
      recorder(config.flight_recorder_entries),
      outbox(config.cluster, table, self, counters),
      view(table, holds, pool, outbox, now) {
    MEMBERD_CHECK(is_valid(self_metadata), "this member's own metadata breaks a limit");
    MEMBERD_CHECK(generation >= 1 && generation <= kGenerationMax, "generation out of range");
    const Claim claim{self_metadata.instance, generation, 0, MemberState::Alive};
    table.insert(pool.acquire(self_metadata), claim, start, true);  // The first row is `self`.
}

Update Core::update_of(Row row, bool with_metadata) const {
    const Record& record = table[row];
    Update update;
    update.name = name_of(row);
    update.claim = table.claim(row);
    if (!record.is_unconfirmed && (with_metadata || record.state == MemberState::Alive)) {
        update.metadata = table.metadata(row).encoded;
    }
    if (is_gone(record.state)) {
        add_history(update, record.since, table.accusers(row));
    } else if (table.metadata(row).restarting) {
        add_history(update, restart_time(row), {});
    }
    return update;
}

void Core::add_history(Update& update,
                       Instant since,
                       std::span<const std::uint64_t> accusers) const {
    const auto age = std::chrono::duration_cast<std::chrono::seconds>(now - since).count();
    update.age_s = static_cast<std::uint32_t>(std::clamp<std::int64_t>(age, 0, 0xffffffff));
    for (const std::uint64_t key : accusers) {
        if (const Row known = table.find_key(key); known != kNoRow) {
            update.accusers[update.accuser_count++] = name_of(known);
        }
    }
}

void Core::note_evidence(EvidenceKind kind, Row subject, Row other, Duration age, double phi) {
    if (recorder.is_on()) {
        const std::string_view other_name = other == kNoRow ? std::string_view() : name_of(other);
        recorder.record(
            {now, kind, std::string(name_of(subject)), std::string(other_name), age, phi});
    }
}

void Core::pick_live(std::size_t count, std::span<const Row> excluded, std::vector<Row>& picked) {
    picked.clear();
    const std::uint32_t rows = table.row_count();
    const auto is_candidate = [&](Row row) {
        return row != self && table.is_in_rings(row) && !is_among(excluded, row) &&
               !is_among(picked, row);
    };
    // To pick random live members, first draw table rows at random, which is fast if most members
    // are alive. If that yields too few, scan the whole table from a random row.
    for (std::size_t draw = 0; draw < count * 4 && picked.size() < count; ++draw) {
        const auto row = static_cast<Row>(random.below(rows));
        if (is_candidate(row)) {
            picked.push_back(row);
        }
    }
    const auto start = static_cast<Row>(random.below(rows));
    for (Row i = 0; i < rows && picked.size() < count; ++i) {
        const Row row = (start + i) % rows;
        if (is_candidate(row)) {
            picked.push_back(row);
        }
    }
}

}  // namespace memberd

#include "gossip/restart_table.hpp"

#include <algorithm>
#include <optional>
#include <string_view>

#include "gossip/claims/accusers.hpp"
#include "gossip/wire/codec.hpp"
#include "gossip/wire/elements.hpp"

namespace memberd {
namespace {

constexpr std::uint64_t kRestartTableFormat = 1;
// A table from before 0.11.0 doesn't say how long each peer has been shown as live, so the new run
// assumes this time. That hides no death: the table has those that peers must still hear of.
constexpr Duration kListingOfOlderTable = std::chrono::hours(1);

struct SavedRecord {
    Update update;
    bool is_listed = false;
    std::optional<Duration> grace_left;  // see RestartGrace::left()
    Duration listing = kListingOfOlderTable;
    bool is_unconfirmed = false;
};

struct SavedRemoval {
    std::uint64_t key = 0;
    RemovedMembers::Entry entry;
};

// Points into the encoded table.
struct SavedTable {
    std::string_view cluster;
    Update own;
    std::vector<SavedRecord> records;
    std::vector<SavedRemoval> removals;
    EncodedList<Update> untold_deaths;
    OwnClaim::DeathNumbers returned_from;
    std::vector<Update> holds;
    OwnAbsence::Saved absence;
};

// True if peers may have missed this member's announcement of its restart. They may then take its
// keys, and the ack of one peer that has missed the death would still confirm the next run. False
// while any peer is restarting too: that peer can't acknowledge, and will presume a restart of this
// member.
bool is_announcement_unheard(EngineImpl& engine) {
    const Core& core = engine.core;
    for (Row row = 0; row < core.table.row_count(); ++row) {
        if (row != core.self && core.table[row].used && core.table.is_live(row) &&
            engine.detection.grace().left(row) > Duration::zero()) {
            return false;
        }
    }
    return core.table.live() > 1 && !engine.leaving.is_acknowledged();
}

// Saves the records of all peers, except those from which this member is cut off (`is_missing`).
// Their records say "alive", but programs have seen them as dead.
void write_records(EngineImpl& engine, std::vector<std::uint8_t>& bytes) {
    const Core& core = engine.core;
    wire::Writer writer(bytes);
    writer.array(core.table.size() - core.table.missing() - 1);
    for (Row row = 0; row < core.table.row_count(); ++row) {
        if (!core.table[row].used || core.table[row].is_missing || row == core.self) {
            continue;
        }
        const bool is_unconfirmed = core.table[row].is_unconfirmed;
        writer.array(is_unconfirmed ? 5 : 4);
        Update update = core.update_of(row, true);
        update.metadata = core.table.metadata(row).encoded;  // also of an unconfirmed death
        const ServiceList* const services = core.table.services(row);
        if (core.table.is_live(row) && services != nullptr && services->version() != 0) {
            Encoder(bytes).update(update, *services);
        } else {
            Encoder(bytes).update(update);
        }
        writer.boolean(core.table[row].is_listed);
        const std::optional<Duration> left = engine.detection.grace().left(row);
        left ? writer.unsigned_integer(to_wire_ms(*left)) : writer.nil();
        writer.unsigned_integer(engine.absence.listed_ms(core.name_of(row)));
        if (is_unconfirmed) {
            writer.boolean(true);
        }
    }
}

SavedRecord read_saved_record(wire::Reader& reader) {
    SavedRecord record;
    std::uint32_t appended = wire::read_head(reader, 3);
    wire::read_element(reader, record.update);
    record.is_listed = reader.boolean();
    if (!reader.nil()) {
        record.grace_left = std::chrono::milliseconds(wire::read_u32(reader));
    }
    if (appended > 0) {
        --appended;
        record.listing = std::chrono::milliseconds(wire::read_u32(reader));
    }
    if (appended > 0) {
        --appended;
        record.is_unconfirmed = reader.boolean();
    }
    wire::skip_appended(reader, appended);
    const MemberState state = record.update.claim.state;
    if (record.update.metadata.empty() || state == MemberState::Suspect ||
        (!record.is_listed && state == MemberState::Alive)) {
        reader.fail();
    }
    return record;
}

void write_removals(EngineImpl& engine, wire::Writer& writer) {
    writer.array(engine.claims.removed().all().size());
    for (const auto& [key, entry] : engine.claims.removed().all()) {
        writer.array(5);
        writer.unsigned_integer(key);
        writer.unsigned_integer(entry.claim.instance);
        writer.unsigned_integer(entry.claim.generation);
        writer.unsigned_integer(entry.claim.incarnation);
        writer.unsigned_integer(to_wire_ms(engine.core.now - entry.since));
    }
}

SavedRemoval read_saved_removal(wire::Reader& reader, Instant saved_at) {
    SavedRemoval removal;
    const std::uint32_t appended = wire::read_head(reader, 5);
    removal.key = wire::read_u64(reader);
    removal.entry.claim = {wire::read_instance(reader), wire::read_generation(reader),
                           wire::read_incarnation(reader), MemberState::Left};
    removal.entry.since = saved_at - std::chrono::milliseconds(wire::read_u32(reader));
    wire::skip_appended(reader, appended);
    return removal;
}

Result<SavedTable> decode_restart_table(Bytes bytes, Instant saved_at) {
    wire::Reader reader(bytes);
    SavedTable table;
    std::uint32_t appended = wire::read_head(reader, 9);
    if (wire::read_u64(reader) != kRestartTableFormat && reader.ok()) {
        return Error{ErrorCode::Unsupported, "it has another format"};
    }
    table.cluster = reader.text(kClusterBytesMax);
    wire::read_element(reader, table.own);
    for (std::uint32_t left = reader.array(kRecordCountMax - 1); left > 0 && reader.ok(); --left) {
        table.records.push_back(read_saved_record(reader));
    }
    for (std::uint32_t left = reader.array(kRemovedCountMax); left > 0 && reader.ok(); --left) {
        table.removals.push_back(read_saved_removal(reader, saved_at));
    }
    for (std::uint32_t left = reader.array(kRecordCountMax); left > 0 && reader.ok(); --left) {
        if (wire::read_element(reader, table.holds.emplace_back()) &&
            table.holds.back().holds.empty()) {
            reader.fail();
        }
    }
    table.untold_deaths = wire::read_elements<Update>(reader, reader.array(kRecordCountMax));
    table.returned_from = {wire::read_u64(reader), wire::read_u32(reader)};
    if (appended >= 2) {  // A table of 0.9.0 lacks these.
        appended -= 2;
        for (std::uint32_t left = reader.array(kRecordCountMax); left > 0 && reader.ok(); --left) {
            table.absence.lost_majority.push_back(wire::read_u64(reader));
        }
        table.absence.is_return_due = reader.boolean();
        if (appended > 0) {  // A table of 0.10.0 lacks this.
            --appended;
            table.absence.unconfirmed_for = std::chrono::milliseconds(wire::read_u32(reader));
        }
    }
    wire::skip_appended(reader, appended);
    if (!reader.ok() || !reader.at_end() || table.own.metadata.empty()) {
        return Error{ErrorCode::BadInput, "it is damaged"};
    }
    return table;
}

// Why the table of the run `before` isn't for this run; null if it is. A machine that has got other
// encryption keys was moved to another cluster, even if that has the same name.
const char* mismatch_of(const Core& core, const Metadata& before, std::string_view cluster) {
    const Metadata own = core.pool.open(core.table[core.self].metadata);
    const bool accepts_key =
        own.key_id == before.key_id ||
        std::ranges::find(own.accepted_keys, before.key_id) != own.accepted_keys.end();
    return before.machine_boot != own.machine_boot          ? "it is from another boot"
           : before.name != own.name                        ? "it is from a member of another name"
           : cluster != core.config.cluster || !accepts_key ? "it is from another cluster"
                                                            : nullptr;
}

void inherit_record(EngineImpl& engine, const SavedRecord& record, Instant saved_at) {
    Core& core = engine.core;
    const Update& update = record.update;
    if (core.table.find_key(name_key(update.name)) != kNoRow) {
        return;
    }
    const Instant since = saved_at - std::chrono::seconds(update.age_s);
    const Row row = core.table.insert(
        core.pool.acquire(update.metadata), update.claim,
        is_gone(update.claim.state) ? since : saved_at - record.listing, record.is_listed);
    core.note_restart_time(row, since);
    if (record.is_listed) {
        core.view.note_change(ChangeKind::State, row, MemberState::Left, true);
    }
    if (is_gone(update.claim.state)) {
        core.table.set_accusers(row, keys_of_accusers(update));
    } else if (update.claim.state == MemberState::Alive) {
        engine.detection.grace().inherit(
            row, record.grace_left ? saved_at + *record.grace_left
                                   : core.now + core.timing.membership.restart_grace);
        if (update.services_version != 0) {
            engine.services.on_list(update);
            engine.services.on_event({MembershipEventKind::Arrived, row});
        }
    }
}

}  // namespace

std::vector<std::uint8_t> encode_restart_table(EngineImpl& engine) {
    const Core& core = engine.core;
    std::vector<std::uint8_t> bytes;
    wire::Writer writer(bytes);
    writer.array(12);
    writer.unsigned_integer(kRestartTableFormat);
    writer.text(core.config.cluster);
    Encoder(bytes).update(core.update_of(core.self, true));
    write_records(engine, bytes);
    write_removals(engine, writer);
    const std::vector<std::vector<std::uint8_t>> holds = engine.holds.saved();
    writer.array(holds.size());
    for (const std::vector<std::uint8_t>& update : holds) {
        writer.raw(update);
    }
    const std::vector<Update> deaths = engine.claims.outbid_deaths().untold();
    writer.array(deaths.size());
    for (const Update& death : deaths) {
        Encoder(bytes).update(death);
    }
    writer.unsigned_integer(engine.own_claim.returned_from().first);
    writer.unsigned_integer(engine.own_claim.returned_from().second);
    const OwnAbsence::Saved absence = engine.absence.saved();
    writer.array(absence.lost_majority.size());
    for (const std::uint64_t key : absence.lost_majority) {
        writer.unsigned_integer(key);
    }
    writer.boolean(absence.is_return_due || is_announcement_unheard(engine));
    writer.unsigned_integer(to_wire_ms(absence.unconfirmed_for));
    return bytes;
}

Status apply_restart_table(EngineImpl& engine, Bytes table, Duration away) {
    Core& core = engine.core;
    if (away < Duration::zero() || away > core.timing.membership.restart_grace) {
        return Error{ErrorCode::BadInput, "it is older than restart_grace"};
    }
    const Instant saved_at = core.now - away;
    const Result<SavedTable> saved = decode_restart_table(table, saved_at);
    if (!saved) {
        return saved.error();
    }
    const Metadata before = decode_metadata(saved->own.metadata).value_or(Metadata());
    if (const char* const mismatch = mismatch_of(core, before, saved->cluster)) {
        return Error{ErrorCode::Conflict, mismatch};
    }
    engine.own_claim.succeed(saved->own.claim.generation, saved->returned_from);
    std::vector<Row> unconfirmed;
    for (const SavedRecord& record : saved->records) {
        inherit_record(engine, record, saved_at);
        if (record.is_unconfirmed) {
            unconfirmed.push_back(core.table.find_key(name_key(record.update.name)));
        }
    }
    engine.unconfirmed.inherit(unconfirmed, saved_at - saved->absence.unconfirmed_for);
    for (const auto& [key, entry] : saved->removals) {
        engine.claims.removed().add(key, entry);
    }
    for (const Update& update : saved->holds) {
        engine.holds.restore(update, away);
    }
    Update death;
    for (ListCursor<Update> cursor(saved->untold_deaths); cursor.next(death);) {
        if (const Row row = core.table.find(death.name); row != kNoRow) {
            engine.claims.outbid_deaths().add(row, death.claim);
        }
    }
    engine.absence.inherit(saved->absence, saved_at);
    engine.claims.sweep();
    core.neighbours.invalidate();
    if (core.table.live() > 1) {
        core.queue.add(core.self, UpdateClass::Arrival);
        engine.joining.await_peer();
        engine.is_loading_table = before.restarting;
        if (!before.restarting) {
            // The last run announced no restart, because it may have been cut off. So this run
            // accuses no member until a peer answers, as after a pause.
            engine.detection.on_resume(Duration::zero());
        }
    }
    return {};
}

}  // namespace memberd

#include "cli/commands/store_admin/first_data.hpp"

#include <algorithm>
#include <map>
#include <string_view>
#include <utility>

#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"

namespace memberd::store {
namespace {

// The layout of etcd 3: see server/storage/schema and server/storage/mvcc/revision.go there. The
// history has an entry for each change of a key: its revision, and the message KeyValue.
constexpr const char* kHistoryBucket = "key";
constexpr const char* kMetaBucket = "meta";
// etcd begins at the revision of its last compaction, if the history has no later one.
constexpr const char* kCompactionKeys[] = {"scheduledCompactRev", "finishedCompactRev"};
constexpr std::size_t kRevisionBytes = 17;  // A deletion has one more.

// `index` orders the changes of one transaction.
std::string revision_key(std::uint64_t revision, std::uint64_t index) {
    std::string result(kRevisionBytes, '_');
    for (std::size_t i = 0; i < 8; ++i) {
        result[7 - i] = static_cast<char>(revision >> (8 * i));
        result[16 - i] = static_cast<char>(index >> (8 * i));
    }
    return result;
}

std::uint64_t revision_in(std::string_view key) {
    std::uint64_t result = 0;
    for (const char byte : key.substr(0, 8)) {
        result = result << 8U | static_cast<unsigned char>(byte);
    }
    return result;
}

// The protobuf message mvccpb.KeyValue, without the etcd lease, which no key of a service has.
struct KeyValue {
    std::string key;
    std::uint64_t created = 0;  // a revision
    std::uint64_t modified = 0;
    std::uint64_t version = 0;
    std::string value;
};

// Each tag is the field's number and its wire type.
constexpr char kKeyTag = 1 << 3 | 2;
constexpr char kCreatedTag = 2 << 3;
constexpr char kModifiedTag = 3 << 3;
constexpr char kVersionTag = 4 << 3;
constexpr char kValueTag = 5 << 3 | 2;

std::string varint_field(char tag, std::uint64_t number) {
    std::string result(1, tag);
    for (; number >= 0x80; number >>= 7U) {
        result += static_cast<char>(number | 0x80U);
    }
    return result + static_cast<char>(number);
}

// Removes the field from the front of `rest`. 0 if another field is there.
std::uint64_t take_varint_field(char tag, std::string_view& rest) {
    if (!rest.starts_with(tag)) {
        return 0;
    }
    rest.remove_prefix(1);
    std::uint64_t result = 0;
    bool has_more = true;
    for (unsigned shift = 0; has_more && shift < 64 && !rest.empty(); shift += 7) {
        const std::uint64_t byte = static_cast<unsigned char>(rest.front());
        rest.remove_prefix(1);
        result |= (byte & 0x7fU) << shift;
        has_more = byte >= 0x80;
    }
    return result;
}

std::string take_bytes_field(char tag, std::string_view& rest) {
    const std::uint64_t size = take_varint_field(tag, rest);
    std::string result(rest.substr(0, size));
    rest.remove_prefix(result.size());
    return result;
}

// etcd writes the fields in this order.
KeyValue parse_key_value(std::string_view rest) {
    KeyValue result;
    result.key = take_bytes_field(kKeyTag, rest);
    result.created = take_varint_field(kCreatedTag, rest);
    result.modified = take_varint_field(kModifiedTag, rest);
    result.version = take_varint_field(kVersionTag, rest);
    result.value = take_bytes_field(kValueTag, rest);
    return result;
}

std::string to_message(const KeyValue& entry) {
    return varint_field(kKeyTag, entry.key.size()) + entry.key +
           varint_field(kCreatedTag, entry.created) + varint_field(kModifiedTag, entry.modified) +
           varint_field(kVersionTag, entry.version) + varint_field(kValueTag, entry.value.size()) +
           entry.value;
}

using KeyValues = std::map<std::string, KeyValue>;  // by key, without the prefix of its service

// The present keys of each service and lock.
Result<std::map<std::string, KeyValues>> read_lease_keys(const BoltFile& file) {
    constexpr std::string_view kPrefix = failover::kEtcdPrefix;
    std::map<std::string, KeyValues> result;
    const auto apply = [&](const std::string& revision, const std::string& message) {
        const KeyValue entry = parse_key_value(message);
        const std::size_t slash = entry.key.find('/', kPrefix.size());
        if (!entry.key.starts_with(kPrefix) || slash == std::string::npos) {
            return;
        }
        KeyValues& keys = result[entry.key.substr(kPrefix.size(), slash - kPrefix.size())];
        if (revision.size() > kRevisionBytes) {
            keys.erase(entry.key.substr(slash + 1));
        } else {
            keys[entry.key.substr(slash + 1)] = entry;
        }
    };
    if (Status read = file.for_each(kHistoryBucket, apply); !read) {
        return read.error();
    }
    return result;
}

failover::Entries entries_of(const KeyValues& keys) {
    failover::Entries result;
    for (const auto& [key, entry] : keys) {
        result[key] = {entry.value, entry.modified};
    }
    return result;
}

// An outdated in-sync set stays behind: at the revision of its record, it would count again.
failover::Transaction copy_of_service(const failover::Entries& entries) {
    failover::Transaction result;
    for (const auto& [key, entry] : entries) {
        if (!key.starts_with(failover::keys::kInSyncPrefix)) {
            result.writes[key] = entry.value;
        }
        if (failover::is_lease_key(key)) {
            failover::keep_in_sync_set(entries, key, result);
        }
    }
    return result;
}

void add_switch_off(const failover::Entries& entries, failover::Transaction& to) {
    to.writes[failover::keys::kOff] = "by store restore";
    for (const auto& [key, entry] : entries) {
        if (failover::is_lease_key(key)) {
            failover::mark_as_restored(entries, key, to);
        }
    }
    // An operator's choice from before the backup is as outdated as the rest.
    failover::MoveRequest move =
        failover::parse_move(failover::value_in(entries, failover::keys::kMove));
    if (std::exchange(move.is_forced, false)) {
        to.writes[failover::keys::kMove] = failover::to_text(move);
    }
}

// By service.
std::map<std::string, failover::Transaction> changes_of_services(
    const std::map<std::string, KeyValues>& restored, const Result<BoltFile>& old) {
    std::map<std::string, failover::Transaction> result;
    for (const auto& [name, keys] : restored) {
        if (keys.contains(failover::keys::kService)) {
            add_switch_off(entries_of(keys), result[name]);
        }
    }
    const auto own = old ? read_lease_keys(*old) : old.error();
    if (!own) {
        return result;
    }
    for (const auto& [name, keys] : *own) {
        if (keys.contains(failover::keys::kService) && !result.contains(name)) {
            const failover::Entries entries = entries_of(keys);
            result[name] = copy_of_service(entries);
            add_switch_off(entries, result[name]);
        }
    }
    return result;
}

}  // namespace

Status write_empty_backup(BoltFile& file) {
    Status written = file.put(kHistoryBucket, {});
    return written ? file.put(kMetaBucket, {}) : written;
}

Result<std::uint64_t> newest_revision(const BoltFile& file) {
    std::uint64_t result = 0;
    Status read = file.for_each(kHistoryBucket, [&](const std::string& key, const std::string&) {
        result = std::max(result, revision_in(key));
    });
    const auto note_compaction = [&](const std::string& key, const std::string& value) {
        if (std::ranges::contains(kCompactionKeys, key)) {
            result = std::max(result, revision_in(value));
        }
    };
    read = read ? file.for_each(kMetaBucket, note_compaction) : read;
    return read ? Result<std::uint64_t>(result) : read.error();
}

Result<FirstData> prepare_first_data(BoltFile& file,
                                     std::uint64_t revision_min,
                                     const Result<BoltFile>& old) {
    const Result<std::uint64_t> newest = newest_revision(file);
    auto leases = newest ? read_lease_keys(file) : newest.error();
    if (!leases) {
        return leases.error();
    }
    const Result<std::uint64_t> own = old ? newest_revision(*old) : old.error();
    FirstData result{std::max({revision_min, *newest + 1, own ? *own + 1 : 0}), {}};
    std::map<std::string, std::string> history;
    for (const auto& [name, change] : changes_of_services(*leases, old)) {
        result.services.push_back(name);
        const std::string prefix = failover::kEtcdPrefix + name + '/';
        for (const auto& [key, value] : change.writes) {
            const KeyValue& last = (*leases)[name][key];
            const std::string revision = revision_key(result.revision, history.size());
            history[revision] =
                to_message({prefix + key, last.created == 0 ? result.revision : last.created,
                            result.revision, last.version + 1, value});
        }
    }
    // The compaction also tells the watchers of other programs to read their keys again.
    std::map<std::string, std::string> compaction;
    for (const char* const key : kCompactionKeys) {
        compaction[key] = revision_key(result.revision, 0);
    }
    Status written = file.put(kHistoryBucket, history);
    written = written ? file.put(kMetaBucket, compaction) : written;
    return written ? Result<FirstData>(std::move(result)) : written.error();
}

}  // namespace memberd::store

#include "gossip/wire/service.hpp"

#include <algorithm>
#include <limits>
#include <string>
#include <string_view>
#include <utility>

#include <xxhash.h>

#include "detector/base/number.hpp"
#include "gossip/wire/elements.hpp"

namespace memberd {
namespace {

using Tags = std::vector<std::pair<std::string, std::string>>;

constexpr std::uint32_t kInstanceElements = 9;
// A service instance's extended data (details) has at least this many fields. All later fields are
// optional.
constexpr std::uint32_t kDetailsElementsMin = 3;
constexpr std::uint32_t kDetailsWithRequests = 4;
constexpr std::uint32_t kDetailsWithFurther = 5;
constexpr std::uint32_t kDetailsWithKeys = 6;
constexpr std::uint32_t kFurtherElements = 11;
constexpr std::uint32_t kFurtherWithKeys = 12;
constexpr std::uint32_t kKeyReportElements = 5;
// The size limit for a HoldReport's instances, which have ended but keep their keys. Together with
// the longest member metadata, they still fit into one sync message.
constexpr std::size_t kHeldBytesMax = 30'000;
constexpr std::size_t kHostBytesMax = 45;  // the longest IPv6 address
// This tag holds a hash (8 hex digits) of a service instance's extended fields, the details.
// A service-news omits long details, and the hash tells its receiver whether it has them already.
constexpr std::string_view kDetailsTag = "memberd.details";
constexpr std::size_t kHashDigits = 8;
// Whether an instance fits must not depend on the number of its change: the member assigns that
// number later, and raises it whenever it announces the instance again.
constexpr std::uint64_t kLongestChange = std::numeric_limits<std::uint64_t>::max();

void write_tags(wire::Writer& writer, const Tags& tags) {
    writer.array(2 * tags.size());
    for (const auto& [key, value] : tags) {
        writer.text(key);
        writer.text(value);
    }
}

void write_common(wire::Writer& writer, const ServiceInstance& instance, const Tags& tags) {
    writer.text(instance.service);
    writer.unsigned_integer(instance.number);
    writer.unsigned_integer(instance.port);
    writer.unsigned_integer(instance.weight_milli);
    writer.unsigned_integer(static_cast<std::uint8_t>(instance.state));
    writer.unsigned_integer(instance.hold_ms);
    writer.text(instance.reason);
    write_tags(writer, tags);
}

void write_instance(std::uint64_t change,
                    const ServiceInstance& instance,
                    const Tags& tags,
                    std::vector<std::uint8_t>& buffer) {
    wire::Writer writer(buffer);
    writer.array(kInstanceElements);
    writer.unsigned_integer(change);
    write_common(writer, instance, tags);
}

void write_keys(wire::Writer& writer, const KeyReport& keys) {
    writer.array(kKeyReportElements + (keys.limit_ms != 0 ? 1 : 0));
    for (const std::uint32_t number : {keys.run, keys.ring, keys.step, keys.agreed, keys.support}) {
        writer.unsigned_integer(number);
    }
    if (keys.limit_ms != 0) {
        writer.unsigned_integer(keys.limit_ms);
    }
}

void write_further(wire::Writer& writer, const ServiceInstance& instance) {
    const bool has_keys = instance.keys.run != 0;
    writer.array(has_keys ? kFurtherWithKeys : kFurtherElements);
    write_common(writer, instance, instance.tags);
    writer.text(instance.host);
    writer.text(instance.problem);
    writer.unsigned_integer(instance.requests_milli);
    if (has_keys) {
        write_keys(writer, instance.keys);
    }
}

std::size_t encoded_bytes(const ServiceInstance& instance, const Tags& tags) {
    std::vector<std::uint8_t> bytes;
    write_instance(kLongestChange, instance, tags, bytes);
    return bytes.size();
}

std::uint32_t hash_of(const std::vector<std::uint8_t>& details) {
    const auto hash = static_cast<std::uint32_t>(XXH3_64bits(details.data(), details.size()));
    return std::max<std::uint32_t>(hash, 1);
}

// The tags in the array of a service instance that has details: as many as fit its size limit,
// plus one with the hash of the extended fields (details), which hold all tags.
Tags short_tags(const ServiceInstance& instance, std::uint32_t details) {
    Tags tags{{std::string(kDetailsTag), hex_text(details, kHashDigits)}};
    for (const auto& tag : instance.tags) {
        tags.push_back(tag);
        if (encoded_bytes(instance, tags) > kServiceInstanceBytesMax) {
            tags.pop_back();
        }
    }
    std::ranges::sort(tags);
    return tags;
}

std::size_t bytes_of(std::span<const NumberedInstance> entries) {
    std::size_t bytes = 0;
    for (const NumberedInstance& entry : entries) {
        bytes += entry_bytes(entry);
    }
    return bytes;
}

}  // namespace

NumberedInstance numbered(std::uint64_t change,
                          const ServiceInstance& instance,
                          std::vector<ServiceInstance> more) {
    NumberedInstance result{change, instance, {}, 0, std::move(more)};
    std::vector<std::uint8_t> bytes;
    write_instance(kLongestChange, instance, instance.tags, bytes);
    wire::Reader reader(bytes);
    NumberedInstance without_details;
    if (!result.more.empty() || !wire::read_instance(reader, &without_details) ||
        without_details.instance != instance) {
        wire::Writer writer(result.details);
        // Empty trailing fields are omitted, so that more details fit into a service-news.
        const bool has_keys = instance.keys.run != 0;
        const bool has_further = has_keys || !result.more.empty();
        const bool has_requests = has_further || instance.requests_milli != 0;
        writer.array(has_keys       ? kDetailsWithKeys
                     : has_further  ? kDetailsWithFurther
                     : has_requests ? kDetailsWithRequests
                                    : kDetailsElementsMin);
        writer.text(instance.host);
        writer.text(instance.problem);
        write_tags(writer, instance.tags);
        if (has_requests) {
            writer.unsigned_integer(instance.requests_milli);
        }
        if (has_further) {
            writer.array(result.more.size());
            for (const ServiceInstance& other : result.more) {
                write_further(writer, other);
            }
        }
        if (has_keys) {
            write_keys(writer, instance.keys);
        }
    }
    return result;
}

void encode_instance(const NumberedInstance& numbered, std::vector<std::uint8_t>& buffer) {
    const std::uint32_t details =
        numbered.details.empty() ? numbered.missing_details : hash_of(numbered.details);
    if (details == 0) {
        write_instance(numbered.number, numbered.instance, numbered.instance.tags, buffer);
        return;
    }
    const std::size_t start = buffer.size();
    const Tags tags = short_tags(numbered.instance, details);
    write_instance(numbered.number, numbered.instance, tags, buffer);
    // An entry that nests other instances needs the tag kDetailsTag, which can push it over the
    // size limit. The encoder then shortens the instance's `reason` to make room.
    if (const std::size_t size = buffer.size() - start; size > kServiceInstanceBytesMax) {
        ServiceInstance cut = numbered.instance;
        const std::size_t excess = std::min(size - kServiceInstanceBytesMax, cut.reason.size());
        cut.reason = wire::plain_text(cut.reason, cut.reason.size() - excess);
        buffer.resize(start);
        write_instance(numbered.number, cut, tags, buffer);
    }
}

void keep_details(const NumberedInstance& known, NumberedInstance& change) {
    if (change.missing_details != 0 && !known.details.empty() &&
        hash_of(known.details) == change.missing_details) {
        wire::Reader reader(known.details);
        wire::read_details(reader, &change);
    }
}

bool is_valid(const ServiceInstance& instance) {
    std::size_t tag_bytes = 0;
    for (const auto& [key, value] : instance.tags) {
        tag_bytes += key.size() + value.size();
        if (key == kDetailsTag) {
            return false;
        }
    }
    std::vector<std::uint8_t> bytes;
    const NumberedInstance whole = numbered(kLongestChange, instance);
    encode_instance(whole, bytes);
    NumberedInstance read;
    wire::Reader reader(bytes);
    wire::Reader details(whole.details);
    return tag_bytes <= kServiceTagBytesMax && wire::read_instance(reader, &read) &&
           read.instance.reason == instance.reason &&
           (whole.details.empty() || wire::read_details(details, nullptr));
}

std::size_t entry_bytes(const NumberedInstance& entry) {
    std::vector<std::uint8_t> encoded;
    encode_instance(entry, encoded);
    return encoded.size() + entry.details.size();
}

std::size_t further_bytes(const ServiceInstance& instance) {
    std::vector<std::uint8_t> bytes;
    wire::Writer writer(bytes);
    write_further(writer, instance);
    return bytes.size();
}

bool have_room(std::span<const ServiceInstance> instances) {
    std::vector<NumberedInstance> entries;
    std::size_t further = 0;
    std::size_t margin = 0;
    for (const ServiceInstance& instance : instances) {
        if (entries.size() < kServiceEntriesMax) {
            entries.push_back(numbered(0, instance));
        } else {
            // An instance beyond the service list's limit is nested in another entry. The size
            // estimate adds a margin, because an entry that nests instances sends its tags twice.
            const std::size_t one = further_bytes(instance);
            further += one;
            margin += one * one / kInlineDetailsBytesMax;
        }
    }
    // Each entry was measured with the change number 0, and a real number takes eight bytes more.
    // The estimate adds either those bytes or the margin for nesting, whichever is larger, because
    // adding both would refuse lists that fit.
    margin = std::max(margin, entries.size() * sizeof(std::uint64_t));
    return further + margin + bytes_of(entries) <= kMemberServicesBytesMax;
}

bool have_room(std::span<const NumberedInstance> entries) {
    std::size_t most = 0;  // An upper bound that needs no encoding, and usually suffices.
    for (const NumberedInstance& entry : entries) {
        most += kServiceInstanceBytesMax + entry.details.size();
    }
    return most <= kMemberServicesBytesMax || bytes_of(entries) <= kMemberServicesBytesMax;
}

NumberedInstance service_in(const ServiceNewsEntry& entry) {
    NumberedInstance instance;
    wire::Reader reader(entry.instance);
    wire::read_instance(reader, &instance);
    if (!entry.details.empty()) {
        wire::Reader details(entry.details);
        wire::read_details(details, &instance);
    }
    return instance;
}

std::vector<NumberedInstance> services_in(const Update& update) {
    std::vector<NumberedInstance> instances(update.services.count);
    wire::Reader reader(update.services.bytes);
    wire::Reader details(update.service_details);
    for (NumberedInstance& instance : instances) {
        wire::read_instance(reader, &instance);
        if (!update.service_details.empty() && !details.nil()) {
            wire::read_details(details, &instance);
        }
    }
    return instances;
}

std::vector<std::uint8_t> encode_holds(const HoldReport& report) {
    std::vector<std::uint8_t> instances;
    std::size_t count = 0;
    for (const HeldInstance& held : report.instances) {
        const std::size_t before = instances.size();
        wire::Writer writer(instances);
        writer.array(2);
        writer.unsigned_integer(held.age_ms);
        write_further(writer, held.instance);
        if (instances.size() > kHeldBytesMax || count == kServiceInstancesMax) {
            instances.resize(before);
            break;
        }
        ++count;
    }
    std::vector<std::uint8_t> bytes;
    wire::Writer writer(bytes);
    writer.array(1 + count);
    writer.unsigned_integer(report.version);
    writer.raw(instances);
    return bytes;
}

HoldReport holds_in(const Update& update) {
    HoldReport report;
    wire::Reader reader(update.holds);
    wire::read_holds(reader, &report);
    return report;
}

namespace wire {
namespace {

// The longest hold time that the decoder accepts. No agent registers a longer one, and the C++
// client library couldn't read a member that had one.
constexpr std::uint32_t kHoldMsMax = 4'000'000'000;

// Reads the fields that top-level and nested service instances share: service, number, port,
// weight, state, hold time and reason. If `instance` is null, it only validates them.
void read_common(Reader& reader, ServiceInstance* instance) {
    const std::string_view service = reader.text(kServiceBytesMax);
    const std::uint64_t number = read_u32(reader);
    const std::uint64_t port = reader.unsigned_integer(std::numeric_limits<std::uint16_t>::max());
    const std::uint64_t weight = reader.unsigned_integer(kWeightMilliMax);
    const std::uint64_t state =
        reader.unsigned_integer(static_cast<std::uint8_t>(ServiceState::Ended));
    const std::uint64_t hold = reader.unsigned_integer(kHoldMsMax);
    const std::string_view reason = reader.text(kServiceInstanceBytesMax);
    if (service.empty() || number == 0 || service.contains('/')) {
        reader.fail();
    }
    if (instance != nullptr && reader.ok()) {
        instance->service = service;
        instance->number = static_cast<std::uint32_t>(number);
        instance->port = static_cast<std::uint16_t>(port);
        instance->weight_milli = static_cast<std::uint32_t>(weight);
        instance->state = static_cast<ServiceState>(state);
        instance->hold_ms = static_cast<std::uint32_t>(hold);
        instance->reason = reason;
    }
}

void read_keys(Reader& reader, ServiceInstance* instance) {
    std::uint32_t appended = read_head(reader, kKeyReportElements);
    KeyReport keys;
    for (std::uint32_t* const number :
         {&keys.run, &keys.ring, &keys.step, &keys.agreed, &keys.support}) {
        *number = read_u32(reader);
    }
    if (appended > 0) {
        --appended;
        keys.limit_ms = read_u32(reader);
    }
    skip_appended(reader, appended);
    if (instance != nullptr && reader.ok()) {
        instance->keys = keys;
    }
}

// Reads a service instance that is nested in another one because its member's service list was
// full. Appends it to `more`; if `more` is null, it only validates the instance.
void read_further(Reader& reader, std::vector<ServiceInstance>* more) {
    ServiceInstance* const instance = more == nullptr ? nullptr : &more->emplace_back();
    std::uint32_t appended = read_head(reader, kFurtherElements);
    read_common(reader, instance);
    read_tags(reader, [instance](std::string_view key, std::string_view value) {
        if (instance != nullptr) {
            instance->tags.emplace_back(key, value);
        }
    });
    const std::string_view host = reader.text(kHostBytesMax);
    const std::string_view problem = reader.text(kServiceDetailsBytesMax);
    const std::uint64_t requests = reader.unsigned_integer(kWeightMilliMax);
    if (instance != nullptr && reader.ok()) {
        instance->host = host;
        instance->problem = problem;
        instance->requests_milli = static_cast<std::uint32_t>(requests);
    }
    if (appended > 0) {
        --appended;
        read_keys(reader, instance);
    }
    skip_appended(reader, appended);
}

}  // namespace

bool read_holds(Reader& reader, HoldReport* report) {
    const std::uint32_t elements = reader.array(1 + kServiceInstancesMax);
    const std::uint64_t version = read_u64(reader);
    const std::size_t start = reader.position();
    for (std::uint32_t i = 1; i < elements && reader.ok(); ++i) {
        const std::uint32_t appended = read_head(reader, 2);
        const std::uint32_t age_ms = read_u32(reader);
        std::vector<ServiceInstance> one;
        read_further(reader, report == nullptr ? nullptr : &one);
        skip_appended(reader, appended);
        if (report != nullptr) {
            one.front().state = ServiceState::Ended;
            report->instances.push_back({std::min(age_ms, one.front().hold_ms), one.front()});
        }
    }
    if (elements == 0 || reader.since(start).size() > kHeldBytesMax) {
        reader.fail();
    }
    if (report != nullptr) {
        report->version = version;
    }
    return reader.ok();
}

bool read_instance(Reader& reader, NumberedInstance* numbered) {
    const std::size_t start = reader.position();
    const std::uint32_t appended = read_head(reader, kInstanceElements);
    const std::uint64_t change = read_u64(reader);
    if (numbered != nullptr) {
        *numbered = {};
        numbered->number = change;
    }
    read_common(reader, numbered == nullptr ? nullptr : &numbered->instance);
    read_tags(reader, [numbered](std::string_view key, std::string_view value) {
        if (numbered == nullptr) {
            return;
        }
        if (key == kDetailsTag) {
            numbered->missing_details =
                leading_number<std::uint32_t>(value, 16).value_or(numbered->missing_details);
        } else {
            numbered->instance.tags.emplace_back(key, value);
        }
    });
    skip_appended(reader, appended);
    if (reader.since(start).size() > kServiceInstanceBytesMax) {
        reader.fail();
    }
    return reader.ok();
}

bool read_details(Reader& reader, NumberedInstance* numbered) {
    const std::size_t start = reader.position();
    const std::uint32_t elements = kDetailsElementsMin + read_head(reader, kDetailsElementsMin);
    const std::string_view host = reader.text(kHostBytesMax);
    const std::string_view problem = reader.text(kServiceDetailsBytesMax);
    if (numbered != nullptr && reader.ok()) {
        numbered->missing_details = 0;
        numbered->details.clear();
        numbered->more.clear();
        numbered->instance.host = host;
        numbered->instance.problem = problem;
        numbered->instance.tags.clear();
    }
    read_tags(reader, [numbered](std::string_view key, std::string_view value) {
        if (numbered != nullptr) {
            numbered->instance.tags.emplace_back(key, value);
        }
    });
    const bool has_requests = elements >= kDetailsWithRequests;
    const std::uint64_t requests = has_requests ? reader.unsigned_integer(kWeightMilliMax) : 0;
    if (numbered != nullptr && reader.ok()) {
        numbered->instance.requests_milli = static_cast<std::uint32_t>(requests);
    }
    const std::uint32_t further =
        elements >= kDetailsWithFurther ? reader.array(kServiceInstancesMax) : 0;
    for (std::uint32_t i = 0; i < further && reader.ok(); ++i) {
        read_further(reader, numbered == nullptr ? nullptr : &numbered->more);
    }
    if (numbered != nullptr) {
        numbered->instance.keys = {};
    }
    if (elements >= kDetailsWithKeys) {
        read_keys(reader, numbered == nullptr ? nullptr : &numbered->instance);
    }
    skip_appended(reader, elements - std::min(elements, kDetailsWithKeys));
    const Bytes whole = reader.since(start);
    if (whole.size() > kServiceDetailsBytesMax) {
        reader.fail();
    } else if (numbered != nullptr && reader.ok()) {
        numbered->details.assign(whole.begin(), whole.end());
    }
    return reader.ok();
}

}  // namespace wire
}  // namespace memberd

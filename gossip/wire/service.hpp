// The encoding of a service instance in messages (PROTOCOL.md, "Details of a service").
//
// Peers drop a message in which an instance has more than 200 bytes. So long and rare fields follow
// in a separate array, the details. The instance carries a tag with the hash of its details, so a
// receiver notices if they are missing.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "gossip/members/service_list.hpp"
#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"

namespace memberd {

// Builds an entry of this member's service list. The instances `more` travel in its details.
NumberedInstance numbered(std::uint64_t change,
                          const ServiceInstance& instance,
                          std::vector<ServiceInstance> more = {});

// Encodes all but the details.
void encode_instance(const NumberedInstance& instance, std::vector<std::uint8_t>& buffer);

// If `change` arrived without details, and their hash matches those of `known`, copies them from
// there.
void keep_details(const NumberedInstance& known, NumberedInstance& change);

// True if the instance is within the limits of PROTOCOL.md.
bool is_valid(const ServiceInstance& instance);

// True if these instances together are within the size limits for one member.
bool have_room(std::span<const ServiceInstance> instances);
// True if these entries of a service list are within the size limit for one member.
bool have_room(std::span<const NumberedInstance> entries);
// The bytes that an entry and its details count towards these limits.
std::size_t entry_bytes(const NumberedInstance& entry);
// The bytes that an instance takes when it is nested in the details of another one.
std::size_t further_bytes(const ServiceInstance& instance);

// Decodes the service instances of a message that decode() has validated.
NumberedInstance service_in(const ServiceNewsEntry& entry);
std::vector<NumberedInstance> services_in(const Update& update);

// An instance that has ended, but retains its keys until `age_ms` reaches its hold time.
struct HeldInstance {
    std::uint32_t age_ms = 0;
    ServiceInstance instance;
};

// All held instances of one member (PROTOCOL.md, "Held instances").
struct HoldReport {
    std::uint64_t version = 0;  // of the service list from which they come
    std::vector<HeldInstance> instances;
};

// Omits the instances that exceed the limits for one member.
std::vector<std::uint8_t> encode_holds(const HoldReport& report);
// Requires an update with holds that decode() has validated.
HoldReport holds_in(const Update& update);

namespace wire {

// Reads and checks one instance. Puts it into `instance` unless that is null, and allocates only
// then. Returns false, and fails the reader, if it is invalid.
bool read_instance(Reader& reader, NumberedInstance* instance);
// As read_instance(), for an instance's details, which it adds to `instance`.
bool read_details(Reader& reader, NumberedInstance* instance);
// As read_instance(), for the holds of a member.
bool read_holds(Reader& reader, HoldReport* report);

}  // namespace wire
}  // namespace memberd

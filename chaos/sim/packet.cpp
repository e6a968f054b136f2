#include "chaos/sim/packet.hpp"

#include <cmath>

#include "detector/base/check.hpp"

namespace memberd::sim {
namespace {

constexpr std::uint16_t kPort = 7747;

}  // namespace

Endpoint endpoint_of(AddressId address) {
    MEMBERD_CHECK(address < kAddressCountMax, "10.0.0.0/8 has no more addresses");
    const std::uint32_t number = address + 1;  // 10.0.0.0 is not a usable address
    Endpoint endpoint;
    endpoint.ip[10] = 0xff;
    endpoint.ip[11] = 0xff;
    endpoint.ip[12] = 10;
    endpoint.ip[13] = static_cast<std::uint8_t>(number >> 16U);
    endpoint.ip[14] = static_cast<std::uint8_t>(number >> 8U);
    endpoint.ip[15] = static_cast<std::uint8_t>(number);
    endpoint.port = kPort;
    return endpoint;
}

std::optional<AddressId> address_of(const Endpoint& endpoint) {
    const std::uint32_t number = static_cast<std::uint32_t>(endpoint.ip[13]) << 16U |
                                 static_cast<std::uint32_t>(endpoint.ip[14]) << 8U |
                                 static_cast<std::uint32_t>(endpoint.ip[15]);
    const bool is_ours = endpoint.ip[12] == 10 && endpoint.port == kPort && number != 0;
    return is_ours && number <= kAddressCountMax ? std::optional(number - 1) : std::nullopt;
}

PacketId PacketPool::make(Bytes bytes) {
    PacketId id = 0;
    if (free_.empty()) {
        id = static_cast<PacketId>(packets_.size());
        packets_.emplace_back();
    } else {
        id = free_.back();
        free_.pop_back();
    }
    std::vector<std::uint8_t> buffer = std::move(packets_[id].bytes);
    buffer.assign_range(bytes);
    packets_[id] = Packet{};
    packets_[id].bytes = std::move(buffer);
    return id;
}

void PacketQueue::push(PacketPool& pool, PacketId id) {
    pool[id].next = kNone;
    (count == 0 ? head : pool[tail].next) = id;
    tail = id;
    ++count;
}

PacketId PacketQueue::pop(PacketPool& pool) {
    MEMBERD_CHECK(count > 0, "the queue is empty");
    const PacketId id = head;
    head = pool[id].next;
    --count;
    return id;
}

Duration PacketRandom::exponential(Duration mean) {
    return Duration(
        static_cast<Duration::rep>(static_cast<double>(mean.count()) * -std::log(1.0 - unit())));
}

}  // namespace memberd::sim

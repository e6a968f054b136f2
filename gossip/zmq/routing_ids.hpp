// The ids by which the two ROUTER sockets of the transport tell their connections apart.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>

#include "gossip/wire/transport.hpp"

namespace memberd {

// The id of a connection that `out` has opened: 'c' and its number. (An id must not begin with 0.)
inline constexpr std::size_t kOutIdBytes = 1 + sizeof(std::uint64_t);

inline std::array<std::uint8_t, kOutIdBytes> out_id(std::uint64_t number) {
    std::array<std::uint8_t, kOutIdBytes> id{'c'};
    std::memcpy(id.data() + 1, &number, sizeof number);
    return id;
}

// libzmq gives each incoming connection an id of 0 and a 32-bit number. Its reply token is that
// number with one more bit set, so that a token is never 0.
inline constexpr std::size_t kInIdBytes = 1 + sizeof(std::uint32_t);
inline constexpr ReplyToken kTokenTag = ReplyToken{1} << 32U;

inline std::optional<ReplyToken> token_of(Bytes id) {
    if (id.size() != kInIdBytes || id[0] != 0) {
        return std::nullopt;
    }
    std::uint32_t number = 0;
    std::memcpy(&number, id.data() + 1, sizeof number);
    return kTokenTag | number;
}

inline std::optional<std::array<std::uint8_t, kInIdBytes>> in_id(ReplyToken token) {
    if (token >> 32U != kTokenTag >> 32U) {
        return std::nullopt;
    }
    const auto number = static_cast<std::uint32_t>(token);
    std::array<std::uint8_t, kInIdBytes> id{};
    std::memcpy(id.data() + 1, &number, sizeof number);
    return id;
}

}  // namespace memberd

// Checks that bytes are one MessagePack value within the limits of the local API, before anything
// is built from them.
//
// It accepts every encoding of a number or a length, because client libraries in other languages
// choose their own. (The gossip protocol's decoder accepts only the shortest one.) Part of the
// client package.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace memberd::local {

inline constexpr std::size_t kMessageBytesMax = std::size_t{256} * 1024;
inline constexpr int kDepthMax = 16;
inline constexpr std::uint32_t kMapEntriesMax = 256;

using MessageView = std::span<const std::uint8_t>;

// True if the bytes are exactly one value within the limits of LOCAL_API.md section 1: size,
// nesting depth, entries of a map, allowed types, string keys, valid UTF-8. O(bytes), without
// allocation or recursion.
[[nodiscard]] bool is_acceptable(MessageView bytes);

// Strict UTF-8 (RFC 3629): shortest forms, no surrogates, nothing above U+10FFFF.
[[nodiscard]] bool is_utf8(MessageView text);

}  // namespace memberd::local

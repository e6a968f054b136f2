// Validates UTF-8, for the wire protocol and the local API. Part of the client package.
//
// A library for these few lines would be a further package for each user of the client library.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace memberd {

// The bytes of the first character, or 0 if they are malformed (Unicode standard, table 3-7): an
// overlong form, a surrogate, or a value above U+10FFFF. Requires that the text isn't empty.
constexpr std::size_t utf8_length(std::string_view text) {
    const auto lead = static_cast<std::uint8_t>(text.front());
    if (lead < 0x80) {
        return 1;
    }
    const std::size_t length = lead >= 0xf0 ? 4 : lead >= 0xe0 ? 3 : 2;
    if (lead < 0xc2 || lead > 0xf4 || text.size() < length) {
        return 0;
    }
    for (std::size_t i = 1; i < length; ++i) {
        if ((static_cast<std::uint8_t>(text[i]) & 0xc0U) != 0x80) {
            return 0;
        }
    }
    const auto second = static_cast<std::uint8_t>(text[1]);
    const std::uint8_t low = lead == 0xe0 ? 0xa0 : lead == 0xf0 ? 0x90 : 0x80;
    const std::uint8_t high = lead == 0xed ? 0x9f : lead == 0xf4 ? 0x8f : 0xbf;
    return second >= low && second <= high ? length : 0;
}

}  // namespace memberd

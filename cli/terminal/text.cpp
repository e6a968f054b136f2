#include "cli/terminal/text.hpp"

#include <algorithm>
#include <array>
#include <clocale>
#include <cstdint>
#include <cwchar>

#include "membership/msgpack_scan.hpp"

namespace memberd::ctl {
namespace {

constexpr std::string_view kReplacement = "\xEF\xBF\xBD";  // U+FFFD
constexpr std::string_view kEllipsis = "\xE2\x80\xA6";     // U+2026

struct Range {
    std::uint32_t first;
    std::uint32_t last;
};

// Control characters, line separators, and marks that change the writing direction.
constexpr std::array kUnsafe{
    Range{0x0000, 0x001F}, Range{0x007F, 0x009F}, Range{0x200E, 0x200F},
    Range{0x2028, 0x202E}, Range{0x2060, 0x206F}, Range{0xFEFF, 0xFEFF},
};

bool is_unsafe(std::uint32_t code_point) {
    return std::ranges::any_of(kUnsafe, [code_point](const Range& range) {
        return code_point >= range.first && code_point <= range.last;
    });
}

struct Character {
    std::uint32_t code_point = 0;
    std::size_t size = 1;  // bytes
    bool valid = false;
};

// Decodes the first character. Requires text that is not empty. If the UTF-8 is invalid, the result
// covers one byte.
Character first_of(std::string_view text) {
    const auto* const bytes = reinterpret_cast<const std::uint8_t*>(text.data());
    const std::uint32_t lead = bytes[0];
    if (lead < 0x80) {
        return {lead, 1, true};
    }
    const std::size_t size = lead >= 0xF0 ? 4 : lead >= 0xE0 ? 3 : 2;
    if (text.size() < size || !local::is_utf8({bytes, size})) {
        return {};
    }
    std::uint32_t code_point = lead & (0xFFU >> (size + 1));
    for (std::size_t at = 1; at < size; ++at) {
        code_point = (code_point << 6U) | (bytes[at] & 0x3FU);
    }
    return {code_point, size, true};
}

// wcwidth() needs a locale of UTF-8, whichever the user has. A character that it doesn't know takes
// one column.
std::size_t columns_of(const Character& character) {
    static const locale_t utf8 = ::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr);
    const locale_t before = ::uselocale(utf8);
    const int columns = character.valid ? ::wcwidth(static_cast<wchar_t>(character.code_point)) : 1;
    ::uselocale(before);
    return columns < 0 ? 1 : static_cast<std::size_t>(columns);
}

// Such text needs no decoding: each byte is safe, and takes one column.
bool is_printable_ascii(std::string_view text) {
    return std::ranges::all_of(text, [](char each) { return each >= ' ' && each <= '~'; });
}

}  // namespace

std::string printable(std::string_view text) {
    if (is_printable_ascii(text)) {
        return std::string(text);
    }
    std::string result;
    result.reserve(text.size());
    while (!text.empty()) {
        const Character character = first_of(text);
        if (character.valid && !is_unsafe(character.code_point)) {
            result += text.substr(0, character.size);
        } else {
            result += kReplacement;
        }
        text.remove_prefix(character.size);
    }
    return result;
}

std::size_t width(std::string_view text) {
    if (is_printable_ascii(text)) {
        return text.size();
    }
    std::size_t columns = 0;
    while (!text.empty()) {
        const Character character = first_of(text);
        columns += columns_of(character);
        text.remove_prefix(character.size);
    }
    return columns;
}

std::string shortened(std::string_view text, std::size_t columns) {
    if (width(text) <= columns) {
        return std::string(text);
    }
    if (columns == 0) {
        return {};
    }
    std::string result;
    std::size_t used = 0;
    for (std::string_view rest = text; !rest.empty();) {
        const Character character = first_of(rest);
        if (used + columns_of(character) > columns - 1) {
            break;
        }
        used += columns_of(character);
        result += rest.substr(0, character.size);
        rest.remove_prefix(character.size);
    }
    result += kEllipsis;
    return result;
}

std::string shortened_name(std::string_view name, std::size_t columns) {
    std::string_view host = name.substr(0, name.find('.'));
    if (width(name) <= columns || width(host) < columns || columns == 0) {
        return shortened(name, columns);
    }
    if (width(host) == columns) {
        return std::string(host);
    }
    for (std::size_t used = width(host); used >= columns;) {
        const Character character = first_of(host);
        used -= columns_of(character);
        host.remove_prefix(character.size);
    }
    return std::string(kEllipsis) + std::string(host);
}

std::string wrapped(std::string_view text, std::size_t begin, std::size_t end) {
    const std::size_t room = end > begin ? end - begin : 1;
    std::string result;
    std::size_t used = 0;
    while (!text.empty()) {
        const std::size_t length = text.find(' ');
        const std::string word = shortened(text.substr(0, length), room);
        text.remove_prefix(length == std::string_view::npos ? text.size() : length + 1);
        if (used > 0 && used + 1 + width(word) > room) {
            result += '\n' + std::string(begin, ' ');
            used = 0;
        } else if (!result.empty()) {
            result += ' ';
            ++used;
        }
        result += word;
        used += width(word);
    }
    return result;
}

std::string joined_text(const std::vector<std::string>& parts, std::string_view between) {
    std::string result;
    for (const std::string& part : parts) {
        if (!part.empty()) {
            result += (result.empty() ? std::string() : std::string(between)) + part;
        }
    }
    return result;
}

}  // namespace memberd::ctl

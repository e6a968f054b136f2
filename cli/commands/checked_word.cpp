#include "cli/commands/checked_word.hpp"

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <optional>
#include <utility>

#include "gossip/wire/metadata.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/addons/failover/store/base64.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kChecksumBytes = 4;
// Each try decodes a whole word, so these two bound the work for a large file.
constexpr std::size_t kPrefixesMax = 16;
constexpr std::size_t kTrailingPiecesMax = 64;

std::string checksum(std::string_view bytes) {
    return key_id_text(static_cast<std::uint32_t>(name_key(bytes))).substr(0, kChecksumBytes);
}

// URL-safe Base64, without padding (RFC 4648, section 5).
std::string to_word(std::string_view bytes) {
    std::string word = failover::to_base64(bytes);
    std::ranges::replace(word, '+', '-');
    std::ranges::replace(word, '/', '_');
    word.erase(std::ranges::find(word, '='), word.end());
    return word;
}

std::string from_word(std::string word) {
    std::ranges::replace(word, '-', '+');
    std::ranges::replace(word, '_', '/');
    word.resize((word.size() + 3) / 4 * 4, '=');
    return failover::from_base64(word);
}

std::optional<std::string> from_checked_word(const std::string& word) {
    std::string bytes = from_word(word);
    bytes.resize(bytes.size() - std::min(bytes.size(), kChecksumBytes));
    return to_checked_word(bytes) == word ? std::optional(bytes) : std::nullopt;
}

bool is_word_character(unsigned char c) {
    return std::isalnum(c) != 0 || c == '-' || c == '_';
}

// The length of the separator at the start of `text`: white space, or an escape with which JSON and
// YAML write or continue a line. 0 if there is none.
std::size_t separator_length(std::string_view text) {
    const std::size_t backslashes = std::min(text.find_first_not_of('\\'), text.size());
    const std::string_view separators = backslashes == 0 ? " \t\r\n\v\f" : " \t\r\nnrt";
    return backslashes < text.size() && separators.contains(text[backslashes]) ? backslashes + 1
                                                                               : 0;
}

// Decodes the word at the start of `text`. A line break inside the word looks like the gap between
// the word and the text after it, so only the checksum can tell at which separator the word ends.
std::optional<std::string> leading_checked_word(std::string_view text) {
    std::string joined;
    std::vector<std::size_t> ends;  // of each piece between separators, in `joined`
    while (!text.empty()) {
        const auto length = static_cast<std::size_t>(
            std::ranges::find_if_not(text, is_word_character) - text.begin());
        if (length > 0) {
            ends.push_back(joined.append(text.substr(0, length)).size());
        }
        const std::size_t gap = separator_length(text.substr(length));
        text.remove_prefix(gap == 0 ? text.size() : length + gap);
    }
    if (ends.size() > kTrailingPiecesMax + 1) {  // The first stays: most words have one line.
        ends.erase(ends.begin() + 1, ends.end() - kTrailingPiecesMax);
    }
    for (auto end = ends.rbegin(); end != ends.rend(); ++end) {
        if (auto bytes = from_checked_word(joined.substr(0, *end))) {
            return bytes;
        }
    }
    return std::nullopt;
}

}  // namespace

std::string to_checked_word(const std::string& bytes) {
    return to_word(bytes + checksum(bytes));
}

std::vector<std::string> checked_words_in(std::string_view text, std::string_view prefix) {
    std::vector<std::string> found;
    // The prefix may also begin the name of a variable, as in `memberd_invitation: memberd_...`.
    std::size_t begin = text.find(prefix);
    for (std::size_t i = 0; i < kPrefixesMax && begin != std::string_view::npos; ++i) {
        text.remove_prefix(begin + prefix.size());
        begin = text.find(prefix);
        auto bytes = leading_checked_word(text.substr(0, begin));
        if (bytes && !std::ranges::contains(found, *bytes)) {
            found.push_back(*std::move(bytes));
        }
    }
    return found;
}

}  // namespace memberd::ctl

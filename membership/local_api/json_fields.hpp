// Reads the fields of a Document from any source. A field that is missing or has the wrong type
// counts as absent; it is never an error. local_protocol.hpp has value_of() and text_at().
// A document that has a struct is described once instead: see fields.hpp.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "membership/local_protocol.hpp"

namespace memberd {

// The value at `key`, or null if there is none.
const Document& at(const Document& document, std::string_view key);
// The array at `key`, or an empty one if there is none.
const Document& array_at(const Document& document, std::string_view key);
bool true_at(const Document& document, std::string_view key);
std::optional<double> number_at(const Document& document, std::string_view key);
// For counts and sequence numbers. Nothing for negative numbers and fractions.
std::optional<std::uint64_t> count_at(const Document& document, std::string_view key);
// 0 unless it is a count that fits.
std::uint32_t uint32_at(const Document& document, std::string_view key);
// The number times 1,000, rounded. Nothing if that is negative or beyond `max`.
std::optional<std::uint32_t> milli_at(const Document& document, std::string_view key, double max);

// All strings of an array. Skips other elements.
std::vector<std::string> texts_of(const Document& array);

}  // namespace memberd

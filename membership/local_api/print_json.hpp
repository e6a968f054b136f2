// Prints JSON text. Invalid UTF-8 becomes U+FFFD, where Document::dump() would throw.
#pragma once

#include <string>

#include "membership/document.hpp"

namespace memberd {

// Without white space.
std::string compact_json(const Document& document);
// The same, with escapes for all characters beyond ASCII.
std::string ascii_json(const Document& document);

// These end with a newline.
std::string json_line(const Document& document);
std::string pretty_json(const Document& document);

}  // namespace memberd

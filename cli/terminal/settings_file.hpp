// Changes single settings in the text of memberd.toml, and leaves comments and all other lines as
// they are. Pure functions, but for the last.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"

namespace memberd::ctl {

// How a repeated `memberctl setup` begins its answer. Scripts look for it.
inline constexpr const char* kNothingChanged = "Nothing has changed. ";

// Values as TOML: "eu-1" with quotes, and ["a:7747", "b:7747"].
std::string toml_text(std::string_view text);
std::string toml_list(const std::vector<std::string>& texts);

// Sets a setting outside of tables. Takes the place of its present value, or of a line that is
// commented out, or adds a line. `value` is TOML. A text that is no TOML stays as it is.
std::string with_setting(std::string_view toml, std::string_view name, std::string_view value);
std::string without_setting(std::string_view toml, std::string_view name);

// Adds the advice to run as root to the error of a file that couldn't be written.
Error with_hint_at_root(Error error);

}  // namespace memberd::ctl

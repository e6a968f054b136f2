// Parts of sentences for messages. Pure functions, each too short to be worth a dependency.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/base/shell_word.hpp"  // IWYU pragma: export

namespace memberd {

// "0.8 s", "42 s", "3 min", "6 h" or "12 d". Rounded down. Negative durations give "0 s".
std::string duration_text(Duration duration);

// "1 member", "3 members".
std::string count_text(std::uint64_t count, std::string_view noun);

// "ash", "ash and birch", "ash, birch and cedar".
std::string enumeration(const std::vector<std::string>& words, std::string_view last = " and ");

// The same with at most `most` words: "ash, birch and 7 others".
std::string few_of(std::vector<std::string> words, std::size_t most = 5);

// What the user probably meant: the known word from which `word` differs by the fewest letters.
// Empty if it differs too much from all.
std::string nearest(std::string_view word, const std::vector<std::string>& known);

// The known name that differs from `name` at most in letter case, as in DNS. `name` itself if it is
// known, or if no such name or several exist.
std::string known_spelling(const std::string& name, const std::vector<std::string>& known);

// "; did you mean birch?", for the end of a sentence about an unknown name. May be empty.
std::string suggestion_for(std::string_view name, const std::vector<std::string>& known);

// Changes only the letters from A to Z.
std::string lower_case(std::string_view text);

}  // namespace memberd

#include "membership/config/words.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include <fmt/format.h>

namespace memberd {

std::string duration_text(Duration duration) {
    const double all = std::max(0.0, seconds(duration));
    const auto whole = static_cast<std::int64_t>(all);
    if (whole == 0) {
        return fmt::format("{:g} s", std::floor(all * 10) / 10);
    }
    return whole < 60      ? fmt::format("{} s", whole)
           : whole < 3600  ? fmt::format("{} min", whole / 60)
           : whole < 86400 ? fmt::format("{} h", whole / 3600)
                           : fmt::format("{} d", whole / 86400);
}

std::string count_text(std::uint64_t count, std::string_view noun) {
    return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

std::string enumeration(const std::vector<std::string>& words, std::string_view last) {
    std::string result;
    for (std::size_t i = 0; i < words.size(); ++i) {
        if (i > 0) {
            result += i + 1 == words.size() ? last : ", ";
        }
        result += words[i];
    }
    return result;
}

std::string few_of(std::vector<std::string> words, std::size_t most) {
    if (words.size() > most) {
        const std::size_t more = words.size() - most + 1;
        words.resize(most - 1);
        words.push_back(fmt::format("{} others", more));
    }
    return enumeration(words);
}

std::string nearest(std::string_view word, const std::vector<std::string>& known) {
    std::string best;
    std::size_t least = 1 + std::min<std::size_t>(2, word.size() / 3);
    for (const std::string& other : known) {
        // The fewest insertions, deletions, replacements and swaps of two neighbours (optimal
        // string alignment).
        std::vector<std::size_t> row(other.size() + 1);
        std::iota(row.begin(), row.end(), std::size_t{0});
        std::vector<std::size_t> above;
        for (std::size_t i = 0; i < word.size(); ++i) {
            const std::vector<std::size_t> two_above = std::exchange(above, row);
            row[0] = i + 1;
            for (std::size_t k = 0; k < other.size(); ++k) {
                const std::size_t replaced = above[k] + (word[i] == other[k] ? 0 : 1);
                row[k + 1] = std::min({replaced, above[k + 1] + 1, row[k] + 1});
                if (i > 0 && k > 0 && word[i] == other[k - 1] && word[i - 1] == other[k]) {
                    row[k + 1] = std::min(row[k + 1], two_above[k - 1] + 1);
                }
            }
        }
        if (row.back() < least) {
            least = row.back();
            best = other;
        }
    }
    return best;
}

std::string known_spelling(const std::string& name, const std::vector<std::string>& known) {
    const std::string lower = lower_case(name);
    const auto is_alike = [&lower](const std::string& other) { return lower_case(other) == lower; };
    return std::ranges::count_if(known, is_alike) == 1 ? *std::ranges::find_if(known, is_alike)
                                                       : name;
}

std::string suggestion_for(std::string_view name, const std::vector<std::string>& known) {
    constexpr std::size_t kBytesMax = 80;  // No name is that long, and nearest() is quadratic.
    std::vector<std::string> lower(known.size());
    std::ranges::transform(known, lower.begin(), lower_case);
    const std::string meant = nearest(lower_case(name.substr(0, kBytesMax)), lower);
    const auto index = static_cast<std::size_t>(std::ranges::find(lower, meant) - lower.begin());
    return index == known.size() ? "" : fmt::format("; did you mean {}?", known[index]);
}

std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& c : lower) {
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    }
    return lower;
}

}  // namespace memberd

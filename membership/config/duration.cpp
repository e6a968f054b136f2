#include "membership/config/duration.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "detector/base/number.hpp"

namespace memberd {
namespace {

std::optional<double> seconds_of_duration(std::string_view text) {
    // Go accepts both the micro sign and the Greek letter mu.
    constexpr std::array<std::pair<std::string_view, double>, 9> kUnits{{{"ns", 1e-9},
                                                                         {"us", 1e-6},
                                                                         {"\u00b5s", 1e-6},
                                                                         {"\u03bcs", 1e-6},
                                                                         {"ms", 0.001},
                                                                         {"s", 1},
                                                                         {"m", 60},
                                                                         {"h", 3600},
                                                                         {"d", 86400}}};
    text.remove_prefix(text.starts_with('+') ? 1 : 0);
    if (text == "0") {
        return 0;
    }
    double sum = 0;
    do {
        const double number = take_number<double>(text).value_or(-1);
        const std::string_view name = text.substr(0, text.find_first_of("0123456789."));
        const auto* const unit =
            std::ranges::find_if(kUnits, [name](const auto& one) { return one.first == name; });
        if (!(number >= 0) || unit == kUnits.end()) {
            return std::nullopt;
        }
        sum += number * unit->second;
        text.remove_prefix(name.size());
    } while (!text.empty());
    return sum;
}

}  // namespace

std::optional<Duration> parse_duration(std::string_view text) {
    constexpr double kSecondsMax = 3.2e9;
    const auto sum = seconds_of_duration(text);
    return sum && *sum <= kSecondsMax ? std::optional(from_seconds(*sum)) : std::nullopt;
}

std::optional<Duration> parse_clamped_duration(std::string_view text) {
    constexpr double kYear = 365 * 86400.0;
    const auto sum = seconds_of_duration(text);
    return sum ? std::optional(from_seconds(std::min(*sum, kYear))) : std::nullopt;
}

}  // namespace memberd

#include "membership/config/duration.hpp"

#include "detector/base/number.hpp"

namespace memberd {

std::optional<Duration> parse_duration(std::string_view text) {
    constexpr double kSecondsMax = 3.2e9;
    const double number = take_number<double>(text).value_or(-1);
    const double factor = text == "ms"  ? 0.001
                          : text == "s" ? 1
                          : text == "m" ? 60
                          : text == "h" ? 3600
                          : text == "d" ? 86400
                                        : 0;
    if (factor == 0 || !(number >= 0 && number * factor <= kSecondsMax)) {
        return std::nullopt;
    }
    return from_seconds(number * factor);
}

}  // namespace memberd

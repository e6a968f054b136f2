#include "membership/servers/consul/go_duration.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "detector/base/number.hpp"

namespace memberd::consul {

std::optional<Duration> go_duration(std::string_view text) {
    constexpr double kYear = 365 * 86400.0;
    if (text.empty()) {
        return std::nullopt;
    }
    double sum = 0;
    while (!text.empty()) {
        const double number = take_number<double>(text).value_or(-1);
        if (number < 0) {
            return std::nullopt;
        }
        const std::string_view unit = text.substr(0, text.find_first_of("0123456789."));
        text.remove_prefix(unit.size());
        constexpr std::array<std::pair<std::string_view, double>, 4> kUnits{
            {{"ms", 0.001}, {"s", 1}, {"m", 60}, {"h", 3600}}};
        const auto* const known = std::find_if(
            kUnits.begin(), kUnits.end(), [unit](const auto& one) { return one.first == unit; });
        if (known == kUnits.end()) {
            return std::nullopt;
        }
        sum += number * known->second;
    }
    return std::chrono::duration_cast<Duration>(
        std::chrono::duration<double>(std::min(sum, kYear)));
}

}  // namespace memberd::consul

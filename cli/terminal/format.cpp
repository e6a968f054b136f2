#include "cli/terminal/format.hpp"

#include <algorithm>
#include <cmath>
#include <ctime>

#include <fmt/chrono.h>
#include <fmt/format.h>

namespace memberd::ctl {

std::string clock_text(WallTime time) {
    const auto second = std::chrono::floor<std::chrono::seconds>(time);
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(time - second).count();
    return fmt::format("{:%H:%M:%S}.{:03}", in_local_zone(time), ms);
}

std::string date_text(WallTime time) {
    return fmt::format("{:%Y-%m-%d %H:%M:%S}", in_local_zone(time));
}

std::string round_trip_text(double ms) {
    if (!std::isfinite(ms)) {
        return "-";
    }
    if (ms >= 999.5) {
        return fmt::format("{:.2f} s", std::min(ms / 1000, 1e6));
    }
    const int decimals = ms < 0.9995 ? 3 : ms < 9.995 ? 2 : ms < 99.95 ? 1 : 0;
    return fmt::format("{:.{}f} ms", ms, decimals);
}

std::string phi_text(double phi) {
    if (!std::isfinite(phi)) {
        return "-";
    }
    return fmt::format("{:.{}f}", std::min(phi, 1e6), phi < 99.995 ? 2 : 0);
}

std::string share_text(double share) {
    if (!std::isfinite(share)) {
        return "-";
    }
    const double percent = std::clamp(share * 100, -1e6, 1e6);
    return fmt::format("{:.{}f}%", percent, percent > 0 && percent < 0.0995 ? 2 : 1);
}

std::string percent_text(double share) {
    const double percent = std::clamp(share, 0.0, 1.0) * 100;
    return percent > 0 && percent < 1 ? "<1 %" : fmt::format("{:.0f} %", percent);
}

std::string weight_text(double weight) {
    if (!std::isfinite(weight)) {
        return "-";
    }
    std::string text = fmt::format("{:.3f}", std::clamp(weight, -1e9, 1e9));
    text.erase(text.find_last_not_of('0') + 1);
    if (text.back() == '.') {
        text.pop_back();
    }
    return text;
}

}  // namespace memberd::ctl

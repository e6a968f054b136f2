#include "cli/terminal/format.hpp"

#include <algorithm>
#include <cmath>
#include <ctime>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

using std::chrono::days;
using std::chrono::hours;
using std::chrono::microseconds;
using std::chrono::minutes;

// Reads exactly `digits` decimal digits and removes them from the text.
std::optional<int> take_number(std::string_view& text, std::size_t digits) {
    if (text.size() < digits) {
        return std::nullopt;
    }
    int value = 0;
    for (const char c : text.substr(0, digits)) {
        if (c < '0' || c > '9') {
            return std::nullopt;
        }
        value = value * 10 + (c - '0');
    }
    text.remove_prefix(digits);
    return value;
}

bool consume(std::string_view& text, std::string_view any_of) {
    if (text.empty() || any_of.find(text.front()) == std::string_view::npos) {
        return false;
    }
    text.remove_prefix(1);
    return true;
}

// Reads the fraction of a second, if there is one. Ignores digits after the sixth.
std::optional<microseconds> take_fraction(std::string_view& text) {
    if (!consume(text, ".")) {
        return microseconds{0};
    }
    std::int64_t value = 0;
    std::size_t digits = 0;
    for (; !text.empty() && text.front() >= '0' && text.front() <= '9'; ++digits) {
        if (digits < 6) {
            value = value * 10 + (text.front() - '0');
        }
        text.remove_prefix(1);
    }
    if (digits == 0) {
        return std::nullopt;
    }
    for (; digits < 6; ++digits) {
        value *= 10;
    }
    return microseconds{value};
}

// Reads "Z" or "+hh:mm". Returns what to subtract to get UTC.
std::optional<minutes> take_offset(std::string_view& text) {
    if (consume(text, "Zz")) {
        return minutes{0};
    }
    const bool west = !text.empty() && text.front() == '-';
    if (!consume(text, "+-")) {
        return std::nullopt;
    }
    const auto hour = take_number(text, 2);
    if (!hour || !consume(text, ":")) {
        return std::nullopt;
    }
    const auto minute = take_number(text, 2);
    if (!minute || *hour > 23 || *minute > 59) {
        return std::nullopt;
    }
    const minutes offset = hours{*hour} + minutes{*minute};
    return west ? -offset : offset;
}

std::tm local(WallTime time) {
    const std::time_t seconds =
        std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
    std::tm result{};
    if (localtime_r(&seconds, &result) == nullptr) {
        return std::tm{};
    }
    return result;
}

}  // namespace

WallTime wall_now() {
    return WallTime(std::chrono::floor<std::chrono::microseconds>(
        std::chrono::nanoseconds(os_wall_time().nanoseconds)));
}

std::optional<WallTime> parse_time(std::string_view text) {
    const auto year = take_number(text, 4);
    const auto month = year && consume(text, "-") ? take_number(text, 2) : std::nullopt;
    const auto day = month && consume(text, "-") ? take_number(text, 2) : std::nullopt;
    const auto hour = day && consume(text, "Tt ") ? take_number(text, 2) : std::nullopt;
    const auto minute = hour && consume(text, ":") ? take_number(text, 2) : std::nullopt;
    const auto second = minute && consume(text, ":") ? take_number(text, 2) : std::nullopt;
    const auto fraction = second ? take_fraction(text) : std::nullopt;
    const auto offset = fraction ? take_offset(text) : std::nullopt;
    if (!offset || !text.empty()) {
        return std::nullopt;
    }
    const auto date = std::chrono::year{*year} / *month / *day;
    if (!date.ok() || *hour > 23 || *minute > 59 || *second > 60) {
        return std::nullopt;
    }
    return WallTime{std::chrono::sys_days{date}} + hours{*hour} + minutes{*minute} +
           std::chrono::seconds{*second} + *fraction - *offset;
}

std::optional<WallTime> parse_moment(std::string_view text, WallTime now) {
    if (const auto exact = parse_time(text)) {
        return exact;
    }
    std::tm when = local(now);
    const bool has_date = text.size() >= 10 && text[4] == '-';
    if (has_date) {
        const auto year = take_number(text, 4);
        const auto month = year && consume(text, "-") ? take_number(text, 2) : std::nullopt;
        const auto day = month && consume(text, "-") ? take_number(text, 2) : std::nullopt;
        if (!day || !(std::chrono::year{*year} / *month / *day).ok()) {
            return std::nullopt;
        }
        when.tm_year = *year - 1900;
        when.tm_mon = *month - 1;
        when.tm_mday = *day;
    }
    const bool is_midnight = has_date && text.empty();
    if (!is_midnight && has_date && !consume(text, "Tt ")) {
        return std::nullopt;
    }
    const auto hour = is_midnight ? 0 : take_number(text, 2);
    const auto minute = is_midnight                  ? 0
                        : hour && consume(text, ":") ? take_number(text, 2)
                                                     : std::nullopt;
    const auto second = minute && consume(text, ":") ? take_number(text, 2) : 0;
    const auto fraction = take_fraction(text);
    if (!minute || !second || !fraction || !text.empty() || *hour > 23 || *minute > 59 ||
        *second > 60) {
        return std::nullopt;
    }
    when.tm_hour = *hour;
    when.tm_min = *minute;
    when.tm_sec = *second;
    const auto moment = [&when, &fraction] {
        std::tm copy = when;
        copy.tm_isdst = -1;
        return WallTime{std::chrono::seconds{std::mktime(&copy)}} + *fraction;
    };
    if (!has_date && moment() > now) {
        --when.tm_mday;  // It was yesterday.
    }
    return moment();
}

std::string rfc3339(WallTime time) {
    const auto day = std::chrono::floor<days>(time);
    const std::chrono::year_month_day date{day};
    const std::int64_t rest = (time - day).count();
    constexpr std::int64_t kSecond = 1'000'000;
    return fmt::format("{:04}-{:02}-{:02}T{:02}:{:02}:{:02}.{:06}Z", static_cast<int>(date.year()),
                       static_cast<unsigned>(date.month()), static_cast<unsigned>(date.day()),
                       rest / kSecond / 3600, rest / kSecond / 60 % 60, rest / kSecond % 60,
                       rest % kSecond);
}

std::string clock_text(WallTime time) {
    const auto second = std::chrono::floor<std::chrono::seconds>(time);
    const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(time - second).count();
    return fmt::format("{:%H:%M:%S}.{:03}", local(time), ms);
}

std::string date_text(WallTime time) {
    return fmt::format("{:%Y-%m-%d %H:%M:%S}", local(time));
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

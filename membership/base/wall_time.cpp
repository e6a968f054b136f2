#include "membership/base/wall_time.hpp"

#include <array>
#include <cstdio>

#include "detector/base/number.hpp"

namespace memberd {
namespace {

// Reads exactly `digits` decimal digits and removes them from the text.
std::optional<int> take_digits(std::string_view& text, std::size_t digits) {
    const auto value = parse_number<std::uint16_t>(text.substr(0, digits));
    if (!value || text.size() < digits) {
        return std::nullopt;
    }
    text.remove_prefix(digits);
    return *value;
}

bool take_one_of(std::string_view& text, std::string_view any_of) {
    if (text.empty() || !any_of.contains(text.front())) {
        return false;
    }
    text.remove_prefix(1);
    return true;
}

// Reads the fraction of a second, if there is one. Ignores digits after the sixth.
std::optional<std::chrono::microseconds> take_fraction(std::string_view& text) {
    if (!take_one_of(text, ".")) {
        return std::chrono::microseconds{0};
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
    return std::chrono::microseconds{value};
}

// Reads "Z" or "+hh:mm". Returns what to subtract to get UTC.
std::optional<std::chrono::minutes> take_offset(std::string_view& text) {
    if (take_one_of(text, "Zz")) {
        return std::chrono::minutes{0};
    }
    const bool west = !text.empty() && text.front() == '-';
    if (!take_one_of(text, "+-")) {
        return std::nullopt;
    }
    const auto hour = take_digits(text, 2);
    if (!hour || !take_one_of(text, ":")) {
        return std::nullopt;
    }
    const auto minute = take_digits(text, 2);
    if (!minute || *hour > 23 || *minute > 59) {
        return std::nullopt;
    }
    const std::chrono::minutes offset = std::chrono::hours{*hour} + std::chrono::minutes{*minute};
    return west ? -offset : offset;
}

}  // namespace

std::tm in_local_zone(WallTime time) {
    const std::time_t second =
        std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
    std::tm result{};
    if (localtime_r(&second, &result) == nullptr) {
        return std::tm{};
    }
    return result;
}

std::optional<WallTime> parse_time(std::string_view text) {
    const auto year = take_digits(text, 4);
    const auto month = year && take_one_of(text, "-") ? take_digits(text, 2) : std::nullopt;
    const auto day = month && take_one_of(text, "-") ? take_digits(text, 2) : std::nullopt;
    const auto hour = day && take_one_of(text, "Tt ") ? take_digits(text, 2) : std::nullopt;
    const auto minute = hour && take_one_of(text, ":") ? take_digits(text, 2) : std::nullopt;
    const auto second = minute && take_one_of(text, ":") ? take_digits(text, 2) : std::nullopt;
    const auto fraction = second ? take_fraction(text) : std::nullopt;
    const auto offset = fraction ? take_offset(text) : std::nullopt;
    if (!offset || !text.empty()) {
        return std::nullopt;
    }
    const auto date = std::chrono::year{*year} / *month / *day;
    if (!date.ok() || *hour > 23 || *minute > 59 || *second > 60) {
        return std::nullopt;
    }
    return WallTime{std::chrono::sys_days{date}} + std::chrono::hours{*hour} +
           std::chrono::minutes{*minute} + std::chrono::seconds{*second} + *fraction - *offset;
}

std::optional<WallTime> parse_moment(std::string_view text, WallTime now) {
    if (const auto exact = parse_time(text)) {
        return exact;
    }
    std::tm when = in_local_zone(now);
    const bool has_date = text.size() >= 10 && text[4] == '-';
    if (has_date) {
        const auto year = take_digits(text, 4);
        const auto month = year && take_one_of(text, "-") ? take_digits(text, 2) : std::nullopt;
        const auto day = month && take_one_of(text, "-") ? take_digits(text, 2) : std::nullopt;
        if (!day || !(std::chrono::year{*year} / *month / *day).ok()) {
            return std::nullopt;
        }
        when.tm_year = *year - 1900;
        when.tm_mon = *month - 1;
        when.tm_mday = *day;
    }
    const bool is_midnight = has_date && text.empty();
    if (!is_midnight && has_date && !take_one_of(text, "Tt ")) {
        return std::nullopt;
    }
    const auto hour = is_midnight ? 0 : take_digits(text, 2);
    const auto minute = is_midnight                      ? 0
                        : hour && take_one_of(text, ":") ? take_digits(text, 2)
                                                         : std::nullopt;
    const auto second = minute && take_one_of(text, ":") ? take_digits(text, 2) : 0;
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

WallTime wall_time_in(std::string_view text) {
    return parse_time(text).value_or(std::chrono::sys_days{std::chrono::year{1900} / 1 / 1});
}

std::string rfc3339(WallTime time) {
    const auto whole = std::chrono::floor<std::chrono::seconds>(time);
    const std::time_t second = whole.time_since_epoch().count();
    std::tm utc{};
    gmtime_r(&second, &utc);
    std::array<char, 96> text{};
    std::snprintf(text.data(), text.size(), "%04d-%02d-%02dT%02d:%02d:%02d.%06dZ",
                  utc.tm_year + 1900, utc.tm_mon + 1, utc.tm_mday, utc.tm_hour, utc.tm_min,
                  utc.tm_sec, static_cast<int>((time - whole).count()));
    return text.data();
}

}  // namespace memberd

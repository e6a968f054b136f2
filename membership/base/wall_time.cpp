#include "membership/base/wall_time.hpp"

#include <array>
#include <cstdio>
#include <cstring>

#include "detector/base/number.hpp"

namespace memberd {
namespace {

struct WrittenTime {
    std::tm fields{};
    std::chrono::microseconds fraction{};
    std::string rest;  // what follows, such as a zone
};

std::chrono::year_month_day date_of(const std::tm& fields) {
    return std::chrono::year(fields.tm_year + 1900) / (fields.tm_mon + 1) / fields.tm_mday;
}

// Reads the start of the text. What the format lacks comes from `fields`. strptime() knows no
// fraction of a second, and would take 26-01-02 for a day of the year 26, or accept February 30.
std::optional<WrittenTime> read_time(std::string text, const char* format, std::tm fields) {
    std::ranges::replace(text, 't', 'T');
    std::ranges::replace(text, 'z', 'Z');
    const char* const end = ::strptime(text.c_str(), format, &fields);
    const bool has_short_year = std::string_view(format).starts_with("%F") && text.find('-') != 4;
    if (end == nullptr || has_short_year || !date_of(fields).ok()) {
        return std::nullopt;
    }
    WrittenTime time{fields, {}, text.substr(static_cast<std::size_t>(end - text.c_str()))};
    const std::size_t digits = *end == '.' ? std::strspn(end + 1, "0123456789") : 0;
    if (digits > 0 && std::string_view(format).ends_with("%T")) {
        const std::string microseconds = (time.rest.substr(1, digits) + "00000").substr(0, 6);
        time.fraction = std::chrono::microseconds(parse_number<int>(microseconds).value_or(0));
        time.rest.erase(0, 1 + digits);
    }
    return time;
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
    for (const char* const format : {"%FT%T", "%F %T"}) {
        const std::optional<WrittenTime> time = read_time(std::string(text), format, {});
        std::tm zone{};
        if (time &&
            ::strptime(time->rest.c_str(), "%z", &zone) == time->rest.c_str() + time->rest.size()) {
            const std::tm& at = time->fields;
            const long second = at.tm_hour * 3600L + at.tm_min * 60L + at.tm_sec - zone.tm_gmtoff;
            return WallTime(std::chrono::sys_days(date_of(at))) + std::chrono::seconds(second) +
                   time->fraction;
        }
    }
    return std::nullopt;
}

std::optional<WallTime> parse_moment(std::string_view text, WallTime now) {
    std::tm midnight = in_local_zone(now);
    midnight.tm_hour = midnight.tm_min = midnight.tm_sec = 0;
    midnight.tm_isdst = -1;
    for (const char* const format : {"%FT%T", "%F %T", "%FT%R", "%F %R", "%F", "%T", "%R"}) {
        const std::optional<WrittenTime> time = read_time(std::string(text), format, midnight);
        if (time && time->rest.empty()) {
            const auto days_before = [&time](int days) {
                std::tm fields = time->fields;
                fields.tm_mday -= days;
                return WallTime(std::chrono::seconds(std::mktime(&fields))) + time->fraction;
            };
            const bool was_yesterday = !text.contains('-') && days_before(0) > now;
            return days_before(was_yesterday ? 1 : 0);
        }
    }
    return parse_time(text);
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

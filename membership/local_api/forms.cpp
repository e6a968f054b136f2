#include "membership/local_api/forms.hpp"

#include <cmath>

namespace memberd::local {

bool Plain::convert(const Document& value, bool& flag) {
    flag = value.is_boolean() ? value.get<bool>() : flag;
    return value.is_boolean();
}

bool Plain::convert(const Document& value, std::uint64_t& count) {
    const bool is_count =
        value.is_number_unsigned() || (value.is_number_integer() && value.get<std::int64_t>() >= 0);
    count = is_count ? value.get<std::uint64_t>() : count;
    return is_count;
}

bool Plain::convert(const Document& value, std::uint32_t& count) {
    return CountUpTo(UINT64_MAX).read(value, count);
}

bool Plain::convert(const Document& value, double& number) {
    number = value.is_number() ? value.get<double>() : number;
    return value.is_number();
}

bool Plain::convert(const Document& value, std::optional<double>& number) {
    const bool is_finite = value.is_number() && std::isfinite(value.get<double>());
    number = is_finite ? std::optional(value.get<double>()) : std::nullopt;
    return value.is_number() || value.is_null();
}

bool Thousandths::convert(const Document& value, std::uint32_t& milli) const {
    const double rounded = value.is_number() ? std::round(value.get<double>() * 1000.0) : -1.0;
    const bool fits = rounded >= 0.0 && rounded <= milli_max;
    milli = fits ? static_cast<std::uint32_t>(rounded) : milli;
    return fits;
}

}  // namespace memberd::local

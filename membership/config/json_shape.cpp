#include "membership/config/json_shape.hpp"

#include <algorithm>
#include <string>

#include "detector/base/check.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_protocol.hpp"

namespace memberd {
namespace {

bool fits_example(const Document& value, const Document& example);

bool all_fit_example(const Document& values, const Document& example) {
    return std::ranges::all_of(
        values, [&example](const Document& one) { return fits_example(one, example); });
}

bool field_fits_example(const Document& object, const std::string& key, const Document& example) {
    if (key == "*") {
        return all_fit_example(object, example);
    }
    const bool is_optional = key.starts_with('?');
    const Document* const field = value_of(object, key.c_str() + (is_optional ? 1 : 0));
    return field == nullptr ? is_optional : fits_example(*field, example);
}

bool fits_example(const Document& value, const Document& example) {
    if (example.is_number() && !example.is_number_unsigned()) {
        return example.is_number_float() ? value.is_number() : value.is_number_integer();
    }
    if (value.type() != example.type()) {
        return false;
    }
    for (auto field = example.begin(); example.is_object() && field != example.end(); ++field) {
        if (!field_fits_example(value, field.key(), *field)) {
            return false;
        }
    }
    return !example.is_array() || all_fit_example(value, example.front());
}

}  // namespace

JsonShape::JsonShape(std::string_view example) : example_(parse_json(example)) {
    MEMBERD_CHECK(!example_.is_discarded(), "a shape is no JSON: " + std::string(example));
}

bool JsonShape::fits(const Document& document) const {
    return fits_example(document, example_);
}

}  // namespace memberd

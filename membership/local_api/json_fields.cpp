#include "membership/local_api/json_fields.hpp"

#include "membership/local_api/forms.hpp"

namespace memberd {

const Document& at(const Document& document, std::string_view key) {
    static const Document nothing;
    const auto found = document.find(std::string(key));
    return found == document.end() ? nothing : *found;
}

std::optional<double> number_at(const Document& document, std::string_view key) {
    std::optional<double> number;
    local::Plain::read(at(document, key), number);
    return number;
}

std::optional<std::uint64_t> count_at(const Document& document, std::string_view key) {
    std::uint64_t count = 0;
    return local::Plain::read(at(document, key), count) ? std::optional(count) : std::nullopt;
}

bool true_at(const Document& document, std::string_view key) {
    const Document& value = at(document, key);
    return value.is_boolean() && value.get<bool>();
}

const Document& array_at(const Document& document, std::string_view key) {
    static const Document nothing = Document::array();
    const Document& value = at(document, key);
    return value.is_array() ? value : nothing;
}

std::vector<std::string> texts_of(const Document& array) {
    std::vector<std::string> result;
    if (array.is_array()) {
        for (const Document& element : array) {
            if (element.is_string()) {
                result.push_back(element.get<std::string>());
            }
        }
    }
    return result;
}

std::uint32_t uint32_at(const Document& document, std::string_view key) {
    const std::uint64_t count = count_at(document, key).value_or(0);
    return count <= 0xffffffff ? static_cast<std::uint32_t>(count) : 0;
}

std::optional<std::uint32_t> milli_at(const Document& document, std::string_view key, double max) {
    std::uint32_t milli = 0;
    return local::Thousandths{max}.read(at(document, key), milli) ? std::optional(milli)
                                                                  : std::nullopt;
}

}  // namespace memberd

// filled<T>() gives a struct in which every field has a value, also a field that was added after
// the test was written. So a test of a round trip finds a field that an encoder lacks.
//
// Flags are true, an enumerator is the second one, and a container has one element. Numbers and
// texts differ between the fields of a struct.
#pragma once

#include <cstddef>
#include <string>
#include <type_traits>

namespace memberd::tests {

template <typename Value>
Value filled(std::size_t number = 2);

// Converts to a filled value of any type.
struct FieldFiller {
    template <typename Value>
    operator Value() const {  // NOLINT(google-explicit-constructor)
        return filled<Value>(number);
    }

    std::size_t number = 0;
};

// Adds fillers until the struct takes no more.
template <typename Struct>
Struct filled_struct(auto... fillers) {
    if constexpr (requires { Struct{fillers..., FieldFiller()}; }) {
        return filled_struct<Struct>(fillers..., FieldFiller{2 + sizeof...(fillers)});
    } else {
        static_assert(!requires { Struct{fillers..., {}}; }, "a field takes no filler");
// GCC warns that it converts a filler by the constructor of std::optional. Both ways fill it.
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wconversion"
        return Struct{fillers...};
#pragma GCC diagnostic pop
    }
}

template <typename Value>
Value filled(std::size_t number) {
    Value value{};
    if constexpr (std::is_enum_v<Value> || std::is_same_v<Value, bool>) {
        value = static_cast<Value>(1);
    } else if constexpr (std::is_arithmetic_v<Value>) {
        value = static_cast<Value>(number);
    } else if constexpr (std::is_same_v<Value, std::string>) {
        value = "text" + std::to_string(number);
    } else if constexpr (requires { value.has_value(); }) {
        value = filled<typename Value::value_type>(number);
    } else if constexpr (requires { value.second; }) {
        return {filled<std::string>(number), filled<typename Value::second_type>(number)};
    } else if constexpr (requires { value.clear(); }) {
        value.insert(value.end(), filled<typename Value::value_type>(number));
    } else if constexpr (requires { value.fill({}); }) {
        value.fill(filled<typename Value::value_type>(number));
    } else {
        value = filled_struct<Value>();
    }
    return value;
}

}  // namespace memberd::tests

// What the generated files in this folder use to pin a declaration; see shapes.py. Only compiled.
#pragma once

#include <type_traits>

namespace memberd::pins {

// Stands for the class of a free or static function.
struct Free {};

template <typename Class, typename Type>
using Pointer =
    std::conditional_t<std::is_same_v<Class, Free>, std::add_pointer_t<Type>, Type Class::*>;

// A function without overloads, or a field. `Found` is deduced, as by std::thread or std::bind, so
// this fails if the function gets an overload.
template <typename Class, typename Type, typename Found>
constexpr bool only(Found /*address*/) {
    return std::is_convertible_v<Found, Pointer<Class, Type>>;
}

// One of several functions with the same name.
template <typename Class, typename Type>
constexpr bool overload(Pointer<Class, Type> /*address*/) {
    return true;
}

template <typename Class, typename Signature>
inline constexpr bool kConstructs = false;
template <typename Class, typename... Arguments>
inline constexpr bool kConstructs<Class, void(Arguments...)> =
    std::is_constructible_v<Class, Arguments...>;

// For an operator== that is a hidden friend, and so has no address.
template <typename Signature>
inline constexpr bool kCompares = false;

template <typename A, typename B>
inline constexpr bool kCompares<bool(A, B)> = requires(A a, B b) {
    a == b;
};

}  // namespace memberd::pins

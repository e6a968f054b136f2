// The forms that a field's value can have in a document. fields.hpp says how to use them.
//
// A form's write() passes the value to `out`, a DocumentWriter or a wire::Writer. Its read()
// returns false if the document has no value of this form.
#pragma once

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>

#include <nlohmann/json.hpp>

#include "membership/document.hpp"

namespace memberd::local {

// The form that follows from the value's type.
struct Plain {
    static void write(const std::string& text, auto& out) { out.text(text); }

    static void write(std::same_as<bool> auto flag, auto& out) { out.boolean(flag); }

    static void write(std::uint64_t count, auto& out) { out.unsigned_integer(count); }

    static void write(const std::optional<double>& number, auto& out) {
        number ? out.real(*number) : out.nil();
    }

    static bool read(const Document& value, std::string& text);
    static bool read(const Document& value, bool& flag);
    static bool read(const Document& value, std::uint64_t& count);
    static bool read(const Document& value, std::uint32_t& count);  // the lower 32 bits
    static bool read(const Document& value, std::optional<double>& number);
};

struct NonEmpty : Plain {
    static bool read(const Document& value, std::string& text) {
        return Plain::read(value, text) && !text.empty();
    }
};

struct CountUpTo : Plain {
    explicit constexpr CountUpTo(std::uint64_t limit) : max(limit) {}

    template <std::unsigned_integral Count>
    bool read(const Document& value, Count& count) const {
        std::uint64_t wide = 0;
        const bool fits = Plain::read(value, wide) && wide <= max;
        count = fits ? static_cast<Count>(wide) : count;
        return fits;
    }

    std::uint64_t max;
};

// The struct has 1500 for the document's 1.5.
struct Thousandths {
    static void write(std::uint32_t milli, auto& out) { out.real(milli / 1000.0); }

    bool read(const Document& value, std::uint32_t& milli) const;

    double milli_max = 0.0;
};

// One of these enumerators, as the word that its to_string() gives.
template <auto... kKnown>
struct OneOf {
    static void write(auto enumerator, auto& out) { out.text(to_string(enumerator)); }

    static bool read(const Document& value, auto& enumerator) {
        const auto* const word = value.get_ptr<const std::string*>();
        for (const auto known : {kKnown...}) {
            if (word != nullptr && *word == to_string(known)) {
                enumerator = known;
                return true;
            }
        }
        return false;
    }
};

// From a std::map, or a vector of pairs.
template <typename Form>
struct MapOf {
    static void write(const auto& entries, auto& out) {
        out.map(entries.size());
        for (const auto& [key, value] : entries) {
            out.text(key);
            Form().write(value, out);
        }
    }

    static bool read(const Document& map, auto& entries) {
        if (!map.is_object()) {
            return false;
        }
        for (const auto& entry : map.get_ref<const Document::object_t&>()) {
            const auto added = entries.insert(entries.end(), {entry.first, {}});
            if (!Form().read(entry.second, added->second)) {
                return false;
            }
        }
        return true;
    }
};

template <typename Form>
struct ArrayOf {
    static void write(const auto& elements, auto& out) {
        out.array(elements.size());
        for (const auto& element : elements) {
            Form().write(element, out);
        }
    }

    static bool read(const Document& array, auto& elements) {
        return array.is_array() &&
               std::all_of(array.begin(), array.end(), [&](const Document& each) {
                   return Form().read(each, elements.emplace_back());
               });
    }
};

// An array of texts, from a vector or a set. The reader skips other elements.
struct Texts : ArrayOf<Plain> {
    static bool read(const Document& array, auto& texts) {
        for (std::size_t i = 0; array.is_array() && i < array.size(); ++i) {
            if (array[i].is_string()) {
                texts.insert(texts.end(), array[i].get_ref<const std::string&>());
            }
        }
        return true;
    }
};

}  // namespace memberd::local

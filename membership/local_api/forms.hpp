// The forms that a field's value can have in a document. fields.hpp says how to use them.
//
// A form's write() passes the value to `out`, a DocumentWriter or a wire::Writer. Its read() takes
// a Document or a PackedValue, and returns false if that doesn't have this form.
#pragma once

#include <concepts>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/document.hpp"
#include "membership/local_api/values.hpp"

namespace memberd::local {

// The form that follows from the value's type.
struct Plain {
    static void write(const std::string& text, auto& out) { out.text(text); }

    static void write(std::same_as<bool> auto flag, auto& out) { out.boolean(flag); }

    static void write(std::uint64_t count, auto& out) { out.unsigned_integer(count); }

    static void write(std::same_as<double> auto number, auto& out) { out.real(number); }

    static void write(const std::optional<double>& number, auto& out) {
        number ? out.real(*number) : out.nil();
    }

    static bool read(const auto& value, std::string& text) {
        const auto found = text_in(value);
        if (found) {
            text = *found;
        }
        return found.has_value();
    }

    static bool read(const auto& value, auto& scalar) {
        return convert(as_document(value), scalar);
    }

  private:
    static bool convert(const Document& value, bool& flag);
    static bool convert(const Document& value, std::uint64_t& count);
    static bool convert(const Document& value, std::uint32_t& count);  // the lower 32 bits
    static bool convert(const Document& value, double& number);
    static bool convert(const Document& value, std::optional<double>& number);
};

struct NonEmpty : Plain {
    static bool read(const auto& value, std::string& text) {
        return Plain::read(value, text) && !text.empty();
    }
};

struct CountUpTo : Plain {
    explicit constexpr CountUpTo(std::uint64_t limit) : max(limit) {}

    template <std::unsigned_integral Count>
    bool read(const auto& value, Count& count) const {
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

    bool read(const auto& value, std::uint32_t& milli) const {
        return convert(as_document(value), milli);
    }

    bool convert(const Document& value, std::uint32_t& milli) const;

    double milli_max = 0.0;
};

// One of these enumerators, as the word that its to_string() gives.
template <auto... kKnown>
struct OneOf {
    static void write(auto enumerator, auto& out) { out.text(to_string(enumerator)); }

    static bool read(const auto& value, auto& enumerator) {
        const auto word = text_in(value);
        for (const auto known : {kKnown...}) {
            if (word == to_string(known)) {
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

    static bool read(const auto& map, auto& entries) {
        const auto found = entries_in(map);
        if (!found) {
            return false;
        }
        for (const auto& [key, value] : *found) {
            const auto added = entries.insert(entries.end(), {std::string(key), {}});
            if (!Form().read(value, added->second)) {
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

    // Leaves out the elements that have another form.
    template <typename Elements>
    static bool read(const auto& array, Elements& elements) {
        const auto found = elements_in(array);
        if (!found) {
            return false;
        }
        bool are_all_valid = true;
        for (const auto& each : *found) {
            if (typename Elements::value_type element; Form().read(each, element)) {
                elements.insert(elements.end(), std::move(element));
            } else {
                are_all_valid = false;
            }
        }
        return are_all_valid;
    }
};

// An array of texts, from a vector or a set. Anything else is no error, and counts as absent.
struct Texts : ArrayOf<Plain> {
    static bool read(const auto& array, auto& texts) {
        ArrayOf::read(array, texts);
        return true;
    }
};

}  // namespace memberd::local

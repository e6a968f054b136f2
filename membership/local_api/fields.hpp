// Writes and reads a struct as a map of the local API, from one description of its fields:
//
//     void visit_fields(Is<Pet> auto& pet, auto& field) {
//         field.required("name", pet.name);
//         field.optional("weight", pet.weight_milli, Thousandths{kWeightMilliMax});
//     }
//
// The writer and the reader both go by that function, so they can't differ. The writer keeps its
// order of keys. The reader ignores unknown keys, and leaves the struct's default for a missing
// one. Even when it fails, it has read all other fields.
//
//     kind       if the key is missing   if its value has another form   is written
//     required   the reader fails        the reader fails                always
//     optional   the default             the reader fails                always
//     lenient    the default             the default                     always
//     sparse     the default             the default                     under a condition
//     derived    not read                not read                        always, from a function
//
// The last argument is the value's form (forms.hpp), unless that is Plain. Describe a
// std::optional under `if (field.enter(part, is_expected))`: the writer goes by whether the struct
// has that part, and the reader creates the part if it is expected.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <type_traits>
#include <utility>

#include <nlohmann/json.hpp>

#include "detector/base/result.hpp"
#include "membership/document.hpp"
#include "membership/local_api/document_writer.hpp"
#include "membership/local_api/forms.hpp"

namespace memberd::local {

template <typename Given, typename Struct>
concept Is = std::same_as<std::remove_const_t<Given>, Struct>;

// Bit n tells a writer to leave out the description's field n. Sparse fields have no number.
using OmittedFields = std::uint64_t;
// For the reader of an answer from which the request may have omitted fields. It requires none.
inline constexpr OmittedFields kAnyFields = ~OmittedFields{0};

// Calls `sink.add(key, value, form)` for each field that is written.
template <typename Sink>
class FieldWriter {
  public:
    FieldWriter(Sink& sink, OmittedFields omitted) : sink_(sink), omitted_(omitted) {}

    template <typename Form = Plain>
    void required(std::string_view key, const auto& value, const Form& form = {}) {
        sparse(key, value, take_next(), form);
    }

    void optional(std::string_view key, const auto&... value) { required(key, value...); }

    void lenient(std::string_view key, const auto&... value) { required(key, value...); }

    template <typename Form = Plain>
    void sparse(std::string_view key, const auto& value, bool is_written, const Form& form = {}) {
        if (is_written) {
            sink_.add(key, value, form);
        }
    }

    void derived(std::string_view key, const auto& compute) { required(key, compute, Computed()); }

    bool enter(const auto& part, bool /*is_expected*/) { return part.has_value(); }

  private:
    struct Computed {
        static void write(const auto& compute, auto& out) { Plain::write(compute(), out); }
    };

    bool take_next() {
        const bool is_written = (omitted_ & 1U) == 0;
        omitted_ >>= 1U;
        return is_written;
    }

    Sink& sink_;
    OmittedFields omitted_;
};

Status reading_status(bool is_map, std::string_view wrong_key);

template <typename Value>  // Document or PackedValue
class FieldReader {
  public:
    // `map` must outlive the reader.
    explicit FieldReader(const Value& map, bool requires_none = false)
        : entries_(entries_in(map)),
          requires_none_(requires_none) {}

    template <typename Form = Plain>
    void required(std::string_view key, auto& value, const Form& form = {}) {
        const Value* const found = find(key);
        expect(found == nullptr ? requires_none_ : form.read(*found, value), key);
    }

    template <typename Form = Plain>
    void optional(std::string_view key, auto& value, const Form& form = {}) {
        const Value* const found = find(key);
        expect(found == nullptr || form.read(*found, value), key);
    }

    template <typename Form = Plain>
    void lenient(std::string_view key, auto& value, const Form& form = {}) {
        if (const Value* const found = find(key)) {
            form.read(*found, value);
        }
    }

    void sparse(std::string_view key, auto& value, bool /*is_written*/, const auto&... form) {
        lenient(key, value, form...);
    }

    void derived(std::string_view /*key*/, const auto& /*compute*/) {}

    bool enter(auto& part, bool is_expected) {
        if (is_expected) {
            part.emplace();
        }
        return is_expected;
    }

    // Call this last.
    [[nodiscard]] Status status() const {
        return reading_status(static_cast<bool>(entries_), wrong_key_);
    }

  private:
    // The search begins behind the last key that was found, because a writer keeps their order.
    [[nodiscard]] const Value* find(std::string_view key) {
        for (std::size_t left = entries_ ? entries_->size() : 0; left > 0; --left) {
            next_ = next_ == entries_->size() ? 0 : next_;
            if (const auto& entry = entries_->data()[next_++]; entry.first == key) {
                return &entry.second;
            }
        }
        return nullptr;
    }

    void expect(bool is_valid, std::string_view key) {
        if (!is_valid && wrong_key_.empty()) {
            wrong_key_ = key;
        }
    }

    decltype(entries_in(std::declval<const Value&>())) entries_;
    bool requires_none_;
    std::size_t next_ = 0;
    std::string_view wrong_key_;  // the first; a literal of the description
};

struct FieldCounter {
    void add(std::string_view /*key*/, const auto& /*value*/, const auto& /*form*/) { ++count; }

    std::size_t count = 0;
};

template <typename Out>
struct EntryWriter {
    void add(std::string_view key, const auto& value, const auto& form) {
        out.text(key);
        form.write(value, out);
    }

    Out& out;
};

// The form of a struct that has a visit_fields(). That function also gets the `context`.
struct Described {
    template <typename Out>
    void write(const auto& value, Out& out, const auto&... context) const {
        FieldCounter counter;
        FieldWriter counting(counter, omitted);
        visit_fields(value, counting, context...);
        out.map(counter.count);
        EntryWriter<Out> entries{out};
        FieldWriter writing(entries, omitted);
        visit_fields(value, writing, context...);
    }

    bool read(const auto& map, auto& value) const { return read_fields(map, value).has_value(); }

    Status read_fields(const auto& map, auto& value, auto&&... context) const {
        FieldReader reader(map, omitted == kAnyFields);
        visit_fields(value, reader, context...);
        return reader.status();
    }

    OmittedFields omitted = 0;
};

Document document_of(const auto& value, const auto&... context) {
    Document document;
    DocumentWriter out(document);
    Described().write(value, out, context...);
    return document;
}

}  // namespace memberd::local

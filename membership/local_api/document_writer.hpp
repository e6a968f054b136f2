// Builds a Document value by value. It has the methods of wire::Writer, so that the same code can
// write either a Document or MessagePack.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "membership/document.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd::local {

class DocumentWriter {
  public:
    // `root` must outlive the writer.
    explicit DocumentWriter(Document& root) : root_(root) {}

    void nil();
    void boolean(bool value);
    void unsigned_integer(std::uint64_t value);
    void real(double value);
    void text(std::string_view value);
    // The next `count` values are the elements.
    void array(std::size_t count);
    // Then come `count` keys, which must differ. Each is a text, followed by its value, and must
    // stay valid until then.
    void map(std::size_t count);

  private:
    struct Container {
        Document* document = nullptr;
        std::size_t left = 0;  // values still to come; each entry of a map counts as two
    };

    template <typename Value>
    Document& add(Value value);
    void enter(Container container);

    Document& root_;
    std::array<Container, kDepthMax> open_{};
    std::size_t depth_ = 0;
    std::string_view key_;  // of the next value
};

}  // namespace memberd::local

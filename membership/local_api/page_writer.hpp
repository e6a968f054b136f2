// Splits a reply into pages that each fit in a message (LOCAL_API.md section 2, "Pages").
//
//     PageWriter writer(0, document, "members");
//     for (...) writer.add(to_document(member));
//     return writer.finish();
//
// So the caller needs no document of all elements, which would take many times the memory of the
// pages. No size of the data fails a check: a reply that can't be split becomes the error `limit`.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "membership/local_protocol.hpp"

namespace memberd::local {

// Encodes a value that the agent sends. Bytes that aren't UTF-8, as a path may have, become U+FFFD:
// the libraries would discard the whole message.
MessageBytes readable_bytes(const Document& value);

// The array in which a map's pages carry the values that are too large for one page. Its elements
// are [KEY, TEXT, IS_LAST], and the texts of a key make up its value in JSON. The first page has
// nil at that key.
inline constexpr const char* kWholeKey = "whole";

class PageWriter {
  public:
    // `document` is an array or a map. add() appends to the array itself, or to the map's array at
    // `array_key`.
    PageWriter(std::uint64_t request_id, const Document& document, std::string_view array_key = {});

    void add(const Document& element);
    void add_encoded(MessageView element);

    [[nodiscard]] std::vector<MessageBytes> finish();

  private:
    // A key of the map and what the present page has of its value; or the array that is the reply.
    struct Field {
        MessageBytes key;
        MessageBytes value;  // of an array, the elements
        bool is_array = false;
        bool is_repeated = false;  // in each page
        std::uint32_t count = 0;   // of an array
    };

    void append_to(std::size_t field, MessageView element);
    void end_page(ReplyStatus status);
    [[nodiscard]] std::size_t page_bytes() const;

    std::uint64_t request_id_;
    bool is_map_;
    std::vector<Field> fields_;  // add() appends to the last
    std::vector<MessageBytes> pages_;
    MessageBytes encoded_;  // a buffer
    bool is_too_large_ = false;
};

// Appends the first byte of a MessagePack array or map, and then its count.
void append_header(MessageBytes& bytes, std::uint8_t type, std::size_t count, int count_bytes);

// Puts the values that are complete in `whole[kWholeKey]` at their keys.
void restore_whole_values(Document& whole);

}  // namespace memberd::local

// Encodes and decodes the messages between an agent and the programs on its machine. LOCAL_API.md
// describes them. The agent and the client library both use this code.
//
// Decoders are safe on any input. They first check the bytes (size, nesting, types, UTF-8) and only
// then build a document. No function here throws or touches a socket. All are pure, so any thread
// may call them. Part of the client package.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json.hpp>

#include "detector/base/result.hpp"
#include "membership/base/borrowed.hpp"
#include "membership/document.hpp"
#include "membership/msgpack_scan.hpp"
#include "membership/socket_paths.hpp"

namespace memberd {

// The value at `key`, or nullptr if there is none.
const Document* value_of(const Document& document MEMBERD_BORROWED, const char* key);
// The string at `key`, or an empty one if there is none.
std::string text_at(const Document& document, std::string_view key);

namespace local {

inline constexpr std::uint64_t kApiVersion = 1;
inline constexpr std::uint64_t kRequestIdMax = (std::uint64_t{1} << 63) - 1;
// Below 2^53, so that epochs stay exact in languages whose numbers are doubles.
inline constexpr std::uint64_t kEpochMax = (std::uint64_t{1} << 53) - 1;

using MessageBytes = std::vector<std::uint8_t>;
enum class ReplyStatus : std::uint8_t {
    Ok,
    More,
    Error
};

std::string_view to_string(ReplyStatus status);

struct Request {
    std::uint64_t id = 0;
    std::string op;
    Document arguments = Document::object();
};

struct Reply {
    std::uint64_t id = 0;
    ReplyStatus status = ReplyStatus::Ok;
    Document payload;
};

// Decodes one MessagePack value. Returns an Error (BadInput) if the bytes break a limit.
Result<Document> decode_document(MessageView bytes);

MessageBytes encode(const Request& request);
MessageBytes encode(const Reply& reply);
MessageBytes encode_event(std::uint64_t epoch, std::uint64_t seq, const Document& event);
MessageBytes encode_heartbeat(std::uint64_t epoch, std::uint64_t seq);

// If this fails, the text of the Error can be sent to the client in a `bad_request` reply.
// `request_id` is set even then if it could be read, else it is 0.
Result<Request> decode_request(MessageView bytes, std::uint64_t& request_id);
Result<Reply> decode_reply(MessageView bytes);

Document error_payload(std::string_view code, std::string_view message);

// Encodes a successful reply. Splits it into several pages if it is too large for one message;
// usually one page is enough. Arrays are split between their elements: the document itself, or the
// arrays of a map, of which the one at `array_key` comes last. If an element is larger than a page,
// the result is the error `limit`.
std::vector<MessageBytes> encode_pages(std::uint64_t request_id,
                                       const Document& document,
                                       std::string_view array_key = {});

// The same for an array whose elements are encoded already.
std::vector<MessageBytes> encode_elements(std::uint64_t request_id,
                                          std::span<const MessageBytes> elements);

// Adds the next page of a reply to `whole`, which is nil before the first page.
void append_page(Document& whole, Document page);

}  // namespace local
}  // namespace memberd

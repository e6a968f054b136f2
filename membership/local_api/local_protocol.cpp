#include "membership/local_protocol.hpp"

#include <optional>
#include <utility>

#include "membership/local_api/msgpack_tree.hpp"
#include "membership/local_api/page_writer.hpp"

namespace memberd {

const Document* value_of(const Document& document, const char* key) {
    const auto found = document.find(key);
    return found == document.end() ? nullptr : &*found;
}

std::string text_at(const Document& document, std::string_view key) {
    const auto found = document.find(std::string(key));
    return found != document.end() && found->is_string() ? found->get<std::string>() : "";
}

namespace local {
namespace {

void append(MessageBytes& bytes, const MessageBytes& more) {
    bytes.insert(bytes.end(), more.begin(), more.end());
}

MessageBytes encode_document(const Document& document) {
    return Document::to_msgpack(document);
}

// Encodes the start of a reply: [1, id, status. The caller appends the payload.
MessageBytes reply_head(std::uint64_t id, ReplyStatus status) {
    MessageBytes bytes{0x94};
    append(bytes, encode_document(kApiVersion));
    append(bytes, encode_document(id));
    append(bytes, encode_document(to_string(status)));
    return bytes;
}

std::optional<std::uint64_t> unsigned_of(const Document& value) {
    if (!value.is_number_unsigned()) {
        return std::nullopt;
    }
    return value.get<std::uint64_t>();
}

Error bad(std::string text) {
    return Error{ErrorCode::BadInput, std::move(text)};
}

bool is_message(const Document& message, std::size_t size_min) {
    return message.is_array() && message.size() >= size_min && unsigned_of(message[0]);
}

}  // namespace

std::string_view to_string(ReplyStatus status) {
    switch (status) {
        case ReplyStatus::Ok:
            return "ok";
        case ReplyStatus::More:
            return "more";
        case ReplyStatus::Error:
            return "error";
    }
    return "";
}

Result<Document> decode_document(MessageView bytes) {
    if (!is_acceptable(bytes)) {
        return bad("not one MessagePack value within the limits of the local API");
    }
    return tree_of_acceptable(bytes);
}

MessageBytes encode(const Request& request) {
    return encode_document(
        Document::array({kApiVersion, request.id, request.op, request.arguments}));
}

MessageBytes encode(const Reply& reply) {
    MessageBytes bytes = reply_head(reply.id, reply.status);
    append(bytes, readable_bytes(reply.payload));
    return bytes;
}

MessageBytes encode_event(std::uint64_t epoch, std::uint64_t seq, const Document& event) {
    return readable_bytes(Document::array({kApiVersion, "event", epoch, seq, event}));
}

MessageBytes encode_heartbeat(std::uint64_t epoch, std::uint64_t seq) {
    return encode_document(Document::array({kApiVersion, "heartbeat", epoch, seq}));
}

Result<Request> decode_request(MessageView bytes, std::uint64_t& request_id) {
    request_id = 0;
    Result<Document> decoded = decode_document(bytes);
    if (!decoded) {
        return decoded.error();
    }
    const Document& message = *decoded;
    if (!is_message(message, 2)) {
        return bad("a request is an array [1, request_id, op, arguments]");
    }
    const auto id = unsigned_of(message[1]);
    if (!id || *id > kRequestIdMax) {
        return bad("request_id must be an unsigned integer below 2^63");
    }
    request_id = *id;
    if (message[0] != kApiVersion) {
        return bad("this agent speaks version 1 of the local API");
    }
    if (message.size() < 4 || !message[2].is_string() || !message[3].is_object()) {
        return bad(
            "a request is an array [1, request_id, op, arguments], op a string, arguments a map");
    }
    return Request{*id, message[2].get<std::string>(), message[3]};
}

Result<Reply> decode_reply(MessageView bytes) {
    Result<Document> decoded = decode_document(bytes);
    if (!decoded) {
        return decoded.error();
    }
    Document& message = *decoded;
    if (!is_message(message, 4) || message[0] != kApiVersion || !unsigned_of(message[1]) ||
        !message[2].is_string()) {
        return bad("not a reply of version 1 of the local API");
    }
    const auto status = message[2].get<std::string>();
    for (const ReplyStatus known : {ReplyStatus::Ok, ReplyStatus::More, ReplyStatus::Error}) {
        if (status == to_string(known)) {
            return Reply{message[1].get<std::uint64_t>(), known, std::move(message[3])};
        }
    }
    return bad("a reply of unknown status");
}

Document error_payload(std::string_view code, std::string_view message) {
    return Document{{"code", code}, {"message", message}};
}

std::vector<MessageBytes> encode_pages(std::uint64_t request_id,
                                       const Document& document,
                                       std::string_view array_key) {
    const Document& elements = array_key.empty() ? document : document.at(std::string(array_key));
    if (elements.is_array()) {
        return PageWriter(request_id, document, array_key).finish();
    }
    MessageBytes whole = encode(Reply{request_id, ReplyStatus::Ok, document});
    if (whole.size() > kMessageBytesMax && document.is_object()) {
        return PageWriter(request_id, document).finish();
    }
    return {std::move(whole)};
}

std::vector<MessageBytes> encode_elements(std::uint64_t request_id,
                                          std::span<const MessageBytes> elements) {
    PageWriter writer(request_id, Document::array());
    for (const MessageBytes& element : elements) {
        writer.add_encoded(element);
    }
    return writer.finish();
}

void append_page(Document& whole, Document page) {
    if (whole.is_array() && page.is_array()) {
        for (Document& element : page) {
            whole.push_back(std::move(element));
        }
        return;
    }
    if (whole.is_object() && page.is_object()) {
        for (auto& [key, value] : page.items()) {
            Document& kept = whole[key];
            if (kept.is_array() && value.is_array()) {
                append_page(kept, std::move(value));
            } else {
                kept = std::move(value);
            }
        }
        restore_whole_values(whole);
        return;
    }
    whole = std::move(page);
}

}  // namespace local
}  // namespace memberd

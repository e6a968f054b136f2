// Decodes any bytes as a message of the local API: as the agent decodes a request, and as the C++
// library decodes a reply or an event. Our reader of MessagePack must agree with that of
// nlohmann/json, and what it accepts must survive encoding and decoding.
#include <cstddef>
#include <cstdint>

#include "membership/local_api/page_joiner.hpp"
#include "membership/local_api/page_writer.hpp"
#include "membership/local_protocol.hpp"
#include "membership/publication.hpp"
#include "membership/view.hpp"
#include "tests/support/fuzz/expect.hpp"

namespace memberd::tests {
namespace {

// Compares the encodings, because NaN differs from itself.
bool is_same_value(const Document& one, const Document& other) {
    return Document::to_msgpack(one) == Document::to_msgpack(other);
}

void read_request(local::MessageView bytes) {
    std::uint64_t id = 0;
    const auto request = local::decode_request(bytes, id);
    expect(id <= local::kRequestIdMax, "a reply can repeat the id");
    if (request) {
        const auto again = local::decode_request(local::encode(*request), id);
        expect(again && id == request->id && again->op == request->op &&
                   is_same_value(again->arguments, request->arguments),
               "a request survives a round trip");
    }
}

Document joined_with_itself(std::uint64_t id, local::MessageView page) {
    local::PageJoiner joiner;
    expect(joiner.add(id, page) && joiner.add(id, page), "both readers accept a reply");
    return local::tree_of_acceptable(joiner.finish());
}

void join_pages(const local::Reply& reply, local::MessageView bytes) {
    joined_with_itself(reply.id, bytes);
    Document whole;
    local::append_page(whole, reply.payload);
    local::append_page(whole, reply.payload);
    if (reply.status == local::ReplyStatus::Error || whole.contains(local::kWholeKey)) {
        return;  // An error has one page, and the pieces of an unfinished value have no fixed
                 // place.
    }
    // Encoded again, because a page of an agent repeats no key.
    expect(is_same_value(whole, joined_with_itself(reply.id, local::encode(reply))),
           "both ways to join pages agree");
}

void read_snapshot(const Document& payload) {
    if (const auto view = view_from_snapshot(payload)) {
        const auto again = view_from_snapshot(to_snapshot(*view));
        expect(again && is_same_value(to_snapshot(*again), to_snapshot(*view)),
               "a snapshot survives a round trip");
    }
}

void read_event(const Document& document) {
    if (const auto event = event_from_document(document)) {
        View(1, event->seq - 1, "", Members()).apply(*event);
        const auto again = event_from_document(to_document(*event));
        expect(again && is_same_value(to_document(*again), to_document(*event)),
               "an event survives a round trip");
    }
}

// Of repeated keys, a Document keeps the last. Any of them may count for the reader of bytes.
bool may_repeat_keys(local::MessageView bytes, const Document& document) {
    return Document::to_msgpack(document).size() != bytes.size();
}

void read_message(local::MessageView bytes) {
    read_request(bytes);
    local::PageJoiner().add(1, bytes);
    const auto document = local::decode_document(bytes);
    if (!document) {
        return;
    }
    expect(is_same_value(*document,
                         Document::from_msgpack(local::MessageBytes(bytes.begin(), bytes.end()))),
           "another reader finds the same value");
    static_cast<void>(document->dump());  // This throws unless all texts are UTF-8.
    if (const auto reply = local::decode_reply(bytes)) {
        join_pages(*reply, bytes);
        read_snapshot(reply->payload);
    } else if (const auto publication = local::decode_publication(bytes);
               publication && publication->kind == local::PublicationKind::Event) {
        read_event((*document)[4]);
        const auto event = event_from_document((*document)[4]);
        expect(may_repeat_keys(bytes, *document) ||
                   (event ? publication->event &&
                                is_same_value(to_document(*publication->event), to_document(*event))
                          : !publication->event),
               "the bytes and their document give the same event");
    }
}

}  // namespace
}  // namespace memberd::tests

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    memberd::tests::read_message({data, size});
    return 0;
}

// The messages of the local API: the limits of MessagePack, requests, replies and pages.
#include "membership/local_protocol.hpp"

#include <limits>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "membership/local_api/page_joiner.hpp"
#include "membership/publication.hpp"

namespace memberd::local {
namespace {

MessageBytes pack(const Document& document) {
    return Document::to_msgpack(document);
}

TEST(MsgpackScan, AcceptsWhatTheLocalApiAllows) {
    const Document document{{"nil", nullptr},
                            {"yes", true},
                            {"small", -5},
                            {"large", std::numeric_limits<std::uint64_t>::max()},
                            {"lowest", std::numeric_limits<std::int64_t>::min()},
                            {"half", 0.5},
                            {"text", std::string(70'000, 'x')},
                            {"umlaut", "\xc3\xbc"},
                            {"list", {1, 2, {3, Document::object()}}}};

    EXPECT_TRUE(is_acceptable(pack(document)));
    EXPECT_EQ(*decode_document(pack(document)), document);
}

TEST(MsgpackScan, APositiveIntegerMayHaveASignedForm) {
    std::uint64_t id = 0;

    const auto request = decode_request(MessageBytes{0x94, 0xd0, 0x01, 0xd1, 0x00, 0x80, 0xa1, 'x',
                                                     0x81, 0xa1, 'n', 0xd2, 0, 0, 0, 3},
                                        id);

    ASSERT_TRUE(request) << request.error().text;
    EXPECT_EQ(id, 128U);
    EXPECT_TRUE(request->arguments.at("n").is_number_unsigned());
    EXPECT_FALSE(decode_request(MessageBytes{0x94, 0x01, 0xd0, 0xff, 0xa1, 'x', 0x80}, id));
}

TEST(MsgpackScan, RefusesEverythingButExactlyOneValue) {
    MessageBytes bytes = pack(Document{1, "two", {{"three", 3}}});
    for (std::size_t size = 0; size < bytes.size(); ++size) {
        EXPECT_FALSE(is_acceptable(MessageView(bytes).first(size))) << size;
    }
    EXPECT_TRUE(is_acceptable(bytes));
    bytes.push_back(0xc0);
    EXPECT_FALSE(is_acceptable(bytes));
}

TEST(MsgpackScan, RefusesImpossibleCountsWithoutAllocatingMemory) {
    EXPECT_FALSE(is_acceptable(MessageBytes{0xdd, 0xff, 0xff, 0xff, 0xff}));
    EXPECT_FALSE(is_acceptable(MessageBytes{0xdf, 0x7f, 0xff, 0xff, 0xff}));
    EXPECT_FALSE(is_acceptable(MessageBytes{0xdb, 0xff, 0xff, 0xff, 0xff, 'x'}));
}

TEST(MsgpackScan, AllowsNestingUpToSixteen) {
    MessageBytes bytes(kDepthMax - 1, 0x91);
    bytes.push_back(0x90);
    EXPECT_TRUE(is_acceptable(bytes));
    bytes.insert(bytes.begin(), 0x91);
    EXPECT_FALSE(is_acceptable(bytes));
    EXPECT_FALSE(is_acceptable(MessageBytes(200'000, 0x91)));
}

TEST(MsgpackScan, LimitsTheSizeOfMapsAndRequiresTextKeys) {
    Document map = Document::object();
    for (std::uint32_t i = 0; i < kMapEntriesMax; ++i) {
        map[std::to_string(i)] = i;
    }
    EXPECT_TRUE(is_acceptable(pack(map)));
    map["more"] = 1;
    EXPECT_FALSE(is_acceptable(pack(map)));
    EXPECT_FALSE(is_acceptable(MessageBytes{0x81, 0x01, 0x02}));
    EXPECT_FALSE(is_acceptable(MessageBytes{0x81, 0x90, 0x02}));
    EXPECT_TRUE(is_acceptable(MessageBytes{0x81, 0xa1, 'k', 0x02}));
}

TEST(MsgpackScan, RefusesBinariesExtensionsAndTheUnusedByte) {
    EXPECT_FALSE(is_acceptable(MessageBytes{0xc4, 0x01, 0x00}));
    EXPECT_FALSE(is_acceptable(MessageBytes{0xd4, 0x01, 0x00}));
    EXPECT_FALSE(is_acceptable(MessageBytes{0xc7, 0x00, 0x01}));
    EXPECT_FALSE(is_acceptable(MessageBytes{0xc1}));
}

TEST(MsgpackScan, RefusesTextThatIsNotUtf8) {
    const auto text = [](std::string_view bytes) {
        MessageBytes packed{static_cast<std::uint8_t>(0xa0 + bytes.size())};
        packed.append_range(bytes);
        return is_acceptable(packed);
    };
    EXPECT_TRUE(text("\xf0\x9f\x98\x80"));
    EXPECT_FALSE(text("\xff"));
    EXPECT_FALSE(text("\xc3"));
    EXPECT_FALSE(text("\xc0\x80"));
    EXPECT_FALSE(text("\xe0\x80\x80"));
    EXPECT_FALSE(text("\xed\xa0\x80"));
    EXPECT_FALSE(text("\xf4\x90\x80\x80"));
}

TEST(MsgpackScan, AcceptsOnlyWhatCanBeDecodedAndWritten) {
    Random random(7);
    int accepted = 0;
    for (int i = 0; i < 200'000; ++i) {
        MessageBytes bytes(1 + random.below(12));
        for (auto& byte : bytes) {
            byte = static_cast<std::uint8_t>(random.below(256));
        }
        if (is_acceptable(bytes)) {
            ++accepted;
            const auto document = decode_document(bytes);
            ASSERT_TRUE(document);
            static_cast<void>(document->dump());
        }
    }
    EXPECT_GT(accepted, 100);
}

TEST(LocalProtocol, RequestsAndRepliesAreReadAsTheyWereWritten) {
    std::uint64_t id = 0;
    const auto request = decode_request(encode(Request{7, "why", {{"name", "a"}}}), id);
    ASSERT_TRUE(request);
    EXPECT_EQ(id, 7U);
    EXPECT_EQ(request->op, "why");
    EXPECT_EQ(request->arguments, (Document{{"name", "a"}}));

    const auto reply = decode_reply(encode(Reply{8, ReplyStatus::Error, error_payload("c", "m")}));
    ASSERT_TRUE(reply);
    EXPECT_EQ(reply->id, 8U);
    EXPECT_EQ(reply->status, ReplyStatus::Error);
    EXPECT_EQ(reply->payload["code"], "c");
}

TEST(LocalProtocol, AnInvalidRequestIsRefusedWithItsIdIfThatIsReadable) {
    std::uint64_t id = 99;
    EXPECT_FALSE(decode_request(pack("nonsense"), id));
    EXPECT_EQ(id, 0U);
    EXPECT_FALSE(decode_request(pack({1, 5, 6, Document::object()}), id));
    EXPECT_EQ(id, 5U);
    EXPECT_FALSE(decode_request(pack({1, 5, "op", {1, 2}}), id));
    EXPECT_FALSE(decode_request(pack({2, 5, "op", Document::object()}), id));
    EXPECT_EQ(id, 5U);
    EXPECT_FALSE(decode_request(pack({1, -5, "op", Document::object()}), id));
    EXPECT_EQ(id, 0U);
    // Later versions may add fields.
    EXPECT_TRUE(decode_request(pack({1, 5, "op", Document::object(), "more"}), id));
}

TEST(LocalProtocol, PublicationsOfUnknownKindsAreIgnored) {
    const auto heartbeat = decode_publication(encode_heartbeat(3, 4));
    ASSERT_TRUE(heartbeat);
    EXPECT_EQ(heartbeat->kind, PublicationKind::Heartbeat);
    EXPECT_EQ(heartbeat->epoch, 3U);
    EXPECT_EQ(heartbeat->seq, 4U);
    const auto event = decode_publication(encode_event(3, 5, {{"seq", 5}}));
    ASSERT_TRUE(event);
    EXPECT_EQ(event->seq, 5U);
    EXPECT_FALSE(event->event) << "it lacks a time and a type";
    const auto unknown = decode_publication(pack({1, "later", "anything"}));
    ASSERT_TRUE(unknown);
    EXPECT_EQ(unknown->kind, PublicationKind::Unknown);
    EXPECT_FALSE(decode_publication(pack({1, "event", 3})));
}

// Joins the pages of a document, both decoded and encoded.
Document reassembled(const std::vector<MessageBytes>& pages) {
    PageJoiner joiner;
    Document whole;
    for (std::size_t i = 0; i < pages.size(); ++i) {
        EXPECT_LE(pages[i].size(), kMessageBytesMax);
        auto reply = decode_reply(pages[i]);
        EXPECT_TRUE(reply);
        EXPECT_EQ(reply->status, i + 1 == pages.size() ? ReplyStatus::Ok : ReplyStatus::More);
        EXPECT_EQ(joiner.add(reply->id, pages[i]), reply->status);
        append_page(whole, std::move(reply->payload));
    }
    EXPECT_TRUE(Document::from_msgpack(joiner.finish()) == whole);
    return whole;
}

// Takes 1 s.
TEST(LocalProtocol, PagesKeepTheLimitAndMakeUpTheDocument) {
    Document elements = Document::array();
    for (int i = 0; i < 10'000; ++i) {
        elements.push_back({{"name", "member-" + std::to_string(i)},
                            {"text", std::string(static_cast<std::size_t>(i % 300), 'x')}});
    }
    const auto pages = encode_pages(1, elements);
    EXPECT_GT(pages.size(), 5U);
    EXPECT_EQ(reassembled(pages), elements);

    const Document map{{"epoch", 1}, {"seq", 2}, {"members", elements}};
    const auto map_pages = encode_pages(1, map, "members");
    EXPECT_GT(map_pages.size(), 5U);
    const Document whole = reassembled(map_pages);
    EXPECT_EQ(whole["members"], elements);
    EXPECT_EQ(whole["seq"], 2);
    EXPECT_EQ(whole.size(), 3U);
}

TEST(LocalProtocol, PagesWithValuesOfEveryWidthAreJoined) {
    Document values{nullptr, true, 0.5, 0.1, Document::object(), Document::array()};
    for (const std::int64_t size : {1L, 100L, 200L, 300L, 70'000L, 5'000'000'000L}) {
        values.insert(values.end(),
                      {size, -size, std::string(static_cast<std::size_t>(size % 100'000), 'x')});
    }
    const Document page{{"values", values}, {"last", 1}};
    const Document whole =
        reassembled({pack({1, 7, "more", page}), pack({1, 7, "ok", page, "of a later version"})});
    EXPECT_EQ(whole["values"].size(), 2 * values.size());
    for (const Document& value : values) {
        EXPECT_EQ(reassembled({pack({1, 7, "more", page}), pack({1, 7, "ok", value})}).type(),
                  decode_document(pack(value))->type());
    }
}

TEST(LocalProtocol, OnlyRepliesToTheRequestAreJoinedAndAnErrorReplacesThem) {
    PageJoiner joiner;
    const MessageBytes page = pack({1, 7, "more", {{"members", {1, 2}}}});
    for (std::size_t size = 0; size < page.size(); ++size) {
        EXPECT_FALSE(joiner.add(7, MessageView(page).first(size)));
    }
    for (const Document& other :
         {Document{1, 8, "ok", 0}, Document{2, 7, "ok", 0}, Document{1, 7, "later", 0},
          Document{1, 7, 0, 0}, Document{1, 7, "ok"}, Document(7)}) {
        EXPECT_FALSE(joiner.add(7, pack(other))) << other;
    }
    EXPECT_EQ(joiner.add(7, page), ReplyStatus::More);
    EXPECT_EQ(joiner.add(7, pack({1, 7, "error", error_payload("limit", "no")})),
              ReplyStatus::Error);
    EXPECT_EQ(Document::from_msgpack(joiner.finish()), error_payload("limit", "no"));
}

TEST(LocalProtocol, OtherArraysOfTheDocumentAreInOnePageOnly) {
    Document elements = Document::array();
    for (int i = 0; i < 2'000; ++i) {
        elements.push_back(std::string(400, 'x'));
    }
    const Document map{{"asked", {"a", "b"}}, {"name", "x"}, {"evidence", elements}};
    const auto pages = encode_pages(1, map, "evidence");
    EXPECT_GT(pages.size(), 2U);
    EXPECT_TRUE(reassembled(pages) == map);  // too long to be printed
}

// An overview whose status lists `count` members for each of two services.
Document overview_with(std::size_t count) {
    const std::vector<std::string> names(count, std::string(43, 'n'));
    const Document service{{"service", "w\xc3\xa4"}, {"runs", names}};
    return {{"seq", 2},
            {"status", {{"exit", 1}, {"services", Document::array({service, service})}}},
            {"members", std::vector<std::string>(1000, std::string(1500, 'm'))}};
}

// Takes 1 s.
TEST(LocalProtocol, AValueOfAnySizeArrivesWhole) {
    // Around 2,975, the status just fills a page.
    for (const std::size_t count : {100U, 1000U, 2970U, 2975U, 2977U, 2980U, 10'000U}) {
        const Document overview = overview_with(count);
        const auto pages = encode_pages(1, overview, "members");
        EXPECT_TRUE(reassembled(pages) == overview) << count;
        EXPECT_LE(pages.size(), 9 + count / 2500) << "a large value is sent only once";
    }
}

TEST(LocalProtocol, AValueThatExceedsAPageIsNilInTheFirstPageAndMissingInTheOthers) {
    const auto pages = encode_pages(1, overview_with(10'000), "members");

    std::size_t member_count = 0;
    for (const MessageBytes& page : pages) {
        const Document payload = decode_reply(page)->payload;
        EXPECT_EQ(payload["seq"], 2);
        EXPECT_EQ(payload.contains("status"), &page == &pages.front());
        EXPECT_TRUE(payload.value("status", Document()).is_null());
        member_count += payload["members"].size();
    }
    EXPECT_EQ(member_count, 1000U);
}

TEST(LocalProtocol, EveryArrayOfAMapIsSplitAndAMapMayHaveManyKeys) {
    Document map{{"unlisted", std::vector<std::string>(10'000, std::string(43, 'n'))}};
    for (int i = 0; i < 20; ++i) {
        map["key-" + std::to_string(i)] = i;
    }
    EXPECT_TRUE(reassembled(encode_pages(1, map)) == map);
    map["members"] = {1, 2};
    EXPECT_TRUE(reassembled(encode_pages(1, map, "members")) == map);
}

TEST(LocalProtocol, AnElementThatExceedsAPageMakesAnError) {
    const Document element = std::string(kMessageBytesMax, 'x');
    const std::vector<MessageBytes> encoded{Document::to_msgpack(element)};
    for (const auto& pages :
         {encode_pages(1, Document::array({1, element})), encode_elements(1, encoded)}) {
        ASSERT_EQ(pages.size(), 1U);
        EXPECT_EQ(decode_reply(pages[0])->payload["code"], "limit");
    }
}

TEST(LocalProtocol, AnEmptyDocumentHasOnePage) {
    EXPECT_EQ(reassembled(encode_pages(1, Document::array())), Document::array());
    EXPECT_EQ(reassembled(encode_pages(1, Document::object())), Document::object());
    const Document map{{"state", nullptr}, {"evidence", Document::array()}};
    EXPECT_EQ(reassembled(encode_pages(1, map, "evidence")), map);
}

TEST(LocalProtocol, ARuntimeDirectoryMustLeaveSpaceForTheNameOfTheSocket) {
    // "/control.sock" is 13 bytes long.
    EXPECT_TRUE(check_runtime_dir_length(std::string(107 - 14, 'x')));
    EXPECT_FALSE(check_runtime_dir_length(std::string(107 - 13, 'x')));
}

}  // namespace
}  // namespace memberd::local

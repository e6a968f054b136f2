// The description of a member's document (local_api/member_fields.hpp) has every field of the
// structs, the manual has every key, and the reader accepts what other versions write.
#include <fstream>
#include <iterator>
#include <string>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/member_info.hpp"
#include "membership/service_document.hpp"
#include "tests/support/paths.hpp"
#include "tests/support/unit/filled.hpp"

namespace memberd {
namespace {

MemberInfo filled_member() {
    auto member = tests::filled<MemberInfo>();
    member.resting = {instance_name(member.name, member.services.front())};
    return member;
}

TEST(MemberFields, EveryFieldOfTheStructsIsDescribed) {
    const Result<MemberInfo> read = member_from_document(to_document(filled_member()));

    ASSERT_TRUE(read) << read.error().text;
    EXPECT_TRUE(*read == filled_member())
        << "member_fields.hpp lacks a field. It writes " << to_document(filled_member()).dump();
}

TEST(MemberFields, EveryKeyIsInTheManual) {
    std::ifstream file(tests::source_path("docs/reference/LOCAL_API.md"));
    const std::string manual(std::istreambuf_iterator<char>(file), {});
    const std::size_t of_member = manual.find("A **member** is a map");
    const std::size_t of_instance = manual.find("Each entry of `services` is", of_member);
    const std::size_t end = manual.find("An **event** is a map", of_instance);
    ASSERT_NE(end, std::string::npos);
    const auto expect_keys = [](const Document& document, const std::string& text) {
        for (const auto& entry : document.items()) {
            EXPECT_TRUE(text.contains('`' + entry.key() + '`') ||
                        text.contains('"' + entry.key() + "\":"))
                << "LOCAL_API.md lacks " << entry.key();
        }
    };
    const Document member = to_document(filled_member());

    expect_keys(member, manual.substr(of_member, of_instance - of_member));
    expect_keys(member["services"][0], manual.substr(of_instance, end - of_instance));
}

TEST(MemberFields, UnknownKeysAreIgnored) {
    Document later = to_document(filled_member());
    later["unknown"] = "r1";
    later["services"][0]["unknown"] = Document::array();
    later["services"][0]["keys"]["unknown"] = 1;

    const Result<MemberInfo> read = member_from_document(later);

    ASSERT_TRUE(read);
    EXPECT_TRUE(*read == filled_member());
}

TEST(MemberFields, AnErrorNamesTheFirstWrongKey) {
    Document member = to_document(filled_member());
    member["zone"] = 1;
    member.erase("since");

    EXPECT_EQ(member_from_document(member).error().text, "a document has no valid \"zone\"");
}

// As with `memberctl run --tag a=1 --tag b=2 --tag a=3`.
TEST(MemberFields, AnOfferHasTheLastValueOfARepeatedTag) {
    ServiceInstance offer;
    offer.tags = {{"a", "1"}, {"b", "2"}, {"a", "3"}};

    EXPECT_EQ(offer_document(offer)["tags"].dump(), R"({"a":"3","b":"2"})");
}

}  // namespace
}  // namespace memberd

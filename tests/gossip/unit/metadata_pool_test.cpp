// The bytes and limits of a member's metadata (wire/metadata.cpp), and the pool that stores it
// once.
#include "gossip/table/metadata_pool.hpp"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "gossip/members/ring_digest.hpp"
#include "gossip/wire/messages.hpp"
#include "tests/support/unit/allocation_count.hpp"
#include "tests/support/unit/filled.hpp"
#include "tests/support/unit/wire_samples.hpp"

namespace memberd {
namespace {

using tests::sample_metadata;
using Buffer = std::vector<std::uint8_t>;

Buffer encoded(const Metadata& metadata) {
    Buffer buffer;
    encode_metadata(metadata, buffer);
    return buffer;
}

// Adds `count` tags with different keys.
void set_tags(Metadata& metadata, std::size_t count, std::size_t value_bytes) {
    metadata.tags.clear();
    for (std::size_t i = 0; i < count; ++i) {
        metadata.tags.emplace_back("key-" + std::to_string(1000 + i),
                                   std::string(value_bytes, 'v'));
    }
}

TEST(Metadata, IsReadAsItWasWritten) {
    for (const auto& sample : tests::metadata_samples()) {
        const auto metadata = decode_metadata(sample.bytes);
        ASSERT_TRUE(metadata.has_value()) << sample.name;
        EXPECT_TRUE(is_valid(*metadata)) << sample.name;
        EXPECT_EQ(encoded(*metadata), sample.bytes) << sample.name;
    }
    EXPECT_EQ(decode_metadata(encoded(sample_metadata())), sample_metadata());
}

TEST(Metadata, EveryFieldOfTheStructIsEncoded) {
    auto metadata = tests::filled<Metadata>();
    metadata.endpoint = sample_metadata().endpoint;
    metadata.machine_boot |= std::uint64_t{1} << 63U;

    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
}

TEST(Metadata, TheIdOfTheKeyIsFoundAfterElementsOfLaterVersions) {
    Metadata metadata = sample_metadata();
    const Buffer without = encoded(metadata);
    metadata.key_id = 0x01020304;
    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);

    // The first byte has the number of elements.
    Buffer more = without;
    more.front() = static_cast<std::uint8_t>(more.front() + 2);
    for (const int byte : {0x91, 0x01, 0xc4, 0x04, 0x01, 0x02, 0x03, 0x04}) {
        more.push_back(static_cast<std::uint8_t>(byte));
    }
    EXPECT_EQ(decode_metadata(more), metadata);
}

TEST(Metadata, TellsWhichKeysAreAccepted) {
    Metadata metadata = sample_metadata();
    metadata.key_id = 7;
    for (const std::vector<std::uint32_t>& ids : {std::vector<std::uint32_t>{7}, {7, 0xfffffffe}}) {
        metadata.accepted_keys = ids;
        EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
    }
}

TEST(Metadata, TellsItsTroubleWithAndWithoutKeys) {
    Metadata metadata = sample_metadata();
    metadata.trouble = "loses many packets";
    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
    metadata.key_id = 7;
    metadata.accepted_keys = {7, 8};
    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
}

TEST(Metadata, TellsTheWeightThatPeopleHaveSetOnlyIfItDiffers) {
    Metadata metadata = sample_metadata();
    const std::size_t usual = encoded(metadata).size();
    metadata.set_weight_milli = 1000;
    EXPECT_EQ(encoded(metadata).size(), usual + 3);
    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
    metadata.key_id = 7;
    metadata.accepted_keys = {7, 8};
    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
}

TEST(Metadata, TellsThatItIsAProgram) {
    Metadata metadata = sample_metadata();
    const std::size_t usual = encoded(metadata).size();
    metadata.is_program = true;
    EXPECT_EQ(encoded(metadata).size(), usual + 1);
    EXPECT_EQ(decode_metadata(encoded(metadata)), metadata);
}

TEST(Metadata, IsValidUpToEachLimit) {
    const auto valid_with = [](const auto& change) {
        Metadata metadata = sample_metadata();
        change(metadata);
        return is_valid(metadata);
    };
    EXPECT_TRUE(valid_with([](Metadata& p) { p.name = std::string(kNameBytesMax, 'n'); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.name = std::string(kNameBytesMax + 1, 'n'); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.name.clear(); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.name = "a\nb"; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.name = "\xff"; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.instance = 0; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.endpoint.port = 0; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.endpoint.ip = {}; }));
    EXPECT_TRUE(valid_with([](Metadata& p) { p.zone.clear(); }));
    EXPECT_TRUE(valid_with([](Metadata& p) { p.zone = std::string(kZoneBytesMax, 'z'); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.zone = std::string(kZoneBytesMax + 1, 'z'); }));
    EXPECT_TRUE(valid_with([](Metadata& p) { p.weight_milli = kWeightMilliMax; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.weight_milli = kWeightMilliMax + 1; }));
    EXPECT_TRUE(valid_with([](Metadata& p) { set_tags(p, kTagCountMax, 1); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { set_tags(p, kTagCountMax + 1, 1); }));
    EXPECT_TRUE(valid_with([](Metadata& p) { set_tags(p, 1, kTagValueBytesMax); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { set_tags(p, 1, kTagValueBytesMax + 1); }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.tags = {{"", "v"}}; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.tags = {{"b", ""}, {"a", ""}}; }));
    EXPECT_FALSE(valid_with([](Metadata& p) { p.tags = {{"a", ""}, {"a", ""}}; }));
    EXPECT_TRUE(
        valid_with([](Metadata& p) { p.tags = {{std::string(kTagKeyBytesMax, 'k'), ""}}; }));
    EXPECT_FALSE(
        valid_with([](Metadata& p) { p.tags = {{std::string(kTagKeyBytesMax + 1, 'k'), ""}}; }));
}

TEST(Metadata, IsValidUpToTheLimitOfItsSize) {
    Metadata metadata = sample_metadata();
    set_tags(metadata, 16, 480);
    const std::size_t room = kMetadataBytesMax - encoded(metadata).size();
    ASSERT_GT(room, 32U);
    // type bytes of a key with three bytes and of its value
    const std::size_t overhead = 1 + 3 + 3;
    metadata.tags.emplace_back("zzz", std::string(room - overhead, 'v'));
    // Seventeen tags are 34 strings. The type bytes of the array take as much space as with
    // sixteen.
    ASSERT_EQ(encoded(metadata).size(), kMetadataBytesMax);
    metadata.version = "0.9.0";  // It takes no room from the tags.
    ASSERT_EQ(encoded(metadata).size(), kMetadataBytesMax);
    EXPECT_TRUE(is_valid(metadata));
    metadata.tags.back().second += 'v';
    EXPECT_FALSE(is_valid(metadata));
}

TEST(Metadata, KeepsFieldsOfALaterVersionUnread) {
    Buffer bytes = encoded(sample_metadata());
    bytes[0] = 0x99;
    bytes.insert(bytes.end(), {0x81, 0xa1, 'x', 0xca, 0, 0, 0, 0});

    EXPECT_EQ(decode_metadata(bytes), sample_metadata());
    MetadataPool pool;
    const MetadataId later = pool.acquire(bytes);
    ASSERT_NE(later, kNoMetadata);
    EXPECT_NE(later, pool.acquire(sample_metadata()));
    EXPECT_EQ(pool[later].encoded, bytes);
}

// PROTOCOL.md has the same numbers.
TEST(Metadata, HashesAreAsInTheProtocol) {
    EXPECT_EQ(name_key("blue"), 0xa9d131d3cc362513U);
    EXPECT_EQ(name_key("node-00007"), 0xa4c7c621124448e0U);
    MetadataPool pool;
    const auto samples = tests::metadata_samples();
    EXPECT_EQ(pool[pool.acquire(Bytes(samples[0].bytes))].content_hash, 0xe7c26db65f44a614U);
    EXPECT_EQ(pool[pool.acquire(Bytes(samples[1].bytes))].content_hash, 0x6a591c6f4b848f6dU);
}

TEST(Metadata, IsInvalidIfItIsCutOrTooLong) {
    MetadataPool pool;
    Buffer bytes = encoded(sample_metadata());
    for (std::size_t size = 0; size < bytes.size(); ++size) {
        EXPECT_EQ(decode_metadata(Bytes(bytes).first(size)), std::nullopt);
        EXPECT_EQ(pool.acquire(Bytes(bytes).first(size)), kNoMetadata);
    }
    bytes.push_back(0xc0);
    EXPECT_EQ(decode_metadata(bytes), std::nullopt);
    EXPECT_EQ(pool.acquire(bytes), kNoMetadata);
    EXPECT_EQ(pool.size(), 0U);
}

TEST(Metadata, ValidationAllocatesNoMemory) {
    Metadata metadata = sample_metadata();
    set_tags(metadata, kTagCountMax, 30);
    const Buffer bytes = encoded(metadata);

    const auto before = tests::allocation_count();
    wire::Reader reader(bytes);
    MetadataView view;
    const bool valid = read_metadata(reader, view);
    const auto after = tests::allocation_count();

    EXPECT_TRUE(valid);
    EXPECT_EQ(after - before, 0U);
    EXPECT_EQ(view.tag_count, kTagCountMax);
}

TEST(MetadataPool, GivesEqualMetadataOneIdAndCountsTheirUse) {
    MetadataPool pool;
    const MetadataId id = pool.acquire(sample_metadata());
    EXPECT_EQ(pool.acquire(Bytes(encoded(sample_metadata()))), id);
    EXPECT_NE(pool.acquire(sample_metadata("other")), id);
    EXPECT_EQ(pool.size(), 2U);
    EXPECT_EQ(pool[id].references, 2U);

    pool.retain(id);
    pool.release(id);
    pool.release(id);
    EXPECT_EQ(pool[id].references, 1U);
    pool.release(id);
    EXPECT_EQ(pool.size(), 1U);
    pool.retain(kNoMetadata);
    pool.release(kNoMetadata);
    EXPECT_EQ(pool.size(), 1U);
}

TEST(MetadataPool, StoresWhatTheEngineNeedsOften) {
    MetadataPool pool;
    Metadata metadata = sample_metadata("z\xc3\xbcrich-1");
    metadata.restarting = true;
    const MetadataId id = pool.acquire(metadata);
    const auto& entry = pool[id];
    EXPECT_EQ(entry.name(), metadata.name);
    EXPECT_EQ(entry.key, name_key(metadata.name));
    EXPECT_EQ(entry.instance, metadata.instance);
    EXPECT_EQ(entry.endpoint, metadata.endpoint);
    EXPECT_TRUE(entry.restarting);
    EXPECT_EQ(entry.encoded, encoded(metadata));
    EXPECT_EQ(pool.open(id), metadata);
    EXPECT_EQ(entry.ring_term, ring_digest_term(metadata.name, to_string(metadata.endpoint),
                                                metadata.weight_milli, metadata.zone));
}

TEST(MetadataPool, RingTermIgnoresFieldsThatDontMatterToTheRing) {
    MetadataPool pool;
    const auto term_with = [&pool](const auto& change) {
        Metadata metadata = sample_metadata();
        change(metadata);
        return pool[pool.acquire(metadata)].ring_term;
    };
    const auto term = term_with([](Metadata&) {});
    EXPECT_EQ(term, term_with([](Metadata& p) { p.tags.clear(); }));
    EXPECT_EQ(term, term_with([](Metadata& p) { p.health = Health::Unhealthy; }));
    EXPECT_EQ(term, term_with([](Metadata& p) { p.instance = 1; }));
    EXPECT_EQ(term, term_with([](Metadata& p) { p.restarting = true; }));
    EXPECT_NE(term, term_with([](Metadata& p) { p.name += "x"; }));
    EXPECT_NE(term, term_with([](Metadata& p) { p.zone += "x"; }));
    EXPECT_NE(term, term_with([](Metadata& p) { ++p.weight_milli; }));
    EXPECT_NE(term, term_with([](Metadata& p) { ++p.endpoint.port; }));
}

TEST(MetadataPool, AllocatesNoMemoryForKnownMetadata) {
    MetadataPool pool;
    const Buffer bytes = encoded(sample_metadata());
    const MetadataId id = pool.acquire(bytes);

    const auto before = tests::allocation_count();
    const MetadataId again = pool.acquire(bytes);
    pool.release(again);
    const auto after = tests::allocation_count();

    EXPECT_EQ(again, id);
    EXPECT_EQ(after - before, 0U);
}

// Compares the pool with a std::map. There are so few entries that the hash table's chains change
// often.
TEST(MetadataPool, AgreesWithAMapUnderRandomUse) {
    Random random(20);
    MetadataPool pool;
    std::map<std::string, std::vector<MetadataId>> held;
    for (int step = 0; step < 20'000; ++step) {
        const std::string name = "m" + std::to_string(random.below(300));
        auto& ids = held[name];
        if (ids.size() < 3 && random.chance(step % 4000 < 2000 ? 0.7 : 0.3)) {
            const MetadataId id = pool.acquire(sample_metadata(name));
            ASSERT_EQ(pool[id].name(), name);
            ASSERT_TRUE(ids.empty() || ids.front() == id);
            ids.push_back(id);
        } else if (!ids.empty()) {
            ASSERT_EQ(pool[ids.back()].name(), name);
            ASSERT_EQ(pool[ids.back()].references, ids.size());
            pool.release(ids.back());
            ids.pop_back();
        }
        const auto used =
            std::ranges::count_if(held, [](const auto& entry) { return !entry.second.empty(); });
        ASSERT_EQ(pool.size(), static_cast<std::size_t>(used));
    }
}

TEST(MetadataPool, DoesNotGrowWhenEntriesComeAndGo) {
    MetadataPool pool;
    for (int i = 0; i < 100; ++i) {
        pool.release(pool.acquire(sample_metadata("m" + std::to_string(i))));
    }
    const std::size_t bytes = pool.memory_bytes();
    for (int i = 100; i < 10'000; ++i) {
        pool.release(pool.acquire(sample_metadata("m" + std::to_string(i))));
    }
    EXPECT_EQ(pool.size(), 0U);
    EXPECT_EQ(pool.memory_bytes(), bytes);
}

}  // namespace
}  // namespace memberd

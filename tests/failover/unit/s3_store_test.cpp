// A bucket as a store: membership/addons/failover/store/s3_store.cpp, and how its address and its
// keys are found.
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <mutex>
#include <string>
#include <thread>
#include <tuple>
#include <utility>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cli/commands/store_admin/commands.hpp"
#include "membership/addons/failover/store/s3_client.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/os/os_clock.hpp"
#include "tests/support/unit/memory_storage.hpp"

namespace memberd::failover {
namespace {

using testing::HasSubstr;

constexpr const char* kObject = "office/db.json";

Transaction write_if(std::uint64_t revision, const std::string& value) {
    Transaction result;
    result.conditions = {{"slot/000", revision}};
    result.writes["slot/000"] = value;
    return result;
}

class S3StoreTest : public testing::Test {
  protected:
    MemoryStorage storage;
    std::unique_ptr<StoreClient> ash = open_s3_store(storage.address(), "db");
    std::unique_ptr<StoreClient> elm = open_s3_store(storage.address(), "db");
};

TEST_F(S3StoreTest, IsEmptyAtFirst) {
    const StoreReply reply = ash->run({});
    EXPECT_TRUE(reply.is_answered);
    EXPECT_TRUE(reply.entries.empty());
    EXPECT_EQ(reply.newest_write, 0U);
}

TEST_F(S3StoreTest, WritesOnlyIfTheConditionsHold) {
    const StoreReply created = ash->run(write_if(0, "held ash"));
    const std::uint64_t revision = created.entries.at("slot/000").revision;
    EXPECT_EQ(created.newest_write, revision);

    EXPECT_EQ(elm->run(write_if(0, "held elm")).entries.at("slot/000").value, "held ash");
    const StoreReply replaced = elm->run(write_if(revision, "held elm"));
    EXPECT_EQ(replaced.entries.at("slot/000").value, "held elm");
    EXPECT_GT(replaced.newest_write, revision);
    EXPECT_EQ(ash->run(write_if(revision, "held ash again")).entries.at("slot/000").value,
              "held elm")
        << "what ash knows is old";
}

TEST_F(S3StoreTest, WritesThoughAnotherKeyHasChanged) {
    const std::uint64_t revision = ash->run(write_if(0, "held ash")).newest_write;
    Transaction other;
    other.writes["move"] = "asked elm slot/000";
    elm->run(other);

    const StoreReply reply = ash->run(write_if(revision, "free ash"));
    EXPECT_EQ(reply.entries.at("slot/000").value, "free ash");
    EXPECT_EQ(reply.entries.at("move").value, "asked elm slot/000");
}

TEST_F(S3StoreTest, NeedsOneRequestForAWriteIfNothingHasChanged) {
    const std::uint64_t revision = ash->run(write_if(0, "held ash")).newest_write;
    const int before = storage.request_count;
    ash->run(write_if(revision, "held ash 2"));
    EXPECT_EQ(storage.request_count, before + 1);
}

TEST_F(S3StoreTest, RemovesKeys) {
    Transaction all;
    all.writes = {{"move", "a"}, {"slot/000", "b"}, {"slot/001", "c"}, {"slot/002", "d"}};
    ash->run(all);
    Transaction removal;
    removal.removed = {"move"};
    removal.removed_from = "slot/001";
    const StoreReply reply = ash->run(removal);
    ASSERT_EQ(reply.entries.size(), 1U);
    EXPECT_TRUE(reply.entries.contains("slot/000"));
}

TEST_F(S3StoreTest, FindsItsWriteWhoseAnswerWasLost) {
    const std::uint64_t revision = ash->run(write_if(0, "held ash")).newest_write;
    storage.loses_answers = true;
    const StoreReply lost = ash->run(write_if(revision, "held ash 2"));
    EXPECT_FALSE(lost.is_answered);
    EXPECT_THAT(lost.problem, HasSubstr("doesn't answer"));

    storage.loses_answers = false;
    EXPECT_EQ(ash->run(write_if(revision, "held ash 3")).entries.at("slot/000").value,
              "held ash 2");
}

// So they also grow if somebody deletes the object.
TEST_F(S3StoreTest, NumbersItsWritesByTheClock) {
    const auto now = static_cast<std::uint64_t>(unix_milliseconds(os_wall_time()));
    EXPECT_GE(ash->run(write_if(0, "new")).newest_write, now);
}

TEST_F(S3StoreTest, LeavesObjectsOfOthersAlone) {
    storage.objects[kObject] = "holiday pictures";
    EXPECT_THAT(ash->run(write_if(0, "held ash")).problem, HasSubstr("isn't memberd's"));
    EXPECT_EQ(storage.objects[kObject], "holiday pictures");
}

// Takes 1 s.
TEST_F(S3StoreTest, IsRefusedIfItCantKeepOutASecondWriter) {
    const auto prove = [this] {
        return store::check_conditional_writes(storage.address(), [](int) {});
    };
    EXPECT_TRUE(prove());
    EXPECT_TRUE(storage.objects.empty());

    storage.has_racy_conditions = true;
    Status proven = prove();
    ASSERT_FALSE(proven);
    EXPECT_THAT(proven.error().text, HasSubstr("writers in at the same moment"));

    storage.has_conditions = false;
    proven = prove();
    ASSERT_FALSE(proven);
    EXPECT_THAT(proven.error().text, HasSubstr("If-None-Match"));

    storage.problem = "it accepts no connection";
    proven = prove();
    ASSERT_FALSE(proven);
    EXPECT_THAT(proven.error().text, HasSubstr("it accepts no connection"));
}

// Cloudflare's R2 takes one write a second for each object.
// Takes 1 s.
TEST_F(S3StoreTest, MayTakeFewWritesASecond) {
    using std::chrono::milliseconds;
    storage.pause = milliseconds(100);
    const auto begin = std::chrono::steady_clock::now();
    const Status proven =
        store::check_conditional_writes(storage.address(), [](int) {}, milliseconds(500));
    EXPECT_TRUE(proven) << proven.error().text;
    EXPECT_LT(std::chrono::steady_clock::now() - begin, std::chrono::seconds(15));
}

// Takes 6 s.
TEST_F(S3StoreTest, IsRefusedIfTwoMachinesGetInThroughDifferentServers) {
    const auto prove_twice = [this] {
        std::mutex first;
        std::mutex second;
        Status one;
        std::thread other(
            [&] { one = store::check_conditional_writes(storage.address(&first), [](int) {}); });
        const Status two = store::check_conditional_writes(storage.address(&second), [](int) {});
        other.join();
        return one ? two : one;
    };
    EXPECT_TRUE(prove_twice());
    storage.has_racy_conditions = true;
    const Status proven = prove_twice();
    ASSERT_FALSE(proven);
    EXPECT_THAT(proven.error().text, HasSubstr("two machines in"));
}

// Copies of an object may be late.
TEST_F(S3StoreTest, AnObjectIsGoneOnlyIfTheStorageSaysSoTwice) {
    ash->run(write_if(0, "held ash"));
    const auto object = std::exchange(storage.objects, {});

    EXPECT_FALSE(ash->run({}).is_answered);
    storage.objects = object;
    EXPECT_EQ(ash->run({}).entries.at("slot/000").value, "held ash");

    storage.objects.clear();
    EXPECT_FALSE(ash->run({}).is_answered);
    EXPECT_TRUE(ash->run({}).entries.empty());
}

// Each row, as the storage sends it.
TEST(StorageAnswers, EachHasItsOwnRow) {
    for (const S3Answer& row : storage_answers()) {
        const std::string code = row.code;
        const std::string text =
            code.empty() ? "<html>" : "<Error><Code>" + code + "</Code></Error>";
        EXPECT_EQ(&answer_of(row.status, text), &row) << row.status << ' ' << code;
    }
}

TEST(StorageAnswers, OnlyTheStorageItselfCanSayThatAnObjectIsMissing) {
    const auto meaning = [](int status, const std::string& text) {
        return answer_of(status, text).meaning;
    };
    EXPECT_EQ(meaning(404, "<?xml version='1.0'?><Error><Code>NoSuchKey</Code></Error>"),
              S3Meaning::Missing);
    for (const char* const text : {"404 page not found\n", "", "<html><h1>404 Not Found</h1>",
                                   "<Error><Code>NoSuchWebsite</Code></Error>"}) {
        EXPECT_EQ(meaning(404, text), S3Meaning::Failed) << text;
    }
    EXPECT_EQ(meaning(418, ""), S3Meaning::Refused);
}

TEST(S3Access, EachOfAmazonsCloudsHasItsOwnNames) {
    const std::string file = testing::TempDir() + "bucket-region";
    std::ofstream(file) << "aws_access_key_id = KEY\naws_secret_access_key = S\nall_proxy = "
                           "http://way-out:3128\naws_ca_bundle = /etc/ca.pem\n";
    S3Address address;
    address.keys_file = file;
    for (const auto& [region, endpoint] :
         {std::pair{"eu-west-1", "https://s3.eu-west-1.amazonaws.com"},
          std::pair{"cn-north-1", "https://s3.cn-north-1.amazonaws.com.cn"},
          std::pair{"eusc-de-east-1", "https://s3.eusc-de-east-1.amazonaws.eu"}}) {
        address.region = region;
        const auto access = find_access(address);
        ASSERT_TRUE(access);
        EXPECT_EQ(access->endpoint, endpoint);
        EXPECT_EQ(access->proxy, "http://way-out:3128");
        EXPECT_EQ(access->authority, "/etc/ca.pem");
    }
    std::ofstream(file, std::ios::app) << "no_proxy = localhost, .amazonaws.eu\n";
    EXPECT_EQ(find_access(address)->proxy, "");
}

TEST(S3Access, NoProxyNamesHostsAndNetworks) {
    const std::string file = testing::TempDir() + "bucket-proxy";
    S3Address address;
    address.keys_file = file;
    for (const auto& [endpoint, no_proxy, is_excepted] :
         {std::tuple{"http://10.1.2.3:9000", "localhost,10.0.0.0/8", true},
          {"http://10.1.2.3:9000", "localhost 10.1.2.3", true},
          {"http://10.1.2.3", "11.0.0.0/8, 10.1.2.0/31, 10.0.0.0/99, 10.0.0.0/x, 2.3", false},
          {"http://10.1.2.3/", "::/0", false},
          {"https://[fd00:9::7]:9000", "fd00:9::/32", true},
          {"https://[fd00:9::7]:9000", "[fd00:9:0::7]", true},
          {"https://[fd00:9::7]", "fd00:8::/32,0.0.0.0/0", false},
          {"https://MinIO.example.org:9000", ".Example.org", true},
          {"https://minio.example.org", "ample.org", false},
          {"https://minio.example.org", "*", true}}) {
        std::ofstream(file) << "aws_access_key_id = KEY\naws_secret_access_key = S\nall_proxy = "
                               "http://way-out:3128\nno_proxy = "
                            << no_proxy << '\n';
        address.endpoint = endpoint;
        EXPECT_EQ(find_access(address)->proxy, is_excepted ? "" : "http://way-out:3128")
            << endpoint << ' ' << no_proxy;
    }
}

TEST(StoreAddress, AnAtSignInTheQueryNamesNoUser) {
    const auto plain = parse_store_address("etcd://h:1?cert=/etc/a@b.pem");
    const auto with_user = parse_store_address("etcd://u@h:1?password=/run/memberd@a/x");

    ASSERT_TRUE(plain && with_user);
    EXPECT_EQ(plain->user + plain->certificate, "/etc/a@b.pem");
    EXPECT_EQ(with_user->user, "u");
    EXPECT_EQ(with_user->password_file, "/run/memberd@a/x");
}

TEST(S3Access, ComesFromAFileInAnyOfTheUsualForms) {
    const std::string file = testing::TempDir() + "bucket-keys";
    S3Address address;
    address.keys_file = file;
    for (const char* const text :
         {"aws_access_key_id = KEY\naws_secret_access_key = a=b/c\n",
          "aws_access_key_id = KEY\raws_secret_access_key = a=b/c\r",
          "\xef\xbb\xbf[default]\r\naws_access_key_id=KEY\r\naws_secret_access_key=a=b/c\r\n"
          "[profile other]\r\naws_access_key_id=OTHER\r\n",
          "# for S3\nexport AWS_ACCESS_KEY_ID=\"KEY\"\nexport AWS_SECRET_ACCESS_KEY='a=b/c'\n"}) {
        std::ofstream(file) << text;
        const auto access = find_access(address);
        ASSERT_TRUE(access) << text;
        EXPECT_EQ(access->key_id, "KEY") << text;
        EXPECT_EQ(access->secret, "a=b/c") << text;
        EXPECT_EQ(access->endpoint, "https://s3.us-east-1.amazonaws.com");
    }
    std::ofstream(file) << "aws_access_key_id = KEY\n";
    EXPECT_THAT(find_access(address).error().text, HasSubstr("aws_secret_access_key"));
    std::remove(file.c_str());
    EXPECT_THAT(find_access(address).error().text, HasSubstr("can't be read"));
}

}  // namespace
}  // namespace memberd::failover

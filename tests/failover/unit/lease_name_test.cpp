// What people call locks, what the store calls them, and how older versions are kept out.
#include "membership/addons/leases/rules/lease_name.hpp"

#include <set>
#include <string>

#include <gtest/gtest.h>

#include "chaos/model/memory_store.hpp"
#include "membership/addons/leases/rules/lease_machine.hpp"
#include "membership/addons/leases/rules/legacy_marker.hpp"

namespace memberd::failover {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

TEST(LeaseName, IsAnotherOneForEachLock) {
    std::set<std::string> stored;
    const std::string long_name =
        "rtsp://user@10.0.0.8:554/Streaming/Channels/101?transport=unicast&x=";
    const std::set<std::string> names{"invoices",
                                      "invoices:17",
                                      "invoices:42",
                                      "a b",
                                      "a_b",
                                      "a/b",
                                      "a%2Fb",
                                      "rtsp://10.0.0.8",
                                      long_name + "1",
                                      long_name + "2",
                                      "Bestellungen für Müller"};
    for (const std::string& name : names) {
        const auto found = lock_in_store(name);
        ASSERT_TRUE(found) << name;
        EXPECT_LE(found->size(), 64U) << "agents take no more";
        EXPECT_EQ(found->find('/'), std::string::npos) << *found;
        stored.insert(*found);
    }
    EXPECT_EQ(stored.size(), names.size());
    EXPECT_EQ(lock_in_store("nightly-report").value(), "nightly-report");
    for (const std::string wrong : {"", "a\nb", "tab\t", "\xff"}) {
        EXPECT_FALSE(lock_in_store(wrong)) << wrong;
    }
}

TEST(LeaseName, IsKnownInOlderVersionsByWhatIsBeforeANumber) {
    EXPECT_EQ(older_lock_in_store("invoices:17"), "invoices");
    EXPECT_EQ(older_lock_in_store("a:b:17"), "a:b");
    for (const std::string same : {"invoices", "a:b", "a:0", "a:99999", ":17", "a b:17"}) {
        EXPECT_EQ(older_lock_in_store(same), "") << same << " is the same, or was refused";
    }
}

class LegacyMarkerTest : public testing::Test {
  protected:
    void run(const std::optional<Transaction>& transaction) {
        ASSERT_TRUE(transaction);
        store.run(*transaction);
    }

    // As versions before 0.3 decide: any lease may be taken that is free, or silent without
    // witnesses. They compare the count with "1", and can't read answers with a key that has no
    // name.
    [[nodiscard]] bool lets_older_versions_in() const {
        const auto& entries = store.entries;
        for (const auto& [key, entry] : entries) {
            const LeaseRecord value = parse_record(entry.value);
            if (key.starts_with("slot/") && parse_witnesses(value.witnesses).size() > 1) {
                return false;
            }
        }
        return !entries.contains("") && entries.at("count").value == "1";
    }

    MemoryStore store;
    const LegacyMarker first{"ash", "a+"};
    const LegacyMarker second{"elm", "b+"};
};

TEST_F(LegacyMarkerTest, KeepsOlderVersionsOutUntilTheLastOneTakesItDown) {
    run(add_marker(first, store.entries));
    EXPECT_TRUE(has_marker(first, store.entries));
    EXPECT_FALSE(lets_older_versions_in());
    run(add_marker(second, store.entries));
    run(remove_marker(first, store.entries));
    EXPECT_FALSE(lets_older_versions_in());
    run(remove_marker(second, store.entries));
    EXPECT_TRUE(lets_older_versions_in());
    EXPECT_FALSE(remove_marker(second, store.entries));
}

TEST_F(LegacyMarkerTest, WaitsForAnOlderVersionThatHasTheLock) {
    store.write("count", "1");
    store.write("slot/000", "held ash 5f0c-17 3 9 -");
    EXPECT_FALSE(add_marker(first, store.entries));
    store.write("slot/000", "free ash");
    const auto late = add_marker(first, store.entries);
    store.write("slot/000", "held ash 5f0c-18 1 0 -");
    run(late);
    EXPECT_FALSE(has_marker(first, store.entries)) << "the older one was faster";
}

// `invoices` and `invoices:17` are two locks.
TEST_F(LegacyMarkerTest, LetsVersionsThatKnowItTakeTheLease) {
    store.write("count", "1");
    store.write("slot/000", "free x");
    run(add_marker(first, store.entries));
    LeaseMachine lease({"ash", "run+", 1});
    lease.set_wanted(true);
    Instant now{seconds(1000)};
    const auto pass = [&](Duration time) {
        for (const Instant end = now + time; now < end; now += milliseconds(100)) {
            while (const auto transaction = lease.next_transaction(now)) {
                lease.on_store_reply(now, store.run(*transaction));
            }
        }
    };
    pass(seconds(1));
    EXPECT_TRUE(lease.is_held());
    EXPECT_EQ(lease.holders(), "ash");
    EXPECT_TRUE(add_marker(second, store.entries)) << "the holder is no older version";
    lease.set_wanted(false);
    lease.release();
    pass(seconds(1));
    EXPECT_FALSE(lets_older_versions_in());
}

}  // namespace
}  // namespace memberd::failover

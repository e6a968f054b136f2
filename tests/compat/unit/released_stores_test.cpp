// What any release has stored about failover units and restored lease stores opens, whole.
// released_test.cpp has the other records of the lease store.
#include <cstdint>
#include <sstream>
#include <string>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/failover/units/disk_claims.hpp"
#include "membership/addons/failover/units/drop_ins.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/standbys.hpp"
#include "membership/document.hpp"
#include "tests/compat/unit/released_files.hpp"
#include "tests/support/unit/pictures.hpp"

namespace memberd::released {
namespace {

// The records of one service or lock in a saved etcd.
failover::Entries saved_entries(const std::string& path, const std::string& name) {
    const std::string prefix = failover::kEtcdPrefix + name + '/';
    const Document all = Document::parse(text_of(path));
    failover::Entries entries;
    for (const auto& entry : all.items()) {
        if (entry.key().starts_with(prefix)) {
            entries[entry.key().substr(prefix.size())] = {
                entry.value().at("value").get<std::string>(),
                entry.value().at("revision").get<std::uint64_t>()};
        }
    }
    EXPECT_FALSE(entries.empty()) << name << " in " << path;
    return entries;
}

TEST(Released, AStandbyWithoutACheckIsUnchecked) {
    for (const char* release : releases_since("0.14.0")) {
        const auto entries = saved_entries(file_of(release, "unchecked.json"), "db");

        EXPECT_EQ(failover::fitness_in(entries, "birch"), failover::Fitness::Unchecked) << release;
    }
}

TEST(Released, ReportsTellWhetherAServiceIsStateless) {
    for (const char* release : releases_since("0.14.0")) {
        SCOPED_TRACE(release);
        const std::string path = file_of(release, "units/running.json");
        const failover::Entries web = saved_entries(path, "web");

        EXPECT_EQ(failover::fitness_in(web, "ash"), failover::Fitness::Active);
        EXPECT_TRUE(failover::are_all_stateless(web));
        EXPECT_FALSE(failover::are_all_stateless(saved_entries(path, "db")));
    }
}

TEST(Released, ARestoredServiceIsOffAndItsLastHolderIsAMereStandby) {
    for (const char* release : releases_since("0.14.0")) {
        SCOPED_TRACE(release);
        const auto before = saved_entries(file_of(release, "units/running.json"), "db");
        const auto after = saved_entries(file_of(release, "units/restored.json"), "db");
        const std::string& stored = after.at("slot/000").value;
        const failover::LeaseRecord lease = failover::parse_record(stored);

        EXPECT_FALSE(failover::has_restored_set(before, "slot/000"));
        ASSERT_TRUE(failover::has_restored_set(after, "slot/000"));
        EXPECT_THAT(failover::in_sync_set(after, "slot/000")->members, testing::ElementsAre("ash"));
        EXPECT_TRUE(after.contains(failover::keys::kOff));
        EXPECT_TRUE(failover::is_restored(lease.run));
        EXPECT_GE(lease.token, 1'000'000'000'000U);
        EXPECT_EQ(failover::to_text(lease), stored);
    }
}

TEST(Released, DropInsBelongToTheirServiceFileUnlessItWasDeleted) {
    for (const char* release : releases_since("0.14.0")) {
        SCOPED_TRACE(release);
        const std::string folder = file_of(release, "units");

        EXPECT_EQ(units::find_other_owner("new", {"srv-db.mount"}, folder),
                  "srv-db.mount belongs to db.toml");
        EXPECT_THAT(text_of(folder + "/mail.service.d/memberd.conf"),
                    testing::HasSubstr("mail.toml was deleted"));
        EXPECT_EQ(units::find_other_owner("new", {"mail.service"}, folder), "");
    }
}

// An upgrade writes the drop-ins again, and leaves the supervisor running that makes those files.
TEST(LastRelease, ItsSupervisorMakesTheFilesThatLetAHotStandbyMountItsDisk) {
    const std::string folder = file_of(kLastRelease, "units");
    services::ServiceFile file;
    file.name = "db.toml";
    file.policy.active = 1;
    file.policy.is_hot = true;
    file.policy.units = {"srv-db.mount", "db.service"};
    const units::UnitState state = units::unit_state_of(
        {units::unit_in("srv-db.mount", "active"), units::unit_in("db.service", "active")});

    const units::DropIns today = units::drop_ins_of({file}, state, folder);

    EXPECT_THAT(text_of(folder + "/run-files.txt"),
                testing::HasSubstr(units::cleared_file(units::permission_of("db")) + '\n'));
    ASSERT_EQ(today.texts.size(), 2U);
    for (const auto& [path, text] : today.texts) {
        std::istringstream saved(text_of(path));
        for (std::string line; std::getline(saved, line);) {
            EXPECT_TRUE(line.starts_with('#') || text.contains(line + '\n')) << line;
        }
    }
}

}  // namespace
}  // namespace memberd::released

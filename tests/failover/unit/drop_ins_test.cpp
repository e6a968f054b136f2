// The drop-ins that keep systemd from starting a failover unit on a standby.
#include "membership/addons/failover/units/drop_ins.hpp"

#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/pictures.hpp"

namespace memberd::units {
namespace {

using testing::AllOf;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Key;
using testing::Not;

// systemd knows these units, and none has another name.
UnitState known(const std::vector<std::string>& units) {
    std::vector<Unit> result;
    for (const std::string& unit : units) {
        result.push_back(unit_in(unit, "inactive"));
    }
    return unit_state_of(result);
}

services::ServiceFile file_of(const std::string& name, std::vector<std::string> units) {
    services::ServiceFile result;
    result.name = name;
    result.policy.active = 1;
    result.policy.units = std::move(units);
    return result;
}

TEST(DropIns, LetEachUnitStartOnlyWhileItIsThisMachinesTurn) {
    const std::vector<std::string> units = {"srv-data.mount", "postgresql@15-main.service"};
    const DropIns all = drop_ins_of({file_of("db.toml", units)}, known(units), "/etc");

    EXPECT_THAT(all.names, ElementsAre("db"));
    EXPECT_THAT(all.texts, ElementsAre(Key("/etc/memberd-standby@db.target.d/memberd.conf"),
                                       Key("/etc/postgresql@15-main.service.d/memberd.conf"),
                                       Key("/etc/srv-data.mount.d/memberd.conf")));
    for (const auto& [path, text] : all.texts) {
        EXPECT_THAT(text, HasSubstr(!path.contains("memberd-standby@")
                                        ? "\nConditionPathExists=/run/memberd-here/db\n"
                                        : "\nPartOf=srv-data.mount postgresql@15-main.service\n"));
    }
    EXPECT_THAT(all.texts.at("/etc/postgresql@15-main.service.d/memberd.conf"),
                HasSubstr("\nWants=memberd-unit@db.service\nWants=memberd-standby@db.target\n"));
}

TEST(DropIns, GuardTheAutomaticRestartsOfAUnitThatSeesTheMachinesFiles) {
    const auto is_guarded = [](const std::string& restart, bool has_own_root, bool is_hot) {
        UnitState unit_state = known({"db.service"});
        unit_state.units["db.service"].restart = restart;
        unit_state.units["db.service"].has_own_root = has_own_root;
        services::ServiceFile file = file_of("db.toml", {"db.service"});
        file.policy.is_hot = is_hot;
        const DropIns all = drop_ins_of({file}, unit_state, "/etc");
        return all.texts.begin()->second.contains("\nExecCondition=");
    };
    EXPECT_TRUE(is_guarded("on-failure", false, false));
    EXPECT_FALSE(is_guarded("no", false, false));
    EXPECT_FALSE(is_guarded("always", true, false));
    EXPECT_FALSE(is_guarded("always", false, true));
}

TEST(DropIns, BarAHotStandbysDiskUntilItIsClaimed) {
    const std::vector<std::string> units = {"srv-data.mount", "db.service"};
    services::ServiceFile file = file_of("db.toml", units);
    file.policy.is_hot = true;

    const DropIns hot = drop_ins_of({file}, known(units), "/units");

    EXPECT_THAT(hot.texts.at("/units/srv-data.mount.d/memberd.conf"),
                HasSubstr("\nConditionPathExists=/run/memberd-here/db~cleared\n"
                          "ConditionPathExists=!/run/memberd-here/db~unclaimed/srv-data.mount\n"));
}

TEST(DropIns, StartAHotStandbyOnlyOnTheMountsThatPrecedeIt) {
    const std::vector<std::string> units = {"unlock.service", "srv-data.mount", "db.service"};
    services::ServiceFile file = file_of("db.toml", units);
    file.policy.is_hot = true;
    const auto texts = drop_ins_of({file}, known(units), "/etc").texts;

    EXPECT_THAT(texts.at("/etc/db.service.d/memberd.conf"),
                HasSubstr("\nConditionPathIsMountPoint=/srv/data\n"));
    EXPECT_THAT(texts.at("/etc/unlock.service.d/memberd.conf"), Not(HasSubstr("IsMountPoint")));
    EXPECT_THAT(texts.at("/etc/srv-data.mount.d/memberd.conf"), Not(HasSubstr("IsMountPoint")));
}

TEST(DropIns, GuardTheAutomaticRestartsOfAHotStandbyToo) {
    const std::vector<std::string> units = {"srv-my\\x2ddb.mount", "db.service"};
    services::ServiceFile file = file_of("db.toml", units);
    file.policy.is_hot = true;
    UnitState unit_state = known(units);
    unit_state.units["db.service"].restart = "always";
    unit_state.units["db.service"].pulls = {units[0]};

    EXPECT_THAT(drop_ins_of({file}, unit_state, "/etc").texts.at("/etc/db.service.d/memberd.conf"),
                HasSubstr(R"(ExecCondition=+/bin/sh -c 'test -e \'/run/memberd-here/db~cleared\' )"
                          R"(&& test ! -e \'/run/memberd-here/db~unclaimed/srv-my\\x2ddb.mount\' )"
                          R"(&& command -p mountpoint -q /srv/my-db || )"));
}

TEST(DropIns, LeaveTheOrderOfTheBootAlone) {
    const std::vector<std::string> early = {"srv-data.mount", "db.socket", "dev-sdb2.swap"};
    for (const auto& [path, text] :
         drop_ins_of({file_of("db.toml", early)}, known(early), "/etc").texts) {
        EXPECT_THAT(text, Not(HasSubstr("memberd-unit@"))) << path;
    }
    const DropIns one =
        drop_ins_of({file_of("db.toml", {"db.service"})}, known({"db.service"}), "/etc");
    EXPECT_THAT(one.texts.begin()->second,
                AllOf(Not(HasSubstr("After=")), Not(HasSubstr("Before="))));
}

TEST(DropIns, LetAHotStandbyRunEverywhere) {
    services::ServiceFile file = file_of("db.toml", {"db.service"});
    file.policy.is_hot = true;
    const std::string text = drop_ins_of({file}, known({"db.service"}), "/etc")
                                 .texts.at("/etc/db.service.d/memberd.conf");
    EXPECT_THAT(text, Not(HasSubstr("Condition")));
    EXPECT_THAT(text, HasSubstr("\nWants=memberd-unit@db.service\n"));
    EXPECT_THAT(text, Not(HasSubstr("ExecStop="))) << "Only a driver drains.";
}

TEST(DropIns, HaveTheRealNamesOfAllThatBeginWithATurn) {
    UnitState unit_state = known({"postgresql.service"});
    unit_state.units["postgresql.service"].own_parts = {"postgresql@15-main.service"};
    unit_state.units["postgresql@15-main.service"] =
        unit_in("postgresql@15-main.service", "active");
    unit_state.units["redis.service"] = unit_in("redis-server.service", "inactive");
    const DropIns all = drop_ins_of(
        {file_of("cache.toml", {"redis.service"}), file_of("db.toml", {"postgresql.service"})},
        unit_state, "/etc");
    EXPECT_THAT(all.texts, ElementsAre(Key("/etc/memberd-standby@cache.target.d/memberd.conf"),
                                       Key("/etc/memberd-standby@db.target.d/memberd.conf"),
                                       Key("/etc/postgresql.service.d/memberd.conf"),
                                       Key("/etc/postgresql@15-main.service.d/memberd.conf"),
                                       Key("/etc/redis-server.service.d/memberd.conf")));
    EXPECT_THAT(all.unsure, IsEmpty());

    const DropIns twice = drop_ins_of(
        {file_of("a.toml", {"redis.service"}), file_of("b.toml", {"redis-server.service"})},
        unit_state, "/etc");
    EXPECT_THAT(twice.texts, IsEmpty());
    EXPECT_THAT(twice.unsure, ElementsAre("a", "b")) << "what is in effect stays";
    EXPECT_THAT(twice.problems, testing::Contains(HasSubstr("both have redis-server.service")));
}

TEST(DropIns, OfUnitsThatSystemdDoesNotKnowHaveTheirNameFromTheFile) {
    const DropIns all = drop_ins_of({file_of("db.toml", {"db.service"})}, UnitState(), "/etc");
    EXPECT_THAT(all.texts, ElementsAre(Key("/etc/db.service.d/memberd.conf"),
                                       Key("/etc/memberd-standby@db.target.d/memberd.conf")));
    EXPECT_THAT(all.unsure, ElementsAre("db")) << "nothing of it is removed";
}

TEST(DropIns, LeaveOrdinaryUnitsAlone) {
    services::ServiceFile file = file_of("db.toml", {"db.service"});
    file.policy.active = 0;
    EXPECT_THAT(drop_ins_of({file}, known({"db.service"}), "/etc").texts, IsEmpty());
}

TEST(DropIns, AreNotAppliedFromAFolderThatCannotBeListed) {
    const Status applied =
        units::apply("/dev/null", "/dev/null", [](const std::string& /*news*/) {});

    ASSERT_FALSE(applied);
    EXPECT_THAT(applied.error().text, HasSubstr("/dev/null can't be read"));
}

TEST(DropIns, NameWhatCannotWork) {
    const DropIns all =
        drop_ins_of({file_of("a.toml", {"db.service"}), file_of("b.toml", {"db.service"}),
                     file_of("my db.toml", {"other.service"})},
                    known({"db.service", "other.service"}), "/etc");
    EXPECT_THAT(all.names, IsEmpty());
    EXPECT_THAT(all.problems,
                ElementsAre(HasSubstr("both have db.service"), HasSubstr("both have db.service"),
                            HasSubstr("needs a name of letters")));
}

}  // namespace
}  // namespace memberd::units

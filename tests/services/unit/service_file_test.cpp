// Service files: their settings, checks and drivers, with the defaults and error messages.
#include "membership/addons/services/files/service_file.hpp"

#include <map>
#include <string>

#include <gtest/gtest.h>

#include "membership/addons/services/files/driver.hpp"

namespace memberd::services {
namespace {

using checks::Check;

std::string error_of(const std::string& text) {
    const auto file = parse_service_file(text, "db.toml");
    return file ? "none" : file.error().text;
}

TEST(ServiceFile, NamesUnitsAsSystemctlDoes) {
    for (const auto& [given, unit] :
         std::map<std::string, std::string>{{"nginx", "nginx.service"},
                                            {"php8.2-fpm", "php8.2-fpm.service"},
                                            {"php8.2-fpm.service", "php8.2-fpm.service"},
                                            {"app.scope", "app.scope"}}) {
        const auto file =
            parse_service_file("service = \"web\"\nunit = \"" + given + "\"\n", "web.toml");
        ASSERT_TRUE(file) << file.error().text;
        EXPECT_EQ(file->unit, unit);
    }
}

TEST(ServiceFile, WarnsOfATagThatIsNamedLikeASetting) {
    const std::string text = "service = \"db\"\nunit = \"db\"\n[tags]\nrole = \"main\"\n";
    EXPECT_EQ(parse_service_file(text, "db.toml")->warning, "");
    const auto file =
        parse_service_file(text + "vip = \"10.0.0.9/24\"\ncheck = \"true\"\n", "db.toml");
    EXPECT_NE(file->warning.find("tag check"), std::string::npos) << file->warning;
    EXPECT_NE(file->warning.find("tag vip"), std::string::npos) << file->warning;
}

TEST(ServiceFile, SaysHowManyMachinesRunTheUnits) {
    const auto file = parse_service_file(
        "service = \"db\"\nunit = [\"srv-data.mount\", \"postgresql@15-main\"]\nactive = 1\n"
        "vip = \"10.0.0.9/24@eth0\"\nprefer = \"cat /run/lag\"\n",
        "db.toml");

    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->policy.active, 1U);
    EXPECT_EQ(file->policy.units,
              (std::vector<std::string>{"srv-data.mount", "postgresql@15-main.service"}));
    EXPECT_EQ(file->unit, "postgresql@15-main.service") << "what others see";
    EXPECT_EQ(file->policy.prefer_command, "cat /run/lag");
}

TEST(ServiceFile, MayBeOnlyAddressesAndACheck) {
    const auto file = parse_service_file(
        "service = \"gate\"\nactive = 1\ncheck = {tcp = 80}\nfailover_after = \"5s\"\n"
        "vip = [\"10.0.0.9/24@eth0\", \"fd00::9/64@eth1\"]\n",
        "gate.toml");

    ASSERT_TRUE(file) << file.error().text;
    EXPECT_TRUE(file->policy.is_address_only);
    EXPECT_EQ(file->policy.vips.size(), 2U);
    EXPECT_EQ(file->policy.standby_checks, file->checks);
    EXPECT_EQ(file->policy.fails_for(), std::chrono::seconds(5));
}

TEST(ServiceFile, RefusesAFailoverSettingThatWouldHaveNoEffect) {
    for (const std::string setting : {"standby_check = \"true\"", "stateless = true",
                                      "failover_after = \"5s\"", "failback = \"5s\""}) {
        const std::string error =
            error_of("service = \"db\"\nunit = \"db\"\nactive = 1\n" + setting);
        EXPECT_NE(error.find(setting.substr(0, setting.find(' '))), std::string::npos) << error;
        EXPECT_NE(error.find("need"), std::string::npos) << error;
    }
}

TEST(ServiceFile, NamesTheTypeOfAValueThatHasTheWrongOne) {
    const std::string file = "service = \"db\"\nunit = \"db\"\n";
    for (const auto& [line, error] : std::map<std::string, std::string>{
             {"active = \"1\"", "active must be a number from 1, not a string in quotes"},
             {"active = 1.0", "active must be a number from 1, not a number with a decimal point"},
             {"active = true", "active must be a number from 1, not a boolean"},
             {"active = 0", "active must be a number from 1"},
             {"port = \"80\"", "port must be a number from 1 to 65535, not a string in quotes"},
             {"weight = \"1\"", "weight must be a number, not a string in quotes"},
             {"stateless = \"true\"", "stateless must be true or false, not a string in quotes"},
             {"fence = [\"a\"]", "fence must be a string, not an array"}}) {
        EXPECT_EQ(error_of(file + line), "db.toml:3: " + error);
    }
    EXPECT_EQ(parse_service_file(file + "active = 1\nprefer = \"1\"", "db.toml")->warning,
              "prefer is a number in quotes, so it is run as a command");
}

TEST(ServiceFile, NamesWhatIsMissingForTurns) {
    const std::string service = "service = \"db\"\n";
    EXPECT_NE(error_of(service + "unit = \"db\"\nvip = \"10.0.0.9/24@eth0\"\n").find("active = 1"),
              std::string::npos);
    EXPECT_NE(error_of(service + "check = {tcp = 1}\nactive = 1\n").find("needs a unit"),
              std::string::npos);
    for (const char* const unit : {"db'; reboot; '", "../../db", "my db"}) {
        EXPECT_NE(error_of(service + "unit = \"" + unit + "\"\nactive = 1\n").find("no such unit"),
                  std::string::npos)
            << unit;
    }
    EXPECT_NE(error_of(service + "unit = \"db\"\nactive = 2\nvip = \"10.0.0.9/24@eth0\"\n")
                  .find("one address"),
              std::string::npos);
}

TEST(ServiceFile, AHotStandbyHasARoleThatMoves) {
    const std::string unit = "service = \"db\"\nunit = \"db\"\nactive = 1\n";
    const std::string hooks = "on_active = \"./promote\"\non_standby = \"./demote\"\n";
    const auto file = parse_service_file(unit + hooks + "standby = \"hot\"\n", "db.toml");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_TRUE(file->policy.is_hot);
    EXPECT_EQ(file->policy.on_active, "./promote");
    EXPECT_EQ(file->policy.on_standby, "./demote");

    EXPECT_EQ(error_of(unit + "standby = \"cold\"\n"), "none");
    for (const std::string& wrong : std::vector<std::string>{
             hooks, "standby = \"hot\"\n", "standby = \"hot\"\non_active = \"./promote\"\n"}) {
        EXPECT_NE(error_of(unit + wrong).find("need each other"), std::string::npos) << wrong;
    }
    EXPECT_NE(error_of(unit + "standby = \"warm\"\n").find("\"hot\" or \"cold\""),
              std::string::npos);
}

TEST(ServiceFile, ADriverStandsForTheHooksAndChecksOfAHotStandby) {
    const std::string start = "service = \"db\"\nunit = \"db\"\nactive = 1\n";
    const std::string whole = start + "port = 7\nvip = \"fd00::9/64@eth0\"\n";
    const std::string driver = "driver = \"/bin/true\"\n";
    const auto file =
        parse_service_file(whole + driver + "check = {tcp = 7}\nprefer = 3", "a.toml");

    ASSERT_TRUE(file) << file.error().text;
    EXPECT_TRUE(file->policy.is_hot);
    EXPECT_NE(file->policy.prepare_move.find("fd00::9"), std::string::npos);
    EXPECT_TRUE(file->policy.prepare_move.ends_with("exec /bin/true prepare-move"));
    ASSERT_EQ(file->checks.size(), 2U);
    EXPECT_EQ(name_of(file->checks[1]), "/bin/true check");
    EXPECT_EQ(public_reason(file->checks[1], "exit code 1: password=x"), "exit code 1");
    EXPECT_EQ(file->policy.prefer_command, "");
    for (const auto& [text, error] : std::map<std::string, std::string>{
             {start + driver, "driver needs active = 1 and vip"},
             {start + driver + "vip = \"10.0.0.9/24@eth0\"", "needs the port"},
             {whole + driver + "on_active = \"x\"", "driver doesn't go with on_active"},
             {whole + driver + "standby = \"cold\"", "standby = \"cold\""},
             {whole + "driver = \"reddis\"", "no program memberd-driver-reddis"},
             {whole + "driver = \"./mine\"", "a whole path"},
             {whole + "follow = true\ncheck = {tcp = 7}", "follow needs"}}) {
        EXPECT_NE(error_of(text).find(error), std::string::npos) << error_of(text);
    }
}

TEST(ServiceFile, ThatLosesItsDriverMustSayWhatBecomesOfTheStandbys) {
    const std::string plain = "unit = \"db\"\nactive = 1\n";
    const std::string with_driver = plain + "driver = \"redis\"\n";
    EXPECT_FALSE(check_driver_removal(plain + "# driver = \"redis\"", with_driver));
    EXPECT_TRUE(check_driver_removal(plain + "standby = \"cold\"", with_driver));
    EXPECT_TRUE(check_driver_removal(with_driver, with_driver));
    EXPECT_TRUE(check_driver_removal(plain, plain + "standby = \"hot\""));
    EXPECT_TRUE(check_driver_removal(plain, ""));
}

TEST(ServiceFile, SaysWhatIsServedAndHowToCheckIt) {
    const auto file = parse_service_file(
        "\xef\xbb\xbfservice = \"db\"\r\n"
        "port = 5432\r\n"
        "unit = \"postgresql@15-main\"\r\n"
        "check = [{tcp = 5432, every = \"2s\"}, \"pg_isready\",\r\n"
        "  {http = \"http://[::1]:8008/health\", status = 204},\r\n"
        "  {grpc = \"127.0.0.1:50051/shop.Orders\", unhealthy-after = 5}]\r\n"
        "tags = {role = \"primary\"}\r\n"
        "hold = \"10s\"\r\n",
        "/etc/memberd/services/db.toml");

    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->name, "db.toml");
    EXPECT_EQ(file->unit, "postgresql@15-main.service");
    EXPECT_EQ(file->offer.service, "db");
    EXPECT_EQ(file->offer.port, 5432);
    EXPECT_EQ(file->offer.tags.at(0).second, "primary");
    EXPECT_EQ(file->offer.hold_ms, 10'000U);
    ASSERT_EQ(file->checks.size(), 4U);
    EXPECT_EQ(name_of(file->checks[0]), "tcp localhost:5432");
    EXPECT_EQ(file->checks[0].every, std::chrono::seconds(2));
    EXPECT_EQ(file->checks[1].kind, Check::Kind::Command);
    EXPECT_EQ(file->checks[2].status, 204);
    EXPECT_EQ(file->checks[3].target, "127.0.0.1:50051");
    EXPECT_EQ(file->checks[3].grpc_service, "shop.Orders");
    EXPECT_EQ(file->checks[3].unhealthy_after, 5U);
}

TEST(ServiceFile, MayBeAboutAnotherMachine) {
    const auto file = parse_service_file(
        "address = \"2001:db8::7\"\nservice = \"db\"\nport = 5432\n"
        "check = {tcp = \"[2001:db8::7]:5432\"}\n",
        "db.toml");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(to_string(*file->address), "[2001:db8::7]:5432");
    EXPECT_NE(error_of("service = \"db\"\naddress = \"db.example\"\n").find("an IP address"),
              std::string::npos);
    EXPECT_NE(error_of("service = \"db\"\naddress = \"::7\"\nport = 1\nunit = \"a\"\n")
                  .find("checks instead"),
              std::string::npos);
}

TEST(ServiceFile, NamesTheLineOfAMistake) {
    EXPECT_EQ(error_of("service = \"db\"\nprot = 1\n"), "db.toml:2: unknown setting \"prot\"");
    EXPECT_EQ(error_of("port = 1\n\nservice = \"a b\"\nunit = \"a\"\n"),
              "db.toml:3: a name has 1 to 64 characters without spaces and '/', not 'a b'");
    EXPECT_EQ(error_of("service = \"db\"\ncheck = {tcp = 1, command = \"a\"}\n"),
              "db.toml:2: a check needs one of tcp, http, grpc and command");
    EXPECT_NE(error_of("service = \"db\"\ncheck = {tcp = 1, any_certificate = true}\n")
                  .find("belong to a check of http"),
              std::string::npos);
    EXPECT_EQ(error_of("service = \"db\"\ncheck = {tcp = \"here\"}\n"),
              "db.toml:2: tcp must be a port without quotes, or \"HOST:PORT\"");
    EXPECT_EQ(error_of("service = \"db\"\ncheck = {tcp = 1, every = 5}\n"),
              "db.toml:2: every must be a time such as \"500ms\", \"5s\" or \"10m\", at least "
              "\"100ms\"");
    EXPECT_NE(error_of("service = \"db\"\n").find("nothing says whether the program runs"),
              std::string::npos);
    EXPECT_NE(error_of("unit = \"db\"\n").find("\"service\" is missing"), std::string::npos);
}

TEST(ServiceFile, SaysHowSoonAnotherMachineTakesOver) {
    const std::string text = "service = \"db\"\nunit = \"db\"\nactive = 1\ntakeover = ";
    const auto file = parse_service_file(text + "\"2s\"\n", "db.toml");
    ASSERT_TRUE(file) << file.error().text;
    EXPECT_EQ(file->policy.takeover, std::chrono::seconds(2));
    EXPECT_NE(error_of(text + "\"1s\"\n").find("at least \"2s\""), std::string::npos);
    EXPECT_NE(error_of("service = \"db\"\nunit = \"db\"\ntakeover = \"2s\"\n").find("active = 1"),
              std::string::npos);
}

TEST(ServiceFile, WhatTheAgentWouldRefuseIsAMistake) {
    const std::string file = "service = \"db\"\nunit = \"db\"\n";
    EXPECT_EQ(error_of(file + "tags = {note = \"\"\"\nfirst\nsecond\"\"\"}\n"),
              "db.toml:3: the tag \"note\" must have a key, and be one line without tabs and line "
              "breaks");
    EXPECT_EQ(error_of(file + "hold = \"60d\"\n"), "db.toml:3: hold is at most 46 days");
    EXPECT_NE(error_of(file + "tags = {\"memberd.details\" = \"x\"}\n"), "none");
    std::string checks = "check = [";
    for (int i = 0; i < 65; ++i) {
        checks += "\"true\", ";
    }
    EXPECT_EQ(error_of(file + checks + "]\n"),
              "db.toml:3: a service has at most 64 checks, not 65");
    EXPECT_EQ(error_of(file + "check = {http = \"http://a\", status = 2000}\n"),
              "db.toml:3: status must be a number from 100 to 599");
}

TEST(ServiceFile, TheFolderSaysWhatTheClusterWouldNotSee) {
    ServiceFolder folder;
    ServiceFile file;
    file.offer.service = "web";
    folder.files.assign(256, file);
    EXPECT_TRUE(folder.check());
    folder.files.push_back(file);
    EXPECT_EQ(folder.check().error().text,
              "a machine offers at most 256 instances of services, not 257");
    file.offer.tags = {{"a", std::string(500, 'x')}};
    folder.files.assign(100, file);
    EXPECT_NE(folder.check().error().text.find("29184 bytes"), std::string::npos);
}

TEST(ServiceFile, TheSameChecksFollowTheOptionOfRun) {
    const auto tcp = parse_check("{tcp = 80, unhealthy_after = 1}", std::chrono::seconds(7));
    ASSERT_TRUE(tcp);
    EXPECT_EQ(tcp->target, "localhost:80");
    EXPECT_EQ(tcp->every, std::chrono::seconds(7));

    const std::string group = "{ test -e /a; } || exit 3";
    EXPECT_EQ(parse_check(group, std::chrono::seconds(7))->target, group);
    EXPECT_FALSE(parse_check("{tpc = 80}", std::chrono::seconds(7)));
    EXPECT_FALSE(parse_check("{tcp = 80", std::chrono::seconds(7)));
}

}  // namespace
}  // namespace memberd::services

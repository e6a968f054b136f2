// The agent's settings: flags, the TOML file, defaults, errors and warnings. Each setting must be
// in the manual and in the example file.
#include "membership/config/config.hpp"

#include <fstream>
#include <iterator>
#include <regex>
#include <string>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/config/options.hpp"
#include "membership/config/setting_table.hpp"
#include "tests/support/paths.hpp"

namespace memberd {
namespace {

using ::testing::HasSubstr;

SystemDefaults test_machine() {
    return SystemDefaults{"here", {*parse_endpoint("127.0.0.1:1")}, "/run/memberd"};
}

std::string refusal(const AgentOptions& options) {
    const auto config = make_config(options, test_machine());
    return config ? "accepted" : config.error().text;
}

TEST(AgentOptions, AFileAcceptsEverySettingThatFlagsAccept) {
    const auto options = parse_options(R"(
name = "n"
cluster = "c"
bind = "127.0.0.1:1"
advertise = "127.0.0.1:2"
join = ["a:1", "b:2"]
zone = "z"
weight = 0.5
profile = "wan"
runtime-dir = "/r"
data_dir = "/d"
insecure = true
log-level = "debug"
log_format = "json"
leave_on_term = false
even_shares = false
restart_grace = 10
[tags]
role = "store"
)",
                                       "f.toml");

    ASSERT_TRUE(options) << options.error().text;
    EXPECT_EQ(options->name, "n");
    EXPECT_EQ(options->join, (std::vector<std::string>{"a:1", "b:2"}));
    EXPECT_EQ(options->weight, "0.5");
    EXPECT_EQ(options->runtime_dir, "/r");
    EXPECT_EQ(options->data_dir, "/d");
    EXPECT_EQ(options->leave_on_term, false);
    EXPECT_EQ(options->even_shares, false);
    EXPECT_EQ(options->restart_grace_s, 10.0);
    EXPECT_EQ(options->tags.at("role"), "store");
}

TEST(AgentOptions, AFileMayHaveASettingThatHasNoEffectAnyMore) {
    const auto options = parse_options("detection = \"swim\"\nname = \"n\"", "f.toml");

    ASSERT_TRUE(options) << options.error().text;
    EXPECT_EQ(options->name, "n");
}

TEST(AgentOptions, AnErrorInAFileNamesItsLine) {
    const auto error = [](const char* toml) {
        const auto options = parse_options(toml, "f.toml");
        return options ? "accepted" : options.error().text;
    };
    EXPECT_EQ(error("\nnonsense = 1"), "f.toml:2: unknown setting \"nonsense\"");
    EXPECT_EQ(error("name = 7"), "f.toml:1: name must be a string, not a number without quotes");
    EXPECT_EQ(error("\n\ninsecure = \"yes\""),
              "f.toml:3: insecure must be true or false, not a string in quotes");
    EXPECT_EQ(error("join = 7747"),
              "f.toml:1: join must be an array of \"HOST[:PORT]\", not a number without quotes");
    EXPECT_EQ(error("tags = {role = 1}"),
              "f.toml:1: role must be a string, not a number without quotes");
    EXPECT_EQ(
        error("[tags]\nexpected = 5"),
        "f.toml:2: the tag expected must be a string; a setting must stand above the line [tags]");
    EXPECT_THAT(error("# mine\rname = \"a\"\r"), HasSubstr("expected '\\n' after '\\r'"));
    EXPECT_EQ(error("weight = true"), "f.toml:1: weight must be a number, not a boolean");
    EXPECT_THAT(error("name = \n"), HasSubstr("f.toml:1:"));
    EXPECT_THAT(error("name = \"a\"\nname = \"b\""), HasSubstr("f.toml:2:"));
}

TEST(AgentOptions, AFileInAnotherEncodingIsRefusedWithItsName) {
    using namespace std::string_view_literals;
    const auto problem = [](std::string_view toml) {
        const auto options = parse_options(toml, "f.toml");
        return options ? "" : options.error().text;
    };
    EXPECT_EQ(problem("\xef\xbb\xbfname = \"a\"\r\nzone = \"z\xc3\xbcrich\"\t# x\r\n"), "");
    EXPECT_THAT(problem("name = \"a\"\nzone = \"z\xfcrich\"\n"),
                testing::AllOf(HasSubstr("f.toml:2: "), HasSubstr("invalid utf-8")));
    for (const std::string_view utf_16 : {"\xff\xfen\0"sv, "\xfe\xff\0n"sv}) {
        EXPECT_THAT(problem(utf_16), HasSubstr("invalid utf-8"));
    }
    EXPECT_THAT(problem("n\0a\0"sv), HasSubstr("\\u0000"));
}

TEST(AgentOptions, FlagsOverrideTheFile) {
    AgentOptions file;
    file.name = "file";
    file.zone = "file";
    file.join = {"a:1"};
    file.tags = {{"a", "file"}, {"b", "file"}};
    AgentOptions flags;
    flags.name = "flag";
    flags.join = {"b:1"};
    flags.tags = {{"b", "flag"}};

    const AgentOptions merged = merge(file, flags);

    EXPECT_EQ(merged.name, "flag");
    EXPECT_EQ(merged.zone, "file");
    EXPECT_EQ(merged.join, flags.join);
    EXPECT_EQ(merged.tags, (std::map<std::string, std::string>{{"a", "file"}, {"b", "flag"}}));
}

TEST(Settings, AreAllInTheManualAndInTheExample) {
    const auto content = [](const std::string& path) {
        std::ifstream file(tests::source_path("cli/packaging/" + path));
        return std::string(std::istreambuf_iterator<char>(file), {});
    };
    const std::string manual =
        std::regex_replace(content("man/memberd.8"), std::regex("\\\\-"), "-");
    const std::string example = content("memberd.toml.example");
    for (const Setting& setting : all_settings()) {
        const std::string name(setting.name);
        const std::string option(setting.flag.empty() ? setting.name : setting.flag);
        EXPECT_TRUE(
            std::regex_search(manual, std::regex(fmt::format("\n\\.[A-Z]+ .*{}\\b", option))))
            << option;
        EXPECT_TRUE(std::regex_search(
            example, std::regex(fmt::format("\n#?{0} = |\n\\[{0}\\]|\\({0}\\)", name))))
            << name;
    }
}

TEST(Config, DefaultsAreWhatTheInterfacePromises) {
    const auto config = make_config(AgentOptions{}, test_machine());

    ASSERT_TRUE(config) << config.error().text;
    EXPECT_EQ(config->name, "here");
    EXPECT_EQ(config->cluster, "default");
    EXPECT_EQ(to_string(config->bind), "127.0.0.1:7747");
    EXPECT_FALSE(config->advertise);
    EXPECT_EQ(config->attributes.weight_milli, 1000U);
    EXPECT_EQ(config->profile, TimingProfile::Lan);
    EXPECT_EQ(config->runtime_dir, "/run/memberd");
    EXPECT_EQ(config->leave_on_term, std::nullopt);
    EXPECT_EQ(config->restart_grace, std::chrono::seconds(30));
    EXPECT_FALSE(config->has_even_shares);
}

TEST(Config, AMemberThatRemembersItsWeightEvensOutItsShare) {
    AgentOptions options;
    options.even_shares = true;
    EXPECT_FALSE(make_config(options, test_machine())->has_even_shares)
        << "a restart would undo it";
    options.data_dir = "/d";
    EXPECT_TRUE(make_config(options, test_machine())->has_even_shares);
    options.even_shares.reset();
    EXPECT_FALSE(make_config(options, test_machine())->has_even_shares);
}

TEST(Config, EveryErrorNamesItsSetting) {
    const auto with = [](auto member, const auto& value) {
        AgentOptions options;
        options.*member = value;
        return refusal(options);
    };
    const std::string text = "x";
    EXPECT_THAT(with(&AgentOptions::bind, text), HasSubstr("--bind"));
    EXPECT_THAT(with(&AgentOptions::bind, std::string("10.0.0.1:1")), HasSubstr("--insecure"));
    EXPECT_THAT(with(&AgentOptions::bind, std::string("::1:1")), HasSubstr("--bind"));
    EXPECT_THAT(with(&AgentOptions::advertise, std::string("0.0.0.0:1")), HasSubstr("--advertise"));
    EXPECT_THAT(with(&AgentOptions::advertise, std::string("127.0.0.1:0")),
                HasSubstr("--advertise"));
    EXPECT_THAT(with(&AgentOptions::weight, text), HasSubstr("--weight"));
    EXPECT_THAT(with(&AgentOptions::weight, std::string("101")), HasSubstr("--weight"));
    EXPECT_THAT(with(&AgentOptions::weight, std::string("-1")), HasSubstr("--weight"));
    EXPECT_THAT(with(&AgentOptions::profile, text), HasSubstr("--profile"));
    EXPECT_THAT(with(&AgentOptions::log_level, text), HasSubstr("--log-level"));
    EXPECT_THAT(with(&AgentOptions::log_format, text), HasSubstr("--log-format"));
    EXPECT_THAT(with(&AgentOptions::complaints, text), HasSubstr("complaints"));
    EXPECT_THAT(with(&AgentOptions::name, std::string()), HasSubstr("--name"));
    EXPECT_THAT(with(&AgentOptions::name, std::string(65, 'n')), HasSubstr("--name"));
    EXPECT_THAT(with(&AgentOptions::name, std::string("a\nb")), HasSubstr("--name"));
    EXPECT_THAT(with(&AgentOptions::name, std::string("\xff")), HasSubstr("--name"));
    EXPECT_THAT(with(&AgentOptions::cluster, std::string(65, 'c')), HasSubstr("--cluster"));
    EXPECT_THAT(with(&AgentOptions::zone, std::string(65, 'z')), HasSubstr("--zone"));
    EXPECT_THAT(with(&AgentOptions::keys, std::string()), HasSubstr("--keys"));
    EXPECT_THAT(with(&AgentOptions::http, text), HasSubstr("--http"));
    EXPECT_THAT(with(&AgentOptions::http, std::string("0.0.0.0:80")), HasSubstr("--http-public"));
    EXPECT_THAT(with(&AgentOptions::dns, std::string("192.0.2.1:53")), HasSubstr("--http-public"));
    EXPECT_THAT(with(&AgentOptions::consul, std::string("0.0.0.0:85")), HasSubstr("--http-public"));
    EXPECT_EQ(with(&AgentOptions::http, std::string("127.0.0.1:80")), "accepted");
    EXPECT_THAT(with(&AgentOptions::store, std::string("etcd://a:b@h:2379")),
                HasSubstr("password"));
    EXPECT_EQ(with(&AgentOptions::store, std::string("etcd://a@h:2379?password=/x")), "accepted");
    EXPECT_EQ(with(&AgentOptions::store, std::string("etcd://h:2379?key=/a@b")), "accepted");
    for (const char* store :
         {"etcd://a:7?c=d@h", "etcd://me@corp:b&c@h", "s3://b?endpoint=u:secret@h",
          "etcd://a:b&c@h:1", "user:b@h", "s3://b?keys=/k;endpoint=http://u:secret@h",
          "etcd://a:b/c@h", "s3://b/f?region=r&endpoint=http://u:secret@h:9000"}) {
        EXPECT_THAT(with(&AgentOptions::store, std::string(store)), HasSubstr("password")) << store;
    }
    EXPECT_EQ(with(&AgentOptions::store, std::string("s3://b?endpoint=http://h:1&keys=/a@b")),
              "accepted");
    EXPECT_THAT(with(&AgentOptions::runtime_dir, std::string(100, 'x')), HasSubstr("107"));
    EXPECT_THAT(with(&AgentOptions::restart_grace_s, 0.0), HasSubstr("restart_grace"));
    EXPECT_THAT(with(&AgentOptions::restart_grace_s, 3601.0), HasSubstr("restart_grace"));
    EXPECT_THAT(with(&AgentOptions::join, std::vector<std::string>{"a b"}), HasSubstr("join"));
    EXPECT_THAT(with(&AgentOptions::join, std::vector<std::string>{"host:0"}), HasSubstr("join"));
    EXPECT_EQ(with(&AgentOptions::name, std::string(64, 'n')), "accepted");
}

// The member works without its web page.
TEST(Config, NobodyWaitsForTheNameOfAServer) {
    AgentOptions options;
    options.http = "ash.example:7780";
    SystemDefaults defaults;
    defaults.host_name = "ash";
    defaults.default_runtime_dir = "/run/memberd";
    defaults.resolve = [](const HostPort&) { return Error{ErrorCode::Unavailable, "no answer"}; };

    const auto config = make_config(options, defaults);

    ASSERT_TRUE(config) << config.error().text;
    EXPECT_EQ(config->missing, "");
    EXPECT_FALSE(config->http.value().address);
    EXPECT_EQ(config->http.value().name.host, "ash.example");
    EXPECT_EQ(config->http.value().name.port, 7780);
}

TEST(Config, TagsAreAcceptedUpToTheirLimits) {
    AgentOptions options;
    options.tags[std::string(64, 'k')] = std::string(512, 'v');
    EXPECT_EQ(refusal(options), "accepted");
    options.tags[std::string(65, 'k')] = "v";
    EXPECT_THAT(refusal(options), HasSubstr("64 bytes"));
    options.tags = {{"k", std::string(513, 'v')}};
    EXPECT_THAT(refusal(options), HasSubstr("512 bytes"));
    options.tags.clear();
    for (int i = 0; i < 64; ++i) {
        options.tags[std::to_string(i)] = "v";
    }
    EXPECT_EQ(refusal(options), "accepted");
    options.tags["one more"] = "v";
    EXPECT_THAT(refusal(options), HasSubstr("at most 64 tags"));
}

TEST(Config, AWildcardAddressAdvertisesTheFirstGlobalAddress) {
    AgentOptions options;
    options.bind = "0.0.0.0:7000";
    options.insecure = true;
    options.cluster = "blue";
    // The machine may get an address later.
    EXPECT_THAT(make_config(options, test_machine())->missing, HasSubstr("--advertise"));

    SystemDefaults machine = test_machine();
    for (const char* address : {"169.254.1.1:1", "[fe80::1]:1", "[2001:db8::1]:1", "10.1.2.3:1"}) {
        machine.interface_addresses.push_back(*parse_endpoint(address));
    }
    const auto config = make_config(options, machine);
    ASSERT_TRUE(config) << config.error().text;
    EXPECT_EQ(to_string(*config->advertise), "10.1.2.3:7000");

    options.bind = "[::]:7000";
    EXPECT_EQ(to_string(*make_config(options, machine)->advertise), "[2001:db8::1]:7000");

    options.advertise = "192.0.2.9:8000";
    EXPECT_EQ(to_string(*make_config(options, machine)->advertise), "192.0.2.9:8000");
}

TEST(Config, AllInterfacesMeansIpv6OnAMachineWithoutIpv4) {
    SystemDefaults machine = test_machine();
    for (const char* address : {"169.254.172.2:1", "[2001:db8::1]:1"}) {
        machine.interface_addresses.push_back(*parse_endpoint(address));
    }
    AgentOptions options;
    options.insecure = true;
    options.bind = ":7000";
    options.http = ":7780";
    options.http_public = true;
    EXPECT_EQ(to_string(*make_config(options, machine)->advertise), "[2001:db8::1]:7000");
    EXPECT_EQ(to_string(*make_config(options, machine)->http->address), "[::]:7780");

    // Only encryption keys make it safe to listen at more addresses than the operator has named.
    options.bind = "0.0.0.0:7000";
    options.http = "0.0.0.0:7780";
    EXPECT_THAT(make_config(options, machine)->missing, HasSubstr("only IPv6"));
    options.insecure = false;
    options.keys = "/keys";
    EXPECT_EQ(to_string(make_config(options, machine)->bind), "[::]:7000");
    EXPECT_EQ(to_string(*make_config(options, machine)->http->address), "0.0.0.0:7780");

    machine.interface_addresses.push_back(*parse_endpoint("240.1.2.3:1"));
    EXPECT_EQ(to_string(*make_config(options, machine)->advertise), "240.1.2.3:7000");
}

TEST(Config, WarnsIfSharesCanNotBeEvenedOut) {
    AgentOptions options;
    options.even_shares = true;
    EXPECT_THAT(make_config(options, test_machine())->warning, HasSubstr("data_dir"));
    options.data_dir = "/var/lib/memberd";
    EXPECT_EQ(make_config(options, test_machine())->warning, "");
}

TEST(Config, WarnsOfATagThatIsNamedLikeASetting) {
    AgentOptions options;
    options.tags = {{"role", "db"}};
    EXPECT_EQ(make_config(options, test_machine())->warning, "");
    options.tags["log-level"] = "debug";
    EXPECT_THAT(make_config(options, test_machine())->warning, HasSubstr("tag log-level"));
}

TEST(Config, ASettingThatIsAppendedToThePackagedFileApplies) {
    std::ifstream file(tests::source_path("cli/packaging/memberd.toml.example"));
    const std::string example(std::istreambuf_iterator<char>(file), {});

    const auto options = parse_options(example + "dns = \"127.0.0.1:7753\"\n", "memberd.toml");

    ASSERT_TRUE(options) << options.error().text;
    EXPECT_EQ(options->dns, "127.0.0.1:7753");
    EXPECT_TRUE(options->tags.empty());
}

TEST(Config, WarnsIfAClusterHasNeitherKeysNorAName) {
    AgentOptions options;
    options.bind = "10.0.0.1:7000";
    options.insecure = true;
    EXPECT_THAT(make_config(options, test_machine())->warning, HasSubstr("--cluster"));
    options.cluster = "blue";
    EXPECT_EQ(make_config(options, test_machine())->warning, "");
}

TEST(Config, AHostNameWithoutAnAddressIsMissingButNoError) {
    SystemDefaults machine = test_machine();
    Addresses answer = Error{ErrorCode::Unavailable, "no DNS yet"};
    machine.resolve = [&answer](const HostPort&) { return answer; };
    AgentOptions options;
    options.bind = "ash.example:7747";

    EXPECT_THAT(make_config(options, machine)->missing, HasSubstr("ash.example: no DNS yet"));

    answer = std::vector{*parse_endpoint("127.0.0.9:1")};
    const auto config = make_config(options, machine);
    EXPECT_EQ(config->missing, "");
    EXPECT_EQ(to_string(config->bind), "127.0.0.9:7747");
}

TEST(Config, AnEmptyFileIsValid) {
    const std::string path = testing::TempDir() + "empty.toml";
    std::ofstream(path).flush();

    EXPECT_TRUE(load_options(path));
    EXPECT_FALSE(load_options(path + ".missing"));
}

TEST(Config, TheSizeOfTheClusterIsGivenOnlyOnce) {
    AgentOptions options;
    options.expected = 5;
    EXPECT_EQ(make_config(options, test_machine())->expected, 5U);
    options.roster = {"a", "b"};
    EXPECT_THAT(refusal(options), HasSubstr("exclude"));
}

}  // namespace
}  // namespace memberd

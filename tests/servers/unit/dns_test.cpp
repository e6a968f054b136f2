// The names and records of DNS answers. These tests open no socket, so they don't cover
// dns_server.cpp.
#include <algorithm>
#include <array>
#include <bit>
#include <map>
#include <set>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "membership/servers/dns/dns_followers.hpp"
#include "membership/servers/dns/dns_zone.hpp"

namespace memberd {
namespace {

constexpr std::uint16_t kTxt = 16;

MemberInfo member_at(const std::string& name, const std::string& address) {
    MemberInfo member;
    member.name = name;
    member.address = address;
    return member;
}

void serve(MemberInfo& member,
           const std::string& service,
           std::uint16_t port,
           ServiceState state = ServiceState::Ready) {
    ServiceInstance instance;
    instance.service = service;
    instance.port = port;
    instance.state = state;
    instance.number = static_cast<std::uint32_t>(member.services.size() + 1);
    member.services.push_back(instance);
}

DnsZone zone_of(const std::vector<MemberInfo>& list, const std::string& cluster = "prod") {
    Members members;
    for (const MemberInfo& member : list) {
        members.emplace(member.name, member);
    }
    return DnsZone(cluster, View(1, 7, "", std::move(members)));
}

DnsBytes query_for(const std::string& name, std::uint16_t type, bool with_edns = false) {
    DnsBytes bytes{0x12, 0x34, 1, 0, 0, 1, 0, 0, 0, 0, 0, static_cast<std::uint8_t>(with_edns)};
    std::size_t start = 0;
    while (start < name.size()) {
        const std::size_t end = std::min(name.find('.', start), name.size());
        bytes.push_back(static_cast<std::uint8_t>(end - start));
        bytes.insert(bytes.end(), name.begin() + static_cast<std::ptrdiff_t>(start),
                     name.begin() + static_cast<std::ptrdiff_t>(end));
        start = end + 1;
    }
    for (const int byte : {0, type >> 8, type & 255, 0, 1}) {
        bytes.push_back(static_cast<std::uint8_t>(byte));
    }
    if (with_edns) {
        for (const int byte : {0, 0, 41, 4, 0, 0, 0, 0, 0, 0, 0}) {
            bytes.push_back(static_cast<std::uint8_t>(byte));
        }
    }
    return bytes;
}

// An answer, as far as the tests need it.
struct DnsReply {
    int code = -1;
    bool is_truncated = false;
    int answers = 0;
    int authorities = 0;
    int additional = 0;
    DnsBytes bytes;
};

DnsReply ask(const DnsZone& zone, const DnsBytes& query, std::size_t bytes_max = 512) {
    Random random(1);
    DnsReply reply;
    reply.bytes = zone.answer(query, bytes_max, nullptr, random);
    EXPECT_LE(reply.bytes.size(), bytes_max);
    if (reply.bytes.size() >= 12) {
        const DnsBytes& b = reply.bytes;
        EXPECT_EQ(b[0], 0x12);
        EXPECT_EQ(b[1], 0x34);
        reply.code = b[3] & 15;
        reply.is_truncated = (b[2] & 2) != 0;
        reply.answers = b[6] * 256 + b[7];
        reply.authorities = b[8] * 256 + b[9];
        reply.additional = b[10] * 256 + b[11];
    }
    return reply;
}

bool contains(const DnsBytes& bytes, const DnsBytes& part) {
    return std::ranges::contains_subrange(bytes, part);
}

TEST(Dns, NearNamesHaveOnlyInstancesOfTheOwnZone) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    MemberInfo birch = member_at("birch", "192.0.2.2:7747");
    ash.zone = "a";
    birch.zone = "b";
    serve(ash, "web", 80);
    serve(birch, "web", 80);
    const auto near = [&](const std::string& name, std::uint16_t type) {
        View view(1, 7, "", Members{{"ash", ash}, {"birch", birch}});
        view.set_agent("ash");
        return ask(DnsZone("prod", view), query_for(name, type));
    };

    EXPECT_EQ(near("web.service.prod", dns_type::kA).answers, 2);
    EXPECT_EQ(near("web.near.prod", dns_type::kA).answers, 1);
    EXPECT_TRUE(contains(near("web.near.prod", dns_type::kA).bytes, {0, 4, 192, 0, 2, 1}));
    EXPECT_EQ(near("_web._tcp.near.prod.memberd.internal", dns_type::kSrv).answers, 1);
    EXPECT_EQ(near("db.near.prod", dns_type::kA).code, 3);

    ash.services[0].state = ServiceState::Draining;
    EXPECT_TRUE(contains(near("web.near.prod", dns_type::kA).bytes, {0, 4, 192, 0, 2, 2}));
}

TEST(Dns, NoParentOfANameIsUnknown) {
    MemberInfo ash = member_at("ash.east", "192.0.2.1:7747");
    serve(ash, "api.shop", 80);
    ash.services[0].tags = {{"primary", ""}};
    const DnsZone zone = zone_of({ash}, "prod.eu");
    const auto code_of = [&zone](const std::string& name) {
        return ask(zone, query_for(name, dns_type::kA)).code;
    };

    for (std::string name :
         {"_api.shop._tcp.service.consul", "_api.shop._primary.near.consul",
          "primary.api.shop.service.prod.eu.dc.consul", "ash.east.node.prod.eu.consul"}) {
        ASSERT_EQ(ask(zone, query_for(name, dns_type::kA)).answers, 1) << name;
        for (; name != "consul"; name.erase(0, name.find('.') + 1)) {
            EXPECT_EQ(code_of(name), 0) << name;
        }
    }
    for (const char* const name : {"_replica.service.consul", "mall._tcp.service.consul",
                                   "mall._primary.service.consul", "us.dc.consul"}) {
        EXPECT_EQ(code_of(name), 3) << name;
    }
}

TEST(Dns, DeniesNoServiceBeforeTheInitialSyncIsDone) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "web", 80);
    serve(ash, "db", 5432, ServiceState::Unhealthy);
    const DnsZone zone("prod", View(1, 7, "", Members{{"ash", ash}}), nullptr,
                       InitialSyncState::Overdue);

    for (const char* const name : {"db.service.prod", "api.service.prod", "birch.member.prod"}) {
        const DnsReply reply = ask(zone, query_for(name, dns_type::kA));
        EXPECT_EQ(reply.code, 2) << name;
        EXPECT_EQ(reply.authorities, 0) << "a resolver must not cache it";
    }
    EXPECT_EQ(ask(zone, query_for("web.service.prod", dns_type::kA)).answers, 1);
    EXPECT_EQ(ask(zone, query_for("web.service.prod", dns_type::kAaaa)).code, 0);
}

TEST(Dns, AQueryMarksItsServiceAsUsed) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "web", 80);
    serve(ash, "db", 5432);
    ServiceUses uses;
    const DnsZone zone("prod", View(1, 7, "", Members{{"ash", ash}}), &uses);

    ask(zone, query_for("WEB.service.prod", dns_type::kA));
    ask(zone, query_for("unknown.service.prod", dns_type::kA));

    EXPECT_EQ(uses.take(), ServiceUses::Names{"web"});
}

TEST(Dns, GivesTheAddressesOfReadyInstancesOnly) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    MemberInfo birch = member_at("birch", "192.0.2.2:7747");
    MemberInfo cedar = member_at("cedar", "192.0.2.3:7747");
    MemberInfo dead = member_at("dead", "192.0.2.4:7747");
    MemberInfo suspect = member_at("suspect", "192.0.2.5:7747");
    dead.state = MemberState::Dead;
    suspect.state = MemberState::Suspect;
    serve(ash, "web", 80);
    serve(ash, "web", 81);
    serve(birch, "web", 80, ServiceState::Draining);
    serve(cedar, "web", 80);
    serve(dead, "web", 80);
    serve(suspect, "web", 80);
    const DnsZone zone = zone_of({ash, birch, cedar, dead, suspect});

    const DnsReply reply = ask(zone, query_for("Web.Service.PROD", dns_type::kA));

    EXPECT_EQ(reply.code, 0);
    EXPECT_EQ(reply.answers, 2);
    EXPECT_TRUE(contains(reply.bytes, {0, 0, 0, 1, 0, 4, 192, 0, 2, 1}));  // TTL 1, length 4
    EXPECT_TRUE(contains(reply.bytes, {0, 0, 0, 1, 0, 4, 192, 0, 2, 3}));
    const DnsReply services = ask(zone, query_for("web.service.prod", dns_type::kSrv));
    EXPECT_EQ(services.answers, 3);
    EXPECT_EQ(services.additional, 3);
    EXPECT_TRUE(contains(services.bytes, {0, 81, 3, 'a', 's', 'h', 6, 'm', 'e', 'm', 'b', 'e', 'r',
                                          4, 'p', 'r', 'o', 'd', 0}));
    EXPECT_EQ(ask(zone, query_for("web.service.prod", dns_type::kAaaa)).answers, 0);
}

TEST(Dns, GivesTheAddressWhereAnInstanceReallyListens) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "db", 5432);
    ash.services.back().host = "192.0.2.99";
    const DnsZone zone = zone_of({ash});
    const DnsBytes address{0, 0, 0, 1, 0, 4, 192, 0, 2, 99};

    EXPECT_TRUE(contains(ask(zone, query_for("db.service.prod", dns_type::kA)).bytes, address));
    const DnsReply services = ask(zone, query_for("db.service.prod", dns_type::kSrv));
    EXPECT_TRUE(contains(services.bytes, address));
    EXPECT_TRUE(contains(services.bytes, {1, '1', 2, 'd', 'b', 3, 'a', 's', 'h', 6}));
    EXPECT_TRUE(
        contains(ask(zone, query_for("1.db.ash.member.prod", dns_type::kA)).bytes, address));
}

// HAProxy's server-template and Caddy's `dynamic srv` ask for such names.
TEST(Dns, KnowsServicesByTheirNamesInRfc2782) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "web", 80);
    serve(ash, "_odd._tcp", 81);
    const DnsZone zone = zone_of({ash});
    const auto answers = [&zone](const std::string& name) {
        const DnsReply reply = ask(zone, query_for(name, dns_type::kSrv));
        return reply.code == 0 ? reply.answers : -1;
    };
    EXPECT_EQ(answers("_web._tcp.service.prod"), 1);
    EXPECT_EQ(answers("_Web._UDP.service.prod"), 1);
    EXPECT_EQ(answers("_odd._tcp.service.prod"), 1);
    EXPECT_EQ(answers("_tcp.service.prod"), 0);
    EXPECT_EQ(answers("web._tcp.service.prod"), -1);
    EXPECT_EQ(answers("_web._sctp.service.prod"), -1);
    EXPECT_EQ(answers("_db._tcp.service.prod"), -1);
}

// A resolver that forwards `dev` would hide that domain of the internet.
TEST(Dns, AnswersInAZoneThatNobodyElseHas) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "web", 80);
    const DnsZone zone = zone_of({ash}, "dev");
    const DnsBytes inside{3,   'a', 's', 'h', 6,   'm', 'e', 'm', 'b', 'e', 'r',
                          3,   'd', 'e', 'v', 7,   'm', 'e', 'm', 'b', 'e', 'r',
                          'd', 8,   'i', 'n', 't', 'e', 'r', 'n', 'a', 'l', 0};

    const DnsReply reply = ask(zone, query_for("web.service.dev.memberd.internal", dns_type::kSrv));

    EXPECT_EQ(reply.answers, 1);
    EXPECT_TRUE(contains(reply.bytes, inside));
    EXPECT_FALSE(contains(ask(zone, query_for("web.service.dev", dns_type::kSrv)).bytes, inside));
    EXPECT_EQ(ask(zone, query_for("x.dev.memberd.internal", dns_type::kA)).code, 3);
    EXPECT_EQ(ask(zone, query_for("x.prod.memberd.internal", dns_type::kA)).code, 5);
}

TEST(Dns, KnowsTheNamesThatClientsOfConsulAskFor) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "web", 80);
    const DnsZone zone = zone_of({ash}, "dev");
    for (const char* name : {"web.service.consul", "web.service.dev.consul"}) {
        EXPECT_EQ(ask(zone, query_for(name, dns_type::kSrv)).answers, 1) << name;
    }
    EXPECT_EQ(ask(zone, query_for("web.service.dev.dc.consul", dns_type::kA)).answers, 1);
    EXPECT_EQ(ask(zone, query_for("ash.node.consul", dns_type::kA)).answers, 1);
    EXPECT_EQ(ask(zone, query_for("x.service.consul", dns_type::kA)).code, 3);
}

TEST(Dns, FindsInstancesByTheirTags) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    serve(ash, "db", 5432);
    ash.services[0].tags = {{"Primary", ""}, {"role", "x"}};
    MemberInfo birch = member_at("birch", "192.0.2.2:7747");
    serve(birch, "db", 5432);
    const DnsZone zone = zone_of({ash, birch});
    const DnsReply primary = ask(zone, query_for("primary.db.service.consul", dns_type::kA));
    EXPECT_EQ(primary.answers, 1);
    EXPECT_TRUE(contains(primary.bytes, {192, 0, 2, 1}));
    EXPECT_EQ(ask(zone, query_for("_db._primary.service.consul", dns_type::kSrv)).answers, 1);
    EXPECT_EQ(ask(zone, query_for("db.service.consul", dns_type::kA)).answers, 2);
    EXPECT_EQ(ask(zone, query_for("replica.db.service.consul", dns_type::kA)).code, 3);
    EXPECT_EQ(ask(zone, query_for("role.db.service.consul", dns_type::kA)).code, 3);
}

// The weights and ports of all SRV records in an answer.
std::set<std::pair<int, int>> weights_in(const DnsBytes& bytes) {
    std::set<std::pair<int, int>> found;
    const DnsBytes head{0, 33, 0, 1, 0, 0, 0, 1};  // type, class and TTL
    for (auto at = bytes.begin();
         (at = std::search(at, bytes.end(), head.begin(), head.end())) != bytes.end(); ++at) {
        const auto number = [&at](int offset) { return at[offset] * 256 + at[offset + 1]; };
        found.emplace(number(12), number(14));
    }
    return found;
}

TEST(Dns, SaysWhoHasAnAddress) {
    const DnsZone zone =
        zone_of({member_at("ash", "192.0.2.1:7747"), member_at("elm", "[2001:db8::7]:7747")});
    const DnsBytes ash{3,   'a', 's', 'h', 4,   'n', 'o', 'd', 'e', 4,   'p',
                       'r', 'o', 'd', 6,   'c', 'o', 'n', 's', 'u', 'l', 0};

    const DnsReply reply = ask(zone, query_for("1.2.0.192.in-addr.arpa", dns_type::kPtr));
    EXPECT_EQ(reply.answers, 1);
    EXPECT_TRUE(contains(reply.bytes, ash));
    const std::string zeros = "0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.0.";
    const std::string elm = "7." + zeros + "8.b.d.0.1.0.0.2.ip6.arpa";
    EXPECT_EQ(ask(zone, query_for(elm, dns_type::kPtr)).answers, 1);
    for (const char* other : {"2.2.0.192.in-addr.arpa", "2.0.192.in-addr.arpa", "in-addr.arpa",
                              "x.2.0.192.in-addr.arpa", "arpa"}) {
        EXPECT_EQ(ask(zone, query_for(other, dns_type::kPtr)).code, 5) << other;
    }
}

TEST(Dns, NamesItselfAsTheServerOfItsZones) {
    View view(1, 7, "", Members{{"ash", member_at("ash", "192.0.2.1:7747")}});
    const DnsBytes address{0, 4, 192, 0, 2, 1};
    EXPECT_EQ(ask(DnsZone("prod", view), query_for("consul", dns_type::kNs)).answers, 0);
    view.set_agent("ash");
    const DnsZone zone("prod", view);
    for (const std::string name : {"consul", "prod", "prod.memberd.internal"}) {
        const DnsReply reply = ask(zone, query_for(name, dns_type::kNs));
        EXPECT_EQ(reply.answers, 1) << name;
        EXPECT_TRUE(contains(reply.bytes, address)) << name;
        EXPECT_TRUE(contains(ask(zone, query_for("ns." + name, dns_type::kA)).bytes, address));
    }
}

// HAProxy divides weights by 256.
TEST(Dns, KeepsWeightsApartAndCountsAPortOnce) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    for (const std::uint16_t port : std::array<std::uint16_t, 5>{80, 80, 81, 82, 83}) {
        serve(ash, "web", port);
    }
    ash.services[2].weight_milli = 4000;
    ash.services[3].weight_milli = 100;
    ash.services[4].weight_milli = 0;

    const DnsReply reply = ask(zone_of({ash}), query_for("web.service.prod", dns_type::kSrv));

    EXPECT_EQ(reply.answers, 4);
    EXPECT_EQ(weights_in(reply.bytes),
              (std::set<std::pair<int, int>>{{32768, 80}, {65535, 81}, {1639, 82}, {0, 83}}));
}

// DNS allows 63 bytes between two dots.
TEST(Dns, AMemberWithALongNameHasServicesToo) {
    MemberInfo ash = member_at(std::string(64, 'n'), "192.0.2.1:7747");
    serve(ash, "web", 80);

    const DnsReply reply = ask(zone_of({ash}), query_for("web.service.prod", dns_type::kSrv));

    EXPECT_EQ(weights_in(reply.bytes), (std::set<std::pair<int, int>>{{65535, 80}}));
    EXPECT_EQ(reply.additional, 1) << "its address";
}

TEST(Dns, SaysTheAddressOfManyInstancesOnce) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    for (std::uint16_t port = 1; port <= 60; ++port) {
        serve(ash, "web", port);
    }
    const DnsReply reply =
        ask(zone_of({ash}), query_for("web.service.prod", dns_type::kSrv), 65535);
    EXPECT_EQ(reply.answers, 60);
    EXPECT_EQ(reply.additional, 1);
}

TEST(Dns, UsesSuspectedMembersIfAllAreSuspected) {
    MemberInfo ash = member_at("ash", "[2001:db8::1]:7747");
    ash.state = MemberState::Suspect;
    serve(ash, "web", 80);
    const DnsReply reply = ask(zone_of({ash}), query_for("web.service.prod", dns_type::kAaaa));
    EXPECT_EQ(reply.answers, 1);
}

TEST(Dns, LeavesOutWhatThisMachineCannotReach) {
    MemberInfo ash = member_at("ash", "192.0.2.1:7747");
    MemberInfo elm = member_at("elm", "192.0.2.2:7747");
    serve(ash, "web", 80);
    serve(elm, "web", 80);
    EXPECT_EQ(ask(zone_of({ash, elm}), query_for("web.service.prod", dns_type::kA)).answers, 2);
    ash.has_broken_link = true;
    EXPECT_EQ(ask(zone_of({ash, elm}), query_for("web.service.prod", dns_type::kA)).answers, 1);
    EXPECT_EQ(ask(zone_of({ash, elm}), query_for("ash.member.prod", dns_type::kA)).answers, 1);
}

TEST(Dns, TellsUnknownNamesFromNamesWithoutRecords) {
    MemberInfo ash = member_at("a.ash", "192.0.2.1:7747");
    serve(ash, "web", 80, ServiceState::Unhealthy);
    const DnsZone zone = zone_of({ash});
    const std::map<std::string, int> codes{{"web.service.prod", 0},
                                           {"service.prod", 0},
                                           {"prod", 0},
                                           {"a.ash.member.prod", 0},
                                           {"ash.member.prod", 0},
                                           {"no.service.prod", 3},
                                           {"h.member.prod", 3},
                                           {"x.prod", 3},
                                           {"service.prod2", 5},
                                           {"web.service.test", 5},
                                           {"", 5}};
    for (const auto& [name, code] : codes) {
        const DnsReply reply = ask(zone, query_for(name, kTxt));
        EXPECT_EQ(reply.code, code) << name;
        EXPECT_EQ(reply.answers, 0) << name;
        EXPECT_EQ(reply.authorities, code == 5 ? 0 : 1) << name;  // SOA: for how long "no" is true
    }
    EXPECT_EQ(ask(zone, query_for("prod", dns_type::kSoa)).answers, 1);
    EXPECT_EQ(ask(zone, query_for("a.ash.member.prod", dns_type::kA)).answers, 1);
}

TEST(Dns, SaysWhenAnAnswerIsTruncated) {
    std::vector<MemberInfo> members;
    for (int i = 0; i < 100; ++i) {
        const std::string number = std::to_string(i);
        members.push_back(member_at("m" + number, "192.0.2." + number + ":1"));
        serve(members.back(), "web", 80);
    }
    const DnsZone zone = zone_of(members);
    for (const bool with_edns : {false, true}) {
        const DnsBytes query = query_for("web.service.prod", dns_type::kA, with_edns);
        const DnsReply small = ask(zone, query, 512);
        EXPECT_TRUE(small.is_truncated);
        EXPECT_GT(small.answers, 25);
        const DnsReply large = ask(zone, query, 65535);
        EXPECT_FALSE(large.is_truncated);
        EXPECT_EQ(large.answers, 100);
        EXPECT_EQ(large.additional, with_edns ? 1 : 0);
    }
}

TEST(Dns, ShufflesTheAnswers) {
    std::vector<MemberInfo> members{member_at("a", "192.0.2.1:1"), member_at("b", "192.0.2.2:1"),
                                    member_at("c", "192.0.2.3:1")};
    for (MemberInfo& member : members) {
        serve(member, "web", 80);
    }
    const DnsZone zone = zone_of(members);
    Random random(1);
    std::set<DnsBytes> answers;
    for (int i = 0; i < 100; ++i) {
        answers.insert(
            zone.answer(query_for("web.service.prod", dns_type::kA), 512, nullptr, random));
    }
    EXPECT_EQ(answers.size(), 6U);
}

// All addresses of type A in an answer.
std::vector<std::string> addresses_in(const DnsBytes& bytes) {
    std::vector<std::string> found;
    const DnsBytes head{0, 1, 0, 1, 0, 0, 0, 1, 0, 4};  // type, class, TTL and length
    for (auto at = bytes.begin();
         (at = std::search(at, bytes.end(), head.begin(), head.end())) != bytes.end(); ++at) {
        found.push_back(std::to_string(at[12]) + '.' + std::to_string(at[13]));
    }
    return found;
}

// What the C library does with the answer for a client at X.OWN in a network of 24 bits.
std::string first_after_sorting(std::vector<std::string> addresses, int own) {
    const auto place = [own](const std::string& address) {
        const std::size_t dot = address.find('.');
        const bool is_far = address.substr(0, dot) != "2";
        return is_far ? 0
                      : std::bit_width(
                            static_cast<unsigned>(std::stoi(address.substr(dot + 1)) ^ own));
    };
    std::ranges::stable_sort(addresses,
                             [&](const auto& a, const auto& b) { return place(a) < place(b); });
    return addresses.front();
}

TEST(Dns, ClientsThatSortTheAnswerUseAllInstances) {
    std::vector<MemberInfo> members;
    for (const char* address : {"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4", "192.0.9.5"}) {
        members.push_back(member_at(address, std::string(address) + ":1"));
        serve(members.back(), "web", 80);
    }
    const DnsZone zone = zone_of(members);
    for (const char* own : {"1", "4", "9", "200"}) {
        const auto client = [own](const Endpoint&) {
            return std::optional(
                DnsSource{parse_endpoint("192.0.2." + std::string(own) + ":1").value(), 24});
        };
        Random random(1);
        std::map<std::string, int> requests;
        std::size_t addresses = 0;
        for (int i = 0; i < 1000; ++i) {
            const auto answer = addresses_in(
                zone.answer(query_for("web.service.prod", dns_type::kA), 512, client, random));
            addresses += answer.size();
            ++requests[first_after_sorting(answer, std::stoi(own))];
        }

        EXPECT_EQ(requests.size(), 5U);
        for (const auto& [address, count] : requests) {
            EXPECT_NEAR(count, 200, 60) << address << " for " << own;
        }
        EXPECT_GT(addresses, 2500U);  // Some programs try the next one if the first one fails.
        const auto all = addresses_in(
            zone.answer(query_for("_web._tcp.service.prod", dns_type::kA), 512, client, random));
        EXPECT_EQ(all.size(), 5U);
    }
}

TEST(DnsFollowers, AskTheSameAgainFromTheSamePort) {
    const auto query = [](const std::string& name, bool with_edns) {
        return parse_dns_query(query_for(name, dns_type::kA, with_edns)).value();
    };
    const Endpoint client = parse_endpoint("127.0.0.1:4000").value();
    const Endpoint other = parse_endpoint("127.0.0.1:4001").value();
    const Instant start{std::chrono::hours(1)};
    DnsFollowers followers;
    EXPECT_FALSE(followers.detect_follower(start, client, query("web.service.prod", true)));
    EXPECT_FALSE(followers.detect_follower(start, client, query("db.service.prod", true)));
    EXPECT_FALSE(followers.detect_follower(start, other, query("web.service.prod", true)));
    EXPECT_FALSE(followers.detect_follower(start, client, query("web.service.prod", false)));
    EXPECT_TRUE(followers.detect_follower(start + std::chrono::seconds(10), client,
                                          query("web.service.prod", true)));
    EXPECT_FALSE(followers.detect_follower(start + std::chrono::hours(1), client,
                                           query("web.service.prod", true)));
}

TEST(Dns, NeverAnswersAnswers) {
    const DnsZone zone = zone_of({member_at("ash", "192.0.2.1:1")});
    DnsBytes query = query_for("ash.member.prod", dns_type::kA);
    query[2] = 0x81;
    EXPECT_EQ(ask(zone, query).bytes.size(), 0U);
    EXPECT_EQ(ask(zone, {0x12, 0x34, 0}).bytes.size(), 0U);
}

TEST(Dns, SaysWhatIsWrongWithAQuery) {
    const DnsZone zone = zone_of({member_at("ash", "192.0.2.1:1")});
    DnsBytes query = query_for("ash.member.prod", dns_type::kA);
    query[2] = 0x28;  // an update
    EXPECT_EQ(ask(zone, query).code, 4);
    query[2] = 1;
    query[5] = 2;  // two questions
    EXPECT_EQ(ask(zone, query).code, 1);
    query[5] = 1;
    for (std::size_t size = 12; size < query.size(); ++size) {
        EXPECT_EQ(ask(zone, DnsBytes(query.begin(), query.begin() + static_cast<long>(size))).code,
                  1);
    }
    query[12] = 0xc0;  // a pointer
    EXPECT_EQ(ask(zone, query).code, 1);
}

TEST(Dns, AnswersAQueryWithPadding) {
    const DnsZone zone = zone_of({member_at("ash", "192.0.2.1:1")});
    DnsBytes query = query_for("ash.member.prod", dns_type::kA, true);
    const DnsBytes answer = ask(zone, query).bytes;
    query.resize(query.size() + 7);
    EXPECT_EQ(ask(zone, query).bytes, answer);
}

TEST(Dns, RefusesACutOrDoubledOptRecord) {
    const DnsZone zone = zone_of({member_at("ash", "192.0.2.1:1")});
    const DnsBytes good = query_for("ash.member.prod", dns_type::kA, true);
    EXPECT_EQ(ask(zone, DnsBytes(good.begin(), good.end() - 4)).code, 1);
    DnsBytes doubled = good;
    doubled[11] = 2;
    doubled.insert(doubled.end(), good.end() - 11, good.end());
    EXPECT_EQ(ask(zone, doubled).code, 1);
}

TEST(Dns, RepeatsTheDoBitAlsoForAnUnknownOpcode) {
    const DnsZone zone = zone_of({member_at("ash", "192.0.2.1:1")});
    DnsBytes query = query_for("ash.member.prod", dns_type::kA, true);
    EXPECT_EQ(ask(zone, query).bytes.end()[-4], 0);
    query.end()[-4] = 0x80;
    EXPECT_EQ(ask(zone, query).bytes.end()[-4], 0x80);
    query[2] = 0x28;  // an update
    EXPECT_EQ(ask(zone, query).code, 4);
    EXPECT_EQ(ask(zone, query).bytes.end()[-4], 0x80);
}

TEST(Dns, RepeatsAQuestionWithACompressionPointerInFull) {
    // The name points at the id and the flags, which read as the label "A".
    const auto query =
        parse_dns_query(DnsBytes{1, 'A', 0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0xc0, 0, 0, 1, 0, 1});
    EXPECT_EQ(query.value().name, DnsName{"a"});
    EXPECT_EQ(query.value().question, (DnsBytes{1, 'A', 0, 0, 1, 0, 1}));
}

}  // namespace
}  // namespace memberd

// Each part of the agent that reads only what has changed gives the result that all members give.
//
// A seeded cluster changes at random. A result without a history is compared with that of a new
// reader, or with a plain loop. One with a history is compared with that of a second reader, whose
// views share no record, so that it reads every member each time.
#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "detector/base/random.hpp"
#include "membership/addons/keys/rotation/rotation_rules.hpp"
#include "membership/addons/services/consul_tags.hpp"
#include "membership/addons/status/held_vips.hpp"
#include "membership/addons/status/key_groups.hpp"
#include "membership/addons/status/status_keeper.hpp"
#include "membership/addons/status/store_status.hpp"
#include "membership/config/own_services.hpp"
#include "membership/member/diagnosis/quorum.hpp"
#include "membership/servers/consul/consul_answers.hpp"
#include "membership/servers/dns/dns_zone.hpp"
#include "membership/servers/http/event_stream.hpp"
#include "membership/service_ring.hpp"
#include "tests/support/unit/service_samples.hpp"

namespace memberd {
namespace {

class Incremental : public ::testing::TestWithParam<std::uint64_t> {
  protected:
    static constexpr int kSteps = 150;
    static constexpr std::uint64_t kNames = 12;

    // Lets a second pass, in which up to three members change.
    void step() {
        now.at += std::chrono::seconds(1);
        now.wall += std::chrono::seconds(1);
        for (std::uint64_t i = random.below(4); i > 0; --i) {
            const Event event = random_event();
            plain.apply(event);
            view.apply(event);
        }
    }

    std::string any_name() { return "m" + std::to_string(random.below(kNames)); }

    std::string any_service() { return services.at(random.below(services.size())); }

    [[nodiscard]] Snapshot snapshot() const {
        Snapshot made;
        made.view = std::make_shared<const SharedView>(view);
        made.lost_services = std::make_shared<const LostServices>(lost);
        return made;
    }

    const std::vector<std::string> services{"web", "db", "mail", "job", std::string(kStoreService)};
    Random random{GetParam()};
    Moment now{Instant(std::chrono::seconds(1000)), WallTime{std::chrono::seconds(1'790'000'000)}};
    View plain = first_view();
    SharedView view{plain};
    LostServices lost;

  private:
    static View first_view() {
        View first(1, 0, "", {{"me", sample_member("me", {})}});
        first.set_agent("me");
        return first;
    }

    Event random_event() {
        Event event;
        event.seq = plain.seq() + 1;
        const std::string name = random.chance(0.05) ? "me" : any_name();
        const MemberInfo* const known = plain.find(name);
        const double draw = random.unit();
        if (known != nullptr && !known->services.empty() && draw < 0.1) {
            event.type = EventType::Keys;
            event.keeper = instance_name(name, known->services.front());
            event.keys.run = static_cast<std::uint32_t>(event.seq);
            return event;
        }
        if (known != nullptr && known->is_on_ring() && draw < 0.35) {
            event.type = event_type(known->state);
            change_an_instance(event.member.emplace(*known).services);
            return event;
        }
        event.member = known != nullptr && draw < 0.6 ? *known : random_member(name);
        if (known != nullptr && name != "me" && draw < 0.6) {
            event.member->state = static_cast<MemberState>(random.below(4));
            if (!event.member->is_on_ring()) {
                event.member->services.clear();
            }
        }
        event.member->since = rfc3339(os_wall_time());
        event.type =
            name != "me" && draw > 0.9 ? EventType::Forgotten : event_type(event.member->state);
        return event;
    }

    void change_an_instance(std::vector<ServiceInstance>& instances) {
        const std::size_t index = random.below(instances.size() + 1);
        if (index == instances.size()) {
            instances.push_back(sample_instance(static_cast<std::uint32_t>(index + 1)));
            instances.back().service = any_service();
            if (random.chance(0.4)) {  // a check of the node, or a service of an external node
                instances.back().tags = {
                    {std::string(random.chance(0.7) ? consul::kCheckTag : consul::kNodeTag),
                     any_name()}};
            }
        }
        instances[index].state = static_cast<ServiceState>(random.below(4));
    }

    MemberInfo random_member(const std::string& name) {
        MemberInfo member = sample_member(name, {});
        member.address = "192.0.2." + std::to_string(1 + random.below(30)) + ":7747";
        member.zone = random.chance(0.5) ? "east" : "west";
        for (std::uint32_t number = 1; number <= 2 && random.chance(0.6); ++number) {
            ServiceInstance& instance = member.services.emplace_back(sample_instance(
                number, random.chance(0.7) ? ServiceState::Ready : ServiceState::Draining));
            instance.service = any_service();
            instance.tags = {{"id", "1"}, {random.chance(0.5) ? "old" : "new", ""}};
            instance.host = random.chance(0.2) ? "198.51.100.1" : "";
        }
        StatusTags facts;
        (random.chance(0.5) ? facts.waits : facts.held_leases)
            .resize(random.below(2), any_service());
        if (random.chance(0.2)) {
            facts.vips.emplace("203.0.113.1", any_service());
        }
        TagList tags = tags_of(facts);
        const Declaration declaration = random_declaration();
        if (random.chance(0.6)) {
            add_pieces(kDeclaresTag, to_document(declaration), tags);
        }
        if (declaration.is_ephemeral) {
            tags.emplace_back("memberd-ephemeral", "5");
        }
        if (random.chance(0.2)) {
            Document item = to_document(random_declaration());
            item["member"] = any_name();
            add_pieces(kRelaysTag, Document::array({item}), tags);
        }
        member.tags = {tags.begin(), tags.end()};
        return member;
    }

    Declaration random_declaration() {
        Declaration declaration{plain.seq() + 1, {any_service()}};
        declaration.store = random.chance(0.2) ? "1" : "";
        declaration.is_ephemeral = random.chance(0.4);
        return declaration;
    }
};

INSTANTIATE_TEST_SUITE_P(Seeds, Incremental, ::testing::Values(1, 2, 3));

TEST_P(Incremental, TheSharedViewIsTheViewOfPrograms) {
    for (int i = 0; i < kSteps; ++i) {
        step();
        ASSERT_EQ(view.copy().members(), plain.members()) << i;
        ASSERT_EQ(view.seq(), plain.seq());
        std::map<MemberState, std::size_t> counts;
        for (const auto& [name, member] : plain.members()) {
            ++counts[member.state];
            ASSERT_EQ(view.members().not_alive().get(name),
                      member.state == MemberState::Alive ? nullptr : view.find(name));
        }
        for (const MemberState state :
             {MemberState::Alive, MemberState::Suspect, MemberState::Dead, MemberState::Left}) {
            ASSERT_EQ(view.members().count(state), counts[state]) << i;
        }
        ASSERT_EQ(view.members().not_alive().size(),
                  plain.members().size() - counts[MemberState::Alive]);
    }
    EXPECT_EQ(service_ring(view, "web").digest(), service_ring(plain, "web").digest());
}

template <typename T>
std::map<std::string, T> unshared(const SharedMap<T>& map) {
    return {map.begin(), map.end()};
}

auto results_of(const StatusKeeper& keeper) {
    const auto& [lost, unserved, expected] = keeper.losses();
    std::map<std::string, std::map<std::string, std::monostate>> crashes;
    for (const auto& [service, names] : expected->crashes) {
        crashes[service] = unshared(names);
    }
    return std::tuple(unshared(*lost), *unserved, unshared(*expected->declared), crashes,
                      expected->last_of_service, expected->quorum_lost_at, keeper.accounted());
}

// The services that need an instance, and have none that is ready.
std::set<std::string> wanted_and_unserved(const View& view, const Declarations& declared) {
    std::set<std::string> wanted;
    for (const auto& [name, declaration] : declared) {
        wanted.insert_range(declaration.services);
    }
    for (const auto& [name, member] : view.members()) {
        const std::vector<std::string> waits = status_tags_in(member.tags).waits;
        wanted.insert_range(waits);
    }
    for (const auto& [name, member] : view.members()) {
        for (const ServiceInstance& instance : member.services) {
            if (member.is_on_ring() && instance.state == ServiceState::Ready) {
                wanted.erase(instance.service);
            }
        }
    }
    return wanted;
}

TEST_P(Incremental, TheStatusKeeper) {
    StatusKeeper keeper("me", "prod", now.at);
    StatusKeeper rereading("me", "prod", now.at);
    for (int i = 0; i < kSteps; ++i) {
        step();
        const std::string forgotten = random.chance(0.1) ? any_name() : "";
        const auto tick = [&](StatusKeeper& one, const SharedView& seen) {
            one.forget(forgotten, now);
            one.observe(std::make_shared<const SharedView>(seen), now);
            one.account_for({*parse_endpoint("192.0.2.1:7747"), *parse_endpoint("192.0.2.2:7747")});
            return std::pair(one.expire_ephemeral(now), one.tags({}, now));
        };
        ASSERT_EQ(tick(keeper, view), tick(rereading, plain)) << i;
        ASSERT_TRUE(results_of(keeper) == results_of(rereading)) << i;
        for (const auto& [service, names] : keeper.losses().expected->crashes) {
            for (const auto& [name, nothing] : names) {
                ASSERT_TRUE(plain.find(name) && plain.find(name)->state == MemberState::Dead) << i;
            }
        }
        for (const std::string& service :
             wanted_and_unserved(plain, *keeper.losses().expected->declared)) {
            ASSERT_TRUE(keeper.losses().unserved->contains(service)) << i << ' ' << service;
        }
    }
}

TEST_P(Incremental, TheIndexOfTheStatus) {
    StatusIndex index;
    DeclarationLedger ledger("me", "prod");
    const auto counts_of = [](const StatusIndex& one) {
        return std::tuple(one.served(), one.declared(), one.staying(), one.awaited(),
                          unshared(one.of_absent()));
    };
    for (int i = 0; i < kSteps; ++i) {
        const SharedView before = view;
        step();
        note_lost_services(before, view, lost);
        ledger.read(view.members());
        index.update(view.members(), ledger.all(), lost);
        StatusIndex fresh;
        fresh.update(view.members(), ledger.all(), lost);

        ASSERT_TRUE(counts_of(index) == counts_of(fresh)) << i;
        ASSERT_EQ(store_status(index.store_members(), lost, index.store_declarations()).machines,
                  store_status(view.members(), lost, ledger.all()).machines)
            << i;
    }
}

TEST_P(Incremental, TheWatchForLossesAndTheVirtualAddresses) {
    LossWatch watch("me");
    LossWatch rereading_watch("me");
    HeldVips vips(now.at);
    HeldVips rereading_vips(now.at);
    for (int i = 0; i < kSteps; ++i) {
        step();
        watch.note(now, view.members());
        rereading_watch.note(now, plain.members());
        ASSERT_EQ(watch.loss(now.wall, view.members()),
                  rereading_watch.loss(now.wall, plain.members()))
            << i;
        ASSERT_EQ(vips.observe(now.at, view.members()),
                  rereading_vips.observe(now.at, plain.members()))
            << i;
    }
}

DnsBytes answer_to(const DnsZone& zone, const std::vector<std::string>& labels, std::uint8_t type) {
    DnsBytes query{0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0};
    for (const std::string& label : labels) {
        query.push_back(static_cast<std::uint8_t>(label.size()));
        query.append_range(label);
    }
    query.insert(query.end(), {4, 'p', 'r', 'o', 'd', 0, 0, type, 0, 1});
    Random order(1);
    return zone.answer(query, 4096, nullptr, order);
}

TEST_P(Incremental, TheDnsZone) {
    DnsZone zone("prod", view);
    for (int i = 0; i < kSteps; ++i) {
        step();
        zone.update(view);
        const DnsZone fresh("prod", plain);
        for (const std::vector<std::string>& labels :
             {std::vector<std::string>{any_service(), "service"},
              {any_service(), "near"},
              {"old", any_service(), "service"},
              {any_name(), "member"},
              {"1", any_service(), any_name(), "member"}}) {
            for (const std::uint8_t type :
                 {std::uint8_t{dns_type::kA}, std::uint8_t{dns_type::kSrv}}) {
                ASSERT_EQ(answer_to(zone, labels, type), answer_to(fresh, labels, type)) << i;
            }
        }
    }
}

// Takes 2 s.
TEST_P(Incremental, TheAnswersOverHttp) {
    EventStream stream;
    consul::Answers answers("prod", "me");
    for (int i = 0; i < kSteps; ++i) {
        const SharedView before = view;
        step();
        note_lost_services(before, view, lost);
        const Snapshot shown = snapshot();
        const std::string service = any_service();
        ASSERT_EQ(*stream.ready(service, shown), *EventStream().ready(service, shown)) << i;
        for (const std::string& path : std::vector<std::string>{
                 "health/service/" + service, "health/service/web?passing",
                 "health/service/db?near=m1", "health/checks/" + service, "health/state/critical",
                 "catalog/service/web?filter=old+in+ServiceTags", "catalog/node/" + any_name(),
                 "catalog/nodes", "catalog/services"}) {
            HttpRequest request;
            request.method = "GET";
            ASSERT_TRUE(read_target("/v1/" + path, request));
            const auto question = std::get<consul::Question>(consul::read_question(request, "me"));
            consul::Revisions revisions;
            for (const auto& [name, member] : plain.members()) {
                revisions.emplace(name, revisions.size() + 1);
            }
            ASSERT_EQ(*answers.latest(question, shown, 0, true).body,
                      *question.answer(shown, {"prod", "me", ""}, revisions, {}).body())
                << i << ' ' << path;
        }
    }
}

// Changes a member's state, or all that it says of its keys.
void change_holder(KeyHolder& holder, Random& random) {
    holder.state = random.chance(0.5) ? MemberState::Alive : MemberState::Dead;
    if (holder.key != 0 && random.chance(0.7)) {
        return;
    }
    holder.key = random.chance(0.8) ? 1 : 2;
    holder.accepted =
        random.chance(0.5) ? std::vector{holder.key} : std::vector<std::uint32_t>{1, 2};
    holder.is_ephemeral = random.chance(0.2);
    holder.report.emplace().shares_folder = random.chance(0.2);
    if (random.chance(0.2)) {
        const std::string forgotten = "m" + std::to_string(random.below(12));
        holder.report->forgotten = {static_cast<std::uint32_t>(name_key(forgotten) >> 32U)};
    }
}

TEST_P(Incremental, TheRosterOfKeysAndTheirMismatches) {
    const Keyring keyring{1, {1}};
    RotationRules rules("me", Roster());
    RotationRules rereading("me", Roster());
    KeyGroups groups;
    std::map<std::string, KeyHolder> holders;
    for (int i = 0; i < 5 * kSteps; ++i) {
        const Roster before = rules.roster_to_save(keyring);
        const std::string name = any_name();
        bool matters = false;
        if (random.chance(0.1)) {
            holders.erase(name);
            matters = rules.observe_changes(keyring, {}, {name});
            groups.set(name, 0, {});
        } else {
            KeyHolder& holder = holders[name];
            holder.name = name;
            change_holder(holder, random);
            matters = rules.observe_changes(keyring, {holder}, {});
            groups.set(name, holder.key, holder.accepted);
        }

        std::vector<KeyHolder> listed;
        KeyGroups fresh;
        for (const auto& [each, holder] : holders) {
            listed.push_back(holder);
            fresh.set(each, holder.key, holder.accepted);
        }
        rereading.observe(keyring, listed, true);
        ASSERT_EQ(rules.roster(), rereading.roster()) << i;
        ASSERT_EQ(rules.refusal({}), rereading.refusal({})) << i;
        ASSERT_TRUE(matters || rereading.roster_to_save(keyring) == before) << i;
        ASSERT_EQ(groups.mismatches(), fresh.mismatches()) << i;
    }
}

}  // namespace
}  // namespace memberd

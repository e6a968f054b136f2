// The agent's servers for HTTP, DNS and clients of Consul: it goes on without them as long as it
// must.
#include "membership/agent/snapshot_maker.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// A machine on which servers can start or not.
struct Machine {
    std::map<std::string, std::string> problems;
    std::optional<Endpoint> http;  // where the server was told to listen
    int starts = 0;
};

class FakeServers final : public Servers {
  public:
    explicit FakeServers(Machine& machine) : machine_(machine) {}

    std::map<std::string, std::string> start(const AgentConfig& config,
                                             const std::shared_ptr<CheckHelper>&) override {
        ++machine_.starts;
        machine_.http = config.http ? config.http->address : std::nullopt;
        return machine_.problems;
    }

    bool show(std::shared_ptr<const Snapshot>) override { return true; }

  private:
    Machine& machine_;
};

AgentConfig config_with(const ServerAddress& http) {
    AgentConfig config;
    config.http = http;
    return config;
}

class SnapshotMakerTest : public ::testing::Test {
  protected:
    std::vector<std::string> missing() {
        return maker.missing_servers().get<std::vector<std::string>>();
    }

    void pass(Duration time) {
        rig.core.now += time;
        maker.tick();
    }

    void answer(const Addresses& addresses) {
        EXPECT_TRUE(maker.on_resolved({{"ash.example", 80}, addresses}));
    }

    Machine machine;
    tests::CoreRig rig{{}, config_with({std::nullopt, {"ash.example", 80}})};
    StatusKeeper status{rig.core.config.name, "default", rig.core.now};
    SnapshotMaker maker{rig.core, status, std::make_unique<FakeServers>(machine), nullptr};
};

TEST_F(SnapshotMakerTest, SaysWhatIsMissingUntilItWorks) {
    machine.problems["--dns"] = "port 53 is taken";
    maker.start();
    EXPECT_THAT(missing(), ElementsAre("port 53 is taken"));
    EXPECT_THAT(rig.log.str(), HasSubstr("port 53 is taken; the agent goes on without it"));

    rig.log.str("");
    pass(std::chrono::seconds(5));
    EXPECT_EQ(machine.starts, 2);
    EXPECT_EQ(rig.log.str(), "");  // It has been said.

    machine.problems.clear();
    pass(std::chrono::seconds(5));
    EXPECT_THAT(missing(), IsEmpty());
}

TEST_F(SnapshotMakerTest, LooksForTheAddressOfANameUntilThereIsOne) {
    maker.start();
    ASSERT_EQ(maker.names_due().size(), 1U);
    EXPECT_THAT(maker.names_due(), IsEmpty());
    answer(Error{ErrorCode::Unavailable, "no name server answers"});
    EXPECT_THAT(missing(), ElementsAre("--http needs an address: no name server answers"));
    EXPECT_THAT(maker.names_due(), IsEmpty());  // Not at once, or it would never rest.

    pass(std::chrono::seconds(5));
    ASSERT_EQ(maker.names_due().size(), 1U);
    EXPECT_FALSE(maker.on_resolved({{"other.example", 80}, std::vector<Endpoint>{}}));
    answer(std::vector{parse_endpoint("192.0.2.1:80").value()});
    EXPECT_THAT(missing(), ElementsAre(HasSubstr("add --http-public")));
    EXPECT_FALSE(machine.http);

    pass(std::chrono::seconds(5));
    answer(std::vector{parse_endpoint("127.0.0.1:80").value()});
    EXPECT_EQ(machine.http, parse_endpoint("127.0.0.1:80"));
    EXPECT_THAT(missing(), IsEmpty());
}

}  // namespace
}  // namespace memberd

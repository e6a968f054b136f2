// When a program whose agent is silent gives up its keys. The agents are sockets on loopback.
#include "membership/client/subscription/takeover.hpp"

#include <netinet/in.h>
#include <string>
#include <sys/socket.h>

#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

namespace memberd {
namespace {

using namespace std::chrono_literals;

// Its port refuses connections until open(), and again after stop().
class AgentPort {
  public:
    AgentPort() : socket_(::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)) {
        sockaddr_in bound{};
        bound.sin_family = AF_INET;
        bound.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        socklen_t size = sizeof bound;
        EXPECT_EQ(::bind(socket_.get(), reinterpret_cast<sockaddr*>(&bound), size), 0);
        EXPECT_EQ(::getsockname(socket_.get(), reinterpret_cast<sockaddr*>(&bound), &size), 0);
        address = "127.0.0.1:" + std::to_string(ntohs(bound.sin_port));
    }

    void open() { EXPECT_EQ(::listen(socket_.get(), SOMAXCONN), 0); }

    void stop() { socket_.reset(); }

    std::string address;

  private:
    OwnedFd socket_;
};

class TakeoverTest : public testing::Test {
  protected:
    TakeoverTest() {
        view.set_agent("ash");
        add("ash", ash, {"web", "sole"});
        add("birch", birch, {"web"});
        add("cedar", cedar, {});
        birch.open();
        cedar.open();
    }

    void add(const std::string& name,
             const AgentPort& port,
             const std::set<std::string>& services) {
        MemberInfo& member = view.mutable_members()[name];
        member.name = name;
        member.address = port.address;
        member.weight_milli = kRingWeightMilliOne;
        for (const std::string& service : services) {
            member.services.emplace_back().service = service;
        }
    }

    MemberInfo& own() { return view.mutable_members().at("ash"); }

    // The rings on which ash has keys after this much more silence.
    std::string after(std::chrono::milliseconds time) {
        for (const auto end = now + time; now < end;) {
            now += 100ms;
            takeover.update(now, view, agent);
        }
        const View shown = takeover.without_lost_keys(view);
        std::string rings = shown.find("ash")->weight_milli > 0 ? "members" : "";
        for (const ServiceInstance& instance : shown.find("ash")->services) {
            rings += instance.weight_milli > 0 ? " " + instance.service : "";
        }
        return rings;
    }

    AgentPort ash, birch, cedar;
    View view;
    Takeover::Time now{1h};
    Takeover::Agent agent{false, now, 30s, {}};
    Takeover takeover;
};

TEST_F(TakeoverTest, AMachineLeavesEachRingWhileAnotherOwnersAgentRuns) {
    EXPECT_EQ(after(5900ms), "members sole web");
    EXPECT_EQ(after(500ms), " sole");
    birch.stop();
    EXPECT_EQ(after(2s), " sole web");
    cedar.stop();
    EXPECT_EQ(after(2s), "members sole web");
}

TEST_F(TakeoverTest, TheKeysReturnWithTheAgent) {
    EXPECT_EQ(after(7s), " sole");
    agent.is_current = true;
    EXPECT_EQ(after(100ms), "members sole web");
}

TEST_F(TakeoverTest, AHungAgentAnAnnouncedRestartAndAHoldEachAddTheirTime) {
    ash.open();
    agent.times.hung = 16s;
    own().cause = kCauseRestarting;
    own().services.back().hold_ms = 20'000;
    EXPECT_EQ(after(45s), "members sole web");
    EXPECT_EQ(after(2s), " sole web");
    EXPECT_EQ(after(18s), " sole web");
    EXPECT_EQ(after(2s), " sole");
}

TEST_F(TakeoverTest, AHandoffKeepsItsRingAndSoItsData) {
    own().services.back().keys.run = 7;
    EXPECT_EQ(after(60s), " sole web");
    EXPECT_TRUE(takeover.has_service("web"));
}

TEST_F(TakeoverTest, APausedProcessFirstWaitsForItsAgent) {
    after(1s);
    now += 1min;
    EXPECT_EQ(after(2s), "members sole web");
    EXPECT_EQ(after(2s), " sole");
}

}  // namespace
}  // namespace memberd

// A request about a service's ring is answered from that ring.
#include "membership/agent/api/long_requests.hpp"

#include <poll.h>

#include <gtest/gtest.h>

#include "tests/support/unit/core_rig.hpp"

namespace memberd {
namespace {

class LongRequestsTest : public ::testing::Test {
  protected:
    // How many members the ring has in the answer.
    std::size_t ring_size(const Document& arguments) {
        requests.serve(rig.program, tests::request("ring", arguments));
        pollfd readable{inbox->fd(), POLLIN, 0};
        poll(&readable, 1, 1000);
        for (const Inbox::Message& message : inbox->pop_all()) {
            message();
        }
        return rig.reply().value().at("members").size();
    }

    tests::CoreRig rig;
    std::shared_ptr<Inbox> inbox = *Inbox::create();
    LongRequests requests{rig.core, inbox, [] { return Document{{"name", "me"}}; },
                          [] { return ServiceLosses(); }};
};

TEST_F(LongRequestsTest, AServiceHasARingOfItsOwn) {
    rig.core.recorder.renew_ring(rig.core.wall, rig.core.events);

    EXPECT_EQ(ring_size(Document::object()), 1);
    EXPECT_EQ(ring_size({{"service", "web"}}), 0);
}

}  // namespace
}  // namespace memberd

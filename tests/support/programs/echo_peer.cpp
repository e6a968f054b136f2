// A member's transport in a process of its own, for tests that kill, stop or slow it down.
//
//     echo_peer PORT [FDS]      listens on 127.0.0.1:PORT, with at most FDS file descriptors
//
// Prints "ready". Answers every request with the same bytes, except for "stats" and "id". "stats"
// gives "REQUESTS TURNED_AWAY", and "id" gives the number of the sender's connection in libzmq.
// Ends with its parent, and after two minutes.
#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "gossip/zmq/accept_limit.hpp"
#include "gossip/zmq/transport.hpp"

namespace {

memberd::Instant now() {
    return memberd::Instant(std::chrono::duration_cast<memberd::Duration>(
        std::chrono::steady_clock::now().time_since_epoch()));
}

void serve(memberd::ZmqTransport& transport) {
    memberd::Waiter waiter;
    transport.add_to(waiter);
    std::uint64_t requests = 0;
    const memberd::Instant end = now() + std::chrono::minutes(2);
    while (now() < end) {
        waiter.wait(std::chrono::milliseconds(50));
        transport.advance(now());
        while (const auto message = transport.receive()) {
            const std::string text(message->bytes.begin(), message->bytes.end());
            std::string answer = text;
            if (text == "stats") {
                answer = std::to_string(requests) + " " +
                         std::to_string(transport.counters().turned_away);
            } else if (text == "id") {
                answer = std::to_string(message->reply_token);
            } else {
                ++requests;
            }
            transport.reply(message->reply_token,
                            {reinterpret_cast<const std::uint8_t*>(answer.data()), answer.size()});
        }
    }
}

}  // namespace

int main(int argc, char** argv) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (argc < 2) {
        return 2;
    }
    if (argc > 2) {
        rlimit limit{};
        limit.rlim_cur = limit.rlim_max = std::strtoul(argv[2], nullptr, 10);
        setrlimit(RLIMIT_NOFILE, &limit);
        memberd::set_accept_limits(memberd::share_descriptors(limit.rlim_cur));
    }
    auto context = memberd::ZmqContext::create();
    memberd::TransportConfig config;
    config.bind =
        memberd::parse_endpoint(std::string("127.0.0.1:") + argv[1]).value_or(memberd::Endpoint{});
    if (!context) {
        return 1;
    }
    auto transport = memberd::ZmqTransport::create(now(), *context, config);
    if (!transport) {
        std::fprintf(stderr, "%s\n", transport.error().text.c_str());
        return 1;
    }
    std::puts("ready");
    std::fflush(stdout);
    serve(**transport);
    return 0;
}

#include "tests/support/net/transport_node.hpp"

#include <algorithm>
#include <arpa/inet.h>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <netinet/in.h>
#include <stdexcept>
#include <unistd.h>

#include "gossip/zmq/frame_limit.hpp"

namespace memberd::tests {
namespace {

using Clock = std::chrono::steady_clock;

std::size_t status_kib(const std::string& field) {
    std::ifstream status("/proc/self/status");
    for (std::string line; std::getline(status, line);) {
        if (line.starts_with(field + ":")) {
            return std::stoul(line.substr(field.size() + 1));
        }
    }
    throw std::runtime_error("no " + field + " in /proc/self/status");
}

}  // namespace

Endpoint loopback(std::uint16_t port, std::uint32_t host) {
    const std::uint32_t address = htonl(0x7f000000U + host);
    Endpoint endpoint;
    endpoint.ip[10] = 0xff;
    endpoint.ip[11] = 0xff;
    std::memcpy(endpoint.ip.data() + 12, &address, sizeof address);
    endpoint.port = port;
    return endpoint;
}

Bytes bytes_of(std::string_view text) {
    return {reinterpret_cast<const std::uint8_t*>(text.data()), text.size()};
}

TransportNode::TransportNode(const TransportConfig& config) {
    auto context = ZmqContext::create();
    if (!context) {
        throw std::runtime_error(context.error().text);
    }
    context_ = std::make_unique<ZmqContext>(std::move(*context));
    auto transport = ZmqTransport::create(now(), *context_, config);
    if (!transport) {
        throw std::runtime_error(transport.error().text);
    }
    transport_ = std::move(*transport);
    transport_->add_to(waiter_);
}

Instant TransportNode::now() const {
    return Instant(std::chrono::duration_cast<Duration>(Clock::now().time_since_epoch()) +
                   skipped_);
}

void TransportNode::run_once(std::chrono::milliseconds wait) {
    waiter_.wait(wait);
    transport_->advance(now());
    while (const auto message = transport_->receive()) {
        const std::string text(message->bytes.begin(), message->bytes.end());
        if (!is_request(message->reply_token)) {
            answers.push_back(text);
        } else {
            requests.push_back(text);
            transport_->reply(message->reply_token, message->bytes);
        }
    }
    while (const auto event = transport_->link_event()) {
        events.push_back(*event);
    }
}

bool TransportNode::becomes_readable() {
    waiter_.wait(0ms);           // Only after a wait does the transport see new connection events.
    transport_->advance(now());  // reads all but messages
    return waiter_.wait(kTimeout);
}

void TransportNode::send(const Endpoint& to, std::string_view text, bool fresh) {
    const auto begin = Clock::now();
    transport_->request(to, bytes_of(text), fresh);
    const std::chrono::nanoseconds took = Clock::now() - begin;
    longest_send = std::max(longest_send, took);
    slow_sends += took > 100ms ? 1 : 0;
}

bool TransportNode::has_answer(std::string_view text) const {
    return std::ranges::contains(answers, text);
}

std::size_t TransportNode::event_count(const Endpoint& peer, LinkState state) const {
    return static_cast<std::size_t>(std::ranges::count_if(events, [&](const LinkEvent& event) {
        return event.peer == peer && event.state == state;
    }));
}

bool run_until(const std::vector<TransportNode*>& nodes,
               const std::function<bool()>& done,
               std::chrono::milliseconds timeout) {
    const auto deadline = Clock::now() + timeout;
    while (!done() && Clock::now() < deadline) {
        for (TransportNode* node : nodes) {
            node->run_once(nodes.size() == 1 ? 1ms : 0ms);
        }
    }
    return done();
}

std::string disconnected_sender(TransportNode& node) {
    std::string sender;
    run_until(
        {&node},
        [&] {
            sender = sender.empty() ? endless_sender().value_or("") : sender;
            return !sender.empty();
        },
        5s);
    return sender;
}

void run_for(const std::vector<TransportNode*>& nodes, std::chrono::milliseconds time) {
    run_until(nodes, [] { return false; }, time);
}

TransportNode make_node(std::size_t connections_max) {
    TransportConfig config = TransportNode::on(loopback(free_port()));
    config.connections_max = connections_max;
    return TransportNode(config);
}

std::size_t open_fds() {
    std::size_t count = 0;
    for (const auto& entry : std::filesystem::directory_iterator("/proc/self/fd")) {
        count += entry.path().empty() ? 0 : 1;
    }
    return count;
}

std::size_t resident_kib() {
    return status_kib("VmRSS");
}

}  // namespace memberd::tests

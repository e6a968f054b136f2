// The HTTP and DNS servers of a real agent, asked through plain sockets.
#include <algorithm>
#include <netinet/in.h>
#include <string>
#include <sys/socket.h>
#include <unistd.h>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "membership/os/bound_socket.hpp"
#include "membership/servers/dns/dns_message.hpp"
#include "membership/servers/http/http_message.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/net/transport_node.hpp"

namespace memberd::tests {
namespace {

using namespace std::chrono_literals;
using testing::HasSubstr;
using testing::StartsWith;

OwnedFd connect_to(std::uint16_t port, int type = SOCK_STREAM) {
    OwnedFd fd(socket(AF_INET, type | SOCK_CLOEXEC, 0));
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    EXPECT_EQ(connect(fd.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address), 0);
    return fd;
}

// Sends the text and returns everything up to the end of the connection.
std::string answer_to(std::uint16_t port, const std::string& text) {
    const OwnedFd fd = connect_to(port);
    EXPECT_EQ(send(fd.get(), text.data(), text.size(), MSG_NOSIGNAL),
              static_cast<ssize_t>(text.size()));
    std::string reply;
    std::vector<char> buffer(65536);
    for (ssize_t count = 1; count > 0;) {
        count = recv(fd.get(), buffer.data(), buffer.size(), 0);
        reply.append(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0)));
    }
    return reply;
}

std::string get(std::uint16_t port, const std::string& path, const std::string& host = "") {
    return answer_to(port, "GET " + path + " HTTP/1.1\r\nHost: " + host + "\r\n\r\n");
}

Document json_of(const std::string& reply) {
    const std::size_t head = reply.find("\r\n\r\n");
    return Document::parse(reply.substr(head == std::string::npos ? 0 : head), nullptr, false);
}

TEST(Http, ShowsTheClusterAndItsFailures) {
    TestCluster cluster(3);
    const std::uint16_t port = free_port();
    cluster[0].more_arguments = {"--http", to_string(loopback(port))};
    ASSERT_TRUE(cluster.start_all());
    // Clients that say nothing don't keep others from being served.
    const OwnedFd silent = connect_to(port);
    const OwnedFd also_silent = connect_to(port);

    const auto has = [port](const std::string& path, const std::string& text) {
        return eventually(30s, [&] { return get(port, path).find(text) != std::string::npos; });
    };
    EXPECT_TRUE(has("/metrics", "\nmemberd_members{state=\"alive\"} 3\n"));
    EXPECT_THAT(get(port, "/healthz"), StartsWith("HTTP/1.1 200 OK\r\n"));
    EXPECT_THAT(get(port, "/readyz"), StartsWith("HTTP/1.1 200 OK\r\n"));
    EXPECT_THAT(get(port, "/"), HasSubstr("<!doctype html>"));
    EXPECT_EQ(json_of(get(port, "/v1/info"))["name"], "a0");
    EXPECT_EQ(json_of(get(port, "/v1/members")).size(), 3U);
    EXPECT_EQ(json_of(get(port, "/v1/ring"))["moved"].size(), 0U);
    EXPECT_EQ(json_of(get(port, "/v1/why/a1"))["state"], "alive");
    EXPECT_TRUE(json_of(get(port, "/v1/services")).is_array());

    cluster[2].process().kill();

    EXPECT_TRUE(has("/metrics", "\nmemberd_members{state=\"dead\"} 1\n"));
    const Document moved = json_of(get(port, "/v1/ring"))["moved"];
    ASSERT_EQ(moved.size(), 2U);
    EXPECT_EQ(moved[0]["from"], "a2");
    EXPECT_NEAR(moved[0]["share"].get<double>() + moved[1]["share"].get<double>(), 0.33, 0.1);

    EXPECT_THAT(answer_to(port, "POST / HTTP/1.1\r\n\r\n"), StartsWith("HTTP/1.1 405 "));
    EXPECT_THAT(answer_to(port, "nonsense\r\n\r\n"), StartsWith("HTTP/1.1 400 "));
    EXPECT_THAT(answer_to(port, "GET /" + std::string(kHttpRequestBytesMax, 'x')),
                StartsWith("HTTP/1.1 400 "));
    EXPECT_THAT(get(port, "/readyz?servce=web"), StartsWith("HTTP/1.1 400 "));
    EXPECT_THAT(get(port, "/nowhere"), StartsWith("HTTP/1.1 404 "));
    EXPECT_THAT(get(port, "/v1/info", "evil.example"), StartsWith("HTTP/1.1 403 "));
}

// Reads a stream line by line.
class Lines {
  public:
    Lines(std::uint16_t port, const std::string& path) : fd_(connect_to(port)) {
        const std::string request = "GET " + path + " HTTP/1.0\r\n\r\n";
        EXPECT_EQ(send(fd_.get(), request.data(), request.size(), MSG_NOSIGNAL),
                  static_cast<ssize_t>(request.size()));
        while (line() != "\r") {
        }
    }

    Document next() { return Document::parse(line(), nullptr, false); }

  private:
    std::string line() {
        while (!text_.contains('\n')) {
            std::vector<char> buffer(65536);
            const ssize_t count = recv(fd_.get(), buffer.data(), buffer.size(), 0);
            if (count <= 0) {
                ADD_FAILURE() << "the stream has ended";
                return "\r";
            }
            text_.append(buffer.data(), static_cast<std::size_t>(count));
        }
        const std::size_t end = text_.find('\n');
        std::string first = text_.substr(0, end);
        text_.erase(0, end + 1);
        return first;
    }

    OwnedFd fd_;
    std::string text_;
};

TEST(Http, WhoFollowsHearsOfEachChange) {
    TestCluster cluster(3);
    const std::uint16_t port = free_port();
    cluster[0].more_arguments = {"--http", to_string(loopback(port))};
    ASSERT_TRUE(cluster.start_all());
    ASSERT_TRUE(eventually(30s, [&] { return json_of(get(port, "/v1/members")).size() == 3; }));
    Lines lines(port, "/v1/events?follow");
    const Document first = lines.next();
    EXPECT_EQ(first["type"], "snapshot");
    EXPECT_EQ(first["members"].size(), 3U);
    auto seq = first["seq"].get<std::uint64_t>();
    const auto next_in_order = [&] {
        Document line = lines.next();
        seq += line["type"] == "heartbeat" ? 0 : 1;
        EXPECT_EQ(line["seq"], seq) << line;
        return line;
    };
    while (next_in_order()["type"] != "heartbeat") {
    }

    cluster[2].process().kill();

    while (!HasFailure() && next_in_order()["type"] != "dead") {
    }
    const Document past = json_of(get(port, "/v1/events?last=1"));
    EXPECT_TRUE(past.is_array()) << "without ?follow, it is the history";
}

TEST(Http, PublicMetricsLeaveConsulsLoopbackPortItsGuardAgainstDnsRebinding) {
    TestCluster cluster(1);
    const std::uint16_t port = free_port();
    const std::uint16_t consul = free_port();
    cluster[0].more_arguments = {"--http", to_string(loopback(port)), "--consul",
                                 to_string(loopback(consul)), "--http-public"};
    ASSERT_TRUE(cluster.start_all());

    EXPECT_THAT(get(port, "/v1/info", "proxy.example"), StartsWith("HTTP/1.1 200 "));
    EXPECT_THAT(get(consul, "/v1/catalog/nodes", "evil.example"), StartsWith("HTTP/1.1 403 "));
    EXPECT_THAT(get(consul, "/v1/catalog/nodes", "localhost"), StartsWith("HTTP/1.1 200 "));
}

TEST(Http, NoFormOfTargetPassesTheGuardAgainstDnsRebinding) {
    TestCluster cluster(1);
    const std::uint16_t port = free_port();
    cluster[0].more_arguments = {"--http", to_string(loopback(port))};
    ASSERT_TRUE(cluster.start_all());

    EXPECT_THAT(get(port, "http://localhost/v1/info", "localhost"), StartsWith("HTTP/1.1 200 OK"));
    EXPECT_THAT(get(port, "http://localhost/v1/info", "evil.example"),
                StartsWith("HTTP/1.1 403 Forbidden"));
    EXPECT_THAT(get(port, "http://evil.example/v1/info", "localhost"), StartsWith("HTTP/1.1 403 "));
    // A browser sends this for http://evil.example//localhost/v1/info.
    EXPECT_THAT(get(port, "//localhost/v1/info", "evil.example"), StartsWith("HTTP/1.1 400 "));
}

TEST(Http, DnsNamesTheMembers) {
    TestCluster cluster(1);
    const std::uint16_t port = free_port();
    cluster[0].more_arguments = {"--dns", to_string(loopback(port)), "--cluster", "t"};
    ASSERT_TRUE(cluster.start_all());
    const std::string query("\0\1\1\0\0\1\0\0\0\0\0\0\2a0\6member\1t\0\0\1\0\1", 29);

    const std::string reply = answer_to(port, std::string("\0\35", 2) + query);
    ASSERT_EQ(reply.size(), 2 + query.size() + 16);
    EXPECT_TRUE(reply.ends_with(std::string("\0\4\177\0\0\1", 6)));

    const OwnedFd udp = connect_to(port, SOCK_DGRAM);
    std::vector<char> buffer(512);
    timeval timeout{20, 0};
    setsockopt(udp.get(), SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    EXPECT_EQ(send(udp.get(), query.data(), query.size(), 0), 29);
    const ssize_t count = recv(udp.get(), buffer.data(), buffer.size(), 0);
    EXPECT_EQ(std::string(buffer.data(), static_cast<std::size_t>(std::max<ssize_t>(count, 0))),
              reply.substr(2));
}

}  // namespace
}  // namespace memberd::tests

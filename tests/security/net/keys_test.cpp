// Connections with cluster keys: who may join, who learns nothing, and how keys are replaced.
#include <algorithm>
#include <array>
#include <atomic>
#include <fstream>
#include <functional>
#include <poll.h>
#include <sys/socket.h>
#include <thread>
#include <tuple>
#include <unistd.h>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "gossip/zmq/cppzmq.hpp"
#include "gossip/zmq/frame_limit.hpp"
#include "gossip/zmq/socket_address.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "tests/support/net/agent_process.hpp"
#include "tests/support/separator_locale.hpp"

namespace memberd::tests {
namespace {

using ::testing::HasSubstr;

ClusterKeys keys_of(const std::vector<ClusterKey>& accepted, std::size_t in_use = 0) {
    return ClusterKeys{accepted, in_use};
}

TransportNode node_with(const ClusterKeys& keys) {
    TransportConfig config = TransportNode::on(loopback(free_port()));
    config.keys = keys;
    return TransportNode(config);
}

class TransportKeys : public ::testing::Test {
  protected:
    ClusterKey old_ = *make_cluster_key();
    ClusterKey new_ = *make_cluster_key();
};

TEST_F(TransportKeys, WhoeverLacksTheKeyIsRefusedAndCounted) {
    TransportNode member = node_with(keys_of({old_}));
    TransportNode friendly = node_with(keys_of({old_}));
    TransportNode keyless = node_with({});
    TransportNode other_key = node_with(keys_of({new_}));
    // It knows the public key, for example from a backup, but not the secret one.
    ClusterKey half = new_;
    half.public_key = old_.public_key;
    TransportNode half_key = node_with(keys_of({half}));

    keyless.send(member.endpoint(), "keyless");
    other_key.send(member.endpoint(), "other");
    half_key.send(member.endpoint(), "half");
    const auto refused = [&] { return member.transport().counters().strangers_refused >= 3; };
    EXPECT_TRUE(run_until({&member, &keyless, &other_key, &half_key}, refused));
    friendly.send(member.endpoint(), "friendly");
    EXPECT_TRUE(run_until({&member, &friendly, &keyless, &other_key, &half_key},
                          [&] { return friendly.has_answer("friendly"); }));

    EXPECT_EQ(member.requests, std::vector<std::string>{"friendly"});
    const auto stranger = member.transport().refused_stranger();
    ASSERT_TRUE(stranger);
    EXPECT_TRUE(!stranger->from || stranger->from->is_loopback());
}

// Acts like libzmq on a busy machine: if a client sends more of its greeting than signature and
// version, the connection ends before the mechanism is named. Returns true if it was named.
bool greet_like_a_busy_peer(int fd, const std::string& mechanism) {
    std::string greeting = std::string("\xff\0\0\0\0\0\0\0\1\x7f\3\1", 12) + mechanism;
    greeting.resize(64);
    std::array<char, 11> start{};
    send(fd, greeting.data(), start.size(), MSG_NOSIGNAL);
    recv(fd, start.data(), start.size(), MSG_WAITALL);
    pollfd more{fd, POLLIN, 0};
    const bool is_named = poll(&more, 1, 100) == 0;
    if (is_named) {
        send(fd, &greeting[start.size()], greeting.size() - start.size(), MSG_NOSIGNAL);
        poll(&more, 1, 5000);  // until the client has read it
    }
    close(fd);
    return is_named;
}

TEST_F(TransportKeys, AKeylessMemberLearnsWhetherAPeerThatClosesEarlyUsesKeys) {
    for (const std::string mechanism : {"CURVE", "NULL"}) {
        TransportNode keyless = node_with({});
        const Endpoint peer = loopback(free_port());
        pollfd listener{open_listener(peer, false), POLLIN, 0};
        ASSERT_GE(listener.fd, 0);
        std::atomic<bool> is_named = false;
        std::jthread serving([&](const std::stop_token& stop) {
            while (!is_named && !stop.stop_requested()) {
                const int fd =
                    poll(&listener, 1, 20) > 0 ? accept(listener.fd, nullptr, nullptr) : -1;
                is_named = fd >= 0 && greet_like_a_busy_peer(fd, mechanism);
            }
        });

        keyless.send(peer, "keyless");
        EXPECT_TRUE(run_until({&keyless}, [&] { return is_named.load(); }, 20s));

        EXPECT_EQ(keyless.transport().key_refusal() == peer, mechanism == "CURVE") << mechanism;
        EXPECT_EQ(keyless.event_count(peer, LinkState::Refused), 0U)
            << "that would suggest a death";
        serving = {};
        close(listener.fd);
    }
}

TEST_F(TransportKeys, AGuestReachesOnlyWhatAnswersGuests) {
    TransportNode member = node_with(keys_of({old_}));
    TransportConfig config = TransportNode::on(loopback(free_port()));
    config.keys.accepted = {{old_.id, old_.public_key, {}}};
    config.guest = new_;
    TransportNode guest(config);
    config.bind = loopback(free_port());
    config.guest = *make_cluster_key();
    TransportNode other(config);
    member.transport().admit_guests({new_.public_key});

    guest.send(member.endpoint(), "let me in");
    other.send(member.endpoint(), "me too");
    std::optional<GuestMessage> heard;
    EXPECT_TRUE(run_until({&member, &guest, &other}, [&] {
        heard = heard ? heard : member.transport().guest_message();
        return heard && member.transport().counters().strangers_refused > 0;
    }));
    ASSERT_TRUE(heard);
    EXPECT_EQ(heard->key_id, new_.id);
    EXPECT_EQ(std::string(heard->bytes.begin(), heard->bytes.end()), "let me in");
    member.transport().reply(heard->reply_token, bytes_of("keys"));
    EXPECT_TRUE(run_until({&member, &guest}, [&] { return guest.has_answer("keys"); }));

    // Its invitation is over. That ends no connection, so the mark must stay.
    member.transport().admit_guests({});
    guest.send(member.endpoint(), "again");
    heard.reset();
    EXPECT_TRUE(run_until({&member, &guest}, [&] {
        heard = heard ? heard : member.transport().guest_message();
        return heard.has_value();
    }));
    EXPECT_TRUE(member.requests.empty()) << "a member got to see what a guest says";
}

// Its frames are encrypted, so only their number shows that a message doesn't end.
TEST_F(TransportKeys, AGuestThatSendsAMessageWithoutAnEndIsDisconnected) {
    TransportNode member = node_with(keys_of({old_}));
    member.transport().admit_guests({new_.public_key});
    const auto context = ZmqContext::create();
    ASSERT_TRUE(context);
    zmq::socket_t guest(context->get(), zmq::socket_type::dealer);
    guest.set(zmq::sockopt::curve_serverkey, zmq::buffer(old_.public_key));
    guest.set(zmq::sockopt::curve_publickey, zmq::buffer(new_.public_key));
    guest.set(zmq::sockopt::curve_secretkey, zmq::buffer(new_.secret_key));
    guest.connect("tcp://" + to_string(member.endpoint()));

    // libzmq sends nothing before the last frame.
    const std::string frame(60'000, 'x');
    for (int i = 40; i > 0; --i) {
        ASSERT_TRUE(guest.send(zmq::buffer(frame),
                               i > 1 ? zmq::send_flags::sndmore : zmq::send_flags::none));
    }

    EXPECT_EQ(disconnected_sender(member), "127.0.0.1");
}

TEST_F(TransportKeys, AMemberMaySendAnyNumberOfMessages) {
    const SeparatorLocale locale;  // libzmq then writes separators into a message's descriptor.
    TransportNode a = node_with(keys_of({old_}));
    TransportNode b = node_with(keys_of({old_}));
    static_cast<void>(endless_sender());

    for (int i = 0; i < 50; ++i) {
        const std::string text = std::to_string(i) + std::string(60'000, 'x');
        a.send(b.endpoint(), text);
        ASSERT_TRUE(run_until({&a, &b}, [&] { return a.has_answer(text); })) << i;
    }

    EXPECT_EQ(a.transport().counters().opened, 1U);
    EXPECT_EQ(endless_sender(), std::nullopt);
}

TEST_F(TransportKeys, MembersWithEitherKeyReachEachOtherWhileItIsReplaced) {
    TransportNode a = node_with(keys_of({old_, new_}));
    TransportNode b = node_with(keys_of({old_, new_}));
    TransportNode late = node_with(keys_of({old_}));
    TransportNode fresh = node_with(keys_of({new_}));
    int sent = 0;
    int lost = 0;
    // A message must arrive, whichever key the other side uses. But the transport gives up after
    // 3 s, and on a busy machine some handshakes take longer.
    const auto reach = [&](TransportNode& from, TransportNode& to) {
        for (int i = 0; i < 3; ++i) {
            const std::string text = std::to_string(++sent);
            from.send(to.endpoint(), text);
            if (run_until(
                    {&a, &b, &late, &fresh}, [&] { return from.has_answer(text); },
                    std::chrono::seconds(5))) {
                return true;
            }
            ++lost;
        }
        return false;
    };
    ASSERT_TRUE(reach(a, b) && reach(b, a));

    a.transport().replace_keys(keys_of({old_, new_}, 1));
    const auto opened = b.transport().counters().opened;
    EXPECT_TRUE(reach(a, b) && reach(b, a));
    EXPECT_EQ(b.transport().counters().opened, opened) << "open connections stay open";
    // New connections, from members that have one of the keys or both.
    for (int i = 0; i < 8; ++i) {
        for (TransportNode* node : {&b, &late, &fresh}) {
            node->transport().forget(a.endpoint());
            EXPECT_TRUE(reach(*node, a)) << i;
        }
    }

    EXPECT_LE(lost, 3) << "of " << sent;

    a.transport().replace_keys(keys_of({new_}));
    // Its old listening sockets close in the background. What reaches them until then is lost.
    const auto repeat = [&](TransportNode& from, const std::function<bool()>& is_done) {
        for (int i = 0; i < 20 && !is_done(); ++i) {
            from.transport().forget(a.endpoint());
            from.send(a.endpoint(), "late");
            run_until({&a, &from}, is_done, std::chrono::seconds(2));
        }
        return is_done();
    };
    EXPECT_TRUE(repeat(b, [&] { return b.has_answer("late"); }));
    const auto refused = late.transport().counters().key_refused;
    EXPECT_TRUE(repeat(late, [&] { return late.transport().counters().key_refused > refused; }));
    EXPECT_FALSE(late.has_answer("late")) << "its key is retired";
}

class AgentKeys : public ::testing::Test {
  protected:
    // Each machine has its own copy of the folder.
    void give_keys(TestCluster& cluster) {
        const std::string first = folder(cluster, 0);
        const auto id = generate_key(first);
        ASSERT_TRUE(id);
        for (int i = 0; i < cluster.size(); ++i) {
            copy_keys(first, folder(cluster, i));
            cluster[i].more_arguments = {"--keys", folder(cluster, i)};
        }
    }

    static std::string folder(TestCluster& cluster, int index) {
        return cluster.directory() + "/keys" + std::to_string(index);
    }

    static void copy_keys(const std::string& from, const std::string& to) {
        const std::string command = "mkdir -p " + to + "; cp -np " + from + "/* " + to;
        std::ignore = std::system(command.c_str());  // NOLINT: some cp fail for a skipped file
    }
};

TEST_F(AgentKeys, AreReplacedWithoutADeathAndAMemberThatWasDownComesBack) {
    TestCluster cluster(4);
    give_keys(cluster);
    ASSERT_TRUE(cluster.start_all());
    EventLog log(cluster[0].runtime_dir());
    const std::string old_id = cluster[0].ask("keys")["in_use"];
    EXPECT_EQ(cluster[3].terminate(), 0);

    const auto new_id = generate_key(folder(cluster, 0));
    ASSERT_TRUE(new_id);
    for (int i = 0; i < 3; ++i) {
        copy_keys(folder(cluster, 0), folder(cluster, i));
        EXPECT_EQ(cluster[i].ask("keys_reload")["accepted"].size(), 2U);
    }
    EXPECT_TRUE(eventually(10s, [&] {
        const Document keys = cluster[0].ask("keys");
        for (const Document& member : keys.at("members")) {
            const std::size_t accepted = member["name"] == "a3" ? 1 : 2;
            if (member["accepts"].size() != accepted) {
                return false;
            }
        }
        return true;
    }));
    for (int i = 0; i < 3; ++i) {
        ASSERT_TRUE(use_key(folder(cluster, i), *new_id));
        EXPECT_EQ(cluster[i].ask("keys_reload")["in_use"], key_id_text(*new_id));
    }
    EXPECT_TRUE(cluster[3].start()) << "it has only the old key";

    EXPECT_TRUE(cluster.expect_all_alive(20s));
    const auto key_of = [&](int asked, const std::string& member) {
        const Document answer = cluster[asked].ask("keys");
        for (const Document& entry : answer["members"]) {
            if (entry["name"] == member) {
                return entry["key"].get<std::string>();
            }
        }
        return std::string();
    };
    EXPECT_TRUE(eventually(10s, [&] { return key_of(3, "a0") == key_id_text(*new_id); }));
    EXPECT_TRUE(eventually(10s, [&] { return key_of(0, "a3") == old_id; }));
    EXPECT_EQ(log.count(EventType::Dead), 0);
}

TEST_F(AgentKeys, AnAgentWithoutTheKeyNeitherJoinsNorLearnsAnything) {
    TestCluster cluster(3);
    give_keys(cluster);
    cluster[2].more_arguments = {};  // A stranger.
    ASSERT_TRUE(cluster[0].start() && cluster[1].start() && cluster[2].start());

    EXPECT_TRUE(eventually(10s, [&] { return cluster[1].state_of("a0") == "alive"; }));
    EXPECT_TRUE(eventually(
        10s, [&] { return cluster[0].ask("info")["transport"]["strangers_refused"] > 0; }));

    EXPECT_EQ(cluster[0].state_of("a2"), "");
    EXPECT_EQ(cluster[2].state_of("a0"), "");
    EXPECT_THAT(cluster[0].log(), HasSubstr(": it uses no key"));
}

}  // namespace
}  // namespace memberd::tests

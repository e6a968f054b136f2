// Finds out whether a peer refuses connections: opens a TCP connection and closes it at once.
//
// A refusal is evidence for a member's death, so it must be certain. libzmq can't provide that: it
// reports the same event for a connection that was refused, that timed out, or that was closed
// here. For the same reason, only this probe learns the kernel's error of a failed connection.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/wire/transport.hpp"

namespace memberd {

class ConnectProbe {
  public:
    struct Refusal {
        Endpoint peer;
        std::uint64_t tag = 0;       // the highest `tag` that test_peer() got for this test
        bool is_about_keys = false;  // the peer listens, but only with encryption keys
    };

    // A message that waited until its peer listens again.
    struct Admitted {
        Endpoint peer;
        std::vector<std::uint8_t> message;
    };

    // How an attempt to connect has ended. For operators, and no evidence of a death.
    struct Outcome {
        Endpoint peer;
        int error = 0;  // an errno; 0: the peer has accepted the connection
        bool is_of_diagnosis = false;
    };

    // The probe runs at most this many tests at once, and one test_peer() for each peer.
    static constexpr std::size_t kPendingMax = 32;
    // An attempt without an answer ends after this time.
    static constexpr Duration kTimeout = std::chrono::seconds(2);

    static Result<ConnectProbe> create();

    // Begins to test a peer. If a test of this peer is under way, its result counts for both, with
    // the higher tag. Does nothing if kPendingMax tests other than diagnose() are under way, or as
    // many refusals are unread. `tag` is for the caller's use.
    //
    // If the peer listens, admitted() returns the last `message` that was given for this test.
    void test_peer(Instant now, const Endpoint& peer, std::uint64_t tag, Bytes message = {});

    // True while a test that isn't needed for evidence leaves room for those that are.
    [[nodiscard]] bool has_spare_room() const {
        return pending_.size() + refusals_.size() + admitted_.size() < kPendingMax * 3 / 4;
    }

    // Begins to test whether a peer uses encryption keys. If it does, that is a refusal.
    void test_for_keys(Instant now, const Endpoint& peer) { begin_test(now, {peer, 0, true}, {}); }

    // Begins a test that gives only an outcome, and never a refusal. It ends without an outcome if
    // another test needs its slot.
    void diagnose(Instant now, const Endpoint& peer);

    // Gives an outcome if this machine can't even open a socket for the peer. Sends nothing.
    void test_socket(const Endpoint& peer);

    // The first 2 * kPendingMax outcomes since the last call. Call refusal() first.
    [[nodiscard]] std::vector<Outcome> take_outcomes() { return std::exchange(outcomes_, {}); }

    // The next peer that has refused a connection, or nothing.
    [[nodiscard]] std::optional<Refusal> refusal(Instant now);
    // The next message whose peer listens, or nothing. Call refusal() first.
    [[nodiscard]] std::optional<Admitted> admitted();

    [[nodiscard]] Instant next_deadline() const;

    // Readable when refusal() may have a result.
    [[nodiscard]] int fd() const { return epoll_fd_.get(); }

  private:
    struct Pending {
        OwnedFd fd;
        Refusal about;
        std::vector<std::uint8_t> message;
        Instant deadline;
        bool is_diagnosis = false;
    };

    explicit ConnectProbe(int epoll_fd) : epoll_fd_(epoll_fd) {}

    void begin_test(Instant now, const Refusal& about, Bytes message);
    bool join_test(const Endpoint& peer, std::uint64_t tag, Bytes message);
    bool make_room();
    void start(Pending test);
    void conclude(Pending& test, int error);
    void note_outcome(const Outcome& outcome);
    void collect(Instant now);

    OwnedFd epoll_fd_;
    std::vector<Pending> pending_;
    std::deque<Refusal> refusals_;
    std::deque<Admitted> admitted_;
    std::vector<Outcome> outcomes_;
};

}  // namespace memberd

// The C++ client of the memberd agent on this machine.
//
// Use it to keep a local copy of the cluster's membership, and to send requests to the agent:
//
//     #include <membership/client.hpp>
//     using namespace std::chrono_literals;
//
//     auto client = memberd::Client::open(memberd::local::find_runtime_dir());
//     if (!client || !client->follow()) {
//         return 1;
//     }
//     while (true) {
//         const memberd::Batch batch = client->poll(1s);  // waits for changes
//         if (batch.resynced) {
//             // Start over from client->view(): changes may have been missed.
//         }
//         for (const memberd::Event& event : batch.events) {
//             // React to one change.
//         }
//     }
//
// To find out who owns a key:
//
//     const memberd::Ring ring = client->view().build_ring();
//     const memberd::RingMember* owner = ring.owner(memberd::ring_key_hash("user:4711"));
//
// The client recovers by itself when events are lost, when the agent restarts and when the
// application was suspended. The next batch then says `resynced`.
//
// Threads: use a client from one thread at a time. It has no callbacks and no background thread.
// After fork(), the child's copy makes connections of its own at its next poll() or request().
// Most applications want cluster.hpp instead: it follows the agent on a thread of its own, knows
// the services, and answers from memory.
//
// To build with CMake: find_package(memberd), then link the target memberd::client.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "detector/base/result.hpp"
#include "membership/base/abi.hpp"
#include "membership/base/borrowed.hpp"
#include "membership/follow.hpp"
#include "membership/local_protocol.hpp"
#include "membership/view.hpp"

namespace memberd {

// The agent's answer to a request.
struct Answer {           // NOLINT(bugprone-exception-escape): moving a Document does not throw
    bool ok = false;      // false: the agent refused the request
    Document document;    // if ok: the whole result, as LOCAL_API.md section 5 describes it
    std::string code;     // if refused: an error code of LOCAL_API.md section 2
    std::string message;  // if refused: the reason, in one sentence
};

class Client {
  public:
    using Milliseconds = std::chrono::milliseconds;

    // Succeeds even if no agent is running yet. Fails if the path is too long for a socket.
    static Result<Client> open(const std::string& runtime_dir);

    Client(Client&&) noexcept;
    Client& operator=(Client&&) noexcept;
    ~Client();

    // Sends a request and waits for the answer. `op` and `arguments` are described in LOCAL_API.md
    // section 5. Returns an Error (Unavailable) if the complete answer has not arrived within
    // `timeout`. Events that arrive meanwhile are kept for poll().
    Result<Answer> request(std::string_view op, const Document& arguments, Milliseconds timeout) {
        Result<EncodedAnswer> answer =
            request_encoded(op, Document::to_msgpack(arguments), timeout);
        if (!answer) {
            return answer.error();
        }
        return Answer{answer->ok, Document::from_msgpack(answer->document), std::move(answer->code),
                      std::move(answer->message)};
    }

    // Sends a request without waiting for the answer. Returns false if no agent is there.
    bool tell(std::string_view op, const Document& arguments) {
        return tell_encoded(op, Document::to_msgpack(arguments));
    }

    // Starts to follow the membership. The view is filled when poll() returns the first batch with
    // `resynced`. Further calls do nothing.
    Status follow();

    // Returns what has changed since the last call. If nothing has, waits for a change, at most for
    // `timeout`; the batch may then be empty. Requires follow().
    MEMBERD_ABI Batch poll(Milliseconds timeout);

    // The membership as of the last poll() or request(). Empty before the first `resynced`.
    [[nodiscard]] MEMBERD_ABI const View& view() const MEMBERD_BORROWED;

    // True if the view was up to date at the last poll() or request(): no event was missing, and
    // the agent had sent something within the last 5 s.
    [[nodiscard]] bool is_current() const;

    // When the agent last sent anything, as far as poll() and request() have noticed.
    [[nodiscard]] std::chrono::steady_clock::time_point heard_at() const;

    // A starting agent holds back most answers for up to a minute. After this call, the client asks
    // whether the agent is starting once request() or the first snapshot has waited for `delay`.
    // The timeout of request() then counts from starting_until().
    void await_starting_agent(Milliseconds delay);

    // Until when the agent counts as starting: a moment after it has last said so.
    [[nodiscard]] std::chrono::steady_clock::time_point starting_until() const;

    // The agent's setting `restart_grace`, as of the last snapshot. 30 s before the first.
    [[nodiscard]] Milliseconds restart_grace() const;

    // Why this user may not talk to the agent, and the command that fixes it. Empty if that isn't
    // known, for example because there is no agent.
    [[nodiscard]] std::string refusal() const;

    // A descriptor for the application's own event loop, valid after follow(). When it is readable,
    // call poll(0ms). Also call poll(0ms) at least once a second, after every request(), and once
    // before waiting on the descriptor for the first time.
    [[nodiscard]] int fd() const;

  private:
    struct Impl;
    friend struct ClientInternals;

    // MessagePack. The symbol of a function with a Document contains the version of nlohmann-json,
    // which may differ in the application. So Client's compiled functions take bytes instead.
    using Encoded = std::vector<std::uint8_t>;

    struct EncodedAnswer {
        bool ok = false;
        Encoded document;
        std::string code;
        std::string message;
    };

    Result<EncodedAnswer> request_encoded(std::string_view op,
                                          const Encoded& arguments,
                                          Milliseconds timeout);
    bool tell_encoded(std::string_view op, const Encoded& arguments);

    explicit Client(std::unique_ptr<Impl> impl);

    std::unique_ptr<Impl> impl_;
};

}  // namespace memberd

// A fake agent for tests of memberctl: it has the local sockets of an agent, and sends the replies
// that a test sets, valid or not.
//
// It has its own runtime directory and its own thread. Any thread may call its functions.
#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "membership/local_protocol.hpp"

namespace memberd {

class FakeAgent {
  public:
    FakeAgent();
    ~FakeAgent();
    FakeAgent(const FakeAgent&) = delete;
    FakeAgent& operator=(const FakeAgent&) = delete;

    [[nodiscard]] const std::string& directory() const { return directory_; }

    // Sets the answer to an operation. Operations without one get no reply.
    void answer(const std::string& op, Document document);
    void refuse(const std::string& op, const std::string& code, const std::string& message);
    // Sets any reply, even one that no real agent would send.
    void reply(const std::string& op, local::ReplyStatus status, Document payload);
    // Sends these bytes instead of a reply.
    void reply_bytes(const std::string& op, local::MessageBytes bytes);

    // All requests so far.
    [[nodiscard]] std::vector<local::Request> requests() const;

    // Publishes an event with the next number. The snapshot doesn't change; the test sets it with
    // answer("snapshot", ...).
    void publish(Document event);
    // Skips the next number, as if the event was lost.
    void lose_one();
    // Simulates a restart: uses another epoch, and numbers after `seq`.
    void restart(std::uint64_t seq);

    [[nodiscard]] std::uint64_t epoch() const { return epoch_; }

    [[nodiscard]] std::uint64_t seq() const { return seq_; }

    // Closes the sockets, but leaves their files, as if the agent had been killed.
    void stop();

  private:
    // clang-tidy wrongly believes that moving a Document can throw.
    struct Scripted {  // NOLINT(bugprone-exception-escape)
        local::ReplyStatus status = local::ReplyStatus::Ok;
        Document payload;
        std::optional<local::MessageBytes> bytes;
    };

    void serve();
    std::optional<local::MessageBytes> answer_to(const local::MessageBytes& bytes);

    std::string directory_;
    mutable std::mutex mutex_;
    std::map<std::string, Scripted> script_;
    std::vector<local::Request> requests_;
    std::vector<local::MessageBytes> publications_;
    std::atomic<std::uint64_t> epoch_{4711};
    std::atomic<std::uint64_t> seq_{0};
    std::atomic<bool> stopping_{false};
    std::thread thread_;
};

}  // namespace memberd

// The source of a ClusterCore whose member runs in this process. The member has its own thread, so
// it answers probes while the application is busy. A driven member runs in work() instead.
//
// After fork(), the child has neither the member's thread nor those of libzmq. So the child answers
// from the last view, and never touches the member.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/base/thread.hpp"
#include "membership/client/subscription/source.hpp"
#include "membership/config/config.hpp"
#include "membership/embedded/embedded_member.hpp"
#include "membership/embedded/loop_fd.hpp"
#include "membership/log_level.hpp"
#include "membership/member/core/service_uses.hpp"

namespace memberd {

class JoinedSource final : public ClusterSource {
  public:
    using OnLog = std::function<void(LogLevel, std::string_view)>;

    // Binds a port, and starts the member. Falls back to `other_ports` if the port is in use, and
    // generates a name if the configuration has none. Errors are sentences for the user.
    static Result<std::unique_ptr<JoinedSource>> create(AgentConfig config,
                                                        UsableKeys keys,
                                                        std::vector<std::uint16_t> other_ports,
                                                        OnLog on_log,
                                                        bool is_driven);
    ~JoinedSource() override;  // NOLINT(bugprone-exception-escape)

    // True once a seed has admitted the member and its initial sync is no longer pending, or if
    // there are no seeds. Any thread may call this.
    [[nodiscard]] bool is_in() const { return is_in_; }

    Batch poll() override;

    [[nodiscard]] int fd() const override { return loop_ ? loop_->fd() : bell_.fd(); }

    [[nodiscard]] const View& view() const override { return view_; }

    [[nodiscard]] bool is_current() const override { return refusal().empty(); }

    [[nodiscard]] Problem problem() const override;
    [[nodiscard]] std::string refusal() const override;

    void take_answers(const std::string& service, const Document& /*answers*/) override {
        service_uses_->note(service);
    }

    Status forget(const std::string& name) override;

    int connect() override { return program_end_.release(); }

    [[nodiscard]] bool is_driven() const override { return loop_ != nullptr; }

    void work(std::chrono::milliseconds timeout) override;
    void deliver_log() override;

    void watch(int fd) override;
    void end() override;

    void lock() override { mutex_.lock(); }

    void unlock() override { mutex_.unlock(); }

    void leave_to_parent() override;

  private:
    struct Running;
    class Lines;

    explicit JoinedSource(OnLog on_log);

    Status start(AgentConfig config, UsableKeys keys, const Moment& now, LocalServices services);
    void run();
    // Waits for something to do, at most for `timeout`, and does it.
    void pass(Duration timeout);
    void report();

    const OnLog on_log_;
    std::unique_ptr<Running> running_;
    std::string name_;
    std::shared_ptr<ServiceUses> service_uses_;  // shared with the member's thread
    OwnedFd program_end_;           // the program's end of the connection for registrations
    std::unique_ptr<LoopFd> loop_;  // null: there is a thread
    Bell bell_;
    View view_;
    bool is_first_ = true;
    std::atomic<bool> is_in_ = false;
    bool has_joined_ = false;  // only for the member's thread

    mutable std::mutex mutex_;
    // Protected by the mutex.
    std::vector<Event> events_;
    std::deque<LogLine> lines_;  // of the log
    std::string refusal_;
};

}  // namespace memberd

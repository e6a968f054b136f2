// A lease has one holder in the cluster at a time: for leader election, or for a job that must not
// run twice. Needs a lease store and memberctl; see docs/LOCKS.md.
//
//     auto lease = cluster.lease("nightly-report");  // blocks until it has acquired the lease
//     write_report(lease.token());                   // lease.is_held() never blocks
//
// Cluster::lease() in cluster.hpp acquires it. A helper process, `memberctl lock NAME --report`,
// holds the lease for this process, and releases it as soon as this process has ended. Programs
// that this one has started may still run then. To run a program under a lease, use
// `memberctl lock NAME -- PROGRAM`.
//
// A frozen process, as under a debugger, keeps its lease, and the cluster's status reports it.
// Cluster::lease_with_freeze_timeout() lets the lease expire instead.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "detector/base/result.hpp"
#include "membership/base/abi.hpp"

namespace memberd {

struct LeaseOptions {
    // Give up if the lease is not acquired within this time.
    std::optional<std::chrono::milliseconds> wait = std::nullopt;
    // Called once when the lease has ended, or when an operator asks for its release: then
    // is_held() is still true. Not called after release(). The text says why. Runs on a thread of
    // its own, and must not destroy the lease.
    std::function<void(const std::string&)> on_end = {};
    // For a job that several processes start, but only one must run. If the job began less than
    // this time ago, lease() returns a Lease that isn't held. See Lease::release() for the
    // job's result. If its holder dies, it stays due.
    std::optional<std::chrono::milliseconds> once = std::nullopt;
};

// How a job of LeaseOptions::once has ended.
enum class JobEnd : std::uint8_t {
    Done,
    Failed,       // No process repeats it, and the cluster's status shows the failure.
    Interrupted,  // It stays due, as it should when the program is told to end.
};

struct LeaseState;

class Lease {
  public:
    // Blocks until the lease is acquired. Prefer Cluster::lease(), which supplies `runtime_dir`.
    MEMBERD_ABI static Result<Lease> take(const std::string& name,
                                          const std::string& runtime_dir,
                                          const LeaseOptions& options);
    // See Cluster::lease_with_freeze_timeout(). Without a timeout, this is take().
    MEMBERD_ABI static Result<Lease> take_with_freeze_timeout(
        const std::string& name,
        const std::string& runtime_dir,
        std::optional<std::chrono::milliseconds> freeze_timeout,
        const LeaseOptions& options);

    Lease(Lease&&) noexcept;
    Lease& operator=(Lease&&) = delete;
    ~Lease();

    // The fencing token. Send it with each write, and let the resource refuse lower tokens.
    [[nodiscard]] std::uint64_t token() const;

    // Once this is false, another process may acquire the lease, and the result stays false. Never
    // waits. Any thread may call it.
    [[nodiscard]] bool is_held() const;

    // Where, when and why the job has failed, if that is why a lease with `once` isn't held. Else
    // it is empty.
    [[nodiscard]] std::string job_failure() const;

    // Releases the lease, and returns when a candidate can acquire it. So does the destructor. A
    // job then counts as done. But it has failed while an exception unwinds the stack, and is
    // interrupted once on_end has been called.
    void release();
    void release(JobEnd end);

  private:
    explicit Lease(std::unique_ptr<LeaseState> state);

    std::unique_ptr<LeaseState> state_;
};

}  // namespace memberd

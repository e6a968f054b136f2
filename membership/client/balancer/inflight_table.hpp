// How many requests one user's programs on this machine have in flight to each instance. So the 12
// worker processes of a web server don't all choose the same one.
//
// The counts are in a file in shared memory (LOCAL_API.md section 10). Each program writes its own
// counts and reads the others', without waiting and without the agent. If the file can't be used,
// each program knows only its own requests. Any thread may call this.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace memberd {

class MachineRequests {
  public:
    // By the id of an instance, and sorted by it.
    using Counts = std::vector<std::pair<std::uint64_t, std::uint64_t>>;

    // `agent` is the agent's runtime directory, which keeps the instances of two agents apart. Only
    // tests give a `path`; by default, the file is that of the effective user.
    explicit MachineRequests(const std::string& agent, std::string path = {});
    MachineRequests(const MachineRequests&) = delete;
    MachineRequests& operator=(const MachineRequests&) = delete;
    ~MachineRequests();

    [[nodiscard]] std::uint64_t id_of(std::string_view instance) const;

    // Reserves a cell for one count. -1 if no cell is free.
    int reserve_cell();
    void release_cell(int cell);
    void write(int cell, std::uint64_t id, std::uint64_t count);

    // The requests of other programs.
    [[nodiscard]] Counts others();

    // Call this about once a second. It clears the counts of programs that have died, and recreates
    // the file if it was deleted.
    void tidy();

    // Disables this object in a child after fork(), because the file's locks are the parent's.
    void leave_to_parent();

  private:
    using Numbers = std::vector<std::uint64_t>;

    static constexpr std::size_t kBlocksMax = 256;  // of this program

    [[nodiscard]] std::string file_path() const;
    void open();
    // Both with the mutex locked.
    void open_again();
    [[nodiscard]] bool claim_block();
    [[nodiscard]] bool is_own(std::size_t block) const;
    [[nodiscard]] Numbers read() const;

    const std::string agent_;
    const std::string path_;
    std::atomic<int> file_ = -1;
    std::atomic<bool> is_inherited_ = false;
    // The blocks of the file that belong to this program.
    std::array<std::atomic<std::uint32_t>, kBlocksMax> blocks_{};
    std::atomic<std::size_t> blocks_count_ = 0;
    std::atomic<bool> is_opened_ = false;
    std::mutex mutex_;  // protects what follows, and the claiming of blocks
    std::vector<int> free_;
    bool is_full_ = false;
};

// Publishes to other programs how many requests this one has in flight to an instance.
class RequestsTold {
  public:
    RequestsTold(std::shared_ptr<MachineRequests> machine, std::string_view instance);
    RequestsTold(const RequestsTold&) = delete;
    RequestsTold& operator=(const RequestsTold&) = delete;
    ~RequestsTold();

    // Call this after each change of `count`.
    void tell(const std::atomic<std::uint64_t>& count);

    [[nodiscard]] std::uint64_t id() const { return id_; }

  private:
    static constexpr int kNotTaken = -2;

    const std::shared_ptr<MachineRequests> machine_;  // shared by all instances
    const std::uint64_t id_;
    std::atomic<std::uint64_t> changes_ = 0;  // that aren't written yet
    int cell_ = kNotTaken;                    // belongs to the thread that writes
};

}  // namespace memberd

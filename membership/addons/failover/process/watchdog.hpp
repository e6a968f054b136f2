// Runs programs under the watchdog: a small process that outlives a frozen or killed supervisor
// just long enough to kill them all.
//
//     supervisor  --- socket --->  watchdog  --- parent of --->  the command's job, checks, hooks
//
// The watchdog kills all programs when the lease's deadline passes or the supervisor dies, so that
// none runs beside the next holder's. A frozen supervisor can't extend the deadline.
//
// Orphans become children of the watchdog, so none escapes. As root, the programs also live in a
// control group of their own, which the kernel kills as a whole. Most containers don't allow that.
// If both the supervisor and the watchdog are killed, the reaper (watchdog.cpp) kills the programs.
//
// The watchdog can also supervise units that systemd runs. Then there is no reaper: if both
// processes are killed, the ExecStopPost= of memberd-unit@ ends the units.
//
// `Fencing` names the exceptions to these kills. A spared unit runs on, and the next supervisor
// adopts it. A spared process can't be adopted, so it gets an orderly stop.
#pragma once

#include <array>
#include <csignal>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "membership/addons/failover/process/control_group.hpp"
#include "membership/addons/failover/process/mounts.hpp"
#include "membership/addons/failover/process/programs.hpp"
#include "membership/addons/failover/process/survivors.hpp"
#include "membership/os/orderly_stop.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::failover {

struct WatchdogOptions {
    std::vector<CommandLine> programs;  // The supervisor names them by their index.
    Environment environment;            // for all of them
    // False: the watchdog never kills the command. Its job stops it if the supervisor dies.
    bool contains = false;
    // The command runs once for each work item: see Watchdog::start_item(). No lease depends
    // on these processes, so they keep the machine's mounts, and may gain privileges.
    bool runs_items = false;
    bool may_change_addresses = true;   // False: programs lose CAP_NET_ADMIN.
    std::vector<std::size_t> captured;  // see Watchdog::take_output()
    StopRules stop;                     // of the command
    // Set if systemd runs the command. The watchdog calls this; after its death, the supervisor.
    std::function<std::unique_ptr<OutsideCommand>()> make_outside = nullptr;
    Fencing fencing = Fencing::Kill;  // KillHolder requires `make_outside`.
    // Removes the virtual IPs for a supervisor that may be frozen or dead. False if one remains.
    std::function<bool()> drop_addresses = [] { return true; };
    // If the supervisor is killed, the reaper calls this once the command is fenced.
    std::function<void()> on_killed = [] {};
};

// What the supervisor tells the watchdog. Both are the same program, so the bytes need no format.
struct WatchdogAction {
    enum class Kind : std::uint8_t {
        Start,
        StartItem,  // The work item follows in the same message.
        Deadline,
        Signal,
        SignalFromSystemd,
        KillAll,
        Leave
    };
    Kind kind = Kind::Leave;
    std::int32_t program = 0;
    std::int32_t signal = 0;
    std::uint64_t token = 0;
    Instant deadline = kNever;
    std::array<char, 512> variable{};  // NAME=VALUE; the longest value is a member's name
};

// Linux accepts no longer argument of a program.
inline constexpr std::size_t kItemBytesMax = std::size_t{128} * 1024;

// What keeps the watchdog's programs together.
struct Containment {
    const ControlGroup* group = nullptr;          // null: the machine allows none
    std::optional<Mounts> mounts = std::nullopt;  // set in a mount namespace of their own
};

// The watchdog's own side. Runs until the supervisor closes its end of the socket.
[[noreturn]] void run_watchdog(const WatchdogOptions& options, int socket, Containment containment);

// The supervisor's end. Use from one thread.
class Watchdog {
  public:
    // Starts the watchdog. Requires that this process has only one thread.
    static Result<Watchdog> create(WatchdogOptions options);

    Watchdog(Watchdog&& other) noexcept = default;
    // Ends the watchdog, and with it everything that it contains.
    ~Watchdog();

    // Readable when there is a report. -1 once the watchdog is dead.
    [[nodiscard]] int descriptor() const { return is_dead_ ? -1 : socket_.get(); }

    // Starts a program, with MEMBERD_TOKEN unless `token` is 0, and with `variable` (NAME=VALUE)
    // unless that is empty. Nothing is started after `deadline`.
    void start(std::size_t program,
               std::uint64_t token,
               Instant deadline,
               const std::string& variable = "");
    // Starts the command with `item` in place of each {}. Started or Failed answers each call, in
    // the order of the calls. After Started come Ended for the command, and Gone once all that it
    // has left behind has ended. False: the watchdog's queue is full, so try again later.
    [[nodiscard]] bool start_item(std::string_view item);
    // The watchdog fences the command at `deadline`, unless the supervisor extends it first.
    void set_deadline(Instant deadline);
    // Sends a signal to a program if it runs: to a helper's process group, or as signal_job() does.
    void signal(std::size_t program, int number, bool is_from_systemd = false);
    // Kills every process. Gone is reported with this number when the last has ended.
    void kill_all(std::int32_t number);

    // The next report, if there is one. Never waits. Dead is the last one.
    std::optional<WatchdogReport> next_report();
    // What a `captured` program has printed since the last call. Never waits.
    [[nodiscard]] std::string take_output(std::size_t program) const;

    // The supervisor itself kills the watchdog and all its programs. The caller repeats this until
    // it returns true: then no process is left, except those of a spared unit.
    bool destroy();

    // All programs that the watchdog has started, and their descendants.
    [[nodiscard]] std::vector<pid_t> programs() const;

    // The processes that are left a second after kill_all() or destroy(). The supervisor finds them
    // itself, because the watchdog may hang while unmounting the dead disk that blocks them.
    [[nodiscard]] Survivors survivors();

    // Lets the destructor return although some processes can't be killed.
    void leave_survivors() { leaves_survivors_ = true; }

  private:
    struct Processes {
        std::map<std::size_t, OwnedFd> outputs;  // see take_output()
        pid_t child = -1;  // of this process: the reaper if there is one, else the watchdog
        pid_t watchdog = -1;
        std::optional<ControlGroup> group = {};
        OwnedFd life;  // The reaper learns from this pipe that this process has ended.
    };

    Watchdog(int socket, Processes processes, const WatchdogOptions& options);
    OutsideCommand* outside();  // null: the command is a program, or was never started
    void send(const WatchdogAction& action) const;
    [[nodiscard]] bool is_command_spared() const;

    OwnedFd socket_;
    Processes processes_;
    std::function<std::unique_ptr<OutsideCommand>()> make_outside_;
    std::unique_ptr<OutsideCommand> outside_;  // only observes, until destroy()
    bool was_command_started_ = false;
    bool contains_;
    Fencing fencing_;
    Instant deadline_ = kNever;
    std::optional<std::int32_t> kill_number_;  // of a kill_all() that hasn't finished
    OrderlyStop stop_;                         // of a spared command, if the reaper was killed
    bool is_dead_ = false;
    bool leaves_survivors_ = false;
    bool has_told_reaper_ = false;
    DiskWaits own_waits_;  // of the watchdog and its reaper
};

}  // namespace memberd::failover

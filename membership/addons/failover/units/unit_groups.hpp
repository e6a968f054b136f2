// The control groups of a service file's units: finds them, also while systemd doesn't answer, and
// lists and kills their processes.
//
// A unit's ExecStop= may be the only way to end its work, such as a container, and systemd skips
// that command if the main process dies first. So kill() first pauses such a unit's processes with
// SIGSTOP, and kills them once systemd has begun the stop. A pause can be undone, so kill() also
// pauses each process that may be the ExecStop= itself, until systemd has told.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <sys/types.h>
#include <utility>
#include <vector>

#include "membership/addons/services/systemd/unit_state.hpp"

namespace memberd::units {

class UnitGroups {
  public:
    // `root` is where the kernel shows control groups. See UnitNames::ids.
    UnitGroups(std::string root, std::vector<std::string> ids)
        : root_(std::move(root)),
          ids_(std::move(ids)) {}

    // Call this with each fresh state.
    void note_units_without_process(const UnitState& state);

    enum class Spared : std::uint8_t {
        StopCommands,       // also those that systemd has yet to begin
        BegunStopCommands,  // The caller waits no longer for systemd.
        Nothing
    };

    struct Left {
        bool has_killed = false;       // Those processes may not have ended yet.
        std::set<std::string> paused;  // the ids of units
    };

    // Always spares unmounts(). The caller repeats this until the units have ended.
    [[nodiscard]] Left kill(const UnitState& state,
                            const std::function<Spared(const std::string& id)>& spared_of) const;
    [[nodiscard]] std::vector<pid_t> processes(const UnitState& state) const;
    // systemd's umount and swapoff for these units, with their helpers. kill() spares them.
    [[nodiscard]] std::set<pid_t> unmounts(const UnitState& state) const;

  private:
    // Each unit's group, by the unit's id.
    [[nodiscard]] std::map<std::string, std::string> paths_of(
        const UnitState& state, const std::function<bool(const std::string& id)>& is_wanted) const;
    [[nodiscard]] bool had_no_process(const Unit& unit) const;

    std::string root_;
    std::vector<std::string> ids_;
    // Units that were active with an empty control group: by id, since when they were active.
    std::map<std::string, std::uint64_t> without_process_;
};

}  // namespace memberd::units

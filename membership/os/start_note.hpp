// Says what an agent waits for before it can start, in the file `waits-for` of its runtime
// directory, where memberctl reads it. systemd's status isn't enough: many containers have no
// systemd.
//
// The agent holds a lock (flock) on the file, so that readers can ignore a stale one.
#pragma once

#include <string>

#include "detector/base/owned_fd.hpp"

namespace memberd {

class StartNote {
  public:
    StartNote() = default;
    StartNote(const StartNote&) = delete;
    StartNote& operator=(const StartNote&) = delete;

    ~StartNote() { remove(); }

    // Writes the note, if the directory can be used and no other agent runs there.
    void write(const std::string& runtime_dir, const std::string& missing);
    void remove();

  private:
    std::string path_;
    OwnedFd file_;
};

// What the agent of this runtime directory waits for. Empty if there is none that waits.
std::string read_start_note(const std::string& runtime_dir);

}  // namespace memberd

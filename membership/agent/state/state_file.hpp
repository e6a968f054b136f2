// Saves what must survive a restart of the agent: its generation, the addresses of other members,
// the operator's overrides, and the latest restarts.
//
// The state is one small file in the data directory. If the file's checksum is wrong, the agent
// starts without it, and finds the cluster through its seeds.
//
// The maintenance, the directory's id, weight corrections, cordons, the member's own addresses,
// lost members and excused seeds are in files of their own, because 0.14.0 reads them there after a
// downgrade, and refuses a state file with unknown lines.
//
// Use from one thread at a time. load() and save() block on the disk.
#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "detector/base/result.hpp"
#include "membership/config/saved_files.hpp"
#include "membership/member/core/saved_state.hpp"

namespace memberd {

// Both leave out what has a file of its own.
std::string encode_state(const SavedState& state);
// Returns nothing if the text is not what encode_state() writes.
std::optional<SavedState> decode_state(std::string_view text);

// The file with the declarations of all members.
SavedFile declarations_file(const std::string& data_dir);

// The files with the silent members and seeds, and the voters. Without a data directory they are in
// the runtime directory, because the programs that wait for those members outlive a restart of the
// agent.
void load_silence(SavedFiles& files, const std::string& directory, SavedState& state);
Status save_silence(const std::string& directory, const SavedState& state);

class StateFile {
  public:
    // Does not access the disk yet. `files` is shared with the agent's other threads.
    StateFile(const std::string& data_dir, std::shared_ptr<SavedFiles> files);

    // What the files have, as far as they decode. Fails only if the file `state` can't be read.
    Result<SavedState> load();

    // After a failure, the old file is intact, or the new one if only the final sync has failed.
    Status save(const SavedState& state);

    [[nodiscard]] const std::string& path() const { return state_.path; }

    // The data directory's id if it is known to be on the disk, else 0.
    [[nodiscard]] std::uint64_t id() const { return id_; }

    // False if the directory may have an id that the agent can't read. It must then use none.
    [[nodiscard]] bool can_have_id() const {
        return files_->check_readable(id_file_.path).has_value();
    }

  private:
    // A file that save() replaces only if its content changes.
    struct SideFile {
        SavedFile file;
        std::string text = {};
    };

    void load_side_files(SavedState& state);
    std::array<std::pair<SideFile*, std::string>, 8> side_texts(const SavedState& state);

    std::shared_ptr<SavedFiles> files_;
    SavedFile state_;
    SavedFile id_file_;
    SideFile maintenance_;
    SideFile corrections_;
    SideFile cordons_;
    SideFile addresses_;
    SideFile lost_;
    SideFile seeds_;
    SideFile silence_;
    SideFile voters_;
    std::uint64_t id_ = 0;
};

}  // namespace memberd

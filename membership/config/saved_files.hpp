// Loads and replaces the files that an agent saves for its next run, so that none is lost silently.
//
// * A missing file counts as empty.
// * A file that can't be read is not replaced in this run, even after a chown: the agent has never
//   seen its content.
// * A file that doesn't decode becomes NAME.damaged, and the agent starts without it.
//
// Any thread may call everything here, but only one at a time for the same file. All functions but
// problems() and check_readable() may wait for the disk.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include <spdlog/logger.h>

#include "detector/base/result.hpp"
#include "membership/os/atomic_file.hpp"

namespace memberd {

struct SavedFile {
    enum class Content : std::uint8_t {
        Reports,    // Clients repeat them, so often that the agent saves them without fsync().
        Learned,    // The agent learns it again, or can do without it.
        Settings,   // An operator may have set it, so the status reports its loss.
        Essential,  // The same, and the agent doesn't start while it can't read the file.
    };

    std::string path;
    Content content = Content::Learned;
    mode_t mode = 0640;

    [[nodiscard]] bool has_settings() const { return content >= Content::Settings; }
};

struct SavedFileProblem {
    enum class Kind : std::uint8_t {
        Foreign,     // It belongs to another user. `detail` is the agent's user.
        Unreadable,  // for another reason, which is in `detail`
        Damaged,     // It had settings, and PATH.damaged still exists.
    };

    Kind kind = Kind::Unreadable;
    std::string path;
    std::string detail = {};
};

// "; run: chown -R USER FOLDER" if the file belongs to another user, else empty.
std::string chown_advice(const std::string& path);

class SavedFiles {
  public:
    static constexpr const char* kDamagedSuffix = ".damaged";
    // Fits the largest declarations of the most members that an agent keeps.
    static constexpr std::size_t kTextBytesMax = std::size_t{64} << 20U;

    // Checks the whole text. Either takes its values, or returns false and takes none.
    using Decode = std::function<bool(std::string_view text)>;

    explicit SavedFiles(std::shared_ptr<spdlog::logger> log, FileCalls calls = system_file_calls());

    // Calls `decode` if the file exists and can be read.
    void load(const SavedFile& file, const Decode& decode);
    // For a file of independent lines, of any size. Calls `decode` for each line that isn't blank,
    // with its line break. The lines that decode stay in the file.
    void load_lines(const SavedFile& file, const Decode& decode);
    // The names of the files in a folder, also of those that are left only as NAME.damaged.
    std::set<std::string> names_in(const std::string& folder);

    // Leaves an unreadable file as it is, which is an error only if it has settings.
    Status replace(const SavedFile& file, std::string_view text);

    // Fails, with a sentence for the operator, if the file couldn't be read when it was loaded.
    Status check_readable(const std::string& path) const;

    [[nodiscard]] std::vector<SavedFileProblem> problems() const;
    // Ends the problems whose files the operator has removed.
    void forget_removed();

  private:
    // These two return 0 or an errno. `take` returns false to stop.
    int read_pieces(const std::string& path, const Decode& take) const;
    int read_lines(const std::string& path,
                   const std::function<void(std::string_view)>& take) const;
    [[nodiscard]] bool is_missing(const std::string& path) const;

    void note_read(const SavedFile& file, int error);
    void note_damage(const SavedFile& file, const std::string& loss);
    Status set_aside_if_damaged(const std::string& path);

    const std::shared_ptr<spdlog::logger> log_;
    const FileCalls calls_;
    mutable std::mutex mutex_;  // guards what follows; never held during a call to the disk
    std::map<std::string, SavedFileProblem> problems_;  // by path
    std::set<std::string>
        to_set_aside_;  // damaged files that a full or read-only disk left in place
};

}  // namespace memberd

// The directory that holds an agent's sockets, and the lock that keeps other agents out of it.
//
// Without the lock, libzmq would silently let a second agent take over the sockets of the first.
// The lock is an flock(2), so even a crash releases it. Use from one thread.
#pragma once

#include <string>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"

namespace memberd {

// An exclusive lock on a directory and on its file `lock`, which contains the locking process's id.
// The agent also locks the directory, because programs that clean up /tmp may remove the file, and
// some of them skip locked directories.
//
// On a read-only disk, locking succeeds only if the file `lock` exists. Without that file, the
// directory may be the mount point of a disk that isn't mounted yet.
class LockFile {
  public:
    // Returns an Error (Conflict) if another process holds the lock. `what` begins its text:
    // "runtime directory" gives "runtime directory /x is in use by process 17".
    static Result<LockFile> acquire(const std::string& directory, const std::string& what);

    // False if the locked directory has been removed, even if a new one has the same path.
    [[nodiscard]] bool is_in(const std::string& directory) const;
    // Gives the directory of `other` the group and mode of this one, which may have been removed.
    // Changes nothing if this process may not set that group.
    void copy_permissions_to(const LockFile& other) const;

  private:
    LockFile(int directory, int file) : directory_(directory), file_(file) {}

    OwnedFd directory_;
    // Never removed: another process could hold a lock on it, and a third would then lock a new
    // file of the same name.
    OwnedFd file_;
};

// Creates the directory and any missing parents, locks it, and removes sockets that an earlier
// agent left behind. The destructor removes the sockets.
//
// The directory may disappear while the agent runs: systemd removes it when a user logs out.
//
// The subdirectory `read` is open to all users. The agent never removes it: containers mount it.
//
// New directories have mode 0750. The default directory in /tmp has mode 0700 and must belong to
// this user, because any user could have created it.
class RuntimeDir {
  public:
    static Result<RuntimeDir> acquire(const std::string& path);

    RuntimeDir(RuntimeDir&& other) noexcept;
    RuntimeDir& operator=(RuntimeDir&& other) = delete;
    ~RuntimeDir();

    [[nodiscard]] const std::string& path() const { return path_; }

    [[nodiscard]] bool is_removed() const { return !lock_.is_in(path_); }

    // Creates a removed directory again, with the group and mode that it had. Removed parents get
    // mode 0700, because theirs is unknown. Succeeds if acquire() can lock the directory now. This
    // object doesn't keep that lock, and has no sockets there.
    [[nodiscard]] Status recreate() const;

    // The subdirectory `read`. Empty if the paths of its sockets would be too long.
    [[nodiscard]] const std::string& readers_path() const { return readers_path_; }

  private:
    RuntimeDir(std::string path, std::string readers_path, LockFile lock);

    std::string path_;
    std::string readers_path_;
    LockFile lock_;
};

// Like mkdir -p. New directories get `mode`.
Status make_directories(const std::string& path, unsigned mode);

}  // namespace memberd

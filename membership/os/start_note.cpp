#include "membership/os/start_note.hpp"

#include <array>
#include <cstddef>
#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include "membership/os/runtime_dir.hpp"

namespace memberd {
namespace {

constexpr std::size_t kNoteBytesMax = 2048;

std::string note_path(const std::string& runtime_dir) {
    return runtime_dir + "/waits-for";
}

}  // namespace

void StartNote::write(const std::string& runtime_dir, const std::string& missing) {
    const std::string path = note_path(runtime_dir);
    if (path != path_) {
        remove();
        // Makes the directory if it is missing, and checks whose it is.
        if (!RuntimeDir::acquire(runtime_dir)) {
            return;
        }
        OwnedFd file(open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0644));
        if (!file || flock(file.get(), LOCK_EX | LOCK_NB) != 0) {
            return;  // A reader may hold the lock at this moment.
        }
        fchmod(file.get(), 0644);  // whatever the umask
        path_ = path;
        file_ = std::move(file);
    }
    const std::string text = missing.substr(0, kNoteBytesMax);
    if (pwrite(file_.get(), text.data(), text.size(), 0) < 0 ||
        ftruncate(file_.get(), static_cast<off_t>(text.size())) != 0) {
        remove();  // The disk is full, for example.
    }
}

void StartNote::remove() {
    if (file_) {
        unlink(path_.c_str());
        file_.reset();
        path_.clear();
    }
}

std::string read_start_note(const std::string& runtime_dir) {
    const OwnedFd file(
        open(note_path(runtime_dir).c_str(), O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK));
    if (!file) {
        return "";
    }
    std::array<char, kNoteBytesMax> text{};
    const bool is_held = flock(file.get(), LOCK_SH | LOCK_NB) != 0;
    const ssize_t size = is_held ? pread(file.get(), text.data(), text.size(), 0) : 0;
    return {text.data(), static_cast<std::size_t>(size < 0 ? 0 : size)};
}

}  // namespace memberd

#include "membership/addons/keys/files/key_file_access.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <dirent.h>
#include <fcntl.h>
#include <grp.h>
#include <memory>
#include <optional>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "detector/base/owned_fd.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/runtime_dir.hpp"
#include "membership/os/untrusted_folder.hpp"

namespace memberd {
namespace {

constexpr mode_t kKeyFileMode = 0640;
constexpr mode_t kKeyFolderMode = 0750;

// Nothing if no agent was ever installed on this machine.
std::optional<gid_t> group_of_agents() {
    group entry{};
    group* found = nullptr;
    std::array<char, 4096> buffer{};
    getgrnam_r(kKeyGroup, &entry, buffer.data(), buffer.size(), &found);
    return found == nullptr ? std::nullopt : std::optional(found->gr_gid);
}

bool is_in_group(gid_t group) {
    std::vector<gid_t> all(static_cast<std::size_t>(std::max(0, getgroups(0, nullptr))));
    const int count = getgroups(static_cast<int>(all.size()), all.data());
    all.resize(static_cast<std::size_t>(std::max(0, count)));
    return getegid() == group || std::ranges::find(all, group) != all.end();
}

// Advice for key files that this user can't read, which is usual after root has copied them.
std::string how_to_read(const std::string& folder) {
    const std::optional<gid_t> agents = group_of_agents();
    if (agents && !is_in_group(*agents)) {
        return fmt::format("let a user of the group {} run this", kKeyGroup);
    }
    return fmt::format("as root, run: chgrp -R {0} {1} && chmod -R g+rX,o-rwx {1}",
                       agents ? kKeyGroup : std::to_string(getegid()), folder);
}

// Every read of a file in the keyring goes through here. Nothing if there is no such file.
Result<std::optional<KeyFile>> read_if_present(const std::string& path, std::size_t bytes_max) {
    const std::size_t name = path.rfind('/') + 1;  // 0 without a folder
    const OwnedFd file =
        open_below(name == 0 ? "." : path.substr(0, name), path.substr(name), O_RDONLY);

    struct stat status{};

    if (file.get() < 0 && errno == ENOENT) {
        return std::optional<KeyFile>();
    }
    if (file.get() < 0 || fstat(file.get(), &status) != 0) {
        return unreadable(KeyPath::File, path, errno);
    }
    Result<std::string> text = read_regular_file(file, path, bytes_max);
    if (!text) {
        return Error{ErrorCode::BadInput, text.error().text};
    }
    return std::optional(KeyFile{*std::move(text), status.st_mode});
}

std::optional<gid_t> key_group() {
    return geteuid() == 0 ? group_of_agents() : std::nullopt;
}

bool share_with_group(int fd, mode_t mode, uid_t owner = 0) {
    const auto group = key_group();
    return (!group || fchown(fd, owner, *group) == 0) && fchmod(fd, mode) == 0;
}

}  // namespace

Error key_error(const std::string& what, int number) {
    return Error{ErrorCode::BadInput, fmt::format("{}: {}", what, open_error_text(number))};
}

Error unreadable(KeyPath kind, const std::string& path, int number) {
    const char* const what = kind == KeyPath::File ? "key file" : "folder of keys";
    Error error = key_error(fmt::format("the {} {} can't be read", what, path), number);
    if (number == EACCES) {
        error.text +=
            "; " + how_to_read(kind == KeyPath::File ? path.substr(0, path.rfind('/')) : path);
    }
    return error;
}

Result<KeyFile> read_with_mode(const std::string& path, std::size_t bytes_max) {
    Result<std::optional<KeyFile>> file = read_if_present(path, bytes_max);
    if (!file || !*file) {
        return file ? unreadable(KeyPath::File, path, ENOENT) : file.error();
    }
    return std::move(**file);
}

std::vector<TextLine> without_comments(std::string_view text) {
    std::vector<TextLine> lines = text_lines(text);
    std::erase_if(lines, [](const TextLine& line) { return line.text.starts_with('#'); });
    return lines;
}

std::optional<uid_t> agent_user() {
    passwd entry{};
    passwd* found = nullptr;
    std::array<char, 4096> buffer{};
    getpwnam_r(kKeyGroup, &entry, buffer.data(), buffer.size(), &found);
    return found == nullptr ? std::nullopt : std::optional(found->pw_uid);
}

Status make_key_folder(const std::string& directory) {
    if (access(directory.c_str(), F_OK) == 0) {
        return Status();
    }
    if (Status made = make_directories(directory, kKeyFolderMode); !made) {
        return made;
    }
    const OwnedFd folder(open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (folder.get() < 0 ||
        !share_with_group(folder.get(), kKeyFolderMode, agent_user().value_or(0))) {
        return key_error("the folder " + directory + " can't be prepared", errno);
    }
    return Status();
}

Result<std::string> read_key_file(const std::string& path, std::size_t bytes_max) {
    Result<KeyFile> file = read_with_mode(path, bytes_max);
    return file ? Result<std::string>(std::move(file->text)) : file.error();
}

Result<std::optional<std::vector<TextLine>>> read_key_lines(const std::string& path,
                                                            std::size_t bytes_max) {
    const Result<std::optional<KeyFile>> file = read_if_present(path, bytes_max);
    if (!file) {
        return file.error();
    }
    return *file ? std::optional(without_comments((*file)->text)) : std::nullopt;
}

Error damaged_line(const std::string& path, const TextLine& line, std::string_view example) {
    return Error{ErrorCode::BadInput,
                 fmt::format("line {} of {} is damaged; correct it to the form `{}`", line.number,
                             path, example)};
}

Status share_key_files(const std::string& directory) {
    const std::optional<gid_t> group = key_group();
    const std::unique_ptr<DIR, int (*)(DIR*)> folder(opendir(directory.c_str()), closedir);
    if (!group || folder == nullptr) {
        return group ? unreadable(KeyPath::Folder, directory, errno) : Status();
    }
    while (const dirent* entry = readdir(folder.get())) {  // NOLINT(concurrency-mt-unsafe)
        const OwnedFd file(openat(dirfd(folder.get()), entry->d_name,
                                  O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));

        struct stat status{};

        if (fstat(file.get(), &status) == 0 && S_ISREG(status.st_mode) &&
            !share_with_group(file.get(), (status.st_mode & 0770U) | S_IRGRP, status.st_uid)) {
            return key_error(
                fmt::format("the group of {}/{} can't be changed", directory, entry->d_name),
                errno);
        }
    }
    return Status();
}

Status write_key_file(const std::string& path, const std::string& text) {
    // Each writer has its own temporary file: members that share the folder may write at once.
    FileDraft draft(path, std::to_string(gettid()), 0600);
    Status written = draft.write(text);
    if (written && !share_with_group(draft.fd(), kKeyFileMode)) {
        return key_error("the owner of " + path + " can't be changed", errno);
    }
    return written ? draft.commit() : written;
}

}  // namespace memberd

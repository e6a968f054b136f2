#include "membership/config/saved_files.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <system_error>
#include <tuple>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "membership/config/words.hpp"
#include "membership/os/folder_owner.hpp"

namespace memberd {
namespace {

constexpr std::size_t kSavedPieceBytes = std::size_t{64} << 10U;

bool belongs_to_other_user(const std::string& path) {
    struct stat file{};

    return ::stat(path.c_str(), &file) == 0 && file.st_uid != ::geteuid();
}

// Names the whole folder, because the run that has left one such file has usually left several.
// Without the slash, chown would skip a folder that is a symbolic link.
std::string chown_sentence(const std::string& user, const std::string& path) {
    return fmt::format("; run: chown -R {} {}/", shell_word(user),
                       shell_word(folder_of_path(path)));
}

std::string unreadable_sentence(const SavedFileProblem& problem) {
    return problem.path + " can't be read: " +
           (problem.kind == SavedFileProblem::Kind::Foreign
                ? "Permission denied" + chown_sentence(problem.detail, problem.path)
                : problem.detail);
}

std::string first_free_numbered_path(const std::string& path) {
    for (std::size_t number = 1;; ++number) {
        std::string numbered = fmt::format("{}.{}", path, number);
        if (std::error_code error; !std::filesystem::exists(numbered, error)) {
            return numbered;
        }
    }
}

}  // namespace

std::string chown_advice(const std::string& path) {
    return belongs_to_other_user(path) ? chown_sentence(effective_user(), path) : "";
}

SavedFiles::SavedFiles(std::shared_ptr<spdlog::logger> log, FileCalls calls)
    : log_(std::move(log)),
      calls_(std::move(calls)) {}

void SavedFiles::load(const SavedFile& file, const Decode& decode) {
    std::string text;
    const int error = read_pieces(file.path, [&text](std::string_view piece) {
        return text.append(piece).size() <= kTextBytesMax;
    });
    note_read(file, error);
    if (error == 0 && (text.size() > kTextBytesMax || !decode(text))) {
        note_damage(file, "it");
        std::ignore = set_aside_if_damaged(file.path);  // replace() tries again.
    }
}

void SavedFiles::load_lines(const SavedFile& file, const Decode& decode) {
    std::vector<bool> is_good;
    std::size_t bad_count = 0;
    const int error = read_lines(file.path, [&](std::string_view line) {
        is_good.push_back(line.find_first_not_of(" \t\r\n") == std::string_view::npos ||
                          decode(line));
        bad_count += is_good.back() ? 0 : 1;
    });
    note_read(file, error);
    if (error != 0 || bad_count == 0) {
        return;
    }
    note_damage(file, fmt::format("{} of its lines", bad_count));
    FileDraft draft(file.path, file.mode, calls_);
    give_to_folder_owner(draft.fd(), draft.path());
    Status written;
    std::size_t index = 0;
    const auto copy_if_good = [&](std::string_view line) {
        written = draft.write(index < is_good.size() && is_good[index] ? line : "");
        ++index;
    };
    // The good lines must be on the disk before the damaged file gives up its name.
    if (read_lines(file.path, copy_if_good) == 0 && written && calls_.fsync(draft.fd()) == 0 &&
        set_aside_if_damaged(file.path)) {
        if (const Status committed = draft.commit(); !committed) {
            log_->error("{}", committed.error().text);
        }
    }
}

std::set<std::string> SavedFiles::names_in(const std::string& folder) {
    std::set<std::string> names;
    std::error_code error;
    for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end;
         entry.increment(error)) {
        const std::filesystem::path& path = entry->path();
        names.insert(path.extension() == kDamagedSuffix ? path.stem() : path.filename());
    }
    note_read({folder}, error.value());
    return names;
}

Status SavedFiles::replace(const SavedFile& file, std::string_view text) {
    if (const Status readable = check_readable(file.path); !readable) {
        return file.has_settings() ? readable : Status();
    }
    FileDraft draft(file.path, file.mode, calls_);
    give_to_folder_owner(draft.fd(), draft.path());
    const Status written = draft.write(text);
    if (Status is_free = written ? set_aside_if_damaged(file.path) : written; !is_free) {
        return is_free;
    }
    return file.content == SavedFile::Content::Reports ? draft.commit_without_sync()
                                                       : draft.commit();
}

Status SavedFiles::check_readable(const std::string& path) const {
    const std::lock_guard lock(mutex_);
    for (const std::string& part : {path, folder_of_path(path)}) {
        const auto found = problems_.find(part);
        if (found != problems_.end() && found->second.kind != SavedFileProblem::Kind::Damaged) {
            return Error{ErrorCode::System, unreadable_sentence(found->second)};
        }
    }
    return Status();
}

std::vector<SavedFileProblem> SavedFiles::problems() const {
    const std::lock_guard lock(mutex_);
    std::vector<SavedFileProblem> all;
    for (const auto& [path, problem] : problems_) {
        all.push_back(problem);
    }
    return all;
}

void SavedFiles::forget_removed() {
    std::unique_lock lock(mutex_);
    const std::set<std::string> in_place = to_set_aside_;
    const std::map<std::string, SavedFileProblem> known = problems_;
    lock.unlock();
    for (const auto& [path, problem] : known) {
        const bool is_damaged = problem.kind == SavedFileProblem::Kind::Damaged;
        if (!in_place.contains(path) && is_missing(is_damaged ? path + kDamagedSuffix : path)) {
            const std::lock_guard erasing(mutex_);
            problems_.erase(path);
        }
    }
}

int SavedFiles::read_pieces(const std::string& path, const Decode& take) const {
    const int fd = calls_.open(path.c_str(), O_RDONLY | O_CLOEXEC, 0);
    if (fd < 0) {
        return errno;
    }
    std::string piece(kSavedPieceBytes, '\0');
    ssize_t size = 0;
    do {
        size = calls_.read(fd, piece.data(), piece.size());
    } while (size < 0 ? errno == EINTR
                      : size > 0 && take({piece.data(), static_cast<std::size_t>(size)}));
    const int error = size < 0 ? errno : 0;
    calls_.close(fd);
    return error;
}

int SavedFiles::read_lines(const std::string& path,
                           const std::function<void(std::string_view)>& take) const {
    std::string line;
    const int error = read_pieces(path, [&](std::string_view piece) {
        for (auto end = piece.find('\n'); end != std::string_view::npos; end = piece.find('\n')) {
            take(line.append(piece.substr(0, end + 1)));
            line.clear();
            piece.remove_prefix(end + 1);
        }
        return line.append(piece).size() <= kTextBytesMax;
    });
    if (error == 0 && !line.empty()) {
        take(line);
    }
    return error;
}

bool SavedFiles::is_missing(const std::string& path) const {
    const int fd = calls_.open(path.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC, 0);
    if (fd < 0) {
        return errno == ENOENT;
    }
    calls_.close(fd);
    return false;
}

void SavedFiles::note_read(const SavedFile& file, int error) {
    using Kind = SavedFileProblem::Kind;
    const bool is_readable = error == 0 || error == ENOENT;
    SavedFileProblem problem{Kind::Damaged, file.path};
    if (error == EACCES && belongs_to_other_user(file.path)) {
        problem = {Kind::Foreign, file.path, effective_user()};
    } else if (!is_readable) {
        problem = {Kind::Unreadable, file.path, std::generic_category().message(error)};
    }
    // An agent that can't start yet loads its files every second, and logs by itself why it waits.
    if (!is_readable && check_readable(file.path) &&
        file.content != SavedFile::Content::Essential) {
        log_->error("starting without a saved file, which stays as it is: {}",
                    unreadable_sentence(problem));
    }
    // A restart must not hide that an earlier run has lost settings.
    const bool has_problem =
        !is_readable || (file.has_settings() && !is_missing(file.path + kDamagedSuffix));
    const std::lock_guard lock(mutex_);
    to_set_aside_.erase(file.path);
    problems_.erase(file.path);
    if (has_problem) {
        problems_[file.path] = std::move(problem);
    }
}

void SavedFiles::note_damage(const SavedFile& file, const std::string& loss) {
    log_->error("{0} is damaged; the agent keeps it as {0}{1}, and starts without {2}", file.path,
                kDamagedSuffix, loss);
    const std::lock_guard lock(mutex_);
    to_set_aside_.insert(file.path);
    if (file.has_settings()) {
        problems_[file.path] = {SavedFileProblem::Kind::Damaged, file.path};
    }
}

Status SavedFiles::set_aside_if_damaged(const std::string& path) {
    std::unique_lock lock(mutex_);
    if (!to_set_aside_.contains(path)) {
        return Status();
    }
    const bool has_settings = problems_.contains(path);
    lock.unlock();
    const auto vacate = [this](const std::string& from, const std::string& to) {
        return calls_.rename(from.c_str(), to.c_str()) == 0 || errno == ENOENT;
    };
    const std::string kept = path + kDamagedSuffix;
    // An earlier damaged file may have the only copy of the operator's settings.
    const bool keeps_earlier = has_settings && !is_missing(kept);
    if ((keeps_earlier && !vacate(kept, first_free_numbered_path(kept))) || !vacate(path, kept)) {
        const std::string reason = std::generic_category().message(errno);
        return Error{ErrorCode::System, kept + " can't be written: " + reason};
    }
    lock.lock();
    to_set_aside_.erase(path);
    return Status();
}

}  // namespace memberd

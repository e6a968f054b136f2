#include "membership/agent/events/event_file.hpp"

#include <cerrno>
#include <cstdio>
#include <fcntl.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/folder_owner.hpp"

namespace memberd {

EventFile::EventFile(const std::string& stem,
                     std::size_t lines_max,
                     std::shared_ptr<spdlog::logger> log,
                     std::shared_ptr<SavedFiles> files)
    : path_(stem + ".jsonl"),
      older_path_(stem + ".1.jsonl"),
      lines_max_(lines_max),
      log_(std::move(log)),
      files_(std::move(files)) {}

void EventFile::load(const std::function<bool(const Document&)>& take) {
    bool ends_well = true;
    for (const std::string& path : {older_path_, path_}) {
        line_count_ = 0;
        ends_well = true;
        files_->load_lines({path, SavedFile::Content::Learned, 0644}, [&](std::string_view line) {
            ++line_count_;
            ends_well = line.ends_with('\n');
            return take(parse_json(line));
        });
    }
    if (!ends_well) {
        open();
        append("\n");  // The last line is damaged; don't continue it.
    }
}

bool EventFile::write(const Document& line) {
    return write_text(json_line(line));
}

void EventFile::retry() {
    if (!first_lost_.empty()) {
        write_text(std::string(first_lost_));
    }
}

bool EventFile::write_text(const std::string& text) {
    if (!files_->check_readable(path_)) {
        return false;
    }
    if (!file_) {  // The disk may also have been full or read-only until now.
        open();
    }
    const bool is_written = append(text);
    const int reason = errno;
    error_ =
        is_written ? "" : path_ + " can't be written: " + std::generic_category().message(reason);
    if (!is_written && first_lost_.empty()) {
        first_lost_ = text;
        log_->error("{}; events are missing there until it can", error_);
    } else if (is_written && !std::exchange(first_lost_, "").empty()) {
        log_->info("{} can be written again", path_);
    }
    if (is_written && ++line_count_ >= lines_max_) {
        rotate();
        return false;
    }
    return is_written;
}

// Writes the whole text, or nothing of it.
bool EventFile::append(std::string_view text) {
    const off_t end = !file_ ? -1 : ::lseek(file_.get(), 0, SEEK_END);
    const ssize_t size = end < 0 ? -1 : ::write(file_.get(), text.data(), text.size());
    if (size == static_cast<ssize_t>(text.size())) {
        return true;
    }
    if (size > 0) {
        errno = ::ftruncate(file_.get(), end) == 0 ? ENOSPC : errno;
    }
    return false;
}

void EventFile::open() {
    if (files_->check_readable(path_)) {
        file_.reset(::open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644));
        give_to_folder_owner(file_.get(), path_);
    }
}

void EventFile::rotate() {
    file_.reset();
    if (files_->check_readable(older_path_)) {
        std::rename(path_.c_str(), older_path_.c_str());
    } else {
        ::unlink(path_.c_str());  // The unreadable file stays, and this one must not grow for ever.
    }
    open();
    line_count_ = 0;
}

}  // namespace memberd

#include "cli/run_each/line_file.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

#include "detector/base/owned_fd.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::failover {
namespace {

constexpr Duration kReadFileEvery = std::chrono::milliseconds(500);
constexpr std::size_t kFileBytesMax = 4 << 20;

// Only regular files can be read repeatedly; a pipe can't.
bool is_regular(int file) {
    struct stat info{};

    return ::fstat(file, &info) == 0 && S_ISREG(info.st_mode);
}

Result<std::string> read_item_file(const std::string& path) {
    const OwnedFd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    if (file.get() < 0) {
        return Error{ErrorCode::System, std::generic_category().message(errno)};
    }
    if (!is_regular(file.get())) {
        return Error{ErrorCode::BadInput, "it must be an ordinary file"};
    }
    Result<std::string> text = read_to_end(file.get(), kFileBytesMax);
    if (!text && text.error().code == ErrorCode::TooLarge) {
        return Error{ErrorCode::TooLarge, "it is larger than 4 MiB"};
    }
    return text;
}

}  // namespace

Result<Lines> parse_lines(std::string_view text) {
    if (text.contains('\0')) {
        return Error{ErrorCode::BadInput, "it has zero bytes: save it as UTF-8"};
    }
    Lines lines;
    for (const TextLine& line : text_lines(text)) {
        if (!line.text.starts_with('#')) {
            lines.emplace(line.text);
        }
    }
    return lines;
}

bool LineList::on_text(Instant now, const Result<std::string>& text) {
    const std::string& seen = text ? *text : text.error().text;
    if (seen != seen_ || text.has_value() != was_read_) {
        seen_ = seen;
        was_read_ = text.has_value();
        seen_since_ = now;
        is_settled_ = false;
    }
    if (is_settled_) {
        return false;
    }
    Result<Lines> found = text ? parse_lines(*text) : Result<Lines>(text.error());
    const Duration timeout = found && found->empty() ? kSettledIfEmpty : kSettled;
    if (is_known_ && now < seen_since_ + timeout) {
        return false;
    }
    is_settled_ = true;
    if (!found) {
        message_ = "can't be read: " + found.error().text;
        return false;
    }
    lines_ = *std::move(found);
    is_known_ = true;
    return true;
}

std::string LineList::take_message() {
    return std::exchange(message_, "");
}

LineFile::LineFile(std::string path)
    : path_(std::move(path)),
      inbox_(*Inbox::create()),
      worker_(1) {}

bool LineFile::work(Instant now) {
    for (const Inbox::Message& message : inbox_->pop_all()) {
        message();
    }
    if (now >= read_at_) {
        read_at_ = now + kReadFileEvery;
        // The worker queues at most one read, so a hanging disk can't pile them up.
        worker_.post([path = path_, inbox = inbox_, this] {
            // `this` is safe: only this object runs the inbox's messages.
            inbox->put([text = read_item_file(path), this] {
                has_changed_ |= list_.on_text(os_now(), text);
            });
        });
    }
    return std::exchange(has_changed_, false);
}

}  // namespace memberd::failover

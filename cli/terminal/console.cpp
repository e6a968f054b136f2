#include "cli/terminal/console.hpp"

#include <algorithm>
#include <cerrno>
#include <optional>
#include <poll.h>
#include <sys/ioctl.h>
#include <system_error>
#include <unistd.h>

#include "cli/terminal/text.hpp"
#include "detector/base/number.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kColumnsMin = 40;  // in narrower terminals, let the lines wrap

std::optional<winsize> size_of(int descriptor) {
    winsize size{};
    if (::ioctl(descriptor, TIOCGWINSZ, &size) != 0 || size.ws_col == 0 || size.ws_row == 0) {
        return std::nullopt;
    }
    return size;
}

// The value of COLUMNS, or 0 if it is not a sensible number.
std::size_t parse_columns(const char* text) {
    const auto columns = parse_number<std::size_t>(text == nullptr ? "" : text).value_or(0);
    return columns < kColumnsUnlimited ? columns : 0;
}

}  // namespace

Console::Console(int out, int err, const char* no_color, const char* columns)
    : out_(out),
      err_(err),
      out_is_terminal_(::isatty(out) == 1),
      err_is_terminal_(::isatty(err) == 1),
      columns_wanted_(parse_columns(columns)) {
    const bool refused = no_color != nullptr && *no_color != '\0';
    look_ = {out_is_terminal_ && !refused, columns_now()};
}

// What goes to a program or a file is never cut.
std::size_t Console::columns_now() const {
    if (!out_is_terminal_) {
        return kColumnsUnlimited;
    }
    const auto size = size_of(out_);
    const std::size_t columns = columns_wanted_ > 0 ? columns_wanted_ : size ? size->ws_col : 100;
    return std::max(columns, kColumnsMin);
}

void Console::write(int descriptor, std::string_view text) {
    while (!text.empty()) {
        const ssize_t written = ::write(descriptor, text.data(), text.size());
        if (written >= 0) {
            text.remove_prefix(static_cast<std::size_t>(written));
        } else if (errno == EAGAIN || errno == EWOULDBLOCK) {
            // Another program has made the shared descriptor non-blocking. Wait until it accepts
            // more.
            pollfd room{descriptor, POLLOUT, 0};
            ::poll(&room, 1, -1);
        } else if (errno != EINTR) {
            if (descriptor == out_) {
                closed_ = true;
                write_error_ = errno == EPIPE ? "" : std::generic_category().message(errno);
            }
            return;
        }
    }
}

void Console::print(std::string_view text) {
    progress("");
    if (!closed_) {
        write(out_, text);
    }
}

void Console::print_error(std::string_view sentence) {
    progress("");
    // Further lines quote another program. They are indented, so that they can't pass for ours.
    std::string text;
    for (std::size_t begin = 0, end = 0; end != std::string_view::npos; begin = end + 1) {
        end = sentence.find('\n', begin);
        text += (begin == 0 ? "" : "  ") + printable(sentence.substr(begin, end - begin)) + '\n';
    }
    write(err_, text);
}

void Console::print_advice(std::string_view text) {
    progress("");
    write(err_, text);
}

void Console::progress(std::string_view text) {
    if (!err_is_terminal_ || (text.empty() && !shows_progress_)) {
        return;
    }
    const std::size_t columns = size_of(err_).value_or(winsize{24, 80, 0, 0}).ws_col;
    write(err_, "\r\x1b[K" + shortened(text, columns - 1));
    shows_progress_ = !text.empty();
}

void Console::redraw(std::string_view screen) {
    const auto size = size_of(out_);
    look_.columns = columns_now();
    std::size_t rows = size ? size->ws_row : 24;
    std::string text = "\x1b[H";
    while (!screen.empty() && rows > 1) {
        const std::size_t end = screen.find('\n');
        text += screen.substr(0, end);
        text += "\x1b[K\n";
        screen.remove_prefix(end == std::string_view::npos ? screen.size() : end + 1);
        --rows;
    }
    print(text + "\x1b[J");
}

bool Console::is_closed() const {
    if (!closed_) {
        pollfd look{out_, 0, 0};
        closed_ = ::poll(&look, 1, 0) > 0 && (look.revents & (POLLERR | POLLNVAL)) != 0;
    }
    return closed_;
}

}  // namespace memberd::ctl

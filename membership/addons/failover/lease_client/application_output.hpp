// The lease helper's standard output, which also tells whether the application is frozen.
//
// A running application reads each line at once, and a holder gets two lines a second. The kernel
// counts the unread bytes, so this needs no heartbeat, and works with every client library.
#pragma once

#include <poll.h>
#include <string>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>

#include "detector/base/time.hpp"

namespace memberd::failover {

class ApplicationOutput {
  public:
    // Never waits. If the application is frozen and the buffer is full, the line is dropped.
    void write_line(Instant now, const std::string& line) {
        note_progress(now);
        pollfd output{STDOUT_FILENO, POLLOUT, 0};
        if (::poll(&output, 1, 0) == 1) {
            const std::string text = line + '\n';
            [[maybe_unused]] const ssize_t size = ::write(STDOUT_FILENO, text.data(), text.size());
            note_progress(now);
        }
    }

    // For how long the application has read nothing, although a line was waiting.
    Duration unread_for(Instant now) {
        note_progress(now);
        return now - read_at_;
    }

  private:
    void note_progress(Instant now) {
        const int before = std::exchange(unread_bytes_, count_unread_bytes());
        if (before == 0 || unread_bytes_ < before) {
            read_at_ = now;
        }
    }

    // 0 for a file or a terminal, whose reader can't be observed.
    static int count_unread_bytes() {
        struct stat output{};

        int count = 0;
        if (::fstat(STDOUT_FILENO, &output) == 0 &&
            (S_ISFIFO(output.st_mode) || S_ISSOCK(output.st_mode))) {
            ::ioctl(STDOUT_FILENO, S_ISFIFO(output.st_mode) ? FIONREAD : TIOCOUTQ, &count);
        }
        return count;
    }

    int unread_bytes_ = 0;
    Instant read_at_;
};

}  // namespace memberd::failover

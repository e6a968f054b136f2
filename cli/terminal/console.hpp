// Prints to the standard output and error of memberctl, and knows whether they are terminals.
//
// Nothing is buffered: each line is visible at once. If the reader of stdout goes away, as in
// `memberctl events | head -1`, that is not an error: print() then does nothing and is_closed() is
// true. Use from one thread.
#pragma once

#include <string>
#include <string_view>

#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Console {
  public:
    // `out` and `err` are descriptors that must stay open as long as the console exists. `no_color`
    // and `columns` are the values of the environment variables NO_COLOR and COLUMNS, or null if
    // they are not set.
    Console(int out, int err, const char* no_color, const char* columns = nullptr);

    void print(std::string_view text);
    // Prints one line to stderr.
    void print_error(std::string_view sentence);
    // Prints a text of ours to stderr, as it is.
    void print_advice(std::string_view text);
    // Shows a line of progress on stderr, in place of the previous one. The next output removes it,
    // and so does an empty text. Does nothing if stderr is not a terminal.
    void progress(std::string_view text);
    // Replaces the contents of the terminal by `screen`, cut to the terminal's height. Requires
    // is_terminal().
    void redraw(std::string_view screen);

    // True if the reader of stdout has gone, or if writing has failed.
    [[nodiscard]] bool is_closed() const;

    // Why writing to stdout has failed, such as a full disk. Empty for no error or a closed pipe.
    [[nodiscard]] const std::string& write_error() const { return write_error_; }

    [[nodiscard]] bool is_terminal() const { return out_is_terminal_; }

    [[nodiscard]] const Look& look() const { return look_; }

  private:
    void write(int descriptor, std::string_view text);
    [[nodiscard]] std::size_t columns_now() const;

    int out_;
    int err_;
    bool out_is_terminal_;
    bool err_is_terminal_;
    std::size_t columns_wanted_ = 0;  // the value of COLUMNS; 0 if there is none
    bool shows_progress_ = false;
    mutable bool closed_ = false;  // is_closed() caches its answer here.
    std::string write_error_;
    Look look_;
};

}  // namespace memberd::ctl

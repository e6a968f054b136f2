// Sample answers of an agent, for tests of memberctl's output.
#pragma once

#include <string>

#include "cli/terminal/document.hpp"

namespace memberd::ctl {

// A member as in LOCAL_API.md section 3, without measurements.
Document member_document(const std::string& name, const std::string& state);

// A ready instance of a service, number 1.
Document instance_document(const std::string& member, const std::string& service, int port);

// The time at which the tests print documents: "2026-01-02T03:00:00Z".
WallTime test_now();

// The width of the widest line, in columns.
std::size_t widest_line(const std::string& text);
// True if a line ends with a blank.
bool has_trailing_blanks(const std::string& text);

}  // namespace memberd::ctl

// The text of `memberd --help`.
#pragma once

#include <string>

namespace memberd {

// Fits into 80 columns. The completion for bash reads the flags and their arguments from it.
std::string agent_help();

}  // namespace memberd

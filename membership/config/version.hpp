// The version of the programs.
#pragma once

namespace memberd {

// Such as "0.4.0+20261224.085308". See cli/packaging/cmake/version.cmake.
extern const char* const kProgramVersion;  // NOLINT(readability-identifier-naming)

}  // namespace memberd

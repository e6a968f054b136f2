// Checks that a program is built compatibly with the library. Part of the client package.
//
// MEMBERD_ABI marks functions that get or return a struct of a public header, or an object that has
// one.
//
// A program's object files may be older than the library, because `make` doesn't notice an upgrade.
// If structs have got new fields since, such a program would crash. The mark adds the version to
// the symbols of these functions, so the linker refuses old object files. (With the version in the
// name of a class or namespace, programs could no longer declare `class Cluster;` themselves.)
#pragma once

#if __cplusplus <= 201703L
#error "memberd needs C++20: add -std=c++20, or set(CMAKE_CXX_STANDARD 20)"
#include <the_compiler_stops_here>  // Otherwise it would add a page of other errors.
#endif

#define MEMBERD_ABI [[gnu::abi_tag("memberd_0_15")]]

// libstdc++'s debug mode changes the layout of containers, so a program in that mode would crash
// with a library that isn't. Only a library in that mode defines the function below, whose name is
// the linker's message. An initialiser calls it, because --gc-sections would drop a mere reference.
#ifdef _GLIBCXX_DEBUG
#ifdef MEMBERD_PREBUILT_MEMBER  // See memberdConfig.cmake.
#error "With _GLIBCXX_DEBUG, join() needs memberd::member from FetchContent: see CPP.md"
#endif
namespace memberd {
bool library_must_be_built_with_GLIBCXX_DEBUG_too_see_CPP_md();
inline const bool kLibraryIsInDebugMode = library_must_be_built_with_GLIBCXX_DEBUG_too_see_CPP_md();
}  // namespace memberd
#endif

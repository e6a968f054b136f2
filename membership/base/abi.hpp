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

#define MEMBERD_ABI [[gnu::abi_tag("memberd_0_12")]]

// MEMBERD_BORROWED marks functions whose result points into their object or an argument. The mark
// follows the function's parameter list, or that argument. Part of the client package.
//
//     const memberd::MemberInfo* ash = cluster.view().find("ash");  // The view is gone here.
//
// Clang warns about such a line. GCC doesn't know the mark.
#pragma once

#if defined(__has_cpp_attribute) && __has_cpp_attribute(clang::lifetimebound)
#define MEMBERD_BORROWED [[clang::lifetimebound]]
#else
#define MEMBERD_BORROWED
#endif

// What the agent and memberctl must read alike in the address of a lease store.
#pragma once

#include <cstddef>
#include <string_view>

namespace memberd {

// The position of the '@' in USER@HOST?NAME=VALUE, or npos. A VALUE may contain '@' too. A mere '?'
// begins no query here, so that a password with one is still recognised, and refused.
inline std::size_t end_of_user(std::string_view url) {
    return url.rfind('@', url.find('=', url.find('?')));
}

}  // namespace memberd

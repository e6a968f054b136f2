// What code from a newer GCC calls, and the libstdc++ of Debian 12 lacks. So a program that
// Debian's g++ builds can link the archives of memberd-dev. If system:debian12 fails to link with
// an undefined reference to libstdc++, add that function here.
#include <cxxabi.h>
#include <exception>
#include <string>

#if _GLIBCXX_RELEASE >= 13 && _GLIBCXX_USE_CXX11_ABI
template void std::basic_string<char>::_M_replace_cold(char*, size_t, const char*, size_t, size_t);

// The compiler calls this when an exception leaves a function that is noexcept.
// NOLINTNEXTLINE(bugprone-reserved-identifier,readability-identifier-naming)
extern "C" [[gnu::weak, noreturn]] void __cxa_call_terminate(void* exception) noexcept {
    if (exception != nullptr) {
        abi::__cxa_begin_catch(exception);  // The terminate handler prints the current exception.
    }
    std::terminate();
}
#endif

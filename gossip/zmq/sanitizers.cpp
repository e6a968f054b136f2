#include "gossip/zmq/sanitizers.hpp"

#include <array>
#include <cstdio>
#include <cstring>
#include <dlfcn.h>
#include <memory>
#include <pthread.h>

#ifndef MEMBERD_THREAD_SANITIZER

void* memberd::replaced_definition(const char* name) {
    return dlsym(RTLD_NEXT, name);
}

#else

// The sanitizer's library has these, but no header declares them.
extern "C" void AnnotateIgnoreWritesBegin(const char* file, int line);  // ignores reads too
extern "C" void AnnotateIgnoreWritesEnd(const char* file, int line);

namespace memberd {
namespace {

thread_local bool is_thread_ignored = false;

void begin_ignoring() {
    AnnotateIgnoreWritesBegin(__FILE__, __LINE__);
    is_thread_ignored = true;
}

void end_ignoring() {
    is_thread_ignored = false;
    AnnotateIgnoreWritesEnd(__FILE__, __LINE__);
}

struct ThreadStart {
    void* (*routine)(void*);
    void* argument;
};

void* run_ignored(void* start) {
    const std::unique_ptr<ThreadStart> own(static_cast<ThreadStart*>(start));
    begin_ignoring();
    void* const result = own->routine(own->argument);
    end_ignoring();
    return result;
}

bool is_in_libzmq(void* address) {
    Dl_info place{};
    return dladdr(address, &place) != 0 && std::strstr(place.dli_fname, "libzmq.so") != nullptr;
}

}  // namespace

// An interposed libc call forwards to the sanitizer's interceptor, found by name: clang links it
// into the program, where RTLD_NEXT doesn't look. A sanitizer that missed a close() would take a
// reused descriptor for the old one.
void* replaced_definition(const char* name) {
    std::array<char, 64> intercepted{};
    std::snprintf(intercepted.data(), intercepted.size(), "__interceptor_%s", name);
    void* const found = dlsym(RTLD_DEFAULT, intercepted.data());
    return found != nullptr ? found : dlsym(RTLD_NEXT, name);
}

CheckedForRaces::CheckedForRaces() : was_ignored_(is_thread_ignored) {
    if (was_ignored_) {
        end_ignoring();
    }
}

CheckedForRaces::~CheckedForRaces() {
    if (was_ignored_) {
        begin_ignoring();
    }
}

}  // namespace memberd

extern "C" int pthread_create(pthread_t* thread,
                              const pthread_attr_t* attributes,
                              void* (*routine)(void*),
                              void* argument) noexcept {
    using namespace memberd;
    using Create = int(pthread_t*, const pthread_attr_t*, void* (*)(void*), void*);
    auto* const create = reinterpret_cast<Create*>(replaced_definition("pthread_create"));
    if (!is_in_libzmq(reinterpret_cast<void*>(routine))) {
        return create(thread, attributes, routine, argument);
    }
    // libzmq aborts the process if this fails, so nothing leaks.
    return create(thread, attributes, run_ignored, new ThreadStart{routine, argument});
}

#endif

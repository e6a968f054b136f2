#include "tests/support/unit/allocation_count.hpp"

#include <cstdlib>
#include <new>

#include "gossip/zmq/sanitizers.hpp"

namespace {

thread_local std::uint64_t allocations = 0;

}  // namespace

namespace memberd::tests {

std::uint64_t allocation_count() {
    return allocations;
}

}  // namespace memberd::tests

#ifdef MEMBERD_THREAD_SANITIZER

// clang's ThreadSanitizer has a `new` that can't be replaced, but calls this for each allocation.
extern "C" void __sanitizer_malloc_hook(const volatile void* /*memory*/, std::size_t /*bytes*/) {
    ++allocations;
}

#else

// The other throwing forms of `new` call this one. All forms of `new` and `delete` must be replaced
// together, because a sanitizer has its own.
void* operator new(std::size_t bytes) {
    ++allocations;
    void* memory = std::malloc(bytes == 0 ? 1 : bytes);
    if (memory == nullptr) {
        throw std::bad_alloc();
    }
    return memory;
}

void* operator new(std::size_t bytes, const std::nothrow_t&) noexcept {
    ++allocations;
    return std::malloc(bytes == 0 ? 1 : bytes);
}

void operator delete(void* memory) noexcept {
    std::free(memory);
}

void operator delete(void* memory, std::size_t) noexcept {
    std::free(memory);
}

void operator delete(void* memory, const std::nothrow_t&) noexcept {
    std::free(memory);
}

#endif

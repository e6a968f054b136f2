#include "membership/os/memory.hpp"

#include <atomic>
#include <cstddef>
#include <cstdlib>
#include <ctime>
#include <dlfcn.h>
#include <malloc.h>
#include <new>

namespace memberd {
namespace {

constexpr std::size_t kReserveBytes = std::size_t{4} << 20U;
constexpr timespec kPause{0, 1'000'000};
// Retries of a failed allocation end after 10 s or more: it may be too large ever to succeed.
constexpr int kPausesMax = 10'000;
constexpr std::clock_t kTrimAfter = CLOCKS_PER_SEC / 10;

// Globals, because a new-handler has no context.
constinit std::atomic<void*> reserve = nullptr;
constinit std::atomic<int> pauses = 0;  // since memory was last available

// The new-handler. It returns if the allocation should be retried.
void find_memory() {
    if (void* const found = reserve.exchange(nullptr); found != nullptr) {
        std::free(found);
    } else if (++pauses < kPausesMax) {
        ::nanosleep(&kPause, nullptr);
    } else {
        throw std::bad_alloc();
    }
}

}  // namespace

void wait_for_memory() {
    reserve = std::malloc(kReserveBytes);
    std::set_new_handler(find_memory);
    // A program that contains its libstdc++ also loads the system's, with which libzmq allocates.
    if (void* const shared = ::dlsym(RTLD_NEXT, "_ZSt15set_new_handlerPFvvE"); shared != nullptr) {
        reinterpret_cast<decltype(&std::set_new_handler)>(shared)(find_memory);
    }
}

bool has_lacked_memory() {
    if (reserve == nullptr) {
        reserve = std::malloc(kReserveBytes);
        pauses = 0;
        return reserve != nullptr;
    }
    return false;
}

void use_one_heap() {
    ::mallopt(M_ARENA_MAX, 1);  // NOLINT(concurrency-mt-unsafe): there is only one thread yet
}

void HeapTrimmer::tick() {
    if (std::clock() - trimmed_at_ >= kTrimAfter) {
        ::malloc_trim(0);
        trimmed_at_ = std::clock();
    }
}

}  // namespace memberd

// A library to preload into an agent, so that the system seems to have nothing left: no thread, no
// process, no descriptor, no room on the disk, no memory.
//
// Each place in the code that asks for one is refused once, the first time that it asks. Places are
// told apart by the functions that have led there. So after some turns of work, each of them has
// failed, and each time all others worked.
//
// The file $MEMBERD_REFUSALS says what is refused: see Control.
#include <array>
#include <atomic>
#include <cerrno>
#include <cstdarg>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <dlfcn.h>
#include <fcntl.h>
#include <new>
#include <pthread.h>
#include <spawn.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>
#include <unwind.h>

namespace {

enum Kind : std::uint32_t {
    Thread,
    Process,
    Descriptor,
    Disk,
    Memory,
    KindCount
};

// The file. The test sets `refused`, a bit for each kind, and reads how many places were refused.
struct Control {
    std::atomic<std::uint32_t> refused;
    std::array<std::atomic<std::uint32_t>, KindCount> counts;
};

constexpr std::size_t kPlacesMax = 1 << 16;
std::array<std::atomic<std::uint64_t>, kPlacesMax> places{};
thread_local bool is_looking = false;

// A sanitizer makes the folder for its reports before threads can have variables of their own.
bool is_loaded = false;

[[gnu::constructor]] void note_loaded() {
    is_loaded = true;
}

template <typename Function>
Function* next(const char* name) {
    return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, name));
}

Control* control() {
    static Control* const mapped = []() -> Control* {
        const char* const path = std::getenv("MEMBERD_REFUSALS");  // NOLINT(concurrency-mt-unsafe)
        const int file =
            path == nullptr ? -1 : next<int(const char*, int, ...)>("open")(path, O_RDWR);
        void* const memory = file < 0 ? MAP_FAILED
                                      : ::mmap(nullptr, sizeof(Control), PROT_READ | PROT_WRITE,
                                               MAP_SHARED, file, 0);
        return memory == MAP_FAILED ? nullptr : static_cast<Control*>(memory);
    }();
    return mapped;
}

struct Trace {
    std::uint64_t hash = 1469598103934665603U;
    int depth = 0;
};

_Unwind_Reason_Code add_caller(_Unwind_Context* context, void* trace) {
    auto& sum = *static_cast<Trace*>(trace);
    sum.hash = (sum.hash ^ _Unwind_GetIP(context)) * 1099511628211U;
    return ++sum.depth < 16 ? _URC_NO_REASON : _URC_END_OF_STACK;
}

// True the first time that this place asks.
bool is_new_place(Kind kind) {
    Trace trace;
    _Unwind_Backtrace(add_caller, &trace);
    const std::uint64_t place = (trace.hash * KindCount + kind) | 1;
    for (std::size_t i = place % kPlacesMax;; i = (i + 1) % kPlacesMax) {
        std::uint64_t known = 0;
        if (places[i].compare_exchange_strong(known, place)) {
            return true;
        }
        if (known == place) {
            return false;
        }
    }
}

bool refuses(Kind kind) {
    if (!is_loaded || is_looking) {
        return false;
    }
    is_looking = true;
    Control* const found = control();
    const bool result =
        found != nullptr && (found->refused >> kind & 1U) != 0 && is_new_place(kind);
    if (result) {
        ++found->counts[kind];
    }
    is_looking = false;
    return result;
}

bool refuses(Kind kind, int error) {
    const bool result = refuses(kind);
    errno = result ? error : errno;
    return result;
}

bool is_on_disk(int fd) {
    struct stat status{};

    return ::fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
}

void* get_memory(std::size_t size, const char* name) {
    while (refuses(Memory)) {
        const std::new_handler handler = std::get_new_handler();
        if (handler == nullptr) {
            throw std::bad_alloc();
        }
        handler();
    }
    return next<void*(std::size_t)>(name)(size);
}

}  // namespace

void* operator new(std::size_t size) {
    return get_memory(size, "_Znwm");
}

void* operator new[](std::size_t size) {
    return get_memory(size, "_Znam");
}

// Defines a function that fails with this error, or is the next one of this name.
#define MEMBERD_REFUSE(kind, error, result, type, name, parameters, arguments)    \
    type name parameters {                                                        \
        static auto* const real = next<type parameters>(#name);                   \
        return refuses(kind, error) ? static_cast<type>(result) : real arguments; \
    }

extern "C" {

MEMBERD_REFUSE(
    Thread,
    EAGAIN,
    EAGAIN,
    int,
    pthread_create,
    (pthread_t * thread, const pthread_attr_t* attributes, void* (*run)(void*), void* of),
    (thread, attributes, run, of))
MEMBERD_REFUSE(Process,
               EAGAIN,
               EAGAIN,
               int,
               posix_spawnp,
               (pid_t * pid,
                const char* file,
                const posix_spawn_file_actions_t* actions,
                const posix_spawnattr_t* attributes,
                char* const* arguments,
                char* const* variables),
               (pid, file, actions, attributes, arguments, variables))
MEMBERD_REFUSE(Process, EAGAIN, -1, pid_t, fork, (), ())
MEMBERD_REFUSE(Descriptor,
               EMFILE,
               -1,
               int,
               socket,
               (int family, int type, int protocol),
               (family, type, protocol))
MEMBERD_REFUSE(Descriptor,
               EMFILE,
               -1,
               int,
               socketpair,
               (int family, int type, int protocol, int* ends),
               (family, type, protocol, ends))
MEMBERD_REFUSE(Descriptor,
               EMFILE,
               -1,
               int,
               accept4,
               (int listener, sockaddr* address, socklen_t* size, int flags),
               (listener, address, size, flags))
MEMBERD_REFUSE(Descriptor, EMFILE, -1, int, eventfd, (unsigned count, int flags), (count, flags))
MEMBERD_REFUSE(Descriptor, EMFILE, -1, int, epoll_create1, (int flags), (flags))
MEMBERD_REFUSE(Descriptor, EMFILE, -1, int, pipe2, (int* ends, int flags), (ends, flags))
MEMBERD_REFUSE(Descriptor,
               EMFILE,
               nullptr,
               std::FILE*,
               fopen,
               (const char* path, const char* mode),
               (path, mode))
MEMBERD_REFUSE(Descriptor,
               EMFILE,
               nullptr,
               std::FILE*,
               fopen64,
               (const char* path, const char* mode),
               (path, mode))
MEMBERD_REFUSE(Disk, EIO, -1, int, fsync, (int fd), (fd))
MEMBERD_REFUSE(Disk, ENOSPC, -1, int, rename, (const char* from, const char* to), (from, to))
MEMBERD_REFUSE(Disk, ENOSPC, -1, int, mkdir, (const char* path, mode_t mode), (path, mode))

int open(const char* path, int flags, ...) {
    static auto* const real = next<int(const char*, int, ...)>("open");
    std::va_list more;
    va_start(more, flags);
    const mode_t mode = (flags & (O_CREAT | O_TMPFILE)) != 0 ? va_arg(more, mode_t) : 0;
    va_end(more);
    return refuses(Descriptor, EMFILE) ? -1 : real(path, flags, mode);
}

ssize_t write(int fd, const void* data, std::size_t size) {
    static auto* const real = next<ssize_t(int, const void*, std::size_t)>("write");
    return is_on_disk(fd) && refuses(Disk, ENOSPC) ? -1 : real(fd, data, size);
}
}

// A library to preload into an agent: its disk hangs for as long as the file $MEMBERD_DISK_HANGS is
// there.
#include <cstdlib>
#include <dlfcn.h>
#include <unistd.h>

extern "C" int fsync(int file) {
    const char* const sign = std::getenv("MEMBERD_DISK_HANGS");  // NOLINT(concurrency-mt-unsafe)
    while (sign != nullptr && ::access(sign, F_OK) == 0) {
        ::usleep(10'000);
    }
    return reinterpret_cast<int (*)(int)>(::dlsym(RTLD_NEXT, "fsync"))(file);
}

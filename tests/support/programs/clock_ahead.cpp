// With LD_PRELOAD, moves all clocks of a process forward by 2 hours while the file that
// MEMBERD_CLOCK_AHEAD names exists. MEMBERD_WALL_CLOCK_AHEAD does that to the wall clock alone.
#include <cstdlib>
#include <ctime>
#include <sys/syscall.h>
#include <unistd.h>

extern "C" int clock_gettime(clockid_t id, timespec* time) noexcept {
    static const char* const all = std::getenv("MEMBERD_CLOCK_AHEAD");        // NOLINT
    static const char* const wall = std::getenv("MEMBERD_WALL_CLOCK_AHEAD");  // NOLINT
    const char* const sign = id == CLOCK_REALTIME && wall != nullptr ? wall : all;
    const long result = syscall(SYS_clock_gettime, id, time);
    const bool is_shifted = id == CLOCK_REALTIME || id == CLOCK_MONOTONIC || id == CLOCK_BOOTTIME;
    if (result == 0 && is_shifted && sign != nullptr && access(sign, F_OK) == 0) {
        time->tv_sec += 7200;
    }
    return static_cast<int>(result);
}

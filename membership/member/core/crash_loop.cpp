#include "membership/member/core/crash_loop.hpp"

#include <chrono>

namespace memberd {

void note_start(CrashLoop& restarts, std::int64_t now_s) {
    const auto window = std::chrono::duration_cast<std::chrono::seconds>(kStartsWindow).count();
    // Only recent starts count toward a crash loop, not future ones from before a clock step back.
    std::erase_if(restarts.starts,
                  [&](std::int64_t start) { return start > now_s || start < now_s - window; });
    restarts.starts.push_back(now_s);
    restarts.is_out = restarts.is_out || restarts.starts.size() >= kStartsMax;
    if (restarts.starts.size() > kStartsMax) {
        restarts.starts.erase(restarts.starts.begin());
    }
}

}  // namespace memberd

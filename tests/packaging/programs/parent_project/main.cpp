// Looks for an agent where there is none.

// Before any header, so that only memberd::client can have defined it.
#ifndef _GLIBCXX_USE_PTHREAD_COND_CLOCKWAIT
#error "With conda-forge's GCC, timed waits would follow the wall clock."
#endif

#include <cstdio>
#include <membership/client.hpp>
#include <membership/cluster.hpp>

int main() {
    auto cluster = memberd::connect("/nonexistent", std::chrono::milliseconds(0));
    std::printf("members: %zu\n", cluster.view().members().size());
}

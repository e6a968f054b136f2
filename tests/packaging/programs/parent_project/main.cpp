// Looks for an agent where there is none.
#include <cstdio>
#include <membership/client.hpp>
#include <membership/cluster.hpp>

int main() {
    auto cluster = memberd::connect("/nonexistent", std::chrono::milliseconds(0));
    std::printf("members: %zu\n", cluster.view().members().size());
}

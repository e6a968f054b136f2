// memberctl-job: the parent of each command that memberctl runs. See membership/os/job.hpp.
#include <cstdio>

#include "detector/base/number.hpp"
#include "membership/os/job.hpp"

int main(int argc, char** argv) {
    if (const auto socket = memberd::parse_number<int>(argc == 2 ? argv[1] : "")) {
        memberd::run_job(*socket);
    }
    std::fputs("usage: memberctl-job SOCKET\nInternal. memberctl starts this program.\n", stderr);
    return 2;
}

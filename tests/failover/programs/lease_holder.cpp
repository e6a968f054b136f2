// Holds a lease until its standard input ends. Tests start it: lease_holder NAME RUNTIME_DIR
#include <csignal>
#include <iostream>
#include <string>

#include "membership/lease.hpp"

int main(int argc, char** argv) {
    if (argc != 3) {
        return 2;
    }
    memberd::LeaseOptions options;
    options.on_end = [](const std::string& reason) {
        sigset_t blocked;
        ::pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
        const bool is_blocked = sigismember(&blocked, SIGTERM) == 1;
        std::cout << reason << (is_blocked ? ", and SIGTERM ends no program" : "") << std::endl;
    };
    const auto lease = memberd::Lease::take(argv[1], argv[2], options);
    if (!lease) {
        std::cerr << lease.error().text << '\n';
        return 1;
    }
    std::cout << lease->token() << std::endl;
    std::cin.get();
    std::cout << (lease->is_held() ? "held" : "lost") << std::endl;
}

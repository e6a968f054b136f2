// Holds a lease until its standard input ends. Tests start it:
//
//     lease_holder NAME RUNTIME_DIR [FREEZE_TIMEOUT_S]
//
// With a timeout, its on_end takes twice as long as that. Or it runs a job, which ends as named:
//
//     lease_holder NAME RUNTIME_DIR --job done|throw|interrupt|on-end
#include <chrono>
#include <csignal>
#include <future>
#include <iostream>
#include <stdexcept>
#include <string>
#include <thread>

#include "membership/lease.hpp"
#include "tests/support/separator_locale.hpp"

namespace {

int run_job(const std::string& name, const std::string& runtime_dir, const std::string& end) {
    std::promise<void> must_end;
    auto lease =
        memberd::Lease::take(name, runtime_dir,
                             {.on_end = [&must_end](const std::string&) { must_end.set_value(); },
                              .once = std::chrono::hours(1)});
    if (!lease) {
        return 1;
    }
    std::cout << (lease->is_held() ? "it runs" : "not held " + lease->job_failure()) << '\n';
    if (end == "throw") {
        throw std::runtime_error("the job fails");
    }
    if (end == "interrupt") {
        lease->release(memberd::JobEnd::Interrupted);
    }
    if (end == "on-end") {
        must_end.get_future().wait_for(std::chrono::seconds(50));
    }
    return 0;
}

}  // namespace

int main(int argc, char** argv) {
    if (argc == 5) {
        try {
            return run_job(argv[1], argv[2], argv[4]);
        } catch (const std::runtime_error&) {
            return 1;
        }
    }
    if (argc != 3 && argc != 4) {
        return 2;
    }
    const memberd::tests::SeparatorLocale locale;  // It must not affect the lease.
    const std::chrono::seconds timeout(argc == 4 ? std::stoi(argv[3]) : 0);
    memberd::LeaseOptions options;
    options.on_end = [timeout](const std::string& reason) {
        sigset_t blocked;
        ::pthread_sigmask(SIG_BLOCK, nullptr, &blocked);
        const bool is_blocked = sigismember(&blocked, SIGTERM) == 1;
        std::cout << reason << (is_blocked ? ", and SIGTERM ends no program" : "") << std::endl;
        std::this_thread::sleep_for(2 * timeout);
    };
    const auto lease =
        argc == 4 ? memberd::Lease::take_with_freeze_timeout(argv[1], argv[2], timeout, options)
                  : memberd::Lease::take(argv[1], argv[2], options);
    if (!lease) {
        std::cerr << lease.error().text << '\n';
        return 1;
    }
    std::cout << lease->token() << std::endl;
    std::cin.get();
    std::cout << (lease->is_held() ? "held" : "lost") << std::endl;
}

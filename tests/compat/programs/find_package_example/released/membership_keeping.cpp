#include <membership/borrowed.hpp>
#include <membership/keeping.hpp>

bool membership_keeping() {
    const memberd::KeepOptions options{.give = [](const memberd::Keys&) {}, .copies = 2};
    const memberd::Held elsewhere;
    return options.limit == std::chrono::seconds(10) && !elsewhere && elsewhere.copies().empty() &&
           elsewhere.token() == 0;
}

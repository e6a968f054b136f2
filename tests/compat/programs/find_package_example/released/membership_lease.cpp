#include <membership/lease.hpp>

bool membership_lease() {
    memberd::LeaseOptions options;
    options.wait = std::chrono::milliseconds(1);
    options.on_end = [](const std::string& reason) { static_cast<void>(reason); };
    memberd::Result<memberd::Lease> (*take)(const std::string&, const std::string&,
                                            const memberd::LeaseOptions&) = memberd::Lease::take;
    return take != nullptr;
}

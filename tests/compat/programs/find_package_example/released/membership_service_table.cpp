#include <membership/service_table.hpp>

bool membership_service_table() {
    const auto table = memberd::ServiceTable().updated(memberd::View(), "web");
    return table.entries().empty() && table.owner(1) == nullptr;
}

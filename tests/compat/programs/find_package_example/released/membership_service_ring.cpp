#include <membership/service_ring.hpp>

bool membership_service_ring() {
    return memberd::service_ring(memberd::View(), "web").members().empty();
}

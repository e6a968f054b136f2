#include <membership/service_document.hpp>

bool membership_service_document() {
    memberd::ServiceInstance instance;
    instance.service = "web";
    instance.port = 80;
    return memberd::instance_from_document(to_document(instance, "ash", "10.0.0.1:7747")) ==
           instance;
}

#include <gossip/members/service_instance.hpp>

bool gossip_members_service_instance() {
    memberd::ServiceInstance instance;
    instance.service = "web";
    return instance_name("ash", instance) == "ash/web/1" && to_string(instance.state) == "ready";
}

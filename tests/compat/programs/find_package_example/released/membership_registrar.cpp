#include <membership/registrar.hpp>

bool membership_registrar() {
    memberd::Registrar registrar("/nonexistent", [] {});
    const auto place = std::make_shared<memberd::Place>("web", 8080, memberd::ServeOptions());
    return place->state == memberd::ServiceState::Ready &&
           place->id.read([](const memberd::InstanceId& id) { return id.number; }) == 0;
}

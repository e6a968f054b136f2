#include <membership/client.hpp>

bool membership_client() {
    auto client = memberd::Client::open("/nonexistent");
    if (!client || !client->follow()) {
        return false;
    }
    const auto answer =
        client->request("info", memberd::Document::object(), std::chrono::milliseconds(1));
    const memberd::Batch batch = client->poll(std::chrono::milliseconds(1));
    return !answer && batch.empty() && client->view().members().empty() && !client->is_current() &&
           client->fd() >= 0;
}

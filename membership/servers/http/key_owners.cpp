#include "membership/servers/http/key_owners.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/member_info.hpp"

namespace memberd {
namespace {

// False if the key isn't valid UTF-8, which JSON requires.
bool is_text(const std::string& key) {
    try {
        static_cast<void>(Document(key).dump());
        return true;
    } catch (const Document::type_error&) {
        return false;
    }
}

Ring ring_to_ask(const Snapshot& snapshot, const std::optional<std::string>& service) {
    if (service) {
        return snapshot.rings->of_service(snapshot.view, *service);
    }
    if (snapshot.is_ring_old) {
        return snapshot.rings->of_members(snapshot.view, snapshot.ring);
    }
    snapshot.rings->forget_members();
    return snapshot.ring;
}

}  // namespace

HttpResponse answer_key_owners(const Snapshot& snapshot, const HttpRequest& request) {
    std::optional<std::string> service;
    if (const auto named = request.query.find("service"); named != request.query.end()) {
        service = named->second;
    }
    const auto [first, last] = request.query.equal_range("key");
    const std::uint64_t copies = number_in(request, "copies").value_or(1);
    if (first == last) {
        return http_error(400, "ask for /v1/owners?key=KEY, or /v1/owners?service=NAME&key=KEY");
    }
    const Ring ring = ring_to_ask(snapshot, service);
    Document owners = Document::object();
    for (auto key = first; key != last; ++key) {
        if (!is_text(key->second)) {
            return http_error(400, "each key must be text in UTF-8");
        }
        Document& list = owners[key->second] = Document::array();
        for (const RingMember* const owner :
             ring.preference(ring_key_hash(key->second), static_cast<std::size_t>(copies))) {
            list.push_back({{"name", owner->name}, {"address", owner->address}});
        }
    }
    return http_json({{"service", service ? Document(*service) : Document()},
                      {"problem", snapshot.view->problem().text},
                      {"digest", hex16(ring.digest())},
                      {"owners", std::move(owners)}});
}

}  // namespace memberd

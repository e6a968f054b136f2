#include "membership/servers/http/key_owners.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/member_info.hpp"
#include "membership/service_ring.hpp"

namespace memberd {
namespace {

// The cache of hash rings is bounded, because any HTTP client may ask for any service's ring.
constexpr std::size_t kRingsMax = 100;

// False if the key isn't valid UTF-8, which JSON requires.
bool is_text(const std::string& key) {
    try {
        static_cast<void>(Document(key).dump());
        return true;
    } catch (const Document::type_error&) {
        return false;
    }
}

}  // namespace

// The loop may put off the update of its own ring while no subscriber reads it. Until then, the
// members' ring is cached here like that of a service.
Ring KeyOwners::ring_of(const Snapshot& snapshot, const std::optional<std::string>& service) {
    if (!service && !snapshot.is_ring_old) {
        const std::lock_guard lock(mutex_);
        rings_.erase(service);
        return snapshot.ring;
    }
    KnownRing known{{}, service ? Ring() : snapshot.ring};
    {
        const std::lock_guard lock(mutex_);
        if (const auto found = rings_.find(service); found != rings_.end()) {
            known = found->second;
        }
    }
    if (known.view.lock() == snapshot.view) {
        return known.ring;
    }
    known = {snapshot.view, service ? service_ring(*snapshot.view, *service, known.ring)
                                    : members_ring(*snapshot.view, known.ring)};
    const std::lock_guard lock(mutex_);
    if (rings_.size() >= kRingsMax && !rings_.contains(service)) {
        rings_.clear();
    }
    rings_.insert_or_assign(service, known);
    return known.ring;
}

HttpResponse KeyOwners::answer(const Snapshot& snapshot, const HttpRequest& request) {
    std::optional<std::string> service;
    if (const auto named = request.query.find("service"); named != request.query.end()) {
        service = named->second;
    }
    const auto [first, last] = request.query.equal_range("key");
    const std::uint64_t copies = number_in(request, "copies").value_or(1);
    if (first == last) {
        return http_error(400, "ask for /v1/owners?key=KEY, or /v1/owners?service=NAME&key=KEY");
    }
    const Ring ring = ring_of(snapshot, service);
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

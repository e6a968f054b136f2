#include "membership/addons/leases/rules/store_claims.hpp"

#include "detector/base/number.hpp"
#include "membership/ring/ring.hpp"

namespace memberd::failover {

std::string short_digest(std::string_view text) {
    return hex_text(ring_key_hash(text), kDigestDigits);
}

}  // namespace memberd::failover

// The registrations that the agent has refused, so that `memberctl checks` can show them. They may
// come from a service file, a client of Consul's API, or a program.
//
// Programs retry a refused registration. An entry lasts until the agent accepts the registration,
// or the retries stop. This class has no clock, no socket and no thread.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/document.hpp"

namespace memberd {

class RefusedServices {
  public:
    // A refused program retries within this time.
    static constexpr Duration kRetryWithin = std::chrono::seconds(15);

    // `request` has the service and its port. `source` is the service file; empty: a program.
    void refuse(const Document& request,
                const std::string& source,
                const std::string& why,
                Instant until);
    void accept(const std::string& service, std::uint32_t port);
    void expire(Instant now);

    // Adds the refusals to the answer of the op `checks`, replacing the same sources' reports.
    void add_to(std::vector<Document>& reports) const;

  private:
    struct Refused {
        std::string sentence;
        std::string why;
        Instant until;
    };

    using Key = std::tuple<std::string, std::uint32_t, std::string>;  // service, port, source

    static Key key_of(const Document& request, const std::string& source);

    std::map<Key, Refused> all_;
};

}  // namespace memberd

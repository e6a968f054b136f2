// The text that `memberctl invite` prints, and `memberctl setup --join` reads.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/wire/endpoint.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/addons/keys/files/key_files.hpp"

namespace memberd::ctl {

struct Invitation {
    PublicKey server{};               // authenticates the inviting member
    ClusterKey guest;                 // the key that the inviting member admits once
    std::vector<Endpoint> addresses;  // of that member; not all may be reachable from everywhere
    std::string cluster;
};

std::string to_text(const Invitation& invitation);

// Finds the invitation in a text that may have more, such as the whole command, and line breaks.
// Nothing if there is none, an Error if it isn't complete.
std::optional<Result<Invitation>> find_invitation(std::string_view text);

struct Accepted {
    Endpoint member;  // the address that has answered
    KeyFolder keys;
};

// Redeems the invitation at the inviting member, which afterwards accepts only retries with the
// same random `attempt`, so that no second machine can use it. `name` is this machine's name.
Result<Accepted> accept(const Invitation& invitation,
                        const std::string& name,
                        const std::string& attempt);

}  // namespace memberd::ctl

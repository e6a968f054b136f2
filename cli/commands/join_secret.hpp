// The secrets with which a machine joins: an invitation, which works once, or the text of
// `memberctl export`, which works for any number of machines until the key is rotated.
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "cli/commands/invitation.hpp"
#include "detector/base/result.hpp"
#include "detector/timing.hpp"
#include "membership/addons/failover/store/store_address.hpp"
#include "membership/addons/keys/files/key_files.hpp"

namespace memberd::ctl {

inline constexpr std::size_t kSecretBytesMax = 1U << 20U;

// What all members have in common. It has nothing of one member's state.
struct ClusterExport {
    std::string cluster;
    std::vector<std::string> seeds;  // each HOST:PORT
    std::string profile;             // the setting
    KeyFolder keys;
    std::string store = {};  // the setting; empty with the built-in lease store
    // The contents of the files that `store` names; see files_of().
    std::map<std::string, std::string> store_files = {};
    double phi_threshold = kPhiThresholdDefault;  // the setting

    bool operator==(const ClusterExport&) const = default;
};

std::string to_text(const ClusterExport& exported);

// The paths that the address of a lease store names, by the file's name on a new machine.
std::map<std::string, std::string*> files_of(failover::StoreAddress& address);

// At most one of the two is set.
struct JoinSecret {
    std::optional<Invitation> invitation;
    std::optional<ClusterExport> exported;
};

// Finds a secret in the content of a file, which may have other text around it: quotes, JSON, YAML,
// or `NAME=`. The secret may be broken into lines, and the file may have CRLF, a byte order mark or
// UTF-16. An Error if there is no secret, if it isn't complete, or if there are different ones.
Result<JoinSecret> secret_in_text(std::string text);

// The secret that the arguments of --join are or name: "-" is standard input, and a path is a file.
// Empty if the arguments are seeds.
Result<JoinSecret> read_join_secret(const std::vector<std::string>& arguments);

}  // namespace memberd::ctl

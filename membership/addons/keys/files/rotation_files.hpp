// Reads and writes the files of keyring.hpp. All functions wait for the disk.
#pragma once

#include <optional>
#include <string>

#include "detector/base/result.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/addons/keys/files/keyring.hpp"

namespace memberd {

// Empty if there is no such file.
Result<Retirements> read_retirements(const std::string& directory);

// Nothing if there is no such file.
Result<std::optional<Roster>> read_roster(const std::string& directory);
Status write_roster(const std::string& directory, const Roster& roster);
// A text that changes with the file's content, owner and mode. Empty if there is no such file.
std::string roster_stamp(const std::string& directory);

// Changes the folder from `before` to `after`. `new_key` is the key that `after` adds, if any.
//
// The power may fail between two writes, so their order matters. The member writes `next` before
// the new key, so that it never accepts that key without knowing the rotation and whom it trusts.
// It writes `retired` before it removes a key, and removes `next` last.
Status save_keyring(const std::string& directory,
                    const Keyring& before,
                    const Keyring& after,
                    const std::optional<ClusterKey>& new_key);

// Removes `retired`, `roster` and `next`, for a machine that joins anew.
Status remove_rotation_files(const std::string& directory);

}  // namespace memberd

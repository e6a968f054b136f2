// The folder with the cluster's keys (--keys DIR).
//
// It has one file for each accepted key, such as `9f3c21ab.key`, and the file `in-use` with the id
// of the one that this machine uses. All machines of a cluster have the same key files. While the
// cluster changes to another key, there is the file `next` too. keyring.hpp describes
// `retired` and `roster`. key_file_access.hpp reads and writes single files.
//
// The functions check who may read the files. No error contains a secret.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "detector/base/result.hpp"
#include "gossip/zmq/cluster_keys.hpp"
#include "membership/addons/keys/files/keyring.hpp"

namespace memberd {

// Reads all keys. Errors (BadInput) say what the operator has to do.
Result<ClusterKeys> load_keys(const std::string& directory);

struct UsableKeys {
    ClusterKeys keys;
    std::vector<std::string> left_out = {};  // for each file that can't be used: which one, and why
    std::optional<NextKey> next = {};        // the key that the cluster changes to
    bool can_change = false;                 // This process may write into the folder.
    bool is_kept = false;  // This process can't write the folder, but the machine's agent does.
    Retirements retired = {};
    std::optional<Roster> roster = {};  // nothing if there is no such file
    std::string roster_stamp = {};      // of the file that was found intact

    [[nodiscard]] Keyring keyring() const { return {keys.id_in_use(), keys.ids(), next, retired}; }

    // True if a key rotation can write its new key into the folder, by this process or the agent.
    [[nodiscard]] bool are_renewed() const { return can_change || is_kept; }
};

// Like load_keys(), but skips damaged keys other than the one in use: a member that some peers
// can't reach is better than one that doesn't start. `retired`, `next` and `roster` must be intact,
// because they say which keys and members to trust.
Result<UsableKeys> load_usable_keys(const std::string& directory);

// The same for a running member, which has its roster in memory: `roster` stays empty. That file
// has a line for each member, so it is checked only if its stamp differs from `intact_stamp`.
Result<UsableKeys> reload_usable_keys(const std::string& directory,
                                      const std::string& intact_stamp);

// Adds a new key, and makes the folder if it is missing. The first key is used at once, further
// ones are only accepted. Returns the id.
Result<std::uint32_t> generate_key(const std::string& directory);

// Adds a key that this machine accepts from peers, but doesn't use itself.
Status add_key(const std::string& directory, const ClusterKey& key);

// Makes this the key in use. It must be in the folder.
Status use_key(const std::string& directory, std::uint32_t id);

// Removes a key. Fails if it is the one in use.
Status retire_key(const std::string& directory, std::uint32_t id);

// The files of the folder that a new machine needs, by name: the encryption keys, and the
// certificates of the cluster's lease store. No other file leaves this machine.
using KeyFolder = std::map<std::string, std::string>;
Result<KeyFolder> read_key_folder(const std::string& directory);
// Writes the files, creating the folder if necessary. Removes the folder's other keys only once all
// files are written. Refuses file names that don't belong in a KeyFolder.
Status write_key_folder(const std::string& directory, const KeyFolder& files);

}  // namespace memberd

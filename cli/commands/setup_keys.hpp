// The key folder in `memberctl setup`.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/commands/join_secret.hpp"
#include "detector/base/result.hpp"
#include "detector/base/time.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/keys/files/key_files.hpp"

namespace memberd::ctl {

// How the keys of `memberctl export` relate to those of a machine.
enum class ExportedKeys : std::uint8_t {
    First,    // The machine has none.
    Present,  // The machine accepts one of them.
    Retired,  // The machine has retired them, so the export is out of date.
    Others    // The machine has missed a rotation, or the export is older than the machine.
};

ExportedKeys compare_keys(const std::string& folder, const KeyFolder& exported);

// Fails unless one of the seeds accepts these keys.
Status try_keys(const KeyFolder& keys, const std::vector<Endpoint>& seeds, Duration timeout);

// The service runs as the user memberd. It must read keys that root has copied here, and change
// them when the cluster does.
Status open_keys_to_agent(const std::string& folder);

// A text that changes with the keys of the folder, their owners and their modes.
std::string key_folder_state(const std::string& folder);

// The export's setting `store`, with the paths that its files have in `folder`. Empty without one.
std::string store_setting_in(const std::string& folder, const ClusterExport& exported);
// Writes those of these files that differ. Returns whether there were any.
Result<bool> write_store_files(const std::string& folder, const ClusterExport& exported);

}  // namespace memberd::ctl

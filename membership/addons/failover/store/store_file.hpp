// Reads the files that a lease store's address names: certificates, keys and passwords.
//
// They may be in a folder of the user `memberd`, as those of the cluster's own store are. A link
// there must not make root present another file to the store, so the rule of untrusted_folder.hpp
// applies. libcurl would follow any link, and therefore gets the bytes, never a path.
#pragma once

#include <string>

#include "detector/base/result.hpp"

namespace memberd::failover {

// Fails for an empty file. `what` is for the error's text, as in "the password".
Result<std::string> read_store_file(const std::string& path, const std::string& what);

}  // namespace memberd::failover

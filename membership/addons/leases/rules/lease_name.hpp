// Maps the name of a lock, which may be any line of text, to its name in the store.
//
// That name is a key prefix, so it can't contain '/', and a witness accepts at most 64 bytes. Any
// other name is shortened, and gets a hash of the whole name:
//
//     nightly-report                       as it is, and so is invoices:17
//     rtsp://10.0.0.8:554/stream 1         rtsp:__10.0.0.8:554_stream_1 90b1e5ac3f6d2871
#pragma once

#include <string>

#include "detector/base/result.hpp"

namespace memberd::failover {

// What the store and witnesses call the lock. An error says why the name is invalid.
Result<std::string> lock_in_store(const std::string& name);

// The service that a name means if it is read as SERVICE:PORT, such as `db` for `db:5432`. Empty if
// it can't be read so.
std::string service_before_port(const std::string& name);

}  // namespace memberd::failover

// Finds the age of an etcd: see "A new lock" in leases/rules/README.md.
//
// A key that merely says "this store is old" would come back with a backup. So the key PREFIX/age
// is attached to an etcd lease, which serves as a countdown: etcd restarts it whenever a leader is
// elected, and so after any restore. The key's value is the id of the etcd cluster, because etcd
// can be set to keep its countdowns, and `memberctl store restore` changes that id.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "detector/base/time.hpp"
#include "membership/document.hpp"

namespace memberd::failover {

// Returns etcd's answer to a request, or null.
using AskEtcd = std::function<Document(const char* path, const Document& request)>;

// Begins the countdown if there is none, but only while `unchanged` holds: a comparison with a
// record that the caller has read before. Otherwise the key could name a countdown from before a
// loss. Returns nothing if the age is unknown.
std::optional<Duration> find_etcd_age(const AskEtcd& ask,
                                      const std::string& prefix,
                                      const Document& unchanged);

}  // namespace memberd::failover

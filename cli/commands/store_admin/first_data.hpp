// Prepares the data file with which a new or restored lease store begins.
//
// Invariant: each fencing token of the new store exceeds all tokens of the stores before it.
//
// A token is a revision of etcd. So a store begins at the UTC time in milliseconds, like a lease in
// an S3 bucket, and above every revision that this machine knows of. That keeps the invariant if
// this machine's copy of the old store is current. It also does if the clock is right, and the old
// store has averaged at most 1,000 writes a second. Such tokens fit a double, and the 46 bits of
// the Redis driver's terms.
//
// The changes are made in the file, because a candidate could acquire a lease before the first
// request to a running etcd, and because `snapshot restore` can't raise the revision in Debian 12.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "cli/commands/store_admin/bolt_file.hpp"
#include "detector/base/result.hpp"

namespace memberd::store {

struct FirstData {
    std::uint64_t revision = 0;
    std::vector<std::string> services;  // All are switched off.
};

// Turns an empty file into the backup of a store without keys.
Status write_empty_backup(BoltFile& file);

Result<std::uint64_t> newest_revision(const BoltFile& file);

// Raises the revision to at least `revision_min`, and switches all services off: the file's records
// of holders and fit standbys may be out of date. Other programs' keys stay as they are.
//
// `old` is this machine's copy of the old store; it may be missing or damaged. The revision exceeds
// its newest, and the services that only `old` names are taken over. Otherwise their supervisors
// would start them at once, on any machine.
Result<FirstData> prepare_first_data(BoltFile& file,
                                     std::uint64_t revision_min,
                                     const Result<BoltFile>& old);

}  // namespace memberd::store

// Computes the numbers of the status for the metrics, without a look at every member.
//
// Most members are plain: they are alive, report nothing, and have only ready instances, among them
// all that they declare. Such a member causes no fault, and only makes its services served. So the
// counter keeps the number of these instances up to date, and gives cluster_status() the other
// members. A call then costs time for those, for the services, and for the changes since the last.
#pragma once

#include <mutex>
#include <string>

#include "membership/addons/status/cluster_status.hpp"

namespace memberd {

struct CountedStatus {
    // Its levels, services and numbers are those of cluster_status(). Its texts and lists of names
    // lack the plain members.
    ClusterStatus status;
    SharedMembers notable;  // the members that aren't plain
};

// Any thread may use it.
class StatusCounter {
  public:
    CountedStatus count(const StatusSources& sources);

  private:
    void update(const SharedMembers& members, const Declarations& declarations);
    void count_instances(const MemberInfo& member, int step);

    std::mutex mutex_;
    PlainMembers plain_;
    Declarations declarations_;  // of all members
    SharedMembers notable_;
    Declarations notable_declarations_;  // also those of unlisted members
};

}  // namespace memberd

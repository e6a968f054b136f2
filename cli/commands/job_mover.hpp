// Moves the jobs of `memberctl run --active` away from a machine.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "cli/failover/lease_client/holders.hpp"
#include "cli/failover/store/store_address.hpp"
#include "cli/failover/store/store_client.hpp"
#include "detector/time.hpp"

namespace memberd::ctl {

class Session;

class JobMover {
  public:
    // `session` must outlive this object. Sentences call the machine `place`, such as "here".
    JobMover(Session& session,
             failover::StoreAddress address,
             const std::string& member,
             std::string place);

    // Moves those of these services that run there once only to one of the `others`. Returns what
    // is still in the way, as a sentence without a full stop: then call it again. Empty: nothing.
    std::string work(const std::set<std::string>& services,
                     const std::vector<std::string>& others,
                     Instant limit);

    // A job on another machine may need this one as a witness, since its holder can't reach the
    // store. `extensions` are those of this agent. Returns why the machine can't go, as above.
    std::string find_need(const Document& extensions);

    // What runs elsewhere now, and where.
    [[nodiscard]] const std::map<std::string, std::string>& moved() const { return moved_; }

    // What has left this machine and was not seen elsewhere: why, as a sentence without a full
    // stop.
    [[nodiscard]] const std::map<std::string, std::string>& missing() const { return missing_; }

  private:
    struct Job {
        std::unique_ptr<failover::StoreClient> store;
        Holders holders;
        int refused_count = 0;  // how often all others were asked to take it, and none did
    };

    Job& job_of(const std::string& service);
    std::string move(const std::string& service,
                     Job& job,
                     const std::string& lease,
                     std::vector<std::string> others,
                     Instant limit);

    Session& session_;
    failover::StoreAddress address_;
    std::string member_;
    std::string place_;
    Duration timeout_;
    std::map<std::string, Job> jobs_;  // by service
    std::map<std::string, std::string> moved_;
    std::map<std::string, std::string> missing_;
};

}  // namespace memberd::ctl

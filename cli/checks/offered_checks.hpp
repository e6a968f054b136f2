// Checks the instances of programs that have asked the agent for it (`check` in LOCAL_API.md
// section 6), and tells the agent what it finds. Only over the network: this process may be root's,
// so it runs no command that another program names.
//
// Never waits. Use from one thread:
//
//     poll(descriptors(), POLLIN, until wake_at())
//     work(now)
#pragma once

#include <cstddef>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <nlohmann/json.hpp>

#include "cli/checks/network_checks.hpp"
#include "cli/checks/schedule.hpp"
#include "detector/time.hpp"
#include "membership/document.hpp"
#include "membership/local_api/local_requests.hpp"

namespace memberd::services {

// What the agent wants to be checked: `entry` has the instance's `address`, and `check` as the
// program has written it.
checks::Check check_of(const Document& entry);

class OfferedChecks {
  public:
    // `path` is that of the agent's services.sock.
    explicit OfferedChecks(std::string path) : requests_(std::move(path)) {}

    // The agent wants other checks now.
    void ask_again() { must_ask_ = true; }

    // The services that have files, each as [SERVICE, PORT]. The agent forgets others that had one
    // before it restarted.
    void set_files(Document services) { files_["services"] = std::move(services); }

    // That list isn't known now.
    void unset_files() {
        if (files_.is_object()) {
            files_.erase("services");
        }
    }

    // See DeclaredFiles.
    void set_declared(Document declared) { files_["declared"] = std::move(declared); }

    [[nodiscard]] std::vector<int> descriptors() const;
    [[nodiscard]] Instant wake_at() const;
    void work(Instant now);

  private:
    struct Checked {
        Document entry;
        checks::CheckSchedule schedule;
        std::optional<std::string> told;  // the problem that the agent knows of; empty: it is well
    };

    void take_over(Instant now, const Document& wanted);
    void run_checks(Instant now);
    void send_next();

    LocalRequests requests_;
    Instant retry_at_ = Instant::min();  // set while the connection isn't ready
    bool must_ask_ = false;
    Document files_;  // the arguments of the op `files`
    Document told_files_;
    std::map<std::size_t, Checked> all_;  // by the id of the check
    std::size_t next_id_ = 0;
    checks::NetworkChecks network_;
};

}  // namespace memberd::services

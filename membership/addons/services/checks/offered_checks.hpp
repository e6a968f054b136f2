// Runs the health checks that programs register with their instances (LOCAL_API.md section 6), and
// reports the results to the agent. Only network checks: this process may run as root, so a command
// check would give root's rights to the registering program.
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

#include "detector/base/time.hpp"
#include "membership/addons/services/checks/network_checks.hpp"
#include "membership/addons/services/checks/schedule.hpp"
#include "membership/document.hpp"
#include "membership/local_api/local_requests.hpp"

namespace memberd::services {

// Builds a check from the agent's `entry`: the instance's `address`, and its registered `check`.
checks::Check check_of(const Document& entry);

class OfferedChecks {
  public:
    // `path` is that of the agent's services.sock.
    explicit OfferedChecks(std::string path) : requests_(std::move(path)) {}

    // The agent's list of checks has changed, so work() fetches the list again.
    void ask_again() { must_ask_ = true; }

    // Tells the agent which services have service files, each as [SERVICE, PORT]. A restarted agent
    // then drops the saved instances whose files are gone.
    void set_files(Document services) { files_["services"] = std::move(services); }

    // Sends no list while a service file is invalid, or the agent would drop that file's instance.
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
        std::optional<std::string> told;  // the problem last reported to the agent; "": healthy
        std::string refusal = {};         // such as "status 429", if that was the latest answer
        std::string told_refusal = {};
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

// Services and checks that clients register through Consul's API.
//
// Each service becomes a service file, so it survives restarts. The helper process that follows
// such files runs its checks and tells the agent (membership/addons/services/check_helper.hpp).
// What clients report themselves goes straight to the agent
// (membership/addons/services/registry/client_reports.hpp). A check of the machine is a service
// without a port.
//
// Any thread may call everything here. The functions may wait for the disk, the resolver or the
// agent's loop, so the HTTP server calls them as HttpWork.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <spdlog/logger.h>

#include "detector/base/result.hpp"
#include "membership/addons/services/check_helper.hpp"
#include "membership/agent/api/loopback_client.hpp"
#include "membership/document.hpp"
#include "membership/servers/consul/consul_folder.hpp"
#include "membership/servers/consul/consul_overdue.hpp"
#include "membership/servers/consul/consul_ttl_reports.hpp"

namespace memberd::consul {

class Registrations {
  public:
    // Writes service files to `folder`, which `files` follows.
    Registrations(const std::string& runtime_dir,
                  const std::string& folder,
                  const std::shared_ptr<SavedFiles>& saved_files,
                  std::shared_ptr<CheckHelper> files,
                  std::shared_ptr<spdlog::logger> log);

    // The ID of the service that has changed; empty if none has.
    using Changed = Result<std::string>;

    // `json` is the request's body. A service that is registered again keeps its separately
    // registered checks, unless `checks` is Replace.
    enum class Checks {
        Keep,
        Replace
    };
    Changed put_service(std::string_view json, Checks checks);
    Changed put_check(std::string_view json);
    Changed remove_service(const std::string& id);
    Changed remove_check(const std::string& id);
    // Confirms the latest change to these service files; call this once the cluster has had time to
    // show the change. If the agent has refused the change, as it does a machine's 257th service,
    // this restores the previous registration, and returns the reason.
    Status settle(const std::vector<std::string>& files, bool is_shown);

    // Applies a request that registers or deregisters on an external node: see consul_external.hpp.
    // Returns false if the request concerns none of this agent's files.
    using ChangeExternal = Result<RegisteredByFile> (*)(const Document& body,
                                                        const RegisteredByFile& known);
    Result<bool> change_external(std::string_view json, ChangeExternal change);
    // This agent's registrations for an external node.
    RegisteredByFile external(const std::string& node);

    // The Port, Tags and, if known, Status that queries should show. Null: the service is gone.
    Document expected(const std::string& id);

    [[nodiscard]] static std::string file_of(const std::string& id) {
        return Folder::service_file(id);
    }

    // Drains all instances of a service on this machine, or makes them ready again.
    Status maintain(const std::string& service, bool is_on, const std::string& reason);

    // A client reports the result of a TTL check. `status` is passing, warning or critical.
    Changed report(const std::string& check, const std::string& status, const std::string& output);
    // Why a TTL check fails. Empty if its last report passes, and hasn't expired.
    std::string problem_of(const std::string& check);

    // Starts the threads that expire TTLs, remove services that stay critical for too long, and
    // resolve addresses again. They end with the last owner of `registrations`.
    [[nodiscard]] static bool start_housekeeping(
        const std::shared_ptr<Registrations>& registrations);

    // Completes the answers of /v1/agent/services and /v1/agent/checks with what is registered, but
    // not known to the cluster yet.
    Document services(Document known);
    Document checks(Document known, const std::string& node);

  private:
    void load();
    [[nodiscard]] std::vector<std::string> problems_in(const std::string& file);
    bool tell_agent(const std::string& file);
    void tell_agent();
    void write_again(const RegisteredByFile& registrations);
    Changed put(const std::string& file, const Document& registration);
    Changed replace(const std::string& file, const Document& registration);
    Changed remove(const std::string& file);
    void remove_overdue();
    void renew_addresses();
    void save_reports();
    Document reports();
    [[nodiscard]] std::string file_of_check(const std::string& id) const;
    [[nodiscard]] std::map<std::string, Document> all();

    const std::shared_ptr<spdlog::logger> log_;
    std::mutex changing_;           // held while files change
    std::mutex changing_external_;  // held while nodes without an agent change; taken first
    std::atomic<bool> is_loaded_ = false;
    Folder folder_;
    Overdue overdue_;  // only for remove_overdue()
    // By file: the previous registration, which settle() restores after a refusal. Null: none.
    std::map<std::string, Document> replaced_;
    std::mutex telling_;  // guards the next field; locked before mutex_
    // What the agent was last sent, by file. Nothing: it didn't answer, so its state is unknown.
    std::map<std::string, std::optional<std::vector<std::string>>> told_;
    std::mutex mutex_;                               // guards the next two, never for long
    std::map<std::string, Document> registrations_;  // by file
    TtlReports reports_;
    const std::shared_ptr<CheckHelper> files_;  // shared with the agent's loop
    LoopbackClient questions_;
};

}  // namespace memberd::consul

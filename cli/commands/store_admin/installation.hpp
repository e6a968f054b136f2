// The store on this machine: its files, and its service of systemd. Needs root.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <sys/types.h>

#include "cli/commands/store_admin/discovery.hpp"
#include "cli/commands/store_admin/first_data.hpp"
#include "cli/commands/store_admin/settings.hpp"
#include "detector/base/result.hpp"

namespace memberd::store::installation {

// Fails if etcd is neither in /usr/bin or /usr/local/bin, nor can be installed with apt.
[[nodiscard]] Status check_etcd_available();
// Installs Debian's etcd if it is missing. Starts no etcd, and leaves a running one alone.
Status install_etcd();

bool has_data();
// The lease store of which this machine is an etcd member, with `host`, this machine's public
// address, as its only host. The id is empty if this machine is no etcd member.
DiscoveredStore own_store(const std::string& member, const std::string& host);

// How large etcd's file may be. Users may change it in the settings.
std::uint64_t quota();

// Whether etcd's settings name certificates.
bool has_tls();

// Makes the certificate, with the addresses that the machine has now, unless it has such a one.
// Returns whether it has written the file.
Result<bool> write_certificate(const std::string& host, const std::string& key_folder);
Status write_settings(const std::string& text);
// Registers the local etcd as a service instance, so that other members find the lease store.
Status write_service_file(const std::string& id, bool has_tls);

// Starts etcd with its existing data.
Status start();
// Restarts etcd with the current settings. Unlike start(), lets etcd begin without data.
Status restart();
Status stop();
// The same for the user memberd, who may signal etcd, but not command systemd.
Status terminate();
bool is_running();

// Stops etcd, and renames its data folder to `data.old`, replacing an earlier `data.old`.
Status set_data_aside();

// What roll_back() needs to undo all that comes after before().
struct Before {
    std::string settings;
    ino_t data = 0;  // its folder; 0: none
    bool was_running = false;
};

Before before();
Status roll_back(const Before& before);

inline constexpr const char* kNoBackup = "/dev/null";

// Replaces etcd's data by the file `backup`, as a new lease store with this id. An empty path
// restores from this machine's own data, and kNoBackup restores none. Every store begins here,
// above `revision_min` and the revisions of this machine's old data: see first_data.hpp.
// `confirm` runs once the old etcd has stopped, and may still prevent the replacement.
Result<FirstData> restore_data(const std::string& backup,
                               const StoreMachine& machine,
                               const std::string& id,
                               std::uint64_t revision_min,
                               const std::function<Status()>& confirm);

// 0 if this machine has no data, or damaged ones. Requires that etcd is stopped.
std::uint64_t own_revision();

// Whether etcd has just refused to start because its log is older than what it has acknowledged:
// the machine was restored from a backup.
bool has_lost_log();

// The latest line of etcd's log that says what is wrong.
std::string latest_error();

}  // namespace memberd::store::installation

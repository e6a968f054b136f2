// With hot standbys, or `active` above 1, several machines start a service's units at once, so no
// lease protects their disks.
//
// Invariant: memberd mounts a file system for such a service only while the lease store names this
// machine under the file system's UUID. A conditional write lets only one machine make that claim.
// A claim never expires, because a silent machine may still write. Its supervisor removes it when
// it exits with the disk unmounted.
//
// The supervisor makes the claims, and tells the watchdog's Runner by a file what may start.
// systemd also starts a hot standby by itself, as at boot. So a machine that was refused, or has
// given up its claims, leaves another file, at which the units' drop-ins bar every start.
//
// A holder applies a changed service file only after its term, so hot and cold machines may meet.
// Then a hot standby mounts nothing beside a cold holder, and LeftClaims holds back a cold standby.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "detector/base/time.hpp"
#include "membership/addons/failover/process/async_task.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/addons/failover/units/shared_disks.hpp"

namespace memberd::units {

struct Clearance {
    enum class Kind : std::uint8_t {
        Clear,
        Unread,  // The unit's source doesn't open yet, so its UUID is unknown.
        Undecided,
        Refused
    };
    Kind kind = Kind::Clear;
    std::string reason = {};  // of a refusal, without a full stop
};

// Whether `unit` may start. `permission` is that of UnitNames. Clear if there is no DiskClaims.
Clearance read_clearance(const std::string& permission, const std::string& unit);
// Removes what the DiskClaims of an earlier supervisor has said.
void forget_clearance(const std::string& permission);

// The file that bars the start of a hot standby's units. It outlasts a reboot.
std::string unclaimed_file(const std::string& permission);

using DiskOwners = std::map<std::string, std::string>;  // members, by UUID

// No call blocks, except the destructor.
class DiskClaims {
  public:
    DiskClaims(std::string permission,
               std::string member,
               std::shared_ptr<failover::StoreClient> store,
               const failover::StoreProperties& properties);
    ~DiskClaims();
    DiskClaims(const DiskClaims&) = delete;
    DiskClaims& operator=(const DiskClaims&) = delete;

    // Call this at least once a second, in any role, with the result of list_writable_disks().
    void work(Instant now, std::optional<std::vector<WritableDisk>> disks);

    // A hot standby calls this before work(), with the service's records. Null: they are unknown.
    void note_holders(const failover::Entries* entries);

    // Health::obstacle.
    [[nodiscard]] const std::string& obstacle() const { return obstacle_; }

    // Health::takeover_obstacle: another machine has claimed a disk that is mounted here already.
    [[nodiscard]] const std::string& conflict() const { return conflict_; }

  private:
    struct Probe {
        bool opens = false;
        std::optional<std::string> uuid = {};  // Empty: it has none. Nothing: blkid has failed.
    };

    using Probes = std::map<std::string, Probe>;  // by unit
    struct Store;

    static Probe probe(const std::string& source);
    void probe_disks(Instant now);
    void claim(Instant now);
    void decide();
    [[nodiscard]] Status bar_starts() const;

    std::string permission_;
    std::string member_;
    std::shared_ptr<Store> store_;  // shared with threads, which may outlive this object
    failover::StoreProperties properties_;
    std::optional<std::vector<WritableDisk>> disks_;
    failover::AsyncTask<Probes> probing_;
    Probes probes_;
    Instant probe_at_;
    failover::AsyncTask<std::optional<DiskOwners>> claiming_;
    DiskOwners owners_;
    Instant claim_at_;
    std::optional<std::string> cold_holder_ = "";  // Empty: none. Nothing: unknown.
    std::string obstacle_;
    std::string conflict_;
    std::string written_;
};

// The claims that are left after a change to `active = 1` with cold standbys. A hot holder releases
// its lease with the disk still mounted, so only the end of its claim confirms the unmount.
// No call blocks.
class LeftClaims {
  public:
    LeftClaims(std::string member,
               std::shared_ptr<failover::StoreClient> store,
               const failover::StoreProperties& properties);

    // Health::takeover_obstacle. Call this while waiting, with the service's records. Also gives up
    // this machine's own claims, once its disks are unmounted.
    std::string find_obstacle(Instant now,
                              const UnitState& unit_state,
                              const failover::Entries& entries);

  private:
    using Members = std::set<std::string>;

    std::string member_;
    std::shared_ptr<failover::StoreClient> store_;
    Duration interval_;
    failover::AsyncTask<std::optional<Members>> reading_;
    std::optional<Members> owners_;  // Once there are none, the store isn't asked again.
    Instant read_at_;
};

}  // namespace memberd::units

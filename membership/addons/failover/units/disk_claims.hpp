// With hot standbys, or `active` above 1, several machines start a service's units at once, so no
// lease protects their disks.
//
// Invariant: memberd mounts a file system for such a service only while the lease store names this
// machine under the file system's UUID. A conditional write lets only one machine make that claim.
// A claim never expires, because a silent machine may still write. Its supervisor removes it when
// it exits with the disk unmounted. Only a mount that the kernel can't write through needs none.
//
// The supervisor makes the claims, and tells the watchdog's Runner by a file what may start.
// systemd also starts a hot standby by itself, as at boot. So the units' drop-ins bar every start
// until the supervisor has made cleared_file(). unclaimed_file() then still bars a single disk.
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
#include <utility>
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
// A disk of `unit` whose source doesn't open, and that the start of `name` would mount.
const Unit* find_unread(const UnitState& state,
                        const std::string& permission,
                        const std::string& name);
// The units that may bring the source of a disk, without fsck and mkfs, which would write to it.
std::vector<std::string> providers_of(const Unit& disk);
// Removes what the DiskClaims of an earlier supervisor has said.
void forget_clearance(const std::string& permission);

// A hot standby's units start only while this file exists. It doesn't outlast a reboot, because
// another machine may have taken the disk meanwhile.
std::string cleared_file(const std::string& permission);
// While this file exists, neither that disk starts nor a unit that pulls it in. The other units
// do, because they may bring its source.
std::string unclaimed_file(const std::string& permission, const std::string& disk);

using DiskOwners = std::map<std::string, std::string>;  // members, by UUID

// The name in the store of a service's claims. Their writes never disturb the holder's.
inline std::string name_of_claims(const std::string& lease_name) {
    return lease_name + ":disks";
}

// The members that hold a lease, or are stuck with one, by their names in the store.
std::set<std::string> find_holders(const failover::Entries& entries);

// Removes the claims of a member that an operator has declared lost. False: it has none, or the
// store doesn't answer. Blocks.
bool remove_claims(failover::StoreClient& store, const std::string& member);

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
        bool is_unwritable = false;            // so its UUID isn't read
    };

    using Probes = std::map<std::string, Probe>;  // by unit
    struct Store;

    static Probe probe(const WritableDisk& disk);
    void probe_disks(Instant now);
    void claim(Instant now);
    void decide();
    [[nodiscard]] Status tell_systemd(const std::set<std::string>& unclaimed,
                                      bool is_refused) const;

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
    std::pair<std::string, std::set<std::string>> written_;  // the clearance, and unclaimed disks
};

// Holds back a cold standby while a machine other than the holder has a claim: that machine has
// hot standbys in its file, and mounts its disk whenever no cold holder runs. No call blocks.
class LeftClaims {
  public:
    LeftClaims(std::string member,
               std::shared_ptr<failover::StoreClient> store,
               const failover::StoreProperties& properties);

    // Health::obstacle. Call this while waiting, with the service's records. Also gives up this
    // machine's own claims, once its disks are unmounted.
    std::string find_obstacle(Instant now,
                              const UnitState& unit_state,
                              const failover::Entries& entries);

  private:
    struct Answer {
        Instant asked_at;
        std::set<std::string> others = {};  // the members that have a claim
    };

    void read(Instant now, bool may_give_up);

    std::string member_;
    std::shared_ptr<failover::StoreClient> store_;
    failover::StoreProperties properties_;
    failover::AsyncTask<std::optional<Answer>> reading_;
    std::optional<Answer> answer_;
    Instant asked_at_;
    std::optional<std::uint64_t> vacancy_;  // the revision of the vacant lease's record
    Instant vacant_since_;
};

}  // namespace memberd::units

// A member announces its declaration, and the faults that it has found on its own machine, so that
// every agent can compute the cluster's status. Both travel as JSON in tags, which the gossip
// protocol passes on unread (PROTOCOL.md, "Status tags"). Pure functions.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "membership/document.hpp"
#include "membership/member/core/overrides.hpp"
#include "membership/member/core/shared_map.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd {

using MemberTags = std::map<std::string, std::string>;

// A member splits a document over several tags, each named by such a prefix and a number from 1.
inline constexpr std::string_view kDeclaresTag = "memberd-declares-";
inline constexpr std::string_view kRelaysTag = "memberd-relays-";
inline constexpr std::string_view kFindingsTag = "memberd-findings-";

// What the service files of one member say should run there.
struct Declaration {
    // Orders the declarations of one member, and rises with each change: milliseconds since 1970,
    // or one more than the version before.
    std::uint64_t version = 0;
    std::vector<std::string> services = {};  // sorted; one entry for each file without `active`
    std::vector<std::string> failover = {};  // the same for files with `active`
    std::string store = {};                  // the id of the lease store of which it runs a member
    bool is_in_maintenance = false;          // so the member may be absent
    std::uint32_t maintenance_ends = 0;      // Unix time in seconds; 0: when the operator ends it
    bool is_ephemeral = false;               // see status/ephemeral_members.hpp

    bool operator==(const Declaration&) const = default;

    [[nodiscard]] bool is_empty() const {
        return services.empty() && failover.empty() && store.empty();
    }

    // Each agent checks the expiry itself: an absent member can't announce its maintenance's end.
    [[nodiscard]] bool may_be_absent(WallTime now) const {
        return is_in_maintenance && (maintenance_ends == 0 || unix_seconds(now) < maintenance_ends);
    }
};

// By member. An empty declaration is a tombstone: it replaces older ones that other agents keep.
using Declarations = SharedMap<Declaration>;

Document to_document(const Declaration& declaration);
// Ignores malformed fields.
Declaration declaration_in(const Document& document);

inline constexpr std::size_t kFindingTextBytesMax = 200;

// A fact that only one member can observe. status/differences.cpp makes faults of them.
struct MemberFinding {
    std::string kind;          // one of those below
    std::string subject = {};  // a path or a service
    std::string detail = {};

    auto operator<=>(const MemberFinding&) const = default;
};

namespace finding {

// The subject is a service file.
inline constexpr const char* kWrongFile = "wrong";        // or unreadable
inline constexpr const char* kIgnoredFile = "ignored";    // for its ending
inline constexpr const char* kFlawedFile = "flawed";      // applies, but `detail` has no effect
inline constexpr const char* kChangedFile = "changed";    // since the latest reload
inline constexpr const char* kDeferredFile = "deferred";  // changed while its lease is held here
// The subject is a service.
inline constexpr const char* kMissing = "missing";           // is declared here, and doesn't run
inline constexpr const char* kNoCandidate = "no-candidate";  // neither holds its lease nor waits
inline constexpr const char* kHolder = "holder";  // `detail` is unreachable, but renews the lease
inline constexpr const char* kUndemoted = "undemoted";    // `detail`: the error of its demotion
inline constexpr const char* kUnpromoted = "unpromoted";  // `detail`: the error of its promotion
inline constexpr const char* kUnchecked = "unchecked";    // `detail`: why its driver can't tell
// The subject is a job of `lock --once`.
inline constexpr const char* kOverdue = "overdue";       // It still runs here, and is due again.
inline constexpr const char* kFailedJob = "failed-job";  // `detail`: where, when and why
// The subject is a service or a lock.
inline constexpr const char* kFormerStore = "former-store";  // isn't in this agent's store here
inline constexpr const char* kTwoStores = "two-stores";      // `detail` holds it in another store
// The subject is a lease that an application holds.
inline constexpr const char* kFrozenHolder = "frozen-holder";  // `detail`: its process id
// The subject is a member that answers, but to which new connections fail.
inline constexpr const char* kNoConnection = "no-connection";  // `detail`: the error
// The subject is a virtual IP.
inline constexpr const char* kSharedVip = "shared-vip";        // `detail` names its two services
inline constexpr const char* kDuplicateVip = "duplicate-vip";  // `detail`: the other's MAC address
// The subject is a path.
inline constexpr const char* kFullDisk = "full-disk";  // only while a stop hangs
inline constexpr const char* kDataDir = "data-dir";    // can't be written
// The subject is a file that the agent has saved; see SavedFileProblem.
inline constexpr const char* kForeignSave = "foreign-save";        // `detail`: the agent's user
inline constexpr const char* kUnreadableSave = "unreadable-save";  // `detail`: the error
inline constexpr const char* kDamagedSave = "damaged-save";
// No subject.
inline constexpr const char* kConfig = "config";        // a change of memberd.toml isn't applied
inline constexpr const char* kServer = "server";        // for HTTP, DNS or Consul's API doesn't run
inline constexpr const char* kStalled = "stalled";      // the process that runs the health checks
inline constexpr const char* kRemoved = "removed";      // declared dead repeatedly, so owns no keys
inline constexpr const char* kPermanent = "permanent";  // `detail`: why it can't be ephemeral
inline constexpr const char* kOtherStore = "other-store";  // `detail`: a member with the usual one
inline constexpr const char* kCrowded = "crowded";         // the status doesn't fit into its tags

}  // namespace finding

// The kinds of StatusTags::obstacles. The subject is a service.
namespace obstacle_kind {

inline constexpr const char* kBlocked = "blocked";  // `detail`: why this member couldn't take over
inline constexpr const char* kEnded = "ended";      // the same, if its supervisor is gone
inline constexpr const char* kRefusedWrite = "refused-write";  // `detail`: the lease store's error
inline constexpr const char* kSilentSystemd = "silent-systemd";  // of a holder or a hot standby
inline constexpr const char* kSlowWrites = "slow-writes";        // to the lease store
inline constexpr const char* kSurplus = "surplus-holders";       // `detail`: the number of places

}  // namespace obstacle_kind

Document to_document(const MemberFinding& finding);
// Reads an array of those documents. Cuts texts that are too long, and leaves out other entries.
std::vector<MemberFinding> findings_in(const Document& list);
std::vector<MemberFinding> findings_in_tags(const MemberTags& tags);

// JSON in pure ASCII, so that splitting it over tags can't break a UTF-8 character.
std::string compact_text(const Document& document);
void add_pieces(std::string_view prefix, const Document& document, TagList& tags);
bool has_tag_prefix(const MemberTags& tags, std::string_view prefix);
// Null if there are no such tags, or if they aren't JSON.
Document document_in_pieces(std::string_view prefix, const MemberTags& tags);
// Whether the tags have a declaration of this version. Cheaper than reading it.
bool has_declaration(const MemberTags& tags, std::uint64_t version);

}  // namespace memberd

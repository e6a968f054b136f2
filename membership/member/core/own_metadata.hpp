// The metadata that this member announces: its tags, weight, zone, encryption keys and address.
//
// It comes from the configuration and the operator's overrides. A member that flaps, is poorly
// reached or is in a crash loop announces weight 0, if owner_floor.hpp allows that. The address may
// change at any time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <sys/types.h>
#include <vector>

#include "gossip/engine.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/reachability.hpp"
#include "membership/os/packet_loss.hpp"

namespace memberd {

// The prefix of the status tags, in which the agent announces its own findings.
inline constexpr std::string_view kStatusTagPrefix = "memberd-";

// The attributes that follow from the configuration and the overrides.
Attributes wanted_attributes(const AgentConfig& config, const SavedState& saved);

// The first metadata of a member that listens on `bound`.
Metadata first_metadata(const AgentConfig& config,
                        const Attributes& attributes,
                        std::uint64_t instance,
                        const Endpoint& bound);

class OwnMetadata {
  public:
    // `attributes` are those that the engine has. `core` must outlive this object.
    OwnMetadata(AgentCore& core, Attributes attributes);

    // Announces the configuration and the overrides. Returns false and changes nothing if the
    // metadata would be too large.
    bool renew();

    // Announces which of the cluster's keys this member has, whether it can save a new one, and its
    // part in rotations. Does nothing if none of that has changed.
    void set_keys(std::uint32_t in_use,
                  std::vector<std::uint32_t> accepted,
                  bool takes_keys,
                  std::optional<KeyringReport> report = {});
    // Sets the problem with the encryption keys, as words that follow the member's name; or none.
    void set_key_trouble(std::string trouble);
    // Announces that all programs of join() are stopped, and names one; 0: not all are. Returns
    // true if that is news.
    bool set_stopped_program(pid_t pid);
    // Gives up the keys on the members' ring for that reason, or takes them back.
    void follow_stopped_program();
    // Replaces memberd's own tags whose names begin with `prefix`. They win over the operator's.
    // Returns false and changes nothing if the metadata would be too large.
    bool set_own_tags(std::string_view prefix, TagList tags);
    // Announces whether the tags lack faults or declarations without saying so. That needs no tag,
    // so peers never take a member whose tags are full for a healthy one.
    void set_status_omitted(bool is_omitted);
    // True if set_own_tags() would change nothing.
    [[nodiscard]] bool has_own_tags(std::string_view prefix, const TagList& tags) const;
    // Like set_own_tags(), for the tags about broken links, which no other call replaces.
    bool set_link_tags(TagList tags);
    // The requests tags_set, tags_unset and tags_reset.
    void serve_tags(const Requester& requester, const local::Request& request);

    // Call this once a second. `requests_received` counts the requests from other members so far.
    void advance(std::uint64_t requests_received);
    // Call this when the cluster has declared this member dead repeatedly. The member rejoins, but
    // gives up its keys for the notice's `wait`, so that another failure of its link moves none.
    void return_without_keys(const Notice& held_back);

    // When this member will rejoin, if it is waiting to.
    [[nodiscard]] std::optional<Instant> returns_at() const { return returns_at_; }

    // Announces a new address. Returns false if it is the current one.
    bool move_to(const Endpoint& address);

    [[nodiscard]] const Attributes& attributes() const { return attributes_; }

    [[nodiscard]] Document tags() const;
    // Adds to the answer of the op `info` where the tags come from.
    void add_to(Document& info) const;

    // Why other members can't reach this one. Empty if they can.
    [[nodiscard]] const std::string& problem() const { return reachability_.problem(); }

  private:
    bool announce(Attributes attributes);
    bool announce_before_status_tags(const Attributes& attributes);
    void note_settled();
    void follow_removal();
    [[nodiscard]] Rings wanted_withheld() const;
    void withhold(Rings rings);
    void watch_loss(std::uint64_t requests_received);
    void compare_clock();
    // "has a clock 5 s behind the others"; empty if it is right.
    [[nodiscard]] std::string clock_trouble() const;

    AgentCore& core_;
    Attributes attributes_;
    TagList own_tags_;
    TagList link_tags_;
    std::optional<Instant> returns_at_;
    // The rings on which flap damping still withholds the keys. A ring whose keys the member has
    // taken back isn't added again, or members that decide at the same time would never settle.
    Rings damped_;
    Reachability reachability_;
    PacketLoss loss_;
    Instant next_loss_check_;
    std::uint64_t received_at_last_check_ = 0;
    Duration clock_behind_{};  // as last announced
    std::string key_trouble_;
    pid_t stopped_pid_ = 0;
    bool is_keyless_while_stopped_ = false;
    bool is_status_omitted_ = false;
};

}  // namespace memberd

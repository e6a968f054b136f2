// What this member says about itself to all others: its tags, weight, zone, keys and address.
//
// They come from the configuration and from what people have set by command. A member that crashes
// again and again owns no keys for a while. And the machine may get another address at any time.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "gossip/engine.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/member/core/core.hpp"
#include "membership/member/core/reachability.hpp"
#include "membership/os/packet_loss.hpp"

namespace memberd {

// So begin the keys of tags that tell what this agent has found out. Neither the configuration nor
// a command has set them.
inline constexpr std::string_view kFactTag = "memberd-";

// What the configuration and the commands together say about this member.
Attributes wanted_attributes(const AgentConfig& config, const SavedState& saved);

// What a member that listens on `bound` says about itself at first.
Profile first_profile(const AgentConfig& config,
                      const Attributes& attributes,
                      std::uint64_t instance,
                      const Endpoint& bound);

class OwnProfile {
  public:
    // `attributes` are those that the engine has. `core` must outlive this object.
    OwnProfile(AgentCore& core, Attributes attributes);

    // Takes over the configuration and the commands. Returns false and changes nothing if that is
    // more than a member may say.
    bool renew();

    // Announces which of the cluster's keys this member has, whether it can save a new one, and its
    // part in rotations. Does nothing if none of that has changed.
    void set_keys(std::uint32_t in_use,
                  std::vector<std::uint32_t> accepted,
                  bool takes_keys,
                  std::optional<KeyringReport> report = {});
    // What is wrong with its keys, after the name. Empty if nothing is.
    void set_key_trouble(std::string trouble);
    // Tags that memberd sets by itself, in place of those whose keys begin with `prefix`. They win
    // over all others. Returns false and changes nothing if that is more than a member may say.
    bool set_own_tags(std::string_view prefix, TagList tags);
    // Whether set_own_tags() would change nothing.
    [[nodiscard]] bool has_own_tags(std::string_view prefix, const TagList& tags) const;
    // The same for the tags about broken links, which no other call replaces.
    bool set_link_tags(TagList tags);
    // The requests tags_set, tags_unset and tags_reset.
    void serve_tags(const Requester& requester, const local::Request& request);

    // Call this once a second. `requests_received` counts the messages by which others have reached
    // this member.
    void advance(std::uint64_t requests_received);
    // The others have removed this member repeatedly. It returns at once, but owns no keys for
    // `pause`. So its link may fail again without moving any.
    void return_without_keys(Duration pause);

    // When it does, if it waits for that.
    [[nodiscard]] std::optional<Instant> returns_at() const { return returns_at_; }

    // Tells the others another address. Returns false if it is the present one.
    bool move_to(const Endpoint& address);

    [[nodiscard]] const Attributes& attributes() const { return attributes_; }

    [[nodiscard]] Document tags() const;
    // Adds to the answer of the op `info` where the tags come from.
    void add_to(Document& info) const;

    // Why others can't reach this member, if they can't.
    [[nodiscard]] const std::string& problem() const { return reachability_.problem(); }

  private:
    bool announce(Attributes attributes);
    bool announce_before_facts(const Attributes& attributes);
    void note_settled();
    void follow_removal();
    void watch_loss(std::uint64_t requests_received);
    void compare_clock();
    // "has a clock 5 s behind the others"; empty if it is right.
    [[nodiscard]] std::string clock_trouble() const;

    AgentCore& core_;
    Attributes attributes_;
    TagList own_tags_;
    TagList link_tags_;
    std::optional<Instant> returns_at_;
    Reachability reachability_;
    PacketLoss loss_;
    Instant next_look_at_loss_;
    std::uint64_t received_at_last_look_ = 0;
    Duration clock_behind_{};  // as the others were told
    std::string key_trouble_;
};

}  // namespace memberd

#include "membership/addons/keys/invitations.hpp"

#include <algorithm>
#include <cctype>
#include <utility>

#include <fmt/format.h>

#include "membership/member/core/arguments.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// An ended invitation is remembered for this long, so that the machine that used it can retry, and
// any other machine learns why it is refused.
constexpr Duration kRememberedFor = 1h;
constexpr std::size_t kGuestNameBytesMax = 64;

std::string time_text(const WallTime& time) {
    return rfc3339(time).substr(0, 16).replace(10, 1, " ") + " UTC";
}

// Sanitises the name that an invited machine has chosen, because all members display that name.
std::string harmless(std::string name) {
    std::erase_if(name, [](unsigned char c) { return std::isgraph(c) == 0; });
    name.resize(std::min(name.size(), kGuestNameBytesMax));
    return name.empty() ? "a machine" : name;
}

std::string host_of(const Endpoint& address) {
    const std::string text = to_string(address);
    return text.substr(0, text.rfind(':'));
}

local::Reply refusal(const std::string& sentence) {
    return {0, local::ReplyStatus::Error, local::error_payload("refused", sentence)};
}

}  // namespace

Invitations::Invitations(AgentCore& core, OwnMetadata& metadata, Admit admit)
    : core_(core),
      metadata_(metadata),
      admit_(std::move(admit)),
      accepted_keys_(metadata.attributes().accepted_keys) {}

Invitations::Invitation* Invitations::find(std::uint32_t id) {
    const auto found =
        std::ranges::find_if(invitations_, [id](const Invitation& each) { return each.id == id; });
    return found == invitations_.end() ? nullptr : &*found;
}

void Invitations::serve(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string key_text = arguments.text("key");
    const std::string user = arguments.text("user");
    const auto folder = arguments.text_map("folder");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    const auto key = parse_public_key(key_text);
    if (!key) {
        core_.replies.refuse(requester, "bad_request", "this is no public key");
    } else if (accepted_keys_.empty()) {
        core_.replies.refuse(
            requester, "refused",
            "this cluster uses no encryption keys, so a new machine needs no invitation");
    } else if ((invitations_.size() >= kCountMax && !forget_oldest()) ||
               find(key_id(*key)) != nullptr) {
        core_.replies.refuse(
            requester, "limit",
            fmt::format("{} invitations are open already; another member may invite too",
                        invitations_.size()));
    } else {
        invitations_.push_back({*key, key_id(*key),
                                (user.empty() ? "" : user + " on ") + core_.config.name, folder, "",
                                "", core_.now + kValidFor});
        if (!announce()) {
            invitations_.pop_back();
            announce();
            core_.replies.refuse(requester, "limit",
                                 "this member has too many tags; another one may invite");
            return;
        }
        core_.log->info("{} invites a machine: invitation {}", invitations_.back().by,
                        key_id_text(invitations_.back().id));
        core_.replies.reply(requester, Document{{"id", key_id_text(key_id(*key))}});
    }
}

void Invitations::serve_end(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string id = arguments.text("id");
    const std::string user = arguments.text("user");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    Invitation* const found = find(parse_key_id(id).value_or(0));
    if (found == nullptr) {
        core_.replies.refuse(
            requester, "refused",
            fmt::format("{} has no invitation {}", core_.config.name, shortened(id)));
    } else if (!found->end.empty()) {
        core_.replies.refuse(requester, "refused", "it is over: " + found->end);
    } else {
        finish(*found, (user.empty() ? "somebody" : user) + " has cancelled it");
        announce();
        core_.replies.reply(requester, Document{{"id", id}});
    }
}

void Invitations::finish(Invitation& invitation, std::string how) {
    core_.log->info("invitation {}: {}", key_id_text(invitation.id), how);
    invitation.end = std::move(how) + " at " + time_text(core_.wall);
    invitation.over_at = core_.now + kRememberedFor;
}

// The live member on another machine that already has the name that an invited machine wants.
const MemberInfo* Invitations::find_namesake(const std::string& name, const Endpoint& guest) const {
    const MemberInfo* const member = core_.recorder.view().find(name);
    const bool is_taken = member != nullptr && member->state == MemberState::Alive &&
                          !member->address.starts_with(host_of(guest) + ':');
    return is_taken ? member : nullptr;
}

local::Reply Invitations::answer(const GuestMessage& message) {
    tick();  // Expire invitations first: the agent may have been paused beyond their end.
    std::uint64_t request_id = 0;
    const auto request = local::decode_request(message.bytes, request_id);
    Invitation* const invitation = find(message.key_id);
    if (!request || request->op != "accept" || invitation == nullptr) {
        return refusal("this agent doesn't understand the machine that was invited: is it newer?");
    }
    Arguments arguments(request->arguments);
    const std::string name = arguments.text("name");
    const std::string attempt = arguments.text("attempt");
    if (!arguments.is_ok() || attempt.empty()) {
        return refusal(arguments.error());
    }
    const bool is_first = invitation->end.empty();
    if (is_first) {
        if (const MemberInfo* const member = find_namesake(name, message.from)) {
            return refusal(
                fmt::format("the member at {} has the name {} already: add --name and another one",
                            member->address, harmless(name)));
        }
        invitation->attempt = attempt;
        finish(*invitation,
               fmt::format("{} has used it, from {}", harmless(name), host_of(message.from)));
    }
    if (invitation->attempt != attempt || invitation->keys.is_null()) {
        return refusal(
            fmt::format("this invitation is over: {}. Make another one with: memberctl invite",
                        invitation->end));
    }
    local::Reply reply{0, local::ReplyStatus::Ok, Document{{"folder", invitation->keys}}};
    if (is_first) {
        announce();  // Comes last, because it may erase `invitation`.
    }
    return reply;
}

void Invitations::tick() {
    const std::vector<std::uint32_t>& accepted = metadata_.attributes().accepted_keys;
    const bool has_new_keys = accepted != accepted_keys_;
    accepted_keys_ = accepted;
    bool has_changed = false;
    for (Invitation& invitation : invitations_) {
        const bool is_open = invitation.end.empty();
        if (is_open && (has_new_keys || core_.now >= invitation.over_at)) {
            finish(invitation,
                   has_new_keys ? "the cluster's keys have changed" : "nobody has used it");
            has_changed = true;
        }
        if (has_new_keys) {
            invitation.keys = nullptr;
        }
    }
    has_changed = std::erase_if(invitations_,
                                [this](const Invitation& each) {
                                    return !each.end.empty() && core_.now >= each.over_at;
                                }) > 0 ||
                  has_changed;
    if (has_changed) {
        announce();
    }
}

bool Invitations::forget_oldest() {
    const auto oldest =
        std::ranges::min_element(invitations_, [](const Invitation& a, const Invitation& b) {
            return std::pair(a.end.empty(), a.over_at) < std::pair(b.end.empty(), b.over_at);
        });
    if (oldest == invitations_.end() || oldest->end.empty()) {
        return false;
    }
    invitations_.erase(oldest);
    return true;
}

bool Invitations::announce() {
    while (!try_to_announce()) {
        if (!forget_oldest()) {
            return false;
        }
    }
    return true;
}

bool Invitations::try_to_announce() {
    TagList tags;
    std::vector<PublicKey> guests;
    for (const Invitation& each : invitations_) {
        tags.emplace_back(
            kInvitationTag + key_id_text(each.id),
            each.end.empty()
                ? fmt::format("open until {}; by {}",
                              time_text(wall_time_of(each.over_at, core_.moment())), each.by)
                : each.end);
        guests.push_back(each.key);
    }
    admit_(std::move(guests));
    return metadata_.set_own_tags(kInvitationTag, std::move(tags));
}

}  // namespace memberd

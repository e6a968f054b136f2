// The part of Joining that keeps a newcomer out until a member has connected to it. Otherwise one
// behind NAT would get keys and requests until it is declared dead. Rules: PROTOCOL.md, "Joining".
#include <algorithm>
#include <string>
#include <vector>

#include "gossip/joining.hpp"

namespace memberd {
namespace {

// A seed calls back at most this many newcomers in kCallbackKept. It admits further ones unchecked,
// so that hundreds can start at once.
constexpr std::size_t kCallbacksMax = 64;
constexpr Duration kCallbackKept = std::chrono::seconds(5);
// If a callback takes longer, only the seed's link may be broken, so it asks helpers to try too.
constexpr Duration kCallbackSlow = std::chrono::milliseconds(500);
constexpr std::size_t kCallbackHelpers = 3;
// The operator is told if a callback takes longer.
constexpr Duration kCallbackLate = std::chrono::milliseconds(2500);

}  // namespace

// The seed keeps no state that the join depends on: the newcomer joins again when the callback has
// arrived, and then asks for none.
bool Joining::calls_back(const Update& newcomer, ReplyToken token) {
    const auto profile = decode_profile(newcomer.profile);
    const Row holder = core_.table.find(newcomer.name);
    if (!profile || (holder != kNoRow && core_.table.is_live(holder) &&
                     core_.endpoint_of(holder) == profile->endpoint)) {
        return false;  // A restart: the address has worked until now.
    }
    std::erase_if(callbacks_,
                  [this](const Callback& old) { return old.at + kCallbackKept < core_.now; });
    const auto known = std::find_if(callbacks_.begin(), callbacks_.end(), [&](const Callback& one) {
        return one.instance == newcomer.claim.instance;
    });
    const bool is_first = known == callbacks_.end();
    if (is_first && callbacks_.size() >= kCallbacksMax) {
        return false;
    }
    const Duration waited = is_first ? Duration::zero() : core_.now - known->at;
    const std::string reason = std::string(core_.name_of(core_.self)) + " can't connect to " +
                               to_string(profile->endpoint) +
                               ": let that port in through the firewall, or behind NAT, forward it "
                               "and set advertise";
    if (is_first) {
        callbacks_.push_back({newcomer.claim.instance, core_.now});
    } else if (waited >= kCallbackLate) {
        core_.notice(NoticeKind::StrangerRefused, static_cast<std::uint8_t>(RefuseCode::Unreached),
                     {}, 0, profile->name + " asked to join, but " + reason);
    }
    refuse(RefuseCode::Unreached, 0, reason, token);
    // A connection from before the newcomer's start may be stuck.
    send_callback(profile->endpoint, is_first);
    if (waited >= kCallbackSlow) {
        ask_helpers_to_call_back(newcomer);
    }
    return true;
}

// Released versions ignore a join whose update is not about its sender.
void Joining::ask_helpers_to_call_back(const Update& newcomer) {
    std::vector<Row> helpers;
    core_.pick_live(kCallbackHelpers, {}, helpers);
    for (const Row helper : helpers) {
        Encoder encoder = core_.begin();
        encoder.message(core_.envelope(),
                        Join{core_.config.cluster, {}, kEdition, kCallbackForSeed}, 1);
        encoder.update(newcomer);
        core_.request(core_.endpoint_of(helper));
    }
}

void Joining::call_back_for(Row seed, const Update& newcomer) {
    const auto profile = decode_profile(newcomer.profile);
    if (profile && seed != kNoRow && core_.table.is_live(seed)) {
        send_callback(profile->endpoint, false);
    }
}

void Joining::send_callback(const Endpoint& newcomer, bool is_fresh) {
    core_.begin().message(core_.envelope(), Gossip{}, 0);
    core_.request(newcomer, is_fresh);
}

bool Joining::awaits_callback() {
    const bool is_first = awaits_callback_since_ == kNever;
    awaits_callback_since_ = std::min(awaits_callback_since_, core_.now);
    if (core_.request_count > 0 && is_first) {  // The callback was quicker than the refusal.
        next_seed_ = last_seed_;
        ask_seeds();
    }
    return core_.request_count > 0 || core_.now < awaits_callback_since_ + kCallbackLate;
}

void Joining::on_request() {
    if (core_.request_count == 1 && awaits_callback_since_ != kNever && !core_.is_leaving) {
        next_seed_ = last_seed_;
        ask_seeds();
    }
}

}  // namespace memberd

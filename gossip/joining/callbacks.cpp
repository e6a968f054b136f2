#include "gossip/joining/callbacks.hpp"

#include <algorithm>
#include <string>

namespace memberd {
namespace {

// Before a seed admits a newcomer, it connects back to prove the newcomer reachable. It checks only
// the first kCallbacksMax newcomers within kCallbackKept, and admits further ones unchecked, so
// that hundreds can start at once.
constexpr std::size_t kCallbacksMax = 64;
constexpr Duration kCallbackKept = std::chrono::seconds(5);
// If a seed hasn't managed to connect back to a newcomer within this time, it asks other members to
// try too, because the seed's own link to the newcomer may be the only broken one.
constexpr Duration kCallbackSlow = std::chrono::milliseconds(500);
constexpr std::size_t kCallbackHelpers = 3;

}  // namespace

// A seed refuses a newcomer's join and connects back, to prove the newcomer reachable. The seed
// needn't track the outcome: once reached, the newcomer joins again without asking for this test.
bool Callbacks::defer_join(const Update& newcomer, ReplyToken token) {
    const auto metadata = decode_metadata(newcomer.metadata);
    const Row holder = core_.table.find(newcomer.name);
    if (!metadata || (holder != kNoRow && core_.table.is_live(holder) &&
                      core_.endpoint_of(holder) == metadata->endpoint)) {
        return false;  // The newcomer has restarted at an address that has worked until now.
    }
    std::erase_if(callbacks_,
                  [this](const Callback& old) { return old.at + kCallbackKept < core_.now; });
    const auto known = std::ranges::find_if(
        callbacks_, [&](const Callback& one) { return one.instance == newcomer.claim.instance; });
    const bool is_first = known == callbacks_.end();
    if (is_first && callbacks_.size() >= kCallbacksMax) {
        return false;
    }
    const Duration waited = is_first ? Duration::zero() : core_.now - known->at;
    const std::string reason = std::string(core_.name_of(core_.self)) + " can't connect to " +
                               to_string(metadata->endpoint) +
                               ": let that port in through the firewall, or behind NAT, forward it "
                               "and set advertise";
    if (is_first) {
        callbacks_.push_back({newcomer.claim.instance, core_.now});
    } else if (waited >= kCallbackLate) {
        core_.outbox.notice({.kind = NoticeKind::StrangerRefused,
                             .text = metadata->name + " asked to join, but " + reason,
                             .refusal = RefuseCode::Unreached});
    }
    core_.outbox.refuse(RefuseCode::Unreached, 0, reason, token);
    // The seed's first test of a newcomer's address uses a new connection, because one from before
    // the newcomer's start may be stuck.
    core_.outbox.request(metadata->endpoint, Gossip{}, is_first);
    if (waited >= kCallbackSlow) {
        ask_helpers_to_call_back(newcomer);
    }
    return true;
}

// The seed asks random members to connect to a newcomer, by sending them a join with the newcomer's
// record.
void Callbacks::ask_helpers_to_call_back(const Update& newcomer) {
    std::vector<Row> helpers;
    core_.pick_live(kCallbackHelpers, {}, helpers);
    const Join join{core_.config.cluster, {}, kEdition, kCallbackForSeed};
    for (const Row helper : helpers) {
        core_.outbox.request_with(core_.endpoint_of(helper), join, newcomer);
    }
}

void Callbacks::help_seed(Row seed, const Update& newcomer) {
    const auto metadata = decode_metadata(newcomer.metadata);
    if (metadata && seed != kNoRow && core_.table.is_live(seed)) {
        core_.outbox.request(metadata->endpoint, Gossip{}, false);
    }
}

}  // namespace memberd

#include "gossip/joining/old_agents.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace memberd {
namespace {

constexpr std::size_t kOldAgentsMax = 1024;
constexpr std::size_t kJoinsWaitingMax = 64;
// A peer of unknown version is pinged in both the current and the pre-0.1.0 format. It is refused
// as too old only after it answers just the old format this often, since one ack may get lost.
constexpr int kOldAnswers = 2;
// A member pings a joining peer of unknown version, to keep agents from before 0.1.0 out. After
// this many attempts without any answer it admits the peer, since nothing shows that it is old.
constexpr int kAskedMax = 3;
constexpr Duration kWaitsFor = std::chrono::seconds(10);

// The address of the sender, if the message has its metadata.
std::optional<Endpoint> address_of_sender(const Message& message) {
    Update update;
    for (ListCursor<Update> cursor(message.updates); cursor.next(update);) {
        if (update.claim.instance == message.envelope.instance && !update.metadata.empty()) {
            const auto metadata = decode_metadata(update.metadata);
            return metadata ? std::optional(metadata->endpoint) : std::nullopt;
        }
    }
    return std::nullopt;
}

}  // namespace

bool OldAgents::is_old(std::uint64_t instance) const {
    return std::find(known_.begin(), known_.end(), instance) != known_.end();
}

std::vector<OldAgents::Waiting>::iterator OldAgents::find(const Envelope& sender) {
    std::erase_if(waiting_, [this](const Waiting& waiting) { return waiting.until < core_.now; });
    return std::find_if(waiting_.begin(), waiting_.end(),
                        [&](const Waiting& waiting) { return waiting.sender == sender.instance; });
}

bool OldAgents::intercept(const Message& message, ReplyToken token, Bytes bytes) {
    const auto* ping = std::get_if<Ping>(&message.body);
    const auto* join = std::get_if<Join>(&message.body);
    const auto* welcome = std::get_if<Welcome>(&message.body);
    if (is_old(message.envelope.instance) || (ping != nullptr && ping->is_old)) {
        if (ping != nullptr || join != nullptr) {
            refuse(message.envelope, token);
        }
        return true;
    }
    if ((join != nullptr && join->edition == 0) || (welcome != nullptr && welcome->edition == 0)) {
        return defer(message, token, bytes);
    }
    return !std::holds_alternative<Ack>(message.body) && find(message.envelope) != waiting_.end();
}

// Defers a join or welcome to check its sender's version. Returns false if the caller must handle
// it unchecked: the sender is a live member, names no address, or has ignored kAskedMax checks.
bool OldAgents::defer(const Message& message, ReplyToken token, Bytes bytes) {
    const Row row = core_.table.find(message.envelope.name);
    const bool is_member = row != kNoRow && core_.table.is_live(row) &&
                           core_.table.metadata(row).instance == message.envelope.instance;
    const auto endpoint = address_of_sender(message);
    if (is_member || !endpoint) {
        return false;
    }
    auto waiting = find(message.envelope);
    if (waiting == waiting_.end()) {
        if (waiting_.size() >= kJoinsWaitingMax) {
            return true;  // The message is dropped; the newcomer will repeat its join.
        }
        waiting = waiting_.emplace(waiting_.end());
        waiting->sender = message.envelope.instance;
    }
    if (waiting->asked >= kAskedMax && waiting->old_answers == 0) {
        waiting_.erase(waiting);
        return false;
    }
    waiting->token = token;
    waiting->bytes.assign(bytes.begin(), bytes.end());
    waiting->endpoint = *endpoint;
    send_version_pings(*waiting);
    return true;
}

void OldAgents::send_version_pings(Waiting& waiting) {
    ++waiting.asked;
    waiting.until = core_.now + kWaitsFor;
    for (const bool in_old_form : {false, true}) {
        const std::uint32_t sequence =
            core_.open_pings.open(core_.now, {.purpose = PingPurpose::VersionCheck,
                                              .instance = waiting.sender,
                                              .until = waiting.until,
                                              .is_in_old_form = in_old_form});
        if (in_old_form) {
            core_.outbox.ping_in_old_form(waiting.endpoint, sequence);
        } else {
            core_.outbox.request(waiting.endpoint, Ping{sequence});
        }
    }
}

void OldAgents::on_ack(const OpenPing& ping, const Envelope& sender) {
    const auto found = find(sender);
    if (found == waiting_.end()) {
        return;
    }
    if (ping.is_in_old_form && ++found->old_answers < kOldAnswers) {
        send_version_pings(*found);
        return;
    }
    Waiting waiting = std::move(*found);
    waiting_.erase(found);
    if (!ping.is_in_old_form) {
        cleared_.push_back(std::move(waiting));
        return;
    }
    refuse(sender, waiting.token);
    if (waiting.token == kNoReplyToken) {
        leave_old_cluster(waiting.endpoint);
    }
}

std::optional<OldAgents::Waiting> OldAgents::take_cleared() {
    if (cleared_.empty()) {
        return std::nullopt;
    }
    Waiting cleared = std::move(cleared_.back());
    cleared_.pop_back();
    return cleared;
}

// Refuses an agent from before 0.1.0, and tells the operators on both sides why.
void OldAgents::refuse(const Envelope& sender, ReplyToken token) {
    if (!is_old(sender.instance)) {
        if (known_.size() >= kOldAgentsMax) {
            known_.erase(known_.begin());
        }
        known_.push_back(sender.instance);
        core_.outbox.notice({.kind = NoticeKind::OldAgent, .member = std::string(sender.name)});
        const Row row = core_.table.find(sender.name);
        if (row != kNoRow && row != core_.self && core_.table.is_live(row) &&
            core_.table.metadata(row).instance == sender.instance) {
            claims_.declare_left(row);
        }
    }
    core_.outbox.refuse(
        RefuseCode::TooOld, 0,
        "this agent is from before 0.1.0 and can't be in a cluster with later ones: install the "
        "version of the others here",
        token);
}

// A member that has joined agents from before 0.1.0, which ignore its pings, sends them a leave, so
// that they don't declare it dead.
void OldAgents::leave_old_cluster(const Endpoint& from) {
    Update left = core_.update_of(core_.self, false);
    left.claim.state = MemberState::Left;
    core_.outbox.request_with(from, Leave{core_.open_pings.next_sequence()}, left);
}

}  // namespace memberd

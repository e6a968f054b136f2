#include "gossip/zmq/key_choice.hpp"

#include <algorithm>

namespace memberd {

void KeyChoice::replace_keys(const ClusterKeys& keys) {
    keys_ = keys;
    for (auto& [peer, known] : peers_) {
        known.backoff_until = Instant::min();
    }
}

std::size_t KeyChoice::index_of(std::uint32_t key_id) const {
    const auto found = std::ranges::find_if(
        keys_.accepted, [key_id](const ClusterKey& key) { return key.id == key_id; });
    return found == keys_.accepted.end() ? keys_.in_use
                                         : static_cast<std::size_t>(found - keys_.accepted.begin());
}

const ClusterKey* KeyChoice::key_for(const Endpoint& peer) const {
    if (keys_.empty()) {
        return nullptr;
    }
    const auto found = peers_.find(peer);
    return &keys_.accepted[index_of(found == peers_.end() ? 0 : found->second.key_id)];
}

void KeyChoice::note_opened(const Endpoint& peer) {
    const auto found = peers_.find(peer);
    if (found != peers_.end()) {
        found->second.retry_at = kNever;
    }
}

void KeyChoice::note_request(const Endpoint& peer, Bytes message) {
    if (peers_.size() >= kPeersMax && !peers_.contains(peer)) {
        peers_.clear();  // The next connections find the right keys again.
    }
    Peer& known = peers_[peer];
    if (!std::ranges::equal(message, known.message)) {
        // Each new message gets a fresh budget of attempts to find an encryption key that the peer
        // accepts. The budget is smaller if the peer has refused all keys before.
        known.failures = known.backoff_until == Instant::min() ? 0 : kTriesMax - kTriesAfterBackoff;
        known.message.assign(message.begin(), message.end());
    }
}

void KeyChoice::note_answer(const Endpoint& peer) {
    const auto found = peers_.find(peer);
    if (found != peers_.end()) {
        found->second = Peer{found->second.key_id, 0, kNever, {}, Instant::min()};
    }
}

bool KeyChoice::note_failure(Instant now, const Endpoint& peer) {
    const auto found = peers_.find(peer);
    if (found == peers_.end()) {
        return false;
    }
    Peer& known = found->second;
    if (!keys_.empty()) {
        const std::size_t next = (index_of(known.key_id) + 1) % keys_.accepted.size();
        known.key_id = keys_.accepted[next].id;
    }
    if (known.message.empty()) {
        return false;
    }
    if (++known.failures >= kTriesMax) {
        known.message.clear();
        if (!keys_.empty()) {
            known.backoff_until = last_backoff_until_ = now + kBackoff;
        }
        return false;
    }
    known.postponements = 0;
    known.retry_at = now + kPause;
    deadline_ = std::min(deadline_, known.retry_at);
    return true;
}

bool KeyChoice::postpone(Instant now, const Endpoint& peer) {
    const auto found = peers_.find(peer);
    if (found == peers_.end() || found->second.message.empty() ||
        found->second.postponements == kPostponementsMax) {
        return false;
    }
    Peer& known = found->second;
    known.retry_at = now + kPause * (1 << ++known.postponements);
    deadline_ = std::min(deadline_, known.retry_at);
    return true;
}

bool KeyChoice::is_backing_off(Instant now, const Endpoint& peer) const {
    const auto found = peers_.find(peer);
    return found != peers_.end() && now < found->second.backoff_until;
}

void KeyChoice::note_request_from(Instant now, const Endpoint& machine) {
    if (now >= last_backoff_until_) {
        return;
    }
    for (auto& [peer, known] : peers_) {
        known.backoff_until =
            peer.ip == machine.ip ? std::min(known.backoff_until, now) : known.backoff_until;
    }
}

std::optional<KeyChoice::Retry> KeyChoice::next(Instant now) {
    if (now < deadline_) {
        return std::nullopt;
    }
    deadline_ = kNever;
    std::optional<Retry> due;
    for (auto& [peer, known] : peers_) {
        if (!due && known.retry_at <= now) {
            due = Retry{peer, known.message};
            known.retry_at = kNever;
        }
        deadline_ = std::min(deadline_, known.retry_at);
    }
    return due;
}

}  // namespace memberd

#include "membership/addons/failover/drivers/redis/catch_up.hpp"

#include <algorithm>
#include <chrono>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>
#include <xxhash.h>

#include "membership/os/os_clock.hpp"

namespace memberd::redis {
namespace {

constexpr Duration kPeerAnswersWithin = std::chrono::seconds(2);  // A peer that hangs is lost.
constexpr Duration kCopiesWithin = std::chrono::seconds(20);  // The supervisor allows a hook 30 s.

// A number that Redis ignores outside cluster mode. It holds the term, and below that a hash of the
// replication id, so that the label is void for any other history.
constexpr std::string_view kTermSetting = "cluster-link-sendbuf-limit";
constexpr std::int64_t kHashes = 1 << 16;
constexpr std::int64_t kTermMax = std::int64_t{1} << 46;
// Another such number. It holds a hash of the term and of that term's primary, or 0.
constexpr std::string_view kPrimarySetting = "cluster-announce-bus-port";
// A forced promotion needs nothing from its peers.
constexpr Duration kForcedPeerTimeout = std::chrono::milliseconds(300);

std::string hash_of_primary(std::int64_t term, const std::string& host) {
    const std::string text = fmt::format("{} {}", term, host);
    return std::to_string(1 + XXH64(text.data(), text.size(), 0) % (kHashes - 1));
}

void forget_primary(Connection& redis) {
    std::ignore = redis.run({"CONFIG", "SET", kPrimarySetting, "0"});
}

// Whether `own` knows the latest primary, and that is another server than `peer`.
bool is_known_replica(const Address& peer, const std::vector<Address>& peers, Server& own) {
    const std::int64_t term = term_of(own);
    const Result<Fields> noted = own.redis.settings({"CONFIG", "GET", kPrimarySetting});
    if (term == 0 || !noted) {
        return false;
    }
    const auto is_primary = [&](const Address& address) {
        return noted->text(kPrimarySetting) == hash_of_primary(term, address.host);
    };
    return !is_primary(peer) && (is_primary(Address()) || std::ranges::any_of(peers, is_primary));
}

std::int64_t hash_of_history(const ServerState& state) {
    const std::string id = state.history();
    return static_cast<std::int64_t>(XXH64(id.data(), id.size(), 0) % kHashes);
}

struct Peer {
    Address address;
    Server server;
    std::int64_t term = 0;
};

// Whether `a` has writes that `b` lacks, and `b` has none that must outlive them.
bool is_ahead(const ServerState& a,
              std::int64_t term_of_a,
              const ServerState& b,
              std::int64_t term_of_b) {
    // One term has one stream of writes, although open_source() gives it a new history each time.
    if (a.history() == b.history() || (term_of_a != 0 && term_of_a == term_of_b)) {
        return a.offset() > b.offset();
    }
    const bool is_child = a.info.text("master_replid2") == b.history();
    if (term_of_a != 0 && (term_of_b != 0 ? term_of_a > term_of_b : is_child)) {
        return true;
    }
    // A restart begins a new history. That has all of `b` if it has branched off no earlier.
    return is_child && a.info.number("second_repl_offset") > b.offset() &&
           a.data_offset() > b.offset();
}

// Two peers may both continue the history of the Redis that is being promoted: a former primary
// that has restarted, and so lost its label, and its successor. Neither is then ahead of the other,
// and the higher label decides.
bool is_better(const Peer& peer, const Peer& best, bool continues_own) {
    return is_ahead(peer.server.state, peer.term, best.server.state, best.term) ||
           (continues_own && peer.term > best.term &&
            !is_ahead(best.server.state, best.term, peer.server.state, peer.term));
}

// A replica without a link refuses to be replicated from, so the source becomes a primary, with its
// writes paused. Its own supervisor may demote it at any time, so the caller repeats this.
Status open_source(Peer& source) {
    Connection& redis = source.server.redis;
    Status result = pause_writes(redis);
    result = result ? refresh(source.server) : result;
    if (result && !source.server.state.is_primary()) {
        result = redis.run({"REPLICAOF", "NO", "ONE"});
        result = result ? refresh(source.server) : result;
        label_term(source.server, source.term);
    }
    return result;
}

Status copy_from(Peer& source, Server& own) {
    for (const Instant end = os_now() + kCopiesWithin; os_now() < end; ::usleep(10'000)) {
        Status result = open_source(source);
        result = result ? refresh(own) : result;
        const ServerState& wanted = source.server.state;
        if (result && own.state.history() == wanted.history() && !own.state.is_loading()) {
            label_term(own, source.term);  // If the copy fails, the next attempt compares again.
            if (own.state.offset() >= wanted.offset()) {
                return {};
            }
        }
        if (result && own.state.info.text("master_host") != source.address.host) {
            result = replicate(own.redis, source.address);
        }
        if (!result) {
            return result;
        }
    }
    return Error{ErrorCode::Conflict, fmt::format("not done after {:g} s", seconds(kCopiesWithin))};
}

Result<std::vector<Peer>> reach_peers(const std::vector<Address>& addresses,
                                      Server& own,
                                      const Login& login) {
    std::vector<Peer> peers;
    for (const Address& address : addresses) {
        Result<Server> server = reach(address, login, kPeerAnswersWithin);
        if (!server && server.error().code == ErrorCode::BadInput &&
            !is_known_replica(address, addresses, own)) {
            return Error{ErrorCode::Conflict, fmt::format("{} may have more writes: {}",
                                                          address.host, server.error().text)};
        }
        if (server && server->state.run() != own.state.run()) {
            const std::int64_t term = term_of(*server);
            peers.push_back({address, *std::move(server), term});
        }
    }
    return peers;
}

Status fetch_from_best(std::vector<Peer>& peers,
                       Server& own,
                       const Address& primary,
                       const IsForeign& is_foreign) {
    const std::int64_t own_term = term_of(own);
    Peer* source = nullptr;
    for (Peer& peer : peers) {
        const bool has_more = is_ahead(peer.server.state, peer.term, own.state, own_term);
        if (!peer.server.state.is_loading() &&
            (source == nullptr ? has_more : is_better(peer, *source, has_more)) &&
            !is_foreign(peer.server)) {
            source = &peer;
        }
    }
    if (source == nullptr) {
        return {};
    }
    const Status copied = copy_from(*source, own);
    // The source's supervisor repeats this if it fails here. After a failed copy, the virtual IP
    // leads to `own`, whose older data the source must not copy.
    std::ignore = replicate(source->server.redis, copied ? primary : Address{kUndecided, kNoPort});
    std::ignore = resume_writes(source->server.redis);
    return copied ? copied
                  : Error{ErrorCode::Conflict,
                          fmt::format("{} has more writes, which can't be fetched: {}",
                                      source->address.host, copied.error().text)};
}

}  // namespace

std::int64_t term_of(Server& server) {
    const Result<Fields> settings = server.redis.settings({"CONFIG", "GET", kTermSetting});
    const std::int64_t label = settings ? settings->number(kTermSetting) : 0;
    return label % kHashes == hash_of_history(server.state) ? label / kHashes : 0;
}

void label_term(Server& server, std::int64_t term) {
    if (term <= 0 || term >= kTermMax) {
        return;
    }
    const std::string label = std::to_string(term * kHashes + hash_of_history(server.state));
    std::ignore = server.redis.run({"CONFIG", "SET", kTermSetting, label});
}

void keep_term(Server& primary) {
    if (primary.state.info.number("second_repl_offset") > 0 || term_of(primary) != 0) {
        return;
    }
    const Result<Fields> settings = primary.redis.settings({"CONFIG", "GET", kTermSetting});
    label_term(primary, settings ? settings->number(kTermSetting) / kHashes : 0);
}

void note_primary(Server& server, const std::string& host) {
    std::ignore = server.redis.run(
        {"CONFIG", "SET", kPrimarySetting, hash_of_primary(term_of(server), host)});
}

void announce_forced_promotion(const std::vector<Address>& peers, const Login& login) {
    for (const Address& address : peers) {
        if (Result<Connection> redis = Connection::open(address, login, kForcedPeerTimeout)) {
            forget_primary(*redis);
        }
    }
}

Status catch_up(Server& own,
                const std::vector<Address>& peers,
                const Address& primary,
                const Login& login,
                const IsForeign& is_foreign) {
    Result<std::vector<Peer>> reached = reach_peers(peers, own, login);
    Status fetched =
        reached ? fetch_from_best(*reached, own, primary, is_foreign) : reached.error();
    if (fetched) {
        for (Peer& peer : *reached) {
            forget_primary(peer.server.redis);
        }
    }
    return fetched;
}

}  // namespace memberd::redis

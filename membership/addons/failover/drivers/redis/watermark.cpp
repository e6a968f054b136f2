#include "membership/addons/failover/drivers/redis/watermark.hpp"

#include <cerrno>
#include <fstream>
#include <sstream>
#include <string_view>
#include <sys/stat.h>
#include <system_error>

#include <fmt/format.h>

#include "membership/os/atomic_file.hpp"

namespace memberd::redis {
namespace {

constexpr const char* kSealed = "sealed";  // as Watermark::snapshot
// Ends the Watermark::snapshot of a replica.
constexpr std::string_view kOfReplica = "/replica";
constexpr std::string_view kHistoryKey = "history=";
constexpr std::string_view kOriginKey = "origin=";
// Record the append-only file's growing size only this often, so checks rarely wait for the disk.
constexpr std::int64_t kAofRecordedEveryS = 10;

// Identifies what Redis has on disk; a change makes the driver rewrite its state file. Includes the
// replication id, because a full sync brings another history, perhaps with lower offsets.
std::string snapshot_of(const ServerState& state) {
    const Fields& info = state.info;
    if (state.has_aof()) {
        return fmt::format("{}/{}/{}", info.text("master_replid"), info.number("aof_base_size"),
                           info.number("uptime_in_seconds") / kAofRecordedEveryS);
    }
    // The time of a save has whole seconds, so only the count tells two quick saves apart.
    return fmt::format("{}/{}/{}/{}", info.text("master_replid"), info.number("rdb_last_save_time"),
                       info.number("rdb_saves"),
                       info.number("rdb_changes_since_last_save") > 0 ? "old" : "whole");
}

Status write_watermark(const std::string& file, const Watermark& mark, const ServerState& state) {
    const bool counts = state.info.number("repl_backlog_active") != 0;
    std::string text = fmt::format("{} {} {} {} {:d}\n", mark.run, mark.snapshot,
                                   counts ? state.offset() : 0, state.aof_bytes(), state.has_keys);
    for (const auto& [peer, most] : mark.peers) {
        text += fmt::format("{} {} {}\n", peer.host, peer.port, most);
    }
    text += fmt::format("{}{} {}{}\n", kHistoryKey, state.history(), kOriginKey,
                        static_cast<int>(mark.origin));
    ::umask(022);  // The checks and the hooks run as different users.
    const Status written = replace_file(file, text);
    return written ? written : Error{ErrorCode::BadInput, written.error().text};
}

// Reads a line after the first one, and ignores what it doesn't know.
void read_line(const std::string& line, Watermark& mark) {
    std::istringstream words(line);
    Address peer;
    if (std::int64_t most = 0; words >> peer.host >> peer.port >> most) {
        mark.peers[peer] = most;
        return;
    }
    words = std::istringstream(line);
    for (std::string word; words >> word;) {
        if (word.starts_with(kHistoryKey)) {
            mark.history = word.substr(kHistoryKey.size());
        } else if (word.starts_with(kOriginKey)) {
            mark.origin = static_cast<Origin>(number_in(word.substr(kOriginKey.size())));
        }
    }
}

}  // namespace

Result<std::optional<Watermark>> read_watermark(const std::string& file) {
    std::ifstream stream(file);
    if (!stream && errno == ENOENT) {
        return std::optional<Watermark>();
    }
    if (!stream) {
        return Error{ErrorCode::BadInput, fmt::format("{} can't be read: {}", file,
                                                      std::generic_category().message(errno))};
    }
    Watermark mark;
    if (!(stream >> mark.run >> mark.snapshot >> mark.offset >> mark.aof_bytes >> mark.has_keys)) {
        return Error{ErrorCode::BadInput, file + " is damaged: remove it"};
    }
    mark.history = mark.snapshot == kSealed ? "" : mark.snapshot.substr(0, mark.snapshot.find('/'));
    for (std::string line; std::getline(stream, line);) {
        read_line(line, mark);
    }
    return std::optional(mark);
}

Status raise_watermark(const std::string& file,
                       const std::optional<Watermark>& known,
                       const ServerState& state,
                       Origin origin,
                       const std::optional<std::vector<Address>>& connected) {
    Watermark mark = known.value_or(Watermark());
    mark.run = state.run();
    mark.snapshot = snapshot_of(state) += state.is_primary() ? "" : kOfReplica;
    mark.has_keys = state.has_keys;
    mark.history = state.history();
    mark.origin = origin;
    if (connected) {
        for (auto& [peer, most] : mark.peers) {
            most = most == Watermark::kConnected ? state.offset() : most;
        }
        for (const Address& peer : *connected) {
            mark.peers[peer] = Watermark::kConnected;
        }
    }
    return mark == known ? Status() : write_watermark(file, mark, state);
}

Status seal_watermark(const std::string& file, Watermark mark, const ServerState& state) {
    mark.snapshot = kSealed;
    return write_watermark(file, mark, state);
}

std::string find_loss(const Watermark& mark, const ServerState& state, const AskPeer& ask) {
    if (state.run() == mark.run) {
        return "";
    }
    const std::int64_t offset = state.data_offset();
    const bool has_offset = mark.offset > 0 && !state.has_aof();
    const bool was_replica = mark.snapshot.ends_with(kOfReplica);
    const bool is_reloaded =
        has_offset ? offset >= mark.offset
                   : (state.has_keys || !mark.has_keys) && state.aof_bytes() >= mark.aof_bytes;
    const bool is_whole = is_reloaded && !was_replica;
    const bool is_aof_in_doubt =
        state.has_aof() && (mark.snapshot != kSealed || state.aof_bytes() != mark.aof_bytes);
    const char* const how = is_reloaded      ? "with a replica's data"
                            : state.has_keys ? "with older data"
                                             : "empty";
    for (const auto& [address, most] : mark.peers) {
        const std::optional<ServerState> peer = ask(address);
        if (!peer || peer->is_loading()) {
            if (!is_whole && most > offset) {
                return fmt::format("Redis came back {}, and {} may have more but doesn't answer",
                                   how, address.host);
            }
            continue;
        }
        const bool is_ahead = peer->data_offset() > offset;
        // Even a Redis that has reloaded all that the driver recorded isn't promoted if a peer that
        // kept running is ahead: that peer also has the writes since the last health check.
        if (is_whole ? is_ahead && has_offset && peer->has_replicated()
                     : is_ahead || (peer->has_keys && !state.has_keys)) {
            return fmt::format("Redis came back {}, and {} has more", how, address.host);
        }
        const bool may_be_ahead =
            peer->has_replicated() ? peer->offset() >= mark.offset : was_replica && peer->has_keys;
        if (is_aof_in_doubt && may_be_ahead) {
            return fmt::format("Redis came back from its append-only file, and {} may have more",
                               address.host);
        }
    }
    return "";
}

}  // namespace memberd::redis

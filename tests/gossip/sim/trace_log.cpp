#include "tests/gossip/sim/trace_log.hpp"

#include <algorithm>
#include <chrono>
#include <utility>
#include <variant>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "chaos/sim/call_log.hpp"

namespace memberd::sim {
namespace {

// A message that takes longer is marked as late. This is the least probe timeout.
constexpr Duration kLateInATrace = std::chrono::milliseconds(300);

// The log calls a process "m0002 as cedar". A trace has only the member's name.
std::string member_at(const Ghosts& ghosts, const Endpoint& endpoint) {
    const auto found = std::ranges::find(ghosts.all(), endpoint, &Ghost::endpoint);
    return found == ghosts.all().end() ? ghosts.name_at(endpoint) : found->name;
}

std::string receiver_of(const EngineCall& call, const Send& send) {
    if (send.reply_to == kNoReplyToken) {
        return member_at(call.ghosts, send.to);
    }
    const ProcessId asker = call.network.asker(send.reply_to);
    return std::ranges::find(call.ghosts.all(), asker, &Ghost::process)->name;
}

// Whether a calm cluster sends this message too. A ping isn't routine if it goes to a member that
// isn't shown as alive, or if a helper sends it for an indirect probe.
bool is_routine_message(const EngineCall& call, const Message& message, const std::string& to) {
    if (message.updates.count > 0) {
        return false;
    }
    if (std::holds_alternative<Ping>(message.body)) {
        const std::optional<MemberView> subject = call.engine.find(to);
        const bool is_for_a_peer = call.heard != nullptr && to != call.heard->envelope.name &&
                                   (std::holds_alternative<PingReq>(call.heard->body) ||
                                    std::holds_alternative<Suspicion>(call.heard->body));
        return subject && subject->claim.state == MemberState::Alive && !is_for_a_peer;
    }
    return std::holds_alternative<Ack>(message.body) || std::holds_alternative<Sync>(message.body);
}

// Whether this call has received a gossip or a sync that only repeats what the receiver knows, as
// most gossip does. The receiver's own death always counts as news, because it may refute later.
bool has_heard_no_news(const EngineCall& call) {
    const Message& message = *call.heard;
    if (!std::holds_alternative<Gossip>(message.body) &&
        !std::holds_alternative<Sync>(message.body)) {
        return false;
    }
    Update update;
    for (ListCursor<Update> cursor(message.updates); cursor.next(update);) {
        if (update.name == call.ghost.name && update.claim.state == MemberState::Dead) {
            return false;
        }
    }
    return message.updates.count > 0 && call.out.changes.empty();
}

// An accepted connection is news only if the peer's process is paused.
bool is_routine_link_event(const EngineCall& call) {
    const auto is_paused_peer = [&call](const Ghost& ghost) {
        return ghost.endpoint == call.link->peer && call.network.is_frozen(ghost.process);
    };
    return call.link->state == LinkState::Up ||
           (call.link->state == LinkState::Accepted &&
            std::ranges::none_of(call.ghosts.all(), is_paused_peer));
}

// Rounds with integers, so that no compiler or C library can change a digit.
std::string trace_time(Duration time) {
    const auto hundredths = (time + std::chrono::milliseconds(5)) / std::chrono::milliseconds(10);
    return fmt::format("{}.{:02}", hundredths / 100, hundredths % 100);
}

// One line of a trace: what a member did first at `time`, and how often in the whole section.
struct TraceLine {
    std::string time;
    std::string member;
    std::vector<std::string> receivers;
    std::string text;
    std::string fate;
    bool is_verdict = false;
    int count = 1;
};

// Joins the lines of a message that went to several members at once, and fared the same.
std::vector<TraceLine> with_receivers_joined(const std::vector<TraceLine>& lines) {
    std::vector<TraceLine> joined;
    for (const TraceLine& line : lines) {
        const auto same = std::ranges::find_if(joined, [&line](const TraceLine& other) {
            return std::tie(other.time, other.member, other.text, other.fate, other.count) ==
                   std::tie(line.time, line.member, line.text, line.fate, line.count);
        });
        if (same == joined.end() || line.receivers.empty()) {
            joined.push_back(line);
        } else {
            same->receivers.push_back(line.receivers.front());
            std::ranges::sort(same->receivers);
        }
    }
    return joined;
}

std::string text_of_line(const TraceLine& line) {
    std::vector<std::string> notes;
    if (line.count > 1) {
        notes.push_back(fmt::format("{} times", line.count));
    }
    if (!line.fate.empty()) {
        notes.push_back(line.fate);
    }
    const std::string to =
        line.receivers.empty() ? "" : fmt::format(" -> {}:", fmt::join(line.receivers, ", "));
    return fmt::format("  {:>5} {} {}{} {}{}", line.time, line.is_verdict ? '*' : ' ', line.member,
                       to, line.text,
                       notes.empty() ? "" : fmt::format(" ({})", fmt::join(notes, ", ")));
}

}  // namespace

void TraceLog::begin_section(std::size_t section, Instant origin) {
    section_ = section;
    origin_ = origin;
}

TraceLog::Entry& TraceLog::add_entry(Instant now, const std::string& member, std::string text) {
    Entry entry;
    entry.section = section_;
    entry.at = now;
    entry.since_origin = now - origin_;
    entry.member = member;
    entry.text = std::move(text);
    return entries_.emplace_back(std::move(entry));
}

void TraceLog::add_verdict(Instant now, const std::string& member, std::string text) {
    Entry& entry = add_entry(now, member, std::move(text));
    entry.is_verdict = true;
    entry.is_chosen = judges_.empty() || judges_.contains(member);
}

void TraceLog::add_call(const EngineCall& call) {
    const std::optional<std::size_t> cause = note_arrival(call);
    if (call.link != nullptr && !is_routine_link_event(call)) {
        const std::string peer = member_at(call.ghosts, call.link->peer);
        Entry& entry = add_entry(call.now, call.ghost.name, describe(*call.link, peer));
        entry.is_chosen = shown_members_.contains(call.ghost.name);
    }
    add_verdicts(call);
    for (const SentMessage& sent : call.sent) {
        add_message(call, sent, cause);
    }
}

// Returns the entry of the message that this call has received, if any.
std::optional<std::size_t> TraceLog::note_arrival(const EngineCall& call) {
    if (call.heard == nullptr) {
        return std::nullopt;
    }
    std::vector<std::size_t>& copies = in_transit_[{std::string(call.heard->envelope.name),
                                                    call.ghost.name, describe(*call.heard)}];
    if (copies.empty()) {
        return std::nullopt;
    }
    const std::size_t latest = copies.back();  // Earlier copies may have been lost.
    copies.pop_back();
    Entry& entry = entries_[latest];
    entry.received_at = call.now;
    entry.is_routine = entry.is_routine || has_heard_no_news(call);
    if (entry.ping && entry.is_routine && fate_of(entry).empty()) {
        entries_[*entry.ping].is_acked = true;
    }
    return latest;
}

void TraceLog::add_verdicts(const EngineCall& call) {
    const std::string& member = call.ghost.name;
    std::uint64_t declared = call.deaths_declared;  // These come first among the changes.
    for (const Change& change : call.out.changes) {
        if (change.kind != ChangeKind::State) {
            continue;
        }
        const std::string_view subject = call.pool[change.metadata].name();
        if (is_death(change) && declared > 0) {
            --declared;
            add_verdict(call.now, member, fmt::format("declares {} dead", subject));
        } else if (subject != member) {
            add_verdict(call.now, member,
                        fmt::format("shows {} as {}", subject, to_string(change.claim.state)));
        }
    }
    const std::uint64_t refutations = call.engine.counters().refutations;
    if (std::exchange(refutations_[member], refutations) < refutations) {
        add_verdict(
            call.now, member,
            fmt::format("refutes with incarnation {}", call.engine.self().claim.incarnation));
    }
    for (const Notice& notice : call.out.notices) {
        add_verdict(call.now, member, describe(notice));
    }
}

void TraceLog::add_message(const EngineCall& call,
                           const SentMessage& sent,
                           std::optional<std::size_t> cause) {
    const std::string& sender = call.ghost.name;
    const std::string receiver = receiver_of(call, *sent.send);
    in_transit_[{sender, receiver, describe(sent.message)}].push_back(entries_.size());
    Entry& entry = add_entry(call.now, sender, describe_briefly(sent.message));
    entry.text += sent.send->fresh ? " on a new connection" : "";
    entry.receiver = receiver;
    entry.is_chosen = shown_members_.contains(sender) || shown_members_.contains(receiver);
    entry.is_routine = is_routine_message(call, sent.message, receiver);
    if (std::holds_alternative<Refuse>(sent.message.body)) {
        entry.received_at = call.now;  // The log doesn't show the arrival of a refuse.
    }
    entry.needs_ack = std::holds_alternative<Ping>(sent.message.body);
    if (std::holds_alternative<Ack>(sent.message.body)) {
        entry.ping = cause;
    }
}

// A ping and its ack are left out only together.
bool TraceLog::is_shown(const Entry& entry) const {
    const Entry& request = entry.ping ? entries_[*entry.ping] : entry;
    const bool is_uneventful =
        request.is_routine && fate_of(request).empty() && request.is_acked == request.needs_ack;
    return entry.is_chosen && !is_uneventful;
}

std::string TraceLog::fate_of(const Entry& entry) {
    if (entry.receiver.empty()) {
        return "";
    }
    if (!entry.received_at) {
        return "lost";
    }
    return *entry.received_at - entry.at > kLateInATrace ? "arrives late" : "";
}

std::vector<std::string> TraceLog::lines_of(std::size_t section) const {
    std::vector<TraceLine> lines;
    for (const Entry& entry : entries_) {
        if (entry.section != section || !is_shown(entry)) {
            continue;
        }
        TraceLine line{
            trace_time(entry.since_origin), entry.member, {}, entry.text, fate_of(entry)};
        line.is_verdict = entry.is_verdict;
        if (!entry.receiver.empty()) {
            line.receivers.push_back(entry.receiver);
        }
        const auto first = std::ranges::find_if(lines, [&line](const TraceLine& other) {
            return std::tie(other.member, other.receivers, other.text, other.fate) ==
                   std::tie(line.member, line.receivers, line.text, line.fate);
        });
        if (first == lines.end() || entry.is_verdict) {
            lines.push_back(std::move(line));
        } else {
            ++first->count;
        }
    }
    std::vector<std::string> texts;
    for (const TraceLine& line : with_receivers_joined(lines)) {
        texts.push_back(text_of_line(line));
    }
    return texts;
}

}  // namespace memberd::sim

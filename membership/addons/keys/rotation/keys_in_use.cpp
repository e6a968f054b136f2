#include "membership/addons/keys/rotation/keys_in_use.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "gossip/zmq/frame_limit.hpp"
#include "membership/addons/keys/files/rotation_files.hpp"
#include "membership/local_api/ephemeral_tag.hpp"
#include "membership/os/worker.hpp"

namespace memberd {
namespace {

// Refused connections are logged at a limited rate, or any stranger could flood the log.
constexpr Duration kKeyLogInterval = std::chrono::seconds(10);
constexpr Duration kKeyCheckInterval = std::chrono::seconds(10);
constexpr Duration kFollowInterval = std::chrono::seconds(3);
constexpr Duration kOldKeyTriedFor = std::chrono::minutes(1);

std::string reason_text(RejectedPeer::Why why, bool has_keys, const Wording& wording) {
    switch (why) {
        case RejectedPeer::Why::OtherKey:
            return "it has another key";
        case RejectedPeer::Why::OtherSecurity:
            return has_keys ? "it uses no key"
                            : fmt::format("it uses keys, and {} does not", wording.self);
        case RejectedPeer::Why::OtherProtocol:
            return "it is no memberd agent";
    }
    return "";
}

Document key_or_nil(std::uint32_t id) {
    return id == 0 ? Document() : Document(key_id_text(id));
}

Document key_texts(const std::vector<std::uint32_t>& ids) {
    Document texts = Document::array();
    for (const std::uint32_t id : ids) {
        texts.push_back(key_id_text(id));
    }
    return texts;
}

void describe_keys(Attributes& attributes, const UsableKeys& usable, KeyringReport report) {
    if (usable.keys.empty()) {
        return;
    }
    attributes.key_id = usable.keys.id_in_use();
    attributes.accepted_keys = usable.keys.ids();
    attributes.takes_keys = usable.are_renewed();
    report.shares_folder = usable.is_kept;
    // The agent that owns the folder keeps the roster.
    report.is_ready = report.is_ready || usable.is_kept;
    attributes.keyring = std::move(report);
}

KeyHolder key_holder(Metadata metadata, MemberState state) {
    const bool is_ephemeral = std::ranges::any_of(
        metadata.tags, [](const auto& tag) { return tag.first == kEphemeralTag; });
    return {std::move(metadata.name),
            state,
            metadata.endpoint,
            metadata.key_id,
            std::move(metadata.accepted_keys),
            metadata.takes_keys,
            std::move(metadata.keyring),
            is_ephemeral};
}

// True if another member that shares the folder has retired a key that this member still accepts.
bool is_behind_folder(const Keyring& own, const UsableKeys& folder) {
    return std::ranges::any_of(folder.retired.keys,
                               [&own](std::uint32_t id) { return own.accepts(id); });
}

}  // namespace

void describe_keys(Attributes& attributes, const UsableKeys& usable) {
    describe_keys(attributes, usable, first_keyring_report(usable.keyring()));
}

KeysInUse::KeysInUse(AgentCore& core,
                     OwnMetadata& metadata,
                     Bootstrap& bootstrap,
                     ZmqTransport& transport,
                     std::shared_ptr<Inbox> inbox,
                     UsableKeys keys)
    : core_(core),
      metadata_(metadata),
      bootstrap_(bootstrap),
      transport_(transport),
      inbox_(std::move(inbox)),
      usable_(std::move(keys)),
      rules_(core.config.name, std::exchange(usable_.roster, std::nullopt)),
      error_(fmt::format("{}", fmt::join(usable_.left_out, "; "))),
      next_check_(core.now + kKeyCheckInterval) {}

Status KeysInUse::reload() {
    Status read = read_again();
    error_ = read ? "" : read.error().text;
    return read;
}

Status KeysInUse::read_again() {
    if (!core_.config.keys) {
        return Error{ErrorCode::Unsupported, "this agent was started without --keys"};
    }
    Result<UsableKeys> usable = reload_usable_keys(*core_.config.keys, "");
    if (!usable || !usable->left_out.empty()) {
        return usable ? Error{ErrorCode::BadInput, usable->left_out.front()} : usable.error();
    }
    adopt(*std::move(usable));
    return Status();
}

void KeysInUse::adopt(UsableKeys usable) {
    const Keyring before = keyring();
    const bool has_other_keys = usable.keys != usable_.keys;
    usable_ = std::move(usable);
    const ClusterKeys& keys = usable_.keys;
    if (has_other_keys) {
        transport_.replace_keys(keys);
        old_key_tried_until_ = core_.now + kOldKeyTriedFor;
        core_.log->info("{} keys are accepted, {} is in use", keys.accepted.size(),
                        key_id_text(keys.id_in_use()));
    }
    if (has_other_keys || keyring() != before) {
        observed_.reset();
        ++revision_;
    }
    announce();
}

void KeysInUse::announce() {
    Attributes keys;
    describe_keys(keys, usable_, rules_.report(keyring()));
    if (keys.takes_keys) {
        metadata_.set_keys(keys.key_id, keys.accepted_keys, *keys.takes_keys, keys.keyring);
    }
}

void KeysInUse::observe_members() {
    if (usable_.keys.empty()) {
        return;
    }
    // The table of the last run doesn't show who is alive now, so no rotation may rely on it.
    const bool is_current = !core_.engine.awaits_peer();
    std::vector<KeyHolder> others;
    for (const MemberView& member : core_.engine.members()) {
        KeyHolder holder = key_holder(core_.pool.open(member.metadata), member.claim.state);
        if (holder.name == core_.config.name) {
            rules_.set_ephemeral(holder.is_ephemeral);
        } else if (is_current) {
            others.push_back(std::move(holder));
        }
    }
    rules_.observe(keyring(), std::move(others), is_current && !bootstrap_.waits_for_seed());
    observed_ = core_.recorder.view().members();
    ++revision_;
    announce();
}

void KeysInUse::observe_changes() {
    if (!observed_ || !rules_.is_informed()) {
        observe_members();
        return;
    }
    std::vector<KeyHolder> changed;
    std::vector<std::string> unlisted;
    const auto note = [&](const std::string& name, const auto* /*before*/, const auto* /*after*/) {
        const std::optional<MemberView> member = core_.engine.find(name);
        if (!member) {
            unlisted.push_back(name);
            return;
        }
        KeyHolder holder = key_holder(core_.pool.open(member->metadata), member->claim.state);
        if (name != core_.config.name) {
            changed.push_back(std::move(holder));
        } else if (rules_.set_ephemeral(holder.is_ephemeral)) {
            ++revision_;
        }
    };
    const SharedMembers& members = core_.recorder.view().members();
    members.for_each_change(std::exchange(*observed_, members), note);
    if (rules_.observe_changes(keyring(), std::move(changed), unlisted)) {
        ++revision_;
        announce();
    }
}

void KeysInUse::change(const Change& change, const Done& done) {
    is_changing_ = true;
    const auto finish = [this, done](const Status& changed, const Result<UsableKeys>& usable) {
        is_changing_ = false;
        report_key_files(usable);
        if (usable) {
            adopt(*usable);
        }
        done(changed && !usable ? usable.error() : changed);
    };
    const bool is_begun =
        Worker::do_apart([directory = *core_.config.keys, change, finish, inbox = inbox_] {
            const Status changed = change(directory);
            // `this` is only used in the loop.
            inbox->put([finish, changed, usable = reload_usable_keys(directory, "")] {
                finish(changed, usable);
            });
        });
    if (!is_begun) {
        is_changing_ = false;
        done(Error{ErrorCode::Unavailable, "no thread can be started"});
    }
}

void KeysInUse::save_roster(Roster roster, const Done& done) {
    const auto finish = [this, done](const Status& written, const std::string& stamp) {
        is_changing_ = false;
        usable_.roster_stamp = written ? stamp : "";  // tick() needn't parse what this has written.
        done(written);
    };
    is_changing_ = Worker::do_apart([directory = *core_.config.keys, roster = std::move(roster),
                                     finish, inbox = inbox_] {
        const Status written = write_roster(directory, roster);
        inbox->put([finish, written, stamp = roster_stamp(directory)] { finish(written, stamp); });
    });
    if (!is_changing_) {
        done(Error{ErrorCode::Unavailable, "no thread can be started"});
    }
}

void KeysInUse::tick() {
    if (core_.now < next_check_ || is_checking_ || !core_.config.keys) {
        return;
    }
    next_check_ = core_.now + (usable_.can_change ? kKeyCheckInterval : kFollowInterval);
    is_checking_ = Worker::do_apart([this, directory = *core_.config.keys,
                                     stamp = usable_.roster_stamp, inbox = inbox_] {
        inbox->put([this, usable = reload_usable_keys(directory, stamp)] {
            is_checking_ = false;
            report_key_files(usable);
            if (usable &&
                (!usable->can_change || (!is_changing_ && is_behind_folder(keyring(), *usable)))) {
                adopt(*usable);
            }
        });
    });
}

// Reports damaged key files. The member keeps running with the keys in memory, but after a restart
// it would have only the files.
void KeysInUse::report_key_files(const Result<UsableKeys>& usable) {
    const std::string error =
        usable ? fmt::format("{}", fmt::join(usable->left_out, "; ")) : usable.error().text;
    if (error != std::exchange(error_, error)) {
        if (error.empty()) {
            core_.log->info("the encryption key files are valid again");
        } else {
            core_.log->error("{}; {}", error,
                             usable ? "this member goes on without this key"
                                    : "this member goes on, but could not start again");
        }
    }
    metadata_.set_key_trouble(usable ? "" : "can't read its key, so it could not start again");
    usable_.can_change = usable && usable->can_change;
    usable_.left_out = usable ? usable->left_out : std::vector<std::string>();
    usable_.is_kept = usable && usable->is_kept;
    usable_.roster_stamp = usable ? usable->roster_stamp : "";
    announce();
}

void KeysInUse::serve(const Requester& requester, const local::Request& /*request*/) {
    observe_members();
    core_.replies.reply(requester, document(), "members");
}

void KeysInUse::serve_reload(const Requester& requester, const local::Request& request) {
    if (const Status reloaded = reload(); !reloaded) {
        core_.replies.refuse(requester, "refused", reloaded.error().text);
        return;
    }
    serve(requester, request);
}

Document KeysInUse::document() const {
    Document members = Document::array();
    for (const MemberView& member : core_.engine.members()) {
        const Metadata metadata = core_.pool.open(member.metadata);
        const Document accepts = key_texts(metadata.accepted_keys);
        members.push_back(Document{
            {"name", metadata.name},
            {"state", to_string(member.claim.state)},
            {"key", key_or_nil(metadata.key_id)},
            {"accepts", accepts.empty() ? Document() : accepts},
            {"takes_keys", metadata.takes_keys ? Document(*metadata.takes_keys) : Document()}});
    }
    const auto& directory = core_.config.keys;
    return Document{{"directory", directory ? Document(*directory) : Document()},
                    {"in_use", key_or_nil(usable_.keys.id_in_use())},
                    {"accepted", key_texts(usable_.keys.ids())},
                    {"retired", key_texts(first_keyring_report(keyring()).retired)},
                    {"error", error_.empty() ? Document() : Document(error_)},
                    {"next", next_document()},
                    {"unlisted", unlisted_document()},
                    {"members", std::move(members)}};
}

Document KeysInUse::unlisted_document() const {
    Document members = Document::array();
    for (const auto& [name, entry] : rules_.roster()) {
        if (rules_.find(name) == nullptr) {
            members.push_back(Document{{"name", name},
                                       {"key", key_or_nil(entry.key)},
                                       {"accepts", key_texts(entry.accepted)},
                                       {"takes_keys", entry.takes_keys}});
        }
    }
    return members;
}

Document KeysInUse::next_document() const {
    if (!usable_.next) {
        return {};
    }
    const NextKey& next = *usable_.next;
    const WallTime began{std::chrono::milliseconds(next.began_ms)};
    return Document{{"id", key_id_text(next.id)},
                    {"since", rfc3339(began)},
                    {"missing", rules_.missing(keyring())},
                    {"unready", rules_.unready(keyring())},
                    {"leaked", !next.trusted.empty()}};
}

void KeysInUse::log_refusals() {
    if (core_.now >= next_endless_log_) {
        if (const auto sender = endless_sender()) {
            next_endless_log_ = core_.now + kKeyLogInterval;
            core_.log->warn(
                "disconnected {}: it began a message of several parts, one without an end, or "
                "one in another protocol than ZMTP 3",
                *sender);
        }
    }
    while (const auto stranger = transport_.refused_stranger()) {
        log_stranger(*stranger);
    }
    while (const auto peer = transport_.key_refusal()) {
        bootstrap_.note_key_refusal(*peer);
    }
}

void KeysInUse::log_stranger(const RejectedPeer& stranger) {
    if (core_.now < next_stranger_log_) {
        return;
    }
    std::string from = "an unknown address";
    if (stranger.from) {
        from = to_string(*stranger.from);
        from.resize(from.rfind(':'));
    }
    const std::string reason =
        reason_text(stranger.why, !usable_.keys.empty(), core_.config.wording);
    // During a key rotation and shortly after, members try the old encryption key first. So a
    // connection that is refused for its key is expected then, and gets no warning.
    const bool may_be_member = usable_.keys.accepted.size() > 1 || core_.now < old_key_tried_until_;
    if (may_be_member && stranger.why == RejectedPeer::Why::OtherKey) {
        core_.log->debug("refused a connection from {}: {}", from, reason);
        return;
    }
    next_stranger_log_ = core_.now + kKeyLogInterval;
    core_.log->warn("refused a connection from {}: {} ({} refused since the start)", from, reason,
                    transport_.counters().strangers_refused);
}

}  // namespace memberd

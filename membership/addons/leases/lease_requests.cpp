#include "membership/addons/leases/lease_requests.hpp"

#include <algorithm>
#include <limits>
#include <optional>

#include <fmt/format.h>

#include "gossip/wire/msgpack.hpp"
#include "membership/addons/leases/rules/lease_timing.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/member_info.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/ring/ring.hpp"

namespace memberd {
namespace {

constexpr std::size_t kOpenMax = 4096;
constexpr std::uint64_t kNumberMax = std::numeric_limits<std::uint64_t>::max();
constexpr std::uint64_t kUnknown = 1'000'000'000;
// Programs repeat their role every second.
constexpr Duration kUsesStoreFor = std::chrono::seconds(10);
constexpr Duration kRoleLasts = std::chrono::seconds(3);

std::optional<FailoverKind> kind_in(const std::string& word) {
    return word == "promise"  ? std::optional(FailoverKind::Extend)
           : word == "take"   ? std::optional(FailoverKind::Takeover)
           : word == "forbid" ? std::optional(FailoverKind::Forbid)
           : word == "tell"   ? std::optional(FailoverKind::Notify)
                              : std::nullopt;
}

// True if the text is valid as a name in a message between members.
bool is_name(const std::string& text) {
    return !text.empty() && text.size() <= kNameBytesMax && wire::is_plain_text(text);
}

bool is_digest(const std::string& text) {
    return is_name(text) && text.find_first_not_of("0123456789abcdef") == std::string::npos;
}

// Maps a name from the lease store, which writes '_' for a space or comma, to the member's name.
std::string listed_name(const SharedView& view, const std::string& wanted) {
    const auto is_same = [](char listed, char given) {
        return listed == given || (given == '_' && (listed == ' ' || listed == ','));
    };
    if (view.find(wanted) == nullptr && wanted.contains('_')) {
        for (const auto& [name, member] : view.members()) {
            if (std::ranges::equal(name, wanted, is_same)) {
                return name;
            }
        }
    }
    return wanted;
}

// Identifies this machine's monotonic clock, which restarts with each boot.
std::uint64_t clock_begin() {
    const std::string clock = os_clock_id();
    return clock.empty() ? 0 : ring_key_hash(clock);
}

}  // namespace

LeaseRequests::LeaseRequests(AgentCore& core, Clock clock)
    : core_(core),
      clock_(clock),
      clock_begin_(clock_begin()),
      witness_(clock()),
      open_(kOpenMax),
      stores_(core.config.name, core.now) {}

LeaseStores& LeaseRequests::stores() {
    const std::optional<std::string>& setting = core_.config.store;
    stores_.set_setting(
        {setting ? failover::short_digest(*setting) : "", core_.config.store_identity});
    stores_.observe(core_.now, core_.recorder.view().members(),
                    core_.first_list == FirstList::Shown);
    return stores_;
}

void LeaseRequests::serve_claim(const Requester& requester, const local::Request& request) {
    using failover::kClaimWords;
    Arguments arguments(request.arguments);
    static_cast<void>(arguments.text("question"));
    const std::string lease = arguments.text("service");
    failover::StoreUse use{arguments.text("run"), arguments.text("store"),
                           arguments.text("address"), arguments.number("explicit", 0, 1, 0) == 1};
    const auto* const word = std::ranges::find(kClaimWords, arguments.text("claim"));
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (word == kClaimWords.end() || !is_name(lease) || !is_name(use.run) ||
        !is_digest(use.store) || !is_digest(use.address)) {
        core_.replies.refuse(requester, "bad_request",
                             "\"claim\" must be none, wanted, cleared or held, \"service\" and "
                             "\"run\" must have 1 to 64 bytes, and \"store\" and \"address\" as "
                             "many hex digits");
        return;
    }
    use.claim = static_cast<failover::StoreClaim>(word - kClaimWords.begin());
    const auto [verdict, rival] = stores().on_use(core_.now, lease, use);
    core_.replies.reply(requester,
                        {{"verdict", failover::kVerdictWords.at(static_cast<std::size_t>(verdict))},
                         {"rival", rival}});
}

void LeaseRequests::serve(const Requester& requester, const local::Request& request) {
    if (text_at(request.arguments, "question") == "claim") {
        serve_claim(requester, request);
        return;
    }
    Arguments arguments(request.arguments);
    const std::string& own_name = core_.config.name;
    const std::optional<FailoverKind> kind = kind_in(arguments.text("question"));
    LeaseQuestion question{FailoverKind::Extend, arguments.text("service"), arguments.text("slot"),
                           arguments.number("newest_write", 0, kNumberMax, 0)};
    const std::uint64_t silent_s = arguments.number("store_silent_s", 0, kUnknown, kUnknown);
    const std::string role = request.arguments.contains("role") ? arguments.text("role") : "";
    const std::string holder = request.arguments.contains("holder") ? arguments.text("holder") : "";
    const std::string member = request.arguments.contains("member")
                                   ? listed_name(core_.recorder.view(), arguments.text("member"))
                                   : own_name;
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (!kind || !is_name(question.service) || !is_name(question.lease)) {
        core_.replies.refuse(
            requester, "bad_request",
            "\"question\" must be promise, take, forbid or tell, and \"service\" and "
            "\"slot\" must have 1 to 64 bytes");
        return;
    }
    question.kind = *kind;
    note_user(question.service, silent_s, role);
    if (const auto user = store_users_.find(question.service);
        user != store_users_.end() && !role.empty()) {
        user->second.holder = listed_name(core_.recorder.view(), shortened(holder));
    }
    if (member == own_name) {
        reply(requester, member, answer_to(question, own_name));
        return;
    }
    if (open_.is_full()) {
        core_.replies.refuse(requester, "limit", "too many questions wait for other members");
        return;
    }
    const std::uint64_t number =
        open_.add({requester, member}, core_.now + failover::kWitnessTimeout);
    if (!core_.engine.ask_failover(core_.now, member, number, question, core_.out)) {
        open_.pop(number);
        core_.replies.refuse(requester, "unknown_member",
                             fmt::format("no member {} is listed here", shortened(member)));
    }
}

void LeaseRequests::note_user(const std::string& service,
                              std::uint64_t silent_s,
                              const std::string& role) {
    std::erase_if(store_users_, [this](const auto& entry) {
        return core_.now >= entry.second.told_at + kUsesStoreFor;
    });
    if (silent_s == kUnknown ||
        (store_users_.size() >= kOpenMax && !store_users_.contains(service))) {
        return;
    }
    StoreUser& user = store_users_[service];
    user.answered_at = core_.now - std::chrono::seconds(silent_s);
    user.told_at = core_.now;
    if (role == "overdue") {
        user.overdue_until = core_.now + kRoleLasts;
    } else if (!role.empty()) {
        const bool goes_on = role == user.role && core_.now < user.role_until;
        user.role_since = goes_on ? user.role_since : core_.now;
        user.role = shortened(role);
        user.role_until = core_.now + kRoleLasts;
    }
}

std::optional<Duration> LeaseRequests::store_silence() const {
    std::optional<Duration> result;
    for (const auto& [service, user] : store_users_) {
        if (core_.now < user.told_at + kUsesStoreFor) {
            // The lease store counts as silent only up to a local program's last report, not up to
            // now: the program may have exited since, while the store is healthy.
            result = std::max(result.value_or(Duration::zero()), user.told_at - user.answered_at);
        }
    }
    return result;
}

std::vector<std::string> LeaseRequests::services_as(std::string_view role) const {
    std::vector<std::string> result;
    for (const auto& [service, user] : store_users_) {
        if (role == "overdue" ? core_.now < user.overdue_until
                              : user.role == role && core_.now < user.role_until) {
            result.push_back(service);
        }
    }
    return result;
}

std::map<std::string, std::string> LeaseRequests::supervised() const {
    std::map<std::string, std::string> result;
    for (const auto& [service, user] : store_users_) {
        if (user.role != "lock" && core_.now < user.role_until) {
            result[service] = user.holder;
        }
    }
    return result;
}

std::optional<Duration> LeaseRequests::wait_for_lock() const {
    std::optional<Duration> result;
    for (const auto& [name, user] : store_users_) {
        if (user.role == "lock" && core_.now < user.role_until) {
            result = std::max(result.value_or(Duration::zero()), core_.now - user.role_since);
        }
    }
    return result;
}

void LeaseRequests::serve_extensions(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    Document list = Document::array();
    for (const LeaseWitness::Extension& extension : witness_.extensions(clock_())) {
        list.push_back({{"service", extension.lease.service},
                        {"slot", extension.lease.name},
                        {"holder", extension.holder},
                        {"since", rfc3339(wall_time_of(extension.since, core_.moment()))}});
    }
    core_.replies.reply(requester, list);
}

void LeaseRequests::on_question(const HeardQuestion& question) {
    core_.engine.answer_failover(core_.now, question, answer_to(question.question, question.from),
                                 core_.out);
}

void LeaseRequests::on_answer(const HeardAnswer& answer) {
    const Open* const open = open_.find(answer.cookie);
    if (open != nullptr && open->member == answer.from) {
        reply(open_.pop(answer.cookie)->requester, answer.from, answer.answer);
    }
}

void LeaseRequests::advance() {
    for (const Open& late : open_.take_late(core_.now)) {
        core_.replies.reply(late.requester, {{"member", late.member}, {"answered", false}});
    }
}

LeaseAnswer LeaseRequests::answer_to(const LeaseQuestion& question, const std::string& asker) {
    const LeaseWitness::LeaseId lease{question.service, question.lease};
    const Instant now = clock_();
    LeaseAnswer answer;
    answer.id = core_.data_id;
    answer.is_in_maintenance = core_.saved.overrides.maintenance || core_.is_cordoned;
    switch (question.kind) {
        case FailoverKind::Extend:
            // A witness without a saved id extends no lease, because a candidate couldn't tell it
            // from a rebuilt machine of the same name that has forgotten its extensions.
            answer.is_yes =
                answer.id != 0 && witness_.extend(now, lease, asker, question.newest_write);
            break;
        case FailoverKind::Takeover:
            answer.is_yes = witness_.grant_takeover(now, lease, asker, question.newest_write);
            break;
        case FailoverKind::Forbid:
            answer.is_yes = witness_.forbid(now, lease);
            break;
        case FailoverKind::Notify:
            answer.is_yes = true;
            break;
    }
    answer.newest_write = witness_.note_revision(now, lease, question.newest_write);
    answer.waiting = witness_.candidates(now, lease);
    const auto since_boot =
        std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch());
    answer.clock_ms =
        clock_begin_ == 0 ? 0 : clock_begin_ + static_cast<std::uint64_t>(since_boot.count());
    return answer;
}

void LeaseRequests::reply(const Requester& requester,
                          const std::string& member,
                          const LeaseAnswer& answer) {
    core_.replies.reply(requester, {{"member", member},
                                    {"answered", true},
                                    {"yes", answer.is_yes},
                                    {"id", answer.id == 0 ? "" : hex16(answer.id)},
                                    {"maintenance", answer.is_in_maintenance},
                                    {"waiting", answer.waiting},
                                    {"newest_write", answer.newest_write},
                                    {"clock_ms", answer.clock_ms}});
}

}  // namespace memberd

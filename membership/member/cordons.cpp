#include "membership/member/cordons.hpp"

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "membership/member/core/arguments.hpp"
#include "membership/member/core/cordoned_view.hpp"
#include "membership/member/core/unknown_member.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

constexpr std::uint64_t kLongestSeconds = std::uint64_t{30} * 86'400;
// A member stores more cordons than it may create: each side of a partition may reach that limit.
constexpr std::size_t kKnownMax = 4 * kCordonCountMax;
constexpr Duration kAnnounceForOthersAfter = 5s;
constexpr Duration kTombstoneTtl = 1h;     // after its end
constexpr Duration kRecheckAfter = 300ms;  // A cordon has spread by then.
constexpr Duration kSettled = 1500ms;

Document document_of(const Cordon& cordon) {
    return {{"member", cordon.member},
            {"service", cordon.service},
            {"reason", cordon.reason},
            {"by", cordon.by},
            {"ends", rfc3339(WallTime{std::chrono::seconds(cordon.ends)})}};
}

std::string subject_of(const Cordon& cordon) {
    return cordon.service.empty() ? cordon.member : cordon.service + " on " + cordon.member;
}

// How many members or instances there are, and how many would be ready under a new cordon.
struct Remaining {
    std::size_t ready = 0;
    std::size_t all = 0;
};

Remaining remaining_after(const Cordon& cordon, const SharedView& view) {
    Remaining remaining;
    for (const auto& [name, member] : view.members()) {
        const bool stays = name != cordon.member;
        const bool is_alive = member.state == MemberState::Alive;
        if (cordon.service.empty()) {
            remaining.all += member.state == MemberState::Left ? 0 : 1;
            remaining.ready += stays && is_alive && member.health == Health::Ready ? 1 : 0;
        }
        for (const ServiceInstance& instance : member.services) {
            if (instance.service == cordon.service && instance.state != ServiceState::Ended) {
                ++remaining.all;
                remaining.ready +=
                    stays && is_alive && instance.state == ServiceState::Ready ? 1 : 0;
            }
        }
    }
    return remaining;
}

// The first live member may not know a cordon: it is new, or has restarted without a data
// directory. So the other members then take turns to announce it, one a second, by name.
Duration later_turn(const AgentCore& core) {
    Duration turn = 2 * kAnnounceForOthersAfter;
    for (const auto& [name, member] : core.recorder.view().members()) {
        if (name == core.config.name) {
            break;
        }
        turn += member.state == MemberState::Alive ? 1s : 0s;
    }
    return turn;
}

}  // namespace

Cordons::Cordons(AgentCore& core, OwnMetadata& metadata, ViewUpdater& view)
    : core_(core),
      metadata_(metadata),
      view_(view),
      fresh_(kCordonCountMax) {
    for (const auto& [cordon, is_announced_here] : core_.saved.cordons) {
        const WallTime ends{std::chrono::seconds(cordon.ends)};
        known_.push_back(
            {cordon, is_announced_here, {core_.moment(), std::nullopt, ends}, core_.now});
    }
    show("");
}

Cordons::Known* Cordons::find(const Cordon& cordon) {
    const auto found = std::ranges::find_if(
        known_, [&cordon](const Known& known) { return known.cordon.is_about_same(cordon); });
    return found == known_.end() ? nullptr : &*found;
}

const Cordon* Cordons::about(std::string_view member) const {
    const auto found = std::ranges::find_if(known_, [member](const Known& known) {
        return known.cordon.member == member && known.cordon.service.empty() &&
               !known.cordon.is_over;
    });
    return found == known_.end() ? nullptr : &found->cordon;
}

std::uint64_t Cordons::next_number(const Known* before) const {
    const auto now =
        static_cast<std::uint64_t>(std::max<std::int64_t>(unix_milliseconds(core_.wall), 1));
    return before == nullptr ? now : std::max(now, before->cordon.number + 1);
}

void Cordons::serve(const Requester& requester,
                    const local::Request& request,
                    const std::vector<std::string>& known) {
    Arguments arguments(request.arguments);
    const auto optional = [&](const char* key) {
        return request.arguments.contains(key) ? arguments.text(key) : std::string();
    };
    Cordon wanted;
    wanted.member = arguments.text("member");
    wanted.service = optional("service");
    wanted.reason = optional("reason");
    const std::string user = optional("user");
    wanted.by = (user.empty() ? "" : user + " on ") + core_.config.name;
    const std::uint64_t length = arguments.number("for_s", 1, kLongestSeconds, 0);
    const bool force = arguments.number("force", 0, 1, 0) == 1;
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (length == 0) {
        core_.replies.refuse(requester, "bad_request", "for_s is missing: a cordon must end");
    } else if (std::ranges::find(known, wanted.member) == known.end()) {
        core_.replies.refuse(requester, "unknown_member",
                             unknown_member_text(wanted.member, core_.recorder.view()));
    } else if (const Status given = add(wanted, std::chrono::seconds(length), force); !given) {
        core_.replies.refuse(requester,
                             given.error().code == ErrorCode::TooLarge ? "limit" : "refused",
                             given.error().text);
    } else {
        const Cordon& cordon = find(wanted)->cordon;
        bool waits = false;
        fresh_.for_each([&](Fresh& fresh) {
            if (fresh.cordon == cordon) {
                fresh.requester = requester;
                waits = true;
            }
        });
        if (!waits) {
            core_.replies.reply_when_saved(requester, Document{{"order", document_of(cordon)}});
        }
    }
}

void Cordons::serve_end(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string member = arguments.text("member");
    const std::string service =
        request.arguments.contains("service") ? arguments.text("service") : std::string();
    if (core_.replies.accept(requester, arguments)) {
        const std::optional<Cordon> ended = end(member, service);
        core_.replies.reply_when_saved(
            requester, Document{{"ended", ended ? document_of(*ended) : Document()}});
    }
}

Status Cordons::check(const Cordon& wanted, bool force) const {
    const MemberInfo* const member = core_.recorder.view().find(wanted.member);
    if (!wanted.service.empty() &&
        (member == nullptr || std::ranges::none_of(member->services, [&](const auto& each) {
             return each.service == wanted.service;
         }))) {
        return Error{ErrorCode::Conflict,
                     fmt::format("no instance of {} runs on {}", wanted.service, wanted.member)};
    }
    return force ? Status() : check_remaining(wanted);
}

Status Cordons::check_remaining(const Cordon& wanted) const {
    const Remaining remaining = remaining_after(wanted, core_.recorder.view());
    if (2 * remaining.ready < remaining.all) {
        return Error{ErrorCode::Conflict,
                     fmt::format("only {} of {} {} would be left", remaining.ready, remaining.all,
                                 wanted.service.empty() ? "members" : "instances")};
    }
    return {};
}

Status Cordons::add(Cordon wanted, Duration lasts, bool force) {
    if (Status good = check(wanted, force); !good) {
        return good;
    }
    Known* known = find(wanted);
    if (known == nullptr && known_.size() >= kCordonCountMax) {
        return Error{
            ErrorCode::TooLarge,
            fmt::format("there are {} cordons already, also counting those that have ended "
                        "lately",
                        known_.size())};
    }
    const Deadline ends(core_.now + lasts);
    // State the cordon's expiry in the cluster's time, because this machine's clock may be wrong.
    const Duration behind = core_.engine.clock_behind(core_.now);
    wanted.number = next_number(known);
    wanted.ends =
        static_cast<std::uint32_t>(unix_seconds(time_after(ends.utc(core_.moment()), behind)));
    const std::vector<Known> before = known_;
    if (known == nullptr) {
        known = &known_.emplace_back();
    }
    *known = {wanted, true, ends, core_.now};
    if (!announce()) {
        known_ = before;
        announce();
        return Error{ErrorCode::TooLarge,
                     "a name or the reason is too long, or this member has too many cordons and "
                     "tags; another one may have room"};
    }
    core_.log->info("{} is out of service: {}", subject_of(wanted), text_of(wanted));
    show(wanted.member);
    if (!force && !fresh_.is_full()) {
        fresh_.add({wanted, core_.now + kSettled, std::nullopt}, core_.now + kRecheckAfter);
    }
    return {};
}

// True if a later cordon of the same service is in force. If concurrent cordons leave too few
// members in service, the latest is withdrawn first.
bool Cordons::has_later(const Cordon& cordon) const {
    return std::ranges::any_of(known_, [&cordon](const Known& known) {
        const Cordon& other = known.cordon;
        return !other.is_over && other.service == cordon.service &&
               std::tie(other.number, other.member) > std::tie(cordon.number, cordon.member);
    });
}

void Cordons::recheck(Fresh fresh) {
    Known* const known = find(fresh.cordon);
    const bool is_unchanged = known != nullptr && known->cordon == fresh.cordon;
    const Status enough = is_unchanged ? check_remaining(fresh.cordon) : Status();
    if (!enough && !has_later(fresh.cordon)) {
        finish(*known);
        announce();
        show(fresh.cordon.member);
        if (fresh.requester) {
            core_.replies.refuse(*fresh.requester, "refused", enough.error().text);
        }
    } else if (!enough && core_.now < fresh.settled_at) {
        fresh_.add(std::move(fresh), core_.now + kRecheckAfter);
    } else if (fresh.requester) {
        core_.replies.reply_when_saved(*fresh.requester,
                                       Document{{"order", document_of(fresh.cordon)}});
    }
}

std::optional<Cordon> Cordons::end(std::string_view member, std::string_view service) {
    const auto found = std::ranges::find_if(known_, [&](const Known& known) {
        return known.cordon.member == member && known.cordon.service == service &&
               !known.cordon.is_over;
    });
    if (found == known_.end()) {
        return std::nullopt;
    }
    Cordon before = found->cordon;
    finish(*found);
    announce();
    show(before.member);
    return before;
}

void Cordons::forget(std::string_view member) {
    std::vector<std::string> services;
    for (const Known& known : known_) {
        if (known.cordon.member == member) {
            services.push_back(known.cordon.service);
        }
    }
    for (const std::string& service : services) {
        end(member, service);
    }
}

void Cordons::finish(Known& known) {
    known.cordon.number = next_number(&known);
    known.cordon.is_over = true;
    known.is_announced_here = true;
    core_.log->info("{} is no longer cordoned", subject_of(known.cordon));
}

void Cordons::on_change(const Change& change) {
    const std::string name(core_.pool[change.metadata].name());
    if (name == core_.config.name || change.kind == ChangeKind::Services) {
        return;
    }
    const std::vector<Cordon> cordons = core_.pool.open(change.metadata).cordons;
    const bool is_alive = change.kind != ChangeKind::Forgotten && !is_gone(change.claim.state);
    if (is_alive && !cordons.empty()) {
        announced_.insert_or_assign(name, cordons);
    } else {
        announced_.erase(name);
    }
    for (const Cordon& cordon : cordons) {
        learn(cordon);
    }
}

void Cordons::learn(const Cordon& cordon) {
    Known* known = find(cordon);
    if (known != nullptr && !is_newer(cordon, known->cordon)) {
        return;
    }
    // A cordon's expiry is in the cluster's time, so correct for this machine's clock offset.
    const Duration behind = core_.engine.clock_behind(core_.now);
    const Instant ends =
        instant_of(WallTime{std::chrono::seconds(cordon.ends)}, core_.moment()) - behind;
    if (known == nullptr) {
        const bool is_forgotten = core_.now >= ends + kTombstoneTtl && !is_announced(cordon);
        if (is_forgotten || known_.size() >= kKnownMax) {
            return;
        }
        known = &known_.emplace_back();
    }
    const bool counted = !known->cordon.member.empty() && !known->cordon.is_over;
    *known = {cordon, false, Deadline(ends), core_.now};
    must_announce_ = true;
    if (!cordon.is_over) {
        core_.log->info("{} is out of service: {}", subject_of(cordon), text_of(cordon));
    } else if (counted) {
        core_.log->info("{} is no longer cordoned", subject_of(cordon));
    }
    show(cordon.member);
}

bool Cordons::is_announced(const Cordon& cordon) const {
    return std::ranges::any_of(announced_, [&cordon](const auto& entry) {
        return std::ranges::find(entry.second, cordon) != entry.second.end();
    });
}

bool Cordons::is_first_alive() const {
    const auto& members = core_.recorder.view().members();
    const auto first = std::ranges::find_if(
        members, [](const auto& entry) { return entry.second.state == MemberState::Alive; });
    return first != members.end() && first->first == core_.config.name;
}

void Cordons::advance() {
    for (Fresh& fresh : fresh_.take_late(core_.now)) {
        recheck(std::move(fresh));
    }
    if (must_announce_) {
        announce();
    }
}

void Cordons::announce_for_others() {
    std::vector<Known> before = known_;
    bool takes_over = false;
    for (Known& known : known_) {
        if (known.is_announced_here || is_announced(known.cordon)) {
            known.announced_at = core_.now;
        } else if (core_.now - known.announced_at >=
                   (is_first_alive() ? kAnnounceForOthersAfter : later_turn(core_))) {
            known.is_announced_here = takes_over = true;
        }
    }
    if (takes_over && !announce()) {  // The metadata is full; retry later.
        for (Known& known : before) {
            known.announced_at = core_.now;
        }
        known_ = std::move(before);
        announce();
    }
}

void Cordons::tick() {
    announce_for_others();
    std::vector<std::string> changed;
    bool has_news = false;
    for (Known& known : known_) {
        if (known.is_announced_here && !known.cordon.is_over && core_.now >= known.ends.at()) {
            finish(known);
            has_news = true;
            changed.push_back(known.cordon.member);
        }
    }
    has_news |=
        std::erase_if(known_, [this](const Known& known) {
            return core_.now >= known.ends.at() + kTombstoneTtl && !is_announced(known.cordon);
        }) > 0;
    if (has_news) {
        announce();
    }
    for (const std::string& member : changed) {
        show(member);
    }
}

void Cordons::clock_was_set() {
    bool has_news = false;
    for (Known& known : known_) {
        known.ends.clock_was_set(core_.moment());
        const auto ends = static_cast<std::uint32_t>(unix_seconds(known.ends.utc(core_.moment())));
        const Duration change =
            std::chrono::seconds(std::int64_t{ends} - std::int64_t{known.cordon.ends});
        if (known.is_announced_here && std::chrono::abs(change) > kClockPrecision) {
            known.cordon.ends = ends;
            known.cordon.number = next_number(&known);
            has_news = true;
        }
    }
    if (has_news) {
        announce();
        show("");
    }
}

bool Cordons::announce() {
    must_announce_ = false;
    core_.saved.cordons.clear();
    for (const Known& known : known_) {
        core_.saved.cordons.push_back({known.cordon, known.is_announced_here});
    }
    core_.must_save = true;
    return metadata_.renew();
}

// Gives the active cordons to the view, and refreshes `member` in it, unless the name is empty.
void Cordons::show(const std::string& member) {
    std::vector<Cordon> active;
    for (const Known& known : known_) {
        if (!known.cordon.is_over) {
            active.push_back(known.cordon);
        }
    }
    core_.recorder.set_cordons(std::move(active));
    core_.is_cordoned = about(core_.config.name) != nullptr;
    if (!member.empty()) {
        view_.show_again(member);
    }
}

}  // namespace memberd

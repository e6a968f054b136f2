#include "membership/member/core/own_metadata.hpp"

#include <algorithm>
#include <iterator>
#include <map>
#include <string_view>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/link_tags.hpp"
#include "membership/config/version.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/member/core/omitted_status.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;

// A member in a crash loop gives up its keys, but takes them back if it has found too few other
// owners this long after its start.
constexpr Duration kFindOthersFor = 10s;
constexpr Duration kLossCheckInterval = 20s;
constexpr Duration kClockWrongMin = 2s;
constexpr int kPeriodsAway = 16;
static_assert(kTroubleStatusOmitted.size() <= kTroubleBytesMax);

bool has_key(const TagList& tags, std::string_view key) {
    return std::ranges::any_of(tags, [key](const auto& tag) { return tag.first == key; });
}

auto key_attributes(auto& attributes) {
    return std::tie(attributes.key_id, attributes.accepted_keys, attributes.takes_keys,
                    attributes.keyring);
}

}  // namespace

Attributes wanted_attributes(const AgentConfig& config, const SavedState& saved) {
    Attributes attributes = config.attributes;
    const std::uint32_t weight = attributes.weight_milli;
    attributes.weight_milli = corrected_weight(saved.corrections, config.name, weight);
    attributes.set_weight_milli = attributes.weight_milli == weight ? 0 : weight;
    attributes.tags = combined_tags(config.attributes.tags, saved.overrides);
    for (const auto& [cordon, is_announced_here] : saved.cordons) {
        if (is_announced_here) {
            attributes.cordons.push_back(cordon);
        }
    }
    if (saved.overrides.maintenance) {
        attributes.health = Health::Draining;
    }
    if (saved.restarts.is_out) {
        attributes.weight_milli = 0;
        attributes.set_weight_milli = 0;
        attributes.health = Health::Unhealthy;
    }
    return attributes;
}

Metadata first_metadata(const AgentConfig& config,
                        const Attributes& attributes,
                        std::uint64_t instance,
                        const Endpoint& bound) {
    Metadata first;
    first.name = config.name;
    first.instance = instance;
    first.version = kProgramVersion;
    set_attributes(first, attributes);
    first.endpoint = config.advertise.value_or(bound);
    if (first.endpoint.port == 0) {
        first.endpoint.port = bound.port;
    }
    return first;
}

OwnMetadata::OwnMetadata(AgentCore& core, Attributes attributes)
    : core_(core),
      attributes_(std::move(attributes)),
      reachability_(core.now, to_string(core.address()), core.config.wording),
      next_loss_check_(core.now + kLossCheckInterval) {}

bool OwnMetadata::renew() {
    withhold(wanted_withheld());
    Attributes attributes = wanted_attributes(core_.config, core_.saved);
    key_attributes(attributes) = key_attributes(attributes_);
    return announce_before_status_tags(attributes);
}

void OwnMetadata::set_keys(std::uint32_t in_use,
                           std::vector<std::uint32_t> accepted,
                           bool takes_keys,
                           std::optional<KeyringReport> report) {
    const auto wanted =
        std::tuple(in_use, std::move(accepted), std::optional(takes_keys), std::move(report));
    if (key_attributes(attributes_) != wanted) {
        Attributes attributes = attributes_;
        key_attributes(attributes) = wanted;
        announce(std::move(attributes));
    }
}

void OwnMetadata::set_key_trouble(std::string trouble) {
    if (trouble != key_trouble_) {
        key_trouble_ = std::move(trouble);
        announce(attributes_);
    }
}

bool OwnMetadata::set_stopped_program(pid_t pid) {
    if (pid == stopped_pid_) {
        return false;
    }
    const pid_t before = std::exchange(stopped_pid_, pid);
    stopped_pid_ = renew() ? pid : before;
    return stopped_pid_ != before;
}

void OwnMetadata::follow_stopped_program() {
    const bool is_keyless = stopped_pid_ != 0 && may_stopped_member_give_up_keys(
                                                     core_.recorder.view(), core_.config.name);
    if (std::exchange(is_keyless_while_stopped_, is_keyless) != is_keyless && !renew()) {
        is_keyless_while_stopped_ = !is_keyless;
    }
}

bool OwnMetadata::set_own_tags(std::string_view prefix, TagList tags) {
    std::ranges::copy_if(own_tags_, std::back_inserter(tags),
                         [prefix](const auto& tag) { return !tag.first.starts_with(prefix); });
    Attributes attributes = attributes_;
    std::erase_if(attributes.tags,
                  [this](const auto& tag) { return has_key(own_tags_, tag.first); });
    const TagList before = std::exchange(own_tags_, std::move(tags));
    if (!announce(std::move(attributes))) {
        own_tags_ = before;
        return false;
    }
    return true;
}

void OwnMetadata::set_status_omitted(bool is_omitted) {
    if (std::exchange(is_status_omitted_, is_omitted) != is_omitted && !announce(attributes_)) {
        is_status_omitted_ = !is_omitted;
    }
}

bool OwnMetadata::has_own_tags(std::string_view prefix, const TagList& tags) const {
    TagList present;
    std::ranges::copy_if(own_tags_, std::back_inserter(present),
                         [prefix](const auto& tag) { return tag.first.starts_with(prefix); });
    return present == tags;
}

// The operator's tags (`attributes`) have priority in the size-limited metadata. If they don't fit,
// the agent drops its own status tags, and StatusAnnouncer later puts back those that fit.
bool OwnMetadata::announce_before_status_tags(const Attributes& attributes) {
    if (announce(attributes)) {
        return true;
    }
    const TagList before = own_tags_;
    std::erase_if(own_tags_,
                  [](const auto& tag) { return tag.first.starts_with(kStatusTagPrefix); });
    const TagList links_before = std::exchange(link_tags_, {});
    const bool was_omitted =
        std::exchange(is_status_omitted_, is_status_omitted_ || own_tags_ != before);
    if (!announce(attributes)) {
        is_status_omitted_ = was_omitted;
        own_tags_ = before;
        link_tags_ = links_before;
        return false;
    }
    return true;
}

bool OwnMetadata::set_link_tags(TagList tags) {
    const TagList before = std::exchange(link_tags_, std::move(tags));
    if (!announce(attributes_)) {
        link_tags_ = before;
        return false;
    }
    return true;
}

void OwnMetadata::return_without_keys(const Notice& held_back) {
    const Duration pause = held_back.wait;
    // A member that is declared dead again while it is damped, such as behind a firewall, waits
    // longer before it rejoins. Otherwise it would flap between dead and alive. After a pause it
    // doesn't wait: its observers would take the silence for an outage, and never learn.
    const bool waits = core_.now < core_.damped_until && !held_back.follows_pause;
    core_.damped_until = core_.now + pause;
    // A flapping member rejoins only after its peers could learn that its instances own no keys.
    returns_at_ = core_.now + (waits ? core_.timing.period * kPeriodsAway
                                     : core_.timing.membership.digest_settle);
    core_.log->warn(
        "the other members have removed {} again: it returns {}, and gives up its keys for {} s "
        "where enough other owners remain",
        core_.config.wording.self, waits ? "soon" : "at once",
        std::chrono::duration_cast<std::chrono::seconds>(pause).count());
    damped_ = rings_with_enough_owners(core_.recorder.view(), core_.config.name,
                                       core_.engine.services(core_.config.name));
    withhold(wanted_withheld());
}

// A flapping member announces new metadata when its wait to rejoin ends, which refutes its death.
// Any earlier metadata would do so too, so the member changes nothing while it waits.
void OwnMetadata::follow_removal() {
    const bool returns = returns_at_ && core_.now >= *returns_at_;
    if (!returns && core_.engine.status(core_.now).held_for > Duration::zero()) {
        return;
    }
    const bool has_waited = std::exchange(returns_at_, std::nullopt).has_value();
    const bool was_keyless = core_.withheld.has_members;
    withhold(wanted_withheld());
    if ((has_waited || core_.withheld.has_members != was_keyless) && !renew()) {
        damped_.has_members = false;  // The metadata has no room for kDampedTag.
        renew();
    }
}

Rings OwnMetadata::wanted_withheld() const {
    const bool is_poorly_reached = core_.reach == Reach::PoorForLong;
    if (!is_poorly_reached && (damped_.is_empty() || core_.now >= core_.damped_until)) {
        return {};
    }
    Rings rings = rings_with_enough_owners(core_.recorder.view(), core_.config.name,
                                           core_.engine.services(core_.config.name));
    return is_poorly_reached ? rings : common_rings(std::move(rings), damped_);
}

void OwnMetadata::withhold(Rings rings) {
    damped_ = core_.now < core_.damped_until ? common_rings(std::move(damped_), rings) : Rings();
    const bool has_reason = core_.now < core_.damped_until || core_.reach == Reach::PoorForLong;
    if (core_.withheld.has_members && !rings.has_members) {
        core_.log->info("this member owns keys again{}",
                        has_reason ? ": too few other members own any" : "");
    }
    for (const std::string& service : core_.withheld.services) {
        if (has_reason && !rings.services.contains(service)) {
            core_.log->info("service {} owns keys here again: too few other instances own any",
                            service);
        }
    }
    core_.withheld = std::move(rings);
}

// Announces the attributes if anything has changed.
bool OwnMetadata::announce(Attributes attributes) {
    const bool has_weight = core_.config.attributes.weight_milli > 0;
    if (core_.withheld.has_members || core_.gives_up_keys || is_keyless_while_stopped_) {
        attributes.weight_milli = 0;
        attributes.set_weight_milli = 0;
    }
    std::map<std::string, std::string> tags(attributes.tags.begin(), attributes.tags.end());
    for (const auto& [key, value] : own_tags_) {
        tags.insert_or_assign(key, value);
    }
    std::erase_if(tags, [](const auto& tag) {
        return tag.first.starts_with(kBrokenLinkTag) || tag.first == kDampedTag;
    });
    tags.insert(link_tags_.begin(), link_tags_.end());
    if (damped_.has_members && has_weight) {
        tags.emplace(kDampedTag, "true");
    }
    attributes.tags = TagList(tags.begin(), tags.end());
    attributes.trouble = core_.reach != Reach::Good ? kTroublePoorlyReached
                         : !problem().empty()       ? kCauseUnreached
                         : stopped_pid_ != 0
                             ? fmt::format("{}process {}", kTroubleStopped, stopped_pid_)
                         : loss_.is_high()       ? kCauseLosesPackets
                         : !key_trouble_.empty() ? key_trouble_
                         : is_status_omitted_    ? std::string(kTroubleStatusOmitted)
                                                 : clock_trouble();
    if (!check_tags(attributes.tags) ||
        !core_.engine.set_attributes(core_.now, attributes, core_.out)) {
        return false;
    }
    attributes_ = std::move(attributes);
    return true;
}

void OwnMetadata::serve_tags(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const auto& configured = core_.config.attributes.tags;
    Overrides overrides = core_.saved.overrides;
    if (request.op == "tags_set") {
        for (const auto& [key, value] : arguments.text_map("tags")) {
            set_tag(overrides, key, value);
        }
    } else if (request.op == "tags_unset") {
        for (const std::string& key : arguments.texts("keys")) {
            unset_tag(overrides, key, configured);
        }
    } else {
        const auto keys = arguments.texts("keys", Arguments::Need::Optional);
        std::erase_if(overrides.tags, [&keys](const auto& tag) {
            return keys.empty() || std::ranges::find(keys, tag.first) != keys.end();
        });
    }
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    Attributes attributes = attributes_;
    attributes.tags = combined_tags(configured, overrides);
    if (const Status status = check_tags(attributes.tags); !status) {
        core_.replies.refuse(requester, "limit", status.error().text);
        return;
    }
    if (attributes.tags != attributes_.tags && !announce_before_status_tags(attributes)) {
        core_.replies.refuse(requester, "limit",
                             "name, zone and tags together are larger than a member may be");
        return;
    }
    core_.saved.overrides = std::move(overrides);
    core_.replies.reply_when_saved(requester, Document{{"tags", tags()}});
}

void OwnMetadata::advance(std::uint64_t requests_received) {
    note_settled();
    follow_removal();
    watch_loss(requests_received);
    compare_clock();
    const bool was_unreached = !problem().empty();
    const std::string news = reachability_.update(
        core_.now, requests_received, core_.engine.status(core_.now), core_.engine.counters());
    if (was_unreached == problem().empty()) {
        // Announce whether this member gets no inbound requests: its peers can't observe the cause.
        announce(attributes_);
    }
    if (!news.empty()) {
        core_.log->warn("{}", news);
    }
}

// Each member measures and announces its own packet loss, because its peers can't tell which end of
// a link loses the packets.
void OwnMetadata::watch_loss(std::uint64_t requests_received) {
    if (core_.now < next_loss_check_) {
        return;
    }
    next_loss_check_ = core_.now + kLossCheckInterval;
    const bool was_high = loss_.is_high();
    const bool is_answered =
        std::exchange(received_at_last_check_, requests_received) != requests_received;
    loss_.note(tcp_connections(), is_answered);
    if (loss_.is_high() != was_high) {
        core_.log->warn("{}", was_high ? "this machine no longer loses packets"
                                       : "this machine loses many packets: look at its network "
                                         "card, its cable and its switch");
        announce(attributes_);
    }
}

// Announces this machine's clock offset. An offset below 2 s is ignored, and a drifting one is
// announced only in steps, so that the metadata doesn't change all the time.
void OwnMetadata::compare_clock() {
    const Duration behind = core_.engine.clock_behind(core_.now);
    const Duration now = std::chrono::abs(behind);
    const Duration told = std::chrono::abs(clock_behind_);
    const bool is_same_side = (behind > Duration::zero()) == (clock_behind_ > Duration::zero());
    const bool is_same = told == Duration::zero()
                             ? now < kClockWrongMin
                             : is_same_side && now > told / 2 && now < 2 * told;
    if (!is_same) {
        clock_behind_ = now < kClockWrongMin ? Duration::zero() : behind;
        core_.log->warn("this machine {}",
                        clock_trouble().empty() ? "has the right time again" : clock_trouble());
        announce(attributes_);
    }
}

std::string OwnMetadata::clock_trouble() const {
    return clock_behind_ == Duration::zero()
               ? ""
               : fmt::format("has a clock {:.0f} s {} the others",
                             seconds(std::chrono::abs(clock_behind_)),
                             clock_behind_ > Duration::zero() ? "behind" : "ahead of");
}

// A member in a crash loop owns no keys. It takes them back after a while without a crash, or if
// too few other members own keys: all members may crash for the same reason.
void OwnMetadata::note_settled() {
    CrashLoop& restarts = core_.saved.restarts;
    if (core_.is_stopping || restarts.starts.empty()) {
        return;
    }
    const Duration uptime = core_.now - core_.started.at;
    const bool is_settled = uptime >= kSettleTime;
    const bool is_needed =
        restarts.is_out && uptime >= kFindOthersFor &&
        !rings_with_enough_owners(core_.recorder.view(), core_.config.name, {}).has_members;
    if (!is_settled && !is_needed) {
        return;
    }
    const bool was_out = std::exchange(restarts.is_out, false);
    if (is_settled) {
        restarts.starts.clear();
    }
    if (was_out) {
        core_.log->info("this member owns keys again: {}",
                        is_settled ? "it has run for 5 minutes" : "too few other members own any");
        renew();
    }
    core_.must_save = core_.must_save || is_settled || was_out;
}

bool OwnMetadata::move_to(const Endpoint& address) {
    const Endpoint before = core_.address();
    Attributes attributes = attributes_;
    attributes.endpoint = address;
    if (address == before || !core_.engine.set_attributes(core_.now, attributes, core_.out)) {
        return false;
    }
    if (core_.engine.status(core_.now).alive > 1) {
        core_.log->warn("{} tells other members its new address: {}, no longer {}",
                        core_.config.wording.self, to_string(address), to_string(before));
    } else {
        core_.log->info("the address for other machines is {}", to_string(address));
    }
    const bool was_unreached = !problem().empty();
    reachability_ = Reachability(core_.now, to_string(address), core_.config.wording);
    if (was_unreached) {
        announce(attributes_);
    }
    return true;
}

Document OwnMetadata::tags() const {
    Document tags = Document::object();
    for (const auto& [key, value] : attributes_.tags) {
        tags[key] = value;
    }
    return tags;
}

void OwnMetadata::add_to(Document& info) const {
    const auto& overrides = core_.saved.overrides.tags;
    const std::optional<Maintenance>& maintenance = core_.saved.overrides.maintenance;
    Document sources = Document::object();
    Document hidden = Document::array();
    for (const auto& [key, value] : attributes_.tags) {
        const bool is_commanded = overrides.count(key) > 0 ||
                                  (maintenance && key == kMaintenanceTag) ||
                                  has_key(own_tags_, key);
        const bool is_fact = has_key(link_tags_, key) || key == kDampedTag ||
                             (has_key(own_tags_, key) && key.starts_with(kStatusTagPrefix));
        if (!is_fact) {
            sources[key] = is_commanded ? "command" : "configuration";
        }
    }
    for (const auto& [key, value] : overrides) {
        if (!value) {
            hidden.push_back(key);
        }
    }
    info["tags"] = tags();
    info["tag_sources"] = std::move(sources);
    info["tags_hidden"] = std::move(hidden);
    info["crash_loop"] = core_.saved.restarts.is_out;
    info["keyless_until"] = damped_.is_empty()
                                ? Document()
                                : Document(rfc3339(wall_time_of(core_.damped_until, core_.clock)));
}

}  // namespace memberd

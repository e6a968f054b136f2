#include "membership/addons/leases/lease_stores.hpp"

#include <algorithm>
#include <sstream>
#include <string_view>

#include "gossip/members/service_instance.hpp"
#include "membership/member_info.hpp"

namespace memberd {
namespace {

using failover::are_different_stores;
using failover::StoreClaim;

constexpr std::size_t kStoreProgramsMax = 4096;
// An Unnamed claim outlasts its programs, so that a job that runs each minute causes no gossip.
constexpr Duration kUnnamedClaimLasts = std::chrono::minutes(2);
constexpr Duration kIdentifyInterval = std::chrono::seconds(30);
constexpr std::string_view kClaimLetters = "-twch*";  // by StoreClaim

LeaseStores::AgentStore agent_store_of(const MemberInfo* member) {
    LeaseStores::AgentStore result;
    if (member != nullptr && member->is_on_ring() && member->tags.contains(kOwnStoreTag)) {
        std::istringstream(member->tags.at(kOwnStoreTag)) >> result.address >> result.store;
    }
    return result;
}

// The first member speaks for all that have this address, because only it refreshes the identity.
const std::string& store_at_address(const std::map<std::string, std::string>& users) {
    return users.begin()->second;
}

using ClaimsByStore = std::map<std::string, std::map<std::string, StoreClaim>>;  // then by digest

// Each word follows a space.
std::string words_of(const ClaimsByStore& by_store) {
    std::string words;
    for (const auto& [store, claims] : by_store) {
        words += ' ' + store + ':';
        for (const auto& [lease, claim] : claims) {
            words += ' ' + (kClaimLetters[static_cast<std::size_t>(claim)] + lease);
        }
    }
    return words;
}

}  // namespace

std::vector<LeaseStores::Claim> LeaseStores::claims_of(const MemberInfo& member) {
    std::vector<Claim> result;
    const auto tag = member.tags.find(kStoreClaimsTag);
    if (tag == member.tags.end()) {
        return result;
    }
    std::istringstream words(tag->second);
    std::string store;
    for (std::string word; words >> word;) {
        if (const std::size_t letter = kClaimLetters.find(word.front()); word.ends_with(':')) {
            store = word.substr(0, word.size() - 1);
        } else if (letter != std::string_view::npos) {
            result.push_back({member.name, store, word.substr(1), static_cast<StoreClaim>(letter)});
        }
    }
    return result;
}

void LeaseStores::set_store_of(const std::string& member,
                               const AgentStore& before,
                               const AgentStore& after) {
    if (const auto users = users_.find(before.address);
        users != users_.end() && users->second.erase(member) > 0 && users->second.empty()) {
        users_.erase(users);
    }
    if (!after.address.empty()) {
        users_[after.address][member] = after.store;
    }
}

void LeaseStores::set_own(const AgentStore& own) {
    if (own != own_) {
        set_store_of(self_, std::exchange(own_, own), own);
        has_changed_ = true;
    }
}

void LeaseStores::set_setting(const AgentStore& setting) {
    if (std::exchange(setting_, setting) != setting) {
        set_own(setting);
        identify_at_ = Instant();
    }
}

void LeaseStores::on_identified(const AgentStore& found) {
    const bool is_own = setting_.address.empty() ? found.address == failover::short_digest("")
                                                 : found.address == setting_.address;
    if (is_own) {
        set_own(found);
    }
}

void LeaseStores::on_member_changed(Instant now,
                                    const MemberInfo* before,
                                    const MemberInfo* after) {
    const std::string& name = (after != nullptr ? after : before)->name;
    if (name == self_) {
        return;
    }
    set_store_of(name, agent_store_of(before), agent_store_of(after));
    const bool is_live = after != nullptr && after->is_on_ring();
    if (auto known = claims_.extract(name); known && (!is_live || after->id != before->id)) {
        // A holder outlives its agent, and the agent's next run doesn't know it at first.
        for (Claim& claim : known.mapped()) {
            lingering_.emplace(now + failover::kClaimLasts, std::move(claim));
        }
    }
    if (auto claims = is_live ? claims_of(*after) : std::vector<Claim>(); !claims.empty()) {
        if (std::ranges::any_of(claims, [this](const Claim& claim) {
                return are_different_stores(claim.store, last_store_);
            })) {
            last_store_until_ = now;  // Two idle claims would make each other come and go.
        }
        claims_[name] = std::move(claims);
        has_changed_ = true;
    }
}

void LeaseStores::observe(Instant now, const SharedMembers& members, bool is_list_whole) {
    is_list_whole_ = is_list_whole;
    members.for_each_change(
        std::exchange(seen_, members),
        [&](const std::string& /*name*/, const MemberInfo* before, const MemberInfo* after) {
            on_member_changed(now, before, after);
        });
    lingering_.erase(lingering_.begin(), lingering_.upper_bound(now));
    std::erase_if(programs_, [now](const auto& entry) { return now >= entry.second.ends_at; });
}

// Visits the claims of the other members.
template <typename Visit>
void LeaseStores::for_each_claim(const Visit& visit) const {
    for (const auto& [member, claims] : claims_) {
        std::ranges::for_each(claims, visit);
    }
    for (const auto& [end, claim] : lingering_) {
        visit(claim);
    }
}

std::vector<LeaseStores::Claim> LeaseStores::rivals_of(const std::string& lease,
                                                       const std::string& store) const {
    const std::string digest = failover::short_digest(lease);
    std::vector<Claim> result;
    const auto consider = [&](const Claim& claim) {
        if (claim.claim != StoreClaim::None && (claim.lease == digest || claim.lease.empty()) &&
            are_different_stores(claim.store, store)) {
            result.push_back(claim);
        }
    };
    // A member's word about this name overrides its Unnamed claim, but not that of an ended run.
    for (const auto& [member, claims] : claims_) {
        for (const Claim& claim : claims) {
            const auto overrides = [&](const Claim& named) {
                return named.lease == digest && named.store == claim.store;
            };
            if (!claim.lease.empty() || std::ranges::none_of(claims, overrides)) {
                consider(claim);
            }
        }
    }
    for (const auto& [end, claim] : lingering_) {
        consider(claim);
    }
    for (auto local = programs_.lower_bound({lease, ""});
         local != programs_.end() && local->first.first == lease; ++local) {
        consider({self_, local->second.use.store, digest, local->second.announced});
    }
    return result;
}

// True if most of the agents that name a store name this one, or if none does.
bool LeaseStores::is_usual(const failover::StoreUse& use) const {
    std::size_t same_count = 0;
    std::size_t count = 0;
    for (const auto& [address, users] : users_) {
        const bool is_same = address == use.address || store_at_address(users) == use.store;
        same_count += is_same ? users.size() : 0;
        count += users.size();
    }
    return count == 0 || 2 * same_count > count;
}

LeaseStores::Ruling LeaseStores::on_use(Instant now,
                                        const std::string& lease,
                                        const failover::StoreUse& use) {
    const std::pair key(lease, use.run);
    if (use.claim == StoreClaim::None) {
        has_changed_ = programs_.erase(key) > 0 || has_changed_;
        return {};
    }
    if (programs_.size() >= kStoreProgramsMax && !programs_.contains(key)) {
        return {};
    }
    if (!use.is_explicit) {
        on_identified({use.address, use.store});
    }
    Program& program = programs_[key];
    program.announced_since = program.use.store == use.store ? program.announced_since : kNever;
    program.use = use;
    program.ends_at = now + failover::kClaimLasts;
    program.is_usual = is_usual(use);

    std::vector<failover::RivalClaim> rivals;
    Claim strongest;
    for (const Claim& rival : rivals_of(lease, use.store)) {
        rivals.push_back({rival.claim, rival.store < use.store});
        strongest = rival.claim > strongest.claim && !rival.lease.empty() ? rival : strongest;
    }
    // An explicit store may be meant for this name, as for a lock that two clusters share. The wait
    // for objections would slow each use of that lock.
    const bool has_settled = program.is_usual || use.is_explicit ||
                             now - failover::kClaimSettlesAfter >= program.announced_since;
    const Duration start = is_list_whole_ ? failover::kClaimsKnownAfter : failover::kClaimLasts;
    const auto [verdict, announced] = failover::decide_claim(
        {use.claim, program.is_usual, has_settled && now >= started_at_ + start}, rivals);

    has_changed_ = std::exchange(program.announced, announced) != announced || has_changed_;
    program.announced_since =
        announced == StoreClaim::None ? kNever : std::min(program.announced_since, now);
    last_store_ = use.store;
    last_store_until_ = must_name_claims() ? now : now + kUnnamedClaimLasts;
    return {verdict, strongest.member};
}

// Locks change hands too often to gossip each change. So while this agent knows of only one store,
// it claims all names there at once. A candidate of another store waits until it names its claims.
bool LeaseStores::must_name_claims() const {
    bool must_name = std::ranges::any_of(programs_, [this](const auto& entry) {
        return !entry.second.is_usual || are_different_stores(entry.second.use.store, last_store_);
    });
    for_each_claim([&](const Claim& claim) {
        must_name = must_name || are_different_stores(claim.store, last_store_);
    });
    return must_name;
}

// A withdrawn claim is listed too, so that the other agents go on naming theirs. If the claims
// don't fit into the tag, it claims all names, and lists only those about which a candidate must
// know.
std::string LeaseStores::named_claims_text() const {
    ClaimsByStore own;
    for (const auto& [key, program] : programs_) {
        StoreClaim& claim = own[program.use.store][failover::short_digest(key.first)];
        claim = std::max(claim, program.announced);
    }
    std::string words = words_of(own);
    if (words.size() > kTagValueBytesMax) {
        ClaimsByStore unnamed;
        ClaimsByStore answers;  // first, because the cut must spare them
        ClaimsByStore listed = own;
        for (auto& [store, claims] : listed) {
            unnamed[store][""] = StoreClaim::Unnamed;
            std::erase_if(claims,
                          [](const auto& one) { return one.second >= StoreClaim::Cleared; });
            for_each_claim([&](const Claim& other) {
                const bool asks =
                    other.claim == StoreClaim::Tentative || other.claim == StoreClaim::Wanted;
                if (are_different_stores(other.store, store) &&
                    (asks || own[store].contains(other.lease))) {
                    (asks ? answers[store] : claims)[other.lease] = own[store][other.lease];
                }
            });
        }
        words = words_of(unnamed) + words_of(answers) + words_of(listed) + ' ';
        words.erase(words.rfind(' ', kTagValueBytesMax));
    }
    return words.empty() ? "" : words.substr(1);
}

TagList LeaseStores::tags(Instant now) const {
    TagList result;
    if (!own_.address.empty()) {
        result.emplace_back(kOwnStoreTag, own_.address + ' ' + own_.store);
    }
    const bool has_claim = !programs_.empty() || now < last_store_until_;
    const std::string claims = !has_claim           ? ""
                               : must_name_claims() ? named_claims_text()
                                                    : last_store_ + ": *";
    if (!claims.empty()) {
        result.emplace_back(kStoreClaimsTag, claims);
    }
    return result;
}

bool LeaseStores::has_former_address(const Program& program) const {
    return !program.use.is_explicit && !own_.address.empty() && program.use.address != own_.address;
}

std::set<LeaseStores::Mismatch> LeaseStores::mismatches() const {
    std::set<Mismatch> result;
    const auto commonest =
        std::ranges::max_element(users_, {}, [](const auto& entry) { return entry.second.size(); });
    if (!own_.address.empty() && are_different_stores(store_at_address(users_.at(own_.address)),
                                                      store_at_address(commonest->second))) {
        result.insert({Mismatch::Kind::Agent, "", commonest->second.begin()->first});
    }
    for (const auto& [key, program] : programs_) {
        if (has_former_address(program) && are_different_stores(program.use.store, own_.store)) {
            result.insert({Mismatch::Kind::Program, key.first, ""});
        }
        const std::vector<Claim> rivals = rivals_of(key.first, program.use.store);
        const auto holder = std::ranges::find(rivals, StoreClaim::Held, &Claim::claim);
        if (holder != rivals.end()) {
            result.insert({Mismatch::Kind::Lease, key.first, holder->member});
        }
    }
    return result;
}

// An identity may be out of date, as after a restore. So the agent also asks again while it
// differs.
bool LeaseStores::pop_identification(Instant now) {
    if (setting_.store.size() != failover::kDigestDigits || now < identify_at_) {
        return false;  // There is no setting, or it tells the whole identity.
    }
    const auto is_in_doubt = [this](const std::string& other) {
        return !are_different_stores(other, setting_.store) &&
               (own_ == setting_ || are_different_stores(other, own_.store));
    };
    const bool speaks_for_address = users_.at(own_.address).begin()->first == self_;
    const bool is_needed =
        std::ranges::any_of(users_,
                            [&](const auto& entry) {
                                return speaks_for_address && entry.first != own_.address &&
                                       is_in_doubt(store_at_address(entry.second));
                            }) ||
        std::ranges::any_of(programs_, [&](const auto& entry) {
            return has_former_address(entry.second) && is_in_doubt(entry.second.use.store);
        });
    identify_at_ = is_needed ? now + kIdentifyInterval : identify_at_;
    return is_needed;
}

}  // namespace memberd

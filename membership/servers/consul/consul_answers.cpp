#include "membership/servers/consul/consul_answers.hpp"

#include <algorithm>
#include <set>
#include <utility>

#include <nlohmann/json.hpp>
#include <xxhash.h>

#include "membership/addons/services/consul_tags.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/servers/http/changed_instances.hpp"

namespace memberd::consul {
namespace {

constexpr Duration kUnusedMax = std::chrono::minutes(15);
// A client's index from this value on is ignored, so that it can't make an answer's index overflow.
constexpr std::uint64_t kIndexMax = std::uint64_t{1} << 62U;
constexpr std::size_t kQuestionsMax = 100'000;
// The cached answers may take the larger of these. The second is enough for a client that follows
// all services, if members have about six instances each.
constexpr std::size_t kBodyBytesMax = std::size_t{16} << 20U;
constexpr std::size_t kBodyBytesPerMemberMax = std::size_t{16} << 10U;
constexpr std::chrono::hours kDeadListed{1};

using Subjects = std::set<std::string, std::less<>>;

// The inputs of the answers at one moment.
struct Shown {
    const SharedView& view;
    const LostServices& lost_services;
    const Scope& scope;
};

// Adds the services and nodes whose cached answers depend on `member`.
void add_subjects(const MemberInfo& member, const Shown& shown, Subjects& subjects) {
    subjects.insert({subject_of_node(member.name), kSubjectOfCatalog});
    for (const ServiceInstance& instance : services_of(shown.lost_services, member)) {
        subjects.insert(subject_of_service(instance.service));
        if (const std::string_view node = tag_value(instance, kNodeTag); !node.empty()) {
            subjects.insert(subject_of_node(node));
        }
    }
}

// Adds the agentless nodes registered on `member`, and their services, to those whose cached
// answers are invalidated. These answers combine the data of several members.
void add_external(const MemberInfo& member, const Shown& shown, Subjects& subjects) {
    for (const ServiceInstance& instance : services_of(shown.lost_services, member)) {
        if (const std::string_view node = tag_value(instance, kNodeTag); !node.empty()) {
            subjects.insert(subject_of_service(instance.service));
            subjects.insert(subject_of_node(node));
        }
    }
}

bool has_same_catalog(const MemberInfo& before, const MemberInfo& after) {
    return std::ranges::equal(before.services, after.services, [](const auto& a, const auto& b) {
        return a.service == b.service && a.tags == b.tags &&
               (a.state == ServiceState::Ended) == (b.state == ServiceState::Ended);
    });
}

// Adds what a change of a live member's instances concerns. Returns false if the change may concern
// all of the member's services, as that of a node's check does.
bool add_instance_subjects(const MemberInfo& before, const MemberInfo& after, Subjects& subjects) {
    if (!after.is_on_ring() || !is_same_but_for_instances(before, after)) {
        return false;
    }
    for (const ServiceInstance* const instance : changed_instances(&before, &after)) {
        if (!tag_value(*instance, kCheckTag).empty() || !tag_value(*instance, kNodeTag).empty()) {
            return false;
        }
        subjects.insert({subject_of_service(instance->service), subject_of_node(after.name)});
    }
    if (!has_same_catalog(before, after)) {
        subjects.insert(kSubjectOfCatalog);
    }
    return true;
}

// `index` is that of `after`.
Subjects changed_subjects(const Shown& before, const Shown& after, const ServiceIndex& index) {
    Subjects changed;
    const auto compare = [&](const std::string& name, const auto*, const auto*) {
        const MemberInfo* const known = before.view.find(name);
        const MemberInfo* const member = after.view.find(name);
        if (known != nullptr && member != nullptr &&
            add_instance_subjects(*known, *member, changed)) {
            return;
        }
        if (member != nullptr) {
            add_subjects(*member, after, changed);
        }
        if (known != nullptr) {
            add_subjects(*known, before, changed);
        }
    };
    after.view.members().for_each_change(before.view.members(), compare);
    after.lost_services.for_each_change(before.lost_services, compare);
    for (const auto& [name, member] : after.view.members().not_alive()) {
        if (is_listed(member, before.scope) != is_listed(member, after.scope)) {
            add_subjects(member, after, changed);
        }
    }
    for (const MemberInfo* const host : index.members_for("")) {
        add_external(*host, after, changed);
    }
    return changed;
}

}  // namespace

std::string subject_of_service(std::string_view name) {
    return "service " + lower_case(name);
}

std::string subject_of_node(std::string_view name) {
    return "node " + lower_case(name);
}

Answers::Answers(std::string datacenter, std::string self)
    : scope_{std::move(datacenter), std::move(self), ""} {}

Answers::Answer Answers::latest(const Question& question,
                                const Snapshot& snapshot,
                                std::uint64_t seen,
                                bool must_answer) {
    follow(snapshot);
    if (entries_.size() >= kQuestionsMax && !entries_.contains(question.text)) {
        forget_unused(snapshot.taken);
    }
    Entry& entry = entries_[question.text];
    entry.used_at = snapshot.taken;
    SharedText body = entry.text.body();
    const bool is_paced = !entry.pace.allows(snapshot.taken);
    // A watcher that is behind gets the answer that the other watchers have. A newer one would put
    // those behind in turn, and none would ever wait.
    if (is_paced && !must_answer && (seen == entry.index || (seen < entry.index && body))) {
        return {entry.index, seen == entry.index ? nullptr : body};
    }
    const auto milliseconds = static_cast<std::uint64_t>(unix_milliseconds(os_wall_time()));
    const auto make = [&] {
        AnswerText text = question.answer(snapshot, scope_, revisions_, entry.text);
        SharedText made = text.body();
        keep(entry, std::move(text));
        return made;
    };
    if (!entry.is_current) {
        body = make();
        if (!is_paced) {  // Queries that never wait must not prolong the wait of the watchers.
            entry.pace.spend(snapshot.taken, body->size());
        }
        const std::uint64_t digest = XXH3_64bits(body->data(), body->size());
        if (entry.index == 0 || entry.digest != digest) {
            entry.index = std::max(entry.index + 1, milliseconds);
        }
        entry.digest = digest;
        entry.subject = question.subject;
        entry.is_current = true;
    }
    if (seen > std::max(entry.index, milliseconds) && seen < kIndexMax) {
        entry.index = seen + 1;
    }
    if (!must_answer && entry.index <= seen) {
        return {entry.index, nullptr};
    }
    return {entry.index, body ? body : make()};
}

// Invalidates the answers that the new snapshot may change.
void Answers::follow(const Snapshot& snapshot) {
    const WallTime now = os_wall_time();
    const std::int64_t minute = unix_seconds(now) / 60;
    const bool lacked_cluster = std::exchange(lacks_cluster_, snapshot.lacks_cluster());
    if (view_ == snapshot.view && minute_ == minute && lacked_cluster == lacks_cluster_) {
        return;
    }
    Scope scope = scope_;
    scope.dead_before = rfc3339(now - kDeadListed);
    scope.index = &index_;
    follow_members(snapshot);
    const Subjects changed =
        changed_subjects({*view_, *lost_services_, scope_},
                         {*snapshot.view, *snapshot.lost_services, scope}, index_);
    for (auto& [text, entry] : entries_) {
        if (entry.subject.empty() || changed.contains(entry.subject)) {
            entry.is_current = false;
        }
        if (snapshot.taken - entry.used_at > kUnusedMax) {
            drop_body(entry);
        }
    }
    scope_ = std::move(scope);
    minute_ = minute;
    view_ = snapshot.view;
    lost_services_ = snapshot.lost_services;
}

void Answers::follow_members(const Snapshot& snapshot) {
    const auto revise = [&](const std::string& name, const auto*, const auto*) {
        const MemberInfo* const member = snapshot.view->find(name);
        index_.remove(view_->find(name), *lost_services_);
        index_.add(member, *snapshot.lost_services);
        if (member == nullptr) {
            revisions_.erase(name);
        } else {
            revisions_[name] = ++last_revision_;
        }
    };
    snapshot.view->members().for_each_change(view_->members(), revise);
    snapshot.lost_services->for_each_change(*lost_services_, revise);
}

// Evicts the cached answers that are unused for kUnusedMax, or all if there is none such. A
// blocking query on an evicted one gets its answer again, with a new index.
void Answers::forget_unused(Instant now) {
    const bool are_all_used = std::ranges::none_of(
        entries_, [now](const auto& one) { return now - one.second.used_at > kUnusedMax; });
    for (auto entry = entries_.begin(); entry != entries_.end();) {
        const bool is_over = are_all_used || now - entry->second.used_at > kUnusedMax;
        if (is_over) {
            drop_body(entry->second);
        }
        entry = is_over ? entries_.erase(entry) : std::next(entry);
    }
}

void Answers::keep(Entry& entry, AnswerText text) {
    drop_body(entry);
    const std::size_t room =
        std::max(kBodyBytesMax, kBodyBytesPerMemberMax * view_->members().size());
    if (text.memory_bytes() > room) {
        return;
    }
    if (body_bytes_ + text.memory_bytes() > room) {
        for (auto& [key, other] : entries_) {
            drop_body(other);
        }
    }
    body_bytes_ += text.memory_bytes();
    entry.text = std::move(text);
}

void Answers::drop_body(Entry& entry) {
    body_bytes_ -= std::exchange(entry.text, {}).memory_bytes();
}

}  // namespace memberd::consul

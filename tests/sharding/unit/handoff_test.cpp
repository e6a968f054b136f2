// Instances of Cluster::keep() in a simulated cluster: whatever comes, stops, dies or freezes, no
// acknowledged write is lost. chaos/model/handoff visits all states of three instances; these
// games have more instances, real rings and up to three replicas.
//
// MEMBERD_HANDOVERS=300 plays so many games of each kind, MEMBERD_HANDOVER=17 only the one with
// this seed.
#include "membership/client/handoff/handoff.hpp"

#include <algorithm>
#include <functional>
#include <initializer_list>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include <gtest/gtest.h>

#include "detector/base/random.hpp"
#include "tests/support/rounds.hpp"

namespace memberd {
namespace {

using namespace std::chrono_literals;
using handoff::Handoff;
using handoff::Work;
using Micro = std::chrono::microseconds;

constexpr int kKeys = 30;
constexpr std::size_t kWriters = 4;
constexpr auto kDelays = {1ms, 3ms, 10ms, 40ms};
constexpr auto kNoticed = 600ms;  // so long until others hold a member dead

// What an instance tells the others.
struct Told {
    std::uint32_t weight_milli = 0;
    handoff::WireState keys;

    bool operator==(const Told&) const = default;
};

using Tellers = std::map<std::string, Told>;

class Node;

// All that happens, in order.
class Stage {
  public:
    // Returns how long to wait before the next step, or nothing if this was the last one.
    using Step = std::function<std::optional<Micro>()>;

    Stage(std::uint64_t seed, std::size_t number_of_copies)
        : copies(number_of_copies),
          random_(seed) {}

    template <typename T>
    T choose(std::initializer_list<T> values) {
        return *(values.begin() + random_.below(values.size()));
    }

    template <typename T>
    const T& choose(const std::vector<T>& values) {
        return values[random_.below(values.size())];
    }

    Micro way() { return choose(kDelays); }

    void later(Micro delay, std::function<void()> act) {
        coming_.emplace(std::pair(now + delay, ++count_), std::move(act));
    }

    void start(Step step, Micro delay = 0us) {
        later(delay, [this, step = std::move(step)] {
            if (const auto next = step()) {
                start(step, *next);
            }
        });
    }

    void run(Micro time) {
        const handoff::Time end = now + time;
        while (!coming_.empty() && coming_.begin()->first.first <= end) {
            const auto next = coming_.extract(coming_.begin());
            now = next.key().first;
            next.mapped()();
        }
        now = end;
    }

    bool run_until_settled() {
        for (const handoff::Time end = now + 60s; !is_settled(); run(10ms)) {
            if (now > end) {
                return false;
            }
        }
        return true;
    }

    std::uint32_t new_run() { return ++runs_ << 8U; }

    [[nodiscard]] std::vector<std::shared_ptr<Node>> present() const;
    [[nodiscard]] bool is_settled() const;

    // The ring of these instances. All with the same weights share it.
    const ServiceTable& table(const Tellers& view) {
        std::map<std::string, std::uint32_t> weights;
        for (const auto& [name, told] : view) {
            weights[name] = told.weight_milli;
        }
        const auto [found, is_new] = tables_.try_emplace(weights);
        if (is_new) {
            Members members;
            for (const auto& [name, weight] : weights) {
                ServiceInstance instance;
                instance.service = "kv";
                instance.weight_milli = weight;
                MemberInfo member;
                member.name = name;
                member.services = {std::move(instance)};
                members.emplace(name, std::move(member));
            }
            found->second = ServiceTable().updated(View(1, 1, "", std::move(members)), "kv");
        }
        return found->second;
    }

    const std::size_t copies;
    handoff::Time now{};
    handoff::Time whole_at{};  // No network is cut since then.
    std::map<std::string, std::shared_ptr<Node>> nodes;
    std::map<std::string, int> acknowledged;
    std::vector<std::string> lost;

  private:
    Random random_;
    std::map<std::pair<handoff::Time, std::uint64_t>, std::function<void()>> coming_;
    std::uint64_t count_ = 0;
    std::uint32_t runs_ = 0;
    std::map<std::map<std::string, std::uint32_t>, ServiceTable> tables_;
};

// An instance, its data, and what it knows of the others.
class Node : public std::enable_shared_from_this<Node> {
  public:
    Node(Stage& stage, const std::string& member)
        : name(member + "/kv/1"),
          handoff({.copies = stage.copies, .has_take = true}, stage.new_run()),
          member_(member),
          stage_(stage) {}

    void begin() {
        const auto others = stage_.present();
        has_joined =
            std::ranges::none_of(others, [](const auto& node) { return node->weight_milli > 0; });
        weight_milli = has_joined ? 1000 : 0;
        for (const auto& node : others) {
            view_[node->member_] = *node->told_;
        }
        const auto earlier = stage_.nodes.find(name);
        version_ = earlier == stage_.nodes.end() ? 0 : earlier->second->version_;
        stage_.nodes[name] = shared_from_this();
        tell();
        stage_.start([self = shared_from_this()] { return self->follow(); });
    }

    [[nodiscard]] bool is_settled() const {
        return has_joined && !is_frozen && view_.size() == stage_.present().size() &&
               handoff.is_settled();
    }

    void tell() {
        const Told telling{weight_milli, handoff.wire_state()};
        if (is_alive && told_ != telling) {
            told_ = telling;
            ++version_;
            tell_others(told_);
        }
    }

    void end(Micro noticed_after) {
        is_alive = false;
        ++version_;
        tell_others(std::nullopt, noticed_after);
    }

    // Others hold it dead after a while. They know that it is back before it knows that it was
    // away.
    void freeze(Micro time) {
        is_frozen = true;
        is_fresh_ = false;
        for (const auto& node : stage_.present()) {
            stage_.later(kNoticed + stage_.way(),
                         [node, self = shared_from_this()] { node->miss(*self); });
        }
        stage_.later(time, [self = shared_from_this()] { self->go_on(); });
    }

    // It sees only those of its part for a while.
    void cut(std::size_t new_part, Micro time) {
        part = new_part;
        for (const auto& node : stage_.present()) {
            stage_.later(kNoticed + stage_.way(),
                         [node, self = shared_from_this()] { self->miss(*node); });
        }
        stage_.later(time, [self = shared_from_this()] { self->join_again(); });
    }

    [[nodiscard]] std::vector<std::string> names(const std::string& key) const {
        return replica_names(stage_.table(view_).ring(), ring_key_hash(key), stage_.copies);
    }

    // Who keeps the key, if it is here. Without a token, it must be the owner.
    [[nodiscard]] ReplicaSet find(const std::string& key, std::uint32_t token = 0) const {
        if (!is_alive || is_frozen) {
            return {};
        }
        return handoff
            .admit(stage_.now, stage_.table(view_).ring(), link(), ring_key_hash(key), token)
            .value_or(ReplicaSet());
    }

    const std::string name;
    Handoff handoff;
    std::map<std::string, int> data;
    std::multiset<std::uint64_t> inside;  // the hashes of the keys that are being changed
    std::uint32_t weight_milli = 0;
    std::size_t part = 0;
    bool has_joined = false;
    bool is_alive = true;
    bool is_frozen = false;
    bool is_stopping = false;

  private:
    void tell_others(const std::optional<Told>& telling, Micro delay = 0us) {
        for (const auto& [other, node] : stage_.nodes) {
            stage_.later(delay + stage_.way(),
                         [node = node, self = shared_from_this(), version = version_, telling] {
                             node->hear(self, version, telling);
                         });
        }
    }

    void hear(const std::shared_ptr<Node>& from, int version, const std::optional<Told>& telling) {
        if (is_frozen || stage_.nodes.at(from->name)->part != part) {
            stage_.later(10ms,
                         [=, self = shared_from_this()] { self->hear(from, version, telling); });
            return;
        }
        int& heard = heard_.try_emplace(from->name, -1).first->second;
        if (heard >= version) {
            return;
        }
        heard = version;
        if (telling) {
            view_[from->member_] = *telling;
        } else {
            view_.erase(from->member_);
        }
    }

    void miss(const Node& other) {
        if ((other.is_frozen && !is_frozen) || part != other.part) {
            view_.erase(other.member_);
            away_.insert(other.name);
        }
    }

    void see_again(const Node& other) {
        if (other.is_alive && part == other.part && away_.erase(other.name) > 0) {
            view_[other.member_] = *other.told_;
        }
    }

    void go_on() {
        is_frozen = false;
        ++returns_;
        for (const auto& node : stage_.present()) {
            stage_.later(stage_.way(),
                         [node, self = shared_from_this()] { node->see_again(*self); });
        }
        stage_.later(41ms, [self = shared_from_this()] { self->is_fresh_ = true; });
    }

    void join_again() {
        part = 0;
        for (const auto& node : stage_.present()) {
            stage_.later(stage_.way(),
                         [node, self = shared_from_this()] { node->see_again(*self); });
            stage_.later(stage_.way(),
                         [node, self = shared_from_this()] { self->see_again(*node); });
        }
    }

    [[nodiscard]] memberd::handoff::AgentLink link() const {
        using memberd::handoff::Contact;
        return {is_fresh_ ? Contact::Current : Contact::Silent, returns_};
    }

    // One step of what HandoffDriver does.
    std::optional<Micro> follow() {
        if (!is_alive) {
            return std::nullopt;
        }
        if (work_) {  // This is done now, unless somebody doesn't answer.
            const Work work = *std::exchange(work_, std::nullopt);
            if (is_frozen || !act(work.kind, work.keys)) {
                return finish();
            }
            handoff.on_work_done();
        }
        return is_frozen ? pause() : begin_work();
    }

    Micro pause() { return stage_.choose({500us, 2000us, 5000us}); }

    std::optional<Micro> begin_work() {
        memberd::handoff::WireStates states;
        Sessions sessions;
        for (const auto& [member, told] : view_) {
            states[member + "/kv/1"] = told.keys;
            sessions[member + "/kv/1"] = told.keys.report.run;
        }
        const auto ring =
            std::make_shared<const RingEpoch>(stage_.table(view_), sessions, stage_.copies);
        work_ =
            handoff.advance(stage_.now, {name, ring, states, link(), view_.size() <= away_.size()},
                            {inside.begin(), inside.end()});
        if (!work_) {
            return finish();
        }
        tell();
        return stage_.choose<Micro>({0ms, 1ms, 20ms, 100ms});
    }

    std::optional<Micro> finish() {
        tell();
        if (!has_joined && handoff.is_settled()) {
            weight_milli = 1000;
            has_joined = true;
            tell();
        }
        if (is_stopping && handoff.has_handed_off()) {
            end(0us);
        }
        return pause();
    }

    // Returns false if somebody doesn't answer.
    bool act(Work::Kind what, const Keys& keys) {
        if (what != Work::Kind::Retake) {
            std::erase_if(data, [&](const auto& entry) { return keys.contains(entry.first); });
        }
        for (const auto& [source, some] : keys.sources()) {
            const Node& other = *stage_.nodes.at(source.name());
            if (!other.is_alive || other.is_frozen) {
                return false;
            }
            for (const auto& [key, number] : other.data) {
                if (some.contains(key) && other.handoff.has(ring_key_hash(key))) {
                    data[key] = number;
                }
            }
        }
        return true;
    }

    const std::string member_;
    Stage& stage_;
    Tellers view_;                      // by member
    std::map<std::string, int> heard_;  // the latest version of what each has told
    std::set<std::string> away_;
    std::optional<Told> told_;
    int version_ = 0;
    bool is_fresh_ = true;
    std::uint64_t returns_ = 0;
    std::optional<Work> work_;
};

std::vector<std::shared_ptr<Node>> Stage::present() const {
    std::vector<std::shared_ptr<Node>> found;
    for (const auto& [name, node] : nodes) {
        if (node->is_alive) {
            found.push_back(node);
        }
    }
    return found;
}

bool Stage::is_settled() const {
    std::set<std::uint32_t> rings;
    for (const auto& node : present()) {
        if (!node->is_settled()) {
            return false;
        }
        rings.insert(node->handoff.wire_state().report.ring);
    }
    return rings.size() == 1;
}

// A client: writes 1, 2, 3 and so on to each of its keys.
class Writer {
  public:
    Writer(Stage& stage, std::vector<std::string> keys) : stage_(stage), keys_(std::move(keys)) {}

    std::optional<Micro> step() {
        if (owner_ == nullptr) {
            return begin();
        }
        if (owner_->is_frozen) {
            return 10ms;
        }
        Node& copy = *stage_.nodes.at(keepers_[sent_].first);
        if (copy.find(key(), fingerprint_of(keepers_)).empty()) {
            return end(false);
        }
        copy.data[key()] = number_;
        return ++sent_ < keepers_.size() ? send() : end(true);
    }

  private:
    [[nodiscard]] const std::string& key() const { return keys_[at_ % keys_.size()]; }

    Micro pause() { return stage_.choose({500us, 3000us}); }

    Micro send() { return stage_.choose({500us, 2000us, 10'000us}); }

    Micro begin() {
        const auto present = stage_.present();
        if (stage_.now < stage_.whole_at ||
            std::ranges::any_of(present, [](const auto& node) { return node->part; })) {
            return pause();  // Both parts might accept writes.
        }
        const auto names = stage_.choose(present)->names(key());
        const auto found = names.empty() ? stage_.nodes.end() : stage_.nodes.find(names.front());
        keepers_ = found == stage_.nodes.end() ? ReplicaSet() : found->second->find(key());
        if (keepers_.empty()) {
            return pause();
        }
        owner_ = found->second;
        owner_->inside.insert(ring_key_hash(key()));
        number_ = owner_->data[key()] + 1;
        sent_ = 1;
        return keepers_.size() > 1 ? send() : end(true);
    }

    Micro end(bool is_good) {
        const std::shared_ptr<Node> owner = std::exchange(owner_, nullptr);
        owner->inside.erase(owner->inside.find(ring_key_hash(key())));
        if (is_good && owner->is_alive) {
            owner->data[key()] = number_;
            int& last = stage_.acknowledged[key()];
            if (number_ <= last) {
                stage_.lost.push_back(key() + ": " + owner->name + " wrote " +
                                      std::to_string(number_) + " after " + std::to_string(last));
            }
            last = number_;
            ++at_;
        }
        return pause();
    }

    Stage& stage_;
    const std::vector<std::string> keys_;
    std::size_t at_ = 0;
    std::shared_ptr<Node> owner_;  // while a write is under way
    ReplicaSet keepers_;
    std::size_t sent_ = 0;
    int number_ = 0;
};

class Game {
  public:
    Game(std::uint64_t seed, std::size_t copies) : stage_(seed, copies) {
        for (int i = 0; i < 3; ++i) {
            add(new_name());
            stage_.run(stage_.choose<Micro>({0ms, 10ms, 1s}));
        }
        for (std::size_t i = 0; i < kWriters; ++i) {
            std::vector<std::string> keys;
            for (std::size_t key = i; key < kKeys; key += kWriters) {
                keys.push_back("key-" + std::to_string(key));
            }
            stage_.start([writer = std::make_shared<Writer>(stage_, std::move(keys))] {
                return writer->step();
            });
        }
    }

    void play(int faults) {
        for (int i = 0; i < faults; ++i) {
            // With copies, the next fault comes when all copies are there again. Without, nothing
            // dies, so it may come at any time.
            ASSERT_TRUE(stage_.copies == 1 || stage_.run_until_settled())
                << "the keys are on their way for ever before fault " << i;
            stage_.run(stage_.choose<Micro>({0ms, 20ms, 200ms, 1s}));
            cause_fault();
        }
        stage_.run(5s);
        EXPECT_TRUE(stage_.lost.empty()) << stage_.lost.front();
        EXPECT_EQ(stage_.acknowledged.size(), kKeys);
        for (const auto& [key, number] : stage_.acknowledged) {
            EXPECT_GT(number, 3) << key << " was hardly written";
        }
    }

  private:
    void add(const std::string& member) { std::make_shared<Node>(stage_, member)->begin(); }

    std::string new_name() { return 'm' + std::to_string(++names_); }

    void cause_fault() {
        auto staying = stage_.present();
        std::erase_if(staying, [](const auto& node) { return node->is_stopping; });
        const std::string what =
            stage_.copies == 1 ? stage_.choose({"join", "join", "stop"})
                               : stage_.choose({"join", "join", "stop", "kill", "freeze", "cut"});
        const std::shared_ptr<Node>& victim = stage_.choose(staying);
        if (what == "join" || staying.size() <= stage_.copies + 1) {
            std::vector<std::string> gone;
            for (const auto& [name, node] : stage_.nodes) {
                if (!node->is_alive) {
                    gone.push_back(name.substr(0, name.find('/')));
                }
            }
            add(!gone.empty() && stage_.choose({true, true, false}) ? stage_.choose(gone)
                                                                    : new_name());
        } else if (what == "stop") {
            victim->weight_milli = 0;
            victim->has_joined = true;
            victim->is_stopping = true;
            victim->tell();
        } else if (what == "cut") {
            cut(stage_.choose<std::size_t>({2, 2, staying.size()}),
                stage_.choose<Micro>({300ms, 3s, 20s}));
        } else if (what == "kill") {
            victim->end(500ms);
        } else {
            victim->freeze(stage_.choose<Micro>({300ms, 1s, 3s}));
        }
    }

    void cut(std::size_t parts, Micro time) {
        std::size_t i = 0;
        for (const auto& node : stage_.present()) {
            node->cut(1 + i++ % parts, time);
        }
        stage_.run(time);
        ASSERT_TRUE(stage_.run_until_settled()) << "after a cut";
        stage_.whole_at = stage_.now;
    }

    Stage stage_;
    int names_ = 0;
};

class Handoffs : public testing::TestWithParam<std::size_t> {};

// Takes 20 s.
TEST_P(Handoffs, LoseNoAcknowledgedWrite) {
    const std::uint64_t only = tests::number_from("MEMBERD_HANDOVER", 0);
    const std::uint64_t last = only != 0 ? only : tests::number_from("MEMBERD_HANDOVERS", 1);
    for (std::uint64_t seed = only != 0 ? only : 1; seed <= last; ++seed) {
        SCOPED_TRACE("MEMBERD_HANDOVER=" + std::to_string(seed));
        Game(seed, GetParam()).play(static_cast<int>(tests::rounds(20)));
        if (HasFailure()) {
            return;
        }
    }
}

INSTANTIATE_TEST_SUITE_P(Copies, Handoffs, testing::Values(1, 2, 3));

}  // namespace
}  // namespace memberd

// Calls of the C++ rules with their results. tests/sharding/sim/handoff_traces_test.py replays
// them.
#include <algorithm>
#include <utility>

#include <nlohmann/json.hpp>

#include "chaos/model/handoff/processes.hpp"
#include "detector/base/random.hpp"
#include "membership/client/handoff/write_order.hpp"
#include "membership/document.hpp"

namespace memberd::handoff::model {
namespace {

Document wire_document(const WireState& wire) {
    const KeyReport& r = wire.report;
    return Document::array(
        {r.run, r.ring, r.step, r.agreed, r.support, r.limit_ms, wire.pins_tag, wire.history_tag});
}

}  // namespace

void Processes::write_trace(std::uint32_t number, std::ostream& out) {
    std::vector<Input> inputs;
    for (; states_[number].cause.state != 0; number = states_[number].cause.state) {
        inputs.push_back(states_[number].cause);
    }
    const Config config = states_[number].config;
    ProcessState state;
    state.rules = std::make_unique<Rules>(*states_[number].rules);
    state.now = kStart;
    Document calls = Document::array();
    for (auto input = inputs.rbegin(); input != inputs.rend(); ++input) {
        Document call{{"call", static_cast<int>(input->call)}};
        const std::optional<Work> work = apply(*input, state);
        const ServiceView view = view_of(*input);
        if (input->call == Call::Advance || input->call == Call::WorkOverdue) {
            call["view"] =
                Document::array({view.name, static_cast<int>(input->contact), input->returns,
                                 input->epoch, input->is_cut_off, input->is_holding});
            call["silence"] = Document::array(
                {view.silent_members, view.silent_seeds, view.seeks_cluster, view.unix_ms});
            call["is_stopping"] = input->is_stopping;
            call["instances"] = Document::array();
            for (const RingMember& member : view.ring->table().ring().members()) {
                call["instances"].push_back(
                    Document::array({member.name, member.weight_milli,
                                     wire_document(view.states.at(member.name))}));
            }
        }
        const Outputs& o = state.outputs;
        Document results =
            Document::array({work ? static_cast<int>(work->kind) : -1, wire_document(o.wire),
                             o.notices.size(), o.is_off_ring, o.is_settled, o.has_handed_off,
                             o.has_only_copy, static_cast<int>(o.stop_wait)});
        for (const std::string& key : keys_) {
            Document sources = Document::array();
            for (const auto& [source, keys] : work ? work->keys.sources() : Keys::Sources()) {
                if (keys.contains(key)) {
                    sources.push_back(source.name());
                }
            }
            const auto replicas = input->call == Call::Advance
                                      ? state.rules->admit(state.now, view, ring_key_hash(key), 0)
                                      : std::nullopt;
            results.push_back(Document::array(
                {state.rules->has(ring_key_hash(key)), work && work->keys.contains(key), sources,
                 replicas && !replicas->empty() ? fingerprint_of(*replicas) : 0}));
        }
        call["results"] = std::move(results);
        calls.push_back(std::move(call));
    }
    out << Document{{"config",
                     Document::array({config.copies, config.limit.count(), config.has_give,
                                      config.has_take, config.is_guarded, states_[number].random})},
                    {"keys", keys_},
                    {"calls", std::move(calls)}}
               .dump()
        << '\n';
}

// In the middle, the clock stands still, so that the keys exceed their rate.
void write_order_trace(std::ostream& out) {
    Random random(1);
    WriteOrder order;
    Document calls = Document::array();
    std::vector<std::uint32_t> sent;
    for (std::uint64_t i = 0, seconds = 0; i < 5000;
         ++i, seconds += (i < 1000 || i > 4800) && random.below(20) == 0 ? 50 : 0) {
        const Time now{std::chrono::seconds(seconds)};
        const std::uint64_t key = random.below(3);
        const auto fingerprint =
            static_cast<std::uint32_t>(7 + std::min<std::uint64_t>(i, 999) / 300);
        sent.push_back(order.next_token(now, key, fingerprint));
        const std::uint32_t token = sent[i - random.below(std::min<std::uint64_t>(i + 1, 3))];
        const auto verdict = order.begin_write(now, key, fingerprint, token);
        const bool ends =
            verdict == WriteOrder::Verdict::Apply && (i < 4950 || random.below(9) != 0);
        if (ends) {
            order.end_write(key);
        }
        calls.push_back(Document::array(
            {seconds, key, fingerprint, sent.back(), token, static_cast<int>(verdict), ends}));
    }
    out << Document{{"writes", std::move(calls)}}.dump() << '\n';
}

}  // namespace memberd::handoff::model

#include "gossip/core/flight_recorder.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "gossip/core/repetitive_evidence.hpp"

namespace memberd {

std::string_view to_string(EvidenceKind kind) {
    static constexpr std::array kNames{
        "ping-unanswered",    "helper-asked", "helper-alive",       "helper-nack",
        "suspected",          "suspected-by", "answered",           "withdrawn",
        "declared-dead",      "heard-dead",   "death-not-believed", "returned",
        "link-lost",          "link-broken",  "link-mended",        "held-back",
        "accuser-named",      "stood-still",  "restart-announced",  "requests-fail",
        "timeouts-stretched", "cut-off",      "rebooted",           "relocated",
        "machine-answered"};
    static_assert(kNames.size() == kEvidenceKindCount);
    const auto index = static_cast<std::size_t>(kind);
    return index < kNames.size() ? kNames[index] : "unknown";
}

void FlightRecorder::record(EvidenceEntry entry) {
    if (capacity_ == 0) {
        return;
    }
    const std::size_t hash = std::hash<std::string_view>()(entry.subject);
    ++recorded_count_;
    if (entries_.size() < capacity_) {
        hashes_.push_back(hash);
        entries_.push_back(std::move(entry));
        return;
    }
    hashes_[next_] = hash;
    entries_[next_] = std::move(entry);
    next_ = (next_ + 1) % capacity_;
}

std::vector<EvidenceEntry> FlightRecorder::after(std::uint64_t count) const {
    std::vector<EvidenceEntry> found;
    for (auto i = std::max(count, recorded_count_ - entries_.size()); i < recorded_count_; ++i) {
        found.push_back(entries_[i % capacity_]);
    }
    return found;
}

std::vector<EvidenceEntry> FlightRecorder::about(std::string_view subject) const {
    return newest_about(subject, entries_.size());
}

std::vector<EvidenceEntry> FlightRecorder::newest_about(std::string_view subject,
                                                        std::size_t count) const {
    std::vector<std::size_t> indices;  // newest first
    const std::size_t hash = std::hash<std::string_view>()(subject);
    for (std::size_t i = 0, index = next_; i < hashes_.size(); ++i) {
        index = (index == 0 ? hashes_.size() : index) - 1;
        if (hashes_[index] == hash && entries_[index].subject == subject) {
            indices.push_back(index);
        }
    }
    std::vector<bool> is_chosen(indices.size(), false);
    std::size_t left = count;
    const auto choose = [&](std::size_t most, auto is_wanted) {
        most = std::min(most, left);
        for (std::size_t i = 0; i < indices.size() && most > 0; ++i) {
            if (!is_chosen[i] && is_wanted(entries_[indices[i]].kind)) {
                is_chosen[i] = true;
                --most;
                --left;
            }
        }
    };
    choose(count / 2, [](EvidenceKind kind) { return !is_repetitive(kind); });
    choose(count, [](EvidenceKind) { return true; });
    std::vector<EvidenceEntry> found;
    for (std::size_t i = indices.size(); i > 0; --i) {
        if (is_chosen[i - 1]) {
            found.push_back(entries_[indices[i - 1]]);
        }
    }
    return found;
}

}  // namespace memberd

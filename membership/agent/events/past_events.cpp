#include "membership/agent/events/past_events.hpp"

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include <nlohmann/json.hpp>

#include "membership/local_api/json_fields.hpp"

namespace memberd {

PastEvent::PastEvent(const Document& event, Retention kept_as, EventPacker& packer)
    : time(wall_time_in(text_at(event, "time"))),
      seq(count_at(event, "seq").value_or(0)),
      drain_seq(count_at(event, kDrainSeqKey).value_or(0)),
      retention(kept_as),
      is_drain(text_at(at(event, "instance"), "state") == "draining") {
    const std::string name = text_at(at(event, "member"), "name");
    member = name.empty() ? 0 : std::hash<std::string>()(name);
    Document shown;
    if (drain_seq != 0) {
        shown = event;
        shown.erase(kDrainSeqKey);
    }
    packed = packer.pack(name, Document::to_msgpack(drain_seq != 0 ? shown : event));
}

void PastEvents::add(PastEvent event) {
    const auto place = put(events_.end(), std::move(event));
    if (place->retention == Retention::Lasting) {
        keep_previous(*place);
    } else if (place->member != 0) {
        latest_churn_.insert_or_assign(place->member, place);
    }
    drop_excess();
}

void PastEvents::keep_previous(const PastEvent& event) {
    const auto latest = latest_churn_.extract(event.member);
    // A drain lists all instances itself, and an event of the same time covers the previous one.
    if (latest && !event.is_drain && latest.mapped()->time != event.time) {
        PastEvent& previous = *latest.mapped();
        previous.retention = Retention::Lasting;
        churn_ = {churn_.count - 1, churn_.bytes - previous.packed.size()};
    }
}

bool PastEvents::make_churn(std::uint64_t drain_seq) {
    for (auto place = events_.end(); drain_seq != 0 && place != events_.begin();) {
        if (--place == pruned_ || place->seq < drain_seq) {
            return false;
        }
        if (place->seq == drain_seq && place->retention == Retention::Lasting) {
            place->retention = Retention::Churn;
            churn_ = {churn_.count + 1, churn_.bytes + place->packed.size()};
            return true;
        }
    }
    return false;
}

void PastEvents::insert(PastEvent event) {
    for (auto place = events_.end(); place != events_.begin(); --place) {
        if (std::prev(place)->seq < event.seq) {
            put(place, std::move(event));
            drop_excess();
            return;
        }
        if (std::prev(place) == pruned_ && event.retention == Retention::Churn) {
            return;
        }
    }
}

std::vector<PackedEvent> PastEvents::find(WallTime since, std::size_t last) const {
    std::vector<PackedEvent> found;
    // An event that is too old doesn't end the search, because the clock may have stepped back.
    for (auto event = events_.rbegin(); event != events_.rend() && found.size() < last; ++event) {
        if (event->time >= since) {
            found.push_back(event->packed);
        }
    }
    std::ranges::reverse(found);
    return found;
}

PastEvents::Place PastEvents::put(Place before, PastEvent event) {
    whole_ = {whole_.count + 1, whole_.bytes + event.packed.size()};
    if (event.retention == Retention::Churn) {
        churn_ = {churn_.count + 1, churn_.bytes + event.packed.size()};
    }
    return events_.insert(before, std::move(event));
}

PastEvents::Place PastEvents::erase(Place place) {
    whole_ = {whole_.count - 1, whole_.bytes - place->packed.size()};
    if (place->retention == Retention::Churn) {
        churn_ = {churn_.count - 1, churn_.bytes - place->packed.size()};
    }
    if (const auto latest = latest_churn_.find(place->member);
        latest != latest_churn_.end() && latest->second == place) {
        latest_churn_.erase(latest);
    }
    if (place == pruned_) {
        pruned_ = events_.end();
    }
    return events_.erase(place);
}

void PastEvents::drop_excess() {
    while (whole_.count > limit_.count || whole_.bytes > limit_.bytes) {
        if (churn_.count > limit_.count / 2 || churn_.bytes > limit_.bytes / 2) {
            drop_oldest_churn();
        } else {
            erase(events_.begin());
        }
        if (pruned_ == events_.begin() && !events_.empty()) {
            erase(pruned_);  // No older event is left, so the history is whole from its start.
        }
    }
}

void PastEvents::drop_oldest_churn() {
    const bool was_pruned = pruned_ != events_.end();
    const auto oldest =
        std::find_if(was_pruned ? pruned_ : events_.begin(), events_.end(),
                     [](const PastEvent& event) { return event.retention == Retention::Churn; });
    PastEvent mark({{"seq", oldest->seq}, {"time", rfc3339(oldest->time)}, {"type", "pruned"}},
                   Retention::Lasting, packer_);
    if (was_pruned) {
        erase(pruned_);
    }
    pruned_ = put(erase(oldest), std::move(mark));
}

}  // namespace memberd

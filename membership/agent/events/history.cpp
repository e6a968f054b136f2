#include "membership/agent/events/history.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <mutex>
#include <optional>
#include <unordered_set>
#include <utility>

#include "membership/agent/events/churn_lines.hpp"
#include "membership/agent/events/event_file.hpp"
#include "membership/agent/events/moved_shares.hpp"
#include "membership/agent/events/past_events.hpp"
#include "membership/config/json_shape.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/pace.hpp"

namespace memberd {
namespace {

constexpr std::size_t kBatchesWaitingMax = 1000;
constexpr std::chrono::milliseconds kEndTimeout{500};
// While a program subscribes, each arrival and leave of an ephemeral member has a ring event. The
// history records this many of those a second, after a burst, and adds the rest to the next one.
constexpr double kChurnRingsPerSecond = 0.1;
constexpr double kChurnRingsBurst = 100;
// After this many pauses without a lasting event, further ones lengthen the last.
constexpr std::size_t kPausesPerEventMax = 8;

Retention retention_of(const Event& event, const std::set<std::uint64_t>& churn) {
    return churn.contains(event.seq) ? Retention::Churn : Retention::Lasting;
}

// Identifies a lasting event across restarts, which `seq` alone doesn't. The first line of churn
// after that event has this text as its field `after`.
std::string mark_of(const PastEvent& event) {
    return rfc3339(event.time) + ' ' + std::to_string(event.seq);
}

bool is_whole_event(const Document& event) {
    static const JsonShape shape(R"({"seq": 0, "time": "", "type": "", "?change": "",
        "?member": {"name": "", "state": "", "address": "", "zone": "", "tags": {"*": ""}},
        "?instance": {"service": "", "name": "", "state": ""},
        "?transfers": [{"from": "", "to": "", "share": 0.5}]})");
    return shape.fits(event) && !text_at(event, "time").empty();
}

}  // namespace

// The event history, in memory and in its files. The history's thread calls everything but find(),
// info() and error().
class History::Store {
  public:
    Store(const std::string& directory,
          std::size_t events_max,
          const std::shared_ptr<spdlog::logger>& log,
          const std::shared_ptr<SavedFiles>& files)
        : limit_{events_max, kBytesMax},
          events_(limit_, packer_) {
        if (!directory.empty()) {
            lasting_file_.emplace(directory + "/events", events_max, log, files);
            churn_file_.emplace(directory + "/churn", events_max, log, files);
        }
    }

    void load();

    void end_loading() { is_loading_ = false; }

    void on_event(const Event& event, Retention retention, std::uint64_t drain_seq);

    void on_pause(WallTime from, WallTime to, PauseCause cause) {
        const std::lock_guard lock(mutex_);
        if (pauses_.size() < kPausesPerEventMax) {
            pauses_.push_back(Document{{"from", rfc3339(from)}});
            if (cause == PauseCause::ClockStep) {
                pauses_.back()["cause"] = "clock";
            }
        } else {
            pauses_.back()["cause"] = "several";
        }
        pauses_.back()["to"] = rfc3339(to);
    }

    void insert(const Event& event, Retention retention) {
        PastEvent past(to_document(event), retention, packer_);
        const std::lock_guard lock(mutex_);
        events_.insert(std::move(past));
    }

    [[nodiscard]] std::vector<PackedEvent> find(std::string_view since, std::size_t last) const {
        const std::lock_guard lock(mutex_);
        return events_.find(wall_time_in(since), last);
    }

    [[nodiscard]] Document info() const {
        const std::lock_guard lock(mutex_);
        const auto& events = events_.all();
        Document info{
            {"loading", is_loading_.load()},
            {"lines_read", read_line_count_.load()},
            {"begins", events.empty() ? Document() : Document(rfc3339(events.front().time))}};
        if (!pauses_.empty()) {
            info["pauses"] = pauses_;
        }
        return info;
    }

    [[nodiscard]] std::string error() const {
        const std::lock_guard lock(mutex_);
        return error_;
    }

    void retry() {
        lasting_file_->retry();
        churn_file_->retry();
        note_error();
    }

  private:
    void note_error() {
        if (lasting_file_) {
            const std::lock_guard lock(mutex_);
            error_ = (lasting_file_->error().empty() ? churn_file_ : lasting_file_)->error();
        }
    }

    void remember(PastEvent event) {
        const std::lock_guard lock(mutex_);
        if (events_.make_churn(event.drain_seq)) {
            event.retention = Retention::Churn;
        }
        events_.add(std::move(event));
    }

    void write_churn(Document event);
    std::optional<Document> ring_document(const Event& event, Retention retention);

    const PastEvents::Size limit_;
    std::optional<EventFile> lasting_file_;  // Both are empty without a data directory.
    std::optional<EventFile> churn_file_;
    ChurnLines churn_lines_;
    std::string latest_lasting_;  // its mark
    std::string written_after_;   // the latest `after` in the churn file
    MovedShares moved_;
    MovedShares moved_by_churn_;
    Pace churn_ring_pace_{kChurnRingsPerSecond, kChurnRingsBurst};
    EventPacker packer_;
    std::atomic<bool> is_loading_ = true;
    std::atomic<std::uint64_t> read_line_count_ = 0;

    mutable std::mutex mutex_;  // guards what follows; only the history's thread changes it
    PastEvents events_;
    Document pauses_ = Document::array();  // since the latest lasting event
    std::string error_;
};

History::History(const std::string& directory,
                 std::size_t events_max,
                 const std::shared_ptr<spdlog::logger>& log,
                 const std::shared_ptr<SavedFiles>& files)
    : store_(std::make_shared<Store>(
          directory, events_max, log, files ? files : std::make_shared<SavedFiles>(log))),
      worker_(kBatchesWaitingMax) {
    if (directory.empty() || !worker_.post([store = store_] { store->load(); })) {
        store_->end_loading();
    }
}

History::~History() {
    worker_.finish(kEndTimeout);
}

void History::add(std::vector<Event> events, std::set<std::uint64_t> churn, ClosedGaps gaps) {
    if (!events.empty()) {
        worker_.post([store = store_, events = std::move(events), churn = std::move(churn),
                      gaps = std::move(gaps)] {
            for (const Event& event : events) {
                const std::uint64_t drain_seq = gaps.contains(event.seq) ? gaps.at(event.seq) : 0;
                store->on_event(event, retention_of(event, churn), drain_seq);
            }
        });
    }
}

void History::insert(std::vector<Event> events, std::set<std::uint64_t> churn) {
    if (!events.empty()) {
        worker_.post([store = store_, events = std::move(events), churn = std::move(churn)] {
            for (const Event& event : events) {
                store->insert(event, retention_of(event, churn));
            }
        });
    }
}

void History::add_pause(WallTime from, WallTime to, PauseCause cause) {
    worker_.post([store = store_, from, to, cause] { store->on_pause(from, to, cause); });
}

std::vector<PackedEvent> History::find(std::string_view since, std::size_t last) const {
    return store_->find(since, last);
}

Document History::info() const {
    return store_->info();
}

std::string History::error() const {
    return store_->error();
}

void History::retry() {
    if (!error().empty()) {
        worker_.post([store = store_] { store->retry(); });
    }
}

void History::wait() {
    worker_.finish(std::chrono::minutes{1});
}

// Merges the two files by the field `after`. The events' times would give a wrong order if the
// clock has been set back.
void History::Store::load() {
    PastEvents lasting(limit_, packer_);
    lasting_file_->load([&](const Document& event) {
        ++read_line_count_;
        const bool is_whole = is_whole_event(event);
        if (is_whole) {
            lasting.add({event, Retention::Lasting, packer_});
        }
        return is_whole;
    });
    std::unordered_set<std::string> ahead;  // the marks of those from `next` on
    for (const PastEvent& event : lasting.all()) {
        ahead.insert(latest_lasting_ = mark_of(event));
    }
    auto next = lasting.all().begin();
    ChurnLines lines;
    churn_file_->load([&](const Document& line) {
        ++read_line_count_;
        std::optional<Document> event = lines.unpack(line);
        if (!event || !is_whole_event(*event)) {
            return false;
        }
        for (const std::string after = text_at(*event, "after"); ahead.contains(after); ++next) {
            ahead.erase(mark_of(*next));
            remember(*next);
        }
        event->erase("after");
        remember({*event, Retention::Churn, packer_});
        return true;
    });
    std::for_each(next, lasting.all().end(), [this](const PastEvent& event) { remember(event); });
    end_loading();
}

void History::Store::on_event(const Event& event, Retention retention, std::uint64_t drain_seq) {
    if (event.type == EventType::Keys || event.type == EventType::Silence) {
        return;  // Handoff progress isn't recorded: each move would add an event for each instance.
    }
    std::optional<Document> document =
        event.type == EventType::Ring ? ring_document(event, retention)
                                      : std::optional<Document>(std::in_place, to_document(event));
    if (!document) {
        return;
    }
    if (drain_seq != 0 && retention == Retention::Lasting) {
        (*document)[kDrainSeqKey] = drain_seq;
    }
    if (!pauses_.empty() && retention == Retention::Lasting) {
        const std::lock_guard lock(mutex_);
        (*document)["pauses"] = std::exchange(pauses_, Document::array());
    }
    PastEvent past(*document, retention, packer_);
    if (retention == Retention::Lasting) {
        latest_lasting_ = mark_of(past);
    }
    remember(std::move(past));
    if (lasting_file_ && retention == Retention::Lasting) {
        lasting_file_->write(*document);
    } else if (churn_file_) {
        write_churn(*std::move(document));
    }
    note_error();
}

void History::Store::write_churn(Document event) {
    if (written_after_ != latest_lasting_) {
        event["after"] = written_after_ = latest_lasting_;
    }
    if (!churn_file_->write(churn_lines_.pack(std::move(event)))) {
        churn_lines_ = {};
        written_after_.clear();
    }
}

// Nothing if a later event will cover this one.
std::optional<Document> History::Store::ring_document(const Event& event, Retention retention) {
    const bool is_churn = retention == Retention::Churn;
    MovedShares& moved = is_churn ? moved_by_churn_ : moved_;
    moved.add(event);
    if (event.part < event.parts || (is_churn && !churn_ring_pace_.allows(os_now()))) {
        return std::nullopt;
    }
    churn_ring_pace_.spend(os_now(), is_churn ? 1 : 0);
    return moved.take_document(event);
}

}  // namespace memberd

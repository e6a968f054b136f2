#include "membership/agent/events/history.hpp"

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <deque>
#include <fcntl.h>
#include <mutex>
#include <system_error>
#include <tuple>
#include <unistd.h>
#include <unordered_map>
#include <utility>

#include "detector/base/owned_fd.hpp"
#include "membership/config/json_shape.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/os/folder_owner.hpp"

namespace memberd {
namespace {

constexpr std::size_t kBatchesWaitingMax = 1000;
constexpr std::chrono::milliseconds kEndTimeout{500};
constexpr std::size_t kTransfersMax = 16;

}  // namespace

// The event history, in memory and in its file. The history's thread calls everything but find().
class History::Store {
  public:
    Store(std::string directory,
          std::size_t events_max,
          std::shared_ptr<spdlog::logger> log,
          std::shared_ptr<SavedFiles> files)
        : directory_(std::move(directory)),
          events_max_(events_max),
          log_(std::move(log)),
          files_(files ? std::move(files) : std::make_shared<SavedFiles>(log_)) {}

    void load();
    void on_events(const std::vector<Event>& events);
    void insert(const Event& event);
    [[nodiscard]] std::vector<local::MessageBytes> find(std::string_view since,
                                                        std::size_t last) const;

  private:
    struct Entry {
        std::string time;
        std::uint64_t seq = 0;
        local::MessageBytes bytes;
    };

    struct PairHash {
        std::size_t operator()(const std::pair<std::string, std::string>& pair) const {
            const std::hash<std::string> hash;
            return hash(pair.first) * 31 + hash(pair.second);
        }
    };

    void on_event(const Event& event);

    void remember(const Document& event) { remember(event, entries_.end()); }

    void remember(const Document& event, const std::deque<Entry>::iterator& place);
    void write(const Document& event);
    bool append(std::string_view line);
    void open_file();
    Document ring_document(const Event& event);

    std::string directory_;
    std::size_t events_max_;
    std::shared_ptr<spdlog::logger> log_;
    std::shared_ptr<SavedFiles> files_;
    OwnedFd file_;
    std::size_t lines_ = 0;  // in the present file
    bool is_losing_ = false;
    // The share of keys moved, by old and new owner, summed until a ring event's last part arrives.
    std::unordered_map<std::pair<std::string, std::string>, double, PairHash> transfers_;

    mutable std::mutex mutex_;  // guards what follows; only the history's thread changes it
    std::deque<Entry> entries_;
    std::size_t bytes_ = 0;
};

History::History(const std::string& directory,
                 std::size_t events_max,
                 std::shared_ptr<spdlog::logger> log,
                 std::shared_ptr<SavedFiles> files)
    : store_(std::make_shared<Store>(directory, events_max, std::move(log), std::move(files))),
      worker_(kBatchesWaitingMax) {
    if (!directory.empty()) {
        worker_.post([store = store_] { store->load(); });
    }
}

History::~History() {
    worker_.finish(kEndTimeout);
}

void History::add(std::vector<Event> events) {
    if (!events.empty()) {
        worker_.post([store = store_, events = std::move(events)] { store->on_events(events); });
    }
}

void History::insert(std::vector<Event> events) {
    if (!events.empty()) {
        worker_.post([store = store_, events = std::move(events)] {
            for (const Event& event : events) {
                store->insert(event);
            }
        });
    }
}

std::vector<local::MessageBytes> History::find(std::string_view since, std::size_t last) const {
    return store_->find(since, last);
}

void History::wait() {
    worker_.finish(std::chrono::minutes{1});
}

std::vector<local::MessageBytes> History::Store::find(std::string_view since,
                                                      std::size_t last) const {
    const std::lock_guard lock(mutex_);
    auto first = entries_.end();
    while (first != entries_.begin() && last > 0 && std::prev(first)->time >= since) {
        --first;
        --last;
    }
    std::vector<local::MessageBytes> found;
    for (; first != entries_.end(); ++first) {
        found.push_back(first->bytes);
    }
    return found;
}

void History::Store::on_events(const std::vector<Event>& events) {
    for (const Event& event : events) {
        on_event(event);
    }
}

void History::Store::insert(const Event& event) {
    const auto before = std::find_if(entries_.rbegin(), entries_.rend(),
                                     [&](const Entry& entry) { return entry.seq < event.seq; });
    if (before != entries_.rend()) {  // Otherwise the history has moved past it.
        remember(to_document(event), before.base());
    }
}

void History::Store::load() {
    const JsonShape shape(R"({"seq": 0, "time": "", "type": "", "?change": "",
        "?member": {"name": "", "state": "", "address": "", "zone": "", "tags": {"*": ""}},
        "?instance": {"service": "", "name": "", "state": ""},
        "?transfers": [{"from": "", "to": "", "share": 0.5}]})");
    bool ends_well = true;
    for (const char* name : {"/events.1.jsonl", "/events.jsonl"}) {
        lines_ = 0;
        ends_well = true;
        const SavedFile file{directory_ + name, SavedFile::Content::Learned, 0644};
        files_->load_lines(file, [&](std::string_view line) {
            ++lines_;
            ends_well = line.ends_with('\n');
            const Document event = parse_json(line);
            if (!shape.fits(event) || text_at(event, "time").empty()) {
                return false;
            }
            remember(event);
            return true;
        });
    }
    open_file();
    if (!ends_well) {
        append("\n");  // The last line is damaged; don't continue it.
    }
}

void History::Store::on_event(const Event& event) {
    if (event.type == EventType::Keys) {
        return;  // Handoff progress isn't recorded: each move would add an event for each instance.
    }
    if (event.type == EventType::Ring) {
        for (const MovedRange& range : event.moved) {
            transfers_[{range.from, range.to}] += range.share();
        }
        if (event.part < event.parts) {
            return;
        }
    }
    const Document document =
        event.type == EventType::Ring ? ring_document(event) : to_document(event);
    remember(document);
    write(document);
}

Document History::Store::ring_document(const Event& event) {
    using Transfer = std::pair<const std::pair<std::string, std::string>, double>;
    std::vector<const Transfer*> largest;
    double moved = 0.0;
    for (const Transfer& transfer : transfers_) {
        largest.push_back(&transfer);
        moved += transfer.second;
    }
    // Keys may move between every pair of members, so sort only the largest of these transfers.
    const std::size_t count = std::min(largest.size(), kTransfersMax);
    std::partial_sort(largest.begin(), largest.begin() + static_cast<std::ptrdiff_t>(count),
                      largest.end(), [](const Transfer* a, const Transfer* b) {
                          return std::tie(a->second, a->first) > std::tie(b->second, b->first);
                      });
    largest.resize(count);
    Document transfers = Document::array();
    for (const Transfer* transfer : largest) {
        transfers.push_back(Document{{"from", transfer->first.first},
                                     {"to", transfer->first.second},
                                     {"share", transfer->second}});
    }
    transfers_.clear();
    return Document{{"seq", event.seq},
                    {"time", event.time},
                    {"type", to_string(event.type)},
                    {"digest", event.ring_digest},
                    {"truncated", event.truncated},
                    {"evens_shares", event.evens_shares},
                    {"moved_share", event.truncated ? Document() : Document(moved)},
                    {"transfers", std::move(transfers)}};
}

void History::Store::remember(const Document& event, const std::deque<Entry>::iterator& place) {
    Entry entry{text_at(event, "time"), count_at(event, "seq").value_or(0),
                Document::to_msgpack(event)};
    entry.bytes.shrink_to_fit();
    const std::lock_guard lock(mutex_);
    bytes_ += entry.bytes.size();
    entries_.insert(place, std::move(entry));
    while (entries_.size() > events_max_ || bytes_ > kBytesMax) {
        bytes_ -= entries_.front().bytes.size();
        entries_.pop_front();
    }
}

void History::Store::write(const Document& event) {
    if (directory_.empty() || !files_->check_readable(directory_ + "/events.jsonl")) {
        return;
    }
    if (!file_) {  // The disk may have been full or read-only until now.
        open_file();
    }
    const bool is_written =
        append(event.dump(-1, ' ', false, Document::error_handler_t::replace) + '\n');
    if (!is_written && !std::exchange(is_losing_, true)) {
        log_->error("{}/events.jsonl can't be written: {}; events are missing there until it can",
                    directory_, std::generic_category().message(errno));
    } else if (is_written && std::exchange(is_losing_, false)) {
        log_->info("{}/events.jsonl can be written again", directory_);
    }
    if (is_written && ++lines_ >= events_max_) {
        const std::string path = directory_ + "/events.jsonl";
        file_.reset();
        if (const std::string older = directory_ + "/events.1.jsonl";
            files_->check_readable(older)) {
            std::rename(path.c_str(), older.c_str());
        } else {
            ::unlink(
                path.c_str());  // The unreadable file stays, and this one must not grow for ever.
        }
        open_file();
        lines_ = 0;
    }
}

// Writes the whole line, or nothing of it.
bool History::Store::append(std::string_view line) {
    const off_t end = !file_ ? -1 : ::lseek(file_.get(), 0, SEEK_END);
    const ssize_t size = end < 0 ? -1 : ::write(file_.get(), line.data(), line.size());
    if (size == static_cast<ssize_t>(line.size())) {
        return true;
    }
    if (size > 0) {
        errno = ::ftruncate(file_.get(), end) == 0 ? ENOSPC : errno;
    }
    return false;
}

void History::Store::open_file() {
    if (const std::string path = directory_ + "/events.jsonl"; files_->check_readable(path)) {
        file_.reset(::open(path.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0644));
        give_to_folder_owner(file_.get(), path);
    }
}

}  // namespace memberd

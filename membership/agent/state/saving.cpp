#include "membership/agent/state/saving.hpp"

#include <algorithm>
#include <utility>
#include <vector>

#include <fmt/format.h>

namespace memberd {
namespace {

using namespace std::chrono_literals;

// How long a requester waits for the disk.
constexpr Duration kSaveTimeout = 2s;
constexpr std::size_t kChangesMax = 256;

// An agent that stops without an instance with a handoff state leaves no program that waits.
// The view lacks the instances of an agent that has left.
void save_silence_for_programs(AgentCore& core) {
    const MemberInfo* const self = core.recorder.view().find(core.config.name);
    const auto has_state = [](const ServiceInstance& instance) { return instance.keys.run != 0; };
    const bool is_needed = !core.is_stopping || core.gives_up_keys ||
                           (self != nullptr && std::ranges::any_of(self->services, has_state));
    const Status saved =
        save_silence(core.config.runtime_dir, is_needed ? core.saved : SavedState());
    if (!saved) {
        core.log->warn("a restart will forget the silent members: {}", saved.error().text);
    }
}

}  // namespace

Saving::Saving(AgentCore& core,
               std::shared_ptr<Inbox> inbox,
               std::shared_ptr<StateFile> file,
               std::string error)
    : core_(core),
      disk_(std::move(inbox), core.log),
      file_(std::move(file)),
      error_(std::move(error)),
      changes_(kChangesMax) {
    core_.data_id = file_ ? file_->id() : 0;
}

Instant Saving::next_deadline() const {
    return std::min(disk_.next_deadline(), changes_.next_deadline());
}

void Saving::advance() {
    disk_.advance(core_.now);
    std::vector<Replies::WhenSaved> answers = core_.replies.take_when_saved();
    const bool is_asked = std::exchange(core_.must_save, false) || !answers.empty();
    if (!file_) {
        if (is_asked || core_.is_stopping) {
            save_silence_for_programs(core_);
        }
        for (const auto& [requester, answer] : answers) {
            core_.replies.reply(requester, answer);
        }
        return;
    }
    if (is_asked) {
        save();
    }
    for (auto& [requester, answer] : answers) {
        if (changes_.is_full()) {
            refuse(requester, "too many changes wait for the disk");
        } else {
            changes_.add({requester, std::move(answer), save_count_}, core_.now + kSaveTimeout);
        }
    }
    for (const Change& change : changes_.take_late(core_.now)) {
        refuse(change.requester, "the disk doesn't answer");
    }
}

void Saving::save() {
    disk_.save(
        file_->path(), [file = file_, state = core_.saved] { return file->save(state); },
        [this, number = ++save_count_](const Status& saved) { note_saved(number, saved); });
}

void Saving::note_saved(std::uint64_t save, const Status& saved) {
    const auto is_included = [save](const Change& change, bool) { return change.save <= save; };
    for (const Change& change : changes_.take_if(core_.now, is_included)) {
        if (saved) {
            core_.replies.reply(change.requester, change.answer);
        } else {
            refuse(change.requester, saved.error().text);
        }
    }
    core_.data_id = saved ? core_.saved.id : core_.data_id;
    error_ = saved ? "" : saved.error().text;
}

void Saving::refuse(const Requester& requester, const std::string& reason) {
    core_.replies.refuse(requester, "not_saved",
                         fmt::format("done, but not saved, so a restart may undo it: {}", reason));
}

}  // namespace memberd

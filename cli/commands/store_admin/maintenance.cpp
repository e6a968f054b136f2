// `memberctl store check` and `memberctl store backup FILE`
#include <algorithm>
#include <array>
#include <chrono>
#include <memory>
#include <openssl/evp.h>
#include <thread>

#include <fmt/format.h>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/clone.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/commands/store_admin/installation.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::store {
namespace {

constexpr std::uint64_t kWorthReturning = 64'000'000;  // bytes
constexpr std::uint64_t kLargestChange = 1'600'000;    // that etcd accepts
constexpr std::chrono::milliseconds kCommit{300};      // etcd writes its file this often, or more

bool has_time_slot(Admin& anywhere, const std::string& own) {
    std::vector<std::string> ids;
    if (const auto etcd_members = anywhere.etcd_members()) {
        for (const EtcdMember& member : *etcd_members) {
            ids.push_back(member.id);
        }
    }
    return may_defragment(std::move(ids), own, unix_seconds(os_wall_time()));
}

// Once its file has exceeded the quota, etcd refuses all writes until the NOSPACE alarm is cleared.
// It never shrinks the file by itself, so this clears alarms and defragments.
Status maintain(Admin& here, Admin& anywhere, Health health, std::uint64_t quota) {
    // Without an answer there is no alarm to clear. The next check asks again.
    Result<Admin::Alarms> alarms = anywhere.alarms();
    const auto full = alarms ? (*alarms)[Admin::kFullAlarm] : std::vector<std::string>();
    const bool was_full = !full.empty();
    if (was_full) {
        // This clears the alarms of other members too, because they may be gone. A member that is
        // still full raises its alarm again at the next write.
        for (const std::string& id : full) {
            if (Status ended = anywhere.clear_full_alarm(id); !ended) {
                return ended;
            }
        }
        // etcd updates the sizes that it reports only when it commits a write.
        std::this_thread::sleep_for(kCommit);
        const auto now = here.health();
        health = now ? *now : health;
    }
    const std::uint64_t limit = quota / 10 * 9;
    const bool wastes = health.bytes > kWorthReturning && health.bytes_in_use < health.bytes / 2;
    if (health.bytes_in_use > limit) {
        return Error{ErrorCode::TooLarge,
                     fmt::format("the store is full: it has {:.0f} MB of data",
                                 static_cast<double>(health.bytes_in_use) / 1e6)};
    }
    // etcd can't defragment a learner.
    const bool is_needed = !health.is_learner && (wastes || health.bytes > limit);
    // One full member blocks all writes, so it defragments without waiting for its time slot.
    const bool is_urgent = was_full || health.bytes + kLargestChange > quota;
    return is_needed && (is_urgent || has_time_slot(anywhere, health.id)) ? here.defragment()
                                                                          : Status();
}

// A broken backup never takes the place of a good one. It ends with the SHA-256 of all before it.
class BackupFile {
  public:
    explicit BackupFile(const std::string& path)
        : draft_(path, 0600),
          digest_(EVP_MD_CTX_new(), EVP_MD_CTX_free) {
        EVP_DigestInit_ex(digest_.get(), EVP_sha256(), nullptr);
    }

    bool write(std::string_view bytes) {
        // The latest bytes could be the hash.
        tail_ += bytes;
        if (tail_.size() > kHashBytes) {
            const std::size_t size = tail_.size() - kHashBytes;
            EVP_DigestUpdate(digest_.get(), tail_.data(), size);
            tail_.erase(0, size);
        }
        bytes_ += bytes.size();
        return draft_.write(bytes).has_value();
    }

    [[nodiscard]] Status finish() {
        std::array<unsigned char, EVP_MAX_MD_SIZE> hash{};
        EVP_DigestFinal_ex(digest_.get(), hash.data(), nullptr);
        const bool is_whole =
            tail_ == std::string_view(reinterpret_cast<const char*>(hash.data()), kHashBytes);
        Status written = draft_.write("");
        if (written && !is_whole) {
            return Error{ErrorCode::Unavailable, "the store has sent only a part of its data"};
        }
        return written ? draft_.commit() : written;
    }

    [[nodiscard]] std::uint64_t bytes() const { return bytes_; }

  private:
    static constexpr std::size_t kHashBytes = 32;

    FileDraft draft_;
    std::unique_ptr<EVP_MD_CTX, decltype(&EVP_MD_CTX_free)> digest_;
    std::string tail_;
    std::uint64_t bytes_ = 0;
};

// The original may have been off when its clone started etcd.
Status stop_if_clone(const ClusterFacts& facts) {
    const auto original = find_original(facts.self.host);
    if (!original) {
        return {};
    }
    const Status stopped = installation::terminate();
    return stopped ? Error{ErrorCode::Conflict, clone_text(*original)} : stopped;
}

}  // namespace

bool may_defragment(std::vector<std::string> ids, const std::string& own, std::int64_t unix_s) {
    constexpr std::int64_t kPauseMax = 60;  // A pause begins in the first half of a slot.
    std::ranges::sort(ids);
    const auto position = std::ranges::find(ids, own);
    const std::int64_t half = unix_s / kPauseMax % (2 * static_cast<std::int64_t>(ids.size()) + 1);
    return position != ids.end() && half == 2 * (position - ids.begin());
}

Status check_store(const ClusterFacts& facts, std::uint64_t quota) {
    if (facts.found.id > facts.own.id) {
        return Error{ErrorCode::Conflict,
                     "another store has taken the place of this one: run `memberctl setup "
                     "--store` here"};
    }
    Admin here(facts.store_here());
    const auto health = here.health();
    if (!health) {
        return health.error();
    }
    Admin anywhere(facts.store());  // A learner can't answer the other requests.
    if (health->leader.empty() && anywhere.check_quorum()) {
        return Error{ErrorCode::Unavailable,
                     "this machine doesn't reach the others of the store, which work"};
    }
    if (Status good = maintain(here, anywhere, *health, quota); !good) {
        return good;
    }
    return anywhere.check_quorum()
               ? Status()
               : Status(Error{ErrorCode::Unavailable,
                              "too few machines of the store answer: see `memberctl store`"});
}

int run_store_check(ctl::Session& session) {
    const auto facts = ask_for_facts(session);
    Status passed = facts ? stop_if_clone(*facts) : Status(facts.error());
    passed = passed ? check_store(*facts, installation::quota()) : passed;
    if (!passed) {
        session.console().print(passed.error().text + '\n');
    }
    return passed ? ctl::kExitDone : ctl::kExitNo;
}

int run_store_backup(ctl::Session& session) {
    const auto facts = ask_for_facts(session);
    if (!facts) {
        return session.fail(facts.error());
    }
    const failover::StoreAddress address = facts->store();
    if (address.endpoints.empty()) {
        return session.refuse("there is no lease store, or none of its machines can be reached");
    }
    BackupFile file(session.options().store.backup_file);
    Admin admin(address);
    // etcd's gateway ends even a complete snapshot like an error, so its checksum decides success.
    Status read = admin.read_snapshot([&](std::string_view bytes) { return file.write(bytes); });
    Status written = file.finish();
    if (!written) {
        const bool is_unread = !read && written.error().code == ErrorCode::Unavailable;
        return session.refuse(is_unread ? read.error().text : written.error().text);
    }
    return session.print(
        {{"file", session.options().store.backup_file}, {"bytes", file.bytes()}},
        fmt::format("Wrote {:.1f} MB to {}.\n", static_cast<double>(file.bytes()) / 1e6,
                    ctl::printable(session.options().store.backup_file)));
}

}  // namespace memberd::store

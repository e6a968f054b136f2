// A lease store that memberd doesn't manage, such as a bucket: `memberctl setup --store ADDRESS`,
// and `memberctl store`.
#include <algorithm>
#include <chrono>
#include <filesystem>
#include <thread>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/commands/store_admin/report.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/settings_file.hpp"
#include "cli/terminal/text.hpp"
#include "detector/base/number.hpp"
#include "membership/addons/failover/lease_client/switchover.hpp"
#include "membership/addons/failover/store/s3_client.hpp"
#include "membership/addons/failover/store/store_client.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/child.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::store {
namespace {

namespace fs = std::filesystem;

constexpr std::chrono::minutes kClockWarning{2};
constexpr Duration kAgentFollowsWithin = std::chrono::seconds(10);
constexpr std::chrono::milliseconds kPollSetting{100};

// The keys, and the way to the bucket, may change.
bool is_same(const failover::StoreAddress& wanted, const std::string& configured) {
    const auto present = failover::parse_store_address(configured);
    return present && (present->bucket && wanted.bucket
                           ? present->bucket->name == wanted.bucket->name &&
                                 present->bucket->folder == wanted.bucket->folder
                           : failover::to_text(*present) == failover::to_text(wanted));
}

// With two lease stores, two machines could hold the same lease.
Status check_no_other_store(ctl::Session& session, const failover::StoreAddress& wanted) {
    const auto facts = ask_for_facts(session);
    if (!facts) {
        return facts.error();
    }
    const std::string other =
        !facts->configured.empty() && !is_same(wanted, facts->configured) ? facts->configured
        : facts->configured.empty() && !facts->found.hosts.empty()        ? "a store of its own"
                                                                          : "";
    if (other.empty()) {
        return {};
    }
    return Error{ErrorCode::Conflict,
                 fmt::format("this cluster uses {} already. STORE.md says how to change that "
                             "without two that run at once",
                             ctl::printable(other))};
}

// Saves the credentials in a file, because units don't see the operator's environment.
Status save_keys(const failover::S3Access& access, const fs::path& file) {
    if (!access.session_token.empty()) {
        return Error{ErrorCode::BadInput,
                     "these keys end soon, as AWS_SESSION_TOKEN shows: use others, which last"};
    }
    std::error_code error;
    fs::create_directories(file.parent_path(), error);
    std::string text = fmt::format(
        "# Keys of the bucket that memberd.toml names as `store`.\n"
        "aws_access_key_id = {}\naws_secret_access_key = {}\n",
        access.key_id, access.secret);
    text += access.proxy.empty() ? "" : "all_proxy = " + access.proxy + "\n";
    FileDraft draft(file.string(), 0600);
    Status written = draft.write(text);
    // Like the keys of the cluster, the group may read them.
    if (written && geteuid() == 0 &&
        run_to_end({"chgrp", "memberd", draft.path()}, std::chrono::seconds(20)).exit_code == 0) {
        fs::permissions(draft.path(),
                        fs::perms::owner_read | fs::perms::owner_write | fs::perms::group_read,
                        error);
    }
    written = written ? draft.commit() : written;
    return written ? written : ctl::with_hint_at_root(written.error());
}

// Tests the bucket, and completes its address from the environment, which the agent doesn't have.
Status prepare_bucket(ctl::Session& session, failover::S3Address& bucket, const fs::path& folder) {
    const auto access = failover::find_access(bucket);
    if (!access) {
        return access.error();
    }
    Status proven = check_conditional_writes(bucket, [&session](int percent) {
        session.console().progress(
            fmt::format("checking that the bucket refuses a second writer: {} %", percent));
    });
    session.console().progress("");
    if (!proven) {
        return proven;
    }
    bucket.endpoint = access->endpoint;
    bucket.region = access->region;
    bucket.authority = access->authority;
    if (!bucket.keys_file.empty()) {
        return {};
    }
    bucket.keys_file = folder / "bucket-keys";
    return save_keys(*access, bucket.keys_file);
}

// Tests access to the bucket, to reveal a wrong clock or expired credentials before a failover.
int run_bucket(ctl::Session& session, const failover::S3Address& bucket, const std::string& name) {
    const auto begin = std::chrono::steady_clock::now();
    const failover::ObjectReply reply = failover::S3Client(bucket).ask(
        {"GET", bucket.prefix() + "memberd-check.json"},
        std::chrono::duration_cast<std::chrono::milliseconds>(session.options().timeout));
    // The test reads an object that memberd never writes. So any answer but "missing" is an error,
    // or comes from a web server that answers every path.
    if (!reply.is_missing()) {
        const std::string problem = reply.is_done() ? "no storage answers there, only a web server"
                                                    : ctl::printable(reply.problem);
        const auto info = session.ask_quietly("info", Document::value_t::object);
        const double silent_s =
            info && info->contains("store_silent_s") ? info->at("store_silent_s").get<double>() : 0;
        return session.refuse(fmt::format(
            "{} doesn't work: {}{}", name, problem,
            silent_s < 60
                ? ""
                : fmt::format(". It last answered {} ago", duration_text(from_seconds(silent_s)))));
    }
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
    const Result<WriteFaults> writes = find_write_faults(session);
    if (!writes) {
        return session.fail(writes.error());
    }
    if (!writes->refusal.empty()) {
        return session.refuse(name + " doesn't work: " + writes->refusal);
    }
    std::string text = fmt::format("The store works. It is {}, and answered after {:.2f} s.\n",
                                   name, took.count());
    if (std::chrono::abs(reply.clock_error) >= kClockWarning) {
        text += fmt::format(
            "\nNext: Set the clock of this machine. It is {} {}, and from 15 minutes on, the "
            "storage refuses all requests.\n",
            duration_text(std::chrono::abs(reply.clock_error)),
            reply.clock_error.count() > 0 ? "fast" : "slow");
    }
    return session.print({{"works", true},
                          {"answered_after_s", took.count()},
                          {"clock_error_s", reply.clock_error.count()}},
                         text);
}

Status check_answer(ctl::Session& session, const failover::StoreAddress& address) {
    const auto store = failover::open_store(address, "check");
    const auto answer = failover::ask_store(*store, {}, session.options().timeout);
    return answer ? Status() : answer.error();
}

// Gives each endpoint of a slow etcd one long try.
bool answers_slowly(const failover::StoreAddress& address) {
    return std::ranges::any_of(address.endpoints, [&](const std::string& endpoint) {
        failover::StoreAddress one = address;
        one.endpoints = {endpoint};
        return failover::open_etcd_store(one, "check", Admin::kLimitWhileSlow)->run({}).is_answered;
    });
}

// Supervisors get the store's address from the agent, so this waits until the agent reports it.
bool wait_until_used(ctl::Session& session, const std::string& address) {
    const Instant end = os_now() + kAgentFollowsWithin;
    while (true) {
        const auto info = session.ask_quietly("info", Document::value_t::object);
        if (info && ctl::text_at(*info, "store") == address) {
            return true;
        }
        if (os_now() >= end) {
            return false;
        }
        std::this_thread::sleep_for(kPollSetting);
    }
}

}  // namespace

std::string advice_on_version(const std::string& version) {
    constexpr std::string_view kSeries = "3.5.";
    constexpr int kFixedPatch = 26;
    int patch = kFixedPatch;
    if (version.starts_with(kSeries)) {
        patch = leading_number<int>(version.substr(kSeries.size())).value_or(patch);
    }
    return patch >= kFixedPatch ? ""
                                : fmt::format(
                                      "Before you upgrade this etcd {} to 3.6, upgrade all its "
                                      "machines to 3.5.{} or later. Otherwise they may not start.",
                                      version, kFixedPatch);
}

int run_setup_named_store(ctl::Session& session, const WriteSetting& write) {
    const ctl::SetupOptions& wanted = session.options().setup;
    auto address = failover::parse_store_address(*wanted.store);
    if (!address) {
        return session.fail(address.error());
    }
    const fs::path folder = wanted.dir.empty() ? "/etc/memberd" : wanted.dir;
    Status done = wanted.dir.empty() ? check_no_other_store(session, *address) : Status();
    if (done) {
        done = address->bucket ? prepare_bucket(session, *address->bucket, folder)
                               : check_answer(session, *address);
    }
    const std::string text = failover::to_text(*address);
    const Result<bool> has_changed = done ? write(text) : done.error();
    if (!has_changed) {
        return session.fail(has_changed.error());
    }
    if (wanted.dir.empty() && !wait_until_used(session, text)) {
        return session.refuse(
            fmt::format("memberd.toml names the store {} now, but the agent doesn't use it yet: "
                        "restart memberd",
                        ctl::printable(*wanted.store)));
    }
    return session.print(
        {{"store", text}, {"changed", *has_changed}},
        fmt::format("{}This machine uses the store {}.\n\nNext: Run the same command on the other "
                    "machines that may serve.\n",
                    *has_changed ? "" : ctl::kNothingChanged, ctl::printable(*wanted.store)));
}

int run_named_store(ctl::Session& session, const std::string& address, std::string_view origin) {
    const auto parsed = failover::parse_store_address(address);
    if (!parsed) {
        return session.fail(parsed.error());
    }
    const std::string name = fmt::format("the store of {}, {}", origin, ctl::printable(address));
    if (parsed->bucket) {
        return run_bucket(session, *parsed->bucket, name);
    }
    const Result<WriteFaults> writes = find_write_faults(session);
    if (!writes) {
        return session.fail(writes.error());
    }
    const bool is_slow = !writes->slowness.empty();
    if (const Status answers = check_answer(session, *parsed);
        !answers && !(is_slow && answers_slowly(*parsed))) {
        return session.refuse(name + ", doesn't work: " + answers.error().text +
                              (is_slow ? ". " + writes->slowness : ""));
    }
    Admin admin(*parsed);
    const auto alarms = admin.alarms(is_slow ? Admin::kLimitWhileSlow : Admin::kLimit);
    if (!alarms && writes->refusal.empty()) {
        return session.refuse(name + ", answers reads, but may refuse writes: " +
                              ctl::printable(alarms.error().text));
    }
    if (const std::string refusal =
            alarms && !alarms->empty() ? alarm_text(alarms->begin()->first) : writes->refusal;
        !refusal.empty()) {
        return session.refuse(name + ", doesn't work: " + refusal);
    }
    const auto health = admin.health();
    const std::string version = health ? ctl::printable(health->version) : "";
    std::string text = "The store works. It is " + name + ".\n";
    for (const std::string& paragraph : {writes->slowness, advice_on_version(version)}) {
        text += paragraph.empty() ? "" : '\n' + paragraph + '\n';
    }
    return session.print({{"works", true}, {"version", version}, {"warning", writes->slowness}},
                         text);
}

}  // namespace memberd::store

#include "cli/commands/store_admin/run_store.hpp"

#include <functional>
#include <mutex>
#include <optional>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "cli/commands/store_admin/admin.hpp"
#include "cli/commands/store_admin/discovery.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/find_agent.hpp"
#include "cli/terminal/session.hpp"
#include "membership/addons/failover/lease_client/links.hpp"
#include "membership/addons/failover/process/async_task.hpp"
#include "membership/addons/leases/rules/lease_record.hpp"
#include "membership/addons/leases/rules/store_claims.hpp"
#include "membership/client.hpp"
#include "membership/config/own_services.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/spawn.hpp"

namespace memberd::ctl {
namespace {

constexpr Duration kSettled = std::chrono::seconds(3);  // to hear of most services
constexpr Duration kAlone = std::chrono::seconds(30);   // An agent waits so long for its cluster.

using EndpointList = std::vector<std::string>;

// Sends `request` to the agent every few seconds, on a thread of its own. The returned function
// never waits: it returns what `find` has made of the latest answer, which is null if the agent
// gave none. `filter` has arguments that only shorten the answer. A busy agent may refuse
// them, and still have room for the whole answer, which all its clients share.
std::function<EndpointList()> poll_agent(const std::string& folder,
                                         const char* request,
                                         const Document& filter,
                                         const std::function<EndpointList(const Document&)>& find) {
    struct Poll {
        std::optional<Result<Client>> agent;  // Only the task uses this and `find`.
        std::function<EndpointList(const Document&)> find;
        failover::AsyncTask<std::optional<EndpointList>> task;
        std::mutex mutex;  // for the rest
        EndpointList endpoints;
        Instant ask_at;
    };

    const auto poll = std::make_shared<Poll>();
    poll->find = find;
    const auto ask = [poll, folder, request, filter] {
        auto& agent =
            poll->agent && *poll->agent ? *poll->agent : poll->agent.emplace(Client::open(folder));
        if (!agent) {
            return EndpointList();
        }
        constexpr std::chrono::seconds kPollTimeout{2};
        auto answer = agent->request(request, filter, kPollTimeout);
        if (answer && !answer->ok) {
            answer = agent->request(request, Document::object(), kPollTimeout);
        }
        return poll->find(answer && answer->ok ? answer->document : Document());
    };
    return [poll, ask] {
        const std::lock_guard lock(poll->mutex);
        if (const auto found = poll->task.next(); found && *found) {
            poll->endpoints = **found;
        }
        if (os_now() >= poll->ask_at) {
            poll->ask_at = os_now() + std::chrono::seconds(3);
            poll->task.start(ask);
        }
        return poll->endpoints;
    };
}

// Empty if no endpoint answers.
std::string etcd_cluster_id(store::Admin& admin) {
    const auto health = admin.health();
    return health ? health->store : "";
}

Duration uptime_of(const Document& info) {
    return from_seconds(number_at(info, "uptime_s").value_or(seconds(kAlone)));
}

Duration clock_behind_of(const Document& info) {
    return from_seconds(number_at(info, "clock_behind_s").value_or(0));
}

Error no_store() {
    return {ErrorCode::NotFound,
            "a lease store is needed: `memberctl setup --store` begins one on this machine, and "
            "--store etcd://HOST:PORT names another"};
}

// The store that `memberctl setup --store` has made.
Result<failover::StoreAddress> cluster_store(Session& session, const std::string& member) {
    const auto members = session.members_with(kStoreService);
    if (!members) {
        return members.error();
    }
    const store::DiscoveredStore found = store::find_store(*members, member);
    if (found.hosts.empty()) {
        return no_store();
    }
    const auto keys = session.ask_quietly("keys", Document::value_t::object);
    if (!keys) {
        return keys.error();
    }
    const std::string key_folder = text_at(*keys, "directory");
    if (Status usable = store::check_access(found, key_folder); !usable) {
        return usable.error();
    }
    if (found.endpoints().empty()) {
        return Error{ErrorCode::Unavailable,
                     "no machine of the lease store can be reached: see `memberctl store`"};
    }
    failover::StoreAddress result = store::address_of(found, key_folder);
    if (const auto folder = runtime_dir(session.options().runtime_dir)) {
        // Machines are replaced, and a restored store succeeds the old one.
        result.find_endpoints = poll_agent(
            *folder, "members", {{"service", kStoreService}},
            [member](const Document& now) { return store::find_store(now, member).endpoints(); });
    }
    return result;
}

// Without a watch, holder and candidates read rarely. So this tells their agents of each write.
class NotifyingStore final : public failover::StoreClient {
  public:
    NotifyingStore(Session& session, const failover::StoreAddress& address, std::string service)
        : session_(session),
          service_(std::move(service)),
          store_(failover::open_store(address, service_)) {}

    failover::StoreReply run(const failover::Transaction& transaction) override {
        failover::StoreReply reply = store_->run(transaction);
        if (reply.is_answered && !(transaction.writes.empty() && transaction.removed.empty())) {
            tell(reply);
        }
        return reply;
    }

    void watch(const Changed& changed) override { store_->watch(changed); }

    void stop() override { store_->stop(); }

  private:
    void tell(const failover::StoreReply& reply) {
        std::set<std::string> members;
        std::vector<std::string> leases;
        for (const auto& [key, entry] : reply.entries) {
            if (failover::is_lease_key(key)) {
                const failover::LeaseRecord value = failover::parse_record(entry.value);
                leases.push_back(key);
                members.merge(failover::members_in(value));
            } else if (key == failover::keys::kMove) {
                members.insert(failover::parse_move(entry.value).member);
            }
        }
        members.erase("");
        for (const std::string& member : members) {
            for (const std::string& lease : leases) {
                // An agent that misses this notices the write within a minute.
                [[maybe_unused]] const auto answer =
                    session_.ask_quietly("failover_question", Document::value_t::object,
                                         {{"question", "tell"},
                                          {"service", service_},
                                          {"slot", lease},
                                          {"member", failover::name_from_store(member)},
                                          {"newest_write", reply.newest_write}});
            }
        }
    }

    Session& session_;
    const std::string service_;
    const std::unique_ptr<failover::StoreClient> store_;
};

}  // namespace

Status StoreChoice::check_owner(const failover::Entries& entries) const {
    const std::string other = failover::other_cluster_in(entries, cluster);
    if (!other.empty()) {
        return Error{ErrorCode::Conflict, failover::other_cluster_text(other)};
    }
    return {};
}

StoreChoice find_store(Session& session) {
    std::string named = session.options().run.store;
    auto info = session.ask_quietly("info", Document::value_t::object);
    const std::string member = info ? text_at(*info, "name") : "";
    const bool is_setting = named.empty() && info && !text_at(*info, "store").empty();
    if (is_setting) {
        named = text_at(*info, "store");
    }
    if (named.empty()) {
        named = environment_variable("MEMBERD_STORE");
    }
    if (!named.empty()) {
        StoreChoice result{failover::parse_store_address(named), member, false, is_setting, true};
        result.address_digest = failover::short_digest(named);
        if (info && result.address) {
            result.clock_behind = clock_behind_of(*info);
            result.cluster = result.address->names_prefix ? "" : text_at(*info, "cluster");
        }
        return result;
    }
    // After a boot, this machine may still offer a store that a restore has replaced. Acquiring a
    // lease there would make two holders, so first wait for gossip about a newer store.
    while (info && uptime_of(*info) < kSettled) {
        std::this_thread::sleep_for(kSettled - uptime_of(*info));
        info = session.ask_quietly("info", Document::value_t::object);
    }
    if (!info) {
        const auto absent = session.unless_absent(info);
        return {absent ? no_store() : absent.error(), member, !absent};
    }
    if (true_at(*info, "expects_others") && !true_at(*info, "joined") &&
        uptime_of(*info) < kAlone) {
        return {Error{ErrorCode::Unavailable, "the agent has not found its cluster yet"}, member,
                true};
    }
    StoreChoice result{cluster_store(session, member), member, false};
    result.may_come = !result.address && (result.address.error().code == ErrorCode::Unavailable ||
                                          uptime_of(*info) < kAlone);
    result.clock_behind = clock_behind_of(*info);
    result.cluster = text_at(*info, "cluster");
    result.address_digest = failover::short_digest("");
    return result;
}

void follow_setting(Session& session, StoreChoice& choice) {
    const auto folder = runtime_dir(session.options().runtime_dir);
    if (!choice.is_setting || choice.address->endpoints.empty() || !folder) {
        return;
    }
    const auto messages = std::make_shared<failover::Mailbox<std::string>>();
    // All attempts to learn the id share one client, which backs off if etcd refuses its login.
    auto find = [messages, first = std::make_shared<store::Admin>(*choice.address),
                 used = *choice.address, id = std::string(),
                 refused = std::string()](const Document& info) mutable {
        const std::string setting = text_at(info, "store");
        const auto named = failover::parse_store_address(setting);
        if (id.empty()) {
            id = etcd_cluster_id(*first);
            first = id.empty() ? first : nullptr;  // Closes its connection.
        }
        if (!named || id.empty() || setting == refused ||
            (named->endpoints == used.endpoints && named->prefix == used.prefix)) {
            return used.endpoints;
        }
        failover::StoreAddress next = used;
        next.endpoints = named->endpoints;
        std::string next_id = "no etcd";
        if (!next.endpoints.empty() && named->prefix == used.prefix) {
            store::Admin admin(next);
            next_id = etcd_cluster_id(admin);
        }
        if (next_id == id) {
            used.endpoints = next.endpoints;
        } else if (!next_id.empty()) {
            refused = setting;
            messages->put(
                "the setting `store` names another lease store. This process goes on with the old "
                "store, because the two know nothing of each other. Stop it everywhere, then "
                "start it again");
        }
        return used.endpoints;
    };
    choice.address->find_endpoints = poll_agent(*folder, "info", Document::object(), find);
    choice.address->take_message = [messages] { return messages->take().value_or(""); };
}

std::unique_ptr<failover::StoreClient> open_store(Session& session,
                                                  const failover::StoreAddress& address,
                                                  const std::string& service) {
    if (!failover::properties_of(address).has_watch) {
        return std::make_unique<NotifyingStore>(session, address, service);
    }
    return failover::open_store(address, service);
}

}  // namespace memberd::ctl

#include "cli/commands/setup_start.hpp"

#include <algorithm>
#include <chrono>
#include <sys/stat.h>
#include <thread>

#include <fmt/format.h>

#include "cli/commands/info.hpp"
#include "cli/terminal/find_agent.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/settings_file.hpp"
#include "cli/terminal/text.hpp"
#include "gossip/wire/endpoint.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/child.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;

constexpr auto kStartLimit = 60s;  // systemd gives up by itself

// The URL of the agent's web page, or why it isn't served: a warning, as the agent still works.
std::string page_sentence(const Document& info, const std::string& address) {
    const auto endpoint = parse_endpoint(address);
    const std::string missing = missing_servers(info);
    return !missing.empty()  ? "Warning: " + missing + '\n'
           : address.empty() ? ""
                             : fmt::format("See it in a browser on this machine: http://{}/\n",
                                           endpoint && endpoint->is_wildcard()
                                               ? fmt::format("127.0.0.1:{}", endpoint->port)
                                               : address);
}

std::string no_answer(const Document& info) {
    std::string reasons;
    bool is_key_refused = false;
    for (const Document& seed : array_at(info, "seeds")) {
        const std::string error = text_at(seed, "error");
        reasons += error.empty() ? "" : "; " + printable(error);
        is_key_refused =
            is_key_refused || reason_code(ReasonField::Seed, error) == ReasonCode::KeyRefused;
    }
    if (is_key_refused) {
        reasons +=
            ". If its keys are from before a key rotation, it needs a new export or invitation";
    }
    return "the agent runs and keeps trying, but no member has let it in yet" +
           (reasons.empty() ? ": look at `journalctl -u memberd`, and check that both machines can "
                              "reach port 7747 of each other"
                            : reasons);
}

// True if the agent has the keys that are in the folder, and can write it if its user may. `keys`
// is its answer to the request of that name.
bool uses_keys_of(const std::string& folder, const Document& keys, const std::string& self) {
    const Result<UsableKeys> usable = load_usable_keys(folder);
    if (!usable) {
        return false;
    }
    std::vector<std::string> ids;
    for (const std::uint32_t id : usable->keys.ids()) {
        ids.push_back(key_id_text(id));
    }
    const Document& members = array_at(keys, "members");
    const bool takes_keys = std::ranges::any_of(members, [&self](const auto& each) {
        return text_at(each, "name") == self && true_at(each, "takes_keys");
    });
    struct stat found = {};
    const bool is_agents =
        usable->can_change && ::stat(folder.c_str(), &found) == 0 && found.st_uid != 0;
    return text_at(keys, "in_use") == key_id_text(usable->keys.id_in_use()) &&
           texts_of(array_at(keys, "accepted")) == ids && (takes_keys || !is_agents);
}

std::string member_name(const AgentOptions& settings) {
    return settings.name.value_or(system_defaults().host_name);
}

// `preface` is empty, or kNothingChanged.
int wait_until_joined(Session& session, const AgentOptions& settings, const std::string& preface) {
    const bool is_first = settings.join.empty();
    const auto deadline = std::chrono::steady_clock::now() + kReachedWithin;
    session.console().progress("waiting until the agent has joined ...");
    // systemd starts a refused agent again and again, and forgets its reason at each start.
    std::string failure;
    while (true) {
        Result<Document> info = session.ask_quietly("info", Document::value_t::object);
        const bool has_joined = info && (true_at(*info, "joined") || is_first);
        if (has_joined && is_reached(*info)) {
            session.console().progress("");
            (*info)["changed"] = preface.empty();
            return session.print(
                *info, preface + membership_sentence(*info) +
                           page_sentence(*info, settings.http.value_or("")) +
                           (is_first && settings.keys
                                ? "To let another machine in, run here: memberctl invite\n"
                                : ""));
        }
        if (std::string said = info ? "" : agent_failure(); !said.empty()) {
            failure = std::move(said);
        }
        if (std::chrono::steady_clock::now() > deadline) {
            if (!has_joined && !failure.empty()) {
                return session.fail(
                    {ErrorCode::Unavailable,
                     fmt::format("{} can't join yet: {}. The service keeps trying",
                                 printable(member_name(settings)), printable(failure))});
            }
            return has_joined ? session.refuse(unreached_sentence(*info))
                   : info     ? session.refuse(no_answer(*info))
                              : session.fail(info.error());
        }
        std::this_thread::sleep_for(200ms);
    }
}

}  // namespace

bool is_reached(const Document& info) {
    const bool has_others = count_at(at(info, "members"), "alive").value_or(1) > 1;
    return !has_others || count_at(at(info, "transport"), "requests_received").value_or(1) > 0;
}

std::string membership_sentence(const Document& info) {
    const Document& members = at(info, "members");
    const std::uint64_t here =
        count_at(members, "alive").value_or(1) + count_at(members, "suspect").value_or(0);
    const std::string name = printable(text_at(info, "name"));
    const std::string cluster = printable(text_at(info, "cluster"));
    if (here <= 1) {
        return fmt::format("{} is the first member of the cluster \"{}\".\n", name, cluster);
    }
    return fmt::format("{} is in the cluster \"{}\" with {} other{}.\n", name, cluster, here - 1,
                       here == 2 ? "" : "s");
}

std::string unreached_sentence(const Document& info) {
    const std::string address = text_at(info, "address");
    const auto parts = split_host_port(address);
    return fmt::format(
        "{0} reaches the cluster \"{1}\", but no other member reaches {0} at {2}, so they will "
        "take it for dead. On this machine, {3}. The agent keeps trying",
        printable(text_at(info, "name")), printable(text_at(info, "cluster")), address,
        way_in_text(parts ? parts->port : 0));
}

std::string way_in_text(std::uint16_t port) {
    return fmt::format(
        "let TCP port {} in: through the firewall, the security group of a cloud, or as a "
        "published port of a container. If others know the machine by another address, set "
        "`advertise` in memberd.toml",
        port);
}

int start_agent(Session& session, const AgentOptions& settings) {
    session.console().progress("starting the service ...");
    for (const char* const verb : {"enable", "restart"}) {
        const Ran ran = run_to_end({"systemctl", verb, "memberd"}, kStartLimit);
        if (ran.exit_code != 0) {
            const Ran log =
                run_to_end({"journalctl", "-u", "memberd", "-n", "3", "-o", "cat"}, 20s);
            return session.refuse(fmt::format("the service doesn't start. Its last words:\n{}",
                                              log.output.empty() ? ran.output : log.output));
        }
    }
    return wait_until_joined(session, settings, "");
}

int keep_agent(Session& session, const AgentOptions& settings) {
    return wait_until_joined(session, settings, kNothingChanged);
}

bool is_agent_current(Session& session, const AgentOptions& settings, const std::string& file) {
    const auto systemd_says = [](const char* question) {
        return run_to_end({"systemctl", question, "--quiet", "memberd"}, kStartLimit).exit_code ==
               0;
    };
    if (!systemd_says("is-enabled") || !systemd_says("is-active")) {
        return false;
    }
    Session present(session.options(), session.console());  // ends before a restart
    const Result<Document> info = present.ask_quietly("info", Document::value_t::object);
    const Result<Document> keys =
        info ? present.ask_quietly("keys", Document::value_t::object) : info;
    // The time of the last change of status, because `cp -p` and `mv` keep that of the content.
    struct stat found = {};
    if (!keys || ::stat(file.c_str(), &found) != 0 ||
        std::chrono::seconds(found.st_ctim.tv_sec) +
                std::chrono::nanoseconds(found.st_ctim.tv_nsec) >
            time_at(*info, "configured").value_or(WallTime()).time_since_epoch()) {
        return false;
    }
    return text_at(*info, "name") == member_name(settings) &&
           (!settings.keys || uses_keys_of(*settings.keys, *keys, text_at(*info, "name")));
}

}  // namespace memberd::ctl

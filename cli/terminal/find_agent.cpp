#include "cli/terminal/find_agent.hpp"

#include <cerrno>
#include <cstring>
#include <poll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>

#include "detector/base/owned_fd.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/child.hpp"
#include "membership/os/start_note.hpp"

namespace memberd::ctl {
namespace {

constexpr const char* kSystemDir = "/run/memberd";
constexpr std::chrono::seconds kServiceTimeout{2};

Error unavailable(std::string text) {
    return Error{ErrorCode::Unavailable, std::move(text)};
}

// What systemd knows about the machine's agent. All empty without systemd.
struct AgentService {
    std::string state;
    std::string failure;  // why the agent has ended, in its own words; empty if unknown
    bool has_failed = false;
    bool is_enabled = false;
};

AgentService ask_systemd() {
    if (::access("/run/systemd/system", F_OK) != 0) {
        return {};
    }
    const Ran asked = run_to_end(
        {"systemctl", "show", "--property=ActiveState,StatusText,UnitFileState", "memberd"},
        kServiceTimeout);
    const auto value = [output = '\n' + asked.output](const std::string& name) {
        const std::size_t found = output.find('\n' + name + '=');
        const std::size_t begin = found + name.size() + 2;
        return found == std::string::npos ? ""
                                          : output.substr(begin, output.find('\n', begin) - begin);
    };
    const std::string state = value("ActiveState");
    const std::string text = value("StatusText");
    const bool will_return = state == "activating" || (state == "deactivating" && !text.empty());
    const bool has_failed = state == "failed" || will_return;  // perhaps again and again
    const bool was_ready = reason_code(ReasonField::Agent, text) == ReasonCode::Ready;
    return {state, has_failed && !was_ready ? text : "", has_failed,
            value("UnitFileState") == "enabled"};
}

// Why the machine's agent doesn't run, or how to start it. Empty if `memberctl setup` has never
// started it.
std::string service_hint() {
    const AgentService service = ask_systemd();
    if (service.has_failed) {
        return service.failure.empty() ? ": `systemctl status memberd` shows why"
                                       : "; the service says: " + service.failure;
    }
    return service.state == "inactive" && service.is_enabled
               ? ": `sudo systemctl start memberd` starts the machine's agent"
               : "";
}

// What to do if there is no agent in `directory`: perhaps there is one in the system's directory.
std::string hint_for(const std::string& directory) {
    if (directory != kSystemDir) {
        if (::access(local::control_path(kSystemDir).c_str(), R_OK | W_OK) == 0) {
            return fmt::format("; there is one in {}: use --runtime-dir {}", kSystemDir,
                               kSystemDir);
        }
        if (errno == EACCES) {
            return fmt::format(
                "; you may not talk to the one in {}: ask as root, or join its group", kSystemDir);
        }
    }
    const std::string hint = service_hint();
    return hint.empty() ? ": `memberctl setup` configures and starts it; --runtime-dir names "
                          "another directory"
                        : hint;
}

// `error` is why connecting to its socket has failed.
std::string missing_agent(const std::string& directory, int error) {
    if (const std::string missing = read_start_note(directory); !missing.empty()) {
        return fmt::format("the agent can't start yet, and tries again every second: {}", missing);
    }
    // Tells "never ran" from "has stopped": an agent leaves its lock file behind, and a killed one
    // its sockets too.
    if (error != ECONNREFUSED && ::access((directory + "/lock").c_str(), F_OK) != 0) {
        return fmt::format("no agent is running in {}{}", directory, hint_for(directory));
    }
    const std::string hint = directory == kSystemDir ? service_hint() : "";
    return fmt::format("the agent in {} has stopped{}", directory,
                       hint.empty() ? ": start memberd again" : hint);
}

constexpr int kGreetingMs = 300;

// ZeroMQ sends a greeting on each new connection. The agent closes the connection without one if
// too many programs are connected. An agent that is busy or suspended greets late.
bool is_turned_away(int descriptor) {
    pollfd greeting{descriptor, POLLIN, 0};
    char first = 0;
    return ::poll(&greeting, 1, kGreetingMs) > 0 && ::read(descriptor, &first, 1) <= 0;
}

// Connects to the socket and disconnects again. Returns 0, or the value of errno. EUSERS means that
// the agent has turned the connection away.
int try_connect(const std::string& path) {
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) {
        return ENAMETOOLONG;
    }
    std::memcpy(address.sun_path, path.data(), path.size());
    const OwnedFd descriptor(::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    if (!descriptor) {
        return errno;
    }
    const int result =
        ::connect(descriptor.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address);
    const int error = result != 0 ? errno : is_turned_away(descriptor.get()) ? EUSERS : 0;
    // EAGAIN means that the agent exists, but is busy or suspended. It may still answer in time.
    return error == EAGAIN ? 0 : error;
}

}  // namespace

Result<std::string> runtime_dir(const std::string& given) {
    if (!given.empty()) {
        return given;
    }
    const std::string directory = local::find_runtime_dir();

    struct stat found{};

    if (directory == "/tmp/memberd-" + std::to_string(::geteuid()) &&
        ::lstat(directory.c_str(), &found) == 0 &&
        (found.st_uid != ::geteuid() || !S_ISDIR(found.st_mode))) {
        return unavailable(
            fmt::format("{} belongs to another user, so memberctl doesn't trust it: name the "
                        "agent's directory with --runtime-dir",
                        directory));
    }
    return directory;
}

std::string agent_failure() {
    return ask_systemd().failure;
}

Status check_reachable(const std::string& directory) {
    const std::string path = local::control_path(directory);
    int error = try_connect(path);
    if (error == EACCES && try_connect(local::path_for_readers(path)) == 0) {
        error = 0;
    }
    switch (error) {
        case 0:
            return Status();
        case ENOENT:
        case ENOTDIR:
        case ECONNREFUSED:
            return unavailable(missing_agent(directory, error));
        case EACCES:
        case EPERM:
            return unavailable(fmt::format(
                "no permission to talk to the agent in {}: ask as root, or as its user or group",
                directory));
        case EUSERS:
            return unavailable(fmt::format(
                "too many local programs are connected to the agent in {}: end some of them, or "
                "allow the agent more open files (LimitNOFILE)",
                directory));
        case ENAMETOOLONG:
            return unavailable(fmt::format(
                "the path {} is longer than a socket's can be: use a shorter --runtime-dir", path));
        default:
            return unavailable(fmt::format("the agent's socket {} can't be reached ({})", path,
                                           std::generic_category().message(error)));
    }
}

}  // namespace memberd::ctl

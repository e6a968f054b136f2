#include "membership/addons/services/registry/service_socket.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <system_error>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/msgpack_scan.hpp"

namespace memberd {
namespace {

constexpr int kEventsPerIteration = 32;

Error socket_error(const std::string& doing) {
    return Error{ErrorCode::System, doing + ": " + std::generic_category().message(errno)};
}

// Sends the reply as a line of JSON. Returns false unless the socket takes all of it at once.
bool send_line(int fd, const Document& reply) {
    const std::string line = json_line(reply);
    return send(fd, line.data(), line.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(line.size());
}

Document refusal() {
    return Document{{"ok", false},
                    {"error", "the line is longer than " +
                                  std::to_string(ServiceSocket::kLineBytesMax) + " bytes"}};
}

// Refuses deep or wide JSON before it is parsed: copying a Document recurses, and building an
// object takes quadratic time.
bool is_too_complex(const std::string& json) {
    std::vector<std::uint32_t> entries;  // of each object or array that is open
    bool is_in_string = false;
    for (std::size_t i = 0; i < json.size(); ++i) {
        const char c = json[i];
        if (is_in_string || c == '"') {
            i += c == '\\' ? 1 : 0;
            is_in_string = is_in_string != (c == '"');
        } else if (c == '{' || c == '[') {
            entries.push_back(0);
            if (entries.size() > std::size_t{local::kDepthMax}) {
                return true;
            }
        } else if (!entries.empty() && (c == '}' || c == ']')) {
            entries.pop_back();
        } else if (!entries.empty() && c == ':' && ++entries.back() > local::kMapEntriesMax) {
            return true;
        }
    }
    return false;
}

Document answer_to_line(int fd, const std::string& line, const ServiceSocket::Calls& calls) {
    if (is_too_complex(line)) {
        return Document{{"ok", false},
                        {"error", fmt::format("a line has at most {} levels, and an object {} keys",
                                              local::kDepthMax, local::kMapEntriesMax)}};
    }
    return calls.answer(fd, parse_json(line));
}

}  // namespace

Result<ServiceSocket> ServiceSocket::create(const std::string& path) {
    const int listener = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (listener < 0) {
        return socket_error("opening a socket");
    }
    ServiceSocket opened(listener, epoll_create1(EPOLL_CLOEXEC), path);
    sockaddr_un address{};
    address.sun_family = AF_UNIX;
    if (path.size() >= sizeof address.sun_path) {
        return Error{ErrorCode::TooLarge, "the path of the socket " + path + " is too long"};
    }
    std::memcpy(address.sun_path, path.c_str(), path.size() + 1);
    unlink(path.c_str());
    const mode_t before = umask(0117);
    const int bound = bind(listener, reinterpret_cast<sockaddr*>(&address), sizeof address);
    umask(before);
    if (bound != 0 || listen(listener, 1024) != 0 || !opened.add(listener)) {
        return socket_error("listening on " + path);
    }
    return opened;
}

Result<ServiceSocket> ServiceSocket::create(int connection) {
    ServiceSocket opened(-1, epoll_create1(EPOLL_CLOEXEC), "");
    opened.connections_.emplace(connection, Connection{OwnedFd(connection), owner_of(connection)});
    if (!opened.add(connection)) {
        return socket_error("watching a connection");
    }
    return opened;
}

ServiceSocket::ServiceSocket(int listener, int epoll_fd, std::string path)
    : listener_(listener),
      epoll_fd_(epoll_fd),
      path_(std::move(path)) {}

ServiceSocket::~ServiceSocket() {
    if (listener_) {
        unlink(path_.c_str());
    }
}

bool ServiceSocket::add(int fd) {
    epoll_event interest{};
    interest.events = EPOLLIN;
    interest.data.fd = fd;
    return epoll_ctl(epoll_fd_.get(), EPOLL_CTL_ADD, fd, &interest) == 0;
}

bool ServiceSocket::watch(int process_fd) {
    return add(process_fd);
}

void ServiceSocket::advance(const Calls& calls) {
    // epoll reports ready descriptors in round robin, so one client can't starve the rest.
    epoll_event event{};
    for (int i = 0; i < kEventsPerIteration && epoll_wait(epoll_fd_.get(), &event, 1, 0) == 1;
         ++i) {
        const int fd = event.data.fd;
        if (fd == listener_.get()) {
            accept_one();
        } else if (!connections_.contains(fd)) {
            calls.has_ended(fd);
        } else if (!read_from(fd, calls)) {
            connections_.erase(fd);
            calls.has_closed(fd);
        }
    }
}

void ServiceSocket::accept_one() {
    OwnedFd accepted(accept4(listener_.get(), nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    const int fd = accepted.get();
    if (fd < 0) {
        return;
    }
    if (connections_.size() >= kConnectionsMax || !add(fd)) {
        send_line(fd, Document{{"ok", false},
                               {"error", "too many programs are connected to this agent"}});
        return;
    }
    connections_.emplace(fd, Connection{std::move(accepted), owner_of(fd)});
}

// Reads up to the end of one line. Further lines stay in the kernel, so the socket stays readable.
bool ServiceSocket::read_from(int fd, const Calls& calls) {
    std::string& input = connections_.at(fd).input;
    std::array<char, 4096> buffer{};
    ssize_t size = recv(fd, buffer.data(), buffer.size(), MSG_PEEK);
    if (size > 0) {
        const auto line_end = std::find(buffer.begin(), buffer.begin() + size - 1, '\n');
        size = recv(fd, buffer.data(), static_cast<std::size_t>(line_end - buffer.begin() + 1), 0);
    }
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
        return true;
    }
    if (size <= 0) {
        return false;
    }
    input.append(buffer.data(), static_cast<std::size_t>(size));
    return answer_line(fd, calls);
}

bool ServiceSocket::answer_line(int fd, const Calls& calls) {
    Connection& connection = connections_.at(fd);
    std::string& input = connection.input;
    if (input.ends_with('\n')) {
        input.pop_back();
        const std::string line = std::exchange(input, {});
        const bool is_refused =
            std::exchange(connection.dropped_bytes, 0) > 0 || line.size() > kLineBytesMax;
        if (!send_line(fd, is_refused ? refusal() : answer_to_line(fd, line, calls))) {
            return false;
        }
    }
    if (input.size() > kLineBytesMax) {
        connection.dropped_bytes += input.size();
        input.clear();
        if (connection.dropped_bytes > kEndlessLineBytes) {
            send_line(fd, refusal());
            return false;
        }
    }
    return true;
}

}  // namespace memberd

// The socket on which programs register services (LOCAL_API.md section 6): each line is a request,
// and gets one line as its reply. Also watches the processes of these programs.
//
// The agent refuses an overlong line without effect. It disconnects a program whose line never
// ends, or that doesn't read its replies. Use from one thread. Nothing here blocks.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>

#include "detector/base/owned_fd.hpp"
#include "detector/base/result.hpp"
#include "membership/document.hpp"
#include "membership/os/service_owner.hpp"

namespace memberd {

class ServiceSocket {
  public:
    static constexpr std::size_t kConnectionsMax = 1024;
    static constexpr std::size_t kLineBytesMax = 65536;
    static constexpr std::size_t kEndlessLineBytes = std::size_t{1024} * 1024;

    // Listens on `path` with mode 0660.
    static Result<ServiceSocket> create(const std::string& path);
    // Serves only this connection, and closes it in the destructor.
    static Result<ServiceSocket> create(int connection);

    ServiceSocket(ServiceSocket&& other) noexcept = default;
    ServiceSocket& operator=(ServiceSocket&&) = delete;
    ~ServiceSocket();

    // Readable when advance() has something to do.
    [[nodiscard]] int fd() const { return epoll_fd_.get(); }

    // The callbacks of advance(). A connection's number is unique only while it is open.
    struct Calls {
        std::function<Document(int connection, const Document& request)> answer;
        std::function<void(int connection)> has_closed;
        std::function<void(int process_fd)> has_ended;
    };

    // Answers a bounded number of lines, one from each connection in round robin.
    void advance(const Calls& calls);

    // Watches a pidfd from watch_process(). Returns false if that fails.
    bool watch(int process_fd);

    // The process that has opened the connection.
    [[nodiscard]] const ServiceOwner& owner(int connection) const {
        return connections_.at(connection).owner;
    }

    [[nodiscard]] std::size_t connection_count() const { return connections_.size(); }

  private:
    struct Connection {
        OwnedFd fd;
        ServiceOwner owner;
        std::string input{};            // an incomplete line
        std::size_t dropped_bytes = 0;  // of a line that is too long
    };

    ServiceSocket(int listener, int epoll_fd, std::string path);

    bool add(int fd);
    void accept_one();
    // Both return false if the connection has ended.
    bool read_from(int fd, const Calls& calls);
    bool answer_line(int fd, const Calls& calls);

    OwnedFd listener_;  // none: it has the connections that it was created with
    OwnedFd epoll_fd_;
    std::string path_;
    std::map<int, Connection> connections_;
};

}  // namespace memberd

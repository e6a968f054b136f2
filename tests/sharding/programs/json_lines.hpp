// The network of the stores that the tests run.
#pragma once

#include <arpa/inet.h>
#include <array>
#include <cstdint>
#include <netinet/in.h>
#include <optional>
#include <stdexcept>
#include <string>
#include <sys/socket.h>
#include <unistd.h>

#include <nlohmann/json.hpp>

namespace memberd::tests {

// Lines of JSON over a socket.
class Lines {
  public:
    explicit Lines(int connection) : connection_(connection) {}

    Lines(const Lines&) = delete;
    Lines& operator=(const Lines&) = delete;

    ~Lines() { ::close(connection_); }

    std::optional<nlohmann::json> read() {
        std::array<char, 65536> part{};
        while (!text_.contains('\n')) {
            const ssize_t size = ::recv(connection_, part.data(), part.size(), 0);
            if (size <= 0) {
                return std::nullopt;
            }
            text_.append(part.data(), static_cast<std::size_t>(size));
        }
        const std::string line = text_.substr(0, text_.find('\n'));
        text_.erase(0, line.size() + 1);
        return nlohmann::json::parse(line);
    }

    void write(const nlohmann::json& document) const {
        const std::string line = document.dump() + '\n';
        for (std::size_t sent = 0; sent < line.size();) {
            const ssize_t size =
                ::send(connection_, line.data() + sent, line.size() - sent, MSG_NOSIGNAL);
            if (size <= 0) {
                throw std::runtime_error("the connection has closed");
            }
            sent += static_cast<std::size_t>(size);
        }
    }

  private:
    int connection_;
    std::string text_;
};

inline sockaddr_in address_of(const std::string& host, std::uint16_t port) {
    sockaddr_in address{};
    address.sin_family = AF_INET;
    address.sin_port = htons(port);
    ::inet_pton(AF_INET, host.c_str(), &address.sin_addr);
    return address;
}

}  // namespace memberd::tests

// Tells systemd when the agent is ready, reloading or stopping. It uses the sd_notify protocol: one
// datagram to the socket that $NOTIFY_SOCKET names.
//
// libsystemd would cost each agent up to 1 MiB, and bring its libraries into the wheel. Use from
// one thread.
#pragma once

#include <string>
#include <string_view>
#include <utility>

namespace memberd {

class ServiceNotifier {
  public:
    // Reads $NOTIFY_SOCKET. If it is not set, notifications do nothing.
    ServiceNotifier();

    static ServiceNotifier silent() { return ServiceNotifier(std::string()); }

    // Sends lines such as "READY=1\nSTATUS=...". Never waits. Errors are ignored.
    void notify(std::string_view lines) const;

    // The same, from the caller's Unix datagram socket, which must not block.
    void notify_from(int socket, std::string_view lines) const;

    // Sends "RELOADING=1" together with the current time, as systemd requires.
    void notify_reloading() const;

  private:
    explicit ServiceNotifier(std::string path) : path_(std::move(path)) {}

    std::string path_;
};

}  // namespace memberd

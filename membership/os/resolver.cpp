#include "membership/os/resolver.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <exception>
#include <netdb.h>
#include <netinet/in.h>
#include <string>
#include <sys/socket.h>
#include <system_error>
#include <utility>

#include "gossip/zmq/socket_address.hpp"

namespace memberd {
namespace {

std::string failure_text(int code) {
    return code == EAI_SYSTEM ? std::generic_category().message(errno) : gai_strerror(code);
}

// An exception in the resolve function must not end the process.
Addresses resolve_safely(const ResolveFunction& resolve, const HostPort& name) {
    try {
        return resolve(name);
    } catch (const std::exception& failure) {
        return Error{ErrorCode::System, "cannot resolve " + name.host + ": " + failure.what()};
    }
}

}  // namespace

Addresses resolve_by_system(const HostPort& name) {
    addrinfo hints{};
    hints.ai_family = AF_UNSPEC;
    hints.ai_socktype = SOCK_STREAM;
    addrinfo* list = nullptr;
    const int code = getaddrinfo(name.host.c_str(), nullptr, &hints, &list);
    if (code != 0) {
        const bool may_pass = code == EAI_AGAIN || code == EAI_SYSTEM || code == EAI_MEMORY;
        return Error{may_pass ? ErrorCode::Unavailable : ErrorCode::NotFound,
                     "cannot resolve " + name.host + ": " + failure_text(code)};
    }
    std::vector<Endpoint> addresses;
    for (const addrinfo* info = list; info != nullptr; info = info->ai_next) {
        sockaddr_storage found{};
        std::memcpy(&found, info->ai_addr, info->ai_addrlen);
        const std::optional<Endpoint> ip = endpoint_of(found);
        if (!ip) {
            continue;
        }
        const Endpoint endpoint{ip->ip, name.port};
        if (std::ranges::find(addresses, endpoint) == addresses.end()) {
            addresses.push_back(endpoint);
        }
    }
    freeaddrinfo(list);
    if (addresses.empty()) {
        return Error{ErrorCode::NotFound, "cannot resolve " + name.host + ": no IP address"};
    }
    return addresses;
}

Result<std::unique_ptr<Resolver>> Resolver::create(ResolveFunction resolve) {
    auto inbox = Inbox::create();
    if (!inbox) {
        return inbox.error();
    }
    return std::unique_ptr<Resolver>(new Resolver(std::move(resolve), *std::move(inbox)));
}

Resolver::Resolver(ResolveFunction resolve, std::shared_ptr<Inbox> inbox)
    : resolve_(std::move(resolve)),
      inbox_(std::move(inbox)) {}

bool Resolver::request(const HostPort& name) {
    if (std::ranges::find(waiting_, name) != waiting_.end()) {
        return true;
    }
    if (waiting_.size() + answers_.size() >= kWaitingMax) {
        return false;
    }
    waiting_.push_back(name);
    const auto put = [this, inbox = inbox_, name](Addresses addresses) {
        // `this` is only used by answer().
        inbox->put([this, answer = Answer{name, std::move(addresses)}] {
            std::erase(waiting_, answer.name);
            answers_.push_back(answer);
        });
    };
    if (const auto address = parse_ip(name.host, name.port)) {
        put(std::vector<Endpoint>{*address});
        return true;
    }
    return worker_.post([put, name, resolve = resolve_] { put(resolve_safely(resolve, name)); });
}

std::optional<Resolver::Answer> Resolver::answer() {
    for (const Inbox::Message& message : inbox_->pop_all()) {
        message();
    }
    if (answers_.empty()) {
        return std::nullopt;
    }
    Answer first = std::move(answers_.front());
    answers_.pop_front();
    return first;
}

}  // namespace memberd

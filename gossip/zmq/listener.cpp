#include "gossip/zmq/listener.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string_view>

#include "detector/base/owned_fd.hpp"
#include "gossip/zmq/cppzmq.hpp"
#include "gossip/zmq/socket_address.hpp"

namespace memberd {

std::string zmq_address(const Endpoint& endpoint) {
    return "tcp://" + to_string(endpoint);
}

Status ZmqListener::bind(const Endpoint& where, const ClusterKeys& keys) {
    if (keys.empty()) {
        return listen(where, nullptr);
    }
    for (const ClusterKey& key : keys.accepted) {
        Status listens = listen(owns_port_ ? bound_ : where, &key);
        if (!listens) {
            unbind();
            return listens;
        }
    }
    return Status();
}

Status ZmqListener::listen(const Endpoint& where, const ClusterKey* key) {
    const std::string doing = "cannot listen on " + to_string(where);
    OwnedFd fd(open_listener(where, owns_port_));
    if (!fd) {
        return zmq_error(doing, errno);
    }
    Status bound = zmq_try(doing, [&] {
        if (key != nullptr) {
            // libzmq uses the CURVE key that is set at bind() for all connections to that listener.
            socket_->set(zmq::sockopt::curve_server, true);
            socket_->set(zmq::sockopt::curve_secretkey, zmq::buffer(key->secret_key));
        }
        socket_->set(zmq::sockopt::ipv6, !where.is_ipv4());
        socket_->set(zmq::sockopt::use_fd, fd.get());
        socket_->bind(zmq_address(where));
        bound_text_ = socket_->get(zmq::sockopt::last_endpoint);
    });
    if (!bound) {
        return bound;
    }
    fd.release();  // libzmq closes it.
    bound_ =
        parse_endpoint(std::string_view(bound_text_).substr(std::strlen("tcp://"))).value_or(where);
    listening_ = true;
    owns_port_ = true;
    return Status();
}

void ZmqListener::unbind() {
    static_cast<void>(zmq_try("cannot stop listening", [&] { socket_->unbind(bound_text_); }));
    listening_ = false;
}

void ZmqListener::add_keys(const ClusterKeys& old, const ClusterKeys& keys) {
    if (!listening_) {
        static_cast<void>(bind(bound_, keys));
        return;
    }
    for (const ClusterKey& key : keys.accepted) {
        const bool is_new = std::ranges::find(old.accepted, key) == old.accepted.end();
        if (is_new && !listen(bound_, &key)) {
            unbind();
            return;
        }
    }
}

void ZmqListener::advance(Instant now, const ClusterKeys& keys) {
    if (!listening_ && now >= bind_again_at_) {
        bind_again_at_ = now + kBindPause;
        static_cast<void>(bind(bound_, keys));
    }
}

}  // namespace memberd

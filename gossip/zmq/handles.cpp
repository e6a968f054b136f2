#include "gossip/zmq/handles.hpp"

#include <cerrno>
#include <cstdlib>
#include <string>
#include <sys/random.h>
#include <utility>

#include "gossip/zmq/cppzmq.hpp"
#include "gossip/zmq/frame_limit.hpp"
#include "gossip/zmq/grouped_number.hpp"
#include "gossip/zmq/scarce_descriptors.hpp"

namespace memberd {
namespace {

// An agent has fewer than ten sockets. libzmq's default would reserve memory for 1023.
constexpr int kSocketsMax = 64;

// libzmq gives incoming connections consecutive ids that start at a value of rand(), and never
// seeds that. If an attacker guesses the next id and uses it, libzmq aborts the process. So seed
// rand() with a random number.
bool seed_connection_ids() {
    unsigned seed = 0;
    const bool is_drawn = getrandom(&seed, sizeof seed, 0) == sizeof seed;
    std::srand(seed);
    return is_drawn;
}

}  // namespace

Error zmq_error(std::string_view doing, int number) {
    const bool may_pass = number == EADDRNOTAVAIL || number == ENODEV;
    const ErrorCode code = number == EADDRINUSE ? ErrorCode::Conflict
                           : may_pass           ? ErrorCode::Unavailable
                                                : ErrorCode::System;
    return Error{code, std::string(doing) + ": " + zmq_strerror(number)};
}

void ZmqDelete::operator()(zmq::context_t* context) const {
    delete context;
}

void ZmqDelete::operator()(zmq::socket_t* socket) const {
    delete socket;
}

Result<ZmqContext> ZmqContext::create() {
    if (!seed_connection_ids()) {
        return Error{ErrorCode::System, "the system returned no random number"};
    }
    const ReservedPollers pollers;
    if (!pollers.is_complete()) {
        return zmq_error("cannot make a ZeroMQ context", EMFILE);
    }
    ZmqContext made;
    const Status status = zmq_try("cannot make a ZeroMQ context", [&] {
        made.context_.reset(new zmq::context_t(1, kSocketsMax));
        made.context_->set(zmq::ctxopt::blocky, 0);
        made.context_->set(zmq::ctxopt::thread_name_prefix, kLimitedThreadPrefix);
        // The first socket starts the context's threads, which take the reserved descriptors.
        const zmq::socket_t first(*made.context_, zmq::socket_type::pair);
    });
    return status ? Result(std::move(made)) : status.error();
}

Result<ZmqSocket> ZmqSocket::open(zmq::context_t& context, zmq::socket_type type) {
    ZmqSocket made;
    const Status status = zmq_try("cannot open a ZeroMQ socket", [&] {
        made.socket_.reset(new zmq::socket_t(context, type));
        made->set(zmq::sockopt::linger, 0);
        made.signal_fd_ = made->get(zmq::sockopt::fd);
    });
    return status ? Result(std::move(made)) : status.error();
}

bool ZmqSocket::has_message() const {
    try {
        if (queue_ == Queue::Unknown && (socket_->get(zmq::sockopt::events) & ZMQ_POLLIN) == 0) {
            queue_ = Queue::Empty;
        }
    } catch (const zmq::error_t&) {
        return true;  // The next call reports the error.
    }
    return queue_ == Queue::Unknown;
}

bool ZmqSocket::receive(zmq::message_t& frame) const {
    while (queue_ != Queue::Silent) {
        try {
            if (!(*this)->recv(frame, zmq::recv_flags::dontwait)) {
                queue_ = Queue::Empty;
                return false;
            }
            if (!frame.more()) {
                // ZMQ_SRCFD parses the same property, but takes "1,024" for descriptor 1.
                note_message_taken(grouped_number(frame_property(frame, "__fd")));
            }
            return true;
        } catch (const zmq::error_t& error) {
            if (error.num() != EINTR) {
                break;
            }
        }
    }
    return false;
}

Result<SocketEvents> SocketEvents::watch(const ZmqContext& context,
                                         const ZmqSocket& watched,
                                         const char* address,
                                         int events) {
    auto reader = ZmqSocket::open(context.get(), zmq::socket_type::pair);
    if (!reader) {
        return reader.error();
    }
    if (zmq_socket_monitor(watched->handle(), address, events) != 0) {
        return zmq_error("cannot watch a ZeroMQ socket", errno);
    }
    SocketEvents made(*std::move(reader), std::unique_ptr<void, Stop>(watched->handle()));
    const Status status =
        zmq_try("cannot read a ZeroMQ monitor", [&] { made.reader_->connect(address); });
    return status ? Result(std::move(made)) : status.error();
}

void SocketEvents::Stop::operator()(void* watched) const {
    zmq_socket_monitor(watched, nullptr, 0);
}

std::string_view frame_property(const zmq::message_t& frame, const char* name) {
    // message_t::gets() would throw for each message that lacks the property.
    const char* const value = zmq_msg_gets(frame.handle(), name);
    return value == nullptr ? std::string_view() : value;
}

Sending send_frames(const ZmqSocket& socket, std::initializer_list<zmq::const_buffer> frames) {
    for (const zmq::const_buffer& frame : frames) {
        const int flags = ZMQ_DONTWAIT | (&frame + 1 == frames.end() ? 0 : ZMQ_SNDMORE);
        // socket_t::send() would throw for each peer that has gone.
        while (zmq_send(socket->handle(), frame.data(), frame.size(), flags) < 0) {
            // If a ROUTER socket refuses a message's first frame, the routing id, the remaining
            // frames aren't sent: libzmq would take the next one for a routing id.
            if (errno != EINTR) {
                return errno == EHOSTUNREACH ? Sending::Gone : Sending::Full;
            }
        }
    }
    return Sending::Queued;
}

std::size_t drop_rest(const ZmqSocket& socket, zmq::message_t& frame) {
    std::size_t dropped = 0;
    while (frame.more() && socket.receive(frame)) {
        ++dropped;
    }
    return dropped;
}

}  // namespace memberd

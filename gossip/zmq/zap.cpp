#include "gossip/zmq/zap.hpp"

#include <algorithm>
#include <array>
#include <cstddef>
#include <optional>
#include <string_view>

#include "gossip/wire/endpoint.hpp"
#include "gossip/zmq/cppzmq.hpp"

namespace memberd {
namespace {

constexpr const char* kZapAddress = "inproc://zeromq.zap.01";

// ZMQ_ZAP_ENFORCE_DOMAIN. libzmq declares it only in draft builds, but supports it in all since
// 4.3.
constexpr zmq::sockopt::integral_option<93, int> kZapEnforceDomain;

// The frames of a request (RFC 27): id, delimiter, version, request id, domain, address, routing
// id, mechanism, credentials.
constexpr std::size_t kIdAt = 0;
constexpr std::size_t kRequestAt = 3;
constexpr std::size_t kDomainAt = 4;
constexpr std::size_t kAddressAt = 5;
constexpr std::size_t kMechanismAt = 7;
constexpr std::size_t kKeyAt = 8;
constexpr std::size_t kFramesMin = 8;
constexpr std::size_t kFramesMax = 12;

using ZapFrames = std::array<zmq::message_t, kFramesMax>;

constexpr std::array<std::string_view, 4> kDomains{"memberd", "memberd.local", "memberd.out",
                                                   "memberd.subscribers"};

std::optional<ZapDomain> domain_of(std::string_view name) {
    for (std::size_t i = 0; i < kDomains.size(); ++i) {
        if (name == kDomains[i]) {
            return static_cast<ZapDomain>(i);
        }
    }
    return std::nullopt;
}

std::vector<std::uint8_t> copy_of(const zmq::message_t& frame) {
    return {frame_bytes(frame).begin(), frame_bytes(frame).end()};
}

// True if the client connected with this CURVE public key. libzmq has verified it has the secret.
bool proves(const PublicKey& key, const ZapFrames& frames, std::size_t count) {
    if (frames[kMechanismAt].to_string_view() != "CURVE" || count <= kKeyAt) {
        return false;
    }
    const auto shown = frame_bytes(frames[kKeyAt]);
    return std::ranges::equal(shown, key);
}

}  // namespace

std::string admission_source(ZapDomain domain, const std::string& address) {
    if (domain == ZapDomain::Local) {
        // A local address is ":uid:gid:pid". The rate limit is per user, so only the uid stays.
        const std::string user_and_group = address.substr(0, address.rfind(':'));
        return user_and_group.substr(0, user_and_group.rfind(':'));
    }
    const auto endpoint = parse_ip(address);
    if (!endpoint || endpoint->is_ipv4()) {
        return address;
    }
    constexpr std::size_t kNetworkBytes = 8;
    return std::string(reinterpret_cast<const char*>(endpoint->ip.data()), kNetworkBytes);
}

Result<ZapHandler> ZapHandler::create(const ZmqContext& context) {
    auto socket = ZmqSocket::open(context.get(), zmq::socket_type::router);
    if (!socket) {
        return socket.error();
    }
    const Status bound =
        zmq_try("cannot answer for who may connect", [&] { (*socket)->bind(kZapAddress); });
    return bound ? Result(ZapHandler(*std::move(socket))) : bound.error();
}

Status ZapHandler::guard(ZmqSocket& socket, ZapDomain domain) {
    return zmq_try("cannot make a ZeroMQ socket ask who may connect", [&] {
        socket->set(zmq::sockopt::zap_domain, kDomains[static_cast<std::size_t>(domain)]);
        socket->set(kZapEnforceDomain, 1);
    });
}

void ZapHandler::serve(Instant now) {
    for (int i = 0; i < kAnswersMax && serve_one(now); ++i) {
    }
    while (const auto ticket = admission_.next(now)) {
        answer(*ticket, true);
    }
}

bool ZapHandler::serve_one(Instant now) {
    ZapFrames frames;
    std::size_t count = 0;
    bool more = true;
    while (more && count < frames.size()) {
        if (!socket_.receive(frames[count])) {
            return false;
        }
        more = frames[count++].more();
    }
    const bool is_whole = !more && count >= kFramesMin;
    if (more) {
        drop_rest(socket_, frames.back());
    }
    if (count <= kRequestAt) {
        ++rejected_count_;
        return true;
    }
    AdmissionTicket ticket{copy_of(frames[kIdAt]), copy_of(frames[kRequestAt])};
    const std::optional<ZapDomain> domain =
        domain_of(is_whole ? frames[kDomainAt].to_string_view() : "");
    if (!domain) {
        answer(ticket, false);
        return true;
    }
    const std::string address(frames[kAddressAt].to_string_view());
    if (*domain == ZapDomain::Incoming && !keys_.empty()) {
        const auto is_shown = [&](const PublicKey& key) { return proves(key, frames, count); };
        const auto guest = std::ranges::find_if(guests_, is_shown);
        if (std::ranges::any_of(keys_.accepted,
                                [&](const ClusterKey& key) { return is_shown(key.public_key); })) {
            answer(ticket, true);
        } else if (guest != guests_.end()) {
            ticket.user = std::string(kGuestUser) + key_id_text(key_id(*guest));
            admit_rate_limited(now, admission_source(*domain, address), kMemberRate, ticket);
        } else {
            answer(ticket, false);
        }
    } else if (frames[kMechanismAt].to_string_view() != "NULL") {
        answer(ticket, false);
    } else if (*domain == ZapDomain::Outgoing || *domain == ZapDomain::Subscribers) {
        answer(ticket, true);
    } else {
        admit_rate_limited(now, admission_source(*domain, address),
                           *domain == ZapDomain::Local ? kLocalRate : kMemberRate, ticket);
    }
    return true;
}

void ZapHandler::admit_rate_limited(Instant now,
                                    const std::string& source,
                                    const AdmissionRate& rate,
                                    const AdmissionTicket& ticket) {
    if (admission_.ask(now, source, rate, ticket) == Admission::Verdict::Now) {
        answer(ticket, true);
    } else {
        // serve() admits a delayed connection when it is due. A dropped one never gets an answer,
        // so libzmq ends it when the handshake times out.
        ++delayed_count_;
    }
}

void ZapHandler::answer(const AdmissionTicket& ticket, bool admitted) {
    ++(admitted ? admitted_count_ : rejected_count_);
    const auto text = [](std::string_view view) { return zmq::buffer(view); };
    // ZAP status 400 rejects a client at once; 300 would keep its connection open until the
    // handshake times out. A failed send is ignored: the connection may have ended meanwhile.
    send_frames(socket_, {zmq::buffer(ticket.session), text(""), text("1.0"),
                          zmq::buffer(ticket.request), text(admitted ? "200" : "400"),
                          text(admitted ? "OK" : "not a member"), text(ticket.user), text("")});
}

}  // namespace memberd

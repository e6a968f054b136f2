#include "cli/commands/invitation.hpp"

#include <algorithm>
#include <array>
#include <set>
#include <sstream>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cli/commands/checked_word.hpp"
#include "cli/commands/setup_address.hpp"
#include "gossip/zmq/transport.hpp"
#include "membership/local_protocol.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

using namespace std::chrono_literals;

constexpr std::string_view kBegin = "memberd_";
constexpr char kTextVersion = 1;
constexpr std::size_t kHeadBytes = 1 + 2 * kKeyBytes;

constexpr Duration kTimeout = 10s;
constexpr Duration kRepeatEvery = 1s;

std::array<std::uint8_t, kKeyBytes> key_at(std::string_view bytes, std::size_t at) {
    std::array<std::uint8_t, kKeyBytes> key{};
    std::copy_n(bytes.begin() + static_cast<std::ptrdiff_t>(at), kKeyBytes, key.begin());
    return key;
}

Error incomplete() {
    return {ErrorCode::BadInput,
            "this invitation is not complete, or has changed on its way: copy it again"};
}

Result<Invitation> parse(const std::string& bytes) {
    if (bytes.size() < kHeadBytes) {
        return incomplete();
    }
    if (bytes.front() != kTextVersion) {
        return Error{ErrorCode::BadInput,
                     "this invitation is for a newer version of memberd: install that one here"};
    }
    Invitation invitation;
    invitation.server = key_at(bytes, 1);
    const auto guest = key_of_secret(key_at(bytes, 1 + kKeyBytes));
    std::istringstream rest(bytes.substr(kHeadBytes));
    for (std::string word; std::getline(rest, word, '\n');) {
        if (const auto address = parse_endpoint(word)) {
            invitation.addresses.push_back(*address);
        } else {
            invitation.cluster = word;
        }
    }
    if (!guest || invitation.addresses.empty()) {
        return incomplete();
    }
    invitation.guest = *guest;
    return invitation;
}

// Repeats the request until it is answered. By `attempt`, the inviting member recognises a retry.
class Guest {
  public:
    Guest(const Invitation& invitation, const std::string& name, const std::string& attempt)
        : invitation_(invitation),
          question_(
              local::encode(local::Request{0, "accept", {{"name", name}, {"attempt", attempt}}})) {}

    Result<Accepted> ask() {
        const Result<ZmqContext> context = ZmqContext::create();
        if (!context) {
            return context.error();
        }
        TransportConfig config;
        config.bind = parse_endpoint("127.0.0.1:1").value_or(Endpoint());
        config.bind.port = 0;  // any port: this side only connects
        config.keys.accepted = {{key_id(invitation_.server), invitation_.server, {}}};
        config.guest = invitation_.guest;
        const auto transport = ZmqTransport::create(os_now(), *context, config);
        if (!transport) {
            return transport.error();
        }
        return ask(**transport);
    }

  private:
    Result<Accepted> ask(ZmqTransport& transport) {
        Waiter waiter;
        transport.add_to(waiter);
        std::set<std::string> refusing;
        const Instant end = os_now() + kTimeout;
        Instant next = os_now();
        for (Instant now = next; now < end; now = os_now()) {
            transport.advance(now);
            if (now >= next) {
                for (const Endpoint& address : invitation_.addresses) {
                    transport.request(address, question_, false);
                }
                next = now + kRepeatEvery;
            }
            waiter.wait(100ms);
            while (const auto received = transport.receive()) {
                if (const auto reply = local::decode_reply(received->bytes)) {
                    return result_of(*reply, received->peer);
                }
            }
            // Give up early only if all of the inviter's addresses refuse the invitation: one such
            // as 172.17.0.1 may lead to an unrelated agent.
            if (const auto peer = transport.key_refusal()) {
                refusing.insert(to_string(*peer));
            }
            if (refusing.size() == invitation_.addresses.size()) {
                break;
            }
        }
        if (!refusing.empty()) {
            return Error{
                ErrorCode::Conflict,
                fmt::format(
                    "{} does not accept this invitation: it was used, or "
                    "cancelled, or is older than an hour, or the agent there has "
                    "restarted, or is down behind a proxy. Make another one with: memberctl invite",
                    fmt::join(refusing, " or "))};
        }
        return Error{ErrorCode::Unavailable, silent_inviter_text(invitation_.addresses)};
    }

    static Result<Accepted> result_of(const local::Reply& reply, const Endpoint& peer) {
        if (reply.status != local::ReplyStatus::Ok) {
            return Error{ErrorCode::Conflict, text_at(reply.payload, "message")};
        }
        Accepted accepted{peer, {}};
        const Document* const folder = value_of(reply.payload, "folder");
        if (folder != nullptr && folder->is_object()) {
            for (const auto& [name, text] : folder->items()) {
                accepted.keys.emplace(name, text.is_string() ? text.get<std::string>() : "");
            }
        }
        return accepted;
    }

    const Invitation& invitation_;
    local::MessageBytes question_;
};

}  // namespace

std::string to_text(const Invitation& invitation) {
    std::string bytes(1, kTextVersion);
    bytes.append(invitation.server.begin(), invitation.server.end());
    bytes.append(invitation.guest.secret_key.begin(), invitation.guest.secret_key.end());
    for (const Endpoint& address : invitation.addresses) {
        bytes += to_string(address) + '\n';
    }
    bytes += invitation.cluster;
    return std::string(kBegin) + to_checked_word(bytes);
}

std::optional<Result<Invitation>> find_invitation(std::string_view text) {
    if (!text.contains(kBegin)) {
        return std::nullopt;
    }
    const std::vector<std::string> words = checked_words_in(text, kBegin);
    if (words.size() > 1) {
        return Error{ErrorCode::BadInput, "this text has several invitations: keep only one"};
    }
    return words.empty() ? incomplete() : parse(words.front());
}

Result<Accepted> accept(const Invitation& invitation,
                        const std::string& name,
                        const std::string& attempt) {
    return Guest(invitation, name, attempt).ask();
}

}  // namespace memberd::ctl

// Replies to requests of local programs, until the agent's loop sends them.
#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>
#include <vector>

#include "membership/local_protocol.hpp"
#include "membership/member/core/arguments.hpp"

namespace memberd {

// The recipient of a reply: a connection and the id of its request. It may outlive the client,
// whose reply is then dropped.
struct Requester {
    std::vector<std::uint8_t> connection;
    std::uint64_t request_id = 0;
    // The user whose program asks, as the kernel says. Empty if that is unknown.
    std::optional<std::uint32_t> user;
    bool may_only_read = false;  // uses the socket that is open to all users
};

// An encoded reply to a request with the number 0. A large one has several pages.
using Pages = std::vector<local::MessageBytes>;

Pages encode_refusal(std::string_view code, std::string_view message);

class Replies {
  public:
    // `array_key` as for local::encode_pages().
    void reply(const Requester& to, const Document& document, std::string_view array_key = {});
    // Sends the same reply to all requesters. It was encoded once, perhaps on another thread.
    void reply(std::vector<Requester> to, std::shared_ptr<const Pages> pages);
    void refuse(const Requester& to, std::string_view code, std::string_view message);

    // Returns true if the request had the right arguments. Otherwise refuses it. Call this after
    // reading all of them.
    bool accept(const Requester& to, Arguments& arguments);

    // Replies when AgentCore::saved is on the disk, so that a restart can't undo what was asked
    // for.
    void reply_when_saved(const Requester& to, Document document);

    using WhenSaved = std::pair<Requester, Document>;

    [[nodiscard]] std::vector<WhenSaved> take_when_saved() { return std::exchange(unsaved_, {}); }

    [[nodiscard]] bool is_empty() const { return waiting_.empty(); }

    struct Next {
        Requester to;
        std::shared_ptr<const Pages> pages;  // shared with the other requesters
    };

    std::optional<Next> next();

  private:
    struct Waiting {
        std::vector<Requester> to;  // not empty
        std::shared_ptr<const Pages> pages;
    };

    std::deque<Waiting> waiting_;
    std::vector<WhenSaved> unsaved_;
};

}  // namespace memberd

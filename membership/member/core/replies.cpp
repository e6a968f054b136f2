#include "membership/member/core/replies.hpp"

#include <string>

#include "gossip/wire/msgpack.hpp"

namespace memberd {

Pages encode_refusal(std::string_view code, std::string_view message) {
    // A sentence may list members, and must still fit in a message.
    constexpr std::size_t kSentenceBytesMax = std::size_t{64} * 1024;
    const std::string sentence = message.size() > kSentenceBytesMax
                                     ? wire::plain_text(message, kSentenceBytesMax)
                                     : std::string(message);
    return {local::encode(
        local::Reply{0, local::ReplyStatus::Error, local::error_payload(code, sentence)})};
}

void Replies::reply(const Requester& to, const Document& document, std::string_view array_key) {
    reply({to}, std::make_shared<const Pages>(local::encode_pages(0, document, array_key)));
}

void Replies::reply(std::vector<Requester> to, std::shared_ptr<const Pages> pages) {
    if (!to.empty()) {
        waiting_.push_back({std::move(to), std::move(pages)});
    }
}

void Replies::refuse(const Requester& to, std::string_view code, std::string_view message) {
    reply({to}, std::make_shared<const Pages>(encode_refusal(code, message)));
}

bool Replies::accept(const Requester& to, Arguments& arguments) {
    if (arguments.all_known()) {
        return true;
    }
    refuse(to, "bad_request", arguments.error());
    return false;
}

void Replies::reply_when_saved(const Requester& to, Document document) {
    unsaved_.emplace_back(to, std::move(document));
}

std::optional<Replies::Next> Replies::next() {
    if (waiting_.empty()) {
        return std::nullopt;
    }
    Waiting& first = waiting_.front();
    Next next{std::move(first.to.back()), first.pages};
    first.to.pop_back();
    if (first.to.empty()) {
        waiting_.pop_front();
    }
    return next;
}

}  // namespace memberd

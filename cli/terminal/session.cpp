#include "cli/terminal/session.hpp"

#include <algorithm>
#include <array>
#include <exception>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "cli/terminal/find_agent.hpp"
#include "detector/base/check.hpp"
#include "membership/client/subscription/client_internals.hpp"
#include "membership/local_api/msgpack_tree.hpp"
#include "membership/os/os_clock.hpp"

namespace memberd::ctl {
namespace {

// The requests that change something, at the agent or in the cluster.
constexpr std::array<std::string_view, 17> kChanges{
    "forget",      "invite",     "invite_end", "join",       "join_forget",      "keys_reload",
    "keys_rotate", "leave",      "order",      "order_end",  "maintenance_off",  "maintenance_on",
    "service_set", "tags_reset", "tags_set",   "tags_unset", "maintenance_moved"};

constexpr std::chrono::milliseconds kLookEvery{100};
constexpr std::chrono::milliseconds kAskWhetherStartingAfter{1000};

bool changes_something(std::string_view op) {
    return std::ranges::contains(kChanges, op);
}

// Makes the text end with exactly one full stop.
std::string sentence_of(std::string text) {
    while (!text.empty() && (text.back() == '.' || text.back() == '\n' || text.back() == ' ')) {
        text.pop_back();
    }
    return text.ends_with('?') ? text : text + '.';
}

Error refusal(const ClientInternals::EncodedAnswer& answer) {
    const ErrorCode code = answer.code == "bad_request"      ? ErrorCode::BadInput
                           : answer.code == "unknown_op"     ? ErrorCode::Unsupported
                           : answer.code == "unknown_member" ? ErrorCode::NotFound
                           : answer.code == "limit"          ? ErrorCode::TooLarge
                                                             : ErrorCode::Conflict;
    if (answer.code == "unknown_op") {
        return {code, "the agent is an older version that doesn't support this command"};
    }
    return {code, answer.message.empty() ? "the agent refused without a reason" : answer.message};
}

Error not_understood() {
    return {ErrorCode::Unsupported,
            "the agent's answer is not what this version of memberctl understands"};
}

Result<Document> as_document(const Result<local::MessageBytes>& answer) {
    if (!answer) {
        return answer.error();
    }
    return local::tree_of_acceptable(*answer);
}

Result<MemberList> as_member_list(Result<local::MessageBytes> answer) {
    if (!answer) {
        return answer.error();
    }
    MemberList members = MemberList::decode(*std::move(answer));
    return members.is_understood() ? Result<MemberList>(std::move(members)) : not_understood();
}

}  // namespace

Session::Session(const Options& options, Console& console) : options_(options), console_(console) {}

std::string Session::timeout_text(Duration longer) const {
    return fmt::format("{:g} s", seconds(options_.timeout + longer));
}

Result<Client*> Session::client() {
    if (!client_) {
        Result<std::string> directory = runtime_dir(options_.runtime_dir);
        if (!directory) {
            return directory.error();
        }
        directory_ = *directory;
        if (const Status reachable = check_reachable(directory_); !reachable) {
            return reachable.error();
        }
        Result<Client> opened = Client::open(directory_);
        if (!opened) {
            return Error{ErrorCode::Unavailable, opened.error().text};
        }
        client_ = *std::move(opened);
        client_->await_starting_agent(
            std::min(kAskWhetherStartingAfter,
                     std::chrono::ceil<Client::Milliseconds>(options_.timeout / 4)));
    }
    return &*client_;
}

void Session::show_wait(Duration longer) {
    console_.progress(fmt::format("waiting for the agent, at most {} ...", timeout_text(longer)));
}

Result<Document> Session::ask(std::string_view op,
                              Document::value_t kind,
                              const Document& arguments,
                              Duration longer) {
    show_wait(longer);
    Result<Document> answer = ask_quietly(op, kind, arguments, longer);
    console_.progress("");
    return answer;
}

Result<Document> Session::ask_quietly(std::string_view op,
                                      Document::value_t kind,
                                      const Document& arguments,
                                      Duration longer) {
    MEMBERD_CHECK(!changes_something(op), "the effect of this request would go unverified");
    return as_document(send(op, kind, arguments, longer));
}

std::string Session::agent_itself(const Document& /*answer*/) {
    return "";
}

Result<Document> Session::change(std::string_view op,
                                 const Document& arguments,
                                 const EffectCheck& check,
                                 Duration longer,
                                 Duration timeout) {
    MEMBERD_CHECK(changes_something(op), "this changes nothing");
    show_wait(longer);
    Result<Document> answer = as_document(send(op, Document::value_t::object, arguments, longer));
    const Instant end = os_now() + timeout;
    std::string missing = answer ? check(*answer) : "";
    while (!missing.empty() && os_now() < end) {
        std::this_thread::sleep_for(kLookEvery);
        missing = check(*answer);
    }
    console_.progress("");
    return missing.empty() ? answer : Result<Document>(Error{ErrorCode::Conflict, missing});
}

Session::Encoded Session::send(std::string_view op,
                               Document::value_t kind,
                               const Document& arguments,
                               Duration longer) {
    is_agent_silent_ = false;
    const Result<Client*> connected = client();
    if (!connected) {
        return connected.error();
    }
    const auto limit = std::chrono::ceil<Client::Milliseconds>(options_.timeout + longer);
    try {
        auto answer = ClientInternals::request(**connected, op, arguments, limit);
        if (!answer) {
            // The agent may have ended since this session connected, and then the cause is known.
            if (const Status reachable = check_reachable(directory_); !reachable) {
                return reachable.error();
            }
            is_agent_silent_ = true;
            return Error{ErrorCode::Unavailable,
                         fmt::format("the agent in {} did not answer within {}: it may be stopped "
                                     "or overloaded",
                                     directory_, timeout_text(longer))};
        }
        if (!answer->ok) {
            return refusal(*answer);
        }
        const local::ValueReader result(answer->document);
        if (kind == Document::value_t::array ? result.is_array() : result.is_map()) {
            return std::move(answer->document);
        }
    } catch (const std::exception&) {
        // The document had an unexpected shape. Report it as below.
    }
    return not_understood();
}

Session::Encoded Session::send_with_progress(std::string_view op,
                                             Document::value_t kind,
                                             const Document& arguments) {
    show_wait(Duration::zero());
    Encoded answer = send(op, kind, arguments);
    console_.progress("");
    return answer;
}

Result<MemberList> Session::members() {
    return as_member_list(send_with_progress("members", Document::value_t::array));
}

Result<MemberList> Session::members_quietly() {
    return as_member_list(send("members", Document::value_t::array, Document::object()));
}

Result<MemberList> Session::members_with(std::string_view service) {
    auto members =
        as_member_list(send("members", Document::value_t::array, {{"service", service}}));
    if (members || members.error().code != ErrorCode::TooLarge) {
        return members;
    }
    // A busy agent refuses the argument, but makes one whole list for all who ask.
    return members_quietly();
}

Result<local::MessageBytes> Session::history(const Document& arguments) {
    return send_with_progress("history", Document::value_t::array, arguments);
}

Result<Document> Session::overview(const Document& parts) {
    return as_document(encoded_overview(parts));
}

Result<MemberList> Session::listed_overview(const Document& parts) {
    return as_member_list(encoded_overview(parts));
}

Session::Encoded Session::encoded_overview(const Document& parts) {
    auto overview = send_with_progress("overview", Document::value_t::object, parts);
    if (overview || parts.empty() || overview.error().code != ErrorCode::TooLarge) {
        return overview;
    }
    // A busy agent refuses the arguments, but makes one whole overview for all who ask.
    return send_with_progress("overview", Document::value_t::object);
}

int Session::print(const Document& document, const std::string& text) {
    console_.print(is_json() ? pretty_json(document) : text);
    return kExitDone;
}

int Session::fail(const Error& error) {
    console_.print_error("memberctl: " + sentence_of(error.text));
    switch (error.code) {
        case ErrorCode::Unavailable:
            return kExitUnreachable;
        case ErrorCode::BadInput:
            return kExitUsage;
        case ErrorCode::NotFound:
        case ErrorCode::Conflict:
        case ErrorCode::TooLarge:
        case ErrorCode::Unsupported:
        case ErrorCode::System:
            return kExitNo;
    }
    return kExitNo;
}

int Session::refuse(std::string_view sentence) {
    return fail({ErrorCode::Conflict, std::string(sentence)});
}

}  // namespace memberd::ctl

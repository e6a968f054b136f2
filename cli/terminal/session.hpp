// Everything that a command needs: its options, the console and a connection to the agent.
//
// All errors of the agent are turned into a message and an exit code here. Use from one thread.
//
// A command reports success only when it has observed the effect. So change() takes the request
// together with the way to observe it.
//
// Silence has no value: an agent that doesn't answer in time says nothing about the cluster. A
// command that needs the answer calls ask(), and passes the error on. One that also works without
// an agent calls unless_absent(). Only a detail of a message may be left out after any error.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "cli/terminal/console.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/member_list.hpp"
#include "cli/terminal/options.hpp"
#include "detector/base/result.hpp"
#include "membership/client.hpp"

namespace memberd::ctl {

class Session {
  public:
    // `options` and `console` must outlive the session.
    Session(const Options& options, Console& console);
    Session(Options&& options, Console& console) = delete;

    [[nodiscard]] const Options& options() const { return options_; }

    [[nodiscard]] Console& console() { return console_; }

    [[nodiscard]] bool is_json() const { return options_.format == Format::Json; }

    // Sends a request and returns the result. `kind` is the result's type, array or object; any
    // other type is an error. Waits for the time of --timeout plus `longer`, which is the time that
    // the request itself may take.
    //
    // Errors: Unavailable if the agent can't be reached in time, BadInput if it rejects the request
    // as wrong, others if the answer is no.
    Result<Document> ask(std::string_view op,
                         Document::value_t kind,
                         const Document& arguments = Document::object(),
                         Duration longer = Duration::zero());

    // Checks the effect of a change, given the agent's answer. Returns what is still missing, as a
    // sentence, or an empty text.
    using EffectCheck = std::function<std::string(const Document& answer)>;

    // Sends a request that changes something, and returns its result when `check` has seen the
    // effect. If that takes longer than `timeout`, it returns an error (Conflict) with what is
    // missing. ask() doesn't send such requests.
    Result<Document> change(std::string_view op,
                            const Document& arguments,
                            const EffectCheck& check,
                            Duration longer = Duration::zero(),
                            Duration timeout = Duration::zero());

    // The check for a change that concerns only the local agent, whose answer proves the effect.
    static std::string agent_itself(const Document& answer);

    // As ask(), without showing progress.
    Result<Document> ask_quietly(std::string_view op,
                                 Document::value_t kind,
                                 const Document& arguments = Document::object(),
                                 Duration longer = Duration::zero());

    // For the result of the latest request. Has no value if this user has no agent to ask, or if
    // the agent has refused. Keeps the error if an agent runs, but has not answered.
    template <typename T>
    [[nodiscard]] Result<std::optional<T>> unless_absent(Result<T> answer) const {
        if (!answer && is_agent_silent_) {
            return answer.error();
        }
        return answer ? std::optional<T>(*std::move(answer)) : std::optional<T>();
    }

    // All members. members() shows progress, as ask() does.
    Result<MemberList> members();
    Result<MemberList> members_quietly();

    // The members that have an instance of the service, and perhaps others.
    Result<MemberList> members_with(std::string_view service);

    // The answer to `history`, not yet decoded. Use ask_for_history().
    Result<local::MessageBytes> history(const Document& arguments);

    // The agent's state at one moment, so that the parts of one screen agree. See LOCAL_API.md for
    // its keys, and for the arguments in `parts`. The result may have more than those parts.
    Result<Document> overview(const Document& parts = Document::object());
    // The same with the members as structs.
    Result<MemberList> listed_overview(const Document& parts);

    // The connected client, for commands that follow changes. Errors as above.
    Result<Client*> client();

    // The time limit as text: "5 s".
    [[nodiscard]] std::string timeout_text(Duration longer = Duration::zero()) const;

    // Prints `document` with --format json, else `text`. Returns kExitDone.
    int print(const Document& document, const std::string& text);
    // Prints the error to stderr. Returns the matching exit code.
    int fail(const Error& error);
    // Prints the reason why the answer is no. Returns kExitNo.
    int refuse(std::string_view sentence);

  private:
    using Encoded = Result<local::MessageBytes>;

    Encoded send(std::string_view op,
                 Document::value_t kind,
                 const Document& arguments,
                 Duration longer = Duration::zero());
    Encoded send_with_progress(std::string_view op,
                               Document::value_t kind,
                               const Document& arguments = Document::object());
    Encoded encoded_overview(const Document& parts);
    void show_wait(Duration longer);

    const Options& options_;
    Console& console_;
    std::string directory_;
    std::optional<Client> client_;
    bool is_agent_silent_ = false;  // at the latest request
};

}  // namespace memberd::ctl

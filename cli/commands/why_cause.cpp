#include "cli/commands/why_cause.hpp"

#include <cstddef>
#include <vector>

#include <fmt/format.h>

#include "cli/terminal/text.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {
namespace {

constexpr std::size_t kNamesShown = 3;

// "all 4 members", "both members", "2 of 4 members" or "ash".
std::string part_text(const NameSet& part, std::size_t all) {
    return part.size() == 1 && all == 1 ? *part.begin()
           : part.size() == all ? (all == 2 ? "both members" : fmt::format("all {} members", all))
                                : fmt::format("{} of {} members", part.size(), all);
}

std::string no_answer_words(const Findings& found) {
    if (found.is_machine_up) {
        return "its machine answered, but its agent didn't: frozen or overloaded";
    }
    if (found.observers.empty()) {
        return "it didn't answer: frozen, overloaded or partitioned";
    }
    if (found.observers.size() == 1) {
        return fmt::format(
            "{} had no answer from it, but no connection closed: one of the two was "
            "frozen, overloaded or partitioned",
            *found.observers.begin());
    }
    return fmt::format(
        "it answered {}, but no connection closed: frozen, overloaded or partitioned",
        found.observers.size() == 2 ? "neither member"
                                    : fmt::format("none of {} members", found.observers.size()));
}

std::string failure_words(Cause cause, const Findings& found, bool is_new_run) {
    if (found.was_partitioned && (cause == Cause::NoAnswer || cause == Cause::Unknown)) {
        return "a network partition: it kept running, but its own pings went unanswered too";
    }
    switch (cause) {
        case Cause::Unknown:
            return is_new_run ? "it was restarted" : "";
        case Cause::Rebooted:
            return "it fell silent first, as in a power cut, a kernel panic, or a partition before "
                   "the reboot";
        case Cause::StartedAgain:
            // The power was back before any observer missed it, or the observers have restarted.
            return found.has_new_boot ? "the members have no evidence of what came before"
                                      : "it was stopped and started again";
        case Cause::StoodStill:
            return fmt::format(
                "it stood still for {:.1f} s, by its own account: suspended, or short of CPU time",
                seconds(found.stood_still));
        case Cause::Restarting:
            return "it announced a restart, and is not back yet";
        case Cause::Restarted:
            return "it announced a restart, as an upgrade or `systemctl restart` does";
        case Cause::ProcessEnded:
            return fmt::format("{}the process ended{}",
                               found.lost.empty()
                                   ? ""
                                   : fmt::format("its connections to {} closed at once: ",
                                                 part_text(found.lost, found.observers.size())),
                               is_new_run ? ", and was started again" : "");
        case Cause::LinkBroken:
            return fmt::format(
                "{} had no answer, but others had: only the link between them failed, or one of "
                "them is overloaded",
                names_text(found.unlinked));
        case Cause::OtherKey:
            return "it uses an encryption key that isn't accepted here, or the other way round";
        case Cause::Unreached:
            return "it reaches others, but none of them reaches it, as it says itself";
        case Cause::AccuserCutOff:
            return fmt::format(
                "nothing was wrong with it: {} had no answer from any member, and so {} "
                "partitioned or overloaded",
                names_text(found.cut_off), found.cut_off.size() == 1 ? "was itself" : "were");
        case Cause::NoAnswer:
            return no_answer_words(found);
    }
    return "";
}

}  // namespace

std::string names_text(const NameSet& names) {
    std::vector<std::string> shown(names.begin(), names.end());
    if (shown.size() > kNamesShown + 1) {
        shown.resize(kNamesShown);
        shown.push_back(count_text(names.size() - kNamesShown, "other"));
    }
    return enumeration(shown);
}

std::string cause_text(Cause cause, const Findings& found, bool is_new_run) {
    const char* const boot = found.has_moved
                                 ? "its machine has rebooted, or it runs on another one now; "
                             : found.has_new_boot ? "its machine has rebooted; "
                                                  : "";
    return boot + failure_words(cause, found, is_new_run || found.has_new_boot);
}

}  // namespace memberd::ctl

#include "cli/commands/setup_membership.hpp"

#include <cstdint>

#include <fmt/format.h>

#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/addons/keys/invitations.hpp"
#include "membership/config/words.hpp"

namespace memberd::ctl {

Status check_stays_in_cluster(Session& session, const ClusterChange& change) {
    Session present(session.options(), session.console());  // ends before the restart
    const auto answer =
        present.unless_absent(present.ask_quietly("info", Document::value_t::object));
    if (!answer) {
        const bool stays = change.configured == change.wanted && !change.has_other_keys;
        return stays ? Status() : answer.error();
    }
    if (!answer->has_value()) {
        return {};
    }
    const Document& info = **answer;
    if (change.invitation &&
        at(info, "tags")
            .contains(std::string(kInvitationTag) + key_id_text(change.invitation->guest.id))) {
        return Error{ErrorCode::Conflict,
                     "this is the machine that invites: run the command on the new one"};
    }
    const std::uint64_t alive = count_at(at(info, "members"), "alive").value_or(0);
    if (alive < 2 || (text_at(info, "cluster") == change.wanted && !change.has_other_keys)) {
        return {};
    }
    return Error{ErrorCode::Conflict,
                 fmt::format("this machine is in the cluster \"{}\" with {}{}; to take it out, "
                             "add --force",
                             printable(text_at(info, "cluster")), count_text(alive - 1, "other"),
                             change.has_other_keys ? " and other keys" : "")};
}

}  // namespace memberd::ctl

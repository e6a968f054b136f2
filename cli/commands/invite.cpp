#include "cli/commands/invite.hpp"

#include <string>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/admission.hpp"
#include "cli/commands/invitation.hpp"
#include "cli/terminal/session.hpp"
#include "cli/terminal/text.hpp"
#include "cli/terminal/user_name.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/addons/keys/invitations.hpp"

namespace memberd::ctl {
namespace {

Result<Invitation> make_invitation(Session& session) {
    const Result<Admission> own = read_admission(session, "invitation");
    const Result<ClusterKey> guest = own ? make_cluster_key() : own.error();
    if (!guest) {
        return guest.error();
    }
    Invitation invitation{own->key_in_use, *guest, addresses_of(own->info),
                          text_at(own->info, "cluster")};
    if (invitation.addresses.empty()) {
        return unreachable_agent(own->info);
    }
    const Result<Document> made = session.change(
        "invite",
        {{"key", public_text(guest->public_key)}, {"user", user_name()}, {"folder", own->files}},
        Session::agent_itself);
    return made ? Result<Invitation>(std::move(invitation)) : made.error();
}

// All invitations of the last hours, from the tags of the inviting members.
Result<Document> list_invitations(Session& session) {
    const Result<MemberList> members = session.members();
    if (!members) {
        return members.error();
    }
    Document all = Document::array();
    for (const MemberInfo& member : *members) {
        if (!member.is_on_ring()) {
            continue;  // Invitations end when their member dies or leaves.
        }
        for (const auto& [key, state] : member.tags) {
            if (key.starts_with(kInvitationTag)) {
                all.push_back({{"id", key.substr(std::string_view(kInvitationTag).size())},
                               {"member", member.name},
                               {"state", state}});
            }
        }
    }
    return all;
}

int show_invitations(Session& session) {
    const Result<Document> all = list_invitations(session);
    if (!all) {
        return session.fail(all.error());
    }
    Table table({{.title = "ID", .width_min = 8},
                 {.title = "MADE ON", .shrink_order = 1},
                 {.title = "STATE", .shrink_order = 2, .width_min = 20}});
    for (const Document& each : *all) {
        table.add({{printable(text_at(each, "id"))},
                   {printable(text_at(each, "member"))},
                   {printable(text_at(each, "state"))}});
    }
    return session.print(*all, all->empty() ? "There are no invitations.\n"
                                            : table.render(session.console().look()));
}

int cancel(Session& session, const std::string& id) {
    const Result<Document> all = list_invitations(session);
    const Result<Document> info =
        all ? session.ask("info", Document::value_t::object) : all.error();
    if (!info) {
        return session.fail(info.error());
    }
    for (const Document& each : *all) {
        const std::string member = text_at(each, "member");
        if (text_at(each, "id") == id && member != text_at(*info, "name")) {
            return session.refuse(fmt::format(
                "{0} has made it, and only {0} can cancel it: run this there", printable(member)));
        }
    }
    const Result<Document> ended =
        session.change("invite_end", {{"id", id}, {"user", user_name()}}, Session::agent_itself);
    return ended ? session.print(*ended, "The invitation is cancelled.\n")
                 : session.fail(ended.error());
}

}  // namespace

int run_invite(Session& session) {
    const Options& options = session.options();
    if (options.invite.lists) {
        return show_invitations(session);
    }
    if (!options.invite.cancelled.empty()) {
        return cancel(session, options.invite.cancelled);
    }
    const Result<Invitation> invitation = make_invitation(session);
    if (!invitation) {
        return session.fail(invitation.error());
    }
    const std::string text = to_text(*invitation);
    if (session.console().is_terminal() && !session.is_json()) {
        session.console().print_advice(
            "Run this on the new machine, as root. It works once, within an hour:\n");
    }
    return session.print({{"id", key_id_text(invitation->guest.id)}, {"invitation", text}},
                         "memberctl setup --join " + text + '\n');
}

}  // namespace memberd::ctl

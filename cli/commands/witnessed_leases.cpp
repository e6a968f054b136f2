#include "cli/commands/witnessed_leases.hpp"

#include "membership/addons/leases/rules/lease_record.hpp"

namespace memberd::ctl {

Result<Document> ask_for_extensions(Session& session) {
    const auto extensions =
        session.unless_absent(session.ask_quietly("promises", Document::value_t::array));
    if (!extensions) {
        return extensions.error();
    }
    return extensions->value_or(Document::array());
}

failover::FindWitnessedLeases witnessed_leases_of(Session& session, const std::string& service) {
    return [&session, service]() -> Result<failover::WitnessedLeases> {
        failover::WitnessedLeases result;
        const auto extensions = ask_for_extensions(session);
        if (!extensions) {
            return extensions.error();
        }
        for (const Document& extension : *extensions) {
            if (text_at(extension, "service") == service) {
                result.holders[text_at(extension, "slot")] =
                    failover::name_in_store(text_at(extension, "holder"));
            }
        }
        const auto members = session.unless_absent(session.members_quietly());
        if (!members) {
            return members.error();
        }
        if (!members->has_value()) {
            return result;
        }
        for (const MemberInfo& member : **members) {
            if (member.state == MemberState::Alive) {
                result.alive.insert(failover::name_in_store(member.name));
            }
        }
        return result;
    };
}

}  // namespace memberd::ctl

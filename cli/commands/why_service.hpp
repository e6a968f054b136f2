// `why --service NAME`: explains each move of a service that has a lease, or who holds a lock. For
// a service without a lease, it lists the changes of its instances.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "cli/commands/lease_tags.hpp"
#include "cli/commands/shown_event.hpp"
#include "cli/terminal/document.hpp"
#include "cli/terminal/table.hpp"

namespace memberd::ctl {

class Session;

struct ServiceCase {
    std::string service;
    std::optional<Document> holders;  // as Holders::list(); empty: no store answers
    ShownEvents history;
    bool has_store = true;  // false: there is no lease store to ask
    MemberList members = {};
    Document status = {};
};

// The times in which a member ran the service, oldest first.
std::vector<Term> terms_of(const std::string& service, const ShownEvents& history);

std::string why_service_text(const ServiceCase& about, WallTime now, const Look& look);

int run_why_service(Session& session, const std::string& service);

}  // namespace memberd::ctl

// The keys of the status, in their order. local_api/fields.hpp explains the notation. All are
// lenient, so that memberctl shows whatever it can read.
#pragma once

#include <cstdint>

#include "membership/addons/status/status_report.hpp"
#include "membership/local_api/fields.hpp"

namespace memberd::local {

struct LevelNumber {
    static void write(FaultLevel level, auto& out) {
        out.unsigned_integer(static_cast<std::uint64_t>(level));
    }

    static bool read(const Document& value, FaultLevel& level) {
        auto number = static_cast<std::uint8_t>(level);
        const bool is_level = CountUpTo(UINT8_MAX).read(value, number);
        level = FaultLevel{number};
        return is_level;
    }
};

void visit_fields(Is<Fault> auto& fault, auto& field) {
    field.lenient("level", fault.level, LevelNumber());
    field.lenient("title", fault.title);
    field.lenient("text", fault.text);
    field.lenient("next", fault.next);
    field.lenient("members", fault.members, Texts());
    field.sparse("service", fault.service, !fault.service.empty());
    field.sparse("since", fault.since, !fault.since.empty());
    field.sparse("code", fault.code, !fault.code.empty());
}

void visit_fields(Is<PartlyUnhealthy> auto& partly, auto& field) {
    field.lenient("member", partly.member);
    field.lenient("ready", partly.ready_count);
    field.lenient("unhealthy", partly.unhealthy_count);
}

void visit_fields(Is<ListedService> auto& service, auto& field) {
    field.lenient("service", service.service);
    if (service.has_only_name) {
        return;
    }
    field.lenient("runs", service.runs, Texts());
    field.lenient("waits", service.waits, Texts());
    field.lenient("drains", service.drains, Texts());
    field.lenient("starts", service.starts, Texts());
    field.lenient("unhealthy", service.unhealthy, Texts());
    field.lenient("partly_unhealthy", service.partly_unhealthy, ArrayOf<Described>());
    field.lenient("unreachable", service.unreachable, Texts());
    field.lenient("declared", service.declared, Texts());
    field.lenient("switched_off", service.is_switched_off);
}

void visit_fields(Is<ListedObstacle> auto& obstacle, auto& field) {
    field.lenient("service", obstacle.service);
    field.lenient("member", obstacle.member);
    field.lenient("text", obstacle.text);
}

void visit_fields(Is<StatusReport> auto& status, auto& field) {
    field.lenient("exit", status.level, LevelNumber());
    field.lenient("members", status.member_count);
    field.lenient("title", status.title);
    field.lenient("notes", status.notes, Texts());
    field.lenient("absent", status.absent, Texts());
    field.lenient("faults", status.faults, ArrayOf<Described>());
    field.lenient("own_view", status.own_view, ArrayOf<Described>());
    field.lenient("obstacles", status.obstacles, ArrayOf<Described>());
    field.lenient("services", status.services, ArrayOf<Described>());
}

}  // namespace memberd::local

#include "membership/addons/services/maintenance_mode.hpp"

#include <chrono>
#include <unistd.h>
#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "gossip/wire/msgpack.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/member/core/cordoned_view.hpp"
#include "membership/os/atomic_file.hpp"

namespace memberd {
namespace {

constexpr std::uint64_t kMaintenanceSecondsMax = 365ULL * 86'400;
constexpr std::size_t kMovedServicesMax = 1024;

Deadline end_of(const std::optional<Maintenance>& maintenance, const Moment& now) {
    if (!maintenance || maintenance->ends == 0) {
        return Deadline();
    }
    const Instant at(std::chrono::seconds(maintenance->boot_ends));
    return {now, maintenance->boot_ends == 0 ? std::nullopt : std::optional(at),
            WallTime{std::chrono::seconds(maintenance->ends)}};
}

}  // namespace

MaintenanceMode::MaintenanceMode(AgentCore& core,
                                 OwnMetadata& metadata,
                                 OfferedServices& services,
                                 Cordons& cordons,
                                 Disk& disk,
                                 const std::string& runtime_dir)
    : core_(core),
      metadata_(metadata),
      services_(services),
      cordons_(cordons),
      disk_(disk),
      path_(runtime_dir + "/maintenance"),
      ends_(end_of(core.saved.overrides.maintenance, core.moment())) {
    write_maintenance_file();
}

void MaintenanceMode::serve_on(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::uint64_t length = arguments.number("for_s", 0, kMaintenanceSecondsMax, 0);
    // A repeated command keeps the settings that it doesn't mention.
    Maintenance maintenance = core_.saved.overrides.maintenance.value_or(Maintenance());
    if (request.arguments.contains("reason")) {
        maintenance.reason = arguments.text("reason");
    }
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    const Deadline ends = length > 0 ? Deadline(core_.now + std::chrono::seconds(length)) : ends_;
    const TagList tag{{kMaintenanceTag, maintenance.reason}};
    if (const Status good = check_tags(tag); !good) {
        core_.replies.refuse(requester, "limit", good.error().text);
    } else if (maintenance.reason.size() > kMaintenanceReasonMax) {
        core_.replies.refuse(requester, "limit",
                             fmt::format("the reason may have {} bytes", kMaintenanceReasonMax));
    } else if (!set(std::move(maintenance), ends)) {
        core_.replies.refuse(requester, "limit",
                             "name, zone and tags together are larger than a member may be");
    } else {
        core_.log->info("{} begins", text_of(*core_.saved.overrides.maintenance));
        core_.replies.reply_when_saved(requester, Document{{"maintenance", document()}});
    }
}

void MaintenanceMode::serve_moved(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string service = arguments.text("service");
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    std::optional<Maintenance>& maintenance = core_.saved.overrides.maintenance;
    if (service.empty() || service.size() > kServiceBytesMax || !wire::is_plain_text(service)) {
        core_.replies.refuse(requester, "bad_request", "\"service\" must be the name of a service");
        return;
    }
    if (maintenance && maintenance->moved.size() >= kMovedServicesMax) {
        core_.replies.refuse(requester, "limit",
                             fmt::format("a maintenance may move {} services", kMovedServicesMax));
        return;
    }
    if (maintenance) {
        maintenance->moved.insert(service);
        core_.must_save = true;
    }
    core_.replies.reply(requester, Document{{"maintenance", document()}});
}

void MaintenanceMode::serve_off(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    const Document before = document();
    cordons_.end(core_.config.name, "");
    set(std::nullopt, Deadline());
    core_.log->info("no maintenance any more");
    core_.replies.reply_when_saved(requester, Document{{"ended", before}});
}

bool MaintenanceMode::set(std::optional<Maintenance> maintenance, const Deadline& ends) {
    std::swap(core_.saved.overrides.maintenance, maintenance);
    // Leaving maintenance mode must succeed even if the member's metadata is too large to announce.
    if (!metadata_.renew() && core_.saved.overrides.maintenance) {
        std::swap(core_.saved.overrides.maintenance, maintenance);
        return false;
    }
    ends_ = ends;
    save_end();
    services_.advance();
    write_maintenance_file();
    return true;
}

void MaintenanceMode::save_end() {
    std::optional<Maintenance>& maintenance = core_.saved.overrides.maintenance;
    if (maintenance && ends_.at() != kNever) {
        maintenance->ends = unix_seconds(ends_.utc(core_.moment()));
        maintenance->boot_ends = ends_.at().time_since_epoch() / std::chrono::seconds(1);
    }
    core_.must_save = true;
}

void MaintenanceMode::clock_was_set() {
    ends_.clock_was_set(core_.moment());
    save_end();
}

void MaintenanceMode::write_maintenance_file() {
    std::optional<Maintenance> maintenance = core_.saved.overrides.maintenance;
    was_cordoned_ = core_.is_cordoned;
    if (const Cordon* const cordon = cordons_.about(core_.config.name); cordon && !maintenance) {
        maintenance.emplace().reason = text_of(*cordon);
    }
    disk_.save(path_, [path = path_, maintenance] {
        if (maintenance) {
            return replace_file(path, maintenance->reason + '\n');
        }
        unlink(path.c_str());
        return Status();
    });
}

void MaintenanceMode::tick() {
    const std::optional<Maintenance>& maintenance = core_.saved.overrides.maintenance;
    if (maintenance && core_.now >= ends_.at()) {
        core_.log->info("{} has ended: its time is over", text_of(*maintenance));
        set(std::nullopt, Deadline());
    }
    if (core_.is_cordoned != was_cordoned_) {
        write_maintenance_file();
    }
}

Document MaintenanceMode::document() const {
    const std::optional<Maintenance>& maintenance = core_.saved.overrides.maintenance;
    if (!maintenance) {
        const Cordon* const cordon = cordons_.about(core_.config.name);
        return cordon == nullptr ? Document()
                                 : Document{{"reason", text_of(*cordon)}, {"ends", Document()}};
    }
    const WallTime ends{std::chrono::seconds(maintenance->ends)};
    Document result{{"reason", maintenance->reason},
                    {"ends", maintenance->ends == 0 ? Document() : Document(rfc3339(ends))}};
    if (!maintenance->moved.empty()) {
        result["moved"] = maintenance->moved;
    }
    return result;
}

}  // namespace memberd

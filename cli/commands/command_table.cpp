#include "cli/terminal/command_table.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "cli/commands/checks.hpp"
#include "cli/commands/drain.hpp"
#include "cli/commands/events.hpp"
#include "cli/commands/export.hpp"
#include "cli/commands/forget.hpp"
#include "cli/commands/info.hpp"
#include "cli/commands/invite.hpp"
#include "cli/commands/join.hpp"
#include "cli/commands/keys.hpp"
#include "cli/commands/keys_rotate.hpp"
#include "cli/commands/leader.hpp"
#include "cli/commands/leave.hpp"
#include "cli/commands/lock.hpp"
#include "cli/commands/maintenance.hpp"
#include "cli/commands/members.hpp"
#include "cli/commands/members_watch.hpp"
#include "cli/commands/move.hpp"
#include "cli/commands/ping.hpp"
#include "cli/commands/ready.hpp"
#include "cli/commands/ring.hpp"
#include "cli/commands/run.hpp"
#include "cli/commands/service_files.hpp"
#include "cli/commands/services.hpp"
#include "cli/commands/setup.hpp"
#include "cli/commands/start.hpp"
#include "cli/commands/stop.hpp"
#include "cli/commands/store_admin/commands.hpp"
#include "cli/commands/tags.hpp"
#include "cli/commands/units.hpp"
#include "cli/commands/version.hpp"
#include "cli/commands/watch.hpp"
#include "cli/commands/why.hpp"
#include "cli/commands/zones.hpp"
#include "cli/terminal/help_texts.hpp"
#include "cli/terminal/run_help.hpp"
#include "cli/terminal/session.hpp"

namespace memberd::ctl {
namespace {

int show_members(Session& session) {
    return session.options().members.watch ? run_members_watch(session) : run_members(session);
}

// The texts of these commands are beside their code.
constexpr CommandHelp kZonesEntry{
    .text = kZonesHelp,
    .group = CommandGroup::Look,
    .summary = "which zone each machine should have, by its round trips",
};
constexpr CommandHelp kMaintenanceOnEntry{
    .text = kMaintenanceHelp,
    .group = CommandGroup::Services,
    .summary = "takes this machine out of service, to upgrade or reboot it, or cordons another one",
};
constexpr CommandHelp kMaintenanceOffEntry{
    .text = kMaintenanceOffHelp,
    .group = CommandGroup::Services,
    .summary = "brings it back",
};
constexpr CommandHelp kStoreEntry{
    .text = store::kHelp,
    .group = CommandGroup::Run,
    .summary = "the machines and the health of the lease store",
};
constexpr CommandHelp kStoreBackupEntry{
    .text = store::kHelp,
    .group = CommandGroup::Run,
    .operands = "FILE",
    .summary = "copies the data of the lease store",
};
constexpr CommandHelp kStoreRestoreEntry{
    .text = store::kHelp,
    .group = CommandGroup::Run,
    .operands = "[FILE]",
    .summary = "recreates the lease store from a backup, or after loss of quorum",
};

constexpr CommandHelp unlisted(std::string_view text) {
    return {.text = text, .group = CommandGroup::Unlisted};
}

// What other tools call a command, and its name here.
constexpr std::array<std::pair<std::string_view, std::string_view>, 28> kGuesses{{
    {"hosts", "members"},        {"list", "members"},      {"ls", "members"},
    {"machines", "members"},     {"nodes", "members"},     {"peers", "members"},
    {"ps", "members"},           {"status", "members"},    {"describe", "why"},
    {"explain", "why"},          {"find", "ring lookup"},  {"locate", "ring lookup"},
    {"lookup", "ring lookup"},   {"owner", "ring lookup"}, {"log", "events"},
    {"logs", "events"},          {"monitor", "events"},    {"rtt", "ping"},
    {"force-leave", "forget"},   {"remove", "forget"},     {"rm", "forget"},
    {"maint", "maintenance on"}, {"init", "setup"},        {"install", "setup"},
    {"keygen", "keys generate"}, {"token", "invite"},      {"join-token", "invite"},
    {"rotate", "keys rotate"},
}};

}  // namespace

std::string_view command_for(std::string_view guess) {
    const auto* const found =
        std::ranges::find_if(kGuesses, [guess](const auto& each) { return each.first == guess; });
    return found == kGuesses.end() ? std::string_view() : found->second;
}

// NOLINTNEXTLINE(readability-function-size): one long table
std::vector<CommandRow> command_table(Options& options, RawValues& raw) {
    std::string* const backup = &options.store.backup_file;
    std::string* const lease_name = &raw.run.service;
    constexpr bool kMayBeMissing = false;
    return {
        {"members", show_members, kMembers},
        {"info", run_info, kInfo},
        {"events", run_events, kEvents},
        {"why", run_why, kWhy, {{"NAME", &options.why.member, kMayBeMissing}}},
        {"ping", run_ping, kPing, {{"NAME", &options.ping.member}}},
        {"zones", run_zones, kZonesEntry},
        {"services",
         run_services,
         kServices,
         {{"SERVICE", &options.services.service, kMayBeMissing}}},
        {"checks", run_checks, kChecks, {{"SERVICE", &options.checks.service, kMayBeMissing}}},
        {"drain", run_drain, kDrain, {{"SERVICE", &options.drain.service}}},
        {"ready", run_ready, kReady, {{"SERVICE", &options.drain.service}}},
        {"maintenance", nullptr, unlisted(kMaintenanceHelp)},
        {"maintenance on", run_maintenance_on, kMaintenanceOnEntry},
        {"maintenance off", run_maintenance_off, kMaintenanceOffEntry},
        {"watch", run_watch, kWatch, {{"COMMAND", &options.watch.program}}},
        {"ring", run_ring, kRing, {}, Basis::Keys},
        {"ring lookup", run_ring_lookup, kLookup, {{"KEY", &options.ring.keys}}, Basis::Keys},
        {"ring plan", run_ring_plan, kPlan, {}, Basis::Keys},
        {"join", run_join, kJoin, {{"ADDRESS", &options.join.addresses}}},
        {"leave", run_leave, kLeave},
        {"forget", run_forget, kForget, {{"NAME", &options.forget.members}}},
        {"tags", nullptr, unlisted(kTags)},
        {"tags set", run_tags_set, kTagsSet, {{"TAG", &raw.new_tags}}},
        {"tags unset", run_tags_unset, kTagsUnset, {{"KEY", &options.tags.keys}}},
        {"tags reset", run_tags_reset, kTagsReset, {{"KEY", &options.tags.keys, kMayBeMissing}}},
        {"keys", nullptr, unlisted(kKeys)},
        {"keys generate", run_keys_generate, kKeysGenerate, {{"DIR", &options.keys.directory}}},
        {"keys rotate", run_keys_rotate, kRotate},
        {"keys list", run_keys_list, kKeysList},
        {"keys use", run_keys_use, kKeysUse, {{"ID", &options.keys.key_id}}},
        {"keys retire", run_keys_retire, kRetire, {{"ID", &options.keys.key_id}}},
        {"run", run_service, kRun},
        {"lock", run_lock, kLock, {{"NAME", lease_name}}},
        {"leader", run_leader, kLeader, {{"NAME", lease_name}}},
        {"move", run_move, kMove, {{"SERVICE", lease_name}}},
        {"stop", run_stop, kStopHelp, {{"SERVICE", lease_name}}},
        {"start", run_start, kStartHelp, {{"SERVICE", lease_name}}},
        {"store", store::run_store, kStoreEntry},
        {"store assign", store::run_store_assign, unlisted(store::kHelp), {{"NAME", lease_name}}},
        {"store check", store::run_store_check, unlisted(store::kHelp)},
        {"store identify", store::run_store_identify, unlisted(store::kHelp)},
        {"store may-start", store::run_store_may_start, unlisted(store::kHelp)},
        {"store backup", store::run_store_backup, kStoreBackupEntry, {{"FILE", backup}}},
        {"store restore",
         store::run_store_restore,
         kStoreRestoreEntry,
         {{"FILE", backup, kMayBeMissing}}},
        {"setup", run_setup, kSetup},
        {"invite", run_invite, kInvite},
        {"export", run_export, kExport},
        {"service-files",
         run_service_files,
         unlisted(kServiceFiles),
         {{"FOLDER", &options.service_files.by_operator, kMayBeMissing},
          {"COPIES", &options.service_files.copies, kMayBeMissing},
          {"REGISTERED", &options.service_files.registered, kMayBeMissing}}},
        {"units", nullptr, unlisted(kUnits)},
        {"units apply", run_units_apply, unlisted(kUnits), {{"FOLDER", &options.units.folder}}},
        {"units wait", run_units_wait, unlisted(kUnits), {{"FILE", &options.units.service_file}}},
        {"units end", run_units_end, unlisted(kUnits), {{"NAME", &options.units.name}}},
        {"version", run_version, kVersion},
        {"help", nullptr, kHelp, {{"COMMAND", &raw.topic, kMayBeMissing}}},
    };
}

}  // namespace memberd::ctl

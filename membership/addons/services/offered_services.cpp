#include "membership/addons/services/offered_services.hpp"

#include <utility>

#include <fmt/format.h>

#include "gossip/wire/messages.hpp"
#include "membership/addons/services/registry/service_request.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/member/core/arguments.hpp"
#include "membership/service_document.hpp"

namespace memberd {
namespace {

constexpr std::uint64_t kDrainSecondsMax = std::uint64_t{30} * 86'400;
constexpr Duration kHelperCheckInterval = std::chrono::seconds(1);

// Appends the machine's boot to the saved list of instances, as an entry of its own.
std::string with_boot(const std::string& saved, std::uint64_t machine_boot) {
    Document list = parse_json(saved);
    list.push_back({{"boot", machine_boot}});
    return list.dump();
}

bool is_of_other_boot(const std::string& saved, std::uint64_t machine_boot) {
    const Document list = parse_json(saved);
    return list.is_array() && !list.empty() && list.back().contains("boot") &&
           list.back()["boot"] != machine_boot;
}

}  // namespace

OfferedServices::OfferedServices(AgentCore& core,
                                 Disk& disk,
                                 std::shared_ptr<SavedFiles> saved_files,
                                 const std::string& runtime_dir,
                                 LocalServices services)
    : core_(core),
      disk_(disk),
      saved_files_(std::move(saved_files)),
      file_{runtime_dir + "/services", SavedFile::Content::Settings, 0644},
      offers_(core, std::move(services)),
      files_(std::make_shared<CheckHelper>(core.log)) {}

void OfferedServices::restore(bool was_announced) {
    std::string text;
    saved_files_->load(file_, [&text](std::string_view saved) {
        text = can_restore_services(saved) ? saved : "";
        return !text.empty();
    });
    // A runtime directory outside /run may survive a reboot, but the programs don't.
    offers_.restore(is_of_other_boot(text, machine_boot_) ? "" : text, was_announced);
    note_changes();
}

void OfferedServices::advance() {
    offers_.advance();
    if (core_.now >= next_helper_check_) {
        next_helper_check_ = core_.now + kHelperCheckInterval;
        files_->advance();
    }
    note_changes();
}

void OfferedServices::note_changes() {
    if (offers_.programs.take_changed()) {
        save();
        follow_checks();
    }
}

void OfferedServices::follow_checks() {
    Document wanted = offers_.programs.wanted_checks();
    if (wanted != checks_) {
        checks_ = std::move(wanted);
        start_helper();
        files_->read_again(CheckHelper::Source::Programs);
    }
}

void OfferedServices::save() {
    disk_.save(file_.path, [file = file_, files = saved_files_, boot = machine_boot_,
                            text = offers_.programs.saved(core_.moment())] {
        return files->replace(file, with_boot(text, boot));
    });
}

void OfferedServices::follow_files() {
    files_->read_again(CheckHelper::Source::Operator);
    if (core_.config.has_service_files || !core_.config.consul_register.empty()) {
        start_helper();
    }
}

void OfferedServices::start_helper() {
    std::vector<std::string> command = core_.config.helper;
    if (!core_.config.consul_register.empty()) {
        command.push_back(core_.config.consul_register);
    }
    files_->start(command);
}

void OfferedServices::serve_set(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string service = arguments.text("service");
    static_cast<void>(arguments.text("state"));  // Only checks that the state is a string.
    const std::uint64_t seconds = arguments.number("for_s", 0, kDrainSecondsMax, 0);
    const std::string reason =
        request.arguments.contains("reason") ? arguments.text("reason") : std::string();
    const std::optional<ServiceState> state = state_in(request.arguments);
    if (!core_.replies.accept(requester, arguments)) {
        return;
    }
    if (!state) {
        core_.replies.refuse(requester, "bad_request",
                             "state must be ready, draining or unhealthy");
        return;
    }
    const ServiceChanges changes = offers_.set_all(
        service, *state, reason, seconds > 0 ? core_.now + std::chrono::seconds(seconds) : kNever);
    note_changes();
    if (changes.empty()) {
        core_.replies.refuse(requester, "refused",
                             fmt::format("this member offers no service {}", shortened(service)));
        return;
    }
    Document instances = Document::array();
    for (const ServiceInstance& instance : changes) {
        instances.push_back(to_document(instance, core_.config.name, to_string(core_.address())));
    }
    core_.replies.reply(requester,
                        Document{{"changed", changes.size()}, {"instances", std::move(instances)}});
}

void OfferedServices::serve_reported(const Requester& requester, const local::Request& request) {
    Arguments arguments(request.arguments);
    const std::string source = arguments.text("source");
    std::vector<std::string> problems = arguments.texts("problems", Arguments::Need::Optional);
    if (core_.replies.accept(requester, arguments)) {
        offers_.on_client_reports(source, std::move(problems));
        note_changes();
        core_.replies.reply(requester, Document::object());
    }
}

Document OfferedServices::jobs(const Moment& now) const {
    Document list = Document::array();
    for (const EndedJob& job : offers_.programs.jobs()) {
        const WallTime ended = wall_time_of(job.at, now);
        list.push_back({{"name", job.name},
                        {"result", job.result},
                        {"ended_s", unix_seconds(ended)},
                        {"period_s", job.period_s}});
    }
    return list;
}

}  // namespace memberd

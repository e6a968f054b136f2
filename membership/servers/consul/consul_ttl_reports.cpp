#include "membership/servers/consul/consul_ttl_reports.hpp"

#include <algorithm>
#include <cstddef>
#include <string_view>

#include <nlohmann/json.hpp>

#include "gossip/wire/msgpack.hpp"
#include "membership/config/duration.hpp"
#include "membership/local_api/json_fields.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/servers/consul/consul_checks.hpp"

namespace memberd::consul {
namespace {

constexpr std::size_t kProblemBytesMax = 160;
constexpr const char* kSaysSo = "the service says so";

// A number that lasts as long as the runtime directory. In a container, that is the only sign of a
// reboot, because the sandbox of the agent's unit shows the boot_id of the host.
std::uint64_t runtime_dir_id(const std::string& runtime_dir, SavedFiles& files) {
    const SavedFile file{runtime_dir + "/boot", SavedFile::Content::Learned, 0644};
    Document saved;
    files.load(file, [&saved](std::string_view text) {
        saved = parse_json(text);
        return saved.is_number_unsigned();
    });
    if (saved.is_number_unsigned()) {
        return saved.get<std::uint64_t>();
    }
    const auto id = static_cast<std::uint64_t>(unix_time(os_wall_time()).count());
    static_cast<void>(files.replace(file, std::to_string(id)));  // At worst, clients report again.
    return id;
}

}  // namespace

std::string TtlReports::Report::problem() const {
    return status != "critical" ? "" : first_output.empty() ? kSaysSo : first_output;
}

TtlReports::TtlReports(const std::string& runtime_dir, SavedFiles& files)
    : machine_boot_(os_machine_boot() ^ runtime_dir_id(runtime_dir, files)) {}

void TtlReports::record(const Document& check,
                        const std::string& status,
                        const std::string& output) {
    const auto last = report_of(check);
    const bool is_same = last && last->status == status &&
                         reason_code(ReasonField::Check, last->output) != ReasonCode::LateReport;
    reports_[text_at(check, "CheckID")] = {os_now(), status, output,
                                           is_same ? last->first_output : output};
}

void TtlReports::add_initial(const Document& registration) {
    for (const Document& check : registration["Checks"]) {
        if (text_at(check, "Status") == "passing" && !registration.contains("Node")) {
            reports_.try_emplace(check["CheckID"].get<std::string>(),
                                 Report{os_now(), "passing", ""});
        }
    }
}

void TtlReports::drop_if(const std::function<bool(const std::string&)>& is_removed) {
    std::erase_if(reports_, [&is_removed](const auto& report) { return is_removed(report.first); });
}

std::optional<TtlReports::Report> TtlReports::report_of(const Document& check) const {
    const auto found = reports_.find(text_at(check, "CheckID"));
    if (found == reports_.end()) {
        return std::nullopt;
    }
    const Duration ttl = parse_clamped_duration(text_at(check, "TTL")).value_or(Duration::zero());
    return os_now() - found->second.at > ttl
               ? Report{found->second.at, "critical", wording_of(ReasonCode::LateReport)}
               : found->second;
}

std::vector<std::string> TtlReports::problems_in(const Document& registration) const {
    std::vector<std::string> problems =
        reported_problems(registration, [this](const Document& check) {
            const auto report = report_of(check);
            return report ? report->problem() : wording_of(ReasonCode::NoReport);
        });
    for (std::string& problem : problems) {
        const std::string plain = wire::plain_text(problem, kProblemBytesMax);
        problem = plain.empty() && !problem.empty() ? kSaysSo : plain;
    }
    return problems;
}

Document TtlReports::save() {
    Document saved = Document::object();
    saved_at_ = os_moment();
    for (const auto& [id, report] : reports_) {
        saved[id] = {{"at", unix_time(wall_time_of(report.at, saved_at_)).count()},
                     {"boot", machine_boot_},
                     {"problem", report.problem()},
                     {"status", report.status},
                     {"output", report.output}};
    }
    return saved;
}

void TtlReports::restore(const Document& saved) {
    const Moment now = os_moment();
    saved_at_ = now;
    for (const auto& [check, report] : saved.items()) {
        const WallTime at = from_unix_time(Duration(report.value("at", std::int64_t{0})));
        // Skip a result from before a reboot, which has ended its program. Files up to 0.6.0
        // lack the boot, so their result's time decides.
        if (report.contains("boot") ? report["boot"] != machine_boot_
                                    : instant_of(at, now) < Instant()) {
            continue;
        }
        // Cap the time of a saved TTL check result at now, because the clock may have been
        // set. Files up to 0.2.0 have only `problem`, not `status` and `output`.
        const std::string problem = report.value("problem", "");
        reports_[check] = {std::min(instant_of(at, now), now.at),
                           report.value("status", problem.empty() ? "passing" : "critical"),
                           report.value("output", problem)};
    }
}

}  // namespace memberd::consul

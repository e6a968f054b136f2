#include "membership/servers/consul/consul_registrations.hpp"

#include <algorithm>
#include <set>
#include <thread>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "gossip/members/service_instance.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/reason_codes.hpp"
#include "membership/os/os_clock.hpp"
#include "membership/os/worker.hpp"
#include "membership/servers/consul/consul_address.hpp"
#include "membership/servers/consul/consul_checks.hpp"
#include "membership/servers/consul/consul_external.hpp"
#include "membership/servers/consul/consul_own_documents.hpp"
#include "membership/servers/consul/consul_service_file.hpp"

namespace memberd::consul {
namespace {

constexpr std::chrono::seconds kLookForOverdue{30};  // Consul's interval
constexpr std::chrono::milliseconds kLookForLateReports{500};

// The error for an unknown service or check ID. Its text is Consul's, word for word.
Error unknown(std::string_view what, const std::string& id) {
    return Error{
        ErrorCode::NotFound,
        fmt::format("Unknown {} ID \"{}\". Ensure that the {} ID is passed, not the {} name.", what,
                    id, what, what)};
}

Result<Document> parsed(std::string_view json) {
    Document body = parse_json(json);
    return body.is_object() ? Result<Document>(std::move(body))
                            : Error{ErrorCode::BadInput, "the body is no JSON object"};
}

const Document* check_in(const Document& registration, const std::string& id) {
    const Document& checks = registration["Checks"];
    const auto found =
        std::ranges::find_if(checks, [&id](const Document& one) { return one["CheckID"] == id; });
    return found == checks.end() ? nullptr : &*found;
}

// The ID of the registered service. Empty for a check of the machine, and on an external node.
std::string service_of(const Document& registration) {
    const bool is_other = registration.contains("IsOfNode") || registration.contains("Node");
    return is_other ? "" : registration["ID"].get<std::string>();
}

}  // namespace

Registrations::Registrations(const std::string& runtime_dir,
                             const std::string& folder,
                             const std::shared_ptr<SavedFiles>& saved_files,
                             std::shared_ptr<CheckHelper> files,
                             std::shared_ptr<spdlog::logger> log)
    : log_(std::move(log)),
      folder_(folder, saved_files),
      reports_(runtime_dir, *saved_files),
      files_(std::move(files)),
      questions_(runtime_dir) {}

void Registrations::load() {
    if (is_loaded_) {
        return;  // Avoids the lock, which a slow disk write may hold.
    }
    const std::lock_guard changing(changing_);
    if (is_loaded_) {
        return;
    }
    const RegisteredByFile registrations = folder_.registrations();
    const Document saved = folder_.reports();
    {
        const std::lock_guard lock(mutex_);
        registrations_ = registrations;
        reports_.restore(saved);
    }
    is_loaded_ = true;
    tell_agent();
    write_again(registrations);
}

// Rewrites the files that another version of memberd has written differently.
void Registrations::write_again(const RegisteredByFile& registrations) {
    for (const auto& [file, registration] : registrations) {
        const Result<std::string> text = service_file_of(registration);
        if (text && *text != folder_.read(file)) {
            static_cast<void>(folder_.write(file, *text));  // At worst, the old file applies.
        }
    }
    // The helper may also have read a damaged file before load() has set it aside.
    files_->read_again(CheckHelper::Source::Registered);
}

std::map<std::string, Document> Registrations::all() {
    load();
    const std::lock_guard lock(mutex_);
    return registrations_;
}

// Requires that changing_ is held, and everything is loaded.
Registrations::Changed Registrations::put(const std::string& file, const Document& registration) {
    if (!registrations_.contains(file) && registrations_.size() >= kServiceInstancesMax) {
        return Error{ErrorCode::TooLarge,
                     fmt::format("a machine has at most {} services", kServiceInstancesMax)};
    }
    const Result<std::string> text = service_file_of(registration);
    if (!text) {
        return text.error();
    }
    if (const Status written = folder_.write(file, *text); !written) {
        return written.error();
    }
    {
        const std::lock_guard lock(mutex_);
        registrations_[file] = registration;
        reports_.add_initial(registration);
    }
    tell_agent(file);
    save_reports();
    files_->read_again(CheckHelper::Source::Registered);
    return service_of(registration);
}

// Writes a registration, and remembers the previous one, so that settle() can roll the change back.
Registrations::Changed Registrations::replace(const std::string& file,
                                              const Document& registration) {
    const auto known = registrations_.find(file);
    Document before = known == registrations_.end() ? Document() : known->second;
    Changed changed = put(file, registration);
    if (changed) {
        replaced_[file] = std::move(before);
    }
    return changed;
}

Status Registrations::settle(const std::vector<std::string>& files, bool is_shown) {
    const Answer answer = is_shown ? Answer() : questions_.ask("checks", Document::object());
    const std::lock_guard changing(changing_);
    Status result;
    for (const std::string& file : files) {
        const auto replaced = replaced_.extract(file);
        const auto refusal = std::ranges::find_if(answer.document, [&file](const Document& report) {
            return text_at(report, "source") == file && !text_at(report, "problem").empty();
        });
        if (replaced.empty() || refusal == answer.document.end()) {
            continue;
        }
        result = Error{ErrorCode::TooLarge, text_at(*refusal, "why")};
        const Changed taken_back =
            replaced.mapped().is_null() ? remove(file) : put(file, replaced.mapped());
        if (!taken_back) {
            return taken_back.error();
        }
    }
    return result;
}

// Requires that changing_ is held, and everything is loaded.
Registrations::Changed Registrations::remove(const std::string& file) {
    if (const Status removed = folder_.remove(file); !removed) {
        return removed.error();
    }
    const std::string id = service_of(registrations_.at(file));
    {
        const std::lock_guard lock(mutex_);
        registrations_.erase(file);
        reports_.drop_if([this](const std::string& check) { return file_of_check(check).empty(); });
    }
    tell_agent(file);
    files_->read_again(CheckHelper::Source::Registered);
    return id;
}

// The service file that has this check, or "". Requires that changing_ or mutex_ is held.
std::string Registrations::file_of_check(const std::string& id) const {
    const auto found = std::ranges::find_if(registrations_, [&id](const auto& one) {
        return !one.second.contains("Node") && check_in(one.second, id) != nullptr;
    });
    return found == registrations_.end() ? "" : found->first;
}

Registrations::Changed Registrations::put_service(std::string_view json, Checks checks) {
    const Result<Document> body = parsed(json);
    Result<Document> registration = body ? service_registration(*body) : body;
    if (!registration) {
        return registration.error();
    }
    if (Status settled = settle_address(*registration, ""); !settled) {
        return settled.error();
    }
    load();
    const std::lock_guard changing(changing_);
    const std::string file = Folder::service_file((*registration)["ID"].get<std::string>());
    if (const auto known = registrations_.find(file);
        known != registrations_.end() && checks == Checks::Keep) {
        const Document wanted = std::exchange((*registration)["Checks"], known->second["Checks"]);
        put_checks(*registration, wanted);
    }
    return replace(file, *registration);
}

Registrations::Changed Registrations::put_check(std::string_view json) {
    const Result<Document> body = parsed(json);
    const Result<Document> registration = body ? check_registration(*body) : body;
    if (!registration) {
        return registration.error();
    }
    load();
    const std::lock_guard changing(changing_);
    const auto id = (*registration)["ID"].get<std::string>();
    const std::string service = text_at(*body, "ServiceID");
    const std::string file =
        service.empty() ? Folder::check_file(id) : Folder::service_file(service);
    const auto known = registrations_.find(file);
    if (!service.empty() && known == registrations_.end()) {
        return Error{ErrorCode::NotFound,
                     fmt::format("no service with the ID \"{}\" was registered here", service)};
    }
    if (const std::string other = file_of_check(id); !other.empty() && other != file) {
        return Error{ErrorCode::BadInput,
                     fmt::format("the CheckID \"{}\" belongs to another check already", id)};
    }
    if (service.empty()) {
        return replace(file, *registration);
    }
    Document changed = known->second;
    put_checks(changed, (*registration)["Checks"]);
    return replace(file, changed);
}

Registrations::Changed Registrations::remove_service(const std::string& id) {
    load();
    const std::lock_guard changing(changing_);
    const std::string file = Folder::service_file(id);
    return registrations_.contains(file) ? remove(file) : unknown("service", id);
}

Registrations::Changed Registrations::remove_check(const std::string& id) {
    load();
    const std::lock_guard changing(changing_);
    const std::string file = file_of_check(id);
    if (file.empty()) {
        return unknown("check", id);
    }
    Document changed = registrations_.at(file);
    if (changed.contains("IsOfNode")) {
        return remove(file);
    }
    Document& checks = changed["Checks"];
    checks.erase(std::remove_if(checks.begin(), checks.end(),
                                [&id](const Document& one) { return one["CheckID"] == id; }),
                 checks.end());
    return put(file, changed);
}

Result<bool> Registrations::change_external(std::string_view json, ChangeExternal change) {
    const Result<Document> body = parsed(json);
    if (!body) {
        return body.error();
    }
    // Resolve host names before locking changing_, so that TTL check updates don't wait for DNS.
    const std::lock_guard one_after_the_other(changing_external_);
    const RegisteredByFile known = all();
    Result<RegisteredByFile> changed = change(*body, known);
    if (!changed) {
        return changed.error();
    }
    for (auto& [file, registration] : *changed) {
        if (!registration.is_null() && registration["Port"] != 0U) {
            const auto node = registration["Node"].get<std::string>();
            const std::string address = address_of_node(node, *changed);
            if (Status settled = settle_address(
                    registration, address.empty() ? address_of_node(node, known) : address);
                !settled) {
                return settled.error();
            }
        }
    }
    for (const auto& [file, registration] : *changed) {
        const std::lock_guard changing(changing_);
        if (const Changed done =
                registration.is_null() ? remove(file) : replace(file, registration);
            !done) {
            return done.error();
        }
    }
    return !changed->empty();
}

RegisteredByFile Registrations::external(const std::string& node) {
    RegisteredByFile found = all();
    std::erase_if(found, [&node](const auto& one) { return !is_on(one.second, node); });
    return found;
}

// Resolves the registered host names again. If that fails, the old address stays.
void Registrations::renew_addresses() {
    const std::lock_guard one_after_the_other(changing_external_);
    const RegisteredByFile known = all();
    for (const auto& [file, registration] : known) {
        Document renewed = registration;
        const std::string node =
            registration.contains("Node") ? registration["Node"].get<std::string>() : "";
        const bool has_name = registration.value("More", Document::object()).contains("Address");
        if (registration["Port"] == 0U || !has_name ||
            !settle_address(renewed, address_of_node(node, known)) ||
            renewed["Address"] == registration["Address"]) {
            continue;
        }
        const std::lock_guard changing(changing_);
        if (const auto now = registrations_.find(file);
            now != registrations_.end() && now->second == registration) {
            log_->info("the service {} is now at {}", text_at(registration, "ID"),
                       text_at(renewed, "Address"));
            static_cast<void>(put(file, renewed));
        }
    }
}

Status Registrations::maintain(const std::string& service, bool is_on, const std::string& reason) {
    const Answer answer = questions_.ask("service_set", {{"service", service},
                                                         {"state", is_on ? "draining" : "ready"},
                                                         {"reason", is_on ? reason : ""}});
    return answer.ok ? Status() : Error{ErrorCode::BadInput, answer.message};
}

Registrations::Changed Registrations::report(const std::string& check,
                                             const std::string& status,
                                             const std::string& output) {
    if (!is_status(status)) {
        return Error{
            ErrorCode::BadInput,
            fmt::format("the status must be passing, warning or critical, not \"{}\"", status)};
    }
    load();
    const std::lock_guard changing(changing_);
    const std::string file = file_of_check(check);
    if (file.empty()) {
        return unknown("check", check);
    }
    if (text_at(*check_in(registrations_.at(file), check), "TTL").empty()) {
        return Error{ErrorCode::NotFound, fmt::format("the check \"{}\" has no TTL", check)};
    }
    const std::vector<std::string> before = problems_in(file);
    {
        const std::lock_guard lock(mutex_);
        reports_.record(*check_in(registrations_.at(file), check), status, output);
    }
    tell_agent(file);
    save_reports();
    return problems_in(file) != before ? service_of(registrations_.at(file)) : "";
}

Document Registrations::expected(const std::string& id) {
    const std::lock_guard lock(mutex_);
    const auto found = registrations_.find(Folder::service_file(id));
    if (found == registrations_.end()) {
        return {};
    }
    const Document& checks = found->second["Checks"];
    Document expected{{"Port", found->second["Port"]}, {"Tags", found->second["Tags"]}};
    if (!checks.empty() && std::ranges::all_of(checks, [](const Document& check) {
            return !text_at(check, "TTL").empty();
        })) {
        const bool passes = std::ranges::all_of(checks, [this](const Document& check) {
            const auto report = reports_.report_of(check);
            return report && report->problem().empty();
        });
        expected["Status"] = passes ? "passing" : "critical";
    }
    return expected;
}

// Requires that changing_ is held.
void Registrations::save_reports() {
    Document saved;
    {
        const std::lock_guard lock(mutex_);
        saved = reports_.save();
    }
    folder_.save_reports(saved);
}

std::string Registrations::problem_of(const std::string& check) {
    load();
    const std::lock_guard lock(mutex_);
    const std::string file = file_of_check(check);
    const auto report =
        file.empty() ? std::nullopt : reports_.report_of(*check_in(registrations_.at(file), check));
    return report ? report->problem() : wording_of(ReasonCode::NoReport);
}

// For each check of the service file that clients report, why it fails, or "" if it passes.
std::vector<std::string> Registrations::problems_in(const std::string& file) {
    const std::lock_guard lock(mutex_);
    const auto found = registrations_.find(file);
    if (found == registrations_.end()) {
        return {};
    }
    return reports_.problems_in(found->second);
}

// Sends a service file's TTL check results to the agent if they have changed. Returns false if the
// agent doesn't answer; the next call tries again.
bool Registrations::tell_agent(const std::string& file) {
    const std::lock_guard telling(telling_);
    std::vector<std::string> problems = problems_in(file);
    if (told_.try_emplace(file, std::vector<std::string>()).first->second != problems &&
        !questions_.ask("reported", {{"source", file}, {"problems", problems}}).ok) {
        told_[file].reset();
        return false;
    }
    if (problems.empty()) {
        told_.erase(file);
    } else {
        told_[file] = std::move(problems);
    }
    return true;
}

void Registrations::tell_agent() {
    std::set<std::string> files;
    {
        const std::scoped_lock both(telling_, mutex_);
        for (const auto& [file, registration] : registrations_) {
            files.insert(file);
        }
        for (const auto& [file, problems] : told_) {
            files.insert(file);
        }
    }
    for (const std::string& file : files) {
        if (!tell_agent(file)) {
            return;
        }
    }
}

// The Status and Output of each TTL check by its CheckID, as /v1/agent/checks shows them.
Document Registrations::reports() {
    Document reports = Document::object();
    for (const auto& [file, registration] : all()) {
        for (const Document& check : registration["Checks"]) {
            if (type_of(check) == "ttl") {
                const std::lock_guard lock(mutex_);
                const auto report =
                    reports_.report_of(check).value_or(TtlReports::Report{{}, "critical", ""});
                reports[text_at(check, "CheckID")] = {{"Status", report.status},
                                                      {"Output", report.output}};
            }
        }
    }
    return reports;
}

// TTLs expire on a thread of their own, so that a slow resolver or disk can't delay them.
bool Registrations::start_housekeeping(const std::shared_ptr<Registrations>& registrations) {
    const auto repeat = [weak = std::weak_ptr(registrations)](Duration pause, auto work) {
        return Worker::do_apart([weak, pause, work]() mutable {
            while (auto all = weak.lock()) {
                work(*all);
                all.reset();
                std::this_thread::sleep_for(pause);
            }
        });
    };
    return repeat(kLookForLateReports, [repeat, has_second = false](Registrations& all) mutable {
        has_second = has_second || repeat(kLookForOverdue, [](Registrations& same) {
                         same.remove_overdue();
                         same.renew_addresses();
                     });
        all.load();
        all.tell_agent();
    });
}

void Registrations::remove_overdue() {
    const RegisteredByFile known = all();
    if (known.empty()) {
        return;
    }
    if (const std::lock_guard changing(changing_);
        clock_change(reports_.saved_at(), os_moment()) != Duration::zero()) {
        save_reports();
    }
    const Answer answer = questions_.ask("checks", Document::object());
    for (const std::string& file : overdue_.find(os_now(), known, answer.document)) {
        const std::lock_guard changing(changing_);
        if (registrations_.contains(file) && remove(file)) {
            log_->warn("removed the service {}, which was critical for too long",
                       known.at(file)["ID"].get<std::string>());
        }
    }
}

Document Registrations::services(Document known) {
    return with_registered_services(std::move(known), all());
}

Document Registrations::checks(Document known, const std::string& node) {
    const Answer answer = questions_.ask("checks", Document::object());
    return with_registered_checks(std::move(known), all(), answer.document, reports(), node);
}

}  // namespace memberd::consul

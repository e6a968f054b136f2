#include "membership/servers/consul/consul_folder.hpp"

#include <cerrno>
#include <filesystem>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/local_api/parse_json.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/servers/consul/consul_service_file.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {
namespace {

constexpr const char* kReports = "reports.json";

Error failed_to(std::string_view what, const std::string& path) {
    return Error{ErrorCode::System,
                 fmt::format("{} {}: {}", what, path, std::generic_category().message(errno))};
}

}  // namespace

// Names can't collide, because percent_encoded() returns no "=".
std::string Folder::service_file(const std::string& id) {
    return "service=" + percent_encoded(id) + ".toml";
}

std::string Folder::check_file(const std::string& id) {
    return "check=" + percent_encoded(id) + ".toml";
}

std::string Folder::node_file(const std::string& node) {
    return "node=" + percent_encoded(lower_case(node)) + ".toml";
}

std::string Folder::external_file(const std::string& node, const std::string& id) {
    return "at=" + percent_encoded(lower_case(node)) + "=" + percent_encoded(id) + ".toml";
}

std::map<std::string, Document> Folder::registrations() const {
    std::map<std::string, Document> found;
    std::error_code error;
    for (std::filesystem::directory_iterator file(path_, error), end; !error && file != end;
         file.increment(error)) {
        const std::string name = file->path().filename().string();
        if (!name.ends_with(".toml")) {
            continue;  // Ignore the temporary file of a write that a crash interrupted.
        }
        if (Document registration = registration_in(read(name)); !registration.is_null()) {
            found[name] = std::move(registration);
        }
    }
    return found;
}

std::string Folder::read(const std::string& name) const {
    return text_of_file(path_ + "/" + name);
}

Status Folder::write(const std::string& name, std::string_view text) const {
    mkdir(path_.c_str(), 0750);
    return replace_file(path_ + "/" + name, text, 0640);
}

Status Folder::remove(const std::string& name) const {
    const std::string path = path_ + "/" + name;
    if (unlink(path.c_str()) != 0 && errno != ENOENT) {
        return failed_to("removing", path);
    }
    return Status();
}

Document Folder::reports() const {
    Document reports = parse_json(read(kReports));
    return reports.is_object() ? std::move(reports) : Document();
}

// Saves the results of TTL checks without fsync(), because several may arrive each second. After a
// crash, clients report again.
void Folder::save_reports(const Document& reports) const {
    FileDraft draft(path_ + "/" + kReports);
    if (draft.write(reports.dump(-1, ' ', false, Document::error_handler_t::replace))) {
        static_cast<void>(draft.commit_without_sync());
    }
}

}  // namespace memberd::consul

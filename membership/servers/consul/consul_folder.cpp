#include "membership/servers/consul/consul_folder.hpp"

#include <cerrno>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "membership/config/json_shape.hpp"
#include "membership/local_api/parse_json.hpp"
#include "membership/local_api/print_json.hpp"
#include "membership/os/folder_owner.hpp"
#include "membership/os/text_lines.hpp"
#include "membership/servers/consul/consul_service_file.hpp"
#include "membership/servers/http/http_message.hpp"

namespace memberd::consul {
namespace {

SavedFile reports_file(const std::string& folder) {
    return {folder + "/reports.json", SavedFile::Content::Reports, 0644};
}

SavedFile registration_file(const std::string& folder, const std::string& name) {
    return {folder + "/" + name, SavedFile::Content::Settings};
}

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
    for (const std::string& name : files_->names_in(path_)) {
        if (!name.ends_with(".toml")) {
            continue;  // Ignore the temporary file of a write that a crash interrupted.
        }
        files_->load(registration_file(path_, name), [&](std::string_view text) {
            Document registration = registration_in(text);
            if (registration.is_null()) {
                return !name.contains('=');  // Such a file is not the agent's.
            }
            found[name] = std::move(registration);
            return true;
        });
    }
    return found;
}

std::string Folder::read(const std::string& name) const {
    return text_of_file(path_ + "/" + name);
}

Status Folder::write(const std::string& name, std::string_view text) const {
    make_folder_for_owner(path_, 0750);
    return files_->replace(registration_file(path_, name), text);
}

Status Folder::remove(const std::string& name) const {
    const std::string path = path_ + "/" + name;
    if (unlink(path.c_str()) != 0 && errno != ENOENT) {
        return failed_to("removing", path);
    }
    return Status();
}

Document Folder::reports() const {
    const JsonShape shape(
        R"({"*": {"at": -1, "?boot": 0, "?problem": "", "?status": "", "?output": ""}})");
    Document reports;
    if (files_->check_readable(path_)) {
        files_->load(reports_file(path_), [&](std::string_view text) {
            Document saved = parse_json(text);
            reports = shape.fits(saved) ? std::move(saved) : Document();
            return !reports.is_null();
        });
    }
    return reports;
}

void Folder::save_reports(const Document& reports) const {
    const std::string text = compact_json(reports);
    static_cast<void>(files_->replace(reports_file(path_), text));  // Clients report again.
}

}  // namespace memberd::consul

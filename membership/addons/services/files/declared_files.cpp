#include "membership/addons/services/files/declared_files.hpp"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <optional>
#include <vector>

#include <nlohmann/json.hpp>

#include "membership/addons/status/declarations.hpp"

namespace memberd::services {
namespace {

constexpr Duration kCompareEvery = std::chrono::seconds(4);
// Limits the service files and file problems reported to the agent, so that the request fits into
// one line of services.sock. The agent announces fewer than these anyway.
constexpr std::size_t kFileFindingsMax = 48;
constexpr std::size_t kDeclaredFilesMax = 300;

// Service files by name. An invalid file has no value, even if its last valid version is in use.
using FilesByName = std::map<std::string, std::optional<ServiceFile>>;

FilesByName files_by_name(const ServiceFolder& folder) {
    FilesByName files;
    if (folder.unreadable) {
        files[""].reset();
        return files;
    }
    for (const ServiceFile& file : folder.files) {
        files[file.name] = file;
    }
    for (const auto& [name, error] : folder.wrong) {
        files[name].reset();
    }
    return files;
}

std::set<std::string> differing_names(const FilesByName& one, const FilesByName& other) {
    std::set<std::string> names;
    for (const auto& [first, second] : {std::pair(&one, &other), std::pair(&other, &one)}) {
        for (const auto& [name, file] : *first) {
            if (const auto same = second->find(name);
                same == second->end() || same->second != file) {
                names.insert(name);
            }
        }
    }
    return names;
}

// Editors and dpkg leave such files as db.toml~ beside db.toml.
bool is_no_service_file(const std::string& name, const FilesByName& files) {
    const std::size_t ending = name.find(".toml");
    return name.starts_with("README") ||
           (ending != std::string::npos && files.contains(name.substr(0, ending) + ".toml"));
}

Declaration declaration_of(const std::vector<ServiceFile>& files) {
    Declaration declaration;
    for (std::size_t i = 0; i < std::min(files.size(), kDeclaredFilesMax); ++i) {
        const ServiceInstance& offer = files[i].offer;
        if (offer.service != kStoreService) {
            (files[i].policy.active > 0 ? declaration.failover : declaration.services)
                .push_back(offer.service);
            continue;
        }
        for (const auto& [key, value] : offer.tags) {
            declaration.store = key == "id" ? value : declaration.store;
        }
    }
    return declaration;
}

}  // namespace

void DeclaredFiles::on_loaded(Instant now, ServiceFolder loaded) {
    loaded_ = std::move(loaded);
    is_loaded_anew_ = true;
    look_at_ = folder_.empty() ? kNever : now + kCompareEvery;
    differing_.clear();
    changed_.clear();
    std::erase_if(held_, [this](const auto& held) {
        return std::ranges::none_of(loaded_.files, [&](const auto& file) {
            return file.name == held.first && file.policy.active > 0;
        });
    });
}

void DeclaredFiles::on_role(const ServiceFile& file, bool is_holder) {
    if (is_holder) {
        held_.try_emplace(file.name, file.policy);
    } else {
        held_.erase(file.name);
    }
}

bool DeclaredFiles::work(Instant now) {
    if (now < look_at_) {
        return std::exchange(is_loaded_anew_, false);
    }
    look_at_ = now + kCompareEvery;
    const ServiceFolder present = read_service_folder(folder_);
    loaded_.ignored = present.ignored;
    const std::set<std::string> before =
        std::exchange(differing_, differing_names(files_by_name(loaded_), files_by_name(present)));
    changed_.clear();
    std::ranges::set_intersection(before, differing_, std::inserter(changed_, changed_.end()));
    return true;
}

// No finding quotes a file, which may hold a password.
Document DeclaredFiles::document() const {
    Document findings = Document::array();
    const auto add = [&](const char* kind, const std::string& name, const std::string& detail) {
        if (findings.size() < kFileFindingsMax) {
            findings.push_back(
                Document::array({kind, name.empty() ? folder_ : folder_ + '/' + name, detail}));
        }
    };
    for (const std::string& name : changed_) {
        add(finding::kChangedFile, name, "");
    }
    const FilesByName files = files_by_name(loaded_);
    for (const auto& [name, file] : files) {
        const auto held = held_.find(name);
        if (changed_.contains(name)) {
            continue;
        }
        if (!file) {
            add(finding::kWrongFile, name, "");
        } else if (!file->flaw.empty()) {
            add(finding::kFlawedFile, name, file->flaw);
        } else if (held != held_.end() && held->second != file->policy) {
            add(finding::kDeferredFile, name, "");
        }
    }
    for (const std::string& name : loaded_.ignored) {
        if (!is_no_service_file(name, files)) {
            add(finding::kIgnoredFile, name, "");
        }
    }
    const Declaration declared = declaration_of(loaded_.files);
    const bool has_vip = std::ranges::any_of(
        loaded_.files, [](const auto& file) { return !file.policy.vips.empty(); });
    std::vector<std::string> with_driver;
    std::vector<std::string> with_follow;
    for (const ServiceFile& file : loaded_.files) {
        if (file.policy.follows) {
            with_follow.push_back(file.offer.service);
        }
        if (!file.policy.driver.empty()) {
            with_driver.push_back(file.offer.service);
        }
    }
    return {{"services", declared.services},  {"failover", declared.failover},
            {"store", declared.store},        {"has_vip", has_vip},
            {"with_driver", with_driver},     {"with_follow", with_follow},
            {"findings", std::move(findings)}};
}

}  // namespace memberd::services

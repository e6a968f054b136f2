#include "cli/commands/setup_keys.hpp"

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <sys/stat.h>
#include <unistd.h>

#include <fmt/format.h>

#include "cli/terminal/ask_cluster.hpp"
#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/keys/files/rotation_files.hpp"
#include "membership/os/atomic_file.hpp"
#include "membership/os/child.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd::ctl {
namespace {

Ran run_briefly(const std::vector<std::string>& command) {
    return run_to_end(command, std::chrono::seconds(20));
}

// Only the reader of key folders knows the format of the files, so they pass through a folder.
Result<ClusterKeys> parse_key_folder(const KeyFolder& files) {
    std::error_code error;
    std::string folder = std::filesystem::temp_directory_path(error) / "memberd-keys-XXXXXX";
    if (mkdtemp(folder.data()) == nullptr) {
        return Error{ErrorCode::System, folder + " can't be made"};
    }
    const Status written = write_key_folder(folder + "/keys", files);
    Result<ClusterKeys> keys = written ? load_keys(folder + "/keys") : written.error();
    std::filesystem::remove_all(folder, error);
    return keys;
}

}  // namespace

ExportedKeys compare_keys(const std::string& folder, const KeyFolder& exported) {
    const Result<Retirements> retired = read_retirements(folder);
    const Result<KeyFolder> present = read_key_folder(folder);
    ExportedKeys result = ExportedKeys::Others;
    for (const auto& [name, text] : exported) {
        const auto id = parse_key_id(name.substr(0, name.rfind(".key")));
        if (id && retired && has_key_id(retired->keys, *id)) {
            result = ExportedKeys::Retired;
        } else if (id && present && present->contains(name) && present->contains("in-use")) {
            return ExportedKeys::Present;
        }
    }
    std::error_code error;
    const bool is_empty =
        !std::filesystem::exists(folder, error) || (present && !present->contains("in-use"));
    return is_empty && result == ExportedKeys::Others ? ExportedKeys::First : result;
}

Status try_keys(const KeyFolder& keys, const std::vector<Endpoint>& seeds, Duration timeout) {
    const Result<ClusterKeys> parsed = parse_key_folder(keys);
    if (!parsed) {
        return parsed.error();
    }
    if (!ask_cluster(seeds, *parsed, timeout).cluster.empty()) {
        return {};
    }
    return Error{
        ErrorCode::Conflict,
        "this machine has other keys than the export, and no seed accepts the export's, so "
        "nothing has changed. After a key rotation, run `memberctl export` again"};
}

Status open_keys_to_agent(const std::string& folder) {
    if (geteuid() != 0 || run_briefly({"getent", "group", "memberd"}).exit_code != 0) {
        return {};
    }
    if (Status shared = share_key_files(folder); !shared) {
        return shared;
    }
    if (run_briefly({"dpkg-statoverride", "--list", folder}).exit_code == 0) {
        return {};  // The administrator has chosen the folder's owner and mode.
    }
    const bool has_user = run_briefly({"getent", "passwd", "memberd"}).exit_code == 0;
    Ran ran = run_briefly({"chown", has_user ? "memberd:memberd" : "root:memberd", folder});
    if (ran.exit_code == 0) {
        ran = run_briefly({"chmod", "g+rx,o-rwx", folder});
    }
    return ran.exit_code == 0 ? Status() : Error{ErrorCode::System, ran.output};
}

std::string store_setting_in(const std::string& folder, const ClusterExport& exported) {
    auto address = failover::parse_store_address(exported.store);
    if (!address) {
        return "";
    }
    for (const auto& [name, path] : files_of(*address)) {
        *path = std::filesystem::path(folder) / name;
    }
    return failover::to_text(*address);
}

Result<bool> write_store_files(const std::string& folder, const ClusterExport& exported) {
    auto address = failover::parse_store_address(store_setting_in(folder, exported));
    if (!address) {
        return address.error();
    }
    bool has_changed = false;
    for (const auto& [name, path] : files_of(*address)) {
        const auto text = exported.store_files.find(name);
        if (text == exported.store_files.end() || text->second == text_of_file(*path)) {
            continue;
        }
        // Like the encryption keys, credentials are for the group memberd.
        FileDraft draft(*path, name == "store-ca" ? 0644 : 0640);
        Status written = draft.write(text->second);
        if (written && geteuid() == 0) {
            run_briefly({"chgrp", "memberd", draft.path()});
        }
        written = written ? draft.commit() : written;
        if (!written) {
            return written.error();
        }
        has_changed = true;
    }
    return has_changed;
}

std::string key_folder_state(const std::string& folder) {
    const auto state_of = [](const std::string& path) {
        struct stat found = {};
        ::stat(path.c_str(), &found);
        return fmt::format("{} {} {} {} {}\n", path, found.st_ino, found.st_uid, found.st_gid,
                           found.st_mode);
    };
    std::string state = state_of(folder);
    if (const Result<KeyFolder> files = read_key_folder(folder)) {
        for (const auto& [name, text] : *files) {
            state += state_of(fmt::format("{}/{}", folder, name));
        }
    }
    return state;
}

}  // namespace memberd::ctl

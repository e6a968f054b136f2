#include "membership/keyring/rotation_files.hpp"

#include <cerrno>
#include <cstddef>
#include <sstream>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>

#include "membership/keyring/key_files.hpp"

namespace memberd {
namespace {

constexpr std::size_t kRotationFileBytesMax = std::size_t{16} << 20U;

std::string retired_path(const std::string& directory) {
    return directory + "/retired";
}

std::string roster_path(const std::string& directory) {
    return directory + "/roster";
}

Status write_retirements(const std::string& directory, const Retirements& retired) {
    std::string text = retired.ended == 0 ? "" : "ended " + key_id_text(retired.ended) + '\n';
    for (const std::uint32_t id : retired.keys) {
        text += "retired " + key_id_text(id) + '\n';
    }
    return write_key_file(retired_path(directory), text);
}

Status remove_retired_keys(const std::string& directory, const Retirements& retired) {
    for (const std::uint32_t id : retired.keys) {
        if (access(fmt::format("{}/{}.key", directory, key_id_text(id)).c_str(), F_OK) != 0) {
            continue;
        }
        // Another program of this machine may have been quicker.
        if (Status done = retire_key(directory, id);
            !done && done.error().code != ErrorCode::NotFound) {
            return done;
        }
    }
    return Status();
}

}  // namespace

Retirements read_retirements(const std::string& directory) {
    const auto whole = read_key_file(retired_path(directory), kRotationFileBytesMax);
    std::istringstream file(whole ? *whole : "");
    Retirements retired;
    for (std::string line; std::getline(file, line);) {
        const auto id = parse_key_id(line.substr(line.find(' ') + 1));
        if (id && line.starts_with("ended ")) {
            retired.ended = *id;
        } else if (id && line.starts_with("retired ")) {
            retired.keys.push_back(*id);
        }
    }
    return retired;
}

// A line is "9f3c21ab 9f3c21ab,c07712de takes waits fir". The name is last: it may have spaces.
std::optional<Roster> read_roster(const std::string& directory) {
    const auto whole = read_key_file(roster_path(directory), kRotationFileBytesMax);
    if (!whole) {
        return std::nullopt;
    }
    std::istringstream file(*whole);
    Roster roster;
    for (std::string line; std::getline(file, line);) {
        std::istringstream words(line);
        std::string key;
        std::string accepted;
        std::string takes;
        std::string ready;
        std::string name;
        if (!(words >> key >> accepted >> takes >> ready) || !std::getline(words.ignore(), name)) {
            continue;
        }
        RosterEntry entry{parse_key_id(key).value_or(0), {}, takes == "takes", ready == "ready"};
        std::istringstream ids(accepted);
        for (std::string text; std::getline(ids, text, ',');) {
            if (const auto id = parse_key_id(text)) {
                entry.accepted.push_back(*id);
            }
        }
        roster.emplace(name, entry);
    }
    return roster;
}

Status write_roster(const std::string& directory, const Roster& roster) {
    std::string text;
    for (const auto& [name, entry] : roster) {
        std::string accepted;
        for (const std::uint32_t id : entry.accepted) {
            accepted += (accepted.empty() ? "" : ",") + key_id_text(id);
        }
        text += fmt::format("{} {} {} {} {}\n", key_id_text(entry.key),
                            accepted.empty() ? "-" : accepted, entry.takes_keys ? "takes" : "fixed",
                            entry.is_ready ? "ready" : "waits", name);
    }
    return write_key_file(roster_path(directory), text);
}

Status save_keyring(const std::string& directory,
                    const Keyring& before,
                    const Keyring& after,
                    const std::optional<ClusterKey>& new_key) {
    Status done = remove_retired_keys(directory, before.retired);
    if (done && after.next && after.next != before.next) {
        done = write_next_key(directory, *after.next);
    }
    if (done && new_key && after.accepts(new_key->id) && !before.accepts(new_key->id)) {
        done = add_key(directory, *new_key);
    }
    if (done && after.in_use != before.in_use) {
        done = use_key(directory, after.in_use);
    }
    if (done && after.retired != before.retired) {
        done = write_retirements(directory, after.retired);
        done = done ? remove_retired_keys(directory, after.retired) : done;
    }
    return done && before.next && !after.next ? remove_next_key(directory) : done;
}

Status remove_rotation_files(const std::string& directory) {
    for (const std::string& path : {retired_path(directory), roster_path(directory)}) {
        if (unlink(path.c_str()) != 0 && errno != ENOENT) {
            return Error{ErrorCode::System,
                         path + " can't be removed: " + std::generic_category().message(errno)};
        }
    }
    return remove_next_key(directory);
}

}  // namespace memberd

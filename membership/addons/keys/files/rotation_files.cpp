#include "membership/addons/keys/files/rotation_files.hpp"

#include <cerrno>
#include <cstddef>
#include <sstream>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

#include <fmt/format.h>

#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/keys/files/key_files.hpp"
#include "membership/base/classic_stream.hpp"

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
        // Another program that shares the folder may have removed the key already.
        if (Status done = retire_key(directory, id);
            !done && done.error().code != ErrorCode::NotFound) {
            return done;
        }
    }
    return Status();
}

// A line is "9f3c21ab 9f3c21ab,c07712de takes waits fir". The name is last: it may have spaces.
std::optional<Roster::value_type> roster_entry_in(const TextLine& line) {
    Classic<std::istringstream> words(line.untrimmed);
    std::string key;
    std::string accepted;
    std::string takes;
    std::string ready;
    std::string name;
    if (!(words >> key >> accepted >> takes >> ready) || !std::getline(words.ignore(), name) ||
        (!parse_key_id(key) && key != key_id_text(0)) || (takes != "takes" && takes != "fixed") ||
        (ready != "ready" && ready != "waits")) {
        return std::nullopt;
    }
    RosterEntry entry{parse_key_id(key).value_or(0), {}, takes == "takes", ready == "ready"};
    Classic<std::istringstream> ids(accepted == "-" ? "" : accepted);
    for (std::string text; std::getline(ids, text, ',');) {
        const auto id = parse_key_id(text);
        if (!id && text != key_id_text(0)) {
            return std::nullopt;
        }
        if (id) {
            entry.accepted.push_back(*id);
        }
    }
    return Roster::value_type(name, entry);
}

}  // namespace

Result<Retirements> read_retirements(const std::string& directory) {
    const auto lines = read_key_lines(retired_path(directory), kRotationFileBytesMax);
    if (!lines) {
        return lines.error();
    }
    Retirements retired;
    for (const TextLine& line : lines->value_or(std::vector<TextLine>())) {
        const std::string_view text = line.text;
        const std::string_view word = text.substr(0, text.find_first_of(" \t"));
        const auto id = parse_key_id(trimmed(text.substr(word.size())));
        if (id && word == "ended") {
            retired.ended = *id;
        } else if (id && word == "retired") {
            retired.keys.push_back(*id);
        } else {
            return damaged_line(retired_path(directory), line, "retired|ended KEY_ID");
        }
    }
    return retired;
}

Result<std::optional<Roster>> read_roster(const std::string& directory) {
    const auto lines = read_key_lines(roster_path(directory), kRotationFileBytesMax);
    if (!lines || !*lines) {
        return lines ? Result(std::optional<Roster>()) : lines.error();
    }
    Roster roster;
    for (const TextLine& line : **lines) {
        const auto entry = roster_entry_in(line);
        if (!entry) {
            return damaged_line(roster_path(directory), line,
                                "KEY_ID KEY_ID,... takes|fixed ready|waits MEMBER");
        }
        roster.insert(*entry);
    }
    return std::optional(std::move(roster));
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

std::string roster_stamp(const std::string& directory) {
    struct stat file{};

    return stat(roster_path(directory).c_str(), &file) != 0
               ? ""
               : fmt::format("{} {} {} {}.{}", file.st_dev, file.st_ino, file.st_size,
                             file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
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

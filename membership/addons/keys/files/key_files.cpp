#include "membership/addons/keys/files/key_files.hpp"

#include <algorithm>
#include <array>
#include <cerrno>
#include <dirent.h>
#include <memory>
#include <optional>
#include <string_view>
#include <sys/stat.h>
#include <unistd.h>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "membership/addons/keys/files/key_file_access.hpp"
#include "membership/addons/keys/files/rotation_files.hpp"
#include "membership/os/text_lines.hpp"

namespace memberd {
namespace {

constexpr std::string_view kKeySuffix = ".key";
constexpr std::string_view kKeyPrefix = "memberd-key ";  // begins the only line of a key file
constexpr std::size_t kFolderFileBytesMax = 4096;
constexpr std::string_view kInUseName = "in-use";
constexpr std::array<std::string_view, 3> kStoreNames{"store-ca.pem", "store-ca-key.pem",
                                                      "store-client.pem"};

std::string key_path(const std::string& directory, std::uint32_t id) {
    return fmt::format("{}/{}{}", directory, key_id_text(id), kKeySuffix);
}

std::string in_use_path(const std::string& directory) {
    return fmt::format("{}/{}", directory, kInUseName);
}

// Reads a key file that must have one line besides comments. Otherwise the returned text is empty.
Result<KeyFile> read_key_line(const std::string& path) {
    Result<KeyFile> file = read_with_mode(path, kFolderFileBytesMax);
    if (file) {
        const std::vector<TextLine> lines = without_comments(file->text);
        file->text = lines.size() == 1 ? lines.front().text : "";
    }
    return file;
}

std::optional<ClusterKey> key_in(std::string_view line) {
    return line.starts_with(kKeyPrefix) ? parse_secret(line.substr(kKeyPrefix.size()))
                                        : std::nullopt;
}

// Returns an error if the folder has the `wanted` key (default: any) only in a misnamed file.
std::optional<Error> find_renamed_key(const std::string& directory,
                                      std::optional<std::uint32_t> wanted) {
    const std::unique_ptr<DIR, int (*)(DIR*)> folder(opendir(directory.c_str()), closedir);
    // NOLINTNEXTLINE(concurrency-mt-unsafe): each thread has its own folder
    while (const dirent* entry = folder == nullptr ? nullptr : readdir(folder.get())) {
        const std::string path = directory + '/' + entry->d_name;
        const Result<KeyFile> file = read_key_line(path);
        const auto key = file ? key_in(file->text) : std::nullopt;
        if (key && key->id == wanted.value_or(key->id) &&
            access(key_path(directory, key->id).c_str(), F_OK) != 0) {
            return Error{ErrorCode::BadInput,
                         fmt::format("the key file {} has the wrong name; rename it to {}{}", path,
                                     key_id_text(key->id), kKeySuffix)};
        }
    }
    return std::nullopt;
}

Result<ClusterKey> read_key(const std::string& path, std::uint32_t id) {
    const Result<KeyFile> file = read_key_line(path);
    if (!file) {
        return file.error();
    }
    if ((file->mode & (S_IROTH | S_IWOTH)) != 0) {
        return Error{ErrorCode::BadInput,
                     fmt::format("every user of this machine can read or change the key file {}; "
                                 "run: chmod 640 {}",
                                 path, path)};
    }
    const auto key = key_in(file->text);
    if (!key || key->id != id) {
        return Error{
            ErrorCode::BadInput,
            fmt::format("the key file {} is damaged; copy it again from another machine", path)};
    }
    return *key;
}

std::optional<std::uint32_t> id_in(std::string_view name) {
    return name.ends_with(kKeySuffix)
               ? parse_key_id(name.substr(0, name.size() - kKeySuffix.size()))
               : std::nullopt;
}

Result<std::vector<std::uint32_t>> list_keys(const std::string& directory) {
    const std::unique_ptr<DIR, int (*)(DIR*)> folder(opendir(directory.c_str()), closedir);
    if (folder == nullptr) {
        if (errno == ENOENT) {
            return Error{ErrorCode::BadInput,
                         fmt::format("there is no folder {}; make a key with: memberctl keys "
                                     "generate {}",
                                     directory, directory)};
        }
        return unreadable(KeyPath::Folder, directory, errno);
    }
    std::vector<std::uint32_t> ids;
    // Each thread has its own folder here, so readdir() is safe.
    while (const dirent* entry = readdir(folder.get())) {  // NOLINT(concurrency-mt-unsafe)
        const std::string_view name = entry->d_name;
        if (const auto id = id_in(name)) {
            ids.push_back(*id);
        }
    }
    std::ranges::sort(ids);
    return ids;
}

// The id of the key that this machine uses. `ids` are those that the folder has, at least one.
Result<std::uint32_t> chosen_key(const std::string& directory,
                                 const std::vector<std::uint32_t>& ids) {
    const std::string path = in_use_path(directory);
    if (ids.size() == 1) {
        // With only one key, the file `in-use`, which selects the key, is optional. It is read
        // anyway, in case it names a key that is missing.
        const Result<KeyFile> named = read_with_mode(path, kFolderFileBytesMax);
        for (const TextLine& line : without_comments(named ? named->text : "")) {
            const auto id = parse_key_id(line.text);
            if (!id) {
                return damaged_line(path, line, "KEY_ID");
            }
            if (auto renamed =
                    *id == ids.front() ? std::nullopt : find_renamed_key(directory, id)) {
                return *std::move(renamed);
            }
        }
        return ids.front();
    }
    const Result<KeyFile> file = read_key_line(path);
    if (!file && access(path.c_str(), F_OK) == 0) {
        return file.error();
    }
    const auto id = file ? parse_key_id(file->text) : std::nullopt;
    if (!id || std::ranges::find(ids, *id) == ids.end()) {
        return Error{ErrorCode::BadInput,
                     fmt::format("{} doesn't name one of the keys there; write the id of one into "
                                 "it: {}",
                                 path, key_id_text(ids.front()))};
    }
    return *id;
}

// `ids` are the keys that the folder has, without the retired ones.
Result<ClusterKey> read_key_in_use(const std::string& directory,
                                   const std::vector<std::uint32_t>& ids) {
    if (ids.empty()) {
        return find_renamed_key(directory, std::nullopt)
            .value_or(Error{
                ErrorCode::BadInput,
                fmt::format("there is no key in {}; make one with: memberctl keys generate {}",
                            directory, directory)});
    }
    const Result<std::uint32_t> id = chosen_key(directory, ids);
    Result<ClusterKey> key = id ? read_key(key_path(directory, *id), *id) : id.error();
    if (key) {
        return key;
    }
    const Result<KeyFile> named = read_key_line(in_use_path(directory));
    return find_renamed_key(directory, named ? parse_key_id(named->text) : std::nullopt)
        .value_or(key.error());
}

// A retired key stays retired, even if a backup or a tool such as Ansible restores its file. Sets
// `usable.retired`, and adds such files to `usable.left_out`.
Result<std::vector<std::uint32_t>> list_unretired_keys(const std::string& directory,
                                                       UsableKeys& usable) {
    auto ids = list_keys(directory);
    const Result<Retirements> retired = ids ? read_retirements(directory) : ids.error();
    if (!retired) {
        return retired.error();
    }
    usable.retired = *retired;
    for (const std::uint32_t id : usable.retired.keys) {
        if (std::erase(*ids, id) > 0) {
            usable.left_out.push_back(fmt::format(
                "a rotation has retired the key {}; remove this file", key_path(directory, id)));
        }
    }
    if (ids->empty() && !usable.left_out.empty()) {
        return Error{ErrorCode::BadInput,
                     fmt::format("a rotation has retired all keys in {}; copy the present key from "
                                 "another machine, or invite this one again",
                                 directory)};
    }
    return ids;
}

Error unknown_key(const std::string& directory, std::uint32_t id) {
    return Error{ErrorCode::NotFound,
                 fmt::format("there is no key {} in {}", key_id_text(id), directory)};
}

Result<UsableKeys> read_usable_keys(const std::string& directory, const std::string& intact_stamp) {
    UsableKeys usable;
    const auto ids = list_unretired_keys(directory, usable);
    if (!ids) {
        return ids.error();
    }
    const Result<ClusterKey> in_use = read_key_in_use(directory, *ids);
    const auto next = in_use ? read_next_key(directory) : in_use.error();
    if (!next) {
        return next.error();
    }
    usable.next = *next;
    // The stamp comes first, so that the next call notices a change during the read.
    usable.roster_stamp = roster_stamp(directory);
    if (usable.roster_stamp.empty() || usable.roster_stamp != intact_stamp) {
        auto roster = read_roster(directory);
        if (!roster) {
            return roster.error();
        }
        usable.roster = *std::move(roster);
    }
    usable.can_change = access(directory.c_str(), W_OK | X_OK) == 0;

    struct stat folder{};

    const std::optional<uid_t> agent = agent_user();
    usable.is_kept = !usable.can_change && agent && stat(directory.c_str(), &folder) == 0 &&
                     folder.st_uid == *agent && folder.st_uid != geteuid();
    std::vector<ClusterKey>& accepted = usable.keys.accepted;
    accepted.push_back(*in_use);
    for (const std::uint32_t id : *ids) {
        if (id == in_use->id) {
            continue;
        }
        if (accepted.size() == ClusterKeys::kAcceptedMax) {
            usable.left_out.push_back(fmt::format("{} has {} keys, more than {}; remove old ones",
                                                  directory, ids->size(),
                                                  ClusterKeys::kAcceptedMax));
            break;
        }
        if (const Result<ClusterKey> key = read_key(key_path(directory, id), id)) {
            accepted.push_back(*key);
        } else {
            usable.left_out.push_back(key.error().text);
        }
    }
    std::ranges::sort(accepted,
                      [](const ClusterKey& a, const ClusterKey& b) { return a.id < b.id; });
    usable.keys.in_use =
        static_cast<std::size_t>(std::ranges::find(accepted, *in_use) - accepted.begin());
    return usable;
}

}  // namespace

Result<KeyFolder> read_key_folder(const std::string& directory) {
    const auto ids = list_keys(directory);
    if (!ids) {
        return ids.error();
    }
    std::vector<std::string> names{std::string(kInUseName)};
    names.insert(names.end(), kStoreNames.begin(), kStoreNames.end());
    for (const std::uint32_t id : *ids) {
        names.push_back(fmt::format("{}{}", key_id_text(id), kKeySuffix));
    }
    KeyFolder files;
    for (const std::string& name : names) {
        const std::string path = fmt::format("{}/{}", directory, name);
        if (access(path.c_str(), F_OK) != 0) {
            continue;
        }
        Result<std::string> text = read_key_file(path, kFolderFileBytesMax);
        if (!text || text->empty()) {
            return text ? Error{ErrorCode::BadInput, path + " is empty"} : text.error();
        }
        files.emplace(name, *std::move(text));
    }
    return files;
}

Status write_key_folder(const std::string& directory, const KeyFolder& files) {
    for (const auto& [name, text] : files) {
        const bool is_known = id_in(name) || name == kInUseName ||
                              std::ranges::find(kStoreNames, name) != kStoreNames.end();
        if (!is_known || text.size() > kFolderFileBytesMax) {
            return Error{ErrorCode::BadInput, "the folder of keys has an unknown file"};
        }
    }
    if (Status made = make_key_folder(directory); !made) {
        return made;
    }
    Status written;
    std::vector<std::string> added;
    const auto write = [&](const std::string& name, const std::string& text) {
        const std::string path = directory + '/' + name;
        if (written && access(path.c_str(), F_OK) != 0) {
            added.push_back(path);
        }
        written = written ? write_key_file(path, text) : written;
    };
    for (const auto& [name, text] : files) {
        if (name != kInUseName) {
            write(name, text);
        }
    }
    // `in-use` is written last, so the previous key stays in use until all files are there.
    if (const auto in_use = files.find(std::string(kInUseName)); in_use != files.end()) {
        write(in_use->first, in_use->second);
    }
    if (!written) {
        for (const std::string& path : added) {
            unlink(path.c_str());  // A partial set of keys would look complete.
        }
        return written;
    }
    const auto ids = list_keys(directory);
    for (const std::uint32_t id : ids ? *ids : std::vector<std::uint32_t>()) {
        const std::string name = fmt::format("{}{}", key_id_text(id), kKeySuffix);
        if (!files.contains(name)) {
            unlink(key_path(directory, id).c_str());
        }
    }
    return remove_rotation_files(directory);
}

Result<ClusterKeys> load_keys(const std::string& directory) {
    Result<UsableKeys> usable = load_usable_keys(directory);
    if (!usable) {
        return usable.error();
    }
    return usable->left_out.empty() ? Result<ClusterKeys>(std::move(usable->keys))
                                    : Error{ErrorCode::BadInput, usable->left_out.front()};
}

Result<UsableKeys> load_usable_keys(const std::string& directory) {
    return read_usable_keys(directory, "");
}

Result<UsableKeys> reload_usable_keys(const std::string& directory,
                                      const std::string& intact_stamp) {
    Result<UsableKeys> usable = read_usable_keys(directory, intact_stamp);
    if (usable) {
        usable->roster.reset();
    }
    return usable;
}

Result<std::uint32_t> generate_key(const std::string& directory) {
    if (const Status made = make_key_folder(directory); !made) {
        return made.error();
    }
    const Result<ClusterKey> key = make_cluster_key();
    const Status added = key ? add_key(directory, *key) : key.error();
    return added ? Result<std::uint32_t>(key->id) : added.error();
}

Status add_key(const std::string& directory, const ClusterKey& key) {
    const auto ids = list_keys(directory);
    if (!ids) {
        return ids.error();
    }
    const bool is_known = std::ranges::find(*ids, key.id) != ids->end();
    if (!is_known && ids->size() >= ClusterKeys::kAcceptedMax) {
        return Error{
            ErrorCode::BadInput,
            fmt::format("{} has {} keys already; retire old ones first", directory, ids->size())};
    }
    // The present key stays in use.
    const std::uint32_t used = ids->empty() ? key.id : ids->front();
    // With a single key, `in-use` is ignored and may be stale. Correct it before a second key makes
    // it count.
    if (ids->size() < 2) {
        if (Status chosen = write_key_file(in_use_path(directory), key_id_text(used) + '\n');
            !chosen) {
            return chosen;
        }
    }
    return write_key_file(key_path(directory, key.id),
                          fmt::format("{}{}\n", kKeyPrefix, secret_text(key)));
}

Status use_key(const std::string& directory, std::uint32_t id) {
    const auto ids = list_keys(directory);
    if (!ids) {
        return ids.error();
    }
    if (std::ranges::find(*ids, id) == ids->end()) {
        return unknown_key(directory, id);
    }
    return write_key_file(in_use_path(directory), key_id_text(id) + '\n');
}

Status retire_key(const std::string& directory, std::uint32_t id) {
    // A file that is damaged can be removed too.
    const Result<UsableKeys> usable = load_usable_keys(directory);
    if (!usable) {
        return usable.error();
    }
    if (usable->keys.id_in_use() == id) {
        return Error{ErrorCode::Conflict,
                     fmt::format("this machine uses key {}; choose another one first, with: "
                                 "memberctl keys use ID",
                                 key_id_text(id))};
    }
    if (unlink(key_path(directory, id).c_str()) != 0) {
        return errno == ENOENT ? unknown_key(directory, id)
                               : key_error("key " + key_id_text(id) + " can't be removed", errno);
    }
    return Status();
}

}  // namespace memberd
